/**
 * Stores scripts in the system namespace, so that all members know them. Even a user that may write no key can load scripts, and the
 * system namespace keeps its tombstones. So the store is a cache of a fixed size: a script's SHA1 selects one of 64 keys (buckets),
 * each of which holds the newest scripts that fit (ADR 86).
 */
import {
  BLANK_CONDITIONAL,
  type Bytes,
  type ConditionalRequest,
  type ConditionalResult,
  EMPTY_BYTES,
  type MemberApi,
  SCRIPTS_PREFIX,
  SYSTEM_NAMESPACE,
  bytesEqual,
} from "@kvorum/core";
import { digestOf } from "../../programs/lua/engine.ts";

const BUCKETS = 64;
const BUCKET_BYTES_MAX = 128 * 1024;
const BUCKET_SCRIPTS_MAX = 64;
/** Each script in a bucket follows a header: whether it is pinned (one byte), and its length (four bytes). */
const HEADER_BYTES = 5;
/** A member may write this much to the store at once, and then at this rate. Journals that are kept for a backup hold every write. */
const BURST_BYTES = BUCKETS * BUCKET_BYTES_MAX;
const BYTES_PER_MS = 128;
/** A script is usable without the store, so its client waits only briefly. A flush has the usual timeout of a request. */
const TIMEOUT_MS = 1_000;
/** Attempts to change a bucket that other members change at the same time. */
const TRIES_MAX = 8;

export interface StoredScript {
  readonly text: Bytes;
  /** True for a script of `SCRIPT LOAD`. Those of `EVAL` are evicted first, because their clients have the text at hand. */
  readonly isPinned: boolean;
}

/** Scripts by SHA1, oldest first. */
type Scripts = Map<string, StoredScript>;
export type StoreOutcome = Pick<ConditionalResult, "code" | "text">;

/** The calls for one bucket that share a read, and a write if they change it. */
interface Batch {
  isFlush: boolean;
  readonly added: Scripts;
  readonly waiters: ((outcome: StoreOutcome, scripts: Scripts) => void)[];
}

const DONE: StoreOutcome = { code: "OK", text: "" };
const CONTESTED: StoreOutcome = { code: "OVERLOADED", text: "other members are storing scripts; try again" };

export class ScriptStore {
  readonly #member: MemberApi;
  /** The buckets that have a batch in flight, each with the batch that waits for it. So at most 64 requests are in flight. */
  readonly #busy = new Map<number, Batch | null>();
  /** The time at which the whole burst may be written again. */
  #restedMs = 0;

  constructor(member: MemberApi) {
    this.#member = member;
  }

