/**
 * Batches records that may be forgotten into rounds (`ForgetRound`). A record is in at most one round, and only one
 * round at a time has a question in flight.
 */
import { keyHash } from "../base/byte-map.ts";
import { type Bytes, copyBytes } from "../base/bytes.ts";
import type { Budget } from "../control/budget.ts";
import { type NamespaceInfo, SYSTEM_NAMESPACE } from "../model/namespace.ts";
import { SLOTS } from "../ring/slot.ts";
import { namespaceOfRecordKey, slotOfRecordKey } from "../storage/keyspace.ts";
import type { KeyPlacement } from "../topology/key-placement.ts";
import { needlessClaims } from "../version/forgetting.ts";
import { hasLive } from "../version/record.ts";
import { ENTRY_BYTES, contextCount } from "../version/record-layout.ts";
import { RECORDS_MAX } from "./forget-calls.ts";
import { ForgetRound, type ForgetRoundParts, type TakeTurn } from "./forget-round.ts";
import { isForgottenHere } from "./forget-scope.ts";
import type { Forgettable } from "./forget-server.ts";

export interface ForgetQueueParts extends ForgetRoundParts {
  readonly budget: Budget;
  readonly placement: KeyPlacement;
}

/** The batch being collected for the next round. Its records belong to namespaces that are stored in the same regions. */
interface Gathering {
  readonly namespace: NamespaceInfo;
  readonly items: Forgettable[];
  readonly sinceMs: number;
  bytes: number;
}

/**
 * A round starts when its batch has `RECORDS_MAX` records or `ROUND_BYTES` bytes, or is `GATHER_MS` old. Batches are
 * small because a member answers for the whole batch at once.
 */
const ROUND_BYTES = 60_000;
const GATHER_MS = 10_000;
/** A live record may keep this many claims (entries of its causal context). Dropping so few costs more than storing them. */
export const CLAIMS_ENOUGH = 8;
/** Maximum number of claims that one round drops from a record. */
const CLAIMS_MAX = 1_000;
/** Limit on the total bytes of running rounds, which stay in memory for minutes. */
const BYTES_MAX = 32 * 1024 * 1024;

export class ForgetQueue {
  readonly #parts: ForgetQueueParts;
  /** Open batches, keyed by the comma-separated region list of their namespaces. */
  readonly #gathered = new Map<string, Gathering>();
  /** Key hashes of the records in a batch or a running round. On a collision, the second key is left for a later round. */
  readonly #hashes = new Set<number>();
  /** Per slot: the number of records in a batch or a running round. */
  readonly #counts = new Uint32Array(SLOTS);
  #bytes = 0;
  /** Rounds waiting for their turn to ask. They take turns because each question makes every member read its disk. */
  readonly #turns: (() => void)[] = [];
  #isAsking = false;
  /** Number of records forgotten, or stripped of claims, since the process started. */
  forgotten = 0;

  constructor(parts: ForgetQueueParts) {
    this.#parts = parts;
  }

  get isFull(): boolean {
    return this.#bytes >= BYTES_MAX;
  }

  /** Number of records of `slot` that are in a batch or a running round. */
  countOf(slot: number): number {
    return this.#counts[slot] ?? 0;
  }

  /** Queues a record if its `head` shows anything to forget. Both buffers are borrowed for the duration of the call. */
  add(storageKey: Bytes, head: Bytes): void {
    const { clock, topology, placement } = this.#parts;
    const nowMs = clock.nowMs();
    const namespace = namespaceOfRecordKey(storageKey);
    const info = namespace === SYSTEM_NAMESPACE ? null : placement.namespace(namespace);
    if (this.isFull || info === null || !isForgottenHere(topology, info)) return;
    if (hasLive(head, nowMs) && contextCount(head) <= CLAIMS_ENOUGH) return;
    const hash = keyHash(storageKey);
    if (this.#hashes.has(hash)) return;
    const claims = needlessClaims(head, nowMs).subarray(0, CLAIMS_MAX * ENTRY_BYTES);
    if (claims.length === 0) return;
    const item = { storageKey: copyBytes(storageKey), claims };
    const bytes = storageKey.length + claims.length;
    const gathering = this.#gatheringFor(info, bytes);
    gathering.items.push(item);
    gathering.bytes += bytes;
    this.#hashes.add(hash);
    this.#count(slotOfRecordKey(storageKey), 1);
  }

  /** Starts a round for each batch that has waited `GATHER_MS` without filling up. */
  onTick(nowMs: number): void {
    for (const [regions, gathering] of this.#gathered)
      if (nowMs - gathering.sinceMs >= GATHER_MS) this.#begin(regions, gathering);
  }

  /** A turn also waits for the background budget. */
  readonly #takeTurn: TakeTurn = (bytes, call) => {
    const { budget } = this.#parts;
    const onGranted = (): void => {
      budget.charge("housekeeping", bytes);
      call(() => this.#nextTurn());
    };
    this.#turns.push(() => budget.request("housekeeping", { onGranted }));
    if (!this.#isAsking) this.#nextTurn();
  };

  #nextTurn(): void {
    const next = this.#turns.shift();
    this.#isAsking = next !== undefined;
    next?.();
  }

  /** Returns the namespace's open batch, with room for `bytes` more. A full batch is started as a round and replaced. */
  #gatheringFor(namespace: NamespaceInfo, bytes: number): Gathering {
    const regions = namespace.regions?.join() ?? "";
    const known = this.#gathered.get(regions);
    if (known !== undefined && known.items.length < RECORDS_MAX && known.bytes + bytes <= ROUND_BYTES)
      return known;
    if (known !== undefined) this.#begin(regions, known);
    const begun = { namespace, items: [], sinceMs: this.#parts.timers.nowMs(), bytes: 0 };
    this.#gathered.set(regions, begun);
    return begun;
  }

  #begin(regions: string, { namespace, items, bytes }: Gathering): void {
    this.#gathered.delete(regions);
    // A namespace's regions may have changed while the batch was collected. Keep only the records whose namespaces are
    // still in the same regions as the round's.
    const { placement, topology } = this.#parts;
    const info = placement.namespace(namespace.id) ?? namespace;
    const isAlike = ({ storageKey }: Forgettable): boolean => {
      const own = placement.namespace(namespaceOfRecordKey(storageKey));
      return own !== null && own.regions?.join() === info.regions?.join() && isForgottenHere(topology, own);
    };
    this.#bytes += bytes;
    const hashes = Int32Array.from(items, ({ storageKey }) => keyHash(storageKey));
    const slots = Uint16Array.from(items, ({ storageKey }) => slotOfRecordKey(storageKey));
    const ended = (forgotten: number): void => {
      this.#bytes -= bytes;
      this.forgotten += forgotten;
      for (const hash of hashes) this.#hashes.delete(hash);
      for (const slot of slots) this.#count(slot, -1);
    };
    new ForgetRound(this.#parts, items.filter(isAlike), info, this.#takeTurn, ended).start();
  }

  #count(slot: number, more: 1 | -1): void {
    this.#counts[slot] = (this.#counts[slot] ?? 0) + more;
  }
}
