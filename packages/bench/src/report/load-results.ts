/** The results of `npm run bench -- load` and `compaction`, and their tables. */
import { isDeepStrictEqual } from "node:util";
import { GIVE_UP_MS } from "../open-loop/recorder.ts";
import { runLine, type BenchRun } from "../rounds/machine.ts";
import { median } from "../rounds/statistics.ts";
import { grouped, markdownTable, percent, rounded } from "./markdown.ts";

/** YCSB's core workloads (B. Cooper et al., "Benchmarking Cloud Serving Systems with YCSB", 2010). */
export const WORKLOADS = [
  { name: "A", mix: "50/50", text: "50% writes" },
  { name: "B", mix: "95/5", text: "5% writes" },
] as const;

/** The names of the stores, in the order of the tables. */
export const STORES = {
  plain: "kvorum, plain writes",
  merge: "kvorum, merge",
  sessions: "kvorum, sessions",
  cassandra: "Cassandra",
  floor: "the floor for Node",
};

/** A measurement at a constant rate. In the percentiles, a failed request counts as `GIVE_UP_MS`. */
export interface Sample {
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly failed: number;
  /** The CPU time of all servers together for each answered request. */
  readonly cpuUs: number;
  /** The shares of that time that went to JIT compiler threads, and to a JVM's garbage collector. */
  readonly compilerShare: number;
  readonly gcShare: number;
  /** The load driver has one thread, so it limits the rate as this approaches 1. */
  readonly clientCores: number;
  /** The MB per second that all servers together read from and wrote to disks. */
  readonly readMb: number;
  readonly writtenMb: number;
}

export interface CompactionSample extends Sample {
  readonly compactionCores: number;
}

export interface Point {
  readonly perSecond: number;
  readonly runs: readonly Sample[];
}

export interface Curve {
  readonly workload: (typeof WORKLOADS)[number]["name"];
  /** By rising rate. */
  readonly points: readonly Point[];
}

export interface WarmUp {
  readonly seconds: number;
  /** The servers' CPU time for a request, in each window of the warm-up. */
  readonly cpusUs: readonly number[];
}

export interface Hang {
  /** The p99 before the member hung, while it hung, and after it resumed. */
  readonly beforeMs: number;
  readonly hungMs: number;
  readonly resumedMs: number;
  /** The p99 of each second. The member hangs for the middle half of the time. */
  readonly p99sMs: readonly number[];
  readonly requests: number;
  readonly failed: number;
}

/** Workload A with so many requests in flight that the cores are full. */
export interface Capacity {
  readonly perSecond: number;
  /** The requests for each second of the servers' CPU time. */
  readonly perCore: number;
  /** The kB that all servers together read from disks for each request. */
  readonly readKb: number;
}

/** What happened to requests at twice the capacity. All counts are per second. */
export interface Overload {
  readonly capacity: number;
  readonly answered: number;
  /** The requests that got `OVERLOADED`. */
  readonly rejected: number;
  /** The requests that got another error, or no reply within the client's timeout. */
  readonly failed: number;
  readonly rejectedP99Ms: number;
}

interface Compactions {
  /** Where each member's journal was, such as "on the data volume". */
  readonly journal: string;
  /** A sample for each entry of `COMPACTING`. */
  readonly points: readonly CompactionSample[];
}

/** The indexes of the members that are made to compact all their data, over and over. */
export const COMPACTING = { none: [], one: [2], all: [0, 1, 2] } as const;

interface LoadMethod {
  readonly keys: number;
  readonly valueBytes: number;
  readonly memoryBytes: number;
  /** The length of a sample. */
  readonly seconds: number;
  /** The rate during hangs and forced compactions. */
  readonly rate: number;
}

export interface StoreResults extends BenchRun {
  readonly name: string;
  readonly version: string;
  readonly warmUp: WarmUp;
  readonly curves: readonly Curve[];
  readonly hangs: readonly Hang[];
  readonly capacity: Capacity;
  readonly overload: Overload | null;
}

export interface LoadResults {
  readonly method: LoadMethod & { readonly rounds: number };
  readonly stores: readonly StoreResults[];
}

