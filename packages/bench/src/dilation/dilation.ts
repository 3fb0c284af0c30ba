/**
 * Controls the time dilation of `dilate.c`. The benchmark runs itself again with that library, and its child processes inherit it.
 * All of them then share one virtual clock, so scenarios and drivers use ordinary timers.
 */
import { fork } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readFileSync, writeFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { BenchFailure, EXIT } from "../processes/failure.ts";
import { requirePrograms, runProgram } from "../processes/run-program.ts";
import { RunResources } from "../processes/run-resources.ts";

/** The disk that each member has under dilation. */
const DISK = { syncNs: 250_000n, bytesPerSecond: 500_000_000n };
/** A new factor takes effect after this much real time, so that no process has already computed a later time with the old factor. */
const NOTICE_NS = 50_000_000n;
const LIBRARY = "dilate.so";
const source = fileURLToPath(new URL("../../src/dilation/dilate.c", import.meta.url));

/** Compiles the library in `dir`, and returns the environment that loads it. The clock starts at its real speed. */
export async function dilationEnvironment(dir: string, hasModelledDisk: boolean): Promise<NodeJS.ProcessEnv> {
  requirePrograms("gcc libc6-dev", "cc");
  const library = join(dir, LIBRARY);
  const clock = join(dir, "clock");
  await runProgram("cc", ["-O2", "-shared", "-fPIC", "-o", library, source, "-ldl", "-lrt", "-pthread"]);
  const wallOffset = BigInt(Date.now()) * 1_000_000n - process.hrtime.bigint();
  const segment = [0n, 0n, 1n];
  const disk = [hasModelledDisk ? DISK.syncNs : 0n, DISK.bytesPerSecond];
  // The layout is that of `Clock` in dilate.c.
  writeFileSync(clock, BigInt64Array.of(0n, ...segment, ...segment, wallOffset, ...disk));
  return { LD_PRELOAD: library, BENCH_CLOCK: clock };
}

/** Runs this process's command line again with `environment`, and resolves to the exit code. */
async function runAgainWith(environment: NodeJS.ProcessEnv): Promise<number> {
  const [, script = "", ...words] = process.argv;
  const child = fork(script, words, { env: { ...process.env, ...environment } });
  await once(child, "exit");
  return child.exitCode ?? EXIT.failed;
}

/**
 * Returns the virtual clock. A process that has none yet runs its command line again in a child that has one, adopts the child's exit
 * code, and gets null.
 */
export async function dilatedClock(hasModelledDisk: boolean): Promise<Dilation | null> {
  const clock = Dilation.ofThisProcess();
  if (clock === null)
    process.exitCode = await RunResources.use(undefined, async ({ root }) =>
      runAgainWith(await dilationEnvironment(root, hasModelledDisk)),
    );
  // The child must exit with its parent, and the IPC channel must not keep it alive.
  else process.on("disconnect", () => process.exit(EXIT.failed)).channel?.unref();
  return clock;
}

export class Dilation {
  readonly #file: string;
  #newest = 0;
  #segment = { realStart: 0n, virtualStart: 0n, factor: 1n };

  /** Returns null unless this process was started with `dilationEnvironment`. Only one process may control a clock. */
  static ofThisProcess(): Dilation | null {
    const file = process.env["BENCH_CLOCK"];
    if (file === undefined) return null;
    // The dynamic linker only warns of a library that it cannot load.
    if (!readFileSync("/proc/self/maps", "utf8").includes(LIBRARY))
      throw new BenchFailure(
        "DILATION",
        `${LIBRARY} was not loaded; set TMPDIR to a directory that allows executables and has no space or colon in its path`,
      );
    return new Dilation(file);
  }

  private constructor(file: string) {
    this.#file = file;
  }

  /** The monotonic clock as it is outside the benchmark. */
  realSeconds(): number {
    return Number(this.#realOf(process.hrtime.bigint())) / 1e9;
  }

  /** Makes time run `factor` times slower during `run`. Preparations stay outside, where they take less real time. */
  async during<T>(factor: number, run: () => Promise<T>): Promise<T> {
    await this.#change(BigInt(factor));
    try {
      return await run();
    } finally {
      await this.#change(1n);
    }
  }

  #realOf(virtual: bigint): bigint {
    const { realStart, virtualStart, factor } = this.#segment;
    return realStart + (virtual - virtualStart) * factor;
  }

  async #change(factor: bigint): Promise<void> {
    const file = openSync(this.#file, "r+");
    const write = (index: number, ...fields: bigint[]) =>
      writeSync(file, BigInt64Array.from(fields), 0, 8 * fields.length, 8 * index);
    const virtualStart = process.hrtime.bigint() + NOTICE_NS / this.#segment.factor;
    const realStart = this.#realOf(virtualStart);
    this.#segment = { realStart, virtualStart, factor };
    // Other processes read the file concurrently, so fill the unused segment first and only then mark it as current.
    this.#newest ^= 1;
    write(1 + 3 * this.#newest, realStart, virtualStart, factor);
    write(0, BigInt(this.#newest));
    closeSync(file);
    while (process.hrtime.bigint() < virtualStart) await pause(5);
  }
}
