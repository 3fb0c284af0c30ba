/**
 * One anti-entropy exchange of some partitions with one peer. It compares Merkle trees from the root down:
 * partitions, slots, and nodes as deep as both trees go. The records of the leaves that differ are then made
 * equal (`range-sync.ts`). Equal trees cost one call, and differences cost in proportion to their number. The
 * descent is depth-first and waits for the repairs, so its memory does not depend on how much differs.
 *
 * In a recovery or a move, slots of which this member has little are first streamed (`repair/streaming`), and
 * then compared again.
 *
 * A partition is *in sync*, or verified, when each of its keys was equal or was made equal at some moment
 * since the exchange began (design/repair.md#verification). Concurrent writes do not prevent that. Each
 * partition is reported as soon as it is in sync.
 */
import { assert } from "../../base/assert.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { Timer } from "../../base/timer-wheel.ts";
import type { CallFormat } from "../../replication/calls/call.ts";
import type { Timers } from "../../control/timers.ts";
import { type TreeDigest, isZero, nodesAt, sameDigest } from "../hashtree/tree-digests.ts";
import type { MemberId } from "../../model/member.ts";
import { slotsOfPartition } from "../../algorithms/ring/placement.ts";
import { regionOf } from "../../algorithms/ring/regions.ts";
import type { KeySpace } from "../../storage/keyspace.ts";
import { RangeQueue, type SlotRecords } from "./range-queue.ts";
import { type ExchangeCounts, RangeSync, type RangeSyncHost, type RangeSyncDeps } from "./range-sync.ts";
import {
  type ExchangePurpose,
  type SharedScope,
  shareOf,
  sharedPosition,
  workClassOf,
} from "./shared-partitions.ts";
import {
  NODES_MAX,
  NODE_BYTES,
  SLOT_BYTES,
  DIGESTS_MAX,
  type TreeNode,
  childDigests,
  partitionDigest,
  partitionDigests,
  slotDigests,
  digestsOfChildren,
  treeOf,
} from "./digest-calls.ts";
import type { SlotTree } from "../hashtree/slot-tree.ts";

export interface ExchangeDeps extends RangeSyncDeps {
  readonly timers: Timers;
  readonly streaming: Streaming;
}

/** A slot that differs, with the number of the peer's records. */
export interface DifferingSlot extends SlotRecords {
  readonly slot: number;
  readonly share: SharedScope;
}

/** Copies slots faster than an exchange does. Streaming may leave out any record, and proves nothing. */
export interface Streaming {
  /** Returns the slots that are worth streaming. */
  select<Slot extends DifferingSlot>(exchange: RangeSyncHost, slots: readonly Slot[]): readonly Slot[];
  /** `ended` runs once, after this has returned, when all records that were streamed are durable. */
  stream(exchange: RangeSyncHost, slots: readonly DifferingSlot[], ended: () => void): void;
}

export interface PlannedExchange {
  readonly peer: MemberId;
  readonly partitions: readonly number[];
  readonly purpose: ExchangePurpose;
}

export interface ExchangeHandler {
  onInSync(partitions: readonly number[]): void;
  /** Called once. `code` is `OK`, or the last failure. */
  onEnded(code: OutcomeCode): void;
}

/** A node that differs, and whose children are yet to be compared. */
interface Suspect extends TreeNode, SlotRecords {
  readonly share: SharedScope;
  /** The lesser depth of the slot's two trees. */
  readonly depth: number;
  /** For a recheck: a bit for each leaf that has differed every time, and when to compare again. */
  readonly again?: { readonly leaves: number; readonly atMs: number };
  /** How many more times the differing leaves are compared before they are read. */
  readonly rechecksLeft: number;
}