export interface CompactionResults extends LoadMethod, BenchRun {
  /** The throughput of each volume, in MB/s. */
  readonly volumeSpeed: number;
  readonly compactions: readonly Compactions[];
}

export interface SustainedResults extends Omit<CompactionResults, "compactions"> {
  /** `newTables` counts the files that the members' flushes and compactions have added. */
  readonly stores: readonly (Sample & { readonly name: string; readonly newTables: number })[];
}

export function medianOf<Key extends string>(runs: readonly Record<Key, number>[], key: Key): number {
  return median(runs.map((run) => run[key]));
}

/**
 * Adds the stores of an `earlier` run that `run` lacks, and sorts all for the tables. Results of another
 * method are left out, because they cannot be compared.
 */
export function combined(run: LoadResults, earlier: LoadResults): LoadResults {
  const all = [...run.stores, ...(isDeepStrictEqual(run.method, earlier.method) ? earlier.stores : [])];
  const stores = Object.values(STORES).flatMap((name) => all.find((store) => store.name === name) ?? []);
  return { ...run, stores };
}

/** The highest rate up to which every median p99 was below 10 ms. Null if not even the first one was. */
function singleDigitRate({ points }: Curve): number | null {
  const end = points.findIndex(({ runs }) => medianOf(runs, "p99Ms") >= 10);
  return (end < 0 ? points : points.slice(0, end)).at(-1)?.perSecond ?? null;
}

function latencyText(ms: number): string {
  return ms < GIVE_UP_MS ? rounded(ms) : "timeout";
}

/** Formats latencies as "median (lowest–highest)". */
function rangeText(all: readonly number[]): string {
  return `${latencyText(median(all))} (${latencyText(Math.min(...all))}–${latencyText(Math.max(...all))})`;
}

function totalText<Key extends string>(runs: readonly Record<Key, number>[], key: Key): string {
  return grouped(runs.reduce((sum, run) => sum + run[key], 0));
}

/** For each store, the highest rate with a single-digit p99 in each workload, and the capacity of a core. */
export function summaryTable({ stores }: LoadResults): string {
  const rows = stores.map(({ name, curves, capacity }) => [
    name,
    ...curves.map((curve) => {
      const rate = singleDigitRate(curve);
      return rate === null ? `below ${grouped(curve.points[0]?.perSecond ?? 0)}` : grouped(rate);
    }),
    rounded(capacity.perCore),
  ]);
  const workloads = WORKLOADS.map(({ name, text }) => `p99 below 10 ms, ${name} (${text})`);
  return markdownTable(["Requests per second", ...workloads, "For each core, A"], 1, rows);
}

function methodText({ keys, valueBytes, memoryBytes, seconds }: LoadMethod): string {
  return `${grouped(keys)} keys of ${grouped(valueBytes)} bytes, ${grouped(memoryBytes / 2 ** 20)} MiB of memory for each member, ${seconds} seconds for each measurement.`;
}

/** Says when a store was measured, and how warm it was. */
function storeText(store: StoreResults): string {
  const { seconds, cpusUs } = store.warmUp;
  const [first, last] = [cpusUs[0], cpusUs.at(-1)].map((us = 0) => grouped(us));
  const text = `- **${store.name}:** ${runLine(store)}. In ${seconds} seconds of warm-up, a request went from ${first} to ${last} µs of CPU time.`;
  if (store.name !== STORES.cassandra) return text;
  const runs = store.curves.flatMap(({ points }) => points.flatMap((point) => point.runs));
  const [compiler, gc] = [medianOf(runs, "compilerShare"), medianOf(runs, "gcShare")].map(percent);
  return `${text} ${store.version}. In the median measurement, its JIT compilers took ${compiler} of its CPU time, and garbage collection ${gc}.`;
}

function curvesTable({ stores }: LoadResults): string {
  const head = ["p50 ms", "p99 ms (range)", "failed", "CPU µs/request"];
  const rows = WORKLOADS.flatMap(({ name: workload }) =>
    stores.flatMap(({ name, curves }) =>
      (curves.find((curve) => curve.workload === workload)?.points ?? []).map(({ perSecond, runs }) => [
        workload,
        name,
        grouped(perSecond),
        latencyText(medianOf(runs, "p50Ms")),
        rangeText(runs.map(({ p99Ms }) => p99Ms)),
        totalText(runs, "failed"),
        rounded(medianOf(runs, "cpuUs")),
      ]),
    ),
  );
  return markdownTable(["workload", "store", "requests/s", ...head], 2, rows);
}

