import { expect, test } from "vitest";
import { DEFAULT_LIMITS } from "../config/limits.ts";
import { ForgetServer } from "../forgetting/forget-server.ts";
import { KEY, OneReplica, RECORD, lists } from "../forgetting/one-replica.fixture.ts";
import { topologyOf } from "../peers/topology.fixture.ts";
import { advanced, withDraining } from "./move-steps.ts";
import { Moves } from "./moves.ts";

const THREE = topologyOf([1, 2, 3]);
const members = THREE.members.map((info) => (info.id === 1 ? { ...info, state: "leaves" as const } : info));

/** Member 1, which is leaving and has a record of a partition that has passed to member 2. */
class World extends OneReplica {
  readonly forgetServer = new ForgetServer(this.parts);
  peerEpoch = Infinity;
  hasLeft = false;
  readonly moves = new Moves(
    this.partsWith({
      forgetServer: this.forgetServer,
      isRecovering: () => false,
      links: { linked: () => true, epochOf: () => this.peerEpoch },
      changes: { proposeStep: () => void (this.hasLeft = true) },
      sync: { release: () => undefined },
      holdings: { vacated: () => [] },
      hints: { isEmpty: true },
      handedOver: new Set(),
    }),
  );

  constructor() {
    super(RECORD);
    this.change({ members, preferenceLists: lists(2) });
    this.moves.onTopology();
  }
}

test.each<[string, (world: World) => unknown, boolean]>([
  ["leaves when nothing needs it", () => undefined, true],
  ["stays while a connected member may still send it hints", (world) => (world.peerEpoch = 1), false],
  ["stays while it has records to hand over", (world) => (world.forgetServer.clocks.hasStrays = true), false],
])("a leaving member %s", (_, prepare, hasLeft) => {
  const world = new World();
  prepare(world);
  world.run(2 * DEFAULT_LIMITS.timeoutMsMax);
  expect(world.hasLeft).toBe(hasLeft);
});

test.each([true, false])("leftover records stay only if their partition returns (%s)", (isBack) => {
  const world = new World();
  // Nothing may go before the history is loaded, which says whether the records were handed over.
  world.run(10_000);
  world.forgetServer.start();
  world.run(0);
  world.storage.silent = true;
  world.run(10_000);
  if (isBack) world.change({ preferenceLists: lists(1) });
  world.storage.silent = false;
  world.run(0);
  expect(world.rowOf(KEY)).toEqual(isBack ? RECORD : null);
});

test("a member drains no partition that it replicates or that was split, and only the moving member advances a move", () => {
  const drained = (member: number, count: number) => withDraining(THREE, member, new Set([0]), count);
  expect([drained(1, 16), drained(4, 8)]).toEqual([null, null]);
  const after = (member: number) =>
    advanced(drained(4, 16) ?? THREE, new Map([[0, new Set([member])]]))?.epoch;
  expect([after(4), after(5)]).toEqual([3, undefined]);
});
