/**
 * Runs all processes of one member of a configuration, as a service manager would run them one by one
 * (design/operations.md#processes). A process that crashes is restarted while the others keep running. The
 * first process is a member already; the others join through the cluster.
 */
import type { ChildProcess } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { processName } from "@kvorum/core/for-clients";
import type { ConfigChoice, HostPlan } from "@kvorum/server";
import { joinCluster } from "../client/join.ts";
import { EXIT, type ExitCode, Failure } from "../shell/failure.ts";
import { StopSignal } from "../shell/stop-signal.ts";
import type { Terminal } from "../shell/terminal.ts";
import { spawnMember } from "./spawn-member.ts";

const RETRY_MS = 1_000;
/** A process that crashes this often within `CRASHES_WITHIN_MS` stays down, as under systemd. */
const CRASHES_MAX = 5;
const CRASHES_WITHIN_MS = 60_000;

/** Resolves when all processes have ended: to 0 after a stop signal, or to their highest exit code. */
export function runHost(choice: ConfigChoice, plan: HostPlan, terminal: Terminal): Promise<ExitCode> {
  const host = new Host(choice, plan, terminal);
  void new StopSignal().requested.then(() => host.stop());
  return host.run();
}

class Host {
  readonly #choice: ConfigChoice;
  readonly #plan: HostPlan;
  readonly #terminal: Terminal;
  readonly #children = new Set<ChildProcess>();
  /** The number of processes that run or are about to be restarted. */
  #supervised = 0;
  #isStopping = false;

  constructor(choice: ConfigChoice, plan: HostPlan, terminal: Terminal) {
    this.#choice = choice;
    this.#plan = plan;
    this.#terminal = terminal;
  }

  async run(): Promise<ExitCode> {
    const runOne = async (number: number): Promise<ExitCode> =>
      number === 1 || (await this.#join(number)) ? this.#supervise(number) : EXIT.yes;
    const codes = await Promise.all(this.#plan.processes.map(runOne));
    return this.#isStopping
      ? EXIT.yes
      : codes.reduce((highest, code) => (code > highest ? code : highest), EXIT.yes);
  }

  stop(): void {
    this.#isStopping = true;
    for (const child of this.#children) child.kill("SIGTERM");
  }

  /**
   * Joins a process to the cluster, unless it is already a member. Retries while another process runs: the
   * cluster may not be initialized yet.
   */
  async #join(number: number): Promise<boolean> {
    const name = processName(this.#plan.name, number);
    if (number > this.#plan.wanted)
      this.#terminal.out(
        `starting the extra member ${name} because its data directory exists, even though 'processes' is set to ${this.#plan.wanted}. To retire this member, run 'kvorum member remove ${name}', wait for it to stop, and delete the directory process-${number}\n`,
      );
    for (let reported = ""; !this.#isStopping; await sleep(RETRY_MS)) {
      try {
        await joinCluster({ ...this.#choice, process: number }, { servers: [], env: this.#terminal.env });
        return true;
      } catch (error) {
        if (!(error instanceof Failure)) throw error;
        const why =
          error.exitCode === EXIT.unreachable
            ? "no member is serving yet"
            : `${error.message}${error.next && `; ${error.next}`}`;
        if (why !== reported) this.#terminal.out(`${name} is waiting to join the cluster: ${why}\n`);
        reported = why;
        if (this.#supervised === 0) return false;
      }
    }
    return false;
  }

  /** Runs a process until it ends for a reason that a restart would not cure. */
  async #supervise(number: number): Promise<ExitCode> {
    const name = processName(this.#plan.name, number);
    let code: ExitCode = EXIT.yes;
    this.#supervised++;
    for (let crashesMs: number[] = []; !this.#isStopping; await sleep(RETRY_MS)) {
      code = await this.#runOnce(number, name);
      crashesMs = [...crashesMs, performance.now()].filter(
        (atMs) => performance.now() - atMs < CRASHES_WITHIN_MS,
      );
      if (code !== EXIT.crashed || crashesMs.length >= CRASHES_MAX || this.#isStopping) break;
      this.#terminal.out(`${name} crashed and is restarting\n`);
    }
    if (--this.#supervised > 0 && !this.#isStopping)
      this.#terminal.out(
        `${name} will not be restarted (exit code ${code}; see its log); the other processes are still running, so do not delete their directories\n`,
      );
    return code;
  }

  #runOnce(number: number, name: string): Promise<ExitCode> {
    const { config, dir } = this.#choice;
    const words = ["--config", config, "--self", this.#plan.name, "--process", String(number)];
    const child = spawnMember(dir === null ? words : [...words, "--dir", dir], "inherit");
    this.#children.add(child);
    child.on("message", (message) => {
      if (typeof message === "object" && "kind" in message && message.kind === "ready")
        this.#terminal.out(`${name} is running (pid ${child.pid})\n`);
    });
    return new Promise((resolve) => {
      const onEnd = (code: unknown): void => {
        this.#children.delete(child);
        resolve([EXIT.yes, EXIT.usage, EXIT.refused].find((known) => known === code) ?? EXIT.crashed);
      };
      child.once("error", onEnd).once("exit", onEnd);
    });
  }
}
