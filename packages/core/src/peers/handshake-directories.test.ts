/** Tests handshakes of members whose data directory is not the one that their peers remember. */
import { describe, expect, test } from "vitest";
import { encodePing } from "../wire/encode-link.ts";
import { Stranger, aloneMember2 } from "./stranger.fixture.ts";
import { topologyOf } from "./topology.fixture.ts";
import { type TestMember, type TestMemberOptions, World, directoryIdOf } from "./world.fixture.ts";

const topology = topologyOf([1, 2]);
const WIPED = 7;

/** A world in which members 1 and 2 have linked and learnt each other's directory ids. */
function pair(): World {
  const world = new World(3);
  for (const id of [1, 2]) world.start(id, { topology });
  world.run(1_000);
  return world;
}

/** Crashes a member and restarts it with its persisted state, overridden by `change`. */
function restart(member: TestMember, change: Partial<TestMemberOptions>): TestMember {
  const { world, id, links } = member;
  const { directoryId, heard, directoryIds, rounds } = links.remembered();
  const ceiling = member.hlc.ceiling;
  member.crash();
  world.run(100);
  return world.start(id, { topology, ceiling, directoryId, heard, directoryIds, rounds, ...change });
}

const EMPTY = { ceiling: 0, heard: new Map(), directoryIds: new Map(), rounds: new Map() };

function fatals(member: TestMember): string[] {
  return member.told.filter(({ level }) => level === "fatal").map(({ name }) => name);
}

// Test both roles: member 1 dials, and member 2 accepts.
describe.each([
  [1, 2],
  [2, 1],
] as const)("member %i, known to member %i,", (id, other) => {
  test("comes back over its own directory", () => {
    const world = pair();
    const again = restart(world.member(id), {});
    world.run(3_000);
    expect([again.links.state(other), world.member(other).links.state(id)]).toEqual(["up", "up"]);
    expect(again.links.remembered().directoryIds.get(other)).toBe(directoryIdOf(other));
  });

  test("is stopped when its directory was wiped, though it never minted", () => {
    const world = pair();
    const again = restart(world.member(id), { ...EMPTY, directoryId: WIPED });
    world.run(3_000);
    expect(fatals(again)).toEqual(["behind"]);
    expect(again.peerEvents).toEqual([]);
    expect(world.member(other).links.reachable(id)).toBe(false);
    expect(world.member(other).peerEvents).toEqual([`up ${id}`, `down ${id}`]);
  });

  test("is stopped when it was wiped and has run alone since, above every clock that was heard", () => {
    const world = pair();
    world.member(id).hlc.raiseCeiling(world.member(id).hlc.nextCeiling(3_000));
    world.member(id).hlc.mint(0);
    world.run(1_000);
    expect(world.member(other).links.remembered().heard.get(id)).toBeGreaterThan(0);
    world.cut(1, 2);
    world.cut(2, 1);
    const alone = restart(world.member(id), { ...EMPTY, directoryId: WIPED });
    alone.hlc.raiseCeiling(alone.hlc.nextCeiling(3_000));
    world.run(3_000);
    expect([fatals(alone), alone.peerEvents]).toEqual([[], []]);
    const again = restart(alone, {});
    world.heal(1, 2);
    world.heal(2, 1);
    world.run(5_000);
    expect(fatals(again)).toEqual(["behind"]);
    expect(again.peerEvents).toEqual([]);
    expect(world.member(other).links.reachable(id)).toBe(false);
  });

  test("is stopped, whichever clock is wrong, when clocks agree again at the latest", () => {
    for (const wallOffsetMs of [-3_600_000, 3_600_000]) {
      const world = pair();
      const wrong = restart(world.member(id), { ...EMPTY, directoryId: WIPED, wallOffsetMs });
      world.run(3_000);
      expect(wrong.peerEvents).toEqual([]);
      const again = restart(wrong, { ceiling: world.member(other).hlc.reading(), wallOffsetMs: 0 });
      world.run(3_000);
      expect(fatals(again)).toEqual(["behind"]);
      expect(again.peerEvents).toEqual([]);
    }
  });

  test("is recognised by what the other remembers over its own restart", () => {
    const world = pair();
    restart(world.member(other), {});
    const again = restart(world.member(id), { ...EMPTY, directoryId: WIPED });
    world.run(3_000);
    expect(fatals(again)).toEqual(["behind"]);
  });

  test("is taken for new when the other has forgotten it", () => {
    const world = pair();
    restart(world.member(other), { directoryIds: new Map() });
    const again = restart(world.member(id), { ...EMPTY, directoryId: WIPED });
    world.run(3_000);
    expect(fatals(again)).toEqual([]);
    expect(world.member(other).links.state(id)).toBe("up");
    expect(world.member(other).links.remembered().directoryIds.get(id)).toBe(WIPED);
  });

  test("does not talk, and stops nobody, from a directory that had met others under the same names", () => {
    const world = pair();
    const elsewhere = new Map([[other, 9_999]]);
    const again = restart(world.member(id), { directoryId: WIPED, directoryIds: elsewhere });
    world.run(3_000);
    for (const [member, peer] of [
      [again, other],
      [world.member(other), id],
    ] as const) {
      expect(fatals(member)).toEqual([]);
      expect(member.links.state(peer)).toBe("refused");
      expect(member.links.reason(peer)).toContain("one of the two belongs to another cluster");
    }
  });

  test("is stopped with an exchanged directory that knows nobody here", () => {
    const world = pair();
    const again = restart(world.member(id), { directoryId: WIPED, directoryIds: new Map([[9, 99]]) });
    world.run(3_000);
    expect(fatals(again)).toEqual(["behind"]);
  });
});

