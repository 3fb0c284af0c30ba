/**
 * One call of a scan. Each round asks a majority of the replicas of some partitions for a page, and advances as far as
 * all of them have read. The range doubles while it is empty, and rounds are limited, so a call ends soon whatever it
 * meets. A replica that is lost or slow is replaced; without a replacement the call returns what it has, or fails.
 */
import { type Bytes, bytesEqual, compareBytes, copyBytes } from "../../base/bytes.ts";
import { latin1Decode } from "../../base/utf8.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import { QUORUM } from "../../quorum/needed.ts";
import { WATCH_AFTER_MS } from "../../replica/probes.ts";
import type { ScanPageHandler } from "../../replica/scan-server.ts";
import { bucketStart, keyOfRecordKey, slotOfRecordKey, slotStart } from "../../storage/keyspace.ts";
import { liveWinnerOf } from "../../version/last-writer.ts";
import { hasLive } from "../../version/record.ts";
import { encodeScan } from "../../wire/encode.ts";
import { type ScanRow, readScanRows } from "../../wire/scan-rows.ts";
import { GetOperation } from "../read/get-operation.ts";
import { type CoordinatorParts, CoordinatorOperation, countFailure } from "../operation/coordination.ts";
import type { GetResult, GetHandler, ScanRequest, ScanHandler } from "../request/request.ts";
import { ScanCollector } from "./scan-collector.ts";
import {
  bucketOf,
  hashOfBucket,
  placeOfCursor,
  slotBucket,
  slotCursor,
  slotOfBucket,
} from "./scan-cursor.ts";
import { type ScannedKey, mergeScanned } from "./scan-merge.ts";
import { isSoundPage } from "./scan-page.ts";
import { type ScanPlan, planScan } from "./scan-plan.ts";

/** Asked for beyond the keys wanted: the last bucket of a page is not known to its end. */
const SPARE_ROWS = 16;
/** Of one answer, about: a frontend matches a pattern against all of it in one turn. */
const KEY_BYTES_MAX = 64 * 1024;
/** A round that read so many keys, or a full page, and of so many one that has a value, found hardly anything. */
const READ_FOR_LITTLE = 16;
const LITTLE = 16;
/** Slots that one look goes through: all of them would hold up other requests for milliseconds. */
const LOOKED_AT_MAX = 2_048;
/** Asked for where something is after a stretch of deleted keys: what follows may be deleted too. */
const ROWS_AFTER_GAP = 64;
/**
 * A replica that answers probes may still send no page, as when its disk hangs. A page is late after `readHedgeMs` for each so
 * many keys that the call asks for, within these factors.
 */
const HEDGE_KEYS = 128;
const HEDGE_FACTOR_MIN = 0.5;
const HEDGE_FACTOR_MAX = 8;

export class ScanOperation extends CoordinatorOperation implements ScanPageHandler, GetHandler {
  readonly #request: ScanRequest;
  readonly #n: number;
  readonly #handler: ScanHandler;
  readonly #tag: number;
  readonly #deadlineMs: number;
  readonly #collector: ScanCollector;
  /** Cannot be asked in this call any more. */
  readonly #lost = new Set<MemberId>();
  /** Asked only when there is no other way. */
  readonly #slow = new Set<MemberId>();
  /** Replicas whose pages were late in the round before this one. */
  #late: readonly MemberId[] = [];
  /** After how long a page is late, and when the pages of this round were asked for. */
  readonly #lateMs: number;
  #askedMs = 0;
  readonly #answers = new Map<MemberId, readonly ScanRow[]>();
  #asked: ReadonlySet<MemberId> = new Set();
  /** All before it is done. */
  #from: Bytes;
  /** How far the round goes: before this slot, and before this storage key if there is one. */
  #slotEnd = 0;
  #end: Bytes | null = null;
  #round = 0;
  #rows: number;
  #stretch = 1;
  #found: ScannedKey[] = [];
  #at = 0;
  /** How many of them have a value. */
  #live = 0;
  /** The round asks for no rows, but from where on there may be any with a value. */
  #isLook = false;
  /** It may help: members of older releases do not answer that, and keys with a value may be everywhere. */
  #mayLook = true;
  /** Why a replica was lost, if not because it cannot be reached. */
  #lossCode: OutcomeCode = "QUORUM";
  #isMerged = false;
  #done = false;

