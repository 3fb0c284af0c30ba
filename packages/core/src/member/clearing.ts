/**
 * Removes what this member has of namespaces that its region has no part in: it had one before, or the member's directory is from
 * a time when it had. What other regions wait for stands in the topology (`topology/place-change.ts`).
 *
 * Which namespaces have nothing here is on disk, so a member that was killed goes on, and one that was restored begins anew.
 */
import { assert } from "../base/assert.ts";
import { ByteReader } from "../base/byte-reader.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import { Timer } from "../base/timer-wheel.ts";
import type { Limits } from "../config/limits.ts";
import type { Timers } from "../control/timers.ts";
import type { MemberId } from "../model/member.ts";
import type { NamespaceId } from "../model/namespace.ts";
import type { Topology } from "../model/topology.ts";
import type { Durability, StorageError, StorageHandler } from "../ports/storage.ts";
import { isIn, regionOf } from "../ring/regions.ts";
import { metadataKey } from "../storage/keyspace.ts";
import { withCleared } from "../topology/place-change.ts";
import { ClearingPass, type ClearingPassParts } from "./clearing-pass.ts";
import type { TopologyChanges } from "./topology-changes.ts";

export interface ClearingParts extends ClearingPassParts {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly timers: Timers;
  readonly changes: TopologyChanges;
}

const LOOK_EVERY_MS = 1_000;
/** Namespaces that have nothing here, u16 each. */
const CLEARED_KEY = metadataKey("cleared");
const LOADED = 0;

export class Clearing extends Timer implements StorageHandler {
  readonly #parts: ClearingParts;
  /** Null: it has not been read. */
  #cleared: Set<NamespaceId> | null = null;
  /** Of the topology before; null: there was none. */
  #known: ReadonlySet<NamespaceId> | null = null;
  /** Namespaces that may have something here, and since when they are not to. */
  readonly #sinceMs = new Map<NamespaceId, number>();
  /** When all is to be read next. */
  #passMs = 0;
  #isBusy = false;
  #isProposing = false;

  constructor(parts: ClearingParts) {
    super();
    this.#parts = parts;
  }

  /** At the start, and whenever another topology is in force. */
  onTopology(): void {
    const { topology, storage, timers } = this.#parts;
    const cleared = this.#cleared;
    if (cleared === null) {
      storage.get(CLEARED_KEY, this, LOADED);
      return;
    }
    const before = [...cleared].join();
    const absent = new Set(this.#absent());
    for (const namespace of cleared) if (!absent.has(namespace)) cleared.delete(namespace);
    // One that was created elsewhere has never been here.
    for (const namespace of absent) if (this.#known?.has(namespace) === false) cleared.add(namespace);
    // Before anything of a namespace that is here again.
    if ([...cleared].join() !== before) this.#save("os");
    this.#known = new Set(topology.namespaces.map(({ id }) => id));
    for (const namespace of this.#sinceMs.keys()) if (!absent.has(namespace)) this.#sinceMs.delete(namespace);
    for (const namespace of absent)
      if (!cleared.has(namespace) && !this.#sinceMs.has(namespace)) this.#notice(namespace);
    // Topologies that change often do not put it off.
    if (!this.scheduled && this.#isNeeded()) timers.after(this, LOOK_EVERY_MS);
  }

  #notice(namespace: NamespaceId): void {
    this.#passMs = 0;
    this.#sinceMs.set(namespace, this.#parts.timers.nowMs());
  }

  onRows(
    _tag: number,
    error: StorageError | null,
    _keys: readonly Bytes[],
    values: readonly (Bytes | null)[],
  ): void {
    if (this.#cleared !== null) return;
    const reader = new ByteReader((error === null ? values[0] : null) ?? EMPTY_BYTES);
    this.#cleared = new Set<NamespaceId>();
    while (reader.left > 0 && !reader.failed) this.#cleared.add(reader.u16());
    this.onTopology();
  }

  onStored(): void {
    assert(false, "what is saved has handlers of its own");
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

  /** Namespaces that this region is not in. */
  #absent(): readonly NamespaceId[] {
    const { topology, self } = this.#parts;
    const region = regionOf(topology, self);
    return topology.namespaces.filter((info) => !isIn(info, region)).map(({ id }) => id);
  }

  /** Namespaces of which others wait until nothing is left in this region. */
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
    const isGone = (namespace: NamespaceId): boolean => gone.has(namespace) && this.#sinceMs.has(namespace);
    // What was on its way when the region lost its part may have been stored since; nothing older is.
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
    new ClearingPass(this.#parts, isGone, ended).start();
  }

  /** It is on disk that nothing of them is left. */
  #clear(namespaces: readonly NamespaceId[]): void {
    for (const namespace of namespaces) if (this.#sinceMs.delete(namespace)) this.#cleared?.add(namespace);
    this.#save("os");
  }

  #tell(): void {
    const { changes, self } = this.#parts;
    const namespace = this.#awaited().find((each) => this.#cleared?.has(each));
    if (namespace === undefined || this.#isProposing) return;
    this.#isProposing = true;
    changes.proposeStep(
      (current) => withCleared(current, self, namespace),
      () => (this.#isProposing = false),
    );
  }

  #save(durability: Durability, saved: () => void = () => undefined): void {
    const writer = new ByteWriter(2 * (this.#cleared?.size ?? 0));
    for (const namespace of this.#cleared ?? []) writer.u16(namespace);
    const handler = { onStored: saved, onRows: () => undefined };
    this.#parts.storage.append(CLEARED_KEY, writer.copy(), durability, handler, 0);
  }
}