test("a caller from another directory hears by which one it is known; when it goes on it has made that good", () => {
  const member = aloneMember2({ directoryIds: new Map([[1, directoryIdOf(1)]]) });
  const stranger = new Stranger(member).hello({ directoryId: WIPED });
  expect(stranger.heard()).toMatchObject([
    { name: "hello", fields: { directoryId: directoryIdOf(2), known: directoryIdOf(1) } },
  ]);
  expect(member.links.remembered().directoryIds.get(1)).toBe(directoryIdOf(1));
  stranger.send((writer) => encodePing(writer, 5, 0));
  expect(member.links.state(1)).toBe("up");
  expect(member.links.remembered().directoryIds.get(1)).toBe(WIPED);
});

test("what a peer said on one lane before it lost its disk is not taken for what it says now", () => {
  const member = aloneMember2({ directoryIds: new Map([[1, directoryIdOf(1)]]) });
  const [before, now] = [new Stranger(member), new Stranger(member)];
  before.hello({ lane: "bulk" });
  now.hello({ directoryId: WIPED, isRecovering: true });
  for (const stranger of [now, before]) stranger.send((writer) => encodePing(writer, 5, 0));
  expect([now.open, before.open]).toEqual([true, false]);
  expect(member.links.state(1)).toBe("recovering");
  expect(member.links.remembered().directoryIds.get(1)).toBe(WIPED);
  expect(member.peerEvents).toEqual(["forgot 1", "up 1"]);
});

test("a member that recovers its data is linked, and counts for nothing until it calls again", () => {
  const member = aloneMember2();
  const stranger = new Stranger(member).hello({ isRecovering: true });
  stranger.send((writer) => encodePing(writer, 5, 0));
  expect(member.links.state(1)).toBe("recovering");
  expect([member.links.linked(1), member.links.reachable(1)]).toEqual([true, false]);
  new Stranger(member).hello().send((writer) => encodePing(writer, 5, 0));
  expect([member.links.linked(1), member.links.reachable(1)]).toEqual([true, true]);
});

test("the last journal round that a peer told of is told to it again, also when it speaks from another process", () => {
  const member = aloneMember2();
  const stranger = new Stranger(member).hello({ session: 5 });
  stranger.send((writer) => encodePing(writer, 5, 0), 1, member.hlc.reading(), 70);
  const again = new Stranger(member).hello({ session: 6 });
  expect(again.heard()).toMatchObject([{ name: "hello", fields: { heardRound: 70, heardSession: 5 } }]);
});

test("of two processes under one id the one from another directory gets no link, on either lane", () => {
  const member = aloneMember2();
  const first = new Stranger(member).hello().send((writer) => encodePing(writer, 5, 0));
  expect(member.links.state(1)).toBe("up");
  const second = new Stranger(member).hello({ directoryId: WIPED, lane: "bulk", session: 2 });
  expect(second.refusal).toContain("SAMEID: two processes seem to speak as member 1");
  expect([first.open, second.open]).toEqual([true, false]);
  expect(member.links.state(1)).toBe("up");
});

test("a directory is remembered when the link is up, not when somebody claims it", () => {
  const member = aloneMember2();
  const stranger = new Stranger(member).hello({ directoryId: WIPED });
  expect(member.links.remembered().directoryIds.size).toBe(0);
  stranger.send((writer) => encodePing(writer, 5, 0));
  expect(member.links.remembered().directoryIds).toEqual(new Map([[1, WIPED]]));
});
