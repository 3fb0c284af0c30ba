/**
 * Follows the journals of a region for one feed. It takes only *keys* from them, and reads each key's state
 * from all reachable replicas, which are repaired before the answer. So a state is at least as new as the
 * change that named its key, and never older than a state before it. The records in the journals offer no
 * such guarantee, because replicas store the versions of a key in different orders.
 */
import { type Bytes, copyBytes } from "../base/bytes.ts";
import { type Task, TaskError, all, wait, runTask } from "../base/task.ts";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import type { Calls } from "../replication/calls/calls.ts";
import { bytes, fields, nullable, text, u16, u32, u64 } from "../wire/codec.ts";
import type { Limits } from "../model/limits.ts";
import { Delay, type Timers } from "../control/timers.ts";
import type { Coordinator } from "../coordinator/coordinator.ts";
import type { GetResult, ScanResult } from "../coordinator/request/request.ts";
import type { MemberId } from "../model/member.ts";
import { type NamespaceId, DELETED_NAMESPACE_TEXT } from "../model/namespace.ts";
import { FEED_PREFIX, isDeletedNamespace } from "../model/topology.ts";
import type { Peers } from "../replication/replica/peers.ts";
import type { SlotRange } from "../algorithms/ring/placement.ts";
import { slotOf } from "../algorithms/ring/slot.ts";
import { keyOfRecordKey } from "../storage/keyspace.ts";
import type { KeyPlacement } from "../cluster/topology/key-placement.ts";
import type { LiveTopology } from "../cluster/topology/live-topology.ts";
import { type Version, dotText } from "../algorithms/version/dot.ts";
import { fingerprintOf } from "../algorithms/version/fingerprint.ts";
import type { HybridClock } from "../algorithms/version/hlc.ts";
import { isLiveVersion } from "../algorithms/version/record.ts";
import { failure } from "../coordinator/agreed/agreed.ts";
import { Coverage, type CoverageState, coverageState } from "./coverage.ts";
import { NEVER, completeUntil } from "./gaps.ts";
import { WHOLE } from "../model/share.ts";
import { type JournalPage, NO_REPORT, readChanges, readJournal, slotRange } from "./journal-call.ts";
import {
  type ReplicationLag,
  measureLag,
  writersOf,
  lagWarnings,
  regionsToConfirm,
} from "./replication-lag.ts";

export interface FeedReaderDeps {
  readonly self: MemberId;
  readonly topology: LiveTopology;
  readonly limits: Limits;
  readonly timers: Timers;
  readonly clock: HybridClock;
  readonly calls: Calls;
  readonly peers: Pick<Peers, "reachable" | "roundTripMs">;
  readonly placement: KeyPlacement;
  readonly coordinator: Coordinator;
}

/** The keys of a feed. An empty `pattern` matches all. */
export interface FeedScope {
  readonly namespace: NamespaceId;
  readonly pattern: Bytes;
  readonly slots: SlotRange;
}

/** A feed's stored state. All changes before `coverage`, and all keys before `scan`, are acknowledged. */
export interface FeedState extends FeedScope {
  readonly region: string;
  /** Incremented by each reader that opens the feed, so that the previous reader is rejected. */
  readonly generation: number;
  /** The cursor of the initial scan of all keys; null if it has finished or was not requested. */
  readonly scan: number | null;
  readonly coverage: CoverageState;
  readonly completeMs: number;
}

export const feedState = fields<FeedState>({
  namespace: u16,
  pattern: bytes,
  slots: slotRange,
  region: text,
  generation: u32,
  scan: nullable(u64),
  coverage: coverageState,
  completeMs: u64,
});

/** The state of a key. `versions` are its live values, newest first: none if it is absent. */
export interface FeedEvent {
  readonly key: Bytes;
  readonly versions: readonly Version[];
}

export type KeyMatcher = (pattern: Bytes, key: Bytes) => boolean;

