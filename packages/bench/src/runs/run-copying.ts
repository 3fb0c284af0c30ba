/** `npm run bench -- copying`: how fast partitions move to a new member on an idle machine. */
import { DriverProcess, targetOf } from "../open-loop/driver-process.ts";
import { untilAtRest } from "../processes/rest.ts";
import { cpuUsOf } from "../processes/cpu-time.ts";
import { describeMachine, type Run } from "../rounds/machine.ts";
import { KvorumCluster } from "../systems/kvorum.ts";
import type { Ground } from "../systems/system.ts";

export interface CopyingOptions {
  readonly rounds: number;
  readonly keys: number;
  readonly onProgress: (text: string) => void;
}

export interface Copying extends Run {
  readonly kind: "copying";
  readonly keys: number;
  readonly valueBytes: number;
  /** For each round, the time from adding a fourth member until it had received its partitions. */
  readonly seconds: readonly number[];
  /** For each round, the CPU seconds used by the new member (including its startup) and by the three others together. */
  readonly cpuSeconds: readonly { readonly newcomer: number; readonly others: number }[];
}

const VALUE_BYTES = 1_000;

/** Leaves its data in `ground.work`, which the caller must remove. */
export async function runCopying(ground: Ground, options: CopyingOptions): Promise<Copying> {
  const { rounds, keys, onProgress } = options;
  const cluster = await KvorumCluster.start(ground);
  try {
    const driver = await DriverProcess.start(ground.work);
    onProgress(`fill: ${keys} keys`);
    await driver.fill(await targetOf(cluster), {
      keys,
      valueBytes: VALUE_BYTES,
      distribution: "uniform",
      mix: "50/50",
    });
    await driver.stop();
    const seconds: number[] = [];
    const cpuSeconds: Copying["cpuSeconds"][number][] = [];
    const others = cluster.processes.map(({ pid }) => pid);
    for (let round = 1; round <= rounds; round++) {
      await untilAtRest(() => cpuUsOf(others));
      const startMs = performance.now();
      const startUs = cpuUsOf(others);
      await cluster.join();
      seconds.push((performance.now() - startMs) / 1000);
      const newcomer = cluster.processes.slice(others.length).map(({ pid }) => pid);
      cpuSeconds.push({ newcomer: cpuUsOf(newcomer) / 1e6, others: (cpuUsOf(others) - startUs) / 1e6 });
      onProgress(`round ${round} of ${rounds}: ${seconds.at(-1)?.toFixed(1)} s`);
      await cluster.shrink();
    }
    const machine = describeMachine(ground.work);
    return {
      kind: "copying",
      at: new Date().toISOString(),
      machine,
      void: null,
      keys,
      valueBytes: VALUE_BYTES,
      seconds,
      cpuSeconds,
    };
  } finally {
    await cluster.stop();
  }
}
