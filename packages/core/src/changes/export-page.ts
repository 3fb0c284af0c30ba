/**
 * Reads a page of whole records, merged from a majority of their replicas, for the snapshot of a backup and
 * for `kvorum export`. Pages include tombstones: a restore merges journal entries from shortly before the
 * page, which may still have the deleted value.
 */
import { type Bytes, EMPTY_BYTES, bytesEqual, compareBytes } from "../base/bytes.ts";
import { OUTCOMES } from "../base/outcome.ts";
import { type Task, TaskError, all, wait } from "../base/task.ts";
import { type CompareRecordsDeps, readShared } from "../repair/antientropy/range-sync.ts";
import { type RowPage, isPageOf, rowPage, valueIn } from "../repair/antientropy/row-pages.ts";
import { partitionOf } from "../repair/antientropy/shared-partitions.ts";
import { defineCall } from "../replication/calls/call.ts";
import type { CallResult, Calls } from "../replication/calls/calls.ts";
import { bytes, checked, fields, list, u16, u64 } from "../wire/codec.ts";
import { type Limits, marginMsOf } from "../model/limits.ts";
import type { MemberId } from "../model/member.ts";
import { type NamespaceId, SYSTEM_NAMESPACE } from "../model/namespace.ts";
import type { Electorate, Topology } from "../model/topology.ts";
import type { JournalTime } from "../ports/journal-tail.ts";
import type { Row } from "../ports/storage.ts";
import { cheapestQuorum } from "../algorithms/quorum/regions.ts";
import { Delay, type Timers } from "../control/timers.ts";
import type { AwaitedValue, UnfinishedWrites } from "../coordinator/cas/unfinished-writes.ts";
import { shortageText } from "../coordinator/scan/scan-plan.ts";
import type { Peers } from "../replication/replica/peers.ts";
import { slotsOfPartition } from "../algorithms/ring/placement.ts";
import { isServedIn, regionOf } from "../algorithms/ring/regions.ts";
import { SLOTS } from "../algorithms/ring/slot.ts";
import {
  type KeySpace,
  isRecordKey,
  namespaceOfRecordKey,
  slotOfRecordKey,
  slotStart,
  bucketStart,
} from "../storage/keyspace.ts";
import type { KeyPlacement } from "../cluster/topology/key-placement.ts";
import { HLC_TICKS, type HybridClock } from "../algorithms/version/hlc.ts";
import { mergeRecords, sameRecord, supersedes } from "../algorithms/version/reconcile.ts";
import { moment } from "./journal-call.ts";

export interface ExportRequest {
  /** The storage key at which the page begins: `bucketStart(slot, 0, 0)`, or `next` of the page before. */
  readonly from: Bytes;
  readonly lastSlot: number;
  /**
   * One namespace is read from the same quorum as its keys, which may include other regions. 0 reads this
   * region's copy of all namespaces that it serves, so that its backup continues while it is cut off.
   */
  readonly namespace: NamespaceId;
}

export interface ExportPage extends RowPage {
  /** The namespaces that were read. */
  readonly namespaces: readonly NamespaceId[];
  readonly began: JournalTime;
  readonly endedMs: number;
  /** The journal from this stamp on has all writes that the page lacks, and revives no deleted value. */
  readonly logFrom: number;
}

const start = checked(bytes, (key) => isRecordKey(key) && slotOfRecordKey(key) < SLOTS);

/** The rows of one page, which may come from several replicas. */
export const mergedRows = list(fields<Row>({ key: bytes, value: bytes }), 0xffff);

export const exportFormat = {
  request: checked(
    fields<ExportRequest>({ from: start, lastSlot: u16, namespace: u16 }),
    ({ from, lastSlot }) => slotOfRecordKey(from) <= lastSlot && lastSlot < SLOTS,
  ),
  reply: fields<ExportPage>({
    rows: mergedRows,
    next: bytes,
    namespaces: list(u16, 0xffff),
    began: moment,
    endedMs: u64,
    logFrom: u64,
  }),
};

export interface ReadRecordsDeps extends CompareRecordsDeps {
  readonly placement: KeyPlacement;
  readonly isRecovering: () => boolean;
  readonly timers: Timers;
  readonly unfinished: Pick<UnfinishedWrites, "within">;
}

const COMMIT_POLL_MS = 50;

/**
 * Reads a page once the values that were accepted in its range are committed. Their clients may have a reply
 * from a region that has been destroyed since.
 */