/** How many journals are read at once (those furthest behind first), and the timeout for a slow one. */
const ASKED_MAX = 32;
const JOURNAL_TIMEOUT_MS = 250;
const KEYS_AT_ONCE = 128;
const SCAN_KEYS = 512;
const REPLY_BYTES = 1024 * 1024;
/** Keys whose last event is remembered, because every replica's journal names the same change. */
const REMEMBERED_MAX = 20_000;
const LAG_EVERY_MS = 1_000;
/** The consumer is warned when the journals of a quorum have been unreadable for this long. */
const UNREAD_MS_MAX = 5_000;

export class FeedReader {
  readonly #deps: FeedReaderDeps;
  readonly #name: string;
  readonly #matches: KeyMatcher;
  readonly #coverage: Coverage;
  #scan: number | null;
  /** Keys, as Latin-1, whose state is still to be returned. */
  readonly #queue = new Set<string>();
  /** Members with a request in flight (null), or whose page has not been consumed yet. */
  readonly #asked = new Map<MemberId, JournalPage | null>();
  readonly #returned = new Map<string, string>();
  /** Keys that were skipped because they cannot be decoded. The write that repairs one queues it again. */
  readonly #undecodable = new Set<string>();
  /** The latest answer of the other regions, and when to ask them again, in monotonic ms. */
  #lag: ReplicationLag | null = null;
  #lagDueMs = 0;
  /** Why changes may be missing although the feed has read all it can. They follow once that is fixed. */
  warnings: readonly string[] = [];
  /** The state that the cluster has stored. */
  saved: FeedState;
  /** The latest state for which all events have been returned. */
  reached: FeedState;
  /** False if the last poll reached the end of every journal. */
  isBehind = true;

  constructor(deps: FeedReaderDeps, name: string, state: FeedState, matches: KeyMatcher) {
    this.#deps = deps;
    this.#name = name;
    this.#matches = matches;
    this.#coverage = new Coverage(state.coverage);
    this.#scan = state.scan;
    this.saved = state;
    this.reached = state;
  }

