/**
 * Removes this member's data of namespaces that its region no longer stores (ADR 38). Such data exists when a namespace
 * has left the region, or when the directory is a copy from before it left. Other regions follow the progress in the
 * topology (`topology/namespace-region-change.ts`).
 *
 * The set of cleared namespaces is stored on disk, so a member resumes after a crash, and clears again after a restore.
 */
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import { Timer } from "../base/timer-wheel.ts";
import { decode, encode, list, u16 } from "../calls/codec.ts";
import type { Limits } from "../config/limits.ts";
import type { Timers } from "../control/timers.ts";
import type { Hints } from "../hints/hints.ts";
import type { MemberId } from "../model/member.ts";
import type { NamespaceId } from "../model/namespace.ts";
import type { Topology } from "../model/topology.ts";
import type { Durability, StorageHandler } from "../ports/storage.ts";
import { isIn, regionOf } from "../ring/regions.ts";
import { metadataKey } from "../storage/keyspace.ts";
import { withCleared } from "../topology/namespace-region-change.ts";
import { type ClearingPassParts, clearOnce } from "./clearing-pass.ts";
import { StepProposer, type TopologyChanges } from "./topology-changes.ts";

export interface ClearingParts extends ClearingPassParts {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly timers: Timers;
  readonly hints: Pick<Hints, "readdress">;
  readonly changes: TopologyChanges;
}

const LOOK_EVERY_MS = 1_000;
/** Storage key of the list of namespaces that have no data on this member. */
const CLEARED_KEY = metadataKey("cleared");
const namespaceList = list(u16, 0xffff);

export class Clearing extends Timer {
  readonly #parts: ClearingParts;
  /** The namespaces known to have no data on this member. Null until loaded from disk. */
  #cleared: Set<NamespaceId> | null = null;
  /** The namespaces of the previous topology, or null before the first one. */
  #known: ReadonlySet<NamespaceId> | null = null;
  /** The namespaces still to be cleared, each with the time (monotonic ms) at which this member noticed that. */
  readonly #sinceMs = new Map<NamespaceId, number>();
  /** When the next `ClearingPass` is due (monotonic ms). */
  #passMs = 0;
  #isBusy = false;
  readonly #proposer: StepProposer;

  constructor(parts: ClearingParts) {
    super();
    this.#parts = parts;
    this.#proposer = new StepProposer(parts.changes);
  }

  /** Called at startup and after every topology change. */
  onTopology(): void {
    const { topology, storage, timers } = this.#parts;
    const cleared = this.#cleared;
    if (cleared === null) {
      const onRows: StorageHandler["onRows"] = (_tag, error, _keys, [row = null]) =>
        this.#onLoaded(error === null ? row : null);
      storage.get(CLEARED_KEY, { onRows, onStored: () => undefined }, 0);
      return;
    }
    const before = [...cleared].join();
    const absent = new Set(this.#absent());
    for (const namespace of cleared) if (!absent.has(namespace)) cleared.delete(namespace);
    // A namespace that was just created for other regions has never had data here, so it needs no pass.
    for (const namespace of absent) if (this.#known?.has(namespace) === false) cleared.add(namespace);
    // Save first: if a namespace returns to this region, its 'cleared' mark must be gone before its first record is stored.
    if ([...cleared].join() !== before) this.#save("os");
    this.#known = new Set(topology.namespaces.map(({ id }) => id));
    for (const namespace of this.#sinceMs.keys()) if (!absent.has(namespace)) this.#sinceMs.delete(namespace);
    for (const namespace of absent)
      if (!cleared.has(namespace) && !this.#sinceMs.has(namespace)) this.#notice(namespace);
    // Leave a running timer alone, or frequent topology changes would postpone it forever.
    if (!this.scheduled && this.#isNeeded()) timers.after(this, LOOK_EVERY_MS);
  }

  #notice(namespace: NamespaceId): void {
    this.#passMs = 0;
    this.#sinceMs.set(namespace, this.#parts.timers.nowMs());
  }

  #onLoaded(row: Bytes | null): void {
    if (this.#cleared !== null) return;
    this.#cleared = new Set(decode(namespaceList, row ?? EMPTY_BYTES));
    this.onTopology();
  }

  override onTimer(nowMs: number): void {
    if (!this.#isNeeded()) return;
    this.#parts.timers.after(this, LOOK_EVERY_MS);
    if (!this.#isBusy && this.#sinceMs.size > 0 && nowMs >= this.#passMs) this.#pass(nowMs);
    this.#tell();
  }

  #isNeeded(): boolean {
    return this.#sinceMs.size > 0 || this.#awaited().length > 0;
  }

  /** The namespaces that this member's region does not store. */
  #absent(): readonly NamespaceId[] {
    const { topology, self } = this.#parts;
    const region = regionOf(topology, self);
    return topology.namespaces.filter((info) => !isIn(info, region)).map(({ id }) => id);
  }

  /** The namespaces for which other regions are waiting until this region has cleared them. */
  #awaited(): readonly NamespaceId[] {
    const { topology, self } = this.#parts;
    const region = regionOf(topology, self);
    return topology.namespaces
      .filter(({ change }) => change?.kind === "clears" && change.region === region)
      .map(({ id }) => id);
  }

  #pass(nowMs: number): void {
    const { hints, limits } = this.#parts;
    const gone = new Map(this.#sinceMs);
    const isGone = (namespace: NamespaceId): boolean =>
      gone.has(namespace) && this.#sinceMs.get(namespace) === gone.get(namespace);
    // Records that were in flight when the namespace left may still be stored for up to `recordAgeMsMax`. Only a pass
    // that begins after that proves the namespace clear.
    const endsMs = (sinceMs: number): number => sinceMs + limits.recordAgeMsMax + 1;
    const ended = (found: number): void => {
      this.#isBusy = false;
      if (found > 0) {
        hints.readdress();
        return;
      }
      const clear = [...gone].filter(([namespace, sinceMs]) => isGone(namespace) && nowMs >= endsMs(sinceMs));
      const waiting = [...this.#sinceMs].filter(([, sinceMs]) => nowMs < endsMs(sinceMs));
      this.#passMs = Math.min(...waiting.map(([, sinceMs]) => endsMs(sinceMs)));
      if (clear.length > 0) this.#save("fsync", () => this.#clear(clear.map(([namespace]) => namespace)));
    };
    this.#isBusy = true;
    clearOnce(this.#parts, isGone, ended);
  }

  /** Marks namespaces as cleared. Call only after the removal of their rows has been fsynced. */
  #clear(namespaces: readonly NamespaceId[]): void {
    for (const namespace of namespaces) if (this.#sinceMs.delete(namespace)) this.#cleared?.add(namespace);
    this.#save("os");
  }

  #tell(): void {
    const { self } = this.#parts;
    const namespace = this.#awaited().find((each) => this.#cleared?.has(each));
    if (namespace !== undefined) this.#proposer.propose((current) => withCleared(current, self, namespace));
  }

  #save(durability: Durability, saved: () => void = () => undefined): void {
    const handler = { onStored: saved, onRows: () => undefined };
    this.#parts.storage.append(
      CLEARED_KEY,
      encode(namespaceList, [...(this.#cleared ?? [])]),
      durability,
      handler,
      0,
    );
  }
}
