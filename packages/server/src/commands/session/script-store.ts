/**
 * Stores scripts in the system namespace, so that all members know them. Even a user that may write no key
 * can load scripts, and the system namespace keeps its tombstones. So the store is a cache of a fixed size: a
 * script's SHA1 selects one of 64 keys (buckets), each of which holds the newest scripts that fit.
 *
 * Buckets are read and written by quorums of this region, and reach other regions like any key. Concurrent
 * writes leave siblings. A read takes the scripts of all of them, and the next write replaces them.
 */
import {
  type Bytes,
  EMPTY_BYTES,
  type GetResult,
  type MemberApi,
  type PutRequest,
  type PutResult,
  QUORUM,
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
/** A member's burst and rate of writes to the store, all of which a backup's journals have to hold. */
const BURST_BYTES = BUCKETS * BUCKET_BYTES_MAX;
const BYTES_PER_MS = 128;
/** A script is usable without the store, so its client waits only briefly. A flush waits as usual. */
const TIMEOUT_MS = 1_000;
/**
 * A bucket's causal context gains an entry whenever a member writes it after a restart, and a full context
 * refuses all writes. So a bucket whose token is longer than this is overwritten instead. That adds no such
 * entry, but may drop a script that is added concurrently.
 */
const TOKEN_LENGTH_MAX = 2_048;

export interface StoredScript {
  readonly text: Bytes;
  /** True for `SCRIPT LOAD`. Scripts of `EVAL` are evicted first, because their clients have the text. */
  readonly isPinned: boolean;
}

/** Scripts by SHA1, oldest first. */
type Scripts = Map<string, StoredScript>;
export type StoreOutcome = Pick<PutResult, "code" | "text">;

/** The calls for one bucket that share a read, and a write if they change it. */
interface Batch {
  isFlush: boolean;
  readonly added: Scripts;
  readonly waiters: ((outcome: StoreOutcome, scripts: Scripts) => void)[];
}

const DONE: StoreOutcome = { code: "OK", text: "" };

export class ScriptStore {
  readonly #member: MemberApi;
  /** The buckets that have a batch in flight, each with the batch that waits for it. */
  readonly #busy = new Map<number, Batch | null>();
  /** The time at which the whole burst may be written again. */
  #refilledMs = 0;

  constructor(member: MemberApi) {
    this.#member = member;
  }

  /** Calls `done` with the script's text, or with null if it is not stored or cannot be read. */
  find(digest: string, done: (text: Bytes | null, outcome: StoreOutcome) => void): void {
    this.#join(bucketOf(digest), ({ waiters }) =>
      waiters.push((outcome, scripts) => done(scripts.get(digest)?.text ?? null, outcome)),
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
    let open = BUCKETS;
    let result = DONE;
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
    this.#apply(bucket, batch, (outcome, scripts) => {
      for (const waiter of batch.waiters) waiter(outcome, scripts);
      const next = this.#busy.get(bucket) ?? null;
      if (next === null) this.#busy.delete(bucket);
      else this.#run(bucket, next);
    });
  }

  #apply(bucket: number, batch: Batch, done: Batch["waiters"][number]): void {
    const timeoutMs = batch.isFlush ? this.#member.limits.requestTimeoutMs : TIMEOUT_MS;
    const target = { namespace: SYSTEM_NAMESPACE, key: Buffer.from(`${SCRIPTS_PREFIX}${bucket}`), timeoutMs };
    const onGet = (_tag: number, read: GetResult): void => {
      if (read.code !== "OK") return done({ code: read.code, text: read.text }, new Map());
      const siblings = read.versions().map(({ value }) => value);
      const scripts = decodeBucket(Buffer.concat(siblings.toReversed()));
      const stored = encodeBucket(scripts);
      if (batch.isFlush) scripts.clear();
      for (const [digest, script] of batch.added) insert(scripts, digest, script);
      const wanted = encodeBucket(scripts);
      if (bytesEqual(wanted, stored)) return done(DONE, scripts);
      // Without an allowance, a flush still happens, but the scripts that were added after it are left out.
      const value = this.#mayWrite(wanted.length) ? wanted : batch.isFlush ? EMPTY_BYTES : null;
      if (value === null) return done(DONE, scripts);
      const token = read.token();
      const write: PutRequest = {
        ...target,
        kind: value.length === 0 ? "delete" : "put",
        value,
        context: token.length > TOKEN_LENGTH_MAX ? null : token,
        expiryMs: 0,
        w: QUORUM,
        fallbacks: "deny",
        durability: "fsync",
        wantReceipt: false,
      };
      this.#member.put(write, { onPut: (_, { code, text }) => done({ code, text }, scripts) }, 0);
    };
    // A script that this read finds is not written again, so a majority must have it before the read ends.
    this.#member.get(
      { ...target, r: QUORUM, metadataOnly: false, repair: "before", serial: false },
      { onGet },
      0,
    );
  }

  #mayWrite(bytes: number): boolean {
    const nowMs = this.#member.nowMs();
    const refilledMs = Math.max(this.#refilledMs, nowMs) + bytes / BYTES_PER_MS;
    if (refilledMs - nowMs > BURST_BYTES / BYTES_PER_MS) return false;
    this.#refilledMs = refilledMs;
    return true;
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

export function encodeBucket(scripts: Scripts): Bytes {
  return Buffer.concat(
    [...scripts.values()].flatMap(({ text, isPinned }) => {
      const header = Buffer.alloc(HEADER_BYTES, Number(isPinned));
      header.writeUInt32BE(text.length, 1);
      return [header, text];
    }),
  );
}

/** Parses a bucket, or several siblings of one that follow each other. */
function decodeBucket(bytes: Buffer): Scripts {
  const scripts: Scripts = new Map();
  for (let at = 0; at + HEADER_BYTES <= bytes.length;) {
    const end = at + HEADER_BYTES + bytes.readUInt32BE(at + 1);
    const text = bytes.subarray(at + HEADER_BYTES, end);
    const digest = digestOf(text);
    if (scripts.get(digest)?.isPinned !== true) scripts.set(digest, { text, isPinned: bytes[at] === 1 });
    at = end;
  }
  return scripts;
}
