/** Shared by the scenarios of `faults --tail`: their measurements, their targets, and the light clients that they disturb. */
import type { Dilation } from "../dilation/dilation.ts";
import type { Trace } from "../dilation/trace.ts";
import type { DriverLoad } from "../open-loop/plan.ts";
import { errorCounts, type PhaseReport } from "../open-loop/recorder.ts";
import { progress } from "../processes/progress.ts";
import type { StallProbe } from "../processes/stall-probe.ts";
import { runScenario, type FaultContext } from "./scenario.ts";

/** Every figure that a scenario can report, with its label. */
export const FIGURES = {
  p99Ms: "p99 ms",
  failed: "failed",
  turnMs: "longest event-loop iteration, CPU ms",
  roundKb: "largest commit group, kB",
  syncWaitMs: "p99 wait for fsync, ms",
  heavyPerSecond: "heavy-client requests/s",
  heavyRefused: "rejected heavy-client requests/s",
  seconds: "seconds",
  capacity: "capacity in requests/s",
  sentPercent: "sent %",
  goodputPercent: "goodput %",
  latePercent: "late %",
  refusedPercent: "rejected %",
  cpuUs: "server CPU µs",
  stalledPercent: "machine stalled %",
  stallMs: "longest stall, ms",
  busyPercent: "real cores busy %",
};

export type Figure = keyof typeof FIGURES;
export type Figures = Readonly<Partial<Record<Figure, number>>>;

/** The targets of one scenario. Those in `ofBaseline` are upper bounds of the ratio to 1.0.0-beta.1. */
export type Targets = Readonly<Partial<Record<"atMost" | "atLeast" | "ofBaseline", Figures>>>;

export interface TailStage extends Omit<FaultContext, "note"> {
  readonly clock: Dilation;
  /** The factor by which time is dilated during measurements. */
  readonly dilation: number;
  readonly probe: StallProbe;
  /** Indexed by member. */
  readonly traces: readonly Trace[];
}

export interface TailScenario {
  readonly name: string;
  /** The keys that the cluster holds, if they are not the usual ones. Scenarios that share this object share a cluster. */
  readonly data?: Pick<DriverLoad, "keys" | "valueBytes">;
  readonly targets: Targets;
  /** Runs one round. */
  readonly play: (stage: TailStage) => Promise<Figures>;
}

/** New connections and a disturbance that has just begun get this long to settle. */
export const SETTLE_SECONDS = 0.4;

export function scenarioOf(name: string, targets: Targets, play: TailScenario["play"]): TailScenario {
  return { name, targets, play };
}

export function dilated<T>({ clock, dilation }: TailStage, run: () => Promise<T>): Promise<T> {
  return clock.during(dilation, run);
}

/** Adds the machine's stalls, and the worst event-loop iterations and fsyncs of all members, to the figures of `run`. */
export async function observed(
  { probe, traces }: Pick<TailStage, "probe" | "traces">,
  run: () => Promise<Figures>,
): Promise<Figures> {
  for (const trace of traces) trace.begin();
  const [figures, stalls] = await probe.beside(run);
  const reports = traces.map((trace) => trace.end());
  const worst = (figure: "turnMs" | "roundKb" | "syncWaitMs"): number =>
    Math.max(...reports.map((report) => report[figure]));
  // A member whose system calls the library does not see must show as not measured, rather than as perfect.
  const iterations = worst("turnMs") > 0 && { turnMs: worst("turnMs") };
  const syncs = worst("roundKb") > 0 && { roundKb: worst("roundKb"), syncWaitMs: worst("syncWaitMs") };
  return { ...figures, ...iterations, ...syncs, ...stalls };
}

/** Measures the light clients while `during` runs. They start a little earlier. */
export async function withLightClients(stage: TailStage, during: () => Promise<Figures>): Promise<Figures> {
  let figures: Figures = {};
  const scenario = {
    inject: async () => void (figures = await observed(stage, during)),
  };
  const times = { calmSeconds: SETTLE_SECONDS, gapMs: 0, seconds: 0, afterSeconds: 0 };
  const { phases } = await runScenario<TailStage>(scenario, { ...stage, ...times });
  return { ...lightFigures(phases), ...figures };
}

/** The p99 of the phase "during", and the failures of all phases. */
function lightFigures(phases: readonly PhaseReport[]): Figures {
  const failed = phases.reduce((sum, { errors }) => sum + errors, 0);
  if (failed > 0) progress(`  failed requests: ${JSON.stringify(errorCounts(phases))}`);
  const during = phases.find(({ name, count, errors }) => name === "during" && count + errors > 0);
  return during === undefined ? { failed } : { p99Ms: during.ofAll.p99Ms, failed };
}

export async function secondsOf(run: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await run();
  return (performance.now() - startMs) / 1000;
}
