/** The temporary directory of one run, for server data, logs and sockets. It is removed when the run ends. */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BenchFailure, EXIT, wordsOf } from "./failure.ts";

export class WorkDirectory {
  readonly root: string;
  /** Exit hook that removes the directory also when the run is interrupted. */
  readonly #onExit = (): void => this.remove();

  /** Creates the directory in `parent`, which should be on the disk to be measured. */
  constructor(parent: string = tmpdir()) {
    try {
      this.root = mkdtempSync(join(parent, "kvorum-bench-"));
    } catch (error) {
      const why = `no directory can be made in ${parent} (${wordsOf(error)}); name another one with --dir`;
      throw new BenchFailure("DIRECTORY", why, EXIT.usage);
    }
    process.once("exit", this.#onExit);
  }

  /** Creates a subdirectory if it does not exist, and returns its path. */
  make(name: string): string {
    const path = join(this.root, name);
    mkdirSync(path, { recursive: true });
    return path;
  }

  remove(): void {
    process.off("exit", this.#onExit);
    rmSync(this.root, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 });
  }
}
