/** Tests members that restart at a new address while the other members' configurations stay unchanged. */
import { expect, test } from "vitest";
import { DEFAULT_LIMITS } from "../config/limits.ts";
import type { MemberId } from "../model/member.ts";
import { topologyOf } from "./topology.fixture.ts";
import { type TestMember, World } from "./world.fixture.ts";

const IDS = [1, 2, 3];
const SOON_MS = 4 * DEFAULT_LIMITS.redialMsMax;

function startAt(world: World, id: MemberId, port: number, before?: TestMember): TestMember {
  const topology = topologyOf(IDS);
  const members = topology.members.map((member) =>
    member.id === id ? { ...member, peer: { ...member.peer, port } } : member,
  );
  const remembered = before === undefined ? {} : { addresses: before.addresses.all() };
  return world.start(id, { topology: { ...topology, members }, ...remembered });
}

function startAll(): World {
  const world = new World(3);
  for (const id of IDS) startAt(world, id, 7600 + id);
  world.run(SOON_MS);
  return world;
}

function areLinked(world: World): boolean {
  return IDS.every((id) => IDS.every((peer) => peer === id || world.member(id).links.reachable(peer)));
}

test.each(IDS)("member %i moves, and all find it", (id) => {
  const world = startAll();
  expect(areLinked(world)).toBe(true);
  const before = world.member(id);
  before.crash();
  world.run(100);
  startAt(world, id, 8000, before);
  world.run(SOON_MS);
  expect(areLinked(world)).toBe(true);
  const told = IDS.filter((other) => other !== id).map((other) =>
    world.member(other).told.find(({ name }) => name === "peer-moved"),
  );
  const text = `member ${id} (member-${id}) is at 127.0.0.1:8000 now, no longer at 127.0.0.1:${7600 + id}`;
  expect(told.map((event) => event?.text)).toEqual([text, text]);
});

test("a member that moves with an empty directory is found too", () => {
  const world = startAll();
  for (const port of [8000, 8001]) {
    world.member(3).crash();
    world.run(100);
    startAt(world, 3, port);
    world.run(SOON_MS);
    expect(areLinked(world)).toBe(true);
  }
});

test("two that have moved while neither ran find each other through the third", () => {
  const world = startAll();
  const before = [1, 3].map((id) => world.member(id));
  for (const member of before) member.crash();
  world.run(100);
  startAt(world, 1, 8001, before[0]);
  startAt(world, 3, 8003, before[1]);
  world.run(2 * SOON_MS);
  expect(areLinked(world)).toBe(true);
});

test("a call to be called back makes no link of its own", () => {
  const world = startAll();
  const dials = IDS.map((id) => world.member(id).transport.dials);
  expect(dials.slice(0, 2)).toEqual([4, 2]);
  expect(world.member(3).transport.ends.size).toBe(4);
  world.run(10 * SOON_MS);
  expect(IDS.map((id) => world.member(id).transport.dials)).toEqual(dials);
});
