/** Writes many keys to a cluster, pipelined and spread over its members, and retries transient failures. */
import { LOST_SIBLINGS, type Omissions, storableValues } from "@kvorum/backup";
import { type ConflictPolicy, POLICIES, type ValueType, type Version, slotOf } from "@kvorum/core";
import type { Connection, Reply, Words } from "../client/connection.ts";
import { CALL_MS, type RegionLink, isTransient } from "../client/region-link.ts";
import { ReplyMap } from "../client/reply-map.ts";
import { bufferOf } from "../client/tasks.ts";
import { shownBytes } from "../output/printable.ts";
import { Failure } from "../shell/failure.ts";
import { SpaceGate, diskBytesOf } from "./space-gate.ts";

export interface Value {
  readonly type: ValueType;
  /** A collection is in its stored form (`encodeItems`). */
  readonly value: Buffer;
  /** In ms since 1970; 0 for never. */
  readonly expiryMs: number;
}

export function valueOf({ type = "string", value, expiryMs }: Version): Value {
  return { type, value: bufferOf(value), expiryMs };
}

/** The state that a key is to have. Several values are siblings, oldest first. None deletes the key. */
export interface KeyState {
  readonly key: Buffer;
  readonly values: readonly Value[];
}

/** Each queue has one batch in flight. A key always uses the same queue, to keep its writes in order. */
const QUEUES = 6;
const BATCH_KEYS = 256;
const BATCH_BYTES = 2 * 1024 * 1024;
/** Errors that concern one key, and do not stop the others. */
const OF_ONE_KEY = new Set(["TOOLARGE", "LIMIT", "UNSUPPORTED", "ERR"]);

class BatchQueue {
  /** By key, as Latin-1. */
  waiting = new Map<string, KeyState>();
  bytes = 0;
  /** Settles when the batch in flight has been written; null if there is none. */
  writing: Promise<void> | null = null;
}

export class KeyWriter {
  /** Whether any write may have reached the cluster. `written` counts only the confirmed ones. */
  hasSent = false;
  readonly #link: RegionLink;
  readonly #namespace: string;
  readonly #space: SpaceGate;
  readonly #policy: ConflictPolicy;
  readonly #omissions: Pick<Omissions, "addKey">;
  readonly #queues = Array.from({ length: QUEUES }, () => new BatchQueue());
  #rotation = 0;
  #error: Error | null = null;
  /** Keys that were written, and that the cluster has refused. */
  written = 0;
  refused = 0;

  /** If `policy` allows no siblings, only the newest is written, and the others go to `omissions`. */
  constructor(
    link: RegionLink,
    { name, policy }: { readonly name: string; readonly policy: ConflictPolicy },
    omissions: Pick<Omissions, "addKey">,
  ) {
    this.#omissions = omissions;
    this.#link = link;
    this.#namespace = name;
    this.#space = new SpaceGate(link, name);
    this.#policy = policy;
  }

