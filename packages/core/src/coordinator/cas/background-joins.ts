/**
 * Stores the join of `merge` keys that have siblings and that no client writes anymore. Reads show the join
 * either way. Storing it frees the siblings' space, puts the losers into the conflict ledger, and lets a key
 * that has joined to nothing be purged.
 *
 * Only one region does this, the first that has the namespace: the joins of two regions would be siblings
 * again. There, a key's first reachable replica queues it when siblings are committed. Keys that it has
 * missed, because it restarted or its queue was full, are found through the counts of the hash trees.
 */
import { type Bytes, copyBytes } from "../../base/bytes.ts";
import { Timer } from "../../base/timer-wheel.ts";
import { latin1Decode } from "../../base/utf8.ts";
import { Pacer } from "../../control/pacer.ts";
import { isPurgedHere } from "../../repair/tombstone-gc/gc-scope.ts";
import {
  SLOT_PAGE_ROWS,
  SWEEP_EVERY_MS,
  type SlotReader,
  SlotSweep,
} from "../../repair/tombstone-gc/slot-sweep.ts";
import type { SlotTrees } from "../../repair/hashtree/slot-trees.ts";
import { needsJoin } from "../../algorithms/merge/join.ts";
import { preferenceListOf } from "../../algorithms/ring/placement.ts";
import { SLOTS } from "../../algorithms/ring/slot.ts";
import { keyOfRecordKey, namespaceOfRecordKey, slotOfRecordKey } from "../../storage/keyspace.ts";
import { hasLive } from "../../algorithms/version/record.ts";
import { recordLength } from "../../algorithms/version/record-layout.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import { BLANK_CONDITIONAL } from "../request/conditional.ts";
import type { Conditionals } from "./conditionals.ts";
import { POLICIES } from "../../model/namespace.ts";

/** A key is joined once it has been idle for this long. Any write before that stores the join itself. */
const IDLE_MS = 2_000;
const QUEUE_MAX = 16_384;
/** The queued joins are spread over this time. It is short, because more keys may wait on disk. */
const QUEUE_PERIOD_MS = 10_000;
const IN_FLIGHT_MAX = 32;
/** The delay between two sweeps of a slot, per page. It limits the cost of keys that fail to join. */
const REST_MS_PER_PAGE = 10_000;

interface Queued {
  readonly storageKey: Bytes;
  readonly bytes: number;
  readonly dueMs: number;
}

export class BackgroundJoins extends Timer {
  readonly #deps: CoordinatorDeps;
  readonly #trees: SlotTrees;
  readonly #conditionals: Pick<Conditionals, "ask">;
  readonly #sweep: SlotSweep;
  readonly #pacer: Pacer;
  /** By storage key, in order of `dueMs`. */
  readonly #queue = new Map<string, Queued>();
  /** Per slot: the number of keys that are queued or being joined. */
  readonly #counts = new Uint16Array(SLOTS);
  #inFlight = 0;
  #awaitsTurn = false;

  constructor(deps: CoordinatorDeps, trees: SlotTrees, conditionals: Pick<Conditionals, "ask">) {
    super();
    this.#deps = deps;
    this.#trees = trees;
    this.#conditionals = conditionals;
    this.#sweep = new SlotSweep(deps, (slot) => this.#readerOf(slot));
    this.#pacer = new Pacer(deps, "regions");
  }

