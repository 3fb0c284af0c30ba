/** Test fixture: the record and acceptor stores of one replica that holds a single key. */
import type { Bytes } from "../base/bytes.ts";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import { DEFAULT_LIMITS } from "../config/limits.ts";
import { type AcceptorState, NEW_ACCEPTOR, encodeAcceptorRow } from "../paxos/acceptor-row.ts";
import { topologyOf } from "../peers/topology.fixture.ts";
import { slotOf } from "../ring/slot.ts";
import { AcceptorStore } from "../storage/acceptor-store.ts";
import { HeldStorage } from "../storage/held-storage.fixture.ts";
import { acceptorKey, recordKey } from "../storage/keyspace.ts";
import { RecordStore } from "../storage/records/record-store.ts";
import { KeyPlacement } from "../topology/key-placement.ts";
import { HybridClock } from "../version/hlc.ts";
import { ManualClock } from "../version/manual-clock.fixture.ts";
import type { ForgetServerParts } from "./forget-server.ts";

export const START_MS = Date.UTC(2026, 0, 1);
const NAME = latin1Encode("key");
export const KEY = recordKey(slotOf(NAME), 1, NAME);

export class OneReplica {
  readonly storage = new HeldStorage();
  readonly store = new RecordStore(this.storage, DEFAULT_LIMITS);
  readonly acceptors = new AcceptorStore(this.storage, 1_000, { sinceOf: () => 1, runOf: () => 0 }, 0);
  readonly hints: ForgetServerParts["hints"] = {
    isKnown: true,
    keepsCopy: () => false,
    mayHaveKeptSince: () => false,
  };
  readonly wall = new ManualClock(START_MS);
  readonly clock = new HybridClock(this.wall, 1_000, 0);
  readonly parts = {
    self: 1,
    topology: topologyOf([1]),
    limits: DEFAULT_LIMITS,
    clock: this.clock,
    placement: new KeyPlacement(topologyOf([1])),
    storage: this.storage,
    store: this.store,
    acceptors: this.acceptors,
    hints: this.hints,
    storable: () => "OK" as const,
    isRecovering: () => false,
    isRepairedWithin: () => true,
    isNewDirectory: false,
  } as const;

  constructor(record: Bytes | null, accepted: Partial<AcceptorState> = {}) {
    const { rows } = this.storage;
    if (record !== null) rows.set(latin1Decode(KEY), record);
    if (Object.keys(accepted).length > 0)
      rows.set(latin1Decode(acceptorKey(KEY)), encodeAcceptorRow({ ...NEW_ACCEPTOR, ...accepted }));
  }

  /** The row stored under `key`, or null if there is none. */
  rowOf(key: Bytes): Bytes | null {
    return this.storage.rows.get(latin1Decode(key)) ?? null;
  }
}