/** Ranges in progress at once. Each page waits for two disks and the network, longer between regions. */
const RANGES_NEAR = 6;
const RANGES_FAR = 16;
/** Batches of slots that are streamed at a time: one waits for its turn, one loads, and one is flushed. */
const STREAMS_MAX = 3;
/** The descent pauses while this many ranges, or rechecks, are waiting. */
const RANGES_WAITING_MAX = 64;
const RECHECKS_WAITING_MAX = 2_048;
/** One call adds up at most this many leaf digests, which bounds how long it blocks the event loop. */
const LEAVES_OF_CALL = 1 << 18;
/** Calls are repeated after a timeout or overload. This many failures in a row end the exchange. */
const FAILURES_MAX = 3;

export class Exchange extends Timer implements RangeSyncHost {
  readonly peer: MemberId;
  readonly purpose: ExchangePurpose;
  readonly counts: ExchangeCounts;
  readonly #deps: ExchangeDeps;
  readonly #handler: ExchangeHandler;
  readonly #partitionCount: number;
  /** The unfinished partitions, each with the number of its slots, nodes and ranges still to be done. */
  readonly #open = new Map<number, { readonly share: SharedScope; work: number; hasFailed: boolean }>();
  readonly #partitions: SharedScope[];
  readonly #slots: { readonly slot: number; readonly share: SharedScope }[] = [];
  /** Batches of slots whose streams have ended, and that are to be compared again. */
  readonly #streamed: (readonly DifferingSlot[])[] = [];
  readonly #suspects: Suspect[] = [];
  readonly #rechecks: Suspect[] = [];
  readonly #ranges: RangeQueue;
  #inSync: number[] = [];
  #isAsking = false;
  /** The size of a page that the link allowed at the last call for digests. */
  #pageBytes = Infinity;
  #syncing = 0;
  #streams = 0;
  #failures = 0;
  #code: OutcomeCode = "OK";
  #state: "idle" | "advancing" | "ended" = "idle";

