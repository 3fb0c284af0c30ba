/** Limits each member's memory, including its page cache, with a control group below that of this process. */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BenchFailure, EXIT, messageOf } from "../processes/failure.ts";

export class MemoryLimit {
  readonly #bytes: number;
  readonly #parent: string;
  readonly #groups = new Set<string>();

  constructor(bytes: number) {
    const lines = readFileSync("/proc/self/cgroup", "utf8");
    const old = /^\d+:memory:(.*)$/m.exec(lines)?.[1];
    this.#bytes = bytes;
    this.#parent = join(
      "/sys/fs/cgroup",
      old === undefined ? (/^0::(.*)$/m.exec(lines)?.[1] ?? "") : `memory${old}`,
    );
  }

  /** A member that restarts keeps its group, and with it the page cache of its files. */
  add(index: number, pid: number): void {
    const group = join(this.#parent, `kvorum-bench-${process.pid}-${index}`);
    try {
      mkdirSync(group, { recursive: true });
      this.#groups.add(group);
      const limit = existsSync(join(group, "memory.max")) ? "memory.max" : "memory.limit_in_bytes";
      writeFileSync(join(group, limit), String(this.#bytes));
      writeFileSync(join(group, "cgroup.procs"), String(pid));
    } catch (error) {
      const text = `cannot limit memory (${messageOf(error)}); this benchmark needs access to the memory controller of ${this.#parent}`;
      throw new BenchFailure("CGROUP", text, EXIT.usage);
    }
  }

  /** Call when the members have stopped. */
  remove(): void {
    for (const group of this.#groups) rmdirSync(group);
  }
}
