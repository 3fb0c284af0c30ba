/**
 * Starts two regions of three members with `kvorum dev`, which delays the traffic between them. In production the
 * second region would have its own machines, so here it runs at low CPU priority, and optionally on another disk.
 */
import { rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { ADMIN_ANSWERS } from "@kvorum/server/admin-answers";
import { BenchFailure } from "../processes/failure.ts";
import { pause } from "../processes/pause.ts";
import { runProgram } from "../processes/run-program.ts";
import { type ServerCommand, ServerProcess } from "../processes/server-process.ts";
import { WorkDirectory } from "../processes/work-directory.ts";
import { yieldCpu } from "../processes/yield-cpu.ts";
import { askJson } from "./ask.ts";
import type { Ground } from "./system.ts";

const REGIONS = 2;
const MEMBERS = 3;
const LOOK_EVERY_MS = 100;
const LEVEL_MS_MAX = 1_800_000;
const program = fileURLToPath(import.meta.resolve("kvorum/bin/kvorum.js"));

/** Writes that the first region has not yet delivered to the second, and its memory use, summed over its members. */
export interface Backlog {
  readonly keys: number;
  /** Disk space taken by the references to undelivered keys. */
  readonly bytes: number;
  readonly residentBytes: number;
}

export class FarRegions {
  /** Client ports of the members of the first region. */
  readonly ports: readonly number[];
  readonly #command: ServerCommand;
  readonly #dir: string;
  readonly #base: number;
  /** Directory for the second region's data. If null, that data is in the run's work directory. */
  readonly #far: WorkDirectory | null;
  #dev: ServerProcess;

  /** `latencyMs` is the round-trip time between the regions. `farDir`, unless null, holds the data of the second region. */
  static async start(
    { work, ports }: Ground,
    latencyMs: number,
    farDir: string | null,
    name: string,
  ): Promise<FarRegions> {
    const base = await ports.base(REGIONS * MEMBERS);
    const dir = join(work.root, name);
    const size = ["--regions", String(REGIONS), "--members", String(MEMBERS), "--port-base", String(base)];
    const regions = new FarRegions(
      {
        name,
        program: process.execPath,
        words: [program, "dev", ...size, "--wan-latency-ms", String(latencyMs), "--dir", dir],
        logFile: join(work.make("logs"), `${name}.log`),
        speaks: false,
      },
      dir,
      base,
      farDir === null ? null : new WorkDirectory(farDir),
    );
    try {
      await regions.#begin();
      for (const { process: host } of await statusesOf(regions.#portsOf(1))) yieldCpu(host.pid);
    } catch (error) {
      await regions.stop();
      throw error;
    }
    return regions;
  }

  private constructor(command: ServerCommand, dir: string, base: number, far: WorkDirectory | null) {
    this.#command = command;
    this.#dir = dir;
    this.#base = base;
    this.#far = far;
    this.#dev = new ServerProcess(command);
    this.ports = this.#portsOf(0);
  }

  async #begin(): Promise<void> {
    await this.#dev.answers(() => this.#isWhole());
    if (this.#far === null) return;
    // `kvorum dev` has now created its directory. Restart it without data, with the second region's data directories
    // symlinked into `#far`.
    await this.#dev.stop();
    for (let member = 1; member <= REGIONS * MEMBERS; member++) {
      const name = `member-${member}`;
      const data = join(this.#dir, "data", name);
      rmSync(data, { recursive: true });
      if (member > MEMBERS) symlinkSync(this.#far.make(name), data);
    }
    this.#dev = new ServerProcess(this.#command);
    await this.#dev.answers(() => this.#isWhole());
  }

  #portsOf(region: number): number[] {
    return Array.from({ length: MEMBERS }, (_, i) => this.#base + region * MEMBERS + i + 1);
  }

  /** Cuts the second region off. */
  cut(): Promise<void> {
    return this.#say("partition", "region-2");
  }

  heal(): Promise<void> {
    return this.#say("heal");
  }

  async backlog(): Promise<Backlog> {
    const all = await statusesOf(this.ports);
    const sum = (of: (status: (typeof all)[number]) => number): number =>
      all.reduce((total, one) => total + of(one), 0);
    const owed = (of: "keys" | "bytes"): number =>
      sum(({ maintenance }) => maintenance.regions.reduce((total, region) => total + region[of], 0));
    return {
      keys: owed("keys"),
      bytes: owed("bytes"),
      residentBytes: sum(({ process: { residentBytes } }) => residentBytes),
    };
  }

  /** Resolves when the backlog for the second region is at most `keysMax` keys. */
  async untilOwed(keysMax: number): Promise<void> {
    const untilMs = performance.now() + LEVEL_MS_MAX;
    while ((await this.backlog()).keys > keysMax) {
      if (performance.now() > untilMs) throw new BenchFailure("LEVEL", "the regions do not become level");
      await pause(LOOK_EVERY_MS);
    }
  }

  async stop(): Promise<void> {
    await this.#dev.stop();
    this.#far?.remove();
  }

  async #isWhole(): Promise<boolean> {
    const all = await statusesOf(this.ports).catch(() => []);
    return (
      all.length === MEMBERS &&
      all.every(({ state, peers }) => state === "serving" && peers.every((peer) => peer.state === "up"))
    );
  }

  async #say(...words: string[]): Promise<void> {
    const { code, err } = await runProgram(process.execPath, [program, "dev", ...words, "--dir", this.#dir]);
    if (code !== 0) throw new BenchFailure("REGIONS", err.trim());
  }
}

async function statusesOf(ports: readonly number[]) {
  return Promise.all(
    ports.map(async (port) => {
      const { data } = ADMIN_ANSWERS.STATUS.safeParse(await askJson(port, "KV.ADMIN", "STATUS"));
      if (data === undefined)
        throw new BenchFailure("STATUS", `the member at ${port} does not tell its status`);
      return data;
    }),
  );
}
