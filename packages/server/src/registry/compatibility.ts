/**
 * Predicts what a member with the default settings would do with commands that a Redis server has run, for
 * `kvorum check`. The answers come from the tables, the limits and the transactions of the frontend itself.
 * Messages never contain keys or arguments.
 */
import { type Bytes, DEFAULT_LIMITS, VALUE_BYTES_CEILING, bytesEqual } from "@kvorum/core";
import { keysAmong } from "../access/key-flags.ts";
import { isRedisOnly } from "../access/redis-only.ts";
import { COLLECTION_BYTES_CEILING, respLimits } from "../config/limits.ts";
import { type KeyCommand, SYNTAX_ERROR, fitsArity } from "../programs/commands/key-command.ts";
import { Abort, KeyState } from "../programs/commands/key-state.ts";
import { KEY_COMMANDS } from "../programs/commands/table.ts";
import { digestOf } from "../programs/lua/engine.ts";
import { SCRIPT_BYTES_MAX, applyCommand } from "../programs/script-runner.ts";
import { SERVER_COMMANDS, clearsCache } from "../commands/server/server.ts";
import { COMMANDS } from "./table.ts";
import { argument, latin1 } from "../protocol/arguments.ts";
import { isError } from "../protocol/reply.ts";
import type { Command } from "../commands/session/command.ts";
import { findCommand } from "../commands/session/dispatch.ts";
import { RefusedCommands } from "../commands/session/refused-commands.ts";
import { Transaction } from "../commands/session/transaction.ts";

/** The highest value to which each limit on sizes can be configured. */
export const CEILINGS = {
  keyBytesMax: DEFAULT_LIMITS.keyBytesMax,
  maxValueBytes: VALUE_BYTES_CEILING,
  maxCollectionBytes: COLLECTION_BYTES_CEILING,
};
export type SizeLimit = keyof typeof CEILINGS;

export interface CompatibilityFinding {
  /** A `problem` needs an application change, a `setting` a configuration change, a `warning` a review. */
  readonly level: "problem" | "setting" | "warning";
  readonly text: string;
  readonly needs?: "batch" | "allowFlush" | { readonly limit: SizeLimit; readonly bytes: number };
}

export interface ObservedCommand {
  /** The address of the connection, or `lua` for a call by the script that began last. */
  readonly client: string;
  readonly database: number;
  readonly args: readonly Bytes[];
}

/** Commands are judged with the highest limits, because `sizeFindings` reports the needed settings. */
const LIMITS = { ...DEFAULT_LIMITS, ...CEILINGS };
const RESP_LIMITS = respLimits(LIMITS);
/** Sentinel publishes on this channel of every server that it watches. */
const SENTINEL_CHANNEL = Buffer.from("__sentinel__:hello");

const problem = (text: string): CompatibilityFinding[] => [{ level: "problem", text }];
const warning = (text: string): CompatibilityFinding[] => [{ level: "warning", text }];
const batch = (subject: string): CompatibilityFinding[] => [
  {
    level: "setting",
    text: `${subject} on several keys runs only as a batch, which is not atomic`,
    needs: "batch",
  },
];

/** Judges the size of `subject`, such as "a hash". Collections grow, so half their limit gets a warning. */
export function sizeFindings(subject: string, limit: SizeLimit, bytes: number): CompatibilityFinding[] {
  const usual = DEFAULT_LIMITS[limit];
  const most = CEILINGS[limit];
  if (bytes > most) return problem(`${subject} is larger than ${most} bytes, the highest possible ${limit}`);
  const text = `${usual} bytes, the default of ${limit}`;
  if (bytes > usual)
    return [{ level: "setting", text: `${subject} is larger than ${text}`, needs: { limit, bytes } }];
  return limit === "maxCollectionBytes" && 2 * bytes > usual
    ? warning(`${subject} is larger than half of ${text}`)
    : [];
}

/**
 * Whether kvorum lacks a command. As in `kvorum status`, the probes of clients and tools do not count: these
 * clients work without the command.
 */
