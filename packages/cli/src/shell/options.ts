/** Options that several commands share. */
import { SLOTS } from "@kvorum/core/for-clients";
import { InvalidArgumentError, type Command } from "commander";

export interface AccessOptions {
  readonly tls?: boolean;
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly user?: string;
  readonly passwordFile?: string;
}

export interface CommonOptions extends AccessOptions {
  readonly json?: boolean;
  readonly server?: string;
  readonly config?: string;
  readonly dir?: string;
  /** The addresses to try, in order. They are chosen from the other options before the command runs. */
  readonly servers: readonly string[];
}

export function withCommonOptions(command: Command): Command {
  return command
    .option("--json", "print JSON")
    .option("--server <host:port>", "address of the member to connect to (env: KVORUM_SERVER)")
    .option("--config <file>", "read member addresses, CA, and password from this kvorum.yaml")
    .option("--dir <dir>", "directory of a running local cluster (default: .kvorum)")
    .option("--tls", "connect with TLS (env: KVORUM_TLS=1)")
    .option("--ca <file>", "CA certificate for verifying members; implies --tls (env: KVORUM_CA)")
    .option("--cert <file>", "client certificate (env: KVORUM_CERT)")
    .option("--key <file>", "private key of the client certificate (env: KVORUM_KEY)")
    .option("--user <name>", 'user to authenticate as (default: "default", env: KVORUM_USER)')
    .option("--password-file <file>", "file that contains the password (or set KVORUM_PASSWORD)");
}

export interface KeyOptions extends CommonOptions {
  readonly namespace?: string;
}

export function withKeyOptions(command: Command): Command {
  return withCommonOptions(command).option(
    "--namespace <name>",
    'namespace to use (default: "default"); see kvorum namespace list',
  );
}

/** An option parser for an integer from `min` to `max`, without a sign, exponent or spaces. */
export function wholeNumber(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = /^[0-9]{1,15}$/.test(text) ? Number(text) : NaN;
    if (value >= min && value <= max) return value;
    throw new InvalidArgumentError(`Expected a whole number from ${min} to ${max}.`);
  };
}

/** Parses the value of `--r` or `--w`, in the forms that the RESP frontend accepts. */
export function replicasWanted(text: string): string {
  const word = text.toLowerCase();
  if (
    ["one", "quorum", "local_quorum", "each_quorum", "all"].includes(word) ||
    /^[1-9][0-9]{0,2}$/.test(word)
  )
    return word;
  throw new InvalidArgumentError(
    "Expected a replica count (such as 2) or a consistency level: 'one', 'quorum', 'local_quorum', 'each_quorum', or 'all'.",
  );
}

/** Parses `FIRST-LAST`. */
export function slotRange(text: string): { readonly first: number; readonly last: number } {
  const [, first = NaN, last = NaN] = (/^(\d{1,5})-(\d{1,5})$/.exec(text) ?? []).map(Number);
  if (first <= last && last < SLOTS) return { first, last };
  throw new InvalidArgumentError(
    `Expected a range of hash slots, such as 0-8191. Slots are numbered 0 to ${SLOTS - 1}.`,
  );
}

export { WORKERS_MAX } from "@kvorum/core/for-clients";

/** Parses `NUMBER/COUNT`. */
export function machineShare(text: string): { readonly number: number; readonly count: number } {
  const [, number = NaN, count = NaN] = (/^(\d{1,3})\/(\d{1,3})$/.exec(text) ?? []).map(Number);
  if (number >= 1 && number <= count) return { number, count };
  throw new InvalidArgumentError("Expected this machine's number and the number of machines, such as 2/4.");
}

const UNITS_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };

function msOf(text: string): number {
  const [, count, unit = ""] = /^(\d{1,9})([smhd])$/.exec(text) ?? [];
  return Number(count) * (UNITS_MS[unit] ?? NaN);
}

/** An option parser from a duration such as `14d` to ms. `least` and `most` are durations too. */
export function duration(least: string, most: string): (text: string) => number {
  return (text) => {
    if (msOf(text) >= msOf(least) && msOf(text) <= msOf(most)) return msOf(text);
    throw new InvalidArgumentError(
      `Expected a duration from ${least} to ${most}, written as a whole number followed by s, m, h, or d.`,
    );
  };
}

const INSTANT = /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d(:\d\d(\.\d{1,9})?)?(Z|[+-]\d\d:\d\d)$/;

/** Parses an RFC 3339 time into Unix ms. Without a zone, a restore could silently pick the wrong hour. */
export function instant(text: string): number {
  const [, day] = INSTANT.exec(text) ?? [];
  const ms = Date.parse(text.replace(" ", "T"));
  // `Date` interprets February 30 as a day in March.
  if (day !== undefined && ms > 0 && new Date(day).toISOString().startsWith(day)) return ms;
  throw new InvalidArgumentError(
    "Expected a valid timestamp with a time zone, such as 2026-03-01T14:05:00Z or 2026-03-01T15:05:00+01:00.",
  );
}