  constructor(parts: CoordinatorParts, request: ScanRequest, n: number, handler: ScanHandler, tag: number) {
    super(parts);
    const { limits, timers } = parts;
    this.#request = request;
    this.#n = n;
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
    const { bucket } = placeOfCursor(request.cursor);
    this.#from = bucketStart(slotOfBucket(bucket), hashOfBucket(bucket), request.namespace);
    this.#rows = Math.min(request.count + SPARE_ROWS, limits.scanPageRowsMax);
  }

  start(): void {
    this.parts.scanning.count++;
    if (slotOfRecordKey(this.#from) >= this.#request.slotEnd) this.#finish("OK", "");
    else this.#nextRound();
  }

  override onScanned(peer: MemberId, code: OutcomeCode, next: Bytes, rows: Bytes): void {
    this.#take(peer, code, next, rows);
  }

  /** This member's own page. */
  onScanPage(round: number, code: OutcomeCode, next: Bytes, rows: Bytes): void {
    if (round === this.#round) this.#take(this.parts.self, code, next, rows);
  }

  override onPeerDown(peer: MemberId): void {
    if (this.#isAwaited(peer)) this.#lose(peer, "QUORUM");
  }

  override onPeerSilent(peer: MemberId): void {
    if (this.#isAwaited(peer)) this.#goAround([peer], false);
  }

  override onPeerSlow(peer: MemberId): void {
    this.onPeerSilent(peer);
  }

  /** A page is asked for anew: some of its replicas may be others by now. */
  override onTopology(): void {
    if (this.#done || this.#isMerged || this.id === 0) return;
    this.#lost.clear();
    this.#nextRound();
  }

  override onTimer(nowMs: number): void {
    if (nowMs >= this.#deadlineMs) {
      this.#giveUp(
        "TIMEOUT",
        `the scan did not get on within ${this.#request.timeoutMs} ms; nothing is lost`,
      );
      return;
    }
    const waiting = [...this.#asked].filter((member) => this.#isAwaited(member));
    for (const member of waiting) if (member !== this.parts.self) this.parts.probes.watch(member);
    this.#setTimer();
    if (waiting.length > 0 && nowMs >= this.#askedMs + this.#lateMs) this.#goAround(waiting, true);
  }

  /** What a quorum of replicas says of a key whose record is corrupt at one of them. */
  onGet(_tag: number, result: GetResult): void {
    if (this.#done) return;
    const found = this.#found[this.#at++];
    if (result.code !== "OK") {
      if (found !== undefined) this.#collector.reach(bucketOf(found.storageKey));
      this.#giveUp(result.code, found === undefined ? result.text : corruptText(found.storageKey));
      return;
    }
    if (found !== undefined && result.newestLive() !== null) this.#offer(found.storageKey);
    this.#decide();
  }

  #isAwaited(member: MemberId): boolean {
    return !this.#done && !this.#isMerged && this.#asked.has(member) && !this.#answers.has(member);
  }

  #plan(avoidSlow: boolean): ScanPlan {
    const { topology, peers, probes, self } = this.parts;
    const slot = slotOfRecordKey(this.#from);
    const slotEnd = Math.min(this.#request.slotEnd, this.#isLook ? slot + LOOKED_AT_MAX : Infinity);
    return planScan(topology, this.#n, slot, slotEnd, this.#stretch, (member) => {
      if (this.#lost.has(member) || (avoidSlow && (this.#slow.has(member) || probes.isSlow(member))))
        return Infinity;
      if (member === self) return -1;
      return peers.reachable(member) ? peers.roundTripMs(member) : Infinity;
    });
  }

  #nextRound(): void {
    const slot = slotOfRecordKey(this.#from);
    let plan = this.#plan(true);
    if (plan.slotEnd === slot) plan = this.#plan(false);
    if (plan.slotEnd === slot) {
      const { able, needed } = plan;
      const text = `only ${able} of the ${needed} replicas needed for slot ${slot} can be asked; go on from the same cursor later`;
      this.#giveUp(this.#lossCode, this.#lossCode === "QUORUM" ? text : "");
      return;
    }
    this.#round++;
    this.#answers.clear();
    this.#asked = plan.members;
    this.#askedMs = this.parts.timers.nowMs();
    this.#slotEnd = plan.slotEnd;
    this.#end = null;
    this.#isMerged = false;
    this.register();
    this.#setTimer();
    const round = this.#round;
    for (const member of plan.members) {
      const code = this.#ask(member);
      if (code !== "OK") this.#lose(member, code);
      // A member that could not be asked has begun another round.
      if (this.#done || this.#round !== round) return;
    }
  }

  #ask(member: MemberId): OutcomeCode {
    const { self, scans, peers } = this.parts;
    const { namespace } = this.#request;
    const rows = this.#isLook ? 0 : this.#rows;
    const page = { namespace, from: this.#from, to: slotStart(this.#slotEnd), rows };
    if (member === self) return scans.read(page, this, this.#round);
    const writer = peers.writer(member, "foreground");
    if (writer === null) return "QUORUM";
    const deadline = this.deadlineClock(this.#deadlineMs - this.parts.timers.nowMs());
    encodeScan(writer, this.id, deadline, namespace, rows, this.#slotEnd, this.#from);
    return "OK";
  }

  /** The timer probes the awaited replicas often until the pages are late, and rarely after that. */
  #setTimer(): void {
    const { timers } = this.parts;
    const nowMs = timers.nowMs();
    const lateMs = this.#askedMs + this.#lateMs;
    const nextMs = nowMs < lateMs ? Math.min(nowMs + WATCH_AFTER_MS, lateMs) : nowMs + this.#lateMs;
    timers.at(this, Math.min(nextMs, this.#deadlineMs));
  }

  #take(member: MemberId, code: OutcomeCode, next: Bytes, bytes: Bytes): void {
    // This member's topology is behind: it learns the next one, and asks again.
    if (!this.#isAwaited(member) || code === "EPOCH") return;
    if (code !== "OK") {
      this.#lose(member, code);
      return;
    }
    const rows = readScanRows(copyBytes(bytes), this.#isLook ? 0 : this.#rows);
    const range = { namespace: this.#request.namespace, from: this.#from, slotEnd: this.#slotEnd };
    const isHere = this.#isLook && bytesEqual(next, this.#from);
    if (rows === null || !(isHere || isSoundPage(range, rows, next))) {
      this.#lose(member, "CORRUPT");
      return;
    }
    this.#answers.set(member, rows);
    if (next.length > 0 && (this.#end === null || compareBytes(next, this.#end) < 0))
      this.#end = copyBytes(next);
    if (this.#answers.size === this.#asked.size) this.#merge();
  }

  /** A replica has failed: the round begins anew without it. One that does not know what a look is, is asked for rows. */
  #lose(member: MemberId, code: OutcomeCode): void {
    if (code === "CORRUPT" || (code === "OVERLOADED" && this.#lossCode === "QUORUM")) this.#lossCode = code;
    if (code === "INVALID" && this.#isLook) this.#mayLook = this.#isLook = false;
    else this.#lost.add(member);
    this.#nextRound();
  }

  /** Asks others in the place of slow replicas, if there are others. */
  #goAround(slow: readonly MemberId[], isLate: boolean): void {
    for (const member of slow) this.#slow.add(member);
    if (this.#plan(true).slotEnd === slotOfRecordKey(this.#from)) return;
    this.#late = isLate ? slow : [];
    this.#nextRound();
  }

  /** If others have sent the page quickly, its size was not why replicas were late. So later requests avoid them too. */
  #noteOvertaken(): void {
    const { timers, probes, self } = this.parts;
    if (timers.nowMs() - this.#askedMs < this.#lateMs / 2)
      for (const member of this.#late) if (member !== self) probes.passOver(member);
    this.#late = [];
  }

  #merge(): void {
    this.#noteOvertaken();
    this.#isMerged = true;
    this.#found = mergeScanned(this.#answers, this.#end, (key) =>
      this.parts.placement.replicasOfRecordKey(key),
    );
    this.#answers.clear();
    this.#at = 0;
    this.#live = 0;
    this.#decide();
  }

  #decide(): void {
    // The latest of the clocks that took part: that of every frame is adopted on arrival.
    const nowMs = this.parts.clock.nowMs();
    for (; this.#at < this.#found.length; this.#at++) {
      const found = this.#found[this.#at];
      if (found === undefined) continue;
      if (found.corrupt) {
        this.#askAgain(found.storageKey);
        return;
      }
      if (this.#isLive(found.head, nowMs)) this.#offer(found.storageKey);
      if (this.#collector.isFull) break;
    }
    this.#advance();
  }

  #offer(storageKey: Bytes): void {
    this.#live++;
    this.#collector.offer(storageKey);
  }

  #isLive(head: Bytes | null, nowMs: number): boolean {
    const isLww = this.parts.placement.policyOf(this.#request.namespace) === "lww";
    return isLww ? liveWinnerOf(head, nowMs) !== null : hasLive(head, nowMs);
  }

  #askAgain(storageKey: Bytes): void {
    const request = {
      namespace: this.#request.namespace,
      key: keyOfRecordKey(storageKey),
      r: QUORUM,
      headOnly: true,
      repair: "none",
      timeoutMs: Math.max(1, this.#deadlineMs - this.parts.timers.nowMs()),
    } as const;
    new GetOperation(this.parts, request, storageKey, this, 0).start();
  }

  /** The round is over: ends the call, or begins the next round. */
  #advance(): void {
    const collector = this.#collector;
    const end = this.#end;
    if (end === null) collector.reach(slotBucket(this.#slotEnd));
    else collector.reach(bucketOf(end));
    if (collector.isCrowded) {
      const { scanBucketKeysMax } = this.parts.limits;
      const text = `more than ${scanBucketKeysMax} keys in slot ${slotOfBucket(placeOfCursor(collector.cursor).bucket)} have the same hash, the limit (scanBucketKeysMax)`;
      this.#finish("LIMIT", text);
      return;
    }
    const isOver = end === null && this.#slotEnd >= this.#request.slotEnd;
    const isLong = this.#round >= this.parts.limits.scanRoundsMax && collector.hasMoved;
    if (collector.isFull || isOver || isLong) {
      this.#finish("OK", "");
      return;
    }
    const isAfterGap = this.#isLook && end !== null && compareBytes(end, this.#from) > 0;
    if (this.#isLook && end !== null && !isAfterGap) this.#mayLook = false;
    if (end === null) {
      this.#from = bucketStart(this.#slotEnd, 0, this.#request.namespace);
      this.#stretch *= 2;
    } else this.#from = end;
    const rows = isAfterGap ? ROWS_AFTER_GAP : Math.max(2 * this.#rows, collector.wanted + SPARE_ROWS);
    this.#rows = Math.min(rows, this.parts.limits.scanPageRowsMax);
    const { length } = this.#found;
    const isMuch = length >= Math.min(READ_FOR_LITTLE, this.parts.limits.scanPageRowsMax);
    const isLittle = isMuch && LITTLE * this.#live <= length;
    this.#isLook = this.#mayLook && (isLittle || (this.#isLook && end === null));
    this.#nextRound();
  }

  /** What has been found is an answer; with nothing found and no step made, there is none. */
  #giveUp(code: OutcomeCode, text: string): void {
    if (this.#collector.hasMoved) this.#finish("OK", "");
    else this.#finish(code, text);
  }

  #finish(code: OutcomeCode, text: string): void {
    if (this.#done) return;
    this.#done = true;
    this.parts.scanning.count--;
    this.retire();
    if (code !== "OK") countFailure(this.parts.counters, code);
    const { cursor, keys } = this.#collector;
    const isOver = cursor >= slotCursor(this.#request.slotEnd);
    const result = { code, text, keys: code === "OK" ? keys : [], cursor: isOver ? 0 : cursor };
    this.#handler.onScanned(this.#tag, result);
  }
}

/** How much of a key is told. */
const TOLD_BYTES = 64;

/** Whether the key is there cannot be told, and the scan goes no further before it can. */
function corruptText(storageKey: Bytes): string {
  const key = latin1Decode(keyOfRecordKey(storageKey).subarray(0, TOLD_BYTES));
  const shown = key.replaceAll(/[^\u0021-\u007e]/g, "?");
  return `the record of key "${shown}" is corrupt, and too few of its other replicas can be asked; go on when they are back, or overwrite or delete the key`;
}
