/** Implements the extra loads that fault scenarios add to the measured load, and collects their results. */
import { fileURLToPath } from "node:url";
import { CROWD_SHARE, REFUSING, type Stage } from "../faults/scenarios.ts";
import { SilentConnections } from "../faults/silent-connections.ts";
import type { ClosedReport } from "../open-loop/closed-driver.ts";
import type { DriverProcess } from "../open-loop/driver-process.ts";
import type { DriverLoad, DriverTarget } from "../open-loop/plan.ts";
import type { DriverReport } from "../open-loop/recorder.ts";
import { pause } from "../processes/pause.ts";
import type { WorkDirectory } from "../processes/work-directory.ts";
import { yieldCpu } from "../processes/yield-cpu.ts";
import type { KvorumCluster } from "../systems/kvorum.ts";
import { nodeProcess } from "../systems/node-process.ts";

/** Results of the extra loads. Each list gets one entry per round of the scenario that fills it. */
export interface Findings {
  readonly massLoads: ClosedReport[];
  /** Seconds that a restarted member took to get back in sync. */
  readonly levelSeconds: number[];
  /** Throughput in requests per second, measured before each overload with `SATURATING` requests in flight. */
  readonly capacities: number[];
  /** Reports of the extra clients that cause the overload. */
  readonly floods: DriverReport[];
  /** Reports of the clients that use the hot key. */
  readonly hotLoads: DriverReport[];
  /** Throughput of a single hot key divided by that of uniformly chosen keys. */
  readonly hotKeyRatios: number[];
}

export function noFindings(): Findings {
  return { massLoads: [], levelSeconds: [], capacities: [], floods: [], hotLoads: [], hotKeyRatios: [] };
}

export interface StageParts {
  readonly work: WorkDirectory;
  readonly cluster: KvorumCluster;
  /** Sends the measured load. */
  readonly driver: DriverProcess;
  /** Sends the extra loads of the scenarios. */
  readonly loader: DriverProcess;
  readonly target: DriverTarget;
  readonly load: DriverLoad;
  readonly perSecond: number;
  readonly phaseSeconds: number;
  readonly massKeys: number;
}

/** Number of requests in flight that drives the cluster to its maximum throughput. */
const SATURATING = 1_024;
const CAPACITY_SECONDS = 3;
/** Time allowed after an overload begins for all members to start refusing the surplus. */
const WAITING_SECONDS = 3;

const abusersScript = fileURLToPath(new URL("../faults/abusers-main.js", import.meta.url));

export function stageOf(parts: StageParts, found: Findings): Stage {
  const { cluster, loader, target, load, phaseSeconds } = parts;
  return {
    cluster,
    silent: new SilentConnections(),
    saturate: async () => {
      found.capacities.push(await loader.capacity(target, load, CAPACITY_SECONDS, SATURATING));
    },
    flood: async () => {
      found.floods.push(await flood(parts, found.capacities.at(-1) ?? 0));
    },
    crowd: async (distribution) => {
      const perSecond = CROWD_SHARE * parts.perSecond;
      const mode = { kind: "open", perSecond, seconds: phaseSeconds, phase: distribution } as const;
      const report = await loader.open(target, { ...load, distribution }, mode);
      if (distribution === "hot") found.hotLoads.push(report);
    },
    compareHotKey: async () => {
      const all = await loader.capacity(target, { ...load, distribution: "uniform" }, CAPACITY_SECONDS);
      const one = await loader.capacity(target, { ...load, distribution: "hot" }, CAPACITY_SECONDS);
      found.hotKeyRatios.push(one / all);
    },
    abuse: (index) => abuse(parts, index),
    spin: async () => {
      const spinner = nodeProcess(parts.work, "spinner", ["--eval", spinning(phaseSeconds)]);
      await pause(phaseSeconds * 1000);
      await spinner.stop();
    },
    loadKeys: async () => {
      found.massLoads.push(await loader.load(target, { ...load, keys: parts.massKeys }));
    },
    writePast: (index, keys) => loader.fill(withoutPort(target, index), { ...load, keys }),
    levelled: (seconds) => void found.levelSeconds.push(seconds),
  };
}

/** Source of a busy loop that ends by itself after `seconds`, even if the benchmark is killed. */
function spinning(seconds: number): string {
  return `while (performance.now() < ${seconds * 1000});`;
}

function withoutPort(target: DriverTarget, index: number): DriverTarget {
  return { ...target, ports: target.ports.toSpliced(index, 1) };
}

async function flood(parts: StageParts, capacity: number): Promise<DriverReport> {
  const { driver, loader, target, load } = parts;
  const perSecond = Math.max(1, Math.round(2 * capacity - parts.perSecond));
  const seconds = WAITING_SECONDS + parts.phaseSeconds;
  const report = loader.open(target, load, { kind: "open", perSecond, seconds, phase: "waiting" });
  // Avoid an unhandled rejection during the pause. The promise is returned below, so the caller still sees a failure.
  report.catch(() => undefined);
  await pause(WAITING_SECONDS * 1000);
  driver.mark(REFUSING);
  loader.mark(REFUSING);
  return report;
}

async function abuse({ work, target, phaseSeconds }: StageParts, index: number): Promise<void> {
  const abusers = nodeProcess(work, "abusers", [abusersScript, String(target.ports[index])]);
  try {
    yieldCpu(abusers.pid);
    await abusers.saysReady();
    await pause(phaseSeconds * 1000);
  } finally {
    await abusers.stop();
  }
}
