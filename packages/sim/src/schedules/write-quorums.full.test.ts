/**
 * Schedules for conditional writes with `W all` and `W each_quorum`
 * (`core/src/coordinator/cas/decided-record.ts`).
 */
import {
  ALL,
  type ConditionalResult,
  type ConflictPolicy,
  EACH_QUORUM,
  QUORUM,
  recordKey,
  slotOf,
} from "@kvorum/core";
import { receiptChecker } from "../checkers/receipts.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { CALM_NETWORK, Script } from "../scenarios/script.ts";
import { NAMESPACE, keyBytes } from "../workloads/key-bytes.ts";
import { testPlanted } from "./planted.fixture.ts";

/** Three regions of four members, so that one member of each region is not a replica of the key. */
class Writers {
  readonly script: Script;
  readonly key: string;
  readonly problems: string[] = [];

  constructor(code: CoreCode, policy: ConflictPolicy) {
    const network = { ...CALM_NETWORK, farUs: 20_000 };
    const change = { policy, regions: 3, replicas: 3, partitions: 16, network };
    this.script = new Script({ members: 12, code, change });
    this.script.form();
    // Members that have just started count as slow, and requests would go to many competing proposers.
    this.script.sim.pass(1_000);
    this.key = this.script.keyAt(1, 2, 3);
  }

  /** Starts a write, and returns a function that waits for its result. */
  put(member: number, w: number): () => ConditionalResult | null {
    const { script, key } = this;
    const check = receiptChecker(script.sim, member, key, w);
    let ended: ConditionalResult | null = null;
    script.conditional(
      member,
      key,
      { change: "put", value: keyBytes("v"), w, wantReceipt: true },
      (result) => {
        ended = result;
        if (result.receipt !== null) this.problems.push(...check(result.receipt));
      },
    );
    return () => (script.sim.passUntil(3_000, () => ended !== null), ended);
  }

  expect(what: string, found: unknown, wanted: unknown): void {
    if (found !== wanted) this.problems.push(`${what}: ${String(found)} instead of ${String(wanted)}`);
  }
}

/**
 * Every member writes with every quorum at once, so that the quorums share rounds. One replica in each region
 * is slow.
 */
function mixedRounds(code: CoreCode): string[] {
  return (["merge", "strong", "siblings"] as const).flatMap((policy) => {
    const writers = new Writers(code, policy);
    const { sim } = writers.script;
    for (const id of [3, 7, 11]) sim.member(id).disk.slowness = 50;
    const writes = sim.ids.flatMap((id) => [QUORUM, ALL, EACH_QUORUM].map((w) => writers.put(id, w)));
    for (const ended of writes) writers.expect(policy, ended()?.code, "OK");
    sim.isolate(sim.regionOf(12));
    const regions = writers.put(1, QUORUM)()?.receipt?.regions.length ?? 0;
    writers.expect(`under ${policy}, a receipt names several regions`, regions > 1, policy === "strong");
    return writers.problems;
  });
}

/** The proposer dies once the write is chosen, so that the next one only repeats the recorded outcome. */
function lostProposer(code: CoreCode): string[] {
  const writers = new Writers(code, "merge");
  const { sim } = writers.script;
  writers.put(4, QUORUM)();
  sim.pass(1_000);
  const key = keyBytes(writers.key);
  const stored = (): string =>
    String(sim.member(2).disk.latestValueOf(recordKey(slotOf(key), NAMESPACE, key)));
  const before = stored();
  sim.network.hold(1, 4, () => true);
  const ended = writers.put(4, EACH_QUORUM);
  for (let steps = 0; steps < 1_000 && stored() === before; steps++) sim.pass(0.05);
  sim.member(1).kill();
  writers.expect("regions", ended()?.receipt?.regions.length, 3);
  return writers.problems;
}

/** A replica's disk hangs during one write, and the replica is gone before the next. */
function missingReplica(code: CoreCode): string[] {
  const writers = new Writers(code, "merge");
  const { sim } = writers.script;
  sim.member(3).disk.holdSyncs(true);
  const during = writers.put(1, ALL);
  sim.pass(300);
  sim.member(3).kill();
  writers.expect("during", during()?.code, "UNKNOWN");
  writers.expect("after", writers.put(1, ALL)()?.code, "QUORUM");
  return writers.problems;
}

const DECIDED = "coordinator/cas/decided-record.ts";

testPlanted([
  {
    bug: "a conditional write with W each_quorum does not wait for the other regions",
    patches: [patch(DECIDED, "this.#decided.w !== EACH_QUORUM", "true")],
    run: mixedRounds,
    problem: /^receipt: .* names region-\d, where/,
  },
  {
    bug: "a conditional write with W all waits for a majority",
    patches: [patch(DECIDED, "replicasNeeded(decided.w,", "replicasNeeded(0,")],
    run: mixedRounds,
    problem: /^receipt: .* names only/,
  },
  {
    bug: "a receipt names acceptors of other regions that have not answered",
    patches: [
      patch("coordinator/write/commit.ts", "this.#tally?.hasPositiveReply(acceptor) === true", "true"),
    ],
    run: mixedRounds,
    problem: /^receipt: .* which lacks it/,
  },
  {
    bug: "a proposer that repeats an outcome does not return the record",
    patches: [
      patch("coordinator/cas/plan.ts", "job.envelope.wantsRecord ?", "evaluation.written !== null ?"),
    ],
    run: lostProposer,
    problem: /^receipt: .* names region-\d, where/,
  },
  {
    bug: "a conditional write is acknowledged although it has missed its quorum",
    patches: [patch(DECIDED, 'if (stored.code !== "OK")', "if (false)")],
    run: missingReplica,
    problem: /^during: OK/,
  },
]);
