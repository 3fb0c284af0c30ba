/**
 * Requests and results as a frontend sees them. A request object belongs to the frontend and must not change
 * until the answer. Keys and values are handed over: the member may keep them.
 */
import type { Bytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import type { NamespaceId } from "../../model/namespace.ts";
import type { Epoch } from "../../model/topology.ts";
import type { ValueType } from "../../model/value-type.ts";
import type { Durability } from "../../ports/storage.ts";
import type { Dot, Version } from "../../algorithms/version/dot.ts";
import type { FallbackUse } from "../../wire/messages.ts";

export interface GetRequest {
  readonly namespace: NamespaceId;
  readonly key: Bytes;
  /** Replicas that must answer: 1 .. n, `QUORUM` or `ALL`. */
  readonly r: number;
  /** Read only the record's metadata, without values: enough for EXISTS and TTL, and cheaper. */
  readonly metadataOnly: boolean;
  /** Whether and when stale replicas are repaired. Ignored if `metadataOnly` is set. */
  readonly repair: ReadRepair;
  /** A serial read ignores `r`, `metadataOnly` and `repair`. It is the default only under `strong`. */
  readonly serial?: boolean | undefined;
  readonly timeoutMs: number;
}

/**
 * When a read repairs stale replicas.
 *
 * - `none`: never.
 * - `after`: after the read is answered, if the background budget allows.
 * - `before`: the read is answered only when R replicas have its result on disk. Majority reads in this mode
 *   are monotonic: none returns older data than one that ended before it began.
 */
export type ReadRepair = "none" | "after" | "before";

export interface GetHandler {
  onGet(tag: number, result: GetResult): void;
}

export interface GetResult {
  readonly code: OutcomeCode;
  /** Specific error text. Empty if the default text of `code` in `OUTCOMES` is enough. */
  readonly text: string;
  /** True if `code` is `CORRUPT` because the record cannot be decoded, so that a retry cannot succeed. */
  readonly isUndecodable?: boolean;
  /** Number of replicas that had to answer, and the replicas that did. */
  readonly r: number;
  readonly answered: readonly MemberId[];
  /** The name of the region that served the read, if that was another one than the client's. */
  readonly servedBy?: string | undefined;
  readonly epoch: Epoch;
  /** The time used to judge expiry, in ms since 1970: the latest among the members that took part. */
  readonly nowMs: number;
  /** The newest version by dot that is a value and has not expired, or null. */
  newestLive(): Version | null;
  /** The versions, even tombstones and expired ones, newest first. Under `lww`, only the winner. */
  versions(): Version[];
  /** Context token to pass to a later write. For an absent key, the token covers no version. */
  token(): string;
}

export interface PutRequest {
  /** `expire` changes only the expiry of the live values, and takes no context. */
  readonly kind: "put" | "delete" | "expire";
  readonly namespace: NamespaceId;
  readonly key: Bytes;
  /** The value to store. Ignored unless `kind` is `put`. */
  readonly value: Bytes;
  /**
   * For `put`, the type of `value`; a string if absent. For `expire`, the type that the key must have: with
   * another one, the request ends in `WRONGTYPE`.
   */
  readonly type?: ValueType | undefined;
  /** A token of an earlier request: the write supersedes exactly what it covers. Null overwrites all. */
  readonly context: string | null;
  /** Expiry time in ms since 1970, or 0 for never. */
  readonly expiryMs: number;
  /** Replicas that must acknowledge (or fallbacks in place of some): 1 .. n, `QUORUM` or `ALL`. */
  readonly w: number;
  /** Whether fallbacks may stand in for replicas that are unreachable (sloppy quorum). */
  readonly fallbacks: FallbackUse;
  readonly durability: Durability;
  /** The time that the client still waits. At 0 the write is refused, as it could undo a later one. */
  readonly timeoutMs: number;
  /** Whether to build `PutResult.receipt`. Plain writes skip that work. */
  readonly wantReceipt: boolean;
  /**
   * Set for a delete whose `existed` the client gets as a count. In one region, Paxos then decides which of
   * several concurrent deletes has removed the value (design/writes-and-reads.md#deletes).
   */
  readonly isCounted?: boolean | undefined;
  /**
   * Set if the write is one of several that should have the same timestamp. Such a write is not ordered with
   * unanswered writes of its key. A write with a context, or of a global key, ignores the batch.
   */
  readonly batch?: WriteBatch | undefined;
}

/**
 * The puts and deletes of one command on several keys (design/writes-and-reads.md#several-keys). The frontend
 * supplies `keys` and the initial values, and the member updates the other fields.
 */
export interface WriteBatch {
  readonly keys: readonly Bytes[];
  /** Null until the first write arrives. */
  timestamp: {
    whenIssued(then: (clock: number, refusal: Pick<PutResult, "code" | "text"> | null) => void): void;
  } | null;
  /** Whether any write of the batch has been sent with its timestamp. Initially false. */
  hasWritten: boolean;
  /**
   * The deletes that found no value before `hasWritten` was set. If it is set in the end, the frontend sends
   * them again, so that they also supersede the writes of an earlier batch that are still on their way.
   */
  readonly skipped: PutRequest[];
}

export interface PutHandler {
  onPut(tag: number, result: PutResult): void;
}

export interface PutResult {
  readonly code: OutcomeCode;
  readonly text: string;
  /** For `delete` and `expire`: whether the key had a live value, and an expiry if that is removed. */
  readonly existed: boolean;
  /** For `expire`: the key's live value, or null if it had none. */
  readonly value: Bytes | null;
  /** Present on success when asked for. Null after `expire`, and after a delete that found nothing. */
  readonly receipt: Receipt | null;
}

/** Describes an acknowledged write: its identity, and which members hold it. */
export interface Receipt {
  readonly dot: Dot;
  /** The token that covers this write and what it superseded. */
  readonly token: string;
  readonly coordinator: MemberId;
  readonly w: number;
  /** Replicas that hold the write, in order of their answers. */
  readonly replicas: readonly MemberId[];
  /** Fallbacks that hold the write until the unavailable replicas return. Reads never ask them. */
  readonly fallbacks: readonly MemberId[];
  /** How many of `replicas` and `fallbacks` have the write on stable storage. */
  readonly fsynced: number;
  readonly zones: readonly string[];
  readonly regions: readonly string[];
  /** The name of the coordinator's region, if that is another one than the client's. */
  readonly servedBy?: string | undefined;
  readonly epoch: Epoch;
}

/** The state of a key at one replica, as `explain` reports it. */
export interface ReplicaView {
  readonly member: MemberId;
  /** `OK`, or why it did not answer: `TIMEOUT`, `QUORUM` (cannot be reached), `CORRUPT`. */
  readonly code: OutcomeCode;
  readonly versions: readonly Version[];
  readonly context: readonly Dot[];
  /** The replica's Paxos acceptor state for the key, or null if it did not report any. */
  readonly acceptor: AcceptorView | null;
}

/** Paxos acceptor state of a key. Ballots are formatted as `epoch.clock.member`, or `-` for none. */
export interface AcceptorView {
  readonly accepted: string;
  /**
   * True if the acceptor has accepted a value that its committed record lacks. The next conditional write or
   * serial read completes that proposal.
   */
  readonly unfinished: boolean;
}

export interface Explanation {
  readonly slot: number;
  readonly partition: number;
  /** The replicas and fallbacks in this region. */
  readonly replicas: readonly MemberId[];
  readonly fallbacks: readonly MemberId[];
  readonly epoch: Epoch;
  /** One view for each replica in each region. */
  readonly views: readonly ReplicaView[];
  /** Whether all replicas answered with the same record, apart from writes during the request. */
  readonly equal: boolean;
  /** Set if the key cannot be explained at this member. */
  readonly refusal?: { readonly code: OutcomeCode; readonly text: string };
  /** Set if a replica holds siblings of a `merge` namespace, so that reads show their join. */
  readonly merged?: true;
  /** Set if their join still has several values, because they were written with a context. */
  readonly keepsSiblings?: true;
}

export interface ExplainHandler {
  onExplained(tag: number, explanation: Explanation): void;
}

export interface CountHandler {
  /**
   * Reports the approximate number of live keys in a namespace. `code` is `QUORUM` if no replica answered for
   * some partitions: `keys` then counts only the others.
   */
  onCounted(tag: number, code: OutcomeCode, keys: number): void;
}

export interface ScanRequest {
  readonly namespace: NamespaceId;
  /** Where to start: 0, a `slotCursor`, or the cursor of an earlier result. At most `SCAN_CURSOR_MAX`. */
  readonly cursor: number;
  /** The scan stops before this slot. 16,384 scans to the end of the namespace. */
  readonly slotEnd: number;
  /** Target number of keys, at least 1. Only a hint: a result may have more or fewer. */
  readonly count: number;
  /** If set, only keys whose newest live value has this type are returned. */
  readonly type?: ValueType | undefined;
  readonly timeoutMs: number;
}

export interface ScanHandler {
  onScanned(tag: number, result: ScanResult): void;
}

export interface ScanResult {
  readonly code: OutcomeCode;
  readonly text: string;
  /**
   * Live keys according to a majority of their replicas; may be empty before the scan is over. A full scan
   * returns no key twice, and returns every key that existed throughout.
   */
  readonly keys: readonly Bytes[];
  /** Cursor for the next call, valid at any member. 0 when the scan is over. */
  readonly cursor: number;
}

export interface FlushRequest {
  readonly namespace: NamespaceId;
  /** The options of each delete. The flush as a whole has no time limit. */
  readonly deletes: Pick<PutRequest, "w" | "fallbacks" | "durability" | "timeoutMs">;
  /** Whether the client still waits for the answer. */
  readonly isAwaited: () => boolean;
}

/** The latest flush of a namespace that a member has coordinated. */
export interface FlushStatus {
  readonly namespace: string;
  /** In ms since 1970. */
  readonly startedMs: number;
  readonly state: "running" | "finished" | "stopped";
}

/**
 * Receives the answer to a flush, which then starts no further deletes. `OK`: all keys are deleted. A
 * definite code: none is. Otherwise some may be.
 */
export type FlushEnded = (code: OutcomeCode, text: string) => void;
