/**
 * Sends one hint to its target as a HINT message. The target merges it like any write, when its own background budget
 * allows. A record that a client waits for may go to several replicas of a region at once; the first *firm* reply,
 * which confirms a durable majority there, ends the delivery.
 */
import type { Bytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { Budget, WorkClass } from "../control/budget.ts";
import type { MemberId } from "../model/member.ts";
import { Operation, type OperationParts } from "../replica/operation.ts";
import type { Peers } from "../replica/peers.ts";
import type { MergeParts } from "../replica/record-merge.ts";
import type { KeyEntry, RecordHandler } from "../storage/records/key-entry.ts";
import { encodeHint, encodeRegionReplicate } from "../wire/encode-hints.ts";
import type { Hint } from "./hint-index.ts";

export interface DeliveryParts extends OperationParts {
  readonly peers: Peers;
  readonly budget: Budget;
  /** For each kind of hint, the store that holds its record, and the repairer to call if that record is corrupt. */
  readonly sources: Readonly<Record<Hint["kind"], Pick<MergeParts, "store" | "repairer">>>;
}

export interface DeliveryHandler {
  /**
   * Called when a delivery has ended. `OK` means that the target durably holds the hint's record as of `revision`, or
   * that there was nothing to send. For a region, `atMajority` means that a majority of its replicas holds the record;
   * otherwise their number is unknown.
   */
  onDelivered(hint: Hint, revision: number, receiver: MemberId, code: OutcomeCode, atMajority: boolean): void;
}

/** Timeout of a delivery, longer than any disk should take. A hint that times out is sent again later. */
const DELIVERY_MS = 10_000;

export class HintDelivery extends Operation<DeliveryParts> implements RecordHandler {
  readonly #hint: Hint;
  readonly #revision: number;
  readonly #handler: DeliveryHandler;
  readonly #workClass: WorkClass | null;
  /** The receivers that have not replied yet. */
  #receivers: readonly MemberId[];
  /** A receiver that has confirmed the record, possibly without a majority of its region; 0 if none has. */
  #holder: MemberId = 0;

  /**
   * `receivers` is the target member, or at least one replica in the target region. `workClass` is the class of background
   * budget that admitted the delivery; null if a client waits for it.
   */
  constructor(
    parts: DeliveryParts,
    hint: Hint,
    receivers: readonly MemberId[],
    workClass: WorkClass | null,
    handler: DeliveryHandler,
  ) {
    super(parts);
    this.#hint = hint;
    this.#revision = hint.revision;
    this.#receivers = receivers;
    this.#workClass = workClass;
    this.#handler = handler;
  }

  /** True if the delivery began as background work, with no client waiting for it. */
  get isBackground(): boolean {
    return this.#workClass !== null;
  }

  start(): void {
    this.register();
    this.parts.timers.after(this, DELIVERY_MS);
    const { kind, key, storageKey } = this.#hint;
    const from = kind === "record" ? key : storageKey;
    // Wait until versions dropped from the record are durable in the conflict ledger. The record must not be sent before that.
    this.parts.sources[kind].store.withEntry(from, true, this, 0, true);
  }

  /** Cancels the delivery: further replies are ignored, and the handler is not called. */
  abandon(): void {
    this.retire();
  }

  onEntry(_tag: number, entry: KeyEntry): void {
    if (this.id === 0) return;
    if (entry.corrupt) {
      this.parts.sources[this.#hint.kind].repairer.repair(entry, null);
      this.#endAll("CORRUPT");
    } else if (entry.latest === null) {
      // This member has handed the key over, so there is nothing to send. End with `OK`, but not firm: nothing proves
      // that the target has the record.
      this.#endAll("OK");
    } else for (const receiver of this.#receivers) this.#send(receiver, entry.latest);
  }

  onCommitted(): void {
    // A delivery appends nothing here.
  }

  override onReplicated(peer: MemberId, code: OutcomeCode, fsynced: boolean): void {
    this.#onAnswer(peer, code === "OK" && !fsynced ? "UNKNOWN" : code, fsynced);
  }

  override onRegionReplicated(peer: MemberId, code: OutcomeCode, atMajority: boolean): void {
    this.#onAnswer(peer, code, atMajority);
  }

  override onPeerDown(peer: MemberId): void {
    this.#onAnswer(peer, "QUORUM", false);
  }

  override onBulkDown(peer: MemberId): void {
    this.onPeerDown(peer);
  }

  override onTimer(): void {
    this.#endAll("TIMEOUT");
  }

  #send(receiver: MemberId, record: Bytes): void {
    const writer = this.parts.peers.writer(receiver, "bulk");
    if (writer === null) {
      this.onPeerDown(receiver);
      return;
    }
    const deadline = this.deadlineClock(DELIVERY_MS);
    const { kind, storageKey } = this.#hint;
    const workClass = this.#workClass;
    const priority = workClass === null ? "client" : workClass === "regions" ? "backlog" : "recent";
    if (kind === "region") encodeRegionReplicate(writer, this.id, deadline, priority, storageKey, record);
    else encodeHint(writer, this.id, deadline, true, false, receiver, storageKey, record);
    if (workClass !== null) this.parts.budget.charge(workClass, storageKey.length + record.length);
  }

  #endAll(code: OutcomeCode): void {
    for (const receiver of this.#receivers) this.#onAnswer(receiver, code, false);
  }

  #onAnswer(receiver: MemberId, code: OutcomeCode, atMajority: boolean): void {
    if (this.id === 0 || !this.#receivers.includes(receiver)) return;
    this.#receivers = this.#receivers.filter((other) => other !== receiver);
    if (code === "OK") this.#holder = receiver;
    const isDone = code === "OK" && atMajority;
    if (!isDone && this.#receivers.length > 0) return;
    this.retire();
    if (this.#holder === 0) this.#handler.onDelivered(this.#hint, this.#revision, receiver, code, false);
    else this.#handler.onDelivered(this.#hint, this.#revision, this.#holder, "OK", isDone);
  }
}
