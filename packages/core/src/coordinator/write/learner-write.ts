/**
 * Sends a write to the partition's learner: a moving member that stores writes but counts toward no quorum (ADR 107). Otherwise each
 * write would be a difference that the move's exchanges have to find by reading a whole leaf of the hash tree. The operation has
 * its own ID, so that the learner's reply can neither reach a quorum nor delay a client.
 */
import type { Bytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import type { Durability } from "../../ports/storage.ts";
import { LocalMerge } from "../../replication/replica/local-merge.ts";
import { PeerOperation } from "../../replication/replica/operation.ts";
import { channelFor } from "../../replication/replica/peers.ts";
import { encodeReplicate } from "../../wire/encode.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";

const TIMEOUT_MS = 2_000;

export class LearnerWrite extends PeerOperation<CoordinatorDeps> {
  readonly #onMissed: () => void;

  /** `onMissed` is called once unless the learner acknowledges the write in time, possibly inside `send`. */
  constructor(deps: CoordinatorDeps, learner: MemberId, onMissed: () => void) {
    super(deps, learner);
    this.#onMissed = onMissed;
  }

  /** `deadline` is a hybrid clock value. Retains `key` and `record`. */
  send(key: Bytes, record: Bytes, durability: Durability, deadline: number): void {
    const { deps, peer } = this;
    const { self, peers, limits, timers, watching } = deps;
    // A slow learner may take only half of the capacity for awaiting late replicas.
    if (watching.count >= limits.operationsMax / 8) return this.#onMissed();
    watching.count++;
    this.register();
    timers.after(this, TIMEOUT_MS);
    const writer =
      peer !== self && peers.linked(peer) ? peers.writer(peer, channelFor(limits, record)) : null;
    if (writer !== null)
      encodeReplicate(writer, this.id, deadline, durability === "fsync", false, key, record);
    else if (peer === self && deps.storable() === "OK")
      new LocalMerge(deps, key, record, durability, deadline, (code) => this.end(code)).start();
    else this.end("QUORUM");
  }

  override onReplicated(peer: MemberId, code: OutcomeCode): void {
    if (peer === this.peer) this.end(code);
  }

  protected override end(code: OutcomeCode): void {
    if (this.id === 0) return;
    this.retire();
    this.deps.watching.count--;
    if (code !== "OK") this.#onMissed();
  }
}