function readCommitted(
  deps: ReadRecordsDeps,
  range: Parameters<typeof readShared>[1],
  ended: Parameters<typeof readShared>[3],
  unfinished = deps.unfinished.within(range),
): void {
  const awaited = unfinished.filter(
    (each) =>
      (range.namespace ?? namespaceOfRecordKey(each.storageKey)) === namespaceOfRecordKey(each.storageKey) &&
      each.isAwaited(),
  );
  readShared(deps, range, CLIENT_NAMESPACES, (page) => {
    if (page === null || !awaited.some((value) => lacks(page, value))) ended(page);
    else void new Delay(deps.timers, COMMIT_POLL_MS, () => readCommitted(deps, range, ended, awaited));
  });
}

function lacks({ rows, next }: RowPage, { storageKey, accepted }: AwaitedValue): boolean {
  if (next.length > 0 && compareBytes(storageKey, next) >= 0) return false;
  const record = valueIn(rows, storageKey);
  return record === null || accepted === null || !supersedes(record, accepted);
}

/** Rows read in key order that count as one operation of the background budget. */
const ROWS_OF_OPERATION = 64;

const CLIENT_NAMESPACES = { has: (id: NamespaceId): boolean => id !== SYSTEM_NAMESPACE };

/** Returns one page of a replica's committed records. The range lies in one partition. */
export const readRecords = defineCall({
  number: 18,
  name: "ReadRecords",
  request: fields({ from: start, to: bytes, namespace: u16 }),
  reply: rowPage,
  serve(deps: ReadRecordsDeps, { namespace, ...range }, caller) {
    const { self, placement, budget, clock, isRecovering } = deps;
    const slot = slotOfRecordKey(range.from);
    const counts = (): boolean =>
      caller.epoch >= placement.sinceOf(slot) && placement.replicasOf(SYSTEM_NAMESPACE, slot).includes(self);
    const onGranted = (): void => {
      if (clock.reading() > caller.deadline) return;
      if (isRecovering()) return caller.refuse("LOADING");
      readCommitted(deps, { ...range, namespace: namespace === 0 ? null : namespace }, (page) => {
        // Checked after the read, because the partition may have been handed over and deleted meanwhile.
        if (!counts() || isRecovering()) caller.refuse("EPOCH");
        else if (page === null || page.hasCorruptRecord) caller.refuse("CORRUPT");
        else budget.charge("exchange", caller.reply(page), page.rows.length / ROWS_OF_OPERATION);
      });
    };
    if (compareBytes(range.from, range.to) < 0 && compareBytes(range.to, slotStart(SLOTS)) <= 0)
      budget.request("exchange", { onGranted });
    else caller.refuse("INVALID");
  },
});

export interface ExportDeps {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly clock: HybridClock;
  readonly calls: Calls;
  readonly peers: Pick<Peers, "reachable" | "roundTripMs">;
  readonly placement: KeyPlacement;
  readonly isRecovering: () => boolean;
}

/** Reads a page within one partition. `next` is empty after `lastSlot`. Throws `TaskError`. */
export function* exportPage(
  deps: ExportDeps,
  { from, lastSlot, namespace }: ExportRequest,
): Task<ExportPage> {
  const { topology, limits, clock, placement, isRecovering } = deps;
  const failed = new Map<MemberId, string>();
  for (;;) {
    if (isRecovering() || placement.regionChange !== null)
      throw new TaskError("LOADING", OUTCOMES.LOADING.text);
    const slot = slotOfRecordKey(from);
    const last = Math.min(
      lastSlot,
      slotsOfPartition(partitionOf(topology, slot), topology.preferenceLists.length).last,
    );
    const range = { from, to: slotStart(last + 1) };
    const electorates = electoratesOf(deps, namespace, slot);
    const asked = quorumOf(deps, electorates, failed, slot, namespace === 0);
    const began = { stamp: clock.reading(), ms: clock.nowMs() };
    const outcomes = yield* all(asked.map((member) => askReplica(deps, member, range, namespace)));
    const pages = new Map<MemberId, RowPage>();
    for (const [at, member] of asked.entries()) {
      const outcome = outcomes[at];
      if (outcome instanceof TaskError) failed.set(member, outcome.code);
      else if (outcome !== undefined) pages.set(member, outcome);
    }
    if (pages.size < asked.length) continue;
    const logFrom = Math.max(0, began.stamp - marginMsOf(limits) * HLC_TICKS);
    // A tombstone outlasts older entries by `recordAgeMsMax` (design/tombstone-gc.md#protocol).
    if (clock.reading() - logFrom >= limits.recordAgeMsMax * HLC_TICKS)
      throw new TaskError(
        "TIMEOUT",
        "the replicas took too long to return a page; nothing was changed; retry the request",
      );
    const [end] = [...pages.values()]
      .flatMap(({ next }) => (next.length > 0 ? [next] : []))
      .sort(compareBytes);
    const next = end ?? (last < lastSlot ? bucketStart(last + 1, 0, 0) : EMPTY_BYTES);
    return {
      rows: merged(pages, end ?? range.to, electorates),
      next,
      namespaces: [...electorates.keys()],
      began,
      endedMs: clock.nowMs(),
      logFrom,
    };
  }
}

