/**
 * Tests that moves yield to clients (design/repair.md#throttling). Simulated members compute in no time, so
 * here they share a modelled core: every byte between them costs CPU time, for which all of them are paused.
 * The rates are about a quarter of the default ones.
 */
import * as core from "@kvorum/core";
import { QUORUM } from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { keyBytes } from "../workloads/key-bytes.ts";
import { GrowingCluster } from "./move-costs.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";

/** The core is saturated at 5 MB/s, which is far below the maximum rate. */
const MS_PER_BYTE = 0.0002;
const FLOOR_BYTES = 2_500_000;
const LIMITS = {
  maxBackgroundBytesPerSec: 64_000_000,
  minRecoveryBytesPerSec: FLOOR_BYTES,
  streamPageBytes: 20_000,
  streamKeysMin: 1,
  repairIntervalMs: 1e9,
};
const [KEYS, VALUE_BYTES] = [3_000, 10_000];
const READ_EVERY_MS = 6;

/**
 * Reads take 2 ms on an idle core. They arrive at member 1 in an open loop. The newcomer, which decides how
 * fast it copies, has no clients.
 */
class BusyCluster extends GrowingCluster {
  /** The latency of each read in the last call of `time`, from when it was due. */
  latenciesMs: number[] = [];
  hasClients = true;
  /** Time for which something else takes the core, once in every 100 ms. */
  otherWorkMs = 0;
  wasReportedYielding = false;
  readonly #dueMs: number[] = [];
  #nowMs = 0;
  #debtMs = 0;

  constructor(code: CoreCode, keys = KEYS) {
    super(code, LIMITS);
    this.fill(keys, (at) => `key-${at}`, VALUE_BYTES);
    this.fill(100, (at) => `small-${at}`);
    this.sim.network.onChunk = (_from, _to, { length }) => void (this.#debtMs += MS_PER_BYTE * length);
    this.run(10_000);
  }

  run(ms: number): void {
    for (let passed = 0; passed < ms; passed++) this.#tick();
  }

  get p99Ms(): number {
    return this.latenciesMs.toSorted((a, b) => a - b)[Math.floor(0.99 * this.latenciesMs.length)] ?? 0;
  }

  override time(isMet: () => boolean): number {
    // The base class waits for its members before this class has its fields.
    if (!(#nowMs in this)) return super.time(isMet);
    this.latenciesMs = [];
    for (let ms = 0; ms < 300_000; ms++) {
      if (ms % 100 === 0 && isMet()) return ms;
      if (ms % 1_000 === 0) this.#readStatus();
      this.#tick();
    }
    return Infinity;
  }

  #readStatus(): void {
    const goals = this.sim.member(this.newcomer).process?.api?.status().maintenance.goals ?? [];
    this.wasReportedYielding ||= goals.some(({ isYielding }) => isYielding);
  }

  #tick(): void {
    if (++this.#nowMs % READ_EVERY_MS === 0 && this.hasClients) this.#dueMs.push(this.#nowMs);
    if (this.#nowMs % 100 === 0) this.#debtMs += this.otherWorkMs;
    this.#debtMs = Math.max(0, this.#debtMs - 1);
    const isBusy = this.#debtMs > 0;
    for (const member of this.sim.members)
      if (isBusy) member.pause();
      else member.resume();
    if (!isBusy) for (const dueMs of this.#dueMs.splice(0)) this.#read(dueMs);
    this.sim.pass(1);
  }

  #read(dueMs: number): void {
    const { process } = this.sim.member(1);
    const key = keyBytes(`small-${dueMs % 100}`);
    const options = { r: QUORUM, metadataOnly: false, repair: "after", timeoutMs: 5_000 } as const;
    const onGet = (): void => void this.latenciesMs.push(this.#nowMs + 1 - dueMs);
    if (process?.admits({ onDue: () => undefined }, 0) === true)
      process.api?.get({ namespace: 1, key, ...options }, { onGet }, 0);
  }
}

function atMost(what: string, value: number, most: number): string[] {
  return value <= most ? [] : [`${what}: ${value}, more than ${most}`];
}

function joinUnderLoad(code: CoreCode): string[] {
  const cluster = new BusyCluster(code);
  const joinMs = cluster.join();
  return [
    ...atMost("p99 during the join", cluster.p99Ms, 15),
    ...atMost("ms to join under load", joinMs, 13_000),
    ...(cluster.wasReportedYielding ? [] : ["the status never said that the move yields"]),
  ];
}

if (IS_NIGHTLY)
  test("a long join, which meets its limit several times, keeps the clients fast", () => {
    const cluster = new BusyCluster(core, 3 * KEYS);
    expect(cluster.join()).toBeLessThanOrEqual(28_000);
    expect(cluster.p99Ms).toBeLessThanOrEqual(13);
  });

/** The requests become slow for another reason just as the join begins, and stay slow. */
function joinOfSlowCluster(code: CoreCode): string[] {
  const cluster = new BusyCluster(code);
  const begun = cluster.join(undefined, () =>
    cluster.sim.latestTopology.preferenceLists.some(({ move }) => move !== undefined),
  );
  cluster.otherWorkMs = 30;
  return atMost("ms to join a slow cluster", begun + cluster.time(() => cluster.isBalanced()), 60_000);
}

function idleJoin(code: CoreCode): string[] {
  const cluster = new BusyCluster(code);
  cluster.hasClients = false;
  // With an unlimited core, only the budget decides how long the join takes.
  cluster.sim.network.onChunk = null;
  cluster.run(6_000);
  return atMost("ms to join an idle cluster", cluster.join(), 4_000);
}

function recoveryUnderLoad(code: CoreCode): string[] {
  const cluster = new BusyCluster(code);
  cluster.join();
  const bytes = 0.75 * KEYS * VALUE_BYTES;
  return atMost("ms to recover under load", cluster.recover(), (1.5 * 1_000 * bytes) / FLOOR_BYTES);
}

testPlanted([
  {
    bug: "a move sees only the clients of the member that copies",
    problem: /p99 during the join/,
    patches: [patch("control/budget.ts", "as const, ...peerLoads()]", "as const]")],
    run: joinUnderLoad,
  },
  {
    bug: "a move returns at once to the rate that delayed the clients",
    problem: /p99 during the join/,
    patches: [patch("control/budget.ts", "HOLD_MS = 8_000", "HOLD_MS = 0")],
    run: joinUnderLoad,
  },
  {
    bug: "the baseline latency is frozen while anything is copied, even at the floor",
    problem: /ms to join a slow cluster/,
    patches: [patch("control/throttle.ts", " && this.rate > 2 * floor()", "")],
    run: joinOfSlowCluster,
    isNightly: true,
  },
  {
    bug: "a move grows as cautiously without clients as with them",
    problem: /ms to join an idle cluster/,
    patches: [patch("control/throttle.ts", "? 2 * rate :", "? increased(rate, this.#harm) :")],
    run: idleJoin,
    isNightly: true,
  },
  {
    bug: "a recovery yields as far as a move",
    problem: /ms to recover under load/,
    patches: [
      patch("control/budget.ts", "* limits.minRecoveryBytesPerSec)", "* limits.minRecoveryBytesPerSec) / 32"),
    ],
    run: recoveryUnderLoad,
    isNightly: true,
  },
]);