export function isMissing(args: readonly Bytes[]): boolean {
  const found = findCommand(COMMANDS, args);
  if (found !== null && (found.subcommands === null || args.length === 1)) return false;
  if (args.length > 1 && bytesEqual(argument(args, 1), SENTINEL_CHANNEL)) return false;
  const refused = new RefusedCommands(() => 0);
  refused.addUnknown(found?.name ?? null, args);
  return refused.total("unknown") > 0;
}

/** Judges the commands of one server, in the order in which it has run them. */
export class CompatibilityChecker {
  /** Number of commands that had keys. Zero means that no application traffic was observed. */
  commandsOnKeys = 0;
  /** The connections that are in a transaction, or watch a key. */
  readonly #transactions = new Map<string, Transaction>();
  #script: { readonly digest: string; readonly key: Bytes | undefined } | null = null;

  /** The SHA1 of the script to which the latest command belongs. */
  get script(): string | undefined {
    return this.#script?.digest;
  }

  judge(observed: ObservedCommand): CompatibilityFinding[] {
    const { client, args } = observed;
    if (client === "lua") return this.#inScript(args);
    this.#script = null;
    const found = findCommand(COMMANDS, args);
    if (found === null || found.subcommands !== null)
      return isMissing(args) ? problem(`${titleOf(args)} is not supported`) : [];
    const keys = keysAmong(found, args);
    if (keys.length > 0) this.commandsOnKeys++;
    const isScript = found.group === "scripting" && found.keyCountAt > 0;
    return [
      ...argumentFindings(found, args),
      ...(isScript ? this.#beginScript(found, args, keys) : keyFindings(found, observed, keys)),
      ...this.#inTransaction(found, observed),
    ];
  }

  #beginScript({ name }: Command, args: readonly Bytes[], keys: readonly Bytes[]): CompatibilityFinding[] {
    const source = argument(args, 1);
    const text = latin1(source);
    const digest = name.startsWith("evalsha") && /^[\da-f]{40}$/i.test(text) ? text : digestOf(source);
    this.#script = { digest, key: keys[0] };
    if (source.length > SCRIPT_BYTES_MAX)
      return problem(`a script exceeds the limit of ${SCRIPT_BYTES_MAX} bytes`);
    return areSeveral(keys)
      ? warning("a script is given several keys, and will fail if it accesses any key other than KEYS[1]")
      : [];
  }

  /** A script is judged by its calls, because Redis does not reveal the text of a loaded one. */
  #inScript(args: readonly Bytes[]): CompatibilityFinding[] {
    const found = KEY_COMMANDS.find(argument(args, 0));
    if (found === null) return problem(`a script calls ${titleOf(args)}, which is not supported in scripts`);
    const key = this.#script?.key;
    if (
      this.#script !== null &&
      keysAmong(found, args).some((each) => key === undefined || !bytesEqual(each, key))
    )
      return problem("a script uses a key other than KEYS[1]");
    return argumentFindings(found, args);
  }

  #inTransaction(found: Command, { client, database, args }: ObservedCommand): CompatibilityFinding[] {
    const { name } = found;
    const transaction =
      this.#transactions.get(client) ?? (found.group === "transactions" ? new Transaction() : null);
    if (transaction === null) return [];
    this.#transactions.set(client, transaction);
    if (transaction.isOpen && !found.duringMulti) {
      const error = transaction.add(found, args, RESP_LIMITS);
      return error === "" ? [] : problem(error.replace(/^\w+ /, ""));
    }
    // Redis rejects both commands inside a transaction.
    if (transaction.isOpen && (name === "multi" || name === "watch")) return [];
    if (name === "multi") transaction.begin();
    else if (["exec", "discard", "unwatch", "reset", "quit"].includes(name))
      this.#transactions.delete(client);
    const keys = name === "exec" ? [...transaction.keys.values()] : args.slice(1);
    const { watched } = transaction;
    const usesOthers =
      watched !== null &&
      (watched.hasOthers || watched.namespace !== database || areSeveral([watched.key, ...keys]));
    if (name === "watch" || (name === "exec" && watched !== null))
      return (name === "watch" ? transaction.watch(database, keys).hasOthers : usesOthers)
        ? problem("WATCH and its transaction together use more than one key")
        : [];
    if (name !== "exec" || keys.length <= 1) return [];
    return transaction.hasOnlyCacheCommands
      ? warning("a transaction on several keys is not atomic, and is rejected in a strong namespace")
      : batch("a transaction");
  }
}