  /** Calls `done` with the script's text, or with null if it is not stored or cannot be read. */
  find(digest: string, done: (text: Bytes | null) => void): void {
    this.#join(bucketOf(digest), ({ waiters }) =>
      waiters.push((_outcome, scripts) => done(scripts.get(digest)?.text ?? null)),
    );
  }

  /** Tries to store a script, and calls `done` whether that has succeeded or not. */
  add(digest: string, script: StoredScript, done: () => void): void {
    this.#join(bucketOf(digest), ({ added, waiters }) => {
      insert(added, digest, script);
      waiters.push(done);
    });
  }

  /** Removes all scripts. Calls `done` with the first failure, if there is one. */
  flush(done: (outcome: StoreOutcome) => void): void {
    let [open, result] = [BUCKETS, DONE];
    const onFlushed = (outcome: StoreOutcome): void => {
      if (result.code === "OK") result = outcome;
      if (--open === 0) done(result);
    };
    for (let bucket = 0; bucket < BUCKETS; bucket++)
      this.#join(bucket, (batch) => {
        batch.isFlush = true;
        batch.added.clear();
        batch.waiters.push(onFlushed);
      });
  }

  #join(bucket: number, enter: (batch: Batch) => void): void {
    const batch = this.#busy.get(bucket) ?? { isFlush: false, added: new Map(), waiters: [] };
    enter(batch);
    if (this.#busy.has(bucket)) this.#busy.set(bucket, batch);
    else this.#run(bucket, batch);
  }

  #run(bucket: number, batch: Batch): void {
    this.#busy.set(bucket, null);
    this.#apply(bucket, batch, TRIES_MAX, (outcome, scripts) => {
      for (const waiter of batch.waiters) waiter(outcome, scripts);
      const next = this.#busy.get(bucket) ?? null;
      if (next === null) this.#busy.delete(bucket);
      else this.#run(bucket, next);
    });
  }

  #apply(bucket: number, batch: Batch, triesLeft: number, done: Batch["waiters"][number]): void {
    const timeoutMs = batch.isFlush ? this.#member.limits.timeoutMsDefault : TIMEOUT_MS;
    this.#ask(bucket, { want: "before", timeoutMs }, (read, stored) => {
      if (read.code !== "OK") return done(read, new Map());
      const scripts = decoded(batch.isFlush || stored === null ? EMPTY_BYTES : stored);
      for (const [digest, script] of batch.added) insert(scripts, digest, script);
      const wanted = encoded(scripts);
      if (bytesEqual(wanted, stored ?? EMPTY_BYTES)) return done(DONE, scripts);
      // Without an allowance, a flush still happens, but the scripts that were added after it are left out.
      const value = this.#mayWrite(wanted.length) ? wanted : batch.isFlush ? EMPTY_BYTES : null;
      if (value === null) return done(DONE, scripts);
      const condition =
        stored === null ? { condition: "absent" as const } : { condition: "value" as const, operand: stored };
      const change = value.length === 0 ? "delete" : "put";
      this.#ask(bucket, { ...condition, change, value, timeoutMs }, (outcome) => {
        if (outcome.code !== "CONDITION") done(outcome, scripts);
        else if (triesLeft > 1) this.#apply(bucket, batch, triesLeft - 1, done);
        else done(CONTESTED, scripts);
      });
    });
  }

  #mayWrite(bytes: number): boolean {
    const nowMs = this.#member.nowMs();
    const restedMs = Math.max(this.#restedMs, nowMs) + bytes / BYTES_PER_MS;
    if (restedMs - nowMs > BURST_BYTES / BYTES_PER_MS) return false;
    this.#restedMs = restedMs;
    return true;
  }

  #ask(
    bucket: number,
    parts: Partial<ConditionalRequest> & Pick<ConditionalRequest, "timeoutMs">,
    done: (outcome: StoreOutcome, before: Bytes | null) => void,
  ): void {
    const key = Buffer.from(`${SCRIPTS_PREFIX}${bucket}`);
    const request = { ...BLANK_CONDITIONAL, namespace: SYSTEM_NAMESPACE, key, ...parts };
    // Copy the value: the result is valid only until this callback returns.
    const onConditional = (_tag: number, { code, text, bytes }: ConditionalResult): void =>
      done({ code, text }, bytes === null ? null : Buffer.from(bytes));
    this.#member.conditional(request, { onConditional }, 0);
  }
}

function bucketOf(digest: string): number {
  return Number.parseInt(digest.slice(0, 2), 16) % BUCKETS;
}

/** Adds a script to a bucket, and evicts scripts until the bucket is within its limits. */
function insert(scripts: Scripts, digest: string, script: StoredScript): void {
  if (scripts.get(digest)?.isPinned !== true) scripts.set(digest, script);
  let bytes = [...scripts.values()].reduce((sum, { text }) => sum + HEADER_BYTES + text.length, 0);
  const evictable = [...scripts].toSorted(([, a], [, b]) => Number(a.isPinned) - Number(b.isPinned));
  for (const [each, { text }] of evictable) {
    if (bytes <= BUCKET_BYTES_MAX && scripts.size <= BUCKET_SCRIPTS_MAX) return;
    scripts.delete(each);
    bytes -= HEADER_BYTES + text.length;
  }
}

function encoded(scripts: Scripts): Bytes {
  return Buffer.concat(
    [...scripts.values()].flatMap(({ text, isPinned }) => {
      const header = Buffer.alloc(HEADER_BYTES, Number(isPinned));
      header.writeUInt32BE(text.length, 1);
      return [header, text];
    }),
  );
}

function decoded(value: Bytes): Scripts {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.length);
  const scripts: Scripts = new Map();
  for (let at = 0; at + HEADER_BYTES <= bytes.length;) {
    const end = at + HEADER_BYTES + bytes.readUInt32BE(at + 1);
    const text = bytes.subarray(at + HEADER_BYTES, end);
    scripts.set(digestOf(text), { text, isPinned: bytes[at] === 1 });
    at = end;
  }
  return scripts;
}
