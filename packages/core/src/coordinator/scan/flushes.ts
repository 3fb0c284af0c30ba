/**
 * Deletes all keys of a namespace, page by page, with ordinary deletes.
 *
 * A flush runs only while its client waits, so it may delete every key that it finds. Once interrupted, a
 * flush never resumes, because it could not tell the old keys from those that were written since. The member
 * only remembers that the flush did not finish, for `kvorum status`.
 *
 * Removing a key range would be faster, but leaves no tombstones, so a replica that missed it would bring the
 * keys back.
 *
 * - `OK` is sent when no delete is in flight, so a later write is safe.
 * - No timestamp can tell old data from new: an `SADD` of an existing element changes nothing, and one `HSET`
 *   makes a hash with old fields look new.
 * - A member that stalls for longer than the request timeout stops its flush. Its client may have given up
 *   and refilled the keys through another member.
 * - Every partition must have its quorum at the start. Otherwise the flush is refused, because it would
 *   delete only some of the keys. If the deciding regions are out of reach, a first scan makes sure that no
 *   key is global.
 */
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { OUTCOMES, type OutcomeCode } from "../../base/outcome.ts";
import { type Task, TaskError, attempt, inParallel, runTask, wait } from "../../base/task.ts";
import type { MemberId } from "../../model/member.ts";
import type { NamespaceId } from "../../model/namespace.ts";
import type { StorageHandler } from "../../ports/storage.ts";
import { EACH_QUORUM } from "../../algorithms/quorum/needed.ts";
import { SLOTS } from "../../algorithms/ring/slot.ts";
import { msOfHlc } from "../../algorithms/version/hlc.ts";
import { bool, decode, encode, fields, list, u16, u64 } from "../../wire/codec.ts";
import { metadataKey, recordKey } from "../../storage/keyspace.ts";
import { type Availability, availabilityIn } from "../../cluster/topology/availability.ts";
import { type CoordinatorDeps, exceedsMajority } from "../operation/coordination.ts";
import { quorumRefusal } from "../operation/quorum-refusal.ts";
import { refusalOfKeys } from "../read/global-key-refusal.ts";
import type {
  FlushEnded,
  FlushRequest,
  FlushStatus,
  PutHandler,
  PutRequest,
  PutResult,
  ScanHandler,
  ScanRequest,
  ScanResult,
} from "../request/request.ts";
import { shortageText } from "./scan-plan.ts";

/** The requests that a flush consists of. */
export interface FlushTarget {
  scan(request: ScanRequest, handler: ScanHandler, tag: number): void;
  put(request: PutRequest, handler: PutHandler, tag: number): void;
}

interface Outcome {
  readonly code: OutcomeCode;
  readonly text: string;
}

interface Flush {
  readonly request: FlushRequest;
  readonly ended: FlushEnded;
  /** When the flush last started a request, in monotonic ms. */
  activeMs: number;
  mayHaveDeleted: boolean;
}

/** What a member stores about its latest flush of a namespace. */
interface LatestFlush {
  readonly namespace: NamespaceId;
  /** The time of the hybrid clock, in ms since 1970. */
  readonly startedMs: number;
  readonly isFinished: boolean;
}

const FLUSHES_KEY = metadataKey("flushes");
export const flushesRow = list(
  fields<LatestFlush>({ namespace: u16, startedMs: u64, isFinished: bool }),
  0xffff,
);
/** 1.0.0-rc.2 listed only unfinished flushes, each with the timestamp of its start. Its rows are longer. */
const flushesRowOfRc2 = list(fields({ namespace: u16, cursor: u64, cutoff: u64 }), 0xffff);

function decodeFlushes(row: Bytes): readonly LatestFlush[] {
  const unfinished = (decode(flushesRowOfRc2, row) ?? []).map(({ namespace, cutoff }) => ({
    namespace,
    startedMs: msOfHlc(cutoff),
    isFinished: false,
  }));
  return decode(flushesRow, row) ?? unfinished;
}

const OK: Outcome = { code: "OK", text: "" };
const PAGE_KEYS = 1_000;
const CONCURRENT_DELETES = 64;
const DELETE = {
  kind: "delete",
  context: null,
  value: EMPTY_BYTES,
  expiryMs: 0,
  wantReceipt: false,
} as const;

