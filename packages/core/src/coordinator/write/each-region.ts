/** Tells the end of a write when a majority of each region has it on disk, or that some region does not in time. */
import type { OutcomeCode } from "../../base/outcome.ts";
import { Timer } from "../../base/timer-wheel.ts";
import type { Timers } from "../../control/timers.ts";
import type { MemberId } from "../../model/member.ts";
import type { Crossing } from "../../replica/region-keeper.ts";
import { encodeKeep } from "../../wire/encode-hints.ts";
import { ANY_REPLICA } from "../../wire/messages.ts";
import { type CoordinatorParts, CoordinatorOperation } from "../operation/coordination.ts";
import type { Replication } from "./replication.ts";
import type { WriteEnd, WriteHandler } from "./write-end.ts";

export class EachRegion extends Timer implements WriteHandler, Crossing {
  readonly #timers: Timers;
  readonly #timeoutMs: number;
  readonly #handler: WriteHandler;
  /** Regions that lack it, and whether one replica there has it. */
  readonly #missing = new Map<string, boolean>();
  /** Of this region. */
  #end: WriteEnd | null = null;
  isOver = false;

  /** `deadlineMs`: an instant of the timers. */
  constructor(timers: Timers, timeoutMs: number, deadlineMs: number, handler: WriteHandler) {
    super();
    this.#timers = timers;
    this.#timeoutMs = timeoutMs;
    this.#handler = handler;
    timers.at(this, deadlineMs);
  }

  onOwed(region: string): void {
    this.#missing.set(region, false);
  }

  onCrossed(region: string, isFirm: boolean): void {
    if (isFirm) this.#missing.delete(region);
    else this.#missing.set(region, true);
    this.#look();
  }

  onWriteEnd(end: WriteEnd): void {
    this.#end = end;
    if (end.code === "OK") this.#look();
    else this.#tell(end);
  }

  /** The write itself ends by then too, and may not have told yet. */
  override onTimer(): void {
    if (this.#end === null) this.#timers.after(this, 1);
    else this.#fail("TIMEOUT", `did not acknowledge within ${this.#timeoutMs} ms`);
  }

  #look(): void {
    if (this.#end?.code !== "OK") return;
    if (this.#missing.size === 0) this.#tell(this.#end);
    else if ([...this.#missing.values()].every((isThere) => isThere))
      this.#fail("UNKNOWN", "could not bring it to a majority of the replicas");
  }

  #fail(code: "TIMEOUT" | "UNKNOWN", what: string): void {
    const names = [...this.#missing.keys()].join(", ");
    const text = `this region has the write, and ${names} ${what} (outcome unknown)`;
    if (this.#end !== null) this.#tell({ ...this.#end, code, text, written: null });
  }

  #tell(end: WriteEnd): void {
    if (this.isOver) return;
    this.isOver = true;
    this.#timers.cancel(this);
    this.#handler.onWriteEnd(end);
  }
}

/** For a coordinator without a copy: a replica that holds the write owes it to the other regions, and tells when they have it. */
export function awaitRegions(
  parts: CoordinatorParts,
  replication: Replication,
  deadlineMs: number,
  end: WriteEnd,
  handler: WriteHandler,
): void {
  new RemoteCrossing(parts, replication.keeper, end, handler).start(replication, deadlineMs);
}

class RemoteCrossing extends CoordinatorOperation {
  readonly #keeper: MemberId;
  readonly #end: WriteEnd;
  readonly #handler: WriteHandler;

  constructor(parts: CoordinatorParts, keeper: MemberId, end: WriteEnd, handler: WriteHandler) {
    super(parts);
    this.#keeper = keeper;
    this.#end = end;
    this.#handler = handler;
  }

  start({ place }: Replication, deadlineMs: number): void {
    const { timers, peers } = this.parts;
    const writer = peers.writer(this.#keeper, "foreground");
    this.register();
    timers.at(this, deadlineMs);
    const deadline = this.deadlineClock(deadlineMs - timers.nowMs());
    if (writer === null) this.onPeerDown(this.#keeper);
    else encodeKeep(writer, this.id, deadline, ANY_REPLICA, place.storageKey);
  }

  override onWritten(peer: MemberId, code: OutcomeCode, _existed: boolean, text: string): void {
    if (peer !== this.#keeper) return;
    this.retire();
    this.#handler.onWriteEnd(code === "OK" ? this.#end : { ...this.#end, code, text, written: null });
  }

  override onPeerDown(peer: MemberId): void {
    this.onWritten(peer, "UNKNOWN", false, NOT_CROSSED);
  }

  override onTimer(): void {
    this.onWritten(this.#keeper, "TIMEOUT", false, NOT_CROSSED);
  }
}

export const NOT_CROSSED =
  "this region has the write, and not all others have acknowledged it (outcome unknown)";
