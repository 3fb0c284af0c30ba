/** Errors of commands: a message, the next step and an exit code. */
import { ConfigError, StartRefusal } from "@kvorum/server";
import { TextError } from "@kvorum/server/text-files";

/**
 * The exit codes of `kvorum`:
 *
 * - 0: success, or the answer is yes.
 * - 1: the answer is no (a key is absent, replicas differ).
 * - 2: wrong usage or configuration.
 * - 3: no member could be reached.
 * - 4: refused, or a limit was hit.
 * - 5: the outcome is unknown.
 * - 6: a restore, import, export, feed or check has ended, but its result is incomplete; or some output could
 *   not be written.
 * - 70 (`EX_SOFTWARE`): a member hit a fatal error, or the CLI crashed.
 */
export const EXIT = {
  yes: 0,
  no: 1,
  usage: 2,
  unreachable: 3,
  refused: 4,
  unknown: 5,
  incomplete: 6,
  crashed: 70,
} as const;

export type ExitCode = (typeof EXIT)[keyof typeof EXIT];

export class Failure extends Error {
  readonly exitCode: ExitCode;
  /** Stable error code for scripts, such as `QUORUM`. */
  readonly code: string;
  /** The next step for the user, as a sentence or a command. Empty if the message already names it. */
  readonly next: string;

  constructor(exitCode: ExitCode, code: string, message: string, next = "") {
    super(message);
    this.name = "Failure";
    this.exitCode = exitCode;
    this.code = code;
    this.next = next;
  }

  /** The same failure with another next step. */
  withNext(next: string): Failure {
    return new Failure(this.exitCode, this.code, this.message, next);
  }
}

export function usage(message: string, next = ""): Failure {
  return new Failure(EXIT.usage, "USAGE", message, next);
}

/** A request was rejected, or exceeded a limit. */
export function refusal(code: string, message: string, next = ""): Failure {
  return new Failure(EXIT.refused, code, message, next);
}

/** Converts an error of the file system into a `Failure`, and returns any other error as it is. */
export function fileFailure(error: unknown, next: string): unknown {
  if (error instanceof TextError) return usage(error.message);
  if (error instanceof Failure || systemCodeOf(error) === "") return error;
  return refusal("FILES", errorMessageOf(error), next);
}

/** Runs `work`, converting a `ConfigError` or a `StartRefusal` into a `Failure`. */
export async function withConfigErrors<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    if (error instanceof StartRefusal) throw refusal(error.code, error.message);
    if (!(error instanceof ConfigError)) throw error;
    throw new Failure(EXIT.usage, "CONFIG", error.message);
  }
}

/** Returns the message of any thrown value. May span several lines. */
export function errorMessageOf(error: unknown): string {
  // A host name with several addresses fails with an `AggregateError` that has one error per address.
  if (error instanceof AggregateError && error.message === "")
    return error.errors.map(errorMessageOf).join("; ");
  // The message of an OpenSSL error buries the reason among error codes and source locations.
  if (error instanceof Error && "reason" in error && systemCodeOf(error).startsWith("ERR_SSL_"))
    return String(error.reason);
  return error instanceof Error ? error.message : String(error);
}

/** The operating system's code of an error, such as `ENOENT`; empty when it has none. */
export function systemCodeOf(error: unknown): string {
  return error instanceof Error && "code" in error && typeof error.code === "string" ? error.code : "";
}
