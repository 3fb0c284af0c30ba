/** Replicates a record that was chosen, or that another region has written, and waits for fsyncs at a majority. */
import type { Bytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import type { QuorumState } from "../../quorum/write-quorum.ts";
import { LocalMerge } from "../../replica/local-merge.ts";
import type { CoordinatorParts } from "../operation/coordination.ts";
import type { Written } from "./build-record.ts";
import { copyOf } from "./local-copy.ts";
import { Replication } from "./replication.ts";
import { watchStragglers } from "./straggler-watch.ts";
import type { WritePlace } from "./write-place.ts";

const DURABLE = "fsync";

export class Commit {
  readonly replication: Replication;
  readonly #parts: CoordinatorParts;
  #isTold = false;
  /** This member's own copy is on disk. */
  isStored = false;

  constructor(parts: CoordinatorParts, place: WritePlace) {
    this.#parts = parts;
    this.replication = new Replication(parts, place, copyOf(parts, place), DURABLE);
  }

  get state(): QuorumState {
    return this.replication.state;
  }

  /** `id`: of the operation that hears the replicas; `deadline`: a clock. `changed`: this member's own copy has ended. */
  send(id: number, deadline: number, record: Bytes, writes: readonly Written[], changed: () => void): void {
    const { ledger, self } = this.#parts;
    const { replication } = this;
    const { storageKey } = replication.place;
    for (const written of writes) written.note(ledger, storageKey, DURABLE);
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

  /** The end is told. True: the id now belongs to the watch for late replicas. */
  stop(id: number): boolean {
    this.#isTold = true;
    return watchStragglers(this.#parts, id, this.replication);
  }
}
