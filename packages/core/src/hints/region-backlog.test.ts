import { expect, test } from "vitest";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import { DEFAULT_LIMITS } from "../config/limits.ts";
import { KEY, NAMESPACE, OneReplica, RECORD, twoRegions } from "../forgetting/one-replica.fixture.ts";
import { recordKey } from "../storage/keyspace.ts";
import { RegionBacklog } from "./region-backlog.ts";

/** A member with a window of one reference. The test answers its pages by hand; those that a client waits for go out in pairs. */
class World extends OneReplica {
  readonly pages: ((result: never) => void)[] = [];
  isRecovering = false;
  readonly backlog = new RegionBacklog(
    this.partsWith({
      limits: { ...DEFAULT_LIMITS, regionWindowMax: 1 },
      isRecovering: () => this.isRecovering,
      peers: { reachable: () => true },
      calls: { call: (_to, _call, _page, ended) => void this.pages.push(ended) },
    }),
  );

  constructor() {
    super(RECORD);
    this.change(twoRegions());
  }

  /** Returns a client that waits for the other region. `told` has an entry for each answer: whether a majority has the write. */
  write(key = KEY) {
    const told: boolean[] = [];
    const onCrossed = (_: string, atMajority: boolean) => told.push(atMajority);
    const client = { told, isOver: false, onOwed: () => undefined, onCrossed };
    this.storage.rows.set(latin1Decode(key), RECORD);
    this.backlog.owe(key, client);
    return client;
  }

  /** Answers the oldest pages, each with the outcome of its rows. */
  answer(code: string, ...pages: boolean[][]): void {
    this.run(20);
    for (const atMajority of pages)
      this.pages.shift()?.({ code, reply: { codes: atMajority.map(() => code), atMajority } } as never);
  }
}

test("the delivery of a record does not confirm a later change of it", () => {
  const world = new World();
  const [first, twice] = [world.write(), world.write()];
  world.run(20);
  world.backlog.owe(KEY, twice);
  world.answer("OK", [true]);
  expect([first.told, twice.told]).toEqual([[true], []]);
});

test("clients are confirmed beyond the window, and by whichever replica brings their write to a majority", () => {
  const world = new World();
  const clients = [world.write(), world.write(recordKey(0, 1, latin1Encode("other")))];
  world.answer("OK", [true, false], [false, true]);
  expect(clients.map(({ told }) => told)).toEqual([[true], [true]]);
});

test("a client waits on after a lone copy while another page is under way, and after that page is refused", () => {
  const world = new World();
  const { told } = world.write();
  world.run(20);
  world.backlog.onPeerUp(4);
  world.answer("OK", [false], [false]);
  world.answer("CLOCK", [false], [false]);
  world.backlog.onPeerUp(4);
  world.answer("OK", [true]);
  expect(told).toEqual([true]);
});

const onlyIn = (region: number) => ({ namespaces: [{ ...NAMESPACE, regions: [region] }] });

test.each<[string, (world: World) => unknown, number]>([
  ["the member recovers", (world) => (world.isRecovering = true), 1],
  ["the namespace has left the other region", (world) => world.change(onlyIn(1)), 0],
  ["the namespace has left this region", (world) => world.change(onlyIn(2)), 0],
  ["a new region has the id of the old one", (world) => world.change(twoRegions({ name: "new" })), 0],
])("nothing is sent if %s", (_, prepare, keys) => {
  const world = new World();
  world.backlog.owe(KEY);
  prepare(world);
  world.backlog.start();
  world.run(1_000);
  expect([world.pages.length, world.backlog.status()[0]?.keys]).toEqual([0, keys]);
});
