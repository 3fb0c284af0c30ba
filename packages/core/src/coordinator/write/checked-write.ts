/** A put or delete on its way from its checks to its coordinator (`write-phases.ts`). */
import type { Epoch } from "../../model/topology.ts";
import type { SeenContext } from "../../algorithms/version/seen-context.ts";
import type { RequestPlacement, Refusal } from "../operation/request-checks.ts";
import type { SharedRound, Shareable } from "../operation/shared-rounds.ts";
import type { PutRequest } from "../request/request.ts";
import type { WriteHandler, WriteOutcome } from "./write-outcome.ts";
import type { WriteProgress } from "./write-phases.ts";

export interface CheckedWrite extends Shareable {
  readonly request: PutRequest;
  readonly progress: WriteProgress;
  readonly seen: SeenContext | null;
  readonly place: RequestPlacement;
  /** Topology epoch in which `place` was computed. */
  readonly placed: Epoch;
  /** True if the write comes from a client of this member. A write from a peer is never forwarded again. */
  readonly mayForward: boolean;
  readonly handler: WriteHandler;
  /** The overwrites for which this write runs (`overwrite-groups.ts`). Null if it runs only for itself. */
  readonly group: SharedRound<CheckedWrite> | null;
  /** The timestamp of the write's batch, whose clock rounds are over. 0 if the write needs its own. */
  readonly clock: number;
}

export function endWrite(
  { progress, handler }: Pick<CheckedWrite, "progress" | "handler">,
  end: WriteOutcome,
): void {
  progress.enter("ended");
  handler.onWriteEnd(end);
}

export function refuseWrite({ progress, handler }: CheckedWrite, refusal: Refusal): void {
  progress.enter("ended");
  refuse(handler, refusal);
}

/** Answers a write that has not passed its checks. */
export function refuse(handler: WriteHandler, refusal: Refusal): void {
  handler.onWriteEnd({ ...refusal, existed: false, coordinator: 0, written: null });
}
