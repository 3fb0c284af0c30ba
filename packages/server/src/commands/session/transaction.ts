/**
 * What a connection has queued since MULTI, and the key that it watches. See `transactions.ts`.
 *
 * The commands that depend on a rejected one fail too. After a rejected `SELECT`, commands on keys fail
 * instead of reaching the wrong database. A rejected transaction answers `EXECABORT` until it is ended,
 * because some libraries never send `EXEC` after an error, and take `QUEUED` for success. Ending the
 * transaction at once would run the rest of the pipeline outside it. A rejection that Redis would give too is
 * marked as such, and leaves the transaction queuing, as clients expect. An unmarked one takes the safe path.
 */
import {
  type Bytes,
  DEFAULT_LIMITS,
  EMPTY_BYTES,
  type NamespaceId,
  assert,
  bytesEqual,
  copyBytes,
} from "@kvorum/core";
import { keysAmong, usedKeyCount } from "../../access/key-flags.ts";
import { hasCondition } from "../../programs/commands/set-options.ts";
import { KEY_COMMANDS } from "../../programs/commands/table.ts";
import type { RespLimits } from "../../config/limits.ts";
import { argument, latin1 } from "../../protocol/arguments.ts";
import { ARGUMENT_COST_BYTES } from "../../protocol/parser.ts";
import type { CommandInfo } from "./command-info.ts";

/** Why WATCH is limited: if two clients watched a and b, and each wrote the other one, both would succeed. */
export const ONE_WATCH =
  "UNSUPPORTED only one key can be watched, and it must be the transaction's only key, because operations are atomic only per key; nothing was written";

/**
 * The commands that read, set, delete and expire strings. Caching libraries wrap them in MULTI only to save
 * round trips. Increments, conditions and collections are missing, because they suggest an invariant between
 * keys, as in a transfer or an index (design/requests.md#several-keys).
 */
const CACHE_COMMANDS: ReadonlySet<string> = new Set(
  `get mget strlen getrange substr digest exists touch type ttl pttl expiretime pexpiretime
  set mset setex psetex getset del unlink getdel expire pexpire expireat pexpireat persist getex
  ping echo time unwatch`.split(/\s+/),
);

export const DISCARDED = "EXECABORT Transaction discarded because of";

export interface Refusal {
  /** The error reply, including its code. */
  readonly text: string;
  /** Whether Redis refuses the command too, so that clients expect the error. Omitting this is safe. */
  readonly isAsInRedis?: boolean;
}

export interface QueuedCommand {
  readonly command: CommandInfo;
  readonly args: readonly Bytes[];
}

export interface Watch {
  readonly namespace: NamespaceId;
  readonly key: Bytes;
  /** The key's state at WATCH (`fingerprintOf`). Null until it has been read, and if that has failed. */
  fingerprint: Bytes | null;
  /** If the key had no record, when that was read, as Unix time in ms. Otherwise `Infinity`. */
  absentMs: number;
  /** Whether the client has asked to watch another key too. */
  hasOthers: boolean;
}

/**
 * - `none`: outside MULTI.
 * - `queuing`: commands are queued for EXEC.
 * - `failed`: a command got an error that Redis would give too. As there, later commands get QUEUED, and EXEC
 *   runs nothing.
 * - `aborted`: kvorum refused a command that Redis accepts. Clients do not expect that, and some never send
 *   EXEC or DISCARD. They would take QUEUED for the success of their next commands, so those get an error
 *   (design/requests.md#unsupported-commands).
 */
type TransactionState = "none" | "queuing" | "failed" | "aborted";

export class Transaction {
  #state: TransactionState = "none";
  commands: QueuedCommand[] = [];
  /** The different keys of `commands`, by their Latin-1 text. */
  readonly keys = new Map<string, Bytes>();
  /** Whether `commands` only read, set, delete and expire strings, and so may use several keys. */
  hasOnlyCacheCommands = true;
  bytes = 0;
  #reason = "";
  watched: Watch | null = null;

  get isOpen(): boolean {
    return this.#state !== "none";
  }