function keyFindings(
  found: Command,
  { args, database }: ObservedCommand,
  keys: readonly Bytes[],
): CompatibilityFinding[] {
  const name = found.name.toUpperCase();
  if (SERVER_COMMANDS.includes(found) && !clearsCache(name, database))
    return [
      {
        level: "setting",
        text: `${name} is disabled by default in this database; when enabled, it deletes only the selected database`,
        needs: "allowFlush",
      },
    ];
  if (found.effect !== "write" || keys.length < 2) return [];
  const single = KEY_COMMANDS.find(argument(args, 0));
  if (name === "COPY" && args.slice(3).some((word) => latin1(word).toUpperCase() === "DB"))
    return problem("COPY to another database is not supported");
  if (single === null) return batch(name);
  if (!areSeveral(keys)) return [];
  return single.eachKey === undefined
    ? problem(`${name} on several keys is not supported`)
    : warning(`${name} on several keys is not atomic`);
}

function argumentFindings(found: Command | KeyCommand, args: readonly Bytes[]): CompatibilityFinding[] {
  const name = found.name.toUpperCase();
  const keys = keysAmong(found, args);
  if (!fitsArity(found, args.length)) return problem(`${name} has more arguments than are supported`);
  if (keys.length > RESP_LIMITS.keysMax)
    return problem(`${name} exceeds the limit of ${RESP_LIMITS.keysMax} keys (keysMax)`);
  if (args.reduce((sum, { length }) => sum + length, 0) > RESP_LIMITS.commandBytesMax)
    return problem(
      `${name} is larger than ${RESP_LIMITS.commandBytesMax} bytes, the highest possible commandBytesMax`,
    );
  const sizes = [
    ...sizeFindings("a key", "keyBytesMax", longest(keys)),
    ...sizeFindings(`an argument of ${name}`, "maxValueBytes", longest(args)),
  ];
  return sizes.length > 0 || keys.length !== 1 ? sizes : trial(name, args);
}

/** Runs a command on a missing key, to detect unknown options and arguments that exceed a limit. */
function trial(name: string, args: readonly Bytes[]): CompatibilityFinding[] {
  const command = KEY_COMMANDS.find(argument(args, 0));
  if (command === null) return [];
  const key = new KeyState(null, Date.now(), LIMITS);
  try {
    const reply = applyCommand(command, key, args);
    if (isError(reply) && reply.error === SYNTAX_ERROR)
      return problem(`${name} has an option that is not supported, or that is also invalid in Redis`);
  } catch (error) {
    if (!(error instanceof Abort)) throw error;
    // Only the name of the limit is repeated, because the rest of the error may quote an argument.
    const named = Object.keys(LIMITS).find((each) => error.message.includes(`(${each})`));
    const limit = named === undefined ? "" : ` (${named})`;
    return problem(`${name} has arguments that are not supported, or exceed a limit${limit}`);
  }
  const { held } = key;
  if (held === null) return [];
  const limit = held.type === "string" ? "maxValueBytes" : "maxCollectionBytes";
  return sizeFindings(`a ${held.type} that ${name} writes`, limit, held.value.length);
}

/** A command's name. An unknown one is withheld, because a renamed command serves as a password. */
function titleOf(args: readonly Bytes[]): string {
  const found = COMMANDS.find(argument(args, 0));
  const name = args
    .slice(0, found?.subcommands ? 2 : 1)
    .map((word) => latin1(word).toLowerCase())
    .join("|");
  const known = isRedisOnly(name) ? name : found?.name;
  return known?.toUpperCase().replace("|", " ") ?? "an unknown or renamed command";
}

function areSeveral(keys: readonly Bytes[]): boolean {
  return keys.some((key) => !bytesEqual(key, argument(keys, 0)));
}

function longest(items: readonly Bytes[]): number {
  return items.reduce((most, { length }) => Math.max(most, length), 0);
}
