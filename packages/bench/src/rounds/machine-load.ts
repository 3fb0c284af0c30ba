/** Measures how much of the machine other programs use. */
import { existsSync, readFileSync } from "node:fs";
import { cpus } from "node:os";
import { cpuUsOf, parseCpuUs, TICK_US } from "../processes/cpu-time.ts";

/** Indexes of the idle and iowait fields in the first line of /proc/stat. Neither counts as busy time. */
const IDLE = 3;
const WAITING = 4;
/** Use only the first eight fields: the guest times that follow are already included in user time. */
const COUNTED = 8;

/** Parses /proc/stat into the busy time of all CPUs since boot, in µs. */
export function parseBusyUs(text: string): number {
  const [, line = ""] = /^cpu +(.*)$/m.exec(text) ?? [];
  return line
    .split(" ")
    .slice(0, COUNTED)
    .reduce((sum, ticks, at) => (at === IDLE || at === WAITING ? sum : sum + Number(ticks) * TICK_US), 0);
}

export interface MachineUse {
  /** Busy time of all CPUs together, in µs. */
  readonly busyUs: number;
  /** CPU time of this process and its exited children, which include the load tools, in µs. */
  readonly ownUs: number;
  readonly atMs: number;
}

function machineUse(): MachineUse {
  return {
    busyUs: parseBusyUs(readFileSync("/proc/stat", "utf8")),
    ownUs: parseCpuUs(readFileSync("/proc/self/stat", "utf8")),
    atMs: performance.now(),
  };
}

/**
 * Fraction of the machine's CPU, 0 to 1, that processes other than the benchmark and its servers used between two
 * samples. `serversUs` is the CPU time of all servers in that interval.
 */
export function othersShare(from: MachineUse, to: MachineUse, serversUs: number, cores: number): number {
  const capacityUs = (to.atMs - from.atMs) * 1000 * cores;
  const othersUs = to.busyUs - from.busyUs - (to.ownUs - from.ownUs) - serversUs;
  return Math.max(0, othersUs / capacityUs);
}

/** Measures the CPU use of unrelated processes, starting when it is constructed. */
export class MachineWatch {
  readonly #from = machineUse();
  readonly #pids: () => readonly number[];
  readonly #serversUs: number;

  /**
   * `pids` returns the servers, which must be children of this process: when one exits, its CPU time moves to this process's total.
   */
  constructor(pids: () => readonly number[]) {
    this.#pids = pids;
    this.#serversUs = this.#livingUs();
  }

  /** Fraction of the machine's CPU, 0 to 1, that unrelated processes have used since construction. */
  othersShare(): number {
    return othersShare(this.#from, machineUse(), this.#livingUs() - this.#serversUs, cpus().length);
  }

  #livingUs(): number {
    return cpuUsOf(this.#pids().filter((pid) => existsSync(`/proc/${pid}`)));
  }
}
