/**
 * Merges one page of the conflict ledgers of all reachable members, the newest entries first. Entries below
 * the end of any member's page are left for the next page, so that none is skipped. The copies of an entry
 * share a position, and so a page, on which only one of them is listed.
 */
import { type Bytes, bytesEqual } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import { sameDot } from "../../algorithms/version/dot.ts";
import { comparePositions } from "../../replication/ledger/conflict-index.ts";
import type { ConflictCursor, ConflictRow } from "../../replication/ledger/conflict-page.ts";
import { decodeConflict } from "../../storage/conflict-row.ts";
import type { ConflictsRequest, ConflictsHandler, FoundConflict } from "../request/conflicts.ts";
import { type CoordinatorDeps, CoordinatorOperation } from "../operation/coordination.ts";
import { listConflicts } from "./conflicts-call.ts";

/** The values of a page may take this much, so that its reply fits in a client's output buffer. */
const PAGE_BYTES_MAX = 6 * 1024 * 1024;

export class ConflictsOperation extends CoordinatorOperation {
  readonly #request: ConflictsRequest;
  readonly #handler: ConflictsHandler;
  readonly #tag: number;
  readonly #waiting = new Set<MemberId>();
  readonly #unavailable: MemberId[] = [];
  #found: FoundConflict[] = [];
  /** The position below which the result may be incomplete, and the next page begins; null if none. */
  #horizon: ConflictCursor | null = null;
  #done = false;

  constructor(deps: CoordinatorDeps, request: ConflictsRequest, handler: ConflictsHandler, tag: number) {
    super(deps);
    this.#request = request;
    this.#handler = handler;
    this.#tag = tag;
  }

  start(): void {
    const { deps } = this;
    this.register();
    deps.timers.after(this, this.#request.timeoutMs);
    for (const { id } of deps.topology.members) this.#waiting.add(id);
    const { below } = this.#request;
    for (const { id } of deps.topology.members) {
      const query = { ...this.#request, below: below && { ...below, member: id } };
      deps.calls.call(id, listConflicts, query, ({ reply }) => {
        if (this.#done || !this.#waiting.delete(id)) return;
        if (reply === null || !this.#take(id, reply.rows, reply.through)) this.#unavailable.push(id);
        this.#settle();
      });
    }
  }

  override onPeerDown(): void {
    // The call to that peer ends by itself.
  }

  override onTimer(): void {
    this.#unavailable.push(...this.#waiting);
    this.#waiting.clear();
    this.#settle();
  }

  /** Adds a member's page. False if it does not end below the requested start, and so makes no progress. */
  #take(member: MemberId, rows: readonly ConflictRow[], through: ConflictCursor | null): boolean {
    const { below, count } = this.#request;
    const end = through === null ? null : { ...through, member };
    if (end !== null && below !== null && comparePositions(end, below) >= 0) return false;
    for (const { number, row } of rows.slice(0, count)) this.#add(member, number, row);
    if (end !== null) this.#raise(end);
    this.#cut();
    return true;
  }

  #add(member: MemberId, number: number, row: Bytes): void {
    const { namespace, key, below } = this.#request;
    const conflict = decodeConflict(row);
    if (conflict === null || (namespace !== 0 && conflict.namespace !== namespace)) return;
    if (key !== null && !bytesEqual(conflict.key, key)) return;
    const found = { ...conflict, member, number };
    if (below !== null && comparePositions(found, below) >= 0) return;
    const isListed = this.#found.some(
      (each) => comparePositions(each, found) === 0 && sameDot(each.dot, found.dot),
    );
    if (!isListed) this.#found.push(found);
  }

  /** Keeps only the newest `count` entries that fit in a page, and leaves the rest for the next page. */
  #cut(): void {
    this.#found.sort((a, b) => comparePositions(b, a));
    let bytes = 0;
    const fitting = this.#found.filter(({ value }) => (bytes += value?.length ?? 0) <= PAGE_BYTES_MAX);
    const count = Math.min(this.#request.count, fitting.length);
    const last = this.#found[count - 1];
    if (this.#found.length <= count || last === undefined) return;
    this.#found = this.#found.filter((found) => comparePositions(found, last) >= 0);
    this.#raise(cursorOf(last));
  }

  #raise(cursor: ConflictCursor): void {
    if (this.#horizon === null || comparePositions(cursor, this.#horizon) > 0) this.#horizon = cursor;
  }

  #settle(): void {
    if (this.#done || this.#waiting.size > 0) return;
    this.#done = true;
    this.retire();
    const horizon = this.#horizon;
    const entries =
      horizon === null ? this.#found : this.#found.filter((found) => comparePositions(found, horizon) >= 0);
    const unavailable = this.#unavailable.toSorted((a, b) => a - b);
    this.#handler.onConflicts(this.#tag, { code: "OK", entries, unavailable, next: horizon });
  }
}

function cursorOf({ instant, member, number }: FoundConflict): ConflictCursor {
  return { instant, member, number };
}