export class Flushes {
  readonly #deps: CoordinatorDeps;
  readonly #target: FlushTarget;
  /** The flushes of a namespace take turns, which bounds their load. The first of each queue is running. */
  readonly #queues = new Map<NamespaceId, Flush[]>();
  readonly #latest = new Map<NamespaceId, LatestFlush>();
  #isStopping = false;

  constructor(deps: CoordinatorDeps, target: FlushTarget) {
    this.#deps = deps;
    this.#target = target;
  }

  /** Loads what the member knew about its flushes before it restarted. */
  start(): void {
    const onRows: StorageHandler["onRows"] = (_tag, _error, _keys, [row]) => {
      for (const stored of decodeFlushes(row ?? EMPTY_BYTES))
        if (!this.#latest.has(stored.namespace)) this.#latest.set(stored.namespace, stored);
    };
    this.#deps.storage.get(FLUSHES_KEY, { onRows, onStored: () => undefined }, 0);
  }

  /** Starts no further requests, so that a planned stop does not wait for a flush. */
  stop(): void {
    this.#isStopping = true;
  }

  status(): FlushStatus[] {
    return [...this.#latest.values()].flatMap(({ namespace, startedMs, isFinished }) => {
      const name = this.#deps.placement.namespace(namespace)?.name;
      const state = isFinished ? "finished" : this.#queues.has(namespace) ? "running" : "stopped";
      return name === undefined ? [] : { namespace: name, startedMs, state };
    });
  }

