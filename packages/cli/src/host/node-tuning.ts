/**
 * Settings for a member's process that take effect only if they are made before Node starts. Values that the
 * user has set are kept. The size of the thread pool is set by `bin/kvorum.js`.
 */
import { totalmem } from "node:os";
import { setFlagsFromString } from "node:v8";

/** A large young generation keeps garbage collections short while large values are in flight. */
const SEMI_SPACE = "--max-semi-space-size=32";
const NAMES_SEMI_SPACE = /--max[-_]semi[-_]space[-_]size/;
/**
 * V8's memory reducer collects the heap of an idle process. No request is in flight then, so the collection
 * frees the hidden classes of all request objects, and discards the optimized code that refers to them. After
 * two idle minutes, requests then cost up to six times the CPU, as a standby region's would at the moment of
 * a failover. `NODE_OPTIONS` does not accept this flag.
 */
const NO_MEMORY_REDUCER = "--no-memory-reducer";
/** A running process cannot remove V8's memory reducer, but can postpone it while the heap is small. */
const LATE_MEMORY_REDUCER = `--gc-memory-reducer-start-delay-ms=${2 ** 31 - 1}`;
/**
 * A change of the topology makes V8 compile hundreds of functions again. With its default of four threads,
 * that takes the cores from the event loops of all members on the host (design/moves.md#latency).
 */
const ONE_COMPILER_THREAD = "--v8-pool-size=1";
const MIB = 1024 * 1024;
/**
 * glibc keeps freed memory in each arena, and two arenas are enough for what a member does in native code.
 * Buffers above the mapping threshold go back to the kernel at once, which a member in a small memory limit
 * needs. Otherwise they are reused, because page faults would be a third of a large write's cost.
 */
const MALLOC = {
  MALLOC_ARENA_MAX: "2",
  ...(Math.min(totalmem(), process.constrainedMemory() || Infinity) < 2_048 * MIB
    ? { MALLOC_MMAP_THRESHOLD_: String(MIB / 4) }
    : { MALLOC_MMAP_THRESHOLD_: String(4 * MIB), MALLOC_TRIM_THRESHOLD_: String(32 * MIB) }),
};

export interface Tuning {
  /** Node's options. They include the size of the young generation, unless `NODE_OPTIONS` has it. */
  readonly flags: readonly string[];
  readonly env: NodeJS.ProcessEnv;
}

export function memberTuning(): Tuning {
  const given = process.execArgv.filter((flag) => NAMES_SEMI_SPACE.test(flag));
  const isSet = given.length > 0 || NAMES_SEMI_SPACE.test(process.env["NODE_OPTIONS"] ?? "");
  return {
    flags: [...(isSet ? given : [SEMI_SPACE]), NO_MEMORY_REDUCER, ONE_COMPILER_THREAD],
    env: { ...MALLOC, ...process.env },
  };
}

/**
 * Replaces this process by a tuned one with the same pid and arguments. Returns if it is tuned already, if
 * Node lacks `process.execve` (before 22.15), or if a parent holds an IPC channel, which would be closed.
 * Call it before loading the program.
 */
export function tuneThisProcess(): void {
  if (!("execve" in process) || typeof process.execve !== "function" || process.send !== undefined) {
    setFlagsFromString(LATE_MEMORY_REDUCER);
    return;
  }
  const { flags, env } = memberTuning();
  const missing = flags.filter((flag) => !process.execArgv.includes(flag));
  if (missing.length === 0 && Object.keys(MALLOC).every((name) => name in process.env)) return;
  const words = [process.execPath, ...process.execArgv, ...missing, ...process.argv.slice(1)];
  Reflect.apply(process.execve, process, [process.execPath, words, env]);
}