  /**
   * Queues states, and resolves when there is capacity for more. With `areDistinct`, no key of these is in
   * flight. Rejects with a `Failure`.
   */
  async add(states: Iterable<KeyState>, areDistinct = false): Promise<void> {
    for (const state of states) {
      // Keys of one slot would otherwise all wait in one queue.
      const queue = this.#queues[(areDistinct ? this.#rotation++ : slotOf(state.key)) % QUEUES] as BatchQueue;
      while (queue.waiting.size >= BATCH_KEYS || queue.bytes >= BATCH_BYTES) await this.#settle(queue);
      queue.waiting.set(state.key.toString("latin1"), state);
      queue.bytes += state.values.reduce((sum, { value }) => sum + value.length, state.key.length);
    }
    if (this.#error !== null) throw this.#error;
    for (const queue of this.#queues) this.#begin(queue);
  }

  /** Resolves when everything that was added is written or refused. */
  async flush(): Promise<void> {
    for (const queue of this.#queues)
      while (queue.writing !== null || queue.waiting.size > 0) await this.#settle(queue);
    if (this.#error !== null) throw this.#error;
  }

  async #settle(queue: BatchQueue): Promise<void> {
    for (const each of this.#queues) this.#begin(each);
    await queue.writing;
    if (this.#error !== null) throw this.#error;
  }

  #begin(queue: BatchQueue): void {
    if (queue.writing !== null || queue.waiting.size === 0 || this.#error !== null) return;
    const batch = new Set(queue.waiting.values());
    queue.waiting = new Map();
    queue.bytes = 0;
    queue.writing = this.#space
      .admit([...batch].reduce((sum, { key, values }) => sum + diskBytesOf(key, values), 0))
      .then(() =>
        this.#link.withRetries(() => this.#link.atAny((connection) => this.#write(connection, batch))),
      )
      .catch((error: unknown) => void (this.#error ??= error as Error))
      .then(() => {
        queue.writing = null;
        this.#begin(queue);
      });
  }

  /** Takes the states that are done out of `batch`, and rejects if any is left. */
  async #write(connection: Connection, batch: Set<KeyState>): Promise<void> {
    const states = [...batch];
    this.hasSent = true;
    const replies = await inNamespace(
      connection,
      this.#namespace,
      states.map((state) => this.#firstCommandOf(state)),
    );
    let transient: Failure | null = null;
    for (const [at, state] of states.entries()) {
      const reply = replies[at];
      const failure =
        reply instanceof Failure
          ? reply
          : this.#hasSiblings(state)
            ? await this.#writeSiblings(connection, state)
            : null;
      if (failure !== null && isTransient(failure)) transient = namingKey(failure, state.key);
      else {
        if (failure !== null && !OF_ONE_KEY.has(failure.code)) throw failure;
        this[failure === null ? "written" : "refused"]++;
        if (failure !== null)
          this.#omissions.addKey(`were rejected (${reasonOf(failure)})`, this.#namespace, state.key);
        else if (state.values.length > 1 && !this.#hasSiblings(state))
          this.#omissions.addKey(LOST_SIBLINGS, this.#namespace, state.key);
        batch.delete(state);
      }
    }
    if (transient !== null) throw transient;
  }

  #hasSiblings({ values }: KeyState): boolean {
    return storableValues(values, this.#policy).length > 1;
  }

  #firstCommandOf(state: KeyState): Words {
    const { key, values } = state;
    const newest = values.at(-1);
    if (newest === undefined || this.#hasSiblings(state)) return ["DEL", key];
    // Under `merge`, a counter that SET creates would be added to the increments that other regions hold.
    const isMerge = POLICIES[this.#policy].conflicts === "joined";
    return newest.type === "string" && !isMerge ? setCommand(key, newest) : putCommand(key, newest);
  }

  /** Writes that share the deleted key's context are concurrent, so they all become siblings. */
  async #writeSiblings(connection: Connection, { key, values }: KeyState): Promise<Failure | null> {
    const [read] = await inNamespace(connection, this.#namespace, [["KV.GET", key]]);
    if (read instanceof Failure) return read;
    const context = new ReplyMap(read, "the key").text("context");
    const puts = values.map((value) => putCommand(key, value, "CONTEXT", context));
    return (
      (await inNamespace(connection, this.#namespace, puts)).find((reply) => reply instanceof Failure) ?? null
    );
  }
}

export function setCommand(key: Buffer, { value, expiryMs }: Value): Words {
  return expiryMs === 0 ? ["SET", key, value] : ["SET", key, value, "PXAT", String(expiryMs)];
}

export function putCommand(key: Buffer, { type, value, expiryMs }: Value, ...options: string[]): Words {
  return [
    "KV.PUT",
    key,
    value,
    "TYPE",
    type,
    ...options,
    ...(expiryMs === 0 ? [] : ["PXAT", String(expiryMs)]),
  ];
}

/** Pipelines commands in a namespace. Connections are shared, so each pipeline chooses its own. */
export async function inNamespace(
  connection: Connection,
  namespace: string,
  commands: readonly Words[],
): Promise<(Reply | Failure)[]> {
  // A transfer checks what clients wrote in this region. With `quorum`, 1.0.0-rc.3 may ask another.
  const local: Words = ["KV.DEFAULTS", "R", "local_quorum", "W", "local_quorum"];
  const [used, , ...replies] = await connection.pipeline(CALL_MS, [
    ["KV.USE", namespace],
    local,
    ...commands,
  ]);
  if (used instanceof Failure) throw used;
  return replies;
}

/** Runs one command that is safe to repeat at any member. */
export function callIn(link: RegionLink, namespace: string, command: Words): Promise<Reply> {
  return link.withRetries(async () => {
    const [reply = null] = await link.atAny((connection) => inNamespace(connection, namespace, [command]));
    if (reply instanceof Failure) throw reply;
    return reply;
  });
}

/** Names the key in a refusal that says "the key is global", because it does not concern the other keys. */
export function namingKey(failure: Failure, key: Buffer): Failure {
  const { exitCode, code, message, next } = failure;
  const named = message.replace("the key is global", () => `the key ${shownBytes(key, 60)} is global`);
  return named === message ? failure : new Failure(exitCode, code, named, next);
}

/** A refusal's message without the key's size, so that keys with one reason are counted together. */
function reasonOf({ message }: Failure): string {
  return message.replace(/\b(is|takes) \d+ bytes/, "$1 too many bytes");
}
