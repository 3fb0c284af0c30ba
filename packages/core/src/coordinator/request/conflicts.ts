/** Request and result of listing conflict ledgers. */
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import type { Conflict } from "../../storage/conflict-row.ts";
import type { ConflictCursor, ConflictQuery } from "../../replication/ledger/conflict-page.ts";

/** Asks for a page of 1 to `conflictPageMax` entries. `key` must not change until the answer. */
export interface ConflictsRequest extends ConflictQuery {
  readonly timeoutMs: number;
}

/** A ledger entry, with a member that stores it. Other entries may have the same version. */
export interface FoundConflict extends Conflict {
  readonly member: MemberId;
  readonly number: number;
}

export interface ConflictsPage {
  /** `OK`, or `OVERLOADED` if the request was refused and no ledger was read. */
  readonly code: OutcomeCode;
  /** Ledger entries, newest first. */
  readonly entries: readonly FoundConflict[];
  /** Members that could not be asked, or have not answered in time. */
  readonly unavailable: readonly MemberId[];
  /** Cursor to pass as `below` for the next page, or null after the last page. */
  readonly next: ConflictCursor | null;
}

export interface ConflictsHandler {
  onConflicts(tag: number, page: ConflictsPage): void;
}
