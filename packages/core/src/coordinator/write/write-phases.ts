/**
 * The phases of a plain write at one member (design/writes-and-reads.md#write-path). An ordinary SET goes
 * through `checked`, `sharing`, `clocking`, `queued`, `building`, `replicating` and `ended`. It waits only in
 * `clocking` and `replicating`, unless its key is busy or not cached.
 *
 * | Phase         | The write is waiting for                                   | Run by
 * | ------------- | ---------------------------------------------------------- | -------------------------
 * | `checked`     | nothing: its size, deadline and context are valid          | `writes.ts`
 * | `sharing`     | a clock round that it shares with other writes             | `overwrite-groups.ts`, or
 * |               |                                                            | `batch-timestamp.ts`
 * | `clocking`    | the clocks of a majority of the replicas                   | `clock-round.ts`
 * | `queued`      | earlier writes of its key, so that they start in order     | `writes.ts`
 * | `forwarding`  | another member, which coordinates it                       | `forward-operation.ts`
 * | `deciding`    | Paxos, because its key is global, or it is a counted DEL   | `../cas/conditionals.ts`
 * | `building`    | the local copy and a timestamp, to build its record        | `put-operation.ts`
 * | `replicating` | W members to store the record                              | `replicated-write.ts`
 * | `covering`    | W members to store it again, with a wider version vector   | `covering-round.ts`
 * | `ended`       | nothing: its result is on the way to the client            |
 *
 * This member has stored and sent nothing until `replicating`, so an error before then is definite, unless it
 * comes from another member. A TTL update and a record that Paxos has chosen need no clock round, and go from
 * `checked` to `building`.
 */
import { unreachable } from "../../base/assert.ts";

export type WritePhase =
  | "checked"
  | "sharing"
  | "clocking"
  | "queued"
  | "forwarding"
  | "deciding"
  | "building"
  | "replicating"
  | "covering"
  | "ended";

/** For each phase, the phases that may follow it. */
const LEADS_TO: Readonly<Record<WritePhase, readonly WritePhase[]>> = {
  checked: ["sharing", "clocking", "building", "ended"],
  // The overwrites of a group stay here while one write runs for all of them, unless they are passed on.
  sharing: ["clocking", "forwarding", "deciding", "ended"],
  clocking: ["queued", "ended"],
  queued: ["building", "forwarding", "deciding", "ended"],
  // If the other member or Paxos has written nothing, this member may coordinate the write after all.
  forwarding: ["building", "ended"],
  deciding: ["building", "ended"],
  // The local copy may be the first to show that the key is global.
  building: ["replicating", "deciding", "ended"],
  replicating: ["covering", "ended"],
  covering: ["ended"],
  ended: [],
};

/** The phase of one write. Each part of the write path that takes the write over is given this object. */
export class WriteProgress {
  #phase: WritePhase = "checked";

  get phase(): WritePhase {
    return this.#phase;
  }

  /** Whether the write's record is on its way to the replicas, so that a failure has an unknown outcome. */
  get isSending(): boolean {
    return this.#phase === "replicating" || this.#phase === "covering";
  }

  enter(next: WritePhase): void {
    if (!LEADS_TO[this.#phase].includes(next))
      unreachable(`a write must not go from ${this.#phase} to ${next}`);
    this.#phase = next;
  }
}
