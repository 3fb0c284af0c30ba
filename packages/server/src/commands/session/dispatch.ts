/**
 * Finds the command of a request, or the error text that refuses it.
 *
 * A command's permissions are checked when it is parsed, and again after each wait that comes before its
 * first request to core: behind its key, inside `MULTI`, and for its script. A command that lists keys or
 * changes is also checked whenever a page arrives, because it can run for seconds and would reveal what was
 * written after the revocation. Any other command finishes once it has begun. Its deadline bounds it, and
 * stopping a write halfway would only turn a definite outcome into an unknown one.
 */
import {
  type Bytes,
  bytesEqual,
  isDeletedNamespace,
  DELETED_NAMESPACE_TEXT,
  errorCodeOf,
} from "@kvorum/core";
import { keyCount, keysAmong, usedKeyCount } from "../../access/key-flags.ts";
import { fitsArity, wrongArity } from "../../programs/commands/key-command.ts";
import { isRedisOnly } from "../../access/redis-only.ts";
import type { Denial, Permissions } from "../../access/permissions.ts";
import { USERS_UNKNOWN } from "../../access/users.ts";
import { latin1 } from "../../protocol/arguments.ts";
import { type MemoryBudget, LIST } from "../../admission/memory.ts";
import type { CommandAccess, KeyAccess, CommandInfo } from "./command-info.ts";
import { NO_COMMAND_ROW } from "./command-meter.ts";
import type { CommandTable } from "../../protocol/command-table.ts";
import type { RespLimits } from "../../config/limits.ts";
import type { RequestParser } from "../../protocol/parser.ts";
import { type ServerContext, type Session, redisModeOf } from "./session.ts";
import { ONE_WATCH, DISCARDED, type QueuedCommand, type Refusal } from "./transaction.ts";

/** Maximum length of a client's input that an error reply echoes. */
const ECHO_CHARS_MAX = 128;

/** A command with more keys is ordered as if it used all keys, which bounds the cost of ordering. */
export const ORDERED_KEYS_MAX = 64;

interface Described<Command extends CommandInfo> extends CommandInfo {
  readonly subcommands: CommandTable<Command> | null;
}

/** Looks up the command or subcommand. For an unknown subcommand, returns its parent. */
export function findCommand<Command extends Described<Command>>(
  table: CommandTable<Command>,
  args: readonly Bytes[],
): Command | null {
  const [name, second] = args;
  const found = name === undefined ? null : table.find(name);
  if (found === null || found.subcommands === null || second === undefined) return found;
  return found.subcommands.find(second) ?? found;
}

/** Checks whether a request may run. Returns null if so; otherwise counts it as rejected. */
export function refusal(
  session: RequestOrigin,
  found: CommandInfo | null,
  request: RequestParser,
): Refusal | null {
  const { frontend, user, choice } = session;
  if (found?.effect === "none") choice.note(found, request.args);
  else choice.retry?.();
  let refused = formRefusal(frontend, found, request);
  if (user.permissions !== null && found !== null)
    refused ??= denial(session, user.permissions, found, request.args);
  if (found?.group === "cluster") refused = standaloneRefusal(session, refused);
  if (found?.effect !== "none") refused ??= refusalWith(choice.refusal || deletionRefusal(session));
  if (refused !== null) countRejected(session, found, request.args);
  return refused;
}

/** Converts an error reply that Redis would not give, or "" for none. */
function refusalWith(text: string): Refusal | null {
  return text === "" ? null : { text };
}

/**
 * Clients such as rueidis ignore the mode in INFO, and take any answer to CLUSTER SLOTS for a cluster.
 * Returns Redis's error in standalone mode, unless `refused` is an error that Redis would give first. No
 * cluster command is supported inside MULTI.
 */
function standaloneRefusal(session: RequestOrigin, refused: Refusal | null): Refusal | null {
  if (redisModeOf(session) === "cluster" || session.transaction.isOpen) return refused;
  const isValidInRedis = refused === null || errorCodeOf(refused.text) === "UNSUPPORTED";
  return isValidInRedis ? { text: "ERR This instance has cluster support disabled" } : refused;
}

