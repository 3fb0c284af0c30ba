/**
 * What members say to each other. A frame's payload is a sequence of messages, each `length u32` (of what follows),
 * `type u8`, body; the bodies stand with their encoders. Big-endian throughout; clocks and instants are u64 that
 * must be safe integers.
 *
 * Receivers get one method per message with plain arguments, since an object per message would keep the collector
 * busy. Byte arguments are views into the frame, **valid only during the call**: copy them to keep them.
 */
import type { Bytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { MemberId } from "../model/member.ts";
import type { NamespaceId } from "../model/namespace.ts";
import type { Durability } from "../ports/storage.ts";
import type { Ballot } from "../paxos/ballot.ts";
import type { Proposal } from "../paxos/acceptor.ts";
import type { Lane } from "../ports/transport.ts";
import type { Asking, ConditionalOutcome, ForwardedConditional } from "./conditional.ts";
import type { RemoteReceipt } from "./receipt.ts";

/** The protocol versions this release speaks, oldest and newest. */
export const PROTOCOL_MIN = 3;
export const PROTOCOL_MAX = 3;

/** Numbers of message types; never reused. Those from `FIRST_DATA_TYPE` need a link that is up. */
export const HELLO = 1;
export const TOPOLOGY = 2;
export const REFUSE = 3;
export const PING = 4;
export const PONG = 5;
export const LEAVE = 6;
export const LEAVE_REPLY = 7;
export const ADDRESSES = 8;
export const FIRST_DATA_TYPE = 16;
export const REPLICATE = 16;
export const REPLICATED = 17;
export const READ = 18;
export const READ_REPLY = 19;
export const WRITE = 20;
export const WRITTEN = 21;
export const COUNT = 22;
export const COUNTED = 23;
export const SCAN = 24;
export const SCANNED = 25;
export const PROBE = 26;
export const PROBED = 27;
export const CONFLICTS = 32;
export const CONFLICTS_PAGE = 33;
export const TREE = 40;
export const TREE_REPLY = 41;
export const HINT = 48;
export const KEEP = 49;
export const PREPARE = 56;
export const PREPARED = 57;
export const ACCEPT = 58;
export const ACCEPTED = 59;
export const CONDITIONAL = 60;
export const CONDITIONAL_DONE = 61;

/** `length u32`, `type u8`. */
export const MESSAGE_HEADER_BYTES = 5;

export const TOPOLOGY_TEXT_BYTES_MAX = 4 * 1024 * 1024;
export const REFUSE_CODE_BYTES_MAX = 64;
export const REFUSE_TEXT_BYTES_MAX = 4 * 1024;
export const CLUSTER_BYTES_MAX = 64;
export const DIGEST_BYTES = 16;

/** Bits of WRITE that the receiver is told as they are. */
export const WRITE_DELETE = 1;
export const WRITE_FSYNC = 2;
export const WRITE_WANT_RECEIPT = 4;
export const WRITE_FALLBACKS = 32;

/** A bit of ACCEPT: all other acceptors have promised, so a corrupt one may accept. */
export const ACCEPT_REPAIRS = 1;

/** The target of a HINT that is for all replicas of the receiver's region, and of a KEEP that is for all other regions. */
export const ANY_REPLICA: MemberId = 0;

/** A member remembers so many; what it acknowledged from an older directory is recovered once more. */
export const FORMER_DIRECTORIES_MAX = 32;

/** Of one member: its id, a version, and three hosts with ports. */
export const ADDRESSES_BYTES_MAX = 1024;

/** The first thing either side says on a link. */
export interface Hello {
  readonly protocolMin: number;
  readonly protocolMax: number;
  readonly cluster: string;
  /** Tells clusters of the same name apart; 0: the sender's directory is empty, and belongs to none yet. */
  readonly clusterId: number;
  readonly member: MemberId;
  readonly lane: Lane;
  readonly epoch: number;
  /** The topology's, 16 bytes. */
  readonly digest: Bytes;
  /** Drawn by chance when the sender's process started: no other process shares it. */
  readonly session: number;
  /** The highest clock that the sender knows the receiver to have minted; 0: none. */
  readonly heard: number;
  /** Of the sender's data directory; never 0. */
  readonly directoryId: number;
  /** Ids of directories whose data the sender has recovered, at most `FORMER_DIRECTORIES_MAX`. */
  readonly formerDirectoryIds: readonly number[];
  /** The directory id of the directory that the sender knows the receiver by; 0: none. */
  readonly known: number;
  /** The highest journal round that a process of the receiver told the sender of, and that process's session; 0: none. */
  readonly heardRound: number;
  readonly heardSession: number;
  /** The sender may have forgotten what it acknowledged, and counts towards no quorum. */
  readonly isRecovering: boolean;
  /** Where the sender can be reached, as `AddressBook` writes it; at most `ADDRESSES_BYTES_MAX`. */
  readonly addresses: Bytes;
}

/** Whether fallbacks may stand in for replicas that do not answer in time. */
export type FallbackUse = "allow" | "deny";

/** A client's write on its way to the coordinator; what the fields mean stands at `PutRequest`. */
export interface ForwardedWrite {
  readonly kind: "put" | "delete";
  readonly namespace: NamespaceId;
  readonly key: Bytes;
  readonly value: Bytes;
  readonly context: string | null;
  readonly expiryMs: number;
  readonly w: number;
  readonly durability: Durability;
  readonly fallbacks: FallbackUse;
  readonly wantReceipt: boolean;
}

/** A place in all members' conflict ledgers, by instant, member and number. A page begins with the newest below it. */
export interface ConflictCursor {
  readonly instant: number;
  readonly member: MemberId;
  readonly number: number;
}

/** What is asked of a conflict ledger. */
export interface ConflictQuery {
  /** 0: all. */
  readonly namespace: NamespaceId;
  /** Null: all keys. */
  readonly key: Bytes | null;
  /** At most so many entries. */
  readonly count: number;
  /** Null: from the newest on. */
  readonly below: ConflictCursor | null;
}

/** An entry, as it is on the disk of the member that made it. */
export interface ConflictRow {
  readonly number: number;
  readonly row: Bytes;
}

/** What an acceptor knows of a key. Bytes are lent. */
export interface PreparedReply {
  /** What was promised before; a CONFLICT: what stands in the way. */
  readonly promised: Ballot;
  readonly accepted: Ballot;
  /** Of what is accepted; empty in the answer to a look. */
  readonly outcomes: Bytes;
  /** What is accepted; empty: nothing, or what is committed has seen it. */
  readonly unfinished: Bytes;
  /** What is committed has the head that the proposer named. */
  readonly same: boolean;
  /** Unless `same`; empty: the key has no record. */
  readonly committed: Bytes;
}

/** Requests and replies between members. `id` is the requester's, returned in the reply. */
export interface MessageHandler {
  /**
   * Merge this record. `deadline`: a clock (HLC) after which the client has given up. `overwrite`: the writer had not
   * read, so name in the reply what the record does not cover.
   */
  onReplicate(
    peer: MemberId,
    id: number,
    deadline: number,
    fsync: boolean,
    overwrite: boolean,
    storageKey: Bytes,
    record: Bytes,
  ): void;
  /**
   * Keep this record in place of `target`, a replica of its key; or, when that is the receiver, what it has missed.
   * Answered as `onReplicate` is. `ANY_REPLICA`: another region has written it; the receiver passes it on to the other
   * replicas of its own. Then `overwrite` says that a client waits for it, and `fsync` that the region has not been without
   * it for long; in the answer `fsynced` says that a majority of them has it on disk, and not only the receiver.
   */
  onHint(
    peer: MemberId,
    id: number,
    deadline: number,
    fsync: boolean,
    overwrite: boolean,
    target: MemberId,
    storageKey: Bytes,
    record: Bytes,
  ): void;
  /** `isSibling` and `claims`, a table of context entries, answer an overwrite: see `Uncovered`. */
  onReplicated(
    peer: MemberId,
    id: number,
    code: OutcomeCode,
    fsynced: boolean,
    isSibling: boolean,
    claims: Bytes,
  ): void;
  /**
   * The receiver has acknowledged a write of this key to a coordinator that keeps no copy. It is to keep a hint for `target`, or to
   * owe the key to all other regions (`ANY_REPLICA`). Unless `id` is 0, it answers with WRITTEN when those have it.
   */
  onKeep(peer: MemberId, id: number, deadline: number, target: MemberId, storageKey: Bytes): void;
  /** `frame`: a number that grows from probe to probe, returned in the answer. See `Probes`. */
  onProbe(peer: MemberId, frame: number): void;
  onProbed(peer: MemberId, frame: number, counts: boolean, ceiling: number): void;
  /** `latest`: also what is not committed yet, for a replica that replaces a corrupt record and commits it itself. */
  onRead(
    peer: MemberId,
    id: number,
    deadline: number,
    headOnly: boolean,
    latest: boolean,
    storageKey: Bytes,
  ): void;
  /**
   * `bytes`: a record, or its head if `headOnly`; empty where the key is absent. With CORRUPT: which finding of corruption
   * it is (`corruption-bytes.ts`). OVERLOADED: there was no room for the answer, ask again.
   */
  onReadReply(peer: MemberId, id: number, code: OutcomeCode, headOnly: boolean, bytes: Bytes): void;
  /** `flags`: WRITE_*. `w`: as in a `PutRequest`. `token` null: no context, overwrite. */
  onWrite(
    peer: MemberId,
    id: number,
    deadline: number,
    flags: number,
    namespace: NamespaceId,
    w: number,
    expiryMs: number,
    key: Bytes,
    value: Bytes,
    token: string | null,
  ): void;
  onWritten(
    peer: MemberId,
    id: number,
    code: OutcomeCode,
    existed: boolean,
    text: string,
    receipt: RemoteReceipt | null,
  ): void;
  onCount(
    peer: MemberId,
    id: number,
    deadline: number,
    namespace: NamespaceId,
    partitions: readonly number[],
  ): void;
  onCounted(peer: MemberId, id: number, code: OutcomeCode, keys: number): void;
  /** Read one page of a namespace's records: storage keys from `from` to where slot `slotEnd` begins, `rows` at most. */
  onScan(
    peer: MemberId,
    id: number,
    deadline: number,
    namespace: NamespaceId,
    rows: number,
    slotEnd: number,
    from: Bytes,
  ): void;
  /** `next`: the storage key at which the next page begins; empty: the range is done. `rows`: see `scan-rows.ts`. */
  onScanned(peer: MemberId, id: number, code: OutcomeCode, next: Bytes, rows: Bytes): void;
  /** `query.key` is lent. */
  onConflicts(peer: MemberId, id: number, deadline: number, query: ConflictQuery): void;
  /**
   * The newest first; bytes are lent. `through`: all of the peer's entries down to this place have been looked at;
   * null: all there are. Not OK: there is no page, and no room to make or send one.
   */
  onConflictsPage(
    peer: MemberId,
    id: number,
    code: OutcomeCode,
    rows: readonly ConflictRow[],
    through: ConflictCursor | null,
  ): void;
  /** Asks for sums of a peer's trees, or for what is in a leaf: see `tree-parts.ts`. `from` is lent. */
  onTree(
    peer: MemberId,
    id: number,
    deadline: number,
    level: number,
    ids: readonly number[],
    from: Bytes,
  ): void;
  /** `next`: where the next page of a leaf begins; empty: it is whole. `bytes` by level, lent. */
  onTreeReply(peer: MemberId, id: number, code: OutcomeCode, next: Bytes, bytes: Bytes): void;
  /**
   * Promise to refuse lower ballots, and say what is accepted and committed. `NO_BALLOT`: only say so. `head`: of the
   * record that the proposer knows; empty: it knows of none.
   */
  onPrepare(
    peer: MemberId,
    id: number,
    deadline: number,
    ballot: Ballot,
    storageKey: Bytes,
    head: Bytes,
  ): void;
  /** CONFLICT: a higher ballot was promised. */
  onPrepared(peer: MemberId, id: number, code: OutcomeCode, reply: PreparedReply): void;
  /** `flags`: ACCEPT_*. Bytes of the proposal are lent. */
  onAccept(
    peer: MemberId,
    id: number,
    deadline: number,
    flags: number,
    storageKey: Bytes,
    proposal: Proposal,
  ): void;
  /** CONFLICT: a higher ballot was promised, `promised`. */
  onAccepted(peer: MemberId, id: number, code: OutcomeCode, promised: Ballot): void;
  /** Bytes are lent. */
  onConditional(
    peer: MemberId,
    id: number,
    deadline: number,
    request: ForwardedConditional,
    asking: Asking,
  ): void;
  onConditionalDone(peer: MemberId, id: number, outcome: ConditionalOutcome): void;
}
