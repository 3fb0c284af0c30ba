/**
 * Decides whether an overwrite must be sent again, to cover versions that its coordinator did not know.
 * Otherwise a replica that was down would keep an old value as a sibling of a plain SET.
 *
 * With its acknowledgment, each replica reports the entries of its version vector that are older than the
 * write, but that the record does not cover. The next round sends the same dot with those entries added.
 * Other replicas may acknowledge that round and report more entries, so in rare cases a third one follows.
 */
import { assert } from "../../base/assert.ts";
import { type Bytes, EMPTY_BYTES, bytesEqual, copyBytes } from "../../base/bytes.ts";
import { contextMaxClock, contextUnion, isContext } from "../../algorithms/version/causal-context.ts";

export class CoveringRound {
  /** Whether the reports since the last `begin` call for another round. */
  isNeeded = false;
  #hasBegun = false;
  /** The union of all reported entries. Null until the first report. */
  #reported: Bytes | null = null;

  /** `isSibling`: the replica keeps an older version next to the write, whose dot has `clock`. */
  onReport(isSibling: boolean, entries: Bytes, clock: number): void {
    const isEmpty = entries.length === 0;
    // The peer's bytes become part of the record, so they must be well formed and cover only older writes.
    if (!isEmpty && !(isContext(entries) && contextMaxClock(entries) < clock)) return;
    const known = this.#reported ?? EMPTY_BYTES;
    const all = contextUnion(known, isEmpty ? entries : copyBytes(entries));
    // Each further round must add an entry, so that the rounds end.
    if (this.#hasBegun) this.isNeeded ||= isSibling && !bytesEqual(known, all);
    // If reports differ, one replica's entry may cover a version that another replica still shows.
    else this.isNeeded ||= isSibling || (this.#reported !== null && !bytesEqual(known, entries));
    this.#reported = all;
  }

  /** Returns the version vector entries that the next round adds to the record. */
  begin(): Bytes {
    assert(this.isNeeded && this.#reported !== null, "only a replica's report leads to another round");
    this.isNeeded = false;
    this.#hasBegun = true;
    return this.#reported;
  }
}
