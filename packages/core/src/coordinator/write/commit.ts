/** Replicates a record that Paxos has chosen, and waits until a majority has fsynced it. */
import type { Bytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import type { QuorumState } from "../../quorum/write-quorum.ts";
import { LocalMerge } from "../../replica/local-merge.ts";
import type { CoordinatorParts } from "../operation/coordination.ts";
import { copyOf } from "./local-copy.ts";
import { Replication } from "./replication.ts";
import { watchStragglers } from "./straggler-watch.ts";
import type { WritePlace } from "./write-place.ts";

const DURABLE = "fsync";

export class Commit {
  readonly replication: Replication;
  readonly #parts: CoordinatorParts;
  #isTold = false;
  /** True once this member's own copy is on disk. */
  isStored = false;

  constructor(parts: CoordinatorParts, place: WritePlace) {
    this.#parts = parts;
    this.replication = new Replication(parts, place, copyOf(parts, place), DURABLE);
  }

  get state(): QuorumState {
    return this.replication.state;
  }

  /**
   * Sends `record` to the replicas and merges it locally. Replies go to the operation with this `id`. `deadline` is a
   * hybrid clock value. `changed` is called when the local merge ends.
   */
  send(id: number, deadline: number, record: Bytes, changed: () => void): void {
    const { self } = this.#parts;
    const { replication } = this;
    const { storageKey } = replication.place;
    replication.send({ id, deadline, overwrite: false, record });
    const ended = (code: OutcomeCode): void => {
      this.isStored = code === "OK";
      replication.onAnswer(self, code, true);
      if (!this.#isTold) changed();
    };
    new LocalMerge(this.#parts, storageKey, record, DURABLE, deadline, ended).start();
  }

  onAnswer(peer: MemberId, code: OutcomeCode, fsynced: boolean): void {
    this.replication.onAnswer(peer, code, fsynced);
  }

  /** Call when the write's result is reported. Returns true if a straggler watch has taken over `id` to await late replicas. */
  stop(id: number): boolean {
    this.#isTold = true;
    return watchStragglers(this.#parts, id, this.replication);
  }
}
