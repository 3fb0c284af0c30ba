/**
 * Loads one key range from a peer's checkpoint, while reads and writes of the range continue
 * (design/repair.md#streaming):
 *
 * 1. The hash trees of its slots are stored as unknown, so that a start after a crash rebuilds them.
 * 2. Pages are fetched, and the worker thread checks and digests their records.
 * 3. A record whose key is absent here is ingested into the engine. All other records are merged as in an
 *    exchange.
 * 4. When the engine has been flushed, the hash trees are stored again.
 */
import { HLC_TICKS } from "../../algorithms/version/hlc.ts";
import { supersedes } from "../../algorithms/version/reconcile.ts";
import { assert } from "../../base/assert.ts";
import { ByteReader } from "../../base/byte-reader.ts";
import { type Bytes, EMPTY_BYTES, bytesEqual, compareBytes, copyBytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { type Task, wait } from "../../base/task.ts";
import { type Timers, sleep } from "../../control/timers.ts";
import { memberOf } from "../../model/member.ts";
import type { RegionId } from "../../model/topology.ts";
import type { BulkWorker } from "../../ports/bulk-worker.ts";
import type { Row } from "../../ports/storage.ts";
import type { CallResult } from "../../replication/calls/calls.ts";
import { isTooOld, type RecordMerge } from "../../replication/replica/record-merge.ts";
import type { TimestampIssuer } from "../../replication/replica/timestamp-issuer.ts";
import { type KeySpace } from "../../storage/keyspace.ts";
import type { RangeWatch } from "../../storage/range-watch.ts";
import {
  type IncomingRow,
  type RangeSyncDeps,
  type RangeSyncHost,
  type SharedPage,
  readRecordPage,
  prepareMerge,
} from "../antientropy/range-sync.ts";
import { isPageOf, valueIn } from "../antientropy/row-pages.ts";
import { type SharedScope, workClassOf } from "../antientropy/shared-partitions.ts";
import { TreeChange } from "../hashtree/tree-change.ts";
import { mergePage } from "../pages/merge-page.ts";
import { readPackedRow } from "./packed-rows.ts";
import { type StreamedPage, streamRecords } from "./stream-sender.ts";
import { localRegion } from "../../algorithms/ring/regions.ts";

export interface PieceDeps extends RangeSyncDeps {
  readonly timers: Timers;
  readonly issuer: Pick<TimestampIssuer, "saveNow">;
  readonly bulkWorker: BulkWorker;
  readonly isRecovering: () => boolean;
  /** Counts the keys that this member has ingested. */
  readonly streamed: { keys: number };
}

export interface PiecePlan extends KeySpace {
  readonly exchange: RangeSyncHost;
  readonly share: SharedScope;
  /** The slots of the range whose records may be ingested. */
  readonly slots: readonly number[];
  /** The hybrid clock before which the peer's checkpoint must not have been taken. */
  readonly since: number;
}

/** A piece ends early after this long, because other exchanges of its range wait until it is flushed. */
export const PIECE_MS = 2_000;
/** A piece is left to the exchange if this member has half of its rows so far, and this many more. */
const EQUAL_ROWS_MIN = 64;
/** Pause before each page while the engine is behind the journal, so that clients come first. */
const BEHIND_MS = 250;

/**
 * The latest clock of a record from the region `from` that may bypass the journal, or 0 if none may. Backups
 * and feeds read the journals of one region (design/backup.md#reading-journals). They need a recent record,
 * whose write may not be acknowledged yet, and a record from another region. The second does not apply to a
 * new region or a recovering member, because readers count that time as a gap.
 */
export function ingestibleUntil(
  { self, topology, clock, limits, isRecovering }: PieceDeps,
  from: RegionId,
): number {
  const { readers, region: here } = topology;
  // A later clock has to be observed, and the persisted ceiling raised above it, as a merge does.
  const covered = Math.min(clock.reading(), clock.ceiling);
  if (!readers.some(({ region }) => region === memberOf(topology, self)?.region)) return covered;
  const isGap = isRecovering() || localRegion(topology).change?.kind === "syncing";
  return from === here || isGap ? covered - limits.recordAgeMsMax * HLC_TICKS : 0;
}

/** A read of our records up to `to`, for one or more pages. `watch` says which are still current. */
interface OwnRecords {
  readonly rows: readonly Row[];
  readonly to: Bytes;
  readonly watch: RangeWatch;
}

interface SortedPage {
  /** The rows to ingest. */
  readonly keys: Bytes[];
  readonly records: Bytes[];
  /** The rows to merge. */
  readonly merged: IncomingRow[];
}

export class Piece {
  readonly #deps: PieceDeps;
  readonly #plan: PiecePlan;
  readonly #endings: readonly (() => void)[];
  #own: OwnRecords | null = null;
  /** The key at which loading continues. */
  from: Bytes;
  /** The rows received so far, their size, and how many of them this member had already. */
  rows = 0;
  bytes = 0;
  #equalRows = 0;

  /** Each piece must end with `onFlushed`, even if `load` fails. */
  constructor(deps: PieceDeps, plan: PiecePlan) {
    assert(
      compareBytes(plan.from, plan.to) < 0 && plan.slots.length > 0,
      "a piece has keys and slots to load",
    );
    this.#deps = deps;
    this.#plan = plan;
    this.from = plan.from;
    this.#endings = [deps.hashTrees.onLoading(plan.slots), deps.store.unflushed.add(plan)];
  }

  /** Runs steps 1 to 3. The piece may end before its range does, even if the result is `OK`: see `from`. */
  *load(): Task<OutcomeCode> {
    const { issuer, timers } = this.#deps;
    const { to } = this.#plan;
    const untilMs = timers.nowMs() + PIECE_MS;
    // The fsync of a new clock ceiling also covers the unknown hash trees.
    yield* wait<void>((resume) => issuer.saveNow(resume));
    let code: OutcomeCode;
    do {
      code = yield* this.#loadPage();
      // An interrupted stream has loaded this range before, so the exchange has less to read.
      if (this.#equalRows > EQUAL_ROWS_MIN + this.rows / 2) this.from = to;
    } while (code === "OK" && compareBytes(this.from, to) < 0 && timers.nowMs() < untilMs);
    this.#discardOwn();
    return code;
  }

  onFlushed(): void {
    assert(this.#own === null, "a piece is flushed only after its last page");
    for (const end of this.#endings) end();
  }

  *#loadPage(): Task<OutcomeCode> {
    const { budget, calls, storage, timers, bulkWorker, hashTrees } = this.#deps;
    const { exchange, since } = this.#plan;
    const { peer, purpose, counts } = exchange;
    if (storage.isEngineBehind === true) yield* sleep(timers, BEHIND_MS);
    const settle = yield* wait<(bytes: number) => void>((resume) =>
      budget.requestPage(workClassOf(purpose), resume),
    );
    const own = this.#own ?? (yield* this.#readOwn());
    if (own === null) return "CORRUPT";
    assert(
      bytesEqual(own.watch.from, this.from),
      "a page begins where the watch of this member's records does",
    );
    const range = { from: this.from, to: own.to };
    const { code, reply, bytes } = yield* wait<CallResult<StreamedPage>>((resume) =>
      calls.callForPage(peer, streamRecords, (bytesMax) => ({ purpose, ...range, since, bytesMax }), resume),
    );
    counts.bytes += bytes;
    settle(bytes);
    if (reply === null) return code;
    if (!isPageOf(range, { rows: [], next: reply.next })) return "CORRUPT";
    const end = reply.next.length > 0 ? copyBytes(reply.next) : own.to;
    const unchecked = { rows: reply.rows, from: range.from, to: end, seed: hashTrees.trees.seed };
    const summary = yield* wait<Bytes | null>((resume) => bulkWorker.summarize(unchecked, resume));
    const stored = summary === null ? "CORRUPT" : yield* this.#store(reply, summary, own);
    if (stored !== "OK") return stored;
    this.from = end;
    own.watch.advanceTo(end);
    if (end === own.to || !own.watch.isValid) this.#discardOwn();
    return "OK";
  }

  *#readOwn(): Task<OwnRecords | null> {
    const { to } = this.#plan;
    // All namespaces are read, because more of them may be shared by the time that a page arrives.
    const allNamespaces = { has: () => true, region: this.#plan.share.region };
    const watch = this.#deps.store.watch({ from: this.from, to });
    const page = yield* wait<SharedPage | null>((resume) =>
      readRecordPage(this.#deps, watch, allNamespaces, resume),
    );
    // A corrupt record is left out of the page, but is not absent.
    if (page === null || page.hasCorruptRecord) watch.invalidate();
    const { rows = [], next = EMPTY_BYTES } = page ?? {};
    this.#own = { rows, to: next.length > 0 ? next : to, watch };
    return page && this.#own;
  }

  #discardOwn(): void {
    if (this.#own !== null) this.#deps.store.unwatch(this.#own.watch);
    this.#own = null;
  }

  /** Checks the conditions of a merge once for the whole page, in the iteration that ingests it. */
  *#store({ rows, deadline }: StreamedPage, summary: Bytes, own: OwnRecords): Task<OutcomeCode> {
    const { store, copyable } = this.#deps;
    const { exchange, share } = this.#plan;
    if (!exchange.isWanted(share)) return "EPOCH";
    if (isTooOld(this.#deps, deadline)) return "TIMEOUT";
    const admitted = copyable(rows.length);
    if (admitted !== "OK") return admitted;
    const { keys, records, merged } = this.#sort(new ByteReader(rows), new ByteReader(summary), own);
    yield* wait<void>((resume) => store.ingest(keys, records, own.watch, resume));
    const codes = yield* this.#merge(merged, deadline, own.watch);
    const copied = keys.length + codes.filter((code) => code === "OK").length;
    exchange.counts.different += copied;
    exchange.counts.repaired += copied;
    this.#deps.streamed.keys += keys.length;
    this.bytes += rows.length;
    return "OK";
  }

  /** Merges rows in parts, serving requests in between, and returns the outcome of each. */
  #merge(rows: readonly IncomingRow[], deadline: number, watch: RangeWatch): Task<OutcomeCode[]> {
    const { exchange, share } = this.#plan;
    const mergePart = (part: readonly IncomingRow[], ended: (codes: OutcomeCode[]) => void): void => {
      // The partition may have been handed over and deleted while the part waited.
      if (!exchange.isWanted(share)) return ended(part.map(() => "EPOCH"));
      const begin = (merge: RecordMerge, row: IncomingRow): OutcomeCode => {
        const code = prepareMerge(this.#deps, exchange.purpose, share, merge, row);
        if (code === "OK") merge.startFrom(row.stored, watch);
        return code;
      };
      mergePage(this.#deps, { rows: part, deadline }, begin, ended);
    };
    return wait((resume) => this.#deps.merges.add(rows, mergePart, resume));
  }

  /** Divides a page's rows, and adds those to ingest to the hash trees. Exchanges repair corrupt ones. */
  #sort(rows: ByteReader, summary: ByteReader, own: OwnRecords): SortedPage {
    const { store, hashTrees } = this.#deps;
    const { share, slots } = this.#plan;
    const until = ingestibleUntil(this.#deps, share.region);
    const sorted: SortedPage = { keys: [], records: [], merged: [] };
    const change = new TreeChange();
    let slot = -1;
    let namespace = -1;
    let isPlanned = false;
    while (rows.left > 0) {
      const { key, value } = readPackedRow(rows);
      const clock = summary.u64();
      if (clock === 0) continue;
      change.read(summary.u16(), summary);
      if (change.slot !== slot || change.namespace !== namespace) {
        ({ slot, namespace } = change);
        isPlanned = slots.includes(slot) && share.has(namespace);
      }
      if (!isPlanned) continue;
      this.rows++;
      const stored = valueIn(own.rows, key);
      if (stored === null && clock <= until && store.isUntouched(key, own.watch)) {
        assert(
          hashTrees.trees.loading[slot] !== 0,
          "a record is ingested only while its slot is stored as unknown",
        );
        hashTrees.trees.apply(change);
        sorted.keys.push(key);
        sorted.records.push(value);
      } else if (stored !== null && supersedes(stored, value)) this.#equalRows++;
      else sorted.merged.push({ key, value, stored });
    }
    assert(summary.complete, "a summary has one entry for each row of its page");
    return sorted;
  }
}
