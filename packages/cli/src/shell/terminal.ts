/** Output streams and environment of a command. */
import { fstatSync, fsyncSync } from "node:fs";
import { EXIT, Failure, errorMessageOf } from "./failure.ts";

export interface Terminal {
  /** Prints a string with its control characters escaped, or bytes as they are. */
  out(text: string | Uint8Array): void;
  /**
   * Writes data, which is escaped only on a terminal, and resolves once it has been flushed. Rejects with a `Failure` if it cannot be, as
   * on a full disk.
   */
  drain(text: string | Uint8Array): Promise<void>;
  /** Makes the output durable if it is a file. Returns false if it is neither a file nor a terminal, so that it may yet be lost. */
  sync(): boolean;
  err(text: string): void;
  /** Stream for progress bars. Null if stderr is not a terminal. */
  readonly progress: NodeJS.WritableStream | null;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Returns piped standard input, or null if stdin is a terminal. */
  input(): AsyncIterable<unknown> | null;
  /** Height of the terminal that `out` writes to. Null if `out` is a file or a pipe. */
  rows(): number | null;
  /** Aborted when the reader of `out` has closed it, as `| head` does. */
  readonly readerGone: AbortSignal;
}

/** The `Terminal` of this process. A closed pipe (`kvorum status | head`) is not treated as an error. */
export function processTerminal(): Terminal {
  const reader = new AbortController();
  process.stdout.on("error", () => reader.abort());
  process.stderr.on("error", () => {});
  return {
    out: (text) => void process.stdout.write(typeof text === "string" ? escapeControls(text) : text),
    drain: (text) =>
      new Promise((resolve, reject) =>
        process.stdout.write(
          process.stdout.isTTY ? escapeControls(Buffer.from(text).toString()) : text,
          (error) => {
            if (error)
              reject(new Failure(EXIT.refused, "OUTPUT", `the output is incomplete: ${error.message}`));
            else resolve();
          },
        ),
      ),
    sync() {
      if (!fstatSync(process.stdout.fd).isFile()) return process.stdout.isTTY;
      try {
        fsyncSync(process.stdout.fd);
      } catch (error) {
        throw new Failure(EXIT.refused, "OUTPUT", `the output is incomplete: ${errorMessageOf(error)}`);
      }
      return true;
    },
    err: (text) => void process.stderr.write(escapeControls(text)),
    progress: process.stderr.isTTY ? process.stderr : null,
    env: process.env,
    input: () => (process.stdin.isTTY ? null : process.stdin),
    rows: () => (process.stdout.isTTY ? process.stdout.rows : null),
    readerGone: reader.signal,
  };
}

/**
 * Escapes the characters that control a terminal, because output includes text that a server, an archive or a client chose. The
 * notation is that of JSON, so JSON output keeps its meaning.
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