/** The replicas of each namespace, by region. */
type Electorates = ReadonlyMap<NamespaceId, readonly Electorate[]>;

function electoratesOf(
  { topology, placement }: ExportDeps,
  namespace: NamespaceId,
  slot: number,
): Electorates {
  const served = topology.namespaces.filter(
    (info) => (namespace === 0 || info.id === namespace) && isServedIn(info, topology.region),
  );
  if (namespace !== 0 && served.length === 0)
    throw new TaskError("INVALID", "this region does not serve the namespace");
  return new Map(
    served.map(({ id }) => [
      id,
      namespace === 0 ? [placement.electorateOf(id, slot)] : placement.readElectoratesOf(id, slot),
    ]),
  );
}

/** Chooses few members that include a quorum of each namespace: this member first, and then the nearest. */
function quorumOf(
  deps: ExportDeps,
  electorates: Electorates,
  failed: ReadonlyMap<MemberId, string>,
  slot: number,
  isLocal: boolean,
): MemberId[] {
  const { self, topology, peers } = deps;
  const chosen = new Set<MemberId>();
  const cost = (id: MemberId): number => {
    if (failed.has(id) || (id !== self && !peers.reachable(id))) return Infinity;
    if (id === self) return -1;
    return regionOf(topology, id) === regionOf(topology, self) ? 0 : peers.roundTripMs(id);
  };
  const bySize = [...electorates].sort(
    ([, [a]], [, [b]]) => (a?.members.length ?? 0) - (b?.members.length ?? 0),
  );
  for (const [namespace, regions] of bySize) {
    const quorum = cheapestQuorum(regions, chosen, cost);
    if (quorum === null) {
      const refusals = [...failed].map(([member, code]) => `; member ${member} returned ${code}`).join("");
      throw new TaskError("QUORUM", shortageText(deps, namespace, slot, cost, isLocal) + refusals);
    }
    for (const id of quorum) chosen.add(id);
  }
  return [...chosen];
}

function* askReplica(
  { calls }: ExportDeps,
  member: MemberId,
  range: KeySpace,
  namespace: NamespaceId,
): Task<RowPage> {
  const { code, reply } = yield* wait<CallResult<RowPage>>((resume) =>
    calls.call(member, readRecords, { ...range, namespace }, resume),
  );
  if (reply === null || !isPageOf(range, reply)) throw new TaskError(code === "OK" ? "CORRUPT" : code, "");
  return reply;
}

/** Merges the rows before `end`, of each key only those of its replicas. */
function merged(pages: ReadonlyMap<MemberId, RowPage>, end: Bytes, electorates: Electorates): Row[] {
  let rows: Row[] = [];
  for (const [member, page] of pages) {
    const namespaces = new Set(
      [...electorates].flatMap(([id, regions]) =>
        regions.some(({ members }) => members.includes(member)) ? id : [],
      ),
    );
    const held = page.rows.filter(
      ({ key }) => namespaces.has(namespaceOfRecordKey(key)) && compareBytes(key, end) < 0,
    );
    rows = mergeSorted(rows, held);
  }
  return rows;
}

function mergeSorted(one: readonly Row[], other: readonly Row[]): Row[] {
  const rows: Row[] = [];
  let at = 0;
  for (const row of one) {
    let next = other[at];
    for (; next !== undefined && compareBytes(next.key, row.key) < 0; next = other[++at]) rows.push(next);
    if (next !== undefined && bytesEqual(next.key, row.key)) {
      const value = sameRecord(row.value, next.value) ? row.value : mergeRecords(row.value, next.value);
      rows.push({ key: row.key, value: value ?? row.value });
      at++;
    } else rows.push(row);
  }
  return rows.concat(other.slice(at));
}
