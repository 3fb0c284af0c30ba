import { expect, test } from "vitest";
import { SlotTable } from "../../base/slot-table.ts";
import {
  KEY,
  OneReplica,
  RECORD,
  callerWith,
  lists,
  twoRegions,
} from "../tombstone-gc/one-replica.fixture.ts";
import { flipped } from "../../storage/held-storage.fixture.ts";
import { Arrivals, type Delivered } from "./hint-delivery.ts";
import { type RegionDeliveryDeps, deliverToRegion } from "./region-delivery.ts";

/** Gives a page to member 1. `answers` has the codes with which members 2 and 3 answer; without one they stay silent. */
function deliver(answers: string[], { value = RECORD, isOld = false, isDiskSlow = false, moves = false }) {
  const harness = new OneReplica(null);
  const log: string[] = [];
  const calls: ((result: never) => void)[] = [];
  harness.change(twoRegions());
  harness.storage.held = isDiskSlow;
  const deps = harness.depsWith<RegionDeliveryDeps>({
    operations: new SlotTable(),
    arrivals: new Arrivals(harness.timers),
    budget: { waiting: () => 0, charge: () => undefined, request: (kind, waiter) => waiter.onGranted(kind) },
    peers: { linked: () => true },
    calls: { call: (_to, _call, _page, ended) => void calls.push(ended) },
    hints: { refer: (replica) => log.push(`hint ${replica}`) },
  });
  const reply = ({ codes, atMajority }: Delivered) =>
    log.push(codes.join() + (atMajority[0] === true ? " majority" : ""));
  const page = { rows: [{ key: KEY, value }], deadline: Infinity, isOld, isCatchingUp: false };
  deliverToRegion.serve(deps, page, { ...callerWith(log), reply });
  harness.run(0);
  if (moves) harness.change({ preferenceLists: lists(1, 2, 3).map((list) => ({ ...list, since: 3 })) });
  for (const code of answers) calls.shift()?.({ code, reply: [code] } as never);
  if (deps.operations.size > 0) log.push("wait");
  harness.run(1_100);
  expect([deps.operations.size, deps.arrivals.isCatchingUp(1)]).toEqual([0, false]);
  return log.join(", ");
}

test.each([
  ["is confirmed as soon as a majority has it", ["OK"], {}, "OK majority, wait, hint 3"],
  ["leaves one hint for each replica that refuses", ["DISKFULL", "DISKFULL"], {}, "hint 2, hint 3, OK"],
  ["leaves hints for silent replicas before the answer", [], {}, "wait, hint 2, hint 3, OK"],
  ["does not count a copy that is not on disk", ["OK"], { isDiskSlow: true }, "wait, hint 3, TIMEOUT"],
  ["is refused if its partition moves meanwhile", ["OK", "OK"], { moves: true }, "EPOCH majority"],
  ["is refused if it is corrupt", [], { value: flipped(RECORD) }, "INVALID"],
  ["is dropped if the budget is granted after its deadline", [], { isOld: true }, ""],
])("a page from another region %s", (_, answers, options, expected) => {
  expect(deliver(answers, options)).toBe(expected);
});
