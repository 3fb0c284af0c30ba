/**
 * Decides what happens to the data in a directory that may be an older copy, before the member shares or stores
 * anything.
 *
 * 1. The member asks the others which orders to forget they know. If its directory missed none, it keeps everything.
 * 2. Otherwise the directory is outdated: it may hold keys that were deleted and whose tombstones are gone. The member
 *    removes each partition that a newer replica has (`last-copy.ts`), and copies it back as after a lost disk.
 * 3. A partition that no newer replica has may be the last copy of its keys. Then the member *holds*: it removes
 *    nothing, serves nothing, and waits until such a replica appears or the operator says to keep the data, at the risk
 *    that deleted keys return.
 *
 * See docs/adr/0046-keep-the-last-copy.md.
 */
import type { SyncLog } from "../antientropy/sync-log.ts";
import { assert } from "../base/assert.ts";
import type { Bytes } from "../base/bytes.ts";
import { Timer } from "../base/timer-wheel.ts";
import type { Calls } from "../calls/calls.ts";
import type { Timers } from "../control/timers.ts";
import type { MemberId } from "../model/member.ts";
import type { Topology } from "../model/topology.ts";
import type { Events } from "../ports/events.ts";
import type { Peers } from "../replica/peers.ts";
import { RangeRemoval, type RangeRemovalParts } from "../replica/range-removal.ts";
import { type SlotRange, partitionOfSlot, slotsOfPartition } from "../ring/placement.ts";
import { slotOfRecordKey } from "../storage/keyspace.ts";
import type { HybridClock } from "../version/hlc.ts";
import type { ForgetServer } from "../forgetting/forget-server.ts";
import type { HashTrees } from "../hashtree/hash-trees.ts";
import { type Testimony, isKeptElsewhere } from "./last-copy.ts";
import { forgetHistory } from "../forgetting/forget-history.ts";

export interface RestoreCheckParts extends RangeRemovalParts {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly timers: Timers;
  readonly clock: HybridClock;
  readonly events: Events;
  readonly peers: Peers;
  readonly calls: Calls;
  readonly log: Pick<SyncLog, "partners">;
  readonly hashTrees: HashTrees;
  readonly forgetServer: ForgetServer;
  readonly hints: {
    readonly isKnown: boolean;
    copiedKeys(): readonly Bytes[];
    removeCopies(isKept: (storageKey: Bytes) => boolean, ended: () => void): void;
  };
}

/**
 * Progress of the check. In `checking`, the data may still be removed. In `current` it stays, unless a member that has
 * not been asked yet appears.
 */
type Phase = "idle" | "checking" | "removing" | "current";

const POLL_MS = 50;
/** Interval at which peers are asked again while partitions are held. A peer may have restarted with a newer directory. */
const ASK_AGAIN_MS = 1_000;

export class RestoreCheck extends Timer {
  readonly #parts: RestoreCheckParts;
  #phase: Phase = "idle";
  /** Each peer's answer, with the `session` of the process that gave it: after a restart the peer may have another directory. */
  readonly #heard = new Map<MemberId, Testimony & { readonly session: number; readonly atMs: number }>();
  readonly #asking = new Set<MemberId>();
  /** True if the directory was empty when the recovery began. Data that is copied from peers since cannot be outdated. */
  #isFresh = false;
  /**
   * Whether to wait also for disconnected members that share no partition with this one. Cleared when the recovery has
   * met them or has stopped waiting for them.
   */
  #awaitsAll = false;
  #beganClock = 0;
  #held: readonly number[] = [];

  constructor(parts: RestoreCheckParts) {
    super();
    this.#parts = parts;
  }

