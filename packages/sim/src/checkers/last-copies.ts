/** Members never remove the last copy of a key, and a restore brings back no forgotten key unless the operator chose that. */
import { type Violation, violation } from "../history/history.ts";

export interface RestoreOutcome {
  /** Keys that no client ever deleted, and that were on some member's disk when the members were started again. */
  readonly survivors: readonly string[];
  /** Keys that were deleted and had left all disks before the restore, and that have to stay away. */
  readonly forgotten: readonly string[];
  /** Keys that can be read in the end. */
  readonly found: ReadonlySet<string>;
}

export function checkLastCopies({ survivors, forgotten, found }: RestoreOutcome): Violation[] {
  const lost = survivors.filter((key) => !found.has(key));
  const back = forgotten.filter((key) => found.has(key));
  return [
    ...(lost.length === 0 ? [] : [violation("last-copy", `the last copies are gone of ${lost.join(", ")}`)]),
    ...(back.length === 0 ? [] : [violation("resurrection", `a copy brought back ${back.join(", ")}`)]),
  ];
}
