/** `npm run bench -- faults`: sends requests at a constant rate, half the cluster's capacity, while faults are injected. */
import { fileURLToPath, pathToFileURL } from "node:url";
import { KvorumCluster } from "../systems/kvorum.ts";
import { pidsOf, type Ground } from "../systems/system.ts";
import { SCENARIOS, type FaultGoal, type Scenario, type Stage } from "../faults/scenarios.ts";
import { DriverProcess, targetOf } from "../open-loop/driver-process.ts";
import type { DriverLoad } from "../open-loop/plan.ts";
import type { DriverReport } from "../open-loop/recorder.ts";
import { cpuUsOf, residentBytesOf } from "../processes/cpu-time.ts";
import { untilAtRest } from "../processes/rest.ts";
import { describeMachine, type Run } from "../rounds/machine.ts";
import { isChosen } from "../rounds/chosen.ts";
import { noFindings, stageOf, type Findings, type StageParts } from "./fault-stage.ts";
import { playScenario } from "./play-scenario.ts";

export interface FaultsOptions {
  readonly rounds: number;
  /** Minimum duration of each phase: "before", "during" and "after". */
  readonly phaseSeconds: number;
  /** Size of the key space of the measured load. */
  readonly keys: number;
  /** Number of keys that the scenario "mass load" writes. */
  readonly massKeys: number;
  /** Run only the scenarios whose name contains one of these strings. If empty, all scenarios. */
  readonly only: readonly string[];
  /** Request rate. If null, the rate is half of the cluster's measured capacity. */
  readonly perSecond: number | null;
  /** Whether members use TLS with each other. Clients may connect with or without it. */
  readonly isSecure?: boolean;
  readonly onProgress: (text: string) => void;
}

export interface ScenarioRow {
  readonly name: string;
  readonly what: string;
  readonly goal: FaultGoal | null;
  /** The driver's reports, one per round, each with the phases "before", "during" and "after". */
  readonly reports: readonly DriverReport[];
}

export interface Faults extends Run, Findings {
  readonly kind: "faults";
  readonly perSecond: number;
  readonly keys: number;
  readonly massKeys: number;
  readonly rows: readonly ScenarioRow[];
  /** Resident memory of each member at the end of the run, in bytes. */
  readonly residentBytes: readonly number[];
}

const LOAD: Omit<DriverLoad, "keys"> = { valueBytes: 256, distribution: "zipfian", mix: "50/50" };
const WARM_UP_SECONDS = 5;
/** The value of `clients.surplusMsMax` that is recommended for websites. */
export const SURPLUS_MS_MAX = 500;

const hooks = pathToFileURL(fileURLToPath(new URL("../faults/member-hooks.js", import.meta.url))).href;

/** Leaves its data in `ground.work`, which the caller must remove. */
export async function runFaults(ground: Ground, options: FaultsOptions): Promise<Faults> {
  const { onProgress, massKeys, only, rounds } = options;
  const stops: (() => Promise<void>)[] = [];
  const found = noFindings();
  try {
    const cluster = await KvorumCluster.start(ground, {
      flags: ["--import", hooks],
      clients: { surplusMsMax: SURPLUS_MS_MAX },
      isSecure: options.isSecure === true,
    });
    stops.push(() => cluster.stop());
    const driver = await DriverProcess.start(ground.work);
    stops.push(() => driver.stop());
    const loader = await DriverProcess.start(ground.work);
    stops.push(() => loader.stop());
    const target = await targetOf(cluster);
    const load: DriverLoad = { ...LOAD, keys: options.keys };
    onProgress(`fill: ${load.keys} keys`);
    await driver.fill(target, load);
    // Discard the first capacity measurement, during which the members' JIT is still warming up.
    await driver.capacity(target, load, WARM_UP_SECONDS);
    const capacity = await driver.capacity(target, load, WARM_UP_SECONDS);
    const perSecond = options.perSecond ?? Math.max(1, Math.round(capacity / 2));
    onProgress(`${perSecond} requests a second`);
    const parts = { ...options, work: ground.work, cluster, driver, loader, target, load, perSecond };
    const stage = stageOf(parts, found);
    const rows = SCENARIOS.filter(({ name }) => isChosen(name, only)).map((scenario) => ({
      scenario,
      reports: new Array<DriverReport>(),
    }));
    for (let round = 1; round <= rounds; round++) {
      for (const { scenario, reports } of rows) {
        onProgress(`round ${round} of ${rounds}: ${scenario.name}: ${scenario.what}`);
        await untilAtRest(() => cpuUsOf(pidsOf(cluster)));
        reports.push(await play(scenario, stage, parts));
      }
    }
    return {
      kind: "faults",
      at: new Date().toISOString(),
      machine: describeMachine(ground.work),
      perSecond,
      keys: load.keys,
      massKeys,
      rows: rows.map(({ scenario: { name, what, goal = null }, reports }) => ({ name, what, goal, reports })),
      ...found,
      residentBytes: cluster.processes.map(({ pid }) => residentBytesOf(pid)),
    };
  } finally {
    for (const stop of stops.toReversed()) await stop();
  }
}

async function play(scenario: Scenario, stage: Stage, parts: StageParts): Promise<DriverReport> {
  const { cluster, driver, target, load } = parts;
  const members = [...cluster.processes];
  const report = await playScenario(scenario, stage, parts);
  await cluster.isWhole();
  // Warm up a restarted member. Cold code would inflate the p99 of the next scenario's phase "before".
  if (cluster.processes.some((member) => !members.includes(member)))
    await driver.capacity(target, load, 2 * WARM_UP_SECONDS);
  return report;
}
