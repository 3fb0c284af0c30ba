/** The part `large` of `npm run bench -- scale`: three members with ten times as much data as memory, under a steady load. */
import { setTimeout as pause } from "node:timers/promises";
import type { DriverLoad } from "../open-loop/plan.ts";
import { diskBytesOf, residentBytesOf } from "../processes/cpu-time.ts";
import { grouped } from "../report/markdown.ts";
import { pidsOf } from "../systems/system.ts";
import {
  GB,
  hoursFrom,
  KB,
  loadOf,
  MB,
  PER_SECOND,
  rowBytes,
  TB,
  type ScaleBenchmark,
  type CostReporter,
} from "./cost.ts";
import { MemoryLimit } from "./memory-limit.ts";
import { ScaleCluster } from "./scale-cluster.ts";

/** A member's memory: the default of `memoryBytes`. */
const MEMORY_BYTES = 2 ** 30;
const KEYS = 2.6e6;
const VALUE_BYTES = 4_000;

export const large: ScaleBenchmark = async (resources, share, report) => {
  const limit = new MemoryLimit(MEMORY_BYTES);
  const onSpawned = (index: number, pid: number): void => limit.add(index, pid);
  resources.defer(() => limit.remove());
  await new LargeRun(await ScaleCluster.start(resources, { onSpawned }), share, report).run();
};

class LargeRun {
  readonly #stage: ScaleCluster;
  readonly #share: number;
  readonly #report: CostReporter;
  readonly #keys: number;
  readonly #bytes: number;
  /** Each phase has its own seed, because the previous phase's keys are still cached. */
  #seed = 0;

  constructor(stage: ScaleCluster, share: number, report: CostReporter) {
    this.#stage = stage;
    this.#share = share;
    this.#report = report;
    this.#keys = Math.ceil(share * KEYS);
    this.#bytes = this.#keys * rowBytes(VALUE_BYTES);
  }

  async run(): Promise<void> {
    const stage = this.#stage;
    const { cluster } = stage;
    await stage.populate({ keys: this.#keys, valueBytes: VALUE_BYTES }, true);
    await this.#overwrite();
    await this.#steady();
    await this.#under("during a restart", "50/50", async () => {
      await cluster.member(2).kill();
      await pause(5_000);
      await cluster.startAgain(2);
      await this.#pause(15_000);
    });
    await this.#copy("lost disk", 2, this.#bytes, () => stage.loseDisk(2));
    await this.#copy("fourth member", 3, 0.75 * this.#bytes, () => cluster.join());
  }

  async #overwrite(): Promise<void> {
    const stage = this.#stage;
    const keys = Math.ceil(this.#keys / 8);
    const before = diskBytesOf(pidsOf(stage.cluster), "write");
    await stage.driver.load(stage.target(0, 1, 2), loadOf(keys, VALUE_BYTES));
    await stage.rest();
    const amplification = (diskBytesOf(pidsOf(stage.cluster), "write") - before) / 3 / (keys * VALUE_BYTES);
    // Each further level of the engine, one for every tenfold growth, rewrites a byte about as often as the last one did.
    this.#tell(
      "bytes written per value byte",
      amplification.toFixed(1),
      grouped(amplification + 6 * Math.log10(TB / this.#bytes)),
    );
  }

  async #steady(): Promise<void> {
    const pids = pidsOf(this.#stage.cluster);
    await this.#under("during JIT warm-up", "50/50", () => this.#pause(20_000));
    const before = diskBytesOf(pids, "read");
    const count = await this.#under("of GET", "reads", () => this.#pause(30_000));
    const read = diskBytesOf(pids, "read") - before;
    this.#tell("bytes read per GET, across all replicas", `${(read / count / KB).toFixed(1)} kB`);
    await this.#under("of GET and SET", "50/50", () => this.#pause(30_000));
    this.#seed--;
    await this.#under("of the same keys again, from memory", "50/50", () => this.#pause(30_000));
    const resident = Math.max(...pids.map((pid) => residentBytesOf(pid)));
    // The engine's indexes and filters take 2 bytes a key.
    this.#tell(
      "memory without page cache",
      `${grouped(resident / MB)} MB`,
      `${((resident + (2 * TB) / rowBytes(VALUE_BYTES)) / GB).toFixed(1)} GB`,
    );
  }

  /** `run` has the member at `index` copy `bytes`. The load ends after two minutes, and the rest is copied without it. */
  async #copy(what: string, index: number, bytes: number, run: () => Promise<unknown>): Promise<void> {
    const tellSpeed = (when: string, copied: number, sinceMs: number): void => {
      const seconds = (performance.now() - sinceMs) / 1000;
      this.#tell(`${what}, ${when}`, `${grouped(copied / seconds / MB)} MB/s`, hoursFrom(seconds, copied));
    };
    const startMs = performance.now();
    const ended = run();
    await this.#under(`through a ${what}`, "50/50", () => Promise.race([ended, this.#pause(120_000)]));
    const exchanges = (await this.#stage.status(index))?.maintenance.exchanges ?? [];
    const copied = exchanges.reduce((sum, { repaired }) => sum + repaired, 0) * rowBytes(VALUE_BYTES);
    tellSpeed("under load", copied, startMs);
    const idleMs = performance.now();
    await ended;
    if (copied < bytes) tellSpeed("the rest idle", bytes - copied, idleMs);
  }

  /** Runs the load through members 1 and 2 until `during` has ended. Resolves to the number of requests. */
  async #under(what: string, mix: DriverLoad["mix"], during: () => Promise<unknown>): Promise<number> {
    const { driver } = this.#stage;
    const mode = { perSecond: PER_SECOND, seconds: 7_200, phase: what, seed: ++this.#seed };
    const load = loadOf(this.#keys, VALUE_BYTES, mix);
    const running = driver.open(this.#stage.target(0, 1), load, mode);
    await driver.hasBegun();
    await during();
    driver.finish();
    const [phase] = (await running).phases;
    const { p50Ms = NaN, p99Ms = NaN, errors = NaN, codes = {}, count = NaN } = phase ?? {};
    const failed = `${grouped(errors)} of ${grouped(count)} failed ${Object.keys(codes).join(", ")}`.trim();
    this.#tell(`p50, p99 ${what}`, `${p50Ms.toFixed(1)}, ${p99Ms.toFixed(1)} ms; ${failed}`, "unknown");
    return count;
  }

  #pause(ms: number): Promise<void> {
    return pause(this.#share * ms);
  }

  #tell(what: string, measured: string, forTerabyte?: string): void {
    this.#report(what, `${(this.#bytes / GB).toFixed(1)} GB`, measured, forTerabyte);
  }
}