  /**
   * True while the directory may hold keys that other members have forgotten. Meanwhile the member shares no data, and
   * acknowledges no write, because it might still remove it.
   */
  get isPending(): boolean {
    if (this.#phase === "idle" || this.#isFresh) return false;
    return this.#phase !== "current" || this.unasked().length > 0;
  }

  /** Number of partitions that may be the last copy, and wait for a newer replica or the operator. */
  get held(): number {
    return this.#held.length;
  }

  /** Called when a recovery begins. */
  begin(isEmpty: boolean): void {
    assert(this.#phase === "idle", "one recovery runs at a time");
    this.#isFresh = isEmpty;
    this.#awaitsAll = true;
    this.#phase = "checking";
    this.#heard.clear();
    this.#beganClock = this.#parts.clock.reading();
    this.#parts.timers.after(this, POLL_MS);
  }

  /** Called when the recovery has met all members that it waits for. */
  onMet(): void {
    this.#awaitsAll = false;
  }

  /** Members whose answer the recovery still needs. */
  unasked(): MemberId[] {
    const { peers, log } = this.#parts;
    const isAwaited = (id: MemberId): boolean =>
      log.partners.has(id) || (!this.#isFresh && (this.#awaitsAll || peers.linked(id)));
    return this.#others().filter((id) => !this.#heard.has(id) && isAwaited(id));
  }

  /** Keeps the held partitions on the operator's command, and removes the others. Returns how many were held. */
  keep(): number {
    this.#decide();
    const { length } = this.#held;
    if (length === 0) return 0;
    const text = `${length} partitions of an outdated copy are kept as the operator asked; keys that were deleted since the copy was made may return`;
    this.#parts.events.event("warn", "copy-kept", text, { partitions: length });
    this.#removeAllBut(this.#held);
    return length;
  }

  /**
   * Ends the check when the recovery ends, and saves the orders learned from peers. `isLossy` says that some partition
   * had no intact replica to recover from.
   */
  end(isLossy: boolean): void {
    const { self, topology, forgetServer, clock, timers, hashTrees } = this.#parts;
    assert(!this.isPending, "a recovery ends only when it is known that nothing forgotten returns");
    const { clocks } = forgetServer;
    for (const heard of this.#heard.values()) clocks.learn(heard.clocks);
    if (isLossy) clocks.lastLoss = Math.max(clocks.lastLoss, this.#beganClock);
    clocks.noteCurrent(clock.reading());
    clocks.hasStrays = topology.preferenceLists.some(
      ({ replicas, move }, partition) =>
        !replicas.includes(self) && move?.member !== self && hashTrees.mayHold(partition),
    );
    forgetServer.save(() => undefined, true);
    this.#phase = "idle";
    timers.cancel(this);
  }

  override onTimer(nowMs: number): void {
    const { timers, peers } = this.#parts;
    timers.after(this, POLL_MS);
    for (const id of this.#others()) {
      const heardMs = this.#heard.get(id)?.atMs;
      const isDue = heardMs === undefined || (this.held > 0 && nowMs - heardMs >= ASK_AGAIN_MS);
      if (isDue && peers.linked(id) && !this.#asking.has(id)) this.#ask(id);
    }
    if (this.held === 0) this.#decide();
  }

  #others(): MemberId[] {
    const { self, topology } = this.#parts;
    return topology.members
      .filter(({ id, state }) => id !== self && state !== "left" && state !== "lost")
      .map(({ id }) => id);
  }

  #ask(peer: MemberId): void {
    const { peers, timers, calls } = this.#parts;
    const asked = { isIntact: peers.reachable(peer), session: peers.session(peer) };
    this.#asking.add(peer);
    calls.call(peer, forgetHistory, {}, ({ reply: clocks }) => {
      this.#asking.delete(peer);
      if (clocks === null || this.#phase === "idle") return;
      this.#heard.set(peer, { ...asked, clocks, atMs: timers.nowMs() });
      if (this.#phase === "current") this.#phase = "checking";
      this.#decide();
    });
  }

  #decide(): void {
    const { topology, forgetServer, hints, hashTrees, events } = this.#parts;
    const wasHeld = this.held > 0;
    this.#held = [];
    if (this.#phase !== "checking" || this.#isFresh) return;
    if (!forgetServer.isLoaded || !hints.isKnown || hashTrees.unknown > 0) return;
    if (this.unasked().length > 0) return;
    const isOutdated = [...this.#heard.values()].some(({ clocks }) =>
      forgetServer.clocks.isOutdatedBy(clocks, topology.region ?? 0),
    );
    if (!isOutdated) {
      this.#phase = "current";
      return;
    }
    this.#held = this.#lastCopies();
    if (this.held === 0) this.#removeAllBut([]);
    else if (!wasHeld) events.event("error", "copy-held", heldText(this.held), { partitions: this.held });
  }

  /** The partitions in which this directory has data (or fallback copies) that no newer replica is known to have. */
  #lastCopies(): number[] {
    const { topology, peers, hints, hashTrees, forgetServer } = this.#parts;
    const { length } = topology.preferenceLists;
    const copied = new Set(hints.copiedKeys().map((key) => partitionOfSlot(slotOfRecordKey(key), length)));
    const testimonyOf = (id: MemberId): Testimony | null => {
      const heard = this.#heard.get(id);
      return heard !== undefined && peers.linked(id) && heard.session === peers.session(id) ? heard : null;
    };
    const { clocks: own } = forgetServer;
    // If a partition lost all its replicas after this copy was made, even intact members may lack keys that only this
    // copy has. In that case no partition is safe to remove.
    const isBeforeLoss = [own, ...[...this.#heard.values()].map(({ clocks }) => clocks)].some(
      ({ lastLoss }) => lastLoss > own.lastUse,
    );
    return [...topology.preferenceLists.keys()].filter(
      (partition) =>
        (hashTrees.mayHold(partition) || copied.has(partition)) &&
        (isBeforeLoss || !isKeptElsewhere(topology, partition, own, testimonyOf)),
    );
  }

  #removeAllBut(kept: readonly number[]): void {
    const { topology, forgetServer, hints, clock, events } = this.#parts;
    const { length } = topology.preferenceLists;
    const isKept = new Set(kept);
    assert(
      this.#lastCopies().every((each) => isKept.has(each)),
      "what may be the last copy of a key is never removed",
    );
    const ranges = rangesWithout(isKept, length);
    const text = `this member's data directory is older than deletions that the others have forgotten; it removes ${length - kept.length} of ${length} partitions, whose data newer replicas have, and copies its share back`;
    if (ranges.length > 0) events.event("warn", "copy-outdated", text, { partitions: length - kept.length });
    this.#phase = "removing";
    this.#held = [];
    const removed = (): void => {
      forgetServer.clocks.noteCurrent(clock.reading());
      forgetServer.save(() => (this.#phase = "current"));
    };
    const next = (): void => {
      const slots = ranges.pop();
      if (slots !== undefined) new RangeRemoval(this.#parts, slots, () => false, next).start();
      else hints.removeCopies((key) => isKept.has(partitionOfSlot(slotOfRecordKey(key), length)), removed);
    };
    // Save `intactEpoch = 0` before removing anything. Otherwise another outdated member could remove its own data
    // because this directory still seems to have it.
    forgetServer.clocks.intactEpoch = 0;
    forgetServer.save(next);
  }
}

/** The message for the log and the status that explains why a member holds partitions. */
export function heldText(partitions: number): string {
  return `its data directory is older than deletions that the cluster has forgotten, and no newer replica of ${partitions} of its partitions answers, so it may have the last copy of their keys and has removed nothing; start any member that has newer data, or see: kvorum recovery keep`;
}

/** The slots of all partitions that are not in `kept`, merged into as few ranges as possible. */
function rangesWithout(kept: ReadonlySet<number>, partitions: number): SlotRange[] {
  const ranges: SlotRange[] = [];
  for (let partition = 0; partition < partitions; partition++) {
    if (kept.has(partition)) continue;
    const { first, last } = slotsOfPartition(partition, partitions);
    const before = ranges.at(-1)?.last === first - 1 ? ranges.pop() : undefined;
    ranges.push({ first: before?.first ?? first, last });
  }
  return ranges;
}
