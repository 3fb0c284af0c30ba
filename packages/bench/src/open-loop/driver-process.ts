/** Starts and controls the driver: the child process that generates load. */
import { fileURLToPath } from "node:url";
import { BenchFailure } from "../processes/failure.ts";
import { nodeProcess } from "../systems/node-process.ts";
import { ask } from "../systems/ask.ts";
import type { System } from "../systems/system.ts";
import type { ServerProcess } from "../processes/server-process.ts";
import type { WorkDirectory } from "../processes/work-directory.ts";
import { isClosedReport, type ClosedReport } from "./closed-driver.ts";
import type { DriverLoad, DriverMode, DriverPlan, DriverTarget, SlotRange } from "./plan.ts";
import { GIVE_UP_MS, isDriverReport, type DriverReport } from "./recorder.ts";

const script = fileURLToPath(new URL("./main.js", import.meta.url));
export const CONNECTIONS = 60;
const FILL_OUTSTANDING = 1024;
const SEED = 1;

const FILLS_MAX = 5;
/** Request timeout for each driver mode. Closed loops and fills saturate the store, so they wait longer. */
const REQUEST_MS_MAX = { open: GIVE_UP_MS, closed: 30_000, fill: 30_000 };

export class DriverProcess {
  readonly #process: ServerProcess;

  static async start(work: WorkDirectory): Promise<DriverProcess> {
    const server = nodeProcess(work, "driver", [script]);
    await server.saysReady();
    return new DriverProcess(server);
  }

  private constructor(server: ServerProcess) {
    this.#process = server;
  }

  get pid(): number {
    return this.#process.pid;
  }

  /**
   * Runs an open loop at a constant request rate. `mode` names the first phase; call `mark` to begin further ones. Runs with the same
   * `seed` ask for the same keys, which caches then have.
   */
  open(
    target: DriverTarget,
    load: DriverLoad,
    mode: Extract<DriverMode, { kind: "open" }>,
    seed = SEED,
  ): Promise<DriverReport> {
    return this.#run({ target, load, mode, seed }, isDriverReport);
  }

  /** Measures the store's capacity in requests per second, with a closed loop of `outstanding` requests in flight. */
  async capacity(
    target: DriverTarget,
    load: DriverLoad,
    seconds: number,
    outstanding = CONNECTIONS,
  ): Promise<number> {
    return (await this.closed(target, load, seconds, outstanding)).perSecond;
  }

  /** Like `capacity`, but returns the whole report, with its errors. */
  closed(
    target: DriverTarget,
    load: DriverLoad,
    seconds: number,
    outstanding = CONNECTIONS,
  ): Promise<ClosedReport> {
    return this.#run({ target, load, mode: { kind: "closed", seconds, outstanding } }, isClosedReport);
  }

  /** Writes every key once, as fast as the store accepts them. The report counts the writes that failed. */
  load(target: DriverTarget, load: DriverLoad): Promise<ClosedReport> {
    const mode = { kind: "fill", outstanding: FILL_OUTSTANDING } as const;
    return this.#run({ target, load, mode }, isClosedReport);
  }

  /** Like `load`, but every key must be written. Repeats the load if writes fail, as they may on a busy machine. */
  async fill(target: DriverTarget, load: DriverLoad): Promise<void> {
    let report = await this.load(target, load);
    for (let again = 1; report.errors > 0 && again < FILLS_MAX; again++)
      report = await this.load(target, load);
    if (report.errors > 0)
      throw new BenchFailure(
        "LOAD",
        `${report.errors} of ${load.keys} keys could not be written (${report.firstError})`,
      );
  }

  /** Call it right after `open`. Resolves when the connections are up and requests are being sent. */
  async hasBegun(): Promise<void> {
    await this.#process.hears("begun");
  }

  /** Begins a new phase. Requests that are scheduled from now on are counted in it. */
  mark(name: string): void {
    this.#process.notify({ kind: "phase", name });
  }

  /** Ends the running open loop early. The promise returned by `open` then resolves with the report. */
  finish(): void {
    this.#process.notify({ kind: "finish" });
  }

  stop(): Promise<void> {
    return this.#process.stop();
  }

  async #run<Report>(
    parts: Pick<DriverPlan, "target" | "load" | "mode"> & { readonly seed?: number },
    isReport: (report: unknown) => report is Report,
  ): Promise<Report> {
    const plan: DriverPlan = {
      kind: "run",
      seed: SEED,
      ...parts,
      timeoutMs: REQUEST_MS_MAX[parts.mode.kind],
    };
    const answer = await this.#process.tell(plan, "ran");
    if ("report" in answer && isReport(answer.report)) return answer.report;
    throw new BenchFailure("LOAD", "the driver ended a run without a report");
  }
}

/** Decides how the driver routes requests: evenly to all members, or for Redis Cluster to the master of each key's slot. */
export async function targetOf({ name, ports, hosts }: System): Promise<DriverTarget> {
  // CQL and gRPC answer out of order, so their clients need only one connection to each member.
  if (hosts !== undefined) return { ports, slots: [], connectionsOfEach: 1, cqlHosts: hosts };
  if (name === "etcd") return { ports, slots: [], connectionsOfEach: 1, isEtcd: true };
  const connectionsOfEach = Math.ceil(CONNECTIONS / ports.length);
  if (name !== "redis-cluster") return { ports, slots: [], connectionsOfEach };
  return { ports, slots: readSlots(await ask(ports[0] ?? 0, "CLUSTER", "SLOTS")), connectionsOfEach };
}

/** Parses the reply of CLUSTER SLOTS. Each entry is: first slot, last slot, the master's host and port, then its replicas. */
export function readSlots(reply: unknown): SlotRange[] {
  if (!Array.isArray(reply)) throw new BenchFailure("LOAD", "CLUSTER SLOTS was not answered");
  return reply.map((range: unknown) => {
    const [from, to, master] = listOf(range);
    const [, port] = listOf(master);
    if (typeof from !== "number" || typeof to !== "number" || typeof port !== "number")
      throw new BenchFailure("LOAD", `CLUSTER SLOTS answered ${JSON.stringify(range)}`);
    return { from, to, port };
  });
}

function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}
