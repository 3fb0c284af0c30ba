/** Test fixture: the record and acceptor stores of one replica that holds a single key. */
import type { Bytes } from "../../base/bytes.ts";
import { Prng } from "../../base/prng.ts";
import { latin1Decode, latin1Encode } from "../../base/utf8.ts";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import { Timers } from "../../control/timers.ts";
import type { Budget } from "../../control/budget.ts";
import type { RegionChange } from "../../model/topology.ts";
import { type AcceptorState, NEW_ACCEPTOR, encodeAcceptorRow } from "../../algorithms/paxos/acceptor-row.ts";
import { topologyOf } from "../../cluster/peers/topology.fixture.ts";
import { slotOf } from "../../algorithms/ring/slot.ts";
import { AcceptorStore } from "../../storage/acceptor-store.ts";
import { HeldStorage } from "../../storage/held-storage.fixture.ts";
import { acceptorKey, recordKey } from "../../storage/keyspace.ts";
import { RecordStore } from "../../storage/records/record-store.ts";
import { KeyPlacement } from "../../cluster/topology/key-placement.ts";
import { LiveTopology } from "../../cluster/topology/live-topology.ts";
import { followedBy } from "../../cluster/topology/succession.ts";
import { encodeSingle } from "../../algorithms/version/record.ts";
import { contextWith } from "../../algorithms/version/causal-context.ts";
import { HybridClock } from "../../algorithms/version/hlc.ts";
import { ManualClock } from "../../algorithms/version/manual-clock.fixture.ts";
import type { GcServerDeps } from "./gc-server.ts";

export const START_MS = Date.UTC(2026, 0, 1);
const NAME = latin1Encode("key");
export const KEY = recordKey(slotOf(NAME), 1, NAME);

export const RECORD = encodeSingle(contextWith(new Uint8Array(0), 1, 1, 10), 1, 1, 10, "string", 0, NAME);
export const NAMESPACE = { id: 1, name: "default", policy: "siblings", n: 3 } as const;
export const lists = (...replicas: number[]) => topologyOf(replicas).preferenceLists;

/** The fields of a topology with members 1 to 3 in this region, and 4 to 6 in a second one. */
export function twoRegions(second: { name?: string; change?: RegionChange } = {}) {
  const regions = [
    { id: 1, name: "local", preferenceLists: lists(1, 2, 3) },
    { id: 2, name: "far", preferenceLists: lists(4, 5, 6), ...second },
  ];
  const { members: all } = topologyOf([1, 2, 3, 4, 5, 6]);
  const members = all.map((info) => (info.id > 3 ? { ...info, region: second.name ?? "far" } : info));
  return { members, regions, region: 1, replicas: 3, preferenceLists: lists(1, 2, 3) };
}

/** A peer that makes a call, and notes the code of each answer in `codes`. */
export function callerWith(codes: string[]) {
  const refuse = (code: string): number => codes.push(code);
  return { peer: 2, epoch: 1, deadline: 0, reply: () => refuse("OK"), refuse };
}

type Stubs<Deps> = {
  [Name in keyof Deps]?: Deps[Name] extends () => unknown ? Deps[Name] : Partial<Deps[Name]>;
};

export class OneReplica {
  readonly topology = new LiveTopology(topologyOf([1]), 1);
  readonly storage = new HeldStorage();
  readonly store = new RecordStore(this.storage, DEFAULT_LIMITS);
  readonly acceptors = new AcceptorStore(this.storage, 1_000, { sinceOf: () => 1, actorEpochOf: () => 0 }, 0);
  readonly hints: GcServerDeps["hints"] = {
    isKnown: true,
    keepsCopy: () => false,
    mayHaveKeptSince: () => false,
  };
  readonly wall = new ManualClock(START_MS);
  readonly clock = new HybridClock(this.wall, 1_000, 0);
  readonly timers = new Timers(this.wall, { wakeAt: () => undefined });
  readonly deps = {
    self: 1,
    topology: this.topology,
    limits: DEFAULT_LIMITS,
    clock: this.clock,
    placement: new KeyPlacement(this.topology),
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

  /** The deps for a class under test: those of this replica, an unlimited budget, and `stubs` for whatever else the test reaches. */
  depsWith<Deps>(stubs: NoInfer<Stubs<Deps>>): Deps {
    const budget: Partial<Budget> = {
      charge: () => undefined,
      operationsOfPage: () => 8,
      request: (kind, waiter) => waiter.onGranted(kind),
    };
    const more = { timers: this.timers, budget, random: new Prng(1), events: { event: () => undefined } };
    return { ...this.deps, ...more, records: { store: this.store }, ...stubs } as Deps;
  }

  change(changes: Parameters<typeof followedBy>[1]): void {
    this.topology.replace(followedBy(this.topology.current, changes));
  }

  /** Lets `ms` pass in a hundred steps, in which timers fire and the disk works. */
  run(ms: number): void {
    for (let step = 0; step < 100; step++) {
      this.wall.pass(ms / 100);
      this.timers.onAlarm();
      while (this.storage.pump());
    }
  }

  /** Makes all range reads fail. Returns the function that ends this. */
  failRanges(): () => void {
    const range = this.storage.range.bind(this.storage);
    this.storage.range = (_from, _to, _rows, _bytes, handler, tag) =>
      handler.onRows(tag, { code: "EIO", text: "" }, [], [], false);
    return () => (this.storage.range = range);
  }

  /** The row stored under `key`, or null if there is none. */
  rowOf(key: Bytes): Bytes | null {
    return this.storage.rows.get(latin1Decode(key)) ?? null;
  }
}