/** A connection stays in a deleted namespace, so that no watch or cursor carries over to a new one. */
function deletionRefusal({ frontend, namespace }: RequestOrigin): string {
  const { topology } = frontend.member;
  // The comparison spares most commands the search through the namespaces.
  const isDeleted = isDeletedNamespace(topology, namespace);
  return isDeleted ? `ERR ${DELETED_NAMESPACE_TEXT}` : "";
}

function countRejected(
  { frontend, user }: RequestOrigin,
  found: CommandInfo | null,
  args: readonly Bytes[],
): void {
  frontend.meter.rejected(found?.row ?? NO_COMMAND_ROW);
  const isUnknown = found === null ? args.length > 0 : found.subcommands !== null && args.length > 1;
  // A client that has not logged in must not be able to put anything into the status.
  if (isUnknown && user.permissions?.isKnown !== false)
    frontend.refused.addUnknown(found?.name ?? null, args);
}

type RequestOrigin = Pick<Session, "frontend" | "user" | "namespace" | "address" | "choice" | "transaction">;

/** Checks the user's permissions. Returns null if the command is allowed. */
export function denial(
  { frontend, user, namespace, address, transaction }: RequestOrigin,
  permissions: Permissions,
  found: CommandInfo,
  args: readonly Bytes[],
): Refusal | null {
  const reason = permissions.denial(found, args, namespace, frontend.member.topology);
  if (reason === null) return null;
  if (!frontend.users.areKnown) return { text: USERS_UNKNOWN };
  const what = found.name.toUpperCase().replace("|", " ");
  if (reason === "auth") {
    const error = "NOAUTH Authentication required.";
    frontend.auditLog.record({ action: "denial", user: "(unauthenticated)", address, what, error });
    return { text: error, isAsInRedis: true };
  }
  const key = reason === "key" ? permissions.deniedKey(found, args) : null;
  const object = key === null ? found.name : latin1(key);
  const context = transaction.isOpen ? "multi" : "toplevel";
  frontend.accessLog.add({ reason, context, object, username: user.name, address }, what);
  return { text: `NOPERM ${denialText(reason, user.name, found.name)}`, isAsInRedis: reason !== "namespace" };
}

/**
 * Returns a function that checks the permissions for `commands` again, because they may be revoked while a
 * command waits. It gives an error reply, or "". It keeps the user and the namespace that the connection has
 * now.
 */
export function recheckOf(session: RequestOrigin, commands: readonly QueuedCommand[]): () => string {
  const { frontend, user, namespace, address, choice, transaction } = session;
  const origin = { frontend, user, namespace, address, choice, transaction };
  return () => {
    const { permissions } = user;
    if (permissions === null) return "";
    for (const { command, args } of commands) {
      const denied = denial(origin, permissions, command, args);
      if (denied !== null) return denied.text;
    }
    return "";
  };
}

/**
 * Returns "" if the connection's namespace allows commands that would be atomic over several keys in Redis to
 * run as a batch. Otherwise counts a refusal and returns the error reply about `subject`.
 */
export function multiKeyRefusal(
  { frontend, namespace }: Pick<Session, "frontend" | "namespace">,
  subject: string,
): string {
  const { name = "", multiKey } =
    frontend.member.topology.namespaces.find(({ id }) => id === namespace) ?? {};
  if (multiKey === "batch") return "";
  frontend.refused.add("multi-key", name);
  return `UNSUPPORTED ${subject} uses several keys, but operations are atomic only per key; nothing was written; to allow non-atomic batches, run: kvorum namespace set ${name} --multi-key batch`;
}

/** The error if the namespace does not accept the queued commands as one transaction or batch, or "". */
export function batchRefusal(session: Pick<Session, "frontend" | "namespace" | "transaction">): string {
  const { frontend, namespace, transaction } = session;
  if (transaction.keys.size <= 1) return "";
  const info = frontend.member.topology.namespaces.find(({ id }) => id === namespace);
  if (info?.policy === "strong") return multiKeyRefusal(session, "a transaction in a strong namespace");
  if (transaction.hasOnlyCacheCommands) return "";
  return multiKeyRefusal(session, "a transaction that does more than get, set, delete and expire strings");
}

