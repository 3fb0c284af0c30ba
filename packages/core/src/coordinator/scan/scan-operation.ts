/**
 * Serves one SCAN call. Each round asks a majority of the replicas of some partitions for a page, and
 * advances only as far as all pages reach. When a round exhausts its partitions, the next takes twice as
 * many, and the number of rounds is limited, so a call ends soon on any data. A lost or slow replica is
 * replaced. If there is no replacement, the call returns the keys found so far, or fails.
 *
 * A `strong` namespace is scanned in its deciding regions, because the local replicas may lack acknowledged
 * writes (design/writes-and-reads.md#scans).
 */
import { assert } from "../../base/assert.ts";
import { type Bytes, compareBytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { needsJoin } from "../../algorithms/merge/join.ts";
import type { MemberId } from "../../model/member.ts";
import type { Electorate } from "../../model/topology.ts";
import { QUORUM } from "../../algorithms/quorum/needed.ts";
import { isReadAcrossRegions, regionOf } from "../../algorithms/ring/regions.ts";
import { WATCH_AFTER_MS } from "../../replication/replica/probes.ts";
import { bucketStart, keyOfRecordKey, slotOfRecordKey } from "../../storage/keyspace.ts";
import { type Version, typeOf } from "../../algorithms/version/dot.ts";
import { liveWinnerOf } from "../../algorithms/version/last-writer.ts";
import { hasLive, newestLive } from "../../algorithms/version/record.ts";
import type { ScanRow } from "../../wire/scan-rows.ts";
import { GetOperation } from "../read/get-operation.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import type { GetRequest, GetResult, GetHandler, ScanRequest, ScanHandler } from "../request/request.ts";
import { ScanCollector } from "./scan-collector.ts";
import {
  bucketOf,
  hashOfBucket,
  positionOfCursor,
  slotBucket,
  slotCursor,
  slotOfBucket,
} from "./scan-cursor.ts";
import { type ScannedKey, corruptText, mergeScanned, needsRead } from "./scan-merge.ts";
import { type ScanPlan, planScan, shortageText } from "./scan-plan.ts";
import type { NamespaceId } from "../../model/namespace.ts";
import { PagedOperation } from "./paged-operation.ts";

/** Rows requested beyond the count, because a page's last bucket may be incomplete and so unusable. */
const SPARE_ROWS = 16;
/** Most rows that a round asks a replica for. Reading or merging them takes about a millisecond. */
const ROUND_ROWS_MAX = 128;
/** Approximate limit on a result's key bytes, because the frontend matches them all without a pause. */
const KEY_BYTES_MAX = 64 * 1024;
/**
 * A round is sparse if it read at least `SPARSE_ROWS_MIN` keys (or a full page), and at most one in
 * `SPARSE_RATIO` was live. The next round then tries to skip ahead.
 */
const SPARSE_ROWS_MIN = 16;
const SPARSE_RATIO = 16;
/**
 * Maximum slots that one skip-ahead round (a round that skips deleted keys) covers. Checking all slots would
 * block other requests for milliseconds.
 */
const SKIPPED_SLOTS_MAX = 2_048;
/** Rows to request after a stretch of deleted keys. They are few, because more may be deleted. */
const ROWS_AFTER_GAP = 64;
/**
 * A replica may answer probes yet send no page, for example when its disk hangs. A page counts as late after
 * `readHedgeMs` for every `HEDGE_KEYS` keys requested, with that factor clamped to the bounds below.
 */
const HEDGE_KEYS = 128;
const HEDGE_FACTOR_MIN = 0.5;
const HEDGE_FACTOR_MAX = 8;
/**
 * The number of keys that are read concurrently when their metadata does not show whether they exist. After a
 * long network partition, this may apply to all keys.
 */
const READS_AT_ONCE = 32;
/** If each round costs a round trip to another region, rounds grow by this factor instead of doubling. */
const REMOTE_GROWTH = 8;

/** Reads a key as a client would, and so in whichever regions serve it. */
type ClientRead = (request: GetRequest, handler: GetHandler, tag: number) => void;

export class ScanOperation extends PagedOperation implements GetHandler {
  readonly #request: ScanRequest;
  readonly #clientRead: ClientRead;
  /** Whether the current round asks other regions, and the extra time that the distance takes. */
  #isRemote = false;
  #distanceMs = 0;
  readonly #handler: ScanHandler;
  readonly #tag: number;
  readonly #deadlineMs: number;
  readonly #collector: ScanCollector;
  readonly #replicas: ScanReplicas;
  /** Replicas whose pages were late in the round before this one. */
  #late: readonly MemberId[] = [];
  /** Time after which a page counts as late, and when this round's pages were requested. */
  #lateMs: number;
  #askedMs = 0;
  /** The epoch of the topology by which this round was planned. */
  #planEpoch = 0;
  #rows: number;
  #partitionsPerRound = 1;
  #found: ScannedKey[] = [];
  #at = 0;
  /** The results of quorum reads (`needsRead`) by index in `#found`, and the number still in flight. */
  readonly #reads = new Map<number, { code: OutcomeCode; text: string; isWanted: boolean }>();
  #reading = 0;
  /** Number of live keys among `#found`. */
  #live = 0;
  /** True if this is a skip-ahead round: it fetches no rows, and only asks where the next live key may be. */
  #isSkipAhead = false;
  /** False once skip-ahead rounds have proved useless in this call, because one skipped nothing. */
  #maySkipAhead = true;
  /** The error if too few replicas remain: `QUORUM`, unless one failed with `CORRUPT` or `OVERLOADED`. */
  #lossCode: OutcomeCode = "QUORUM";
  #done = false;

  constructor(
    deps: CoordinatorDeps,
    request: ScanRequest,
    clientRead: ClientRead,
    handler: ScanHandler,
    tag: number,
  ) {
    const { bucket } = positionOfCursor(request.cursor);
    super(
      deps,
      request.namespace,
      bucketStart(slotOfBucket(bucket), request.namespace, hashOfBucket(bucket)),
    );
    const { limits, timers } = deps;
    this.#request = request;
    this.#clientRead = clientRead;
    this.#replicas = new ScanReplicas(deps, request.namespace);
    this.#handler = handler;
    this.#tag = tag;
    this.#deadlineMs = timers.nowMs() + request.timeoutMs;
    const factor = Math.min(Math.max(request.count / HEDGE_KEYS, HEDGE_FACTOR_MIN), HEDGE_FACTOR_MAX);
    this.#lateMs = factor * limits.readHedgeMs;
    this.#collector = new ScanCollector(
      request.cursor,
      request.count,
      KEY_BYTES_MAX,
      limits.scanBucketKeysMax,
    );
    this.#rows = Math.min(request.count + SPARE_ROWS, ROUND_ROWS_MAX, limits.scanPageRowsMax);
  }

  start(): void {
    this.deps.scanning.count++;
    if (slotOfRecordKey(this.from) >= this.#request.slotEnd) this.#finish("OK", "");
    else this.#nextRound();
  }

  override onPeerSilent(peer: MemberId): void {
    if (this.awaited.includes(peer)) this.#bypass([peer], false);
  }

  override onPeerSlow(peer: MemberId): void {
    this.onPeerSilent(peer);
  }

  /** Restarts the current round, because the partitions may have other replicas now. */
  override onTopology(): void {
    // Starting a round registers this operation anew, so it can be notified twice of the same topology.
    if (this.awaited.length === 0 || this.#planEpoch === this.deps.topology.epoch) return;
    this.#replicas.lost.clear();
    this.#nextRound();
  }

  override onTimer(nowMs: number): void {
    if (nowMs >= this.#deadlineMs) {
      this.#giveUp(
        "TIMEOUT",
        `the scan made no progress within ${this.#request.timeoutMs} ms; retry with the same cursor`,
      );
      return;
    }
    const waiting = this.awaited;
    this.#replicas.watch(waiting);
    this.#setTimer();
    if (waiting.length > 0 && nowMs >= this.#askedMs + this.#distanceMs + this.#lateMs)
      this.#bypass(waiting, true);
  }

  /** Receives the quorum read of a key that was corrupt at a scanned replica, or needs a join. */
  onGet(at: number, result: GetResult): void {
    if (this.#done) return;
    const { code, text } = result;
    // A key that cannot be decoded is listed, so that it neither stops the scan nor survives a flush.
    if (result.isUndecodable === true) this.#reads.set(at, { code: "OK", text: "", isWanted: true });
    else this.#reads.set(at, { code, text, isWanted: code === "OK" && this.#isWanted(result.newestLive()) });
    if (--this.#reading === 0) this.#decide();
  }

  #plan(avoided: Avoided): ScanPlan {
    const slot = slotOfRecordKey(this.from);
    const slotEnd = Math.min(this.#request.slotEnd, this.#isSkipAhead ? slot + SKIPPED_SLOTS_MAX : Infinity);
    return this.#replicas.plan(slot, slotEnd, this.#partitionsPerRound, avoided);
  }

  #nextRound(): void {
    const slot = slotOfRecordKey(this.from);
    let plan = this.#plan("all");
    if (plan.slotEnd === slot) plan = this.#plan("slowest");
    if (plan.slotEnd === slot) plan = this.#plan("none");
    if (plan.slotEnd === slot) {
      const text = `${this.#replicas.shortageAt(slot)}; retry with the same cursor later`;
      this.#giveUp(this.#lossCode, this.#lossCode === "QUORUM" ? text : "");
      return;
    }
    this.#planEpoch = this.deps.topology.epoch;
    this.#isRemote = isReadAcrossRegions(this.deps.topology, this.#request.namespace);
    this.#distanceMs = this.#isRemote ? 2 * this.#replicas.farthestMs(plan) : 0;
    this.#askedMs = this.deps.timers.nowMs();
    this.slotEnd = plan.slotEnd;
    this.#setTimer();
    this.askForPages(plan.members, this.#isSkipAhead ? 0 : this.#rows, this.#deadlineMs);
  }

  /** Sets the timer that probes the awaited replicas: often until their pages are late, then rarely. */
  #setTimer(): void {
    const { timers } = this.deps;
    const nowMs = timers.nowMs();
    const lateMs = this.#askedMs + this.#distanceMs + this.#lateMs;
    const nextMs = nowMs < lateMs ? Math.min(nowMs + WATCH_AFTER_MS, lateMs) : nowMs + this.#lateMs;
    timers.at(this, Math.min(nextMs, this.#deadlineMs));
  }

  /** Restarts the round without the failed `member`. */
  protected onPageLost(member: MemberId, code: OutcomeCode): void {
    // Ignore `EPOCH`: this member's topology is stale, and `onTopology` asks again when the new one arrives.
    if (code === "EPOCH") return;
    if (code === "CORRUPT" || (code === "OVERLOADED" && this.#lossCode === "QUORUM")) this.#lossCode = code;
    this.#replicas.lost.add(member);
    this.#nextRound();
  }

  /**
   * Restarts the round without the `slow` replicas, if the others form a majority. If that takes a replica
   * that was slow earlier, it is asked once the page is late, because it may have recovered while the awaited
   * one hangs. The timeout then doubles, so that the scan ends even if all replicas are slow.
   */
  #bypass(slow: readonly MemberId[], isLate: boolean): void {
    const isPossible = (plan: ScanPlan): boolean => plan.slotEnd > slotOfRecordKey(this.from);
    this.#replicas.noteSlow(slow);
    if (isPossible(this.#plan("all"))) this.#late = isLate ? slow : [];
    else if (isLate && isPossible(this.#plan("slowest"))) {
      this.#late = [];
      this.#lateMs *= 2;
    } else return;
    this.#nextRound();
  }

  /**
   * Marks the late replicas of the previous round as slow for other requests too, if their replacements
   * answered quickly. That shows that the size of the page was not the cause.
   */
  #noteOvertaken(): void {
    const { timers, probes, self } = this.deps;
    if (timers.nowMs() - this.#askedMs < this.#lateMs / 2)
      for (const member of this.#late) if (member !== self) probes.passOver(member);
    this.#late = [];
  }

  protected onPages(pages: ReadonlyMap<MemberId, readonly ScanRow[]>): void {
    this.#noteOvertaken();
    this.#found = mergeScanned(pages, this.end, (key) => this.#replicas.of(key));
    this.#reads.clear();
    this.#at = 0;
    this.#live = 0;
    this.#decide();
  }

  #decide(): void {
    // Judge expiry by the latest clock of the replicas that answered, which this member has adopted.
    const nowMs = this.deps.clock.nowMs();
    for (; this.#at < this.#found.length; this.#at++) {
      const found = this.#found[this.#at];
      if (found === undefined) continue;
      const isDoubtful = needsRead(found, nowMs);
      // Advance the cursor before the quorum read, so that the call keeps its progress if that read fails.
      if (isDoubtful) this.#collector.reach(bucketOf(found.storageKey));
      if (this.#collector.isFull) break;
      const read = isDoubtful ? this.#reads.get(this.#at) : null;
      if (read === undefined) return this.#readNext(nowMs);
      if (read !== null && read.code !== "OK")
        return this.#giveUp(read.code, found.corrupt ? corruptText(found.storageKey) : read.text);
      if (read?.isWanted ?? this.#isLive(found.metadata, nowMs)) this.#offer(found.storageKey);
    }
    this.#advance();
  }

  #offer(storageKey: Bytes): void {
    this.#live++;
    this.#collector.offer(storageKey);
  }

  /** Whether the key has a live value, of the requested type if there is one. */
  #isLive(metadata: Bytes | null, nowMs: number): boolean {
    const isLww = this.deps.placement.isLww(this.#request.namespace);
    if (isLww) return this.#isWanted(liveWinnerOf(metadata, nowMs));
    return this.#request.type === undefined
      ? hasLive(metadata, nowMs)
      : this.#isWanted(newestLive(metadata, nowMs));
  }

  #isWanted(live: Version | null): boolean {
    const { type } = this.#request;
    return live !== null && (type === undefined || typeOf(live) === type);
  }

  #readNext(nowMs: number): void {
    const due = [...this.#found.entries()]
      .filter(([at, found]) => at >= this.#at && needsRead(found, nowMs))
      .slice(0, READS_AT_ONCE);
    assert(this.#reading === 0 && due.length > 0, "a scan reads one nonempty batch of keys at a time");
    this.#reading = due.length;
    for (const [at, found] of due) this.#read(found, at);
  }

  #read({ storageKey, metadata }: ScannedKey, at: number): void {
    const request = {
      namespace: this.#request.namespace,
      key: keyOfRecordKey(storageKey),
      r: QUORUM,
      metadataOnly: !needsJoin(metadata),
      repair: "none",
      timeoutMs: Math.max(1, this.#deadlineMs - this.deps.timers.nowMs()),
    } as const;
    if (this.#isRemote) this.#clientRead(request, this, at);
    else new GetOperation(this.deps, request, storageKey, this, at).start();
  }

  /** After a round, either ends the call or starts the next round. */
  #advance(): void {
    const collector = this.#collector;
    const end = this.end;
    if (end === null) collector.reach(slotBucket(this.slotEnd));
    else collector.reach(bucketOf(end));
    if (collector.isCrowded) {
      const { scanBucketKeysMax } = this.deps.limits;
      const text = `more than ${scanBucketKeysMax} keys in slot ${slotOfBucket(positionOfCursor(collector.cursor).bucket)} have the same hash, which exceeds the limit (scanBucketKeysMax)`;
      this.#finish("LIMIT", text);
      return;
    }
    const isOver = end === null && this.slotEnd >= this.#request.slotEnd;
    const isLong = this.round >= this.deps.limits.scanRoundsMax && collector.hasMoved;
    if (collector.isFull || isOver || isLong) {
      this.#finish("OK", "");
      return;
    }
    const isAfterGap = this.#isSkipAhead && end !== null && compareBytes(end, this.from) > 0;
    if (this.#isSkipAhead && end !== null && !isAfterGap) this.#maySkipAhead = false;
    if (end === null) {
      this.from = bucketStart(this.slotEnd, this.#request.namespace, 0);
      this.#partitionsPerRound *= this.#isRemote ? REMOTE_GROWTH : 2;
    } else this.from = end;
    const rows = isAfterGap ? ROWS_AFTER_GAP : Math.max(2 * this.#rows, collector.wanted + SPARE_ROWS);
    this.#rows = Math.min(
      Math.min(rows, ROUND_ROWS_MAX) * (this.#isRemote ? REMOTE_GROWTH : 1),
      this.deps.limits.scanPageRowsMax,
    );
    const { length } = this.#found;
    const hasEnoughRows = length >= Math.min(SPARSE_ROWS_MIN, this.deps.limits.scanPageRowsMax);
    const isSparse = hasEnoughRows && SPARSE_RATIO * this.#live <= length;
    this.#isSkipAhead = this.#maySkipAhead && (isSparse || (this.#isSkipAhead && end === null));
    this.#nextRound();
  }

  /** Ends the call early: with the keys so far if the cursor has advanced, and otherwise with the error. */
  #giveUp(code: OutcomeCode, text: string): void {
    if (this.#collector.hasMoved) this.#finish("OK", "");
    else this.#finish(code, text);
  }

  #finish(code: OutcomeCode, text: string): void {
    if (this.#done) return;
    this.#done = true;
    this.release(code);
    const { cursor, keys } = this.#collector;
    const isOver = cursor >= slotCursor(this.#request.slotEnd);
    const result = { code, text, keys: code === "OK" ? keys : [], cursor: isOver ? 0 : cursor };
    this.#handler.onScanned(this.#tag, result);
  }
}

/** Which slow replicas are not to be asked. */
type Avoided = "all" | "slowest" | "none";

/** Tracks which replicas have failed or were slow during one SCAN call, and plans its rounds around them. */
class ScanReplicas {
  readonly #deps: CoordinatorDeps;
  readonly #namespace: NamespaceId;
  /** Replicas that have failed, and are not asked again in this call. */
  readonly lost = new Set<MemberId>();
  /** Replicas found slow in this call, which are asked only if there is no majority without them. */
  readonly #slow = new Set<MemberId>();
  /** The replicas that were found slow last. */
  #slowest: readonly MemberId[] = [];

  constructor(deps: CoordinatorDeps, namespace: NamespaceId) {
    this.#deps = deps;
    this.#namespace = namespace;
  }

  noteSlow(members: readonly MemberId[]): void {
    for (const member of members) this.#slow.add(member);
    this.#slowest = members;
  }

  plan(slot: number, slotEnd: number, partitions: number, avoided: Avoided): ScanPlan {
    const { topology, placement, probes } = this.#deps;
    const electoratesOf = (at: number): readonly Electorate[] =>
      placement.readElectoratesOf(this.#namespace, at);
    const cost = (member: MemberId): number => {
      if (avoided === "slowest" && this.#slowest.includes(member)) return Infinity;
      if (avoided === "all" && (this.#slow.has(member) || probes.isSlow(member))) return Infinity;
      return this.#costOf(member);
    };
    return planScan(topology, electoratesOf, slot, slotEnd, partitions, cost);
  }

  /** The members whose copies of a key count. */
  of(storageKey: Bytes): readonly MemberId[] {
    const regions = this.#deps.placement.readElectoratesOf(this.#namespace, slotOfRecordKey(storageKey));
    return regions.length > 1 ? regions.flatMap(({ members }) => members) : (regions[0]?.members ?? []);
  }

  /** Probes only members of this region. Others could not answer within a probe's few milliseconds. */
  watch(members: readonly MemberId[]): void {
    const { self, topology, probes } = this.#deps;
    for (const member of members)
      if (member !== self && regionOf(topology, member) === regionOf(topology, self)) probes.watch(member);
  }

  /** The longest round trip to a member of the plan, in ms. */
  farthestMs({ members }: ScanPlan): number {
    return Math.max(0, ...[...members].map((member) => this.#costOf(member)));
  }

  shortageAt(slot: number): string {
    return shortageText(this.#deps, this.#namespace, slot, (member) => this.#costOf(member));
  }

  #costOf(member: MemberId): number {
    const { self, peers } = this.#deps;
    if (this.lost.has(member)) return Infinity;
    if (member === self) return -1;
    return peers.reachable(member) ? peers.roundTripMs(member) : Infinity;
  }
}
