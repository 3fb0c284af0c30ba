/**
 * A command's environment and output, which is checked here.
 *
 * A command's output is often the only copy of something: an export, a feed's changes, or a backup key.
 * Node.js reports success when a full disk takes only part of a write, so kvorum writes to files itself. A
 * part that was written is removed again, because the next run of a feed would append its first change to
 * half a line. Every command ends by syncing its output, and a failure replaces the exit code 0.
 */
import { closeSync, fstatSync, fsyncSync, ftruncateSync, openSync, readSync, writeSync } from "node:fs";
import { EXIT, Failure, errorMessageOf } from "./failure.ts";

const STDOUT = 1;

export interface Terminal {
  /** Prints bytes as they are, and strings with control characters escaped. `sync` reports failures. */
  out(text: string | Uint8Array): void;
  /** Writes data, escaped only on a terminal, and resolves once it is written. Rejects like `sync`. */
  drain(text: string | Uint8Array): Promise<void>;
  /**
   * Waits for all output so far, and makes it durable if it is a file. Resolves to false if it is neither a
   * file nor a terminal, so that it may yet be lost. Rejects with a `Failure` if any of it could not be
   * written, as on a full disk or a closed pipe.
   */
  sync(): Promise<boolean>;
  /** Whether the output is a file whose last line was left unfinished by a command that was killed. */
  endsWithinLine(): boolean;
  err(text: string): void;
  /** Stream for progress bars. Null if stderr is not a terminal. */
  readonly progress: NodeJS.WritableStream | null;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Returns piped standard input, or null if stdin is a terminal. */
  input(): AsyncIterable<unknown> | null;
  /** Height of the terminal that `out` writes to. Null if `out` is a file or a pipe. */
  rows(): number | null;
}

export function processTerminal(): Terminal {
  const output = new StandardOutput();
  process.stderr.on("error", () => {});
  return {
    out: (text) => output.write(typeof text === "string" ? escapeControls(text) : text),
    drain(text) {
      output.write(process.stdout.isTTY ? escapeControls(Buffer.from(text).toString()) : text);
      return output.written();
    },
    sync: () => output.sync(),
    endsWithinLine: () => output.isFile && !endsWithNewline(),
    err: (text) => void process.stderr.write(escapeControls(text)),
    progress: process.stderr.isTTY ? process.stderr : null,
    env: process.env,
    input: () => (process.stdin.isTTY ? null : process.stdin),
    rows: () => (process.stdout.isTTY ? process.stdout.rows : null),
  };
}

/** Writes nothing after the first failure, so that output can be cut short, but never has a hole. */
class StandardOutput {
  readonly isFile = fstatSync(STDOUT).isFile();
  #error: unknown = null;
  #lastWrite = Promise.resolve();

  constructor() {
    process.stdout.on("error", (error: Error) => (this.#error ??= error));
  }

  write(data: string | Uint8Array): void {
    if (this.#error !== null || data.length === 0) return;
    if (this.isFile) return this.#attempt(() => appendWhole(Buffer.from(data)));
    this.#lastWrite = new Promise((resolve) =>
      process.stdout.write(data, (error) => {
        this.#error ??= error ?? null;
        resolve();
      }),
    );
  }

  async written(): Promise<void> {
    await this.#lastWrite;
    if (this.#error !== null)
      throw new Failure(
        EXIT.incomplete,
        "OUTPUT",
        `the output is incomplete: ${errorMessageOf(this.#error)}`,
      );
  }

  async sync(): Promise<boolean> {
    // Some file systems, such as NFS, report a full disk only now.
    if (this.isFile) this.#attempt(() => fsyncSync(STDOUT));
    await this.written();
    return this.isFile || process.stdout.isTTY;
  }

  #attempt(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#error ??= error;
    }
  }
}

/**
 * Writes all of `bytes` to the file or none. When a disk fills up, `process.stdout` writes a part and reports
 * success. The part is removed again, because the next command would append its first line to it.
 */
function appendWhole(bytes: Buffer): void {
  const { size } = fstatSync(STDOUT);
  let written = 0;
  try {
    while (written < bytes.length) written += writeSync(STDOUT, bytes, written);
  } catch (error) {
    // A different size means that another process has written to the file too.
    if (written > 0 && fstatSync(STDOUT).size === size + written) ftruncateSync(STDOUT, size);
    throw error;
  }
}

/** Reopens the file, which a shell opens only for writing. An empty or unreadable one is complete. */
function endsWithNewline(): boolean {
  const [{ size }, last] = [fstatSync(STDOUT), Buffer.from("\n")];
  try {
    const file = openSync("/dev/stdout", "r");
    readSync(file, last, 0, 1, Math.max(0, size - 1));
    closeSync(file);
  } catch {
    return true;
  }
  return last.toString() === "\n";
}

/**
 * Escapes the characters that control a terminal, because output includes text that a server, an archive or a
 * client chose. The notation is that of JSON, so JSON output keeps its meaning.
 */
export function escapeControls(text: string): string {
  return text.replaceAll(
    /(?![\n\t])[\p{Cc}\p{Bidi_Control}]/gu,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

export function printJson(terminal: Terminal, value: unknown): void {
  terminal.out(`${JSON.stringify(value, null, 2)}\n`);
}