/**
 * Queues a command after MULTI. Returns "", or the error reply that aborts the transaction. A second key is
 * refused here and not only by EXEC, because phpredis does not report the errors of EXEC.
 */
export function queue(
  session: RequestOrigin,
  found: CommandInfo,
  args: readonly Bytes[],
  limits: RespLimits,
): string {
  const { transaction, frontend } = session;
  const error = transaction.add(found, args, limits);
  if (errorCodeOf(error) === "UNSUPPORTED") frontend.refused.add("transaction", found.name);
  if (error !== "") return error;
  const { keys, watched } = transaction;
  if (watched === null) return batchRefusal(session);
  if ([...keys.values()].every((key) => bytesEqual(key, watched.key))) return "";
  if (!watched.hasOthers) frontend.refused.add("watch");
  return ONE_WATCH;
}

export function denialText(reason: Denial, user: string, command: string): string {
  if (reason === "key") return "No permissions to access a key";
  if (reason === "namespace") return "No permissions to access this namespace; select another with KV.USE";
  return `User ${user} has no permissions to run the '${command}' command`;
}

/** Checks a request's name, its number of arguments and its size. */
function formRefusal(
  frontend: ServerContext,
  found: CommandInfo | null,
  request: RequestParser,
): Refusal | null {
  const { args } = request;
  if (found === null && args.length > 0) return missing(echo(args[0], ECHO_CHARS_MAX), unknownCommand(args));
  if (request.oversize !== "none") return { text: oversized(frontend, found, request) };
  if (found === null) return { text: "ERR unknown command", isAsInRedis: true };
  if (found.subcommands !== null && args.length > 1) {
    const container = found.name.toUpperCase();
    const word = echo(args[1], ECHO_CHARS_MAX);
    return missing(`${found.name}|${word}`, `ERR unknown subcommand '${word}'. Try ${container} HELP.`);
  }
  if (!fitsArity(found, args.length)) {
    const text = wrongArity(found.name);
    return { text: found.name === "exec" ? text.replace("ERR", `${DISCARDED}:`) : text, isAsInRedis: true };
  }
  return refusalWith(limitError(frontend, found, args));
}

function limitError(frontend: ServerContext, found: CommandInfo, args: readonly Bytes[]): string {
  const { keysMax, wordsMax } = frontend.limits;
  if (found.firstKey === 0) {
    if (args.length <= wordsMax) return "";
    return `TOOLARGE '${found.name}' was given ${args.length} arguments, the limit is ${wordsMax} (wordsMax)`;
  }
  const keys = keyCount(found, args);
  if (keys > keysMax) {
    return `TOOLARGE '${found.name}' was given ${keys} keys, the limit is ${keysMax} (keysMax); send fewer keys at a time`;
  }
  return longKey(frontend, found, args, keys);
}

/**
 * Number of values that the reply may carry for a call with `keys` keys. `LIST` for a command that names no
 * keys and returns a list, such as KEYS.
 */
export function valuesOf({ carriesValues }: CommandInfo, keys: number): number {
  if (!carriesValues) return 0;
  return keys === 0 ? LIST : keys;
}

/** Commands without keys that clients try, to see whether the error is `ERR unknown command`. */
const PROBES: ReadonlySet<string> = new Set(["debug", "ft._list", "module", "role", "wait", "waitaof"]);

/**
 * The error for a command or `command|subcommand` that is not in the table. If Redis has it, the code must
 * not be `ERR`, which phpredis turns into `false`. Redis's wording (`unknown`) follows, because clients
 * search for it before they use a fallback.
 */
function missing(name: string, unknown: string): Refusal {
  const lower = name.toLowerCase();
  if (!isRedisOnly(lower) || lower.startsWith("@")) return { text: unknown, isAsInRedis: true };
  if (PROBES.has(lower)) return { text: unknown };
  return { text: `UNSUPPORTED kvorum does not support this Redis command; nothing was done: ${unknown}` };
}

