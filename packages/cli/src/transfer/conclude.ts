/** Prints a transfer's result and omissions, and derives the exit code (design/backup.md#completeness). */
import type { Omissions } from "@kvorum/backup";
import { bufferOf } from "../client/tasks.ts";
import { jsonKey, shownBytes } from "../output/printable.ts";
import { EXIT, type ExitCode, Failure } from "../shell/failure.ts";
import { type Terminal, printJson } from "../shell/terminal.ts";

const PRINTED_MAX = 10;

/** `text` goes to standard output, unless that carries the data, as it does if `json` is null. */
export interface Result {
  readonly text: string;
  readonly json: object | null;
}

export function conclude(
  terminal: Terminal,
  options: { readonly json?: boolean },
  { text, json }: Result,
  omissions: Omissions,
): ExitCode {
  const { keys, warnings, isEmpty } = omissions;
  if (json === null) terminal.err(text);
  else if (options.json !== true) terminal.out(text);
  else {
    const omitted = keys.map((each) => ({
      ...each,
      keys: each.keys.map(({ namespace, key }) => ({ namespace, ...jsonKey(bufferOf(key)) })),
    }));
    printJson(terminal, { ...json, isComplete: isEmpty, omitted, warnings });
  }
  if (isEmpty) return EXIT.yes;
  terminal.err(`kvorum: the result is incomplete:\n${omissionLines(omissions, json !== null).join("\n")}\n`);
  return EXIT.incomplete;
}

/**
 * Returns the error to report for a transfer that failed after it had begun to send writes. A member's
 * "nothing was written" is true only of the one write that it rejected.
 */
export function partialFailure(error: unknown): unknown {
  if (!(error instanceof Failure)) return error;
  const { exitCode, code, message, next } = error;
  const advice = `${next || "fix the error"}; then run the same command again. Some keys may already have been written`;
  return new Failure(exitCode, code, message.replace("; nothing was written", ""), advice);
}

/** Describes omissions in indented lines. `hasJson` says whether `--json` would list more of the keys. */
export function omissionLines({ keys, warnings }: Omissions, hasJson: boolean): string[] {
  return [
    ...warnings.map((warning) => `  ${warning}`),
    ...keys.flatMap(({ reason, count, keys: named }) => [
      `  keys that ${reason} (${count} in total):`,
      ...named.slice(0, PRINTED_MAX).map(({ namespace, key }) => `    ${namespace}: ${shownBytes(key, 60)}`),
      ...(count > PRINTED_MAX
        ? [`    and ${count - PRINTED_MAX} more${hasJson ? `; --json lists ${named.length}` : ""}`]
        : []),
    ]),
  ];
}
