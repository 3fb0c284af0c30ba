/**
 * Measures the machine's own stalls, as G. Tene's jHiccup does: a process that only sleeps records how late it wakes up. Anything
 * that delays this process, such as the hypervisor or a wait for a core, also delays members and clients.
 */
import { cpus } from "node:os";
import { fileURLToPath } from "node:url";
import type { RunResources } from "./run-resources.ts";
import type { ServerProcess } from "./server-process.ts";

const script = fileURLToPath(new URL("../../dist/processes/stall-probe-main.js", import.meta.url));

export interface StallSummary {
  /** The longest stall. */
  readonly stallMs: number;
  /** The share of the time in which the probe was more than 1 ms late. From 1 % on, the machine alone can raise a p99. */
  readonly stalledPercent: number;
  /** The utilization of all real cores together. */
  readonly busyPercent: number;
}

export class StallProbe {
  readonly process: ServerProcess;

  static async start(resources: RunResources): Promise<StallProbe> {
    const server = resources.node("stall-probe", [script]);
    await server.nextMessage("ready");
    return new StallProbe(server);
  }

  private constructor(server: ServerProcess) {
    this.process = server;
  }

  /** Resolves to the result of `run`, and the stalls while it ran. */
  async beside<T>(run: () => Promise<T>): Promise<[T, StallSummary]> {
    const before = coreTimes();
    await this.#ask("begin");
    const result = await run();
    const stalls = (await this.#ask("end")) as Omit<StallSummary, "busyPercent">;
    const after = coreTimes();
    const busy = after.busy - before.busy;
    const idle = after.idle - before.idle;
    return [result, { ...stalls, busyPercent: (100 * busy) / Math.max(1, busy + idle) }];
  }

  #ask(kind: string): Promise<unknown> {
    this.process.notify({ kind });
    return this.process.nextMessage(kind);
  }
}

function coreTimes(): { busy: number; idle: number } {
  const total = { busy: 0, idle: 0 };
  for (const { times } of cpus()) {
    total.busy += times.user + times.nice + times.sys + times.irq;
    total.idle += times.idle;
  }
  return total;
}

export function stallsText({ stallMs, stalledPercent, busyPercent }: StallSummary): string {
  return `the machine stalled ${stalledPercent.toFixed(1)} % of the time, for at most ${stallMs.toFixed(1)} ms; its cores were ${busyPercent.toFixed(0)} % busy`;
}