  constructor(
    deps: ExchangeDeps,
    planned: PlannedExchange,
    counts: ExchangeCounts,
    handler: ExchangeHandler,
  ) {
    super();
    this.peer = planned.peer;
    this.purpose = planned.purpose;
    this.counts = counts;
    this.#deps = deps;
    this.#handler = handler;
    this.#partitionCount = deps.topology.preferenceLists.length;
    this.#partitions = planned.partitions.map((partition) => shareOf(deps, partition, this.peer));
    for (const share of this.#partitions)
      this.#open.set(share.partition, { share, work: 1, hasFailed: false });
    this.#ranges = new RangeQueue((slot) => deps.hashTrees.trees.of(slot).records);
  }

  start(): void {
    this.#advance();
  }

  override onTimer(): void {
    this.#advance();
  }

  isWanted({ partition, position, ranks }: SharedScope): boolean {
    const { topology, self, handedOver, hashTrees } = this.#deps;
    // A split changes the slots of a partition, and a new position or regions the shared namespaces.
    return (
      this.#open.has(partition) &&
      this.#partitionCount === topology.preferenceLists.length &&
      position === sharedPosition(topology, partition, self, this.peer) &&
      !handedOver.has(partition) &&
      ranks.join() === hashTrees.trees.ranks.shared(position, regionOf(topology, this.peer)).join()
    );
  }

  onRecordFailed({ partition }: SharedScope, code: OutcomeCode = this.#code): void {
    const open = this.#open.get(partition);
    if (open !== undefined) open.hasFailed = true;
    this.#code = code;
  }

  /** Starts all work that may start, and ends the exchange when none is left. Work may finish at once. */
  #advance(): void {
    if (this.#state !== "idle") return;
    const { topology, timers, isCatchingUp } = this.#deps;
    const workers = regionOf(topology, this.peer) === topology.region ? RANGES_NEAR : RANGES_FAR;
    if (this.purpose === "routine" && isCatchingUp(this.peer)) this.#giveUp("LOADING");
    this.#state = "advancing";
    while (
      this.#open.size > 0 &&
      ((this.#syncing < workers && this.#syncNext()) || (!this.#isAsking && this.#askNext()))
    );
    this.#state = "idle";
    if (this.#inSync.length > 0) this.#handler.onInSync(this.#inSync.splice(0));
    if (this.#isAsking || this.#syncing > 0 || this.#streams > 0) return;
    if (this.#open.size > 0)
      assert(this.scheduled, "an unfinished exchange always has a pending call or timer");
    else {
      this.#state = "ended";
      timers.cancel(this);
      this.#handler.onEnded(this.#code);
    }
  }

  /** Starts the next call for digests, deepest first. Returns false if there is none now. */
  #askNext(): boolean {
    const { timers } = this.#deps;
    if (this.#ranges.length >= RANGES_WAITING_MAX) return false;
    const nowMs = timers.nowMs();
    const [recheck] = this.#rechecks;
    const slotsMax = Math.min(DIGESTS_MAX, Math.ceil(this.#pageBytes / SLOT_BYTES));
    const waitsUntilMs = recheck?.again?.atMs ?? Infinity;
    if (waitsUntilMs <= nowMs) this.#compareNodes(this.#takeNodes(this.#rechecks, nowMs));
    else if (this.#rechecks.length >= RECHECKS_WAITING_MAX) return this.#waitUntil(waitsUntilMs);
    else if (this.#suspects.length > 0) this.#compareNodes(this.#takeNodes(this.#suspects, nowMs));
    else if (this.#streamed.length > 0) this.#compareSlots(this.#streamed.shift() ?? [], true);
    else if (this.#streams >= STREAMS_MAX) return this.#waitUntil(waitsUntilMs);
    else if (this.#slots.length > 0) this.#compareSlots(this.#slots.splice(0, slotsMax));
    else if (this.#partitions.length > 0) this.#comparePartitions(this.#partitions.splice(0, DIGESTS_MAX));
    else return this.#waitUntil(waitsUntilMs);
    return true;
  }

  #waitUntil(atMs: number): false {
    if (atMs < Infinity) this.#deps.timers.at(this, atMs);
    return false;
  }

  #takeNodes(from: Suspect[], nowMs: number): Suspect[] {
    const countMax = Math.min(NODES_MAX, this.#pageBytes / NODE_BYTES);
    let count = 0;
    let leaves = 0;
    for (const { depth, level, again } of from) {
      if (count >= countMax || leaves >= LEAVES_OF_CALL || (again?.atMs ?? 0) > nowMs) break;
      count++;
      leaves += nodesAt(depth) / nodesAt(level);
    }
    return from.splice(0, count);
  }

  #comparePartitions(shares: readonly SharedScope[]): void {
    const partitionCount = this.#partitionCount;
    const request = {
      purpose: this.purpose,
      partitionCount,
      partitions: shares.map(({ partition }) => partition),
    };
    this.#ask(partitionDigests, request, ({ digests }) => {
      for (const [i, share] of shares.entries()) {
        if (this.#differs(share, partitionDigest(this.#deps, share), digests[i])) {
          const { first, last } = slotsOfPartition(share.partition, partitionCount);
          for (let slot = first; slot <= last; slot++) this.#slots.push({ slot, share });
          this.#count(share, last - first + 1);
        }
        this.#count(share, -1);
      }
    });
  }

  #compareSlots(slots: readonly Pick<DifferingSlot, "slot" | "share">[], wereStreamed = false): void {
    const { topology, hashTrees, streaming } = this.#deps;
    this.#ask(slotDigests, { purpose: this.purpose, slots: slots.map(({ slot }) => slot) }, ({ digests }) => {
      const differing: (DifferingSlot & { readonly root: Suspect; readonly isOneSided: boolean })[] = [];
      for (const [i, { slot, share }] of slots.entries()) {
        const [tree, theirs = null] = [treeOf(this.#deps, slot, share), digests[i]];
        const own = tree?.nodeDigest(share.ranks) ?? null;
        if (this.#differs(share, own, theirs?.digest) && tree !== null && own !== null && theirs !== null) {
          if (2 * tree.records < theirs.records) hashTrees.expect(slot, theirs.depth);
          const depth = Math.min(tree.depth, theirs.depth);
          const records = Math.max(tree.records, theirs.records);
          const rechecksLeft = share.region === topology.region ? rechecksOf(tree, theirs) : 0;
          const namespaces = [...new Set([...tree.counts.namespaces(), ...theirs.namespaces])]
            .filter((namespace) => share.has(namespace))
            .sort((a, b) => a - b);
          const root = { slot, level: 0, index: 0, share, depth, records, namespaces, rechecksLeft };
          differing.push({
            slot,
            share,
            records: theirs.records,
            namespaces,
            root,
            isOneSided: isZero(own) || isZero(theirs.digest),
          });
        } else this.#count(share, -1);
      }
      const streamed = new Set(wereStreamed ? [] : streaming.select(this, differing));
      for (const { root, isOneSided } of differing.filter((each) => !streamed.has(each))) {
        this.#descend(root, isOneSided, this.#suspects);
        this.#count(root.share, -1);
      }
      if (streamed.size === 0) return;
      this.#streams++;
      streaming.stream(this, [...streamed], () => {
        this.#streams--;
        this.#streamed.push([...streamed]);
        this.#advance();
      });
    });
  }

  #compareNodes(suspects: readonly Suspect[]): void {
    const nodes = suspects.map(({ slot, level, index }) => ({ slot, level, index }));
    this.#ask(childDigests, { purpose: this.purpose, nodes }, ({ digests }) => {
      const deeper: Suspect[] = [];
      for (const [i, suspect] of suspects.entries()) {
        const [own, theirs = null] = [digestsOfChildren(this.#deps, suspect, suspect.share), digests[i]];
        if (own === null || theirs === null) this.onRecordFailed(suspect.share);
        // The node has no children at one member: that tree has become shallower since its slot was compared.
        else if (own.length === 0 || own.length !== theirs.length) this.#descend(suspect, true, deeper);
        else this.#compareChildren(suspect, own, theirs, deeper);
        this.#count(suspect.share, -1);
      }
      this.#suspects.unshift(...deeper);
    });
  }

  #compareChildren(
    { again, ...parent }: Suspect,
    own: readonly TreeDigest[],
    theirs: readonly TreeDigest[],
    deeper: Suspect[],
  ): void {
    const level = parent.level + 1;
    const differing = own.flatMap((digest, child) => {
      const other = theirs[child] ?? digest;
      const isEqual =
        sameDigest(digest, other) || (again !== undefined && (again.leaves & (1 << child)) === 0);
      return isEqual ? [] : [{ child, isOneSided: isZero(digest) || isZero(other) }];
    });
    const atMs = this.#deps.timers.nowMs() + RECHECK_MS;
    const mayWait = parent.rechecksLeft > 0 || (again === undefined && differing.length <= own.length / 2);
    if (level === parent.depth && differing.length > 0 && mayWait) {
      const leaves = differing.reduce((bits, { child }) => bits | (1 << child), 0);
      this.#rechecks.push({ ...parent, rechecksLeft: parent.rechecksLeft - 1, again: { leaves, atMs } });
      this.#count(parent.share, 1);
      return;
    }
    for (const { child, isOneSided } of differing)
      this.#descend({ ...parent, level, index: parent.index * own.length + child }, isOneSided, deeper);
  }

  /** Queues a node that differs. For a leaf, or one that is empty on a side, its records come next. */
  #descend(node: Suspect, isWhole: boolean, deeper: Suspect[]): void {
    const isLeaf = isWhole || node.level >= node.depth;
    if (!isLeaf) deeper.push(node);
    if (!isLeaf || this.#ranges.add(node.share.partition, node, node)) this.#count(node.share, 1);
  }

  /** Whether two digests are known to differ. If either is unknown, the partition stays unverified. */
  #differs(share: SharedScope, own: TreeDigest | null, theirs: TreeDigest | null = null): boolean {
    if (own !== null && theirs !== null) return !sameDigest(own, theirs);
    this.onRecordFailed(share);
    return false;
  }

  #ask<Request, Reply>(
    call: CallFormat<Request, Reply>,
    request: Request,
    compare: (reply: Reply) => void,
  ): void {
    const { calls, budget } = this.#deps;
    const workClass = workClassOf(this.purpose);
    const requestOf = (bytesMax: number): Request => {
      this.#pageBytes = bytesMax;
      return request;
    };
    const onGranted = (): void =>
      calls.callForPage(this.peer, call, requestOf, ({ code, reply, bytes }) => {
        this.counts.bytes += bytes;
        budget.charge(workClass, bytes);
        this.#isAsking = false;
        if (this.#mayRepeat(code)) this.#ask(call, request, compare);
        else if (reply === null) this.#giveUp(code);
        else compare(reply);
        this.#advance();
      });
    this.#isAsking = true;
    budget.request(workClass, { onGranted });
  }

  /** Starts on the next piece of a range. Returns false if none is queued. */
  #syncNext(): boolean {
    const piece = this.#ranges.take();
    const share = this.#open.get(piece?.partition ?? -1)?.share;
    if (piece === null || share === undefined) return piece !== null;
    if (!piece.isLast) this.#count(share, 1);
    this.#sync(share, piece);
    return true;
  }

  #sync(share: SharedScope, range: KeySpace): void {
    this.#syncing++;
    new RangeSync(this.#deps, this, share, range, (code, from) => {
      this.#syncing--;
      if (code === "EPOCH") this.#open.delete(share.partition);
      else if (this.#mayRepeat(code)) this.#sync(share, { from, to: range.to });
      else if (code === "OK") this.#count(share, -1);
      else if (code === "CORRUPT" || code === "INVALID") {
        this.onRecordFailed(share, code);
        this.#count(share, -1);
      } else this.#giveUp(code);
      this.#advance();
    }).start();
  }

  #mayRepeat(code: OutcomeCode): boolean {
    if (code === "OK") this.#failures = 0;
    return (
      (code === "TIMEOUT" || code === "OVERLOADED") && this.#open.size > 0 && ++this.#failures < FAILURES_MAX
    );
  }

  /** Leaves all unfinished partitions unverified. The exchange ends after the calls in flight. */
  #giveUp(code: OutcomeCode): void {
    if (this.#open.size > 0) this.#code = code;
    this.#open.clear();
  }

  /** Counts work that was added to a partition or has been done. Without any left, it is finished. */
  #count(share: SharedScope, more: number): void {
    const open = this.#open.get(share.partition);
    if (open === undefined) return;
    open.work += more;
    assert(open.work >= 0, "each unit of work in an exchange completes exactly once");
    if (open.work > 0) return;
    if (!open.hasFailed && this.isWanted(share)) this.#inSync.push(share.partition);
    this.#open.delete(share.partition);
  }
}

/** The shortest time between two comparisons of a leaf. */
const RECHECK_MS = 30;
const KEYS_PER_RECHECK = 15;
const RECHECKS_MAX = 64;

type SlotSize = Pick<SlotTree, "records" | "depth">;

/**
 * A write in flight looks like a difference, so an exchange compares differing leaves again before it reads
 * them. A leaf has to be equal only once, and comparing costs 16 bytes, whereas reading costs up to thousands
 * of rows at both members (design/repair.md#anti-entropy).
 *
 * Returns how often to compare the leaves of a slot again, or 0 if one member lacks far more records than
 * writes in flight can explain. This is a count, because a throttled exchange would make hardly any
 * comparison in a fixed time.
 */
function rechecksOf(own: SlotSize, theirs: SlotSize): number {
  const fewer = Math.min(own.records, theirs.records);
  const more = Math.max(own.records, theirs.records);
  const leafKeys = fewer / nodesAt(Math.min(own.depth, theirs.depth));
  return 2 * fewer < more ? 0 : Math.min(RECHECKS_MAX, Math.floor(leafKeys / KEYS_PER_RECHECK));
}
