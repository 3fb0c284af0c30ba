/**
 * Requests and results as a frontend sees them. A request object belongs to the frontend and must not change until the
 * answer. Keys and values are handed over: the member may keep them.
 */
import type { Bytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import type { NamespaceId } from "../../model/namespace.ts";
import type { Epoch } from "../../model/topology.ts";
import type { Durability } from "../../ports/storage.ts";
import type { Dot, Version } from "../../version/dot.ts";
import type { FallbackUse } from "../../wire/messages.ts";

export interface GetRequest {
  readonly namespace: NamespaceId;
  readonly key: Bytes;
  /** Replicas that must answer: 1 .. n, `QUORUM` or `ALL`. */
  readonly r: number;
  /** Leave the values out: enough for EXISTS and TTL, and cheaper. */
  readonly headOnly: boolean;
  /** What to do for replicas that answered with less than others. Nothing, when only heads are read. */
  readonly repair: ReadRepair;
  /** In a namespace whose policy is `strong`: read as elsewhere, from `r` replicas. */
  readonly plain?: boolean;
  readonly timeoutMs: number;
}

/**
 * `none`: nothing. `after`: when the read has been answered, they are sent what they lack, if the budget allows it.
 * `before`: the read is answered when as many replicas as it asks for hold on disk what it has found. So of such reads,
 * each of a majority, none finds less than one that ended before it began.
 */
export type ReadRepair = "none" | "after" | "before";

export interface GetHandler {
  onGet(tag: number, result: GetResult): void;
}

export interface GetResult {
  readonly code: OutcomeCode;
  /** More exact words for a failure; empty when the table's say it all. */
  readonly text: string;
  /** Replicas asked for and replicas that answered. */
  readonly r: number;
  readonly answered: readonly MemberId[];
  readonly epoch: Epoch;
  /** The instant at which expiry was judged, ms since 1970: the latest of all clocks that took part. */
  readonly nowMs: number;
  /** The newest version by dot that is a value and has not expired, or null. */
  newestLive(): Version | null;
  /** All versions, tombstones and expired ones included, newest first. */
  versions(): Version[];
  /** The context token to write with; for an absent key it is the token of "I saw nothing". */
  token(): string;
}

export interface PutRequest {
  /** `expire` changes only the expiry of the live values, and takes no context. */
  readonly kind: "put" | "delete" | "expire";
  readonly namespace: NamespaceId;
  readonly key: Bytes;
  /** Of a put. */
  readonly value: Bytes;
  /** A token from a read or a write: supersede exactly what it covers. Null: overwrite what is there. */
  readonly context: string | null;
  /** Absolute, ms since 1970; 0: never. */
  readonly expiryMs: number;
  /** Replicas that must acknowledge (or fallbacks in place of some): 1 .. n, `QUORUM` or `ALL`. */
  readonly w: number;
  /** Whether fallbacks may stand in for replicas that do not answer in time. */
  readonly fallbacks: FallbackUse;
  readonly durability: Durability;
  /** What is left of the client's time. 0 or less: refused, because it could undo what its author has written since. */
  readonly timeoutMs: number;
  /** Whether the caller will read `receipt`: the plain path leaves it out. */
  readonly wantReceipt: boolean;
}

export interface PutHandler {
  onPut(tag: number, result: PutResult): void;
}

export interface PutResult {
  readonly code: OutcomeCode;
  readonly text: string;
  /** Of `delete` and `expire`: a live value was there. An `expire` to "never" counts only a value that had an expiry. */
  readonly existed: boolean;
  /** Of `expire`: the live value, if there was one. */
  readonly value: Bytes | null;
  /** Present on success when asked for. Null after `expire`, and after a delete that found nothing to remove. */
  readonly receipt: Receipt | null;
}

/** Exactly what an acknowledgement achieved. */
export interface Receipt {
  readonly dot: Dot;
  /** The token that covers this write and what it superseded. */
  readonly token: string;
  readonly coordinator: MemberId;
  readonly w: number;
  /** Replicas that hold the write, in order of their answers. */
  readonly replicas: readonly MemberId[];
  /** Members that hold it in place of replicas, until they can be reached. No read counts on them. */
  readonly fallbacks: readonly MemberId[];
  /** Of replicas and fallbacks, how many have it on stable storage. */
  readonly fsynced: number;
  readonly zones: readonly string[];
  readonly regions: readonly string[];
  readonly epoch: Epoch;
}

/** What one replica says of a key. */
export interface ReplicaView {
  readonly member: MemberId;
  /** `OK`, or why it did not answer: `TIMEOUT`, `QUORUM` (cannot be reached), `CORRUPT`. */
  readonly code: OutcomeCode;
  readonly versions: readonly Version[];
  readonly context: readonly Dot[];
  /** As an acceptor of conditional writes; null: it did not say. */
  readonly acceptor: AcceptorView | null;
}

/** Ballots are `epoch.clock.member`, `-` for none. */
export interface AcceptorView {
  readonly promised: string;
  readonly accepted: string;
  /** It has accepted what its committed record has not seen: the next conditional write or serial read finishes that. */
  readonly unfinished: boolean;
}

export interface Explanation {
  readonly slot: number;
  readonly partition: number;
  readonly replicas: readonly MemberId[];
  readonly fallbacks: readonly MemberId[];
  /** The first replica that can be reached, which proposes conditional writes unless it is slow; 0: none. */
  readonly coordinator: MemberId;
  readonly epoch: Epoch;
  readonly views: readonly ReplicaView[];
  /** Whether all replicas answered with the same record. */
  readonly equal: boolean;
}

export interface ExplainHandler {
  onExplained(tag: number, explanation: Explanation): void;
}

export interface CountHandler {
  /**
   * About how many keys with a live value a namespace has. `code` is `QUORUM` when some partitions have no replica that
   * answers: then `keys` are those of the others.
   */
  onCounted(tag: number, code: OutcomeCode, keys: number): void;
}

export interface ScanRequest {
  readonly namespace: NamespaceId;
  /** 0, `slotCursor` of a slot, or what an earlier answer said; at most `SCAN_CURSOR_MAX`. */
  readonly cursor: number;
  /** The scan is over where this slot begins; 16,384: at the end of the namespace. */
  readonly slotEnd: number;
  /** Keys after which an answer ends, at least 1: a hint, answers may have more or fewer. */
  readonly count: number;
  readonly timeoutMs: number;
}

export interface ScanHandler {
  onScanned(tag: number, result: ScanResult): void;
}

export interface ScanResult {
  readonly code: OutcomeCode;
  readonly text: string;
  /**
   * Live keys as a majority of their replicas knows them. Answers from cursor to cursor name no key twice, and each key
   * that was there all the while once; none may be in one answer.
   */
  readonly keys: readonly Bytes[];
  /** Where to go on, at any member; 0: the scan is over. */
  readonly cursor: number;
}
