/**
 * Asks an acceptor to store a proposer's entry in its conflict ledger (design/versions.md#conflict-ledger).
 */
import { slotOf } from "../../algorithms/ring/slot.ts";
import type { HybridClock } from "../../algorithms/version/hlc.ts";
import type { KeyPlacement } from "../../cluster/topology/key-placement.ts";
import { decodeConflict } from "../../storage/conflict-row.ts";
import { recordKey } from "../../storage/keyspace.ts";
import { bytes, fields, u32 } from "../../wire/codec.ts";
import { defineCall } from "../../replication/calls/call.ts";
import type { Storable } from "../../replication/replica/record-merge.ts";
import type { ConflictLedger } from "../../replication/ledger/conflict-ledger.ts";
import type { ConflictRow } from "../../replication/ledger/conflict-page.ts";

export interface StoreConflictDeps {
  readonly clock: HybridClock;
  readonly placement: KeyPlacement;
  readonly ledger: ConflictLedger;
  readonly storable: Storable;
}

/** Needs `PROTOCOL_SHARED_LEDGER`. The reply means that the entry is on disk. */
export const storeConflict = defineCall({
  number: 39,
  name: "StoreConflict",
  isForClient: true,
  endsOnSilence: true,
  request: fields<ConflictRow>({ number: u32, row: bytes }),
  reply: fields({}),
  serve({ clock, placement, ledger, storable }: StoreConflictDeps, { number, row }, caller) {
    const conflict = decodeConflict(row);
    if (conflict === null) return caller.refuse("INVALID");
    const { instant, namespace, key } = conflict;
    if (placement.isElsewhere(namespace)) return caller.refuse("EPOCH");
    // An entry from the future would outlast the retention period.
    if (clock.tooFarAhead(instant)) return caller.refuse("CLOCK");
    const storageKey = recordKey(slotOf(key), namespace, key);
    const code = storable(storageKey);
    if (code !== "OK") return caller.refuse(code);
    ledger.store(storageKey, { instant, number, row }, "fsync", () => caller.reply({}));
  },
});
