/**
 * Starts two regions of three members with `kvorum dev`, which delays the traffic between them. In production the
 * second region would have its own machines, so here it runs at low CPU priority.
 */
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { ADMIN_ANSWERS } from "@kvorum/server/admin-answers";
import { BenchFailure } from "../processes/failure.ts";
import { pause } from "../processes/pause.ts";
import { runProgram } from "../processes/run-program.ts";
import { type ServerCommand, ServerProcess } from "../processes/server-process.ts";
import { yieldCpu } from "../processes/yield-cpu.ts";
import { askJson } from "./ask.ts";
import type { Ground } from "./system.ts";

const REGIONS = 2;
const MEMBERS = 3;
const LOOK_EVERY_MS = 100;
const LEVEL_MS_MAX = 1_800_000;
const program = fileURLToPath(import.meta.resolve("kvorum/bin/kvorum.js"));

export class FarRegions {
  /** Client ports of the members of the first region. */
  readonly ports: readonly number[];
  readonly #dir: string;
  readonly #base: number;
  readonly #dev: ServerProcess;

  /** `latencyMs` is the round-trip time between the regions. */
  static async start({ work, ports }: Ground, latencyMs: number, name: string): Promise<FarRegions> {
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
    );
    try {
      await regions.#dev.answers(() => regions.#isWhole());
      for (const { process: host } of await statusesOf(regions.#portsOf(1))) yieldCpu(host.pid);
    } catch (error) {
      await regions.stop();
      throw error;
    }
    return regions;
  }

  private constructor(command: ServerCommand, dir: string, base: number) {
    this.#dir = dir;
    this.#base = base;
    this.#dev = new ServerProcess(command);
    this.ports = this.#portsOf(0);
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

  /** Resolves when the first region has delivered all writes to the second. */
  async untilCaughtUp(): Promise<void> {
    const isBehind = async (): Promise<boolean> =>
      (await statusesOf(this.ports)).some(({ maintenance }) =>
        maintenance.regions.some(({ keys }) => keys > 0),
      );
    const untilMs = performance.now() + LEVEL_MS_MAX;
    while (await isBehind()) {
      if (performance.now() > untilMs) throw new BenchFailure("LEVEL", "the regions do not become level");
      await pause(LOOK_EVERY_MS);
    }
  }

  async stop(): Promise<void> {
    await this.#dev.stop();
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
