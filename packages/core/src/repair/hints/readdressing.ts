/** Moves hints whose target is no longer a replica of their key. */
import { type Bytes, copyBytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import type { HintKeeper } from "../../replication/replica/hint-keeper.ts";
import type { KeyPlacement } from "../../cluster/topology/key-placement.ts";
import { LocalMerge } from "../../replication/replica/local-merge.ts";
import type { MergeDeps } from "../../replication/replica/record-merge.ts";
import { type HintKeyFields, hintKey, namespaceOfRecordKey } from "../../storage/keyspace.ts";

export interface ReaddressDeps {
  readonly self: MemberId;
  readonly placement: KeyPlacement;
  readonly storable: MergeDeps["storable"];
  readonly clock: MergeDeps["clock"];
  readonly limits: MergeDeps["limits"];
  /** The store of this member's own records, and its repairer. */
  readonly records: Pick<MergeDeps, "store" | "repairer">;
}

/**
 * Moves a hint, whose stored value is `row`, to the key's current replicas. Calls `ended(true)` when the old hint can
 * be removed, because it has been re-stored for them or its namespace has left this region, and `ended(false)` if it
 * must be moved again later. Does not call `ended` if the hint needs no move.
 */
export function moveHint(
  deps: ReaddressDeps,
  hints: HintKeeper,
  { kind, target, storageKey }: HintKeyFields,
  row: Bytes,
  ended: (isMoved: boolean) => void,
): void {
  const { self, placement, storable, records, clock, limits } = deps;
  const targets = placement.replicasOfRecordKey(storageKey);
  if (placement.isElsewhere(namespaceOfRecordKey(storageKey))) {
    ended(true);
    return;
  }
  // The former replicas are unknown here, so the hint goes to all current ones. A removed namespace has no replicas.
  if (targets.length === 0 || targets.includes(target)) return;
  const key = copyBytes(storageKey);
  if (kind === "reference") {
    // A copying member takes references, but no copies: its move may be canceled, and a copy may be the only one of its write.
    if (placement.isCopying(target, key)) return;
    for (const replica of targets) if (replica !== self) hints.refer(replica, key);
    ended(true);
    return;
  }
  let left = targets.length;
  const readNow = clock.reading();
  const onKept = (code: string): void => {
    if (code !== "OK") ended(false);
    else if (--left === 0) ended(true);
  };
  for (const replica of targets) {
    const own = { ...records, storable, clock, limits };
    const kept = { ...own, store: hints.copies, repairer: hints.repairer };
    if (replica === self) new LocalMerge(own, key, copyBytes(row), "fsync", readNow, onKept).start();
    else
      new LocalMerge(kept, hintKey("record", replica, key), copyBytes(row), "fsync", readNow, onKept).start();
  }
}
