/**
 * The cluster keeps working without any one of three regions, or any two of five or more members
 * (design/regions.md#majority-of-regions, design/topology.md#voting).
 */
import * as core from "@kvorum/core";
import {
  DEFAULT_LIMITS,
  type MemberId,
  SYSTEM_NAMESPACE,
  fromAll,
  readTopology,
  topologyText,
} from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { infoOf } from "../environment/topology.ts";
import { lockBy } from "./chosen-write.fixture.ts";
import { MajorityFixture } from "./majority.fixture.ts";
import { attempt, change, ended } from "./regions.fixture.ts";

const limits = { ...DEFAULT_LIMITS, pingEveryMs: 200, timeoutMsMax: 5_000 };

function replicaLists({ sim }: MajorityFixture): (readonly MemberId[])[] {
  return fromAll(sim.latestTopology).flatMap(({ preferenceLists }) =>
    preferenceLists.map(({ replicas }) => replicas),
  );
}

/** Destroys member `lost`, and has the machine `spare` take over all its partitions. */
function replace(m: MajorityFixture, at: MemberId, lost: MemberId, spare: MemberId): void {
  const { sim } = m;
  const { id: _, ...spec } = { ...infoOf(sim.options, spare), region: infoOf(sim.options, lost).region };
  sim.member(lost).loseDisk();
  sim.pass(1_000);
  expect(m.codeOf(m.request(at, { kind: "add", spec, replaces: lost }))).toBe("OK");
  sim.member(spare).joined = readTopology(topologyText(m.topologyAt(at)), (id) => infoOf(sim.options, id));
  sim.member(spare).boot();
  expect(sim.passUntil(30_000, () => !replicaLists(m).flat().includes(lost))).toBe(true);
  sim.pass(500);
}

test.each(
  [
    { region: 1, away: 1, first: 4, second: 7 },
    { region: 2, away: 4, first: 7, second: 1 },
    { region: 3, away: 7, first: 1, second: 4 },
  ].slice(0, IS_NIGHTLY ? undefined : 1),
)(
  "two regions keep serving while region $region is isolated and then destroyed",
  ({ away, first, second }) => {
    const m = new MajorityFixture(core, { members: 12, regions: 4, spares: 3, limits }).decidedBy([1, 2, 3]);
    const { sim, script } = m;
    const region = sim.regionOf(away);
    const taken: string[] = [];
    const lock = (member: MemberId, key: string): string[] =>
      [1, SYSTEM_NAMESPACE].map((namespace) =>
        ended(script, attempt(script, member, key, "", { ...lockBy("alice"), namespace })),
      );
    const work = (member: MemberId, name: string): void => {
      expect(lock(member, name)).toEqual(["OK", "OK"]);
      expect(m.codeOf(m.create(member, name))).toBe("OK");
      taken.push(name);
      for (const key of taken) expect(lock(second, key)).toEqual(["CONDITION", "CONDITION"]);
    };
    work(away, "before");

    for (const a of region) for (const b of sim.ids) if (!region.includes(b)) sim.cut(a, b);
    work(first, "cut");
    expect(lock(away, "cut")).toEqual(["QUORUM", "QUORUM"]);
    expect(m.ended(m.ask(away)).code).toBe("QUORUM");
    expect(m.codeOf(m.create(away, "refused"))).toBe("QUORUM");
    replace(m, second, first, 10);
    work(10, "replaced");

    for (const id of region) sim.member(id).loseDisk();
    replace(m, 10, second + 1, 11);
    work(11, "destroyed");

    expect(m.codeOf(m.request(second, { kind: "abandon", members: region }))).toBe("OK");
    m.until("the takeover", () => sim.latestTopology.systemDecision.from === undefined);
    sim.pass(500);
    work(10, "abandoned");
  },
);

function pairsAmong(members: number): [MemberId, MemberId][] {
  const ids = Array.from({ length: members }, (_, at) => at + 1);
  return ids.flatMap((a) => ids.filter((b) => b !== a).map((b): [MemberId, MemberId] => [a, b]));
}

/** The gate tests every pair among five members in one order, and the two oldest among eight. */
const PAIRS = [
  ...pairsAmong(5)
    .filter(([a, b]) => IS_NIGHTLY || a < b)
    .map(([down, lost]) => ({ members: 5, down, lost })),
  ...pairsAmong(8)
    .slice(0, IS_NIGHTLY ? undefined : 1)
    .map(([down, lost]) => ({ members: 8, down, lost })),
];

test.each(PAIRS)(
  "with $members members, lost member $lost is repaired while member $down is down",
  ({ members, down, lost }) => {
    const m = new MajorityFixture(core, { members, regions: 1, limits, policy: "siblings" });
    const { sim, script } = m;
    const at = sim.ids.findLast((id) => id !== down && id !== lost) ?? 0;
    const keys = Array.from({ length: 16 }, (_, i) => `key-${i}`);
    const writes = keys.map((key) => [script.ok(script.put(at, key)).id]);
    const unrepaired = () => replicaLists(m).filter((replicas) => replicas.includes(lost));
    // A partition that has both members must wait: only the one that is down may have its latest writes.
    const repairable = () => unrepaired().filter((replicas) => !replicas.includes(down));
    sim.member(down).powerCut();
    sim.member(lost).loseDisk();
    sim.pass(1_000);
    expect(m.codeOf(m.create(at, "other"))).toBe("OK");
    change(script, at, { kind: "remove", member: lost, state: "lost" });
    sim.passUntil(30_000, () => repairable().length === 0);
    expect(repairable()).toEqual([]);
    sim.member(down).boot();
    sim.passUntil(30_000, () => unrepaired().length === 0);
    expect(unrepaired()).toEqual([]);
    sim.pass(1_500);
    expect(keys.map((key) => script.valuesAt(at, key))).toEqual(writes);
  },
);
