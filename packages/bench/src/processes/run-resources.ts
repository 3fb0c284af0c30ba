/** The directory, ports and processes of one run. All are released when the run ends, also after an error. */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { claimPorts, type PortBlock } from "@kvorum/testkit";
import { BenchFailure, EXIT, messageOf } from "./failure.ts";
import { ServerProcess, type SpawnOptions } from "./server-process.ts";

/** The flags and environment that the manual gives for a member that `kvorum start` cannot tune. */
const NODE_FLAGS = ["--max-semi-space-size=32"];
const NODE_ENVIRONMENT = {
  UV_THREADPOOL_SIZE: "8",
  MALLOC_ARENA_MAX: "2",
  MALLOC_MMAP_THRESHOLD_: "262144",
};

export class RunResources {
  readonly root: string;
  readonly #processes: ServerProcess[] = [];
  readonly #cleanups: (() => unknown)[] = [];
  #lastPort: number;

  /** Runs `use` with a new directory in `parent`, which should be on the disk to be measured. */
  static async use<T>(parent: string | undefined, use: (resources: RunResources) => Promise<T>): Promise<T> {
    const resources = new RunResources(parent ?? tmpdir(), await claimPorts());
    const remove = () =>
      rmSync(resources.root, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 });
    // An interrupted run exits without reaching the `finally` block.
    process.once("exit", remove);
    try {
      return await use(resources);
    } finally {
      await Promise.all(resources.#processes.map((server) => server.stop()));
      for (const cleanup of resources.#cleanups) await cleanup();
      process.off("exit", remove);
      remove();
    }
  }

  private constructor(parent: string, ports: PortBlock) {
    this.#lastPort = ports.base;
    this.defer(() => ports.release());
    try {
      this.root = mkdtempSync(join(parent, "kvorum-bench-"));
    } catch (error) {
      const why = `cannot create a directory in ${parent} (${messageOf(error)}); choose another location with --dir`;
      throw new BenchFailure("DIRECTORY", why, EXIT.usage);
    }
  }

  /** Creates a subdirectory if it does not exist, and returns its path. */
  make(name: string): string {
    const path = join(this.root, name);
    mkdirSync(path, { recursive: true });
    return path;
  }

  /** Returns ports that this run has not used yet. */
  ports(count: number): number[] {
    return Array.from({ length: count }, () => ++this.#lastPort);
  }

  spawn(name: string, program: string, words: readonly string[], options: SpawnOptions = {}): ServerProcess {
    const logFile = join(this.make("logs"), `${name}.log`);
    const server = new ServerProcess({ name, program, words, logFile, ...options });
    this.#processes.push(server);
    return server;
  }

  /** Spawns Node with an IPC channel. The script must exit when the channel closes. */
  node(name: string, words: readonly string[], env: NodeJS.ProcessEnv = {}): ServerProcess {
    const options = { env: { ...NODE_ENVIRONMENT, ...env }, hasIpc: true };
    return this.spawn(name, process.execPath, [...NODE_FLAGS, ...words], options);
  }

  /** Calls `cleanup` at the end of the run, after all processes have stopped. */
  defer(cleanup: () => unknown): void {
    this.#cleanups.push(cleanup);
  }
}