  /** See `MemberApi.flush`. */
  flush(request: FlushRequest, ended: FlushEnded): void {
    const queue = this.#queues.get(request.namespace) ?? [];
    this.#queues.set(request.namespace, queue);
    queue.push({ request, ended, activeMs: 0, mayHaveDeleted: false });
    if (queue.length === 1) runTask(this.#takeTurns(request.namespace, queue), () => undefined);
  }

  *#takeTurns(namespace: NamespaceId, queue: Flush[]): Task {
    for (let flush = queue[0]; flush !== undefined; queue.shift(), flush = queue[0]) {
      const failure = yield* attempt(this.#run(flush));
      const { code, text } = failure instanceof TaskError ? answerTo(flush, failure) : OK;
      flush.ended(code, text);
    }
    this.#queues.delete(namespace);
  }

  /** Runs one flush. Returns or throws only when all of its deletes have been answered. */
  *#run(flush: Flush): Task {
    const { clock, timers, limits } = this.#deps;
    const { namespace } = flush.request;
    const startedMs = clock.readingMs();
    flush.activeMs = timers.nowMs();
    if (this.#lacksDeciders(namespace))
      for (let page = yield* this.#scan(flush, 0); ; page = yield* this.#scan(flush, page.cursor)) {
        const deadlineMs = timers.nowMs() + limits.requestTimeoutMs;
        throwUnlessOk((yield* refusalOfKeys(this.#deps, namespace, page.keys, deadlineMs)) ?? OK);
        if (page.cursor === 0) break;
      }
    let cursor = 0;
    do {
      const page = yield* this.#scan(flush, cursor);
      if (cursor === 0) {
        throwUnlessOk(this.#quorumRefusal(flush.request) ?? OK);
        // A refused flush is not remembered, or `kvorum status` would advise flushing an intact namespace.
        yield* this.#remember({ namespace, startedMs, isFinished: false });
      }
      yield* inParallel(page.keys, CONCURRENT_DELETES, (key) => this.#delete(flush, key));
      cursor = page.cursor;
    } while (cursor !== 0);
    yield* this.#remember({ namespace, startedMs, isFinished: true });
  }

  /**
   * Whether the delete of a global key would fail, so that a flush must first make sure that there is none.
   */
  #lacksDeciders(namespace: NamespaceId): boolean {
    if (!this.#deps.placement.hasGlobalKeys(namespace)) return false;
    return this.#availabilityOf(namespace).some(({ conditionalWrites }) => !conditionalWrites);
  }

  /** Full disks do not count, because they keep a reserve for deletes. */
  #availabilityOf(namespace: NamespaceId): readonly Availability[] {
    return availabilityIn(this.#deps.topology, (member) => this.#isReachable(member))(namespace);
  }

  #isReachable(member: MemberId): boolean {
    return member === this.#deps.self || this.#deps.peers.reachable(member);
  }

  /** Throws unless the client can be assumed to be waiting. Called before each request. */
  #checkMayContinue(flush: Flush): void {
    const { timers, limits } = this.#deps;
    const { isAwaited, deletes } = flush.request;
    if (this.#isStopping) throw new TaskError("LOADING", "this member is stopping");
    if (!isAwaited()) throw new TaskError("TIMEOUT", "the client has closed its connection");
    // A member that was paused may not have noticed yet that its client gave up and wrote new keys elsewhere.
    if (timers.nowMs() - flush.activeMs > Math.max(limits.requestTimeoutMs, deletes.timeoutMs))
      throw new TaskError("TIMEOUT", "this member has stalled for longer than the request timeout");
    flush.activeMs = timers.nowMs();
  }

  *#scan(flush: Flush, cursor: number): Task<ScanResult> {
    this.#checkMayContinue(flush);
    const { namespace } = flush.request;
    const timeoutMs = this.#deps.limits.requestTimeoutMs;
    const request = { namespace, cursor, slotEnd: SLOTS, count: PAGE_KEYS, timeoutMs };
    const page = yield* wait<ScanResult>((resume) =>
      this.#target.scan(request, { onScanned: (_tag, result) => resume(result) }, 0),
    );
    throwUnlessOk(page);
    return page;
  }

  *#delete(flush: Flush, key: Bytes): Task {
    this.#checkMayContinue(flush);
    const { namespace, deletes } = flush.request;
    const request = { ...DELETE, ...deletes, namespace, key };
    const outcome = yield* wait<PutResult>((resume) =>
      this.#target.put(request, { onPut: (_tag, result) => resume(result) }, 0),
    );
    if (outcome.code === "OK" || !OUTCOMES[outcome.code].definite) flush.mayHaveDeleted = true;
    throwUnlessOk(outcome);
  }

  #remember(latest: LatestFlush): Task {
    this.#latest.set(latest.namespace, latest);
    const row = encode(flushesRow, [...this.#latest.values()]);
    return wait((resume) => {
      const handler = { onStored: () => resume(), onRows: () => undefined };
      this.#deps.storage.append(FLUSHES_KEY, row, "fsync", handler, 0);
    });
  }

  /** Checks all partitions before the first delete, so that a known outage leaves no half-empty namespace. */
  #quorumRefusal({ namespace, deletes: { w, fallbacks } }: FlushRequest): Outcome | null {
    const deps = this.#deps;
    const { placement } = deps;
    const isPlain = placement.traitsOf(namespace).hasPlainWrites;
    const isSloppy = isPlain && fallbacks === "allow" && w !== EACH_QUORUM;
    for (const { slot, reads } of this.#availabilityOf(namespace)) {
      if (!reads) {
        const text = shortageText(deps, namespace, slot, (id) => (this.#isReachable(id) ? 0 : Infinity));
        return { code: "QUORUM", text };
      }
      const key = recordKey(slot, namespace, EMPTY_BYTES);
      if (!exceedsMajority(deps, key, w)) continue;
      const refusal = quorumRefusal(deps, key, w, isSloppy ? placement.fallbacksOf(slot) : []);
      if (refusal !== null) return refusal;
    }
    return null;
  }
}

function throwUnlessOk({ code, text }: Outcome): void {
  if (code !== "OK") throw new TaskError(code, text === "" ? OUTCOMES[code].text : text);
}

/** The answer to the client of a flush that has failed. */
function answerTo({ mayHaveDeleted }: Flush, { code, message }: TaskError): Outcome {
  if (mayHaveDeleted)
    return {
      code: code === "TIMEOUT" ? "TIMEOUT" : "UNKNOWN",
      text: `the flush has stopped, and may have deleted only some of the keys; run it again; it stopped because: ${message}`,
    };
  // The cast is safe because a flush throws only outcome codes. The text of `INVALID` already says that
  // nothing was done.
  return {
    code: code as OutcomeCode,
    text: code === "INVALID" ? message : `${message}; no keys were deleted`,
  };
}