  /** Takes the ends of all journals as the beginning of a new feed, and returns its state. */
  *begin(): Task<FeedState> {
    const now = this.#poll();
    const members = [...this.#coverage.cursors.keys()];
    yield* this.#askJournals(members, 4 * JOURNAL_TIMEOUT_MS);
    const { state } = this.#coverage;
    // Entries from before the feed are no hole. A silent member has a hole from now until it answers.
    const cursors = state.cursors.map((cursor) =>
      cursor.position === null ? { ...cursor, through: now } : cursor,
    );
    return { ...this.saved, coverage: { ...state, cursors, holes: [], gaps: [] }, completeMs: now.ms };
  }

  /** Returns up to `count` events. Throws `TaskError`, with the code `GAP` if changes were missed. */
  *next(count: number): Task<FeedEvent[]> {
    if (this.#queue.size === 0) yield* this.#fill();
    const events: FeedEvent[] = [];
    let size = 0;
    while (this.#queue.size > 0 && events.length < count && size < REPLY_BYTES) {
      const keys = firstOf(this.#queue, Math.min(KEYS_AT_ONCE, count - events.length));
      const states = yield* all(keys.map((key) => this.#read(latin1Encode(key))));
      const [refused] = states.filter((state) => state instanceof TaskError);
      for (const state of states) {
        if (state === null || state instanceof TaskError || size >= REPLY_BYTES || !this.#isNew(state))
          continue;
        events.push(state);
        size += state.versions.reduce((sum, { value }) => sum + value.length, state.key.length);
      }
      if (refused !== undefined && events.length === 0) throw refused;
      if (refused !== undefined) break;
    }
    this.isBehind ||= this.#queue.size > 0;
    if (this.#queue.size > 0) return events;
    const completeMs = this.#scan === null ? this.#assess() : this.saved.completeMs;
    this.reached = { ...this.saved, scan: this.#scan, coverage: this.#coverage.state, completeMs };
    return events;
  }

  /** Updates the warnings, and returns the time until which the writes of all regions have been returned. */
  #assess(): number {
    const { topology, placement, clock } = this.#deps;
    const { namespace, region } = this.saved;
    const readMs = completeUntil(this.#coverage.openGaps(), namespace, NEVER);
    const info = placement.namespace(namespace);
    const lag = this.#lag;
    if (info === null || lag === null) return this.reached.completeMs;
    const writers = writersOf(topology, info);
    const isUnread = !this.isBehind && clock.nowMs() - readMs > UNREAD_MS_MAX;
    this.warnings = [
      ...(isUnread ? ["changes may be missing, because most replicas of some keys are not responding"] : []),
      ...firstOf(this.#undecodable, 1).map(
        (key) =>
          `the key ${JSON.stringify(key)} is missing, because its record is corrupt; replace or delete it`,
      ),
      ...lagWarnings(writers, region, lag.regions),
    ];
    const confirmed = regionsToConfirm(writers, [region]).map((name) => {
      const answer = lag.regions.find((each) => each.region === name);
      return answer === undefined ? this.reached.completeMs : Math.max(0, lag.asked.ms - answer.oldestMs);
    });
    return Math.min(readMs, ...confirmed);
  }

  *#askRegions(): Task {
    this.#lagDueMs = Infinity;
    this.#lag = yield* measureLag(this.#deps);
    this.#lagDueMs = this.#deps.timers.nowMs() + LAG_EVERY_MS;
  }

  *#fill(): Task {
    this.#poll();
    // Only the first page waits for the round trip between regions.
    if (this.#lag === null) yield* this.#askRegions();
    else if (this.#deps.timers.nowMs() >= this.#lagDueMs) runTask(this.#askRegions(), () => undefined);
    if (this.#scan !== null) return yield* this.#scanPage(this.#scan);
    const { self, peers } = this.#deps;
    const waiting = [...this.#coverage.cursors.values()]
      .filter(({ member }) => !this.#asked.has(member) && (member === self || peers.reachable(member)))
      .sort((a, b) => a.through.stamp - b.through.stamp);
    this.isBehind = false;
    yield* this.#askJournals(
      waiting.slice(0, ASKED_MAX).map(({ member }) => member),
      JOURNAL_TIMEOUT_MS,
    );
    const gapMs = completeUntil(this.#coverage.state.gaps, this.saved.namespace, 0);
    if (gapMs === NEVER) return;
    this.#queue.clear();
    throw new TaskError(
      "GAP",
      `feed ${this.#name} has missed changes: members lost or dropped journal entries before the feed read them (retention is limited by journalRetentionBytes); drop the feed and create it again with the SNAPSHOT option`,
    );
  }

  #poll(): { readonly stamp: number; readonly ms: number } {
    const { topology, clock } = this.#deps;
    const now = { stamp: clock.reading(), ms: clock.nowMs() };
    if (isDeletedNamespace(topology, this.saved.namespace))
      throw new TaskError("INVALID", DELETED_NAMESPACE_TEXT);
    this.#coverage.onTopology(topology.current, now);
    this.#coverage.forgetDeleted(() => true);
    return now;
  }

  /** Asks these members for their next pages, and takes those that arrive before the timeout. */
  *#askJournals(members: readonly MemberId[], journalTimeoutMs: number): Task {
    const { calls, timers } = this.#deps;
    const { namespace: keysOf, slots, coverage, completeMs } = this.saved;
    const saved = new Map(coverage.cursors.map(({ member, position }) => [member, position]));
    yield* wait<void>((resume) => {
      const timer = new Delay(timers, journalTimeoutMs, resume);
      let left = members.length;
      for (const member of members) {
        const from = this.#coverage.cursors.get(member)?.position ?? null;
        const request = {
          reader: FEED_PREFIX + this.#name,
          worker: WHOLE,
          from,
          saved: saved.get(member) ?? null,
          slots,
          keysOf,
          ...NO_REPORT,
          completeMs,
        };
        this.#asked.set(member, null);
        calls.call(member, readJournal, request, ({ reply }) => {
          if (reply === null) this.#asked.delete(member);
          else this.#asked.set(member, reply);
          if (--left === 0) timer.endNow();
        });
      }
    });
    for (const [member, page] of this.#asked) {
      if (page === null) continue;
      this.#asked.delete(member);
      for (const { storageKey } of readChanges(page.changes)) this.#enqueue(keyOfRecordKey(storageKey));
      this.#coverage.onPage(member, page);
      this.isBehind ||= page.isMore;
    }
  }

  *#scanPage(cursor: number): Task {
    const { coordinator, limits } = this.#deps;
    const { namespace, slots } = this.saved;
    const request = {
      namespace,
      cursor,
      slotEnd: slots.last + 1,
      count: SCAN_KEYS,
      timeoutMs: limits.requestTimeoutMs,
    };
    const page = yield* wait<ScanResult>((resume) =>
      coordinator.scan(request, { onScanned: (_tag, result) => resume(result) }, 0),
    );
    if (page.code !== "OK") throw failure(page.code, page.text);
    for (const key of page.keys) this.#enqueue(key);
    this.#scan = page.cursor === 0 ? null : page.cursor;
  }

  #enqueue(key: Bytes): void {
    const { pattern } = this.saved;
    if (pattern.length === 0 || this.#matches(pattern, key)) this.#queue.add(latin1Decode(key));
  }

  /** Returns null for a key that cannot be decoded, and takes it off the queue, which it would block. */
  *#read(key: Bytes): Task<FeedEvent | null> {
    const { self, placement, peers, coordinator, limits } = this.#deps;
    const { namespace } = this.saved;
    const { members, extra } = placement.electorateOf(namespace, slotOf(key));
    // Read all replicas: a majority could miss a write that only the reporting member has so far.
    const reachable = members.filter((id) => id === self || peers.reachable(id)).length - extra;
    const r = Math.max(reachable, Math.floor((members.length - extra) / 2) + 1);
    const request = {
      namespace,
      key,
      r,
      metadataOnly: false,
      repair: "before",
      serial: false,
      timeoutMs: limits.requestTimeoutMs,
    } as const;
    const outcome = yield* wait<FeedEvent | TaskError | null>((resume) => {
      const onGet = (_tag: number, result: GetResult): void => {
        if (result.isUndecodable === true) return resume(null);
        if (result.code !== "OK") return resume(failure(result.code, result.text));
        const live = result.versions().filter((version) => isLiveVersion(version, result.nowMs));
        resume({ key, versions: live.map((version) => ({ ...version, value: copyBytes(version.value) })) });
      };
      coordinator.get(request, { onGet }, 0);
    });
    if (outcome instanceof TaskError) throw outcome;
    const name = latin1Decode(key);
    if (outcome !== null) this.#undecodable.delete(name);
    else if (this.#queue.delete(name) && this.#undecodable.size < REMEMBERED_MAX) this.#undecodable.add(name);
    return outcome;
  }

  /** Takes the event's key off the queue. Returns false if the last event of that key had the same state. */
  #isNew({ key, versions }: FeedEvent): boolean {
    const name = latin1Decode(key);
    const state =
      versions[0]?.merge === undefined
        ? versions.map(({ dot, expiryMs }) => `${dotText(dot)} ${expiryMs}`).join()
        : latin1Decode(fingerprintOf(versions, 0));
    this.#queue.delete(name);
    if (this.#returned.get(name) === state) return false;
    if (this.#returned.size >= REMEMBERED_MAX) this.#returned.clear();
    this.#returned.set(name, state);
    return true;
  }
}

function firstOf(keys: ReadonlySet<string>, count: number): string[] {
  const first: string[] = [];
  for (const key of keys) if (first.push(key) === count) break;
  return first;
}
