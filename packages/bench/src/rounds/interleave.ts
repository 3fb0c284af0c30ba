/**
 * Measures in interleaved rounds: each round measures every row once, so that changes in the machine's speed affect all rows alike.
 * A warm-up comes first. It finds how many operations fill a measurement window, and its results are discarded.
 */
import type { RespOperation } from "../closed-loop/redis-benchmark.ts";
import { wordsOf } from "../processes/failure.ts";
import { type System, type SystemName } from "../systems/system.ts";
import { putToSleep, whileAwake } from "./awake.ts";
import { prepareCassandra } from "./prepare-cassandra.ts";
import type { Row } from "./rows.ts";
import { measure, secondsMin, type LoadTools, type Window } from "./window.ts";

export interface Measured {
  readonly row: Row;
  /** The row's measurements, one per round. */
  readonly windows: readonly Window[];
}

/** A row or system that was not measured, and the reason. */
export interface LeftOut {
  readonly id: string;
  readonly reason: string;
}

export interface RoundsOptions {
  readonly rounds: number;
  readonly windowSeconds: number;
  readonly tools: LoadTools;
  /** Receives progress messages. */
  readonly onProgress: (text: string) => void;
}

export interface RoundsResult {
  readonly measured: readonly Measured[];
  readonly leftOut: readonly LeftOut[];
}

/** Size of the first warm-up window, which estimates a row's speed. Small, so that it is short even for the slowest system. */
const FIRST_OPERATIONS = 3_000;
const WARM_WINDOWS_MAX = 8;
/** Warm-up ends after this many consecutive windows that do not beat the best so far by the factor `STILL_FASTER`. */
const LEVEL_WINDOWS = 2;
const STILL_FASTER = 1.03;
/** Writes per key when filling a store for reads. Keys are chosen at random, so about 1 in 20 is still never written. */
const FILLS = 3;
const FILL_DEPTH = 16;
const READS_KEYS: ReadonlySet<RespOperation> = new Set(["get", "get-http", "get-serial", "set-if"] as const);

interface Running {
  readonly row: Row;
  readonly system: System;
  readonly windows: Window[];
  perSecond: number;
  failure: string | null;
}

export async function runRounds(
  rows: readonly Row[],
  systems: ReadonlyMap<SystemName, System>,
  options: RoundsOptions,
): Promise<RoundsResult> {
  const running = rows.flatMap((row): Running[] => {
    const system = systems.get(row.system);
    return system === undefined ? [] : [{ row, system, windows: [], perSecond: 0, failure: null }];
  });
  for (const system of systems.values()) putToSleep(system);
  await prepareCql(running, options);
  await fillAll(running, options);
  for (const one of running) await warmUp(one, options);
  for (let round = 1; round <= options.rounds; round++) {
    for (const one of running) {
      if (one.failure !== null) continue;
      const window = await attempt(one, one.perSecond * options.windowSeconds, options);
      if (window === null) continue;
      one.windows.push(window);
      const { perSecond, cpuUsPerOperation } = window;
      const figures = `${Math.round(perSecond)}/s, ${cpuUsPerOperation.toFixed(1)} µs of CPU each`;
      options.onProgress(`round ${round} of ${options.rounds}: ${one.row.id}: ${figures}`);
    }
  }
  return {
    measured: running.flatMap(({ row, windows, failure }) => (failure === null ? [{ row, windows }] : [])),
    leftOut: running.flatMap(({ row, failure }) =>
      failure === null ? [] : [{ id: row.id, reason: failure }],
    ),
  };
}

/** Fills and warms up Cassandra once for all its rows. A failure is recorded in each of those rows. */
async function prepareCql(running: readonly Running[], { onProgress }: RoundsOptions): Promise<void> {
  const system = running.find(({ row }) => row.load.kind === "cql")?.system;
  if (system === undefined) return;
  const loads = running.map(({ row }) => row.load).filter((load) => load.kind === "cql");
  try {
    await whileAwake(system, () => prepareCassandra(system, loads, onProgress));
  } catch (error) {
    for (const one of running) if (one.system === system) one.failure = wordsOf(error);
  }
}

/**
 * Writes the keys that rows will read, once per system and route. For serial reads, also reads the keys serially in advance. Plain
 * reads find the just-written keys in memory, so serial reads need warm caches too for a fair comparison.
 */
async function fillAll(running: readonly Running[], options: RoundsOptions): Promise<void> {
  const filled = new Set<string>();
  const fillOnce = async (one: Running, operation: "set" | "get-serial"): Promise<void> => {
    const { row } = one;
    if (row.load.kind !== "resp" || one.failure !== null) return;
    const place = `${operation} ${row.system}/${row.load.route}`;
    if (filled.has(place)) return;
    filled.add(place);
    options.onProgress(`fill: ${place}`);
    const load = { ...row.load, operation, depth: FILL_DEPTH };
    const filler: Running = { ...one, row: { ...row, load } };
    // A write reaches every member but a read only two, so warming the caches takes more reads.
    const times = operation === "set" ? FILLS : FILLS * one.system.ports.length;
    await attempt(filler, times * load.keys, options);
    one.failure = filler.failure;
  };
  for (const one of running) {
    const { load } = one.row;
    if (load.kind !== "resp" || !READS_KEYS.has(load.operation)) continue;
    await fillOnce(one, "set");
    if (load.operation === "get-serial") await fillOnce(one, "get-serial");
  }
}

/**
 * Runs a short window to estimate the row's speed, then full windows until the throughput stops rising. The JIT
 * optimizes only code that runs often, so a server with more code needs more requests.
 */
async function warmUp(one: Running, options: RoundsOptions): Promise<void> {
  if (one.failure !== null) return;
  options.onProgress(`warm-up: ${one.row.id}`);
  const first = await attempt(one, FIRST_OPERATIONS, options);
  // Skip further warm-up if the load tool always runs for a minute (`etcdctl check perf`).
  if (first === null || secondsMin(one.row, options.tools) > 0) return;
  let best = first.perSecond;
  let level = 0;
  for (let windows = 0; windows < WARM_WINDOWS_MAX && level < LEVEL_WINDOWS; windows++) {
    const window = await attempt(one, best * options.windowSeconds, options);
    if (window === null) return;
    level = window.perSecond < best * STILL_FASTER ? level + 1 : 0;
    best = Math.max(best, window.perSecond);
  }
}

/** Measures one window. On failure, stores the reason in `one.failure` and returns null. */
async function attempt(one: Running, operations: number, { tools }: RoundsOptions): Promise<Window | null> {
  try {
    const window = await whileAwake(one.system, () =>
      measure(one.row, one.system, Math.max(Math.round(operations), 1), tools),
    );
    one.perSecond = window.perSecond;
    return window;
  } catch (error) {
    one.failure = wordsOf(error);
    return null;
  }
}