function unknownCommand(args: readonly Bytes[]): string {
  let rest = "";
  for (let i = 1; i < args.length && rest.length < ECHO_CHARS_MAX; i++) {
    rest += `'${echo(args[i], ECHO_CHARS_MAX - rest.length)}' `;
  }
  return `ERR unknown command '${echo(args[0], ECHO_CHARS_MAX)}', with args beginning with: ${rest}`;
}

function oversized(frontend: ServerContext, found: CommandInfo | null, request: RequestParser): string {
  const { oversizeAt, oversizeBytes } = request;
  if (request.oversize === "command") {
    return `TOOLARGE command exceeds the limit of ${frontend.limits.commandBytesMax} bytes (commandBytesMax)`;
  }
  if (found !== null && isKeyAt(found, oversizeAt)) return keyTooLarge(frontend, oversizeBytes);
  const what = found?.effect === "write" ? "value" : "argument";
  return `TOOLARGE ${what} is ${oversizeBytes} bytes, the limit is ${frontend.limits.argumentBytesMax} (maxValueBytes)`;
}

function longKey(
  frontend: ServerContext,
  { firstKey, step }: CommandInfo,
  args: readonly Bytes[],
  keys: number,
): string {
  for (let i = firstKey; i < firstKey + keys * step; i += step) {
    const length = args[i]?.length ?? 0;
    if (length > frontend.member.limits.keyBytesMax) return keyTooLarge(frontend, length);
  }
  return "";
}

function keyTooLarge(frontend: ServerContext, length: number): string {
  return `TOOLARGE key is ${length} bytes, the limit is ${frontend.member.limits.keyBytesMax} (keyBytesMax)`;
}

function isKeyAt({ firstKey, lastKey, step }: CommandInfo, index: number): boolean {
  if (firstKey === 0 || index < firstKey) return false;
  return (lastKey < 0 || index <= lastKey) && (index - firstKey) % step === 0;
}

/**
 * Classifies how a call uses its keys. A write with an argument of `bulkyBytes` or more is exclusive, because
 * it may use the bulk link and be overtaken.
 */
export function accessOf(found: CommandInfo, args: readonly Bytes[], bulkyBytes: number): CommandAccess {
  if (found.effect !== "write") return found.effect;
  for (const arg of args) if (arg.length >= bulkyBytes) return "exclusive";
  return found.access?.(args) ?? "exclusive";
}

/**
 * Returns the keys that a call reads or writes; null if it names none or more than `ORDERED_KEYS_MAX`. A
 * single key is returned without an array, so that most commands allocate nothing.
 */
export function keysIn(found: CommandInfo, args: readonly Bytes[]): KeyAccess["keys"] {
  const count = usedKeyCount(found, args);
  if (count === 0 && found.keyCountAt > 0) return [];
  if (count === 0 || count > ORDERED_KEYS_MAX || found.effect === "none") return null;
  if (count === 1) return args[found.firstKey] ?? null;
  return keysAmong(found, args);
}

/** The error for a client that sends faster than it is answered (design/requests.md#load-shedding). */
export const LOAD_SHED_ERROR =
  "OVERLOADED this member is receiving more requests than it can handle; nothing was done; retry after 50 ms, or give this user the ACL rule workload:batch so that its requests wait instead of failing";

/** Error reply for a command that would exceed the in-flight memory budget of all clients. */
export function overload({ bytes, bytesMax }: MemoryBudget): string {
  const limit = `the limit is ${bytesMax} (in-flight share of memoryBytes)`;
  return `OVERLOADED commands in flight hold ${bytes} bytes, ${limit}; nothing was done; retry after 50 ms`;
}

/** Log message for a client that is closed because `bytes` of its replies are unsent. */
export function unread(bytes: number, { outputBytesMax }: RespLimits): string {
  return `client is not reading its replies: ${bytes} bytes are unsent, the limit is ${outputBytesMax} (outputBytesMax)`;
}

/** Returns the start of an argument for an error reply. Stops at a NUL byte, as Redis does. */
function echo(bytes: Bytes | undefined, charsMax: number): string {
  if (bytes === undefined) return "";
  const start = bytes.subarray(0, charsMax);
  const nul = start.indexOf(0);
  return latin1(nul < 0 ? start : start.subarray(0, nul));
}