function capacityTable({ stores }: LoadResults): string {
  const rows = stores.map(({ name, capacity: { perSecond, perCore, readKb } }) => [
    name,
    ...[perSecond, perCore, readKb].map(rounded),
  ]);
  return markdownTable(["store", "requests/s", "for each core", "kB read from disk/request"], 1, rows);
}

function hangsTable({ stores }: LoadResults): string {
  const rows = stores
    .filter(({ hangs }) => hangs.length > 0)
    .map(({ name, hangs }) => [
      name,
      ...(["beforeMs", "hungMs", "resumedMs"] as const).map((phase) =>
        rangeText(hangs.map((hang) => hang[phase])),
      ),
      rangeText(hangs.map(({ p99sMs }) => Math.max(...p99sMs))),
      `${totalText(hangs, "failed")} of ${totalText(hangs, "requests")}`,
    ]);
  const phases = ["before", "while it hangs", "after it resumes", "worst second"];
  return markdownTable(["p99 ms (range)", ...phases, "failed"], 1, rows);
}

function overloadText({ name, overload }: StoreResults): string[] {
  if (overload === null) return [];
  const { capacity, answered, rejected, failed, rejectedP99Ms } = overload;
  const head = ["store", "capacity", "answered", "rejected", "failed otherwise", "p99 of rejections, ms"];
  return [
    "The last table is a single run of workload A at twice the capacity. Its counts are per second.",
    markdownTable(head, 1, [[name, ...[capacity, answered, rejected, failed, rejectedP99Ms].map(grouped)]]),
  ];
}

export function loadText(run: LoadResults): string {
  const { method, stores } = run;
  const blocks = [
    `${methodText(method)} Runs of each measurement: ${method.rounds}. The tables show their median, and the total of their failures.`,
    stores.map(storeText).join("\n"),
    curvesTable(run),
    "The next table is a single run of workload A that fills the cores.",
    capacityTable(run),
    `In the next table, one member hangs during workload A at ${grouped(method.rate)} requests per second.`,
    hangsTable(run),
    ...stores.flatMap(overloadText),
  ];
  return `${blocks.join("\n\n")}\n`;
}

export function compactionText(run: CompactionResults): string {
  const head = ["p50 ms", "p99 ms", "failed", "read MB/s", "written MB/s", "compaction CPU"];
  const rows = run.compactions.flatMap(({ journal, points }) =>
    points.map(({ p50Ms, p99Ms, failed, readMb, writtenMb, compactionCores }, index) => [
      journal,
      Object.keys(COMPACTING)[index] ?? "",
      ...[p50Ms, p99Ms].map(latencyText),
      grouped(failed),
      ...[readMb, writtenMb].map((mb) => mb.toFixed(1)),
      percent(compactionCores),
    ]),
  );
  const table = markdownTable(["journal", "members forced to compact", ...head], 2, rows);
  return `${runLine(run)}. ${methodText(run)} Volumes of ${run.volumeSpeed} MB/s.\n\n${table}\n`;
}

export function sustainedText(run: SustainedResults): string {
  const head = ["store", "p50 ms", "p99 ms", "failed", "CPU µs/request", "new table files"];
  const rows = run.stores.map(({ name, p50Ms, p99Ms, failed, cpuUs, newTables }) => [
    name,
    ...[p50Ms, p99Ms].map(latencyText),
    ...[failed, cpuUs, newTables].map(grouped),
  ]);
  const method = `${methodText(run)} Workload A at ${grouped(run.rate)} requests per second.`;
  return `${runLine(run)}. ${method}\n\n${markdownTable(head, 1, rows)}\n`;
}

/** The p99 latencies alone, for the manual. */
export function compactionSummary({ compactions }: CompactionResults): string {
  const rows = compactions.map(({ journal, points }) => [
    `Journal ${journal}`,
    ...points.map(({ p99Ms }) => latencyText(p99Ms)),
  ]);
  return markdownTable(["p99 in ms", "No compaction", "One member compacts", "All three compact"], 1, rows);
}
