/** Counts, in the simulator, the requests that fail at healthy members while a single fault is injected and then removed. */
import * as core from "@kvorum/core";
import type { MemberId } from "@kvorum/core";
import { Fleet } from "@kvorum/sim";
import { grouped } from "../report/markdown.ts";

const SECONDS = 6;

/** Injects the fault into the members `ids`, and returns a function that ends it. */
type Fault = (fleet: Fleet, ids: readonly MemberId[]) => () => void;

function machines(inject: (member: ReturnType<Fleet["sim"]["member"]>) => void): Fault {
  return (fleet, ids) => {
    for (const id of ids) inject(fleet.sim.member(id));
    return () => fleet.sim.healAll();
  };
}

const powerCut = machines((member) => member.powerCut());

const cutOff: Fault = ({ sim }, ids) => {
  for (const id of ids) for (const other of sim.ids) if (!ids.includes(other)) sim.cut(id, other);
  return () => sim.healAll();
};

const emptyDisk: Fault = ({ sim }, ids) => {
  for (const id of ids) {
    sim.member(id).kill();
    sim.member(id).disk.lose();
  }
  return () => sim.healAll();
};

const lostPermanently: Fault = (fleet, ids) => {
  fleet.stop(ids, true);
  return () => {
    fleet.giveUp(ids);
    fleet.runUntil("every replica is replaced", () => fleet.isBalanced());
  };
};

const MEMBER = { host: "host-3", count: 1 };
const FAULTS: readonly (readonly [
  string,
  Fault,
  { host?: string; zone?: string; region?: string; count?: number },
])[] = [
  ["a member is killed, and restarts", machines((member) => member.kill()), MEMBER],
  ["a member hangs", machines((member) => member.pause()), MEMBER],
  ["a member's disk hangs", machines((member) => member.disk.hang("all")), MEMBER],
  ["a member's disk is full", machines((member) => (member.isAtReserve = true)), MEMBER],
  ["a member's disk is replaced", emptyDisk, MEMBER],
  ["a member's clock jumps an hour ahead", machines((member) => member.stepClock(3_600_000)), MEMBER],
  ["a member is isolated", cutOff, MEMBER],
  ["a host loses power", powerCut, { host: "host-3" }],
  ["a zone loses power", powerCut, { region: "region-1", zone: "zone-2" }],
  ["a zone is isolated", cutOff, { region: "region-1", zone: "zone-2" }],
  ["a region is isolated", cutOff, { region: "region-2" }],
  ["a host is lost, and its data copied", lostPermanently, { host: "host-3" }],
];

/** Each fault is injected into a new cluster: two regions, each with six hosts of two members in three zones. */
export function* availabilityRows(): Generator<string[]> {
  for (const [what, fault, { count = Infinity, ...location }] of FAULTS) {
    const fleet = new Fleet(core, {
      members: 24,
      spares: 0,
      processes: 2,
      regions: 2,
      partitions: 32,
      requestsPerSecond: 200,
    });
    fleet.form();
    fleet.run(2);
    const ids = fleet.at(location).slice(0, count);
    fleet.stopSendingTo(ids);
    const end = fault(fleet, ids);
    fleet.run(SECONDS);
    end();
    fleet.run(SECONDS);
    const { count: requests, failed } = fleet.requests();
    yield [what, grouped(requests), String(failed.length), String(fleet.lostWrites().length)];
  }
}
