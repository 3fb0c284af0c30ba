/**
 * Makes the disk of a process hang, whatever language the process is written in. A small C library, loaded with
 * `LD_PRELOAD`, blocks every call that syncs a file for as long as a marker file exists.
 */
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BenchFailure } from "../processes/failure.ts";
import { runProgram } from "../processes/run-program.ts";

/**
 * Source of the library. A blocked call creates the file `HELD`, which proves that the fault happened. `errno` is
 * restored because Java reads it even after a successful call.
 */
const SOURCE = `#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

static void hold(void) {
  int before = errno;
  if (access(MARKER, F_OK) == 0) close(creat(HELD, 0600));
  while (access(MARKER, F_OK) == 0) usleep(10000);
  errno = before;
}

#define HOOK(name, parameters, arguments) \\
  int name parameters { \\
    static int (*real) parameters; \\
    if (!real) real = dlsym(RTLD_NEXT, #name); \\
    hold(); \\
    return real arguments; \\
  }

HOOK(fsync, (int file), (file))
HOOK(fdatasync, (int file), (file))
HOOK(msync, (void *address, size_t bytes, int flags), (address, bytes, flags))
`;

export class DiskHang {
  /** Environment variables that load the library. Pass them to each process whose disk should hang. */
  readonly environment: Readonly<Record<string, string>>;
  readonly #marker: string;
  readonly #held: string;

  /** Compiles the library in `dir`. Returns an error message if that fails. */
  static async build(dir: string): Promise<DiskHang | string> {
    const source = join(dir, "hang.c");
    const library = join(dir, "hang.so");
    const hang = new DiskHang(dir, library);
    writeFileSync(source, SOURCE);
    const paths = [`-DMARKER=${JSON.stringify(hang.#marker)}`, `-DHELD=${JSON.stringify(hang.#held)}`];
    const ended = await runProgram("cc", ["-shared", "-fPIC", ...paths, "-o", library, source, "-ldl"]).catch(
      () => null,
    );
    if (ended === null) return "cc not found; apt-get install gcc";
    return ended.code === 0 ? hang : `cc failed: ${ended.err.trim()}`;
  }

  private constructor(dir: string, library: string) {
    this.environment = { LD_PRELOAD: library };
    this.#marker = join(dir, "hang");
    this.#held = join(dir, "held");
  }

  begin(): void {
    writeFileSync(this.#marker, "");
  }

  /** Ends the hang. Throws if no sync call was blocked, since the fault then had no effect. */
  end(): void {
    rmSync(this.#marker);
    if (!existsSync(this.#held))
      throw new BenchFailure("FAULT", "no sync was held while the disk should have hung");
    rmSync(this.#held);
  }
}