  /** The number of keys with siblings to join, in the slots whose first reachable replica is this member. */
  get unjoinedKeys(): number {
    const { namespaces, preferenceLists } = this.#deps.topology;
    if (!namespaces.some(({ policy }) => POLICIES[policy].conflicts === "joined")) return 0;
    const { length } = preferenceLists;
    let keys = 0;
    for (let partition = 0; partition < length; partition++) {
      const { unjoined } = this.#trees.countsOf(partition);
      if (unjoined > 0 && this.#isOwn((partition * SLOTS) / length)) keys += unjoined;
    }
    return keys;
  }

  /** Starts or stops the work, depending on whether this region joins any namespace. */
  onTopology(): void {
    const { topology, timers } = this.#deps;
    if (!topology.namespaces.some(({ id }) => this.#isJoinedHere(id))) timers.cancel(this);
    else if (!this.scheduled) timers.after(this, SWEEP_EVERY_MS);
  }

  /** Runs for every commit, so it must be cheap. Both buffers are borrowed, and `record` may be metadata. */
  onCommitted(storageKey: Bytes, record: Bytes): void {
    if (this.#queue.size === 0 && !needsJoin(record)) return;
    const { timers, clock } = this.#deps;
    const slot = slotOfRecordKey(storageKey);
    if (this.#counts[slot] !== 0 && this.#queue.delete(latin1Decode(storageKey))) this.#count(slot, -1);
    // Siblings that are all deleted or expired are left to tombstone GC.
    if (!needsJoin(record) || !hasLive(record, clock.nowMs()) || this.#queue.size >= QUEUE_MAX) return;
    if (!this.#isJoinedHere(namespaceOfRecordKey(storageKey)) || !this.#isOwn(slot)) return;
    const bytes = recordLength(record);
    const dueMs = timers.nowMs() + IDLE_MS;
    this.#queue.set(latin1Decode(storageKey), { storageKey: copyBytes(storageKey), bytes, dueMs });
    this.#count(slot, 1);
  }

  override onTimer(nowMs: number): void {
    this.#deps.timers.after(this, SWEEP_EVERY_MS);
    if (this.#deps.isRecovering()) return;
    if (this.#queue.size === 0) this.#pacer.finish();
    this.#pacer.spread(this.#queue.size, QUEUE_PERIOD_MS);
    this.#joinNext();
    const isDue = (slot: number): boolean =>
      this.#unjoinedIn(slot) > (this.#counts[slot] ?? 0) && nowMs >= (this.#sweep.restsUntil[slot] ?? 0);
    this.#sweep.advance((slot) => (isDue(slot) ? this.#trees.of(slot).records : 0));
  }

  #joinFirst(): void {
    const { budget, limits } = this.#deps;
    const queued = this.#due();
    this.#awaitsTurn = false;
    if (queued === null) return;
    const { storageKey, bytes } = queued;
    const namespace = namespaceOfRecordKey(storageKey);
    const key = keyOfRecordKey(storageKey);
    this.#queue.delete(latin1Decode(storageKey));
    this.#inFlight++;
    budget.charge("regions", bytes);
    this.#pacer.charge(1);
    let hasFailed = false;
    this.#conditionals.ask(
      { ...BLANK_CONDITIONAL, namespace, key, change: "join", timeoutMs: limits.requestTimeoutMs },
      {
        onConditionalEnd: ({ code }) => {
          this.#inFlight--;
          this.#count(slotOfRecordKey(storageKey), -1);
          // After a failure the work continues with the next tick, and the sweep finds the key again.
          hasFailed = code !== "OK";
          if (!hasFailed) this.#joinNext();
        },
      },
    );
    if (!hasFailed) this.#joinNext();
  }

  #joinNext(): void {
    if (this.#awaitsTurn || this.#inFlight >= IN_FLIGHT_MAX || this.#due() === null) return;
    this.#awaitsTurn = true;
    this.#pacer.request(() => this.#joinFirst());
  }

  #due(): Queued | null {
    const [first] = this.#queue.values();
    return first !== undefined && first.dueMs <= this.#deps.timers.nowMs() ? first : null;
  }

  #readerOf(slot: number): SlotReader | null {
    if (this.#queue.size >= QUEUE_MAX / 2) return null;
    const pages = Math.ceil(this.#trees.of(slot).records / SLOT_PAGE_ROWS);
    this.#sweep.restsUntil[slot] = this.#deps.timers.nowMs() + pages * REST_MS_PER_PAGE;
    return { onMetadata: (key, metadata) => this.onCommitted(key, metadata), onSlotRead: (next) => next() };
  }

  #unjoinedIn(slot: number): number {
    const { unjoined } = this.#trees.of(slot);
    return unjoined > 0 && this.#isOwn(slot) ? unjoined : 0;
  }

  #isOwn(slot: number): boolean {
    const { self, topology, peers } = this.#deps;
    return (
      preferenceListOf(topology, slot).replicas.find((id) => id === self || peers.reachable(id)) === self
    );
  }

  #isJoinedHere(namespace: number): boolean {
    const info = this.#deps.placement.namespace(namespace);
    return (
      info !== null && POLICIES[info.policy].conflicts === "joined" && isPurgedHere(this.#deps.topology, info)
    );
  }

  #count(slot: number, more: number): void {
    this.#counts[slot] = (this.#counts[slot] ?? 0) + more;
  }
}