  /** The error with which EXEC refuses the transaction because of an earlier command, or "". */
  get failure(): string {
    // Some clients show only the error of EXEC, so it repeats a reason that Redis would not have had.
    if (this.#state === "aborted") return `${DISCARDED}: ${this.#reason}`;
    return this.#state === "failed" ? `${DISCARDED} previous errors.` : "";
  }

  begin(): void {
    assert(this.#state === "none" && this.commands.length === 0, "transactions are not nested");
    this.#state = "queuing";
  }

  /** Whether a command goes to `add` instead of running. */
  intercepts({ name, duringMulti }: CommandInfo): boolean {
    if (this.#state === "none") return false;
    return !duringMulti || (this.#state === "aborted" && (name === "multi" || name === "watch"));
  }

  /** Queues a command. Returns an error reply if it cannot be part of a transaction, else "". */
  add(command: CommandInfo, args: readonly Bytes[], { commandBytesMax, keysMax }: RespLimits): string {
    assert(this.isOpen, "commands are queued only after MULTI");
    if (this.#state === "aborted")
      return `EXECABORT this connection is still in a transaction that was rejected, so nothing was done; send DISCARD to leave it; the reason was: ${this.#reason}`;
    const { name, group, keyCountAt } = command;
    const known = KEY_COMMANDS.find(argument(args, 0));
    if (known === null && name !== "unwatch" && !(group === "scripting" && keyCountAt > 0))
      return `UNSUPPORTED '${name}' is not supported in a transaction; send it outside MULTI`;
    const copies = args.map((arg) => copyBytes(arg));
    const used = keysAmong(command, copies).slice(0, usedKeyCount(command, args));
    const keys = new Map(used.map((key) => [latin1(key), key]));
    if (keys.size > 1 && known?.eachKey === undefined)
      return `UNSUPPORTED '${name}' can have only one key in a transaction, because operations are atomic only per key`;
    for (const [text, key] of keys) this.keys.set(text, key);
    if (this.keys.size > keysMax)
      return `TOOLARGE the transaction exceeds the limit of ${keysMax} keys (keysMax)`;
    this.bytes += args.reduce((sum, arg) => sum + arg.length + ARGUMENT_COST_BYTES, 0);
    if (this.bytes > commandBytesMax)
      return `TOOLARGE the transaction exceeds the limit of ${commandBytesMax} bytes (commandBytesMax)`;
    this.hasOnlyCacheCommands &&= CACHE_COMMANDS.has(name) && !(name === "set" && hasCondition(args));
    this.commands.push({ command, args: copies });
    // Discard the commands of a failed transaction, because the client may keep sending indefinitely.
    if (this.#state === "failed") this.#drop();
    return "";
  }

  /** Registers the keys of a WATCH before they are read. There are none if the first was too large. */
  watch(namespace: NamespaceId, [first = EMPTY_BYTES, ...others]: readonly Bytes[]): Watch {
    const watch = (this.watched ??= {
      namespace,
      // A refused WATCH may name a key of any size, and no budget counts this copy.
      key: copyBytes(first.subarray(0, DEFAULT_LIMITS.keyBytesMax)),
      fingerprint: null,
      absentMs: Infinity,
      hasOthers: false,
    });
    watch.hasOthers ||=
      namespace !== watch.namespace || [first, ...others].some((key) => !bytesEqual(key, watch.key));
    return watch;
  }

  /**
   * Called for every command that is refused without running. A client may send a whole transaction before it
   * reads a reply, so EXEC must not succeed after a part of it, or its WATCH, was refused.
   */
  onRefused(
    name: string,
    namespace: NamespaceId,
    args: readonly Bytes[],
    { text, isAsInRedis = false }: Refusal,
  ): void {
    if (!this.isOpen && name !== "watch" && name !== "multi") return;
    if (name === "exec" || (name === "discard" && !isAsInRedis)) this.end();
    else if (!this.isOpen && name === "watch") {
      if (args.length > 1 || !isAsInRedis) this.watch(namespace, args.slice(1));
    } else if (!isAsInRedis && this.#state !== "aborted") {
      this.#state = "aborted";
      this.#reason = text;
    } else if (this.#state === "queuing") this.#state = "failed";
    this.#drop();
  }

  end(): void {
    this.#drop();
    this.#state = "none";
    this.watched = null;
  }

  #drop(): void {
    this.commands = [];
    this.keys.clear();
    this.hasOnlyCacheCommands = true;
    this.bytes = 0;
  }
}
