/**
 * A disaster from beginning to end: a backup with workers under writes, one of which is killed, and a restore to a chosen second into a
 * cluster of another size. Every key is compared.
 */
import { readFileSync, rmSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { CHECKOUT_LAUNCHER, killNow } from "@kvorum/testkit";
import { Redis } from "ioredis";
import { keyName } from "../open-loop/key-chooser.ts";
import { cpuUsOf, residentBytesOf } from "../processes/cpu-time.ts";
import { BenchFailure } from "../processes/failure.ts";
import type { RunResources } from "../processes/run-resources.ts";
import { runProgram } from "../processes/run-program.ts";
import { grouped } from "../report/markdown.ts";
import { GB, MB, type ScaleBenchmark } from "./cost.ts";
import { distinctValue } from "./filled-rows.ts";
import { ScaleCluster } from "./scale-cluster.ts";

const KEYS = 10e6;
const VALUE_BYTES = 1_000;
const WORKERS = "4";
const WRITES_PER_SECOND = 200;
/** Far more than the error of a restore's instant. */
const QUIET_MS = 1_000;
const READS_AT_ONCE = 500;

async function clientOf(resources: RunResources, port: number): Promise<Redis> {
  const client = new Redis(port, "127.0.0.1").on("error", () => undefined);
  resources.defer(() => client.disconnect());
  await client.call("KV.DEFAULTS", "TIMEOUT", "60000");
  return client;
}

/** Overwrites and deletes random keys at a steady rate, and remembers the state of each. */
class Writer {
  /** By the index of a key: the number of its value, or null if it was deleted. */
  readonly changed = new Map<number, number | null>();
  #next: number;
  #isRunning = false;
  #running = Promise.resolve();
  readonly #client: Redis;
  readonly #keys: number;

  constructor(client: Redis, keys: number) {
    this.#client = client;
    this.#next = this.#keys = keys;
  }

  start(): void {
    this.#isRunning = true;
    this.#running = this.#run();
  }

  stop(): Promise<void> {
    this.#isRunning = false;
    return this.#running;
  }

  async #run(): Promise<void> {
    while (this.#isRunning) {
      const indexes = Array.from({ length: WRITES_PER_SECOND / 10 }, () =>
        Math.floor(Math.random() * this.#keys),
      );
      await Promise.all([pause(100), ...[...new Set(indexes)].map((index) => this.#write(index))]);
    }
  }

  #write(index: number): Promise<unknown> {
    const number = ++this.#next % 10 === 0 ? null : this.#next;
    this.changed.set(index, number);
    return number === null
      ? this.#client.del(keyName(index))
      : this.#client.set(keyName(index), distinctValue(number, VALUE_BYTES));
  }
}

/** Watches a command and its workers while they run. */
class Usage {
  readonly #parent: number;
  readonly #cpuUs = new Map<number, number>();
  readonly #timer = setInterval(() => this.#sample(), 250).unref();
  #peakBytes = 0;

  constructor(parent: number) {
    this.#parent = parent;
  }

  get workers(): number[] {
    return readFileSync(`/proc/${this.#parent}/task/${this.#parent}/children`, "utf8")
      .split(" ")
      .filter(Boolean)
      .map(Number);
  }

  end(keys: number, seconds: number): string {
    clearInterval(this.#timer);
    const us = [...this.#cpuUs.values()].reduce((sum, each) => sum + each, 0) / keys;
    const speed = ((keys * VALUE_BYTES) / seconds / MB).toFixed(1);
    return `${grouped(seconds)} s, ${speed} MB/s; workers: ${grouped(us)} µs of CPU per key; largest process: ${grouped(this.#peakBytes / MB)} MB`;
  }

  #sample(): void {
    try {
      for (const pid of [this.#parent, ...this.workers]) {
        this.#peakBytes = Math.max(this.#peakBytes, residentBytesOf(pid, "VmHWM") || 0);
        if (pid !== this.#parent) this.#cpuUs.set(pid, cpuUsOf([pid]));
      }
    } catch {
      // A process has just ended.
    }
  }
}

function commandOf({ cluster }: ScaleCluster, ...words: string[]): string[] {
  return [CHECKOUT_LAUNCHER, ...words, "--workers", WORKERS, "--server", `127.0.0.1:${cluster.port(0)}`];
}

async function wrongKeys(
  client: Redis,
  keys: number,
  changed: ReadonlyMap<number, number | null>,
): Promise<number> {
  let [wrong, next] = [0, 0];
  const check = async (): Promise<void> => {
    while (next < keys) {
      const indexes = Array.from({ length: Math.min(READS_AT_ONCE, keys - next) }, () => next++);
      const replies = await client.pipeline(indexes.map((index) => ["getBuffer", keyName(index)])).exec();
      for (const [at, index] of indexes.entries()) {
        const [error, found] = replies?.[at] ?? [];
        if (error instanceof Error) throw error;
        const number = changed.has(index) ? (changed.get(index) ?? null) : index;
        const isRight =
          number === null
            ? found === null
            : Buffer.isBuffer(found) && found.equals(distinctValue(number, VALUE_BYTES));
        if (!isRight) wrong++;
      }
    }
  };
  await Promise.all([check(), check()]);
  return wrong;
}

/** Pauses the writes around a whole second, so that the state of every key is known for that instant. */
async function quietSecond(writer: Writer): Promise<{ instantMs: number; expected: Writer["changed"] }> {
  await pause(10_000);
  await writer.stop();
  const instantMs = 1_000 * Math.ceil((Date.now() + QUIET_MS) / 1_000);
  const expected = new Map(writer.changed);
  await pause(instantMs + QUIET_MS - Date.now());
  writer.start();
  return { instantMs, expected };
}

export const restoreWithWorkers: ScaleBenchmark = async (resources, share, report) => {
  const keys = Math.ceil(share * KEYS);
  const size = `${((keys * VALUE_BYTES) / GB).toFixed(1)} GB, ${WORKERS} workers`;
  // Members and workers share the cores, so the background budget stays at its floor, which is a fiftieth of this limit.
  const limits = { maxBackgroundBytesPerSec: 2 * GB };
  const source = await ScaleCluster.start(resources, { name: "source", limits });
  await source.populate({ keys, valueBytes: VALUE_BYTES, areDistinct: true });
  const [archive, keyFile] = [resources.make("archive"), `${resources.make("keys")}/backup.key`];
  await runProgram(process.execPath, [CHECKOUT_LAUNCHER, "backup", "key", keyFile]);
  const writer = new Writer(await clientOf(resources, source.cluster.port(1)), keys);
  const untilBackedUp = (nowMs = Date.now()) =>
    source.until(0, ({ backups }) => backups.some(({ completeMs }) => completeMs > nowMs));
  const perKey = (us: number): string => `; members: ${grouped(us / keys)} µs per key`;

  writer.start();
  let [startMs, beforeUs] = [performance.now(), source.cpuUs(...source.indexes)];
  const backup = resources.spawn(
    "backup",
    process.execPath,
    commandOf(source, "backup", "run", "--to", archive, "--identity", keyFile),
  );
  const backupUsage = new Usage(backup.pid);
  await pause(10_000 + share * 50_000);
  const [, victim] = backupUsage.workers;
  if (victim === undefined) throw new BenchFailure("PROGRAM", "the backup has not started its workers");
  killNow(victim);
  await untilBackedUp();
  const backupCost = backupUsage.end(keys, (performance.now() - startMs) / 1_000);
  report(
    "first backup of 3 members, one worker killed",
    size,
    backupCost + perKey(source.cpuUs(...source.indexes) - beforeUs),
  );

  const { instantMs, expected } = await quietSecond(writer);
  await untilBackedUp(Date.now() + 5_000);
  await writer.stop();
  await Promise.all([backup, ...source.cluster.processes].map((each) => each.kill()));
  for (const index of source.indexes) rmSync(source.cluster.engineDir(index), { recursive: true });

  const target = await ScaleCluster.start(resources, { name: "target", members: 1 });
  [startMs, beforeUs] = [performance.now(), target.cpuUs(0)];
  const time = new Date(instantMs).toISOString();
  const words = commandOf(target, "restore", "--from", archive, "--identity", keyFile, "--at", time);
  let restoreUsage: Usage | undefined;
  const output = await runProgram(process.execPath, words, (pid) => (restoreUsage = new Usage(pid)));
  const restoreCost = restoreUsage?.end(keys, (performance.now() - startMs) / 1_000);
  report("restore into 1 member", size, `${restoreCost}${perKey(target.cpuUs(0) - beforeUs)}`);

  // The keys that a restore writes all come from the archive, so their number shows that the target has no others.
  const extra =
    Number(/restored (\d+)/.exec(output)?.[1]) -
    keys +
    [...expected.values()].filter((number) => number === null).length;
  const wrong = await wrongKeys(await clientOf(resources, target.cluster.port(0)), keys, expected);
  if (wrong > 0 || extra !== 0)
    throw new BenchFailure("WRONG", `after the restore, ${wrong} keys are wrong, and ${extra} are too many`);
  const later = [...writer.changed].filter(([index, number]) => expected.get(index) !== number).length;
  report(
    "restored keys",
    size,
    `all ${grouped(keys)} right; ${grouped(expected.size)} had changed before the instant, and ${grouped(later)} after it`,
  );
};
