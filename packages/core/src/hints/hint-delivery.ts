/**
 * Sends one hint to its target as a HINT message. The target merges it like any write, when its own background budget
 * allows. A record that a client waits for may go to several replicas of a region at once; the first firm answer ends the
 * delivery.
 */
import type { Bytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { Budget, Claim } from "../control/budget.ts";
import type { MemberId } from "../model/member.ts";
import { Operation, type OperationParts } from "../replica/operation.ts";
import type { Peers } from "../replica/peers.ts";
import type { MergeParts } from "../replica/record-merge.ts";
import type { KeyEntry, RecordHandler } from "../storage/records/key-entry.ts";
import { encodeHint } from "../wire/encode-hints.ts";
import { ANY_REPLICA } from "../wire/messages.ts";
import type { Hint } from "./hint-index.ts";

export interface DeliveryParts extends OperationParts {
  readonly peers: Peers;
  readonly budget: Budget;
  /** Where the records are that references and copies name, and who replaces them when they are corrupt. */
  readonly sources: Readonly<Record<Hint["kind"], Pick<MergeParts, "store" | "repairer">>>;
}

export interface DeliveryHandler {
  /**
   * `OK`: the target holds durably what the hint was for when it left, at `revision`; or there is nothing to send. Of a region
   * a majority holds it (`isFirm`), or it is not known how many do.
   */
  onDelivered(hint: Hint, revision: number, receiver: MemberId, code: OutcomeCode, isFirm: boolean): void;
}

/** Longer than any disk takes; what does not end by then is sent again later. */
const DELIVERY_MS = 10_000;

export class HintDelivery extends Operation<DeliveryParts> implements RecordHandler {
  readonly #hint: Hint;
  readonly #revision: number;
  readonly #handler: DeliveryHandler;
  readonly #claim: Claim | null;
  /** Those that have not answered yet. */
  #receivers: readonly MemberId[];
  /** A receiver that holds the record, although no majority of its region does; 0: none has said so. */
  #holder: MemberId = 0;

  /**
   * `receivers`: the target, or at least one replica in the target's region. `claim`: what let it begin; null: a client waits
   * for it.
   */
  constructor(
    parts: DeliveryParts,
    hint: Hint,
    receivers: readonly MemberId[],
    claim: Claim | null,
    handler: DeliveryHandler,
  ) {
    super(parts);
    this.#hint = hint;
    this.#revision = hint.revision;
    this.#receivers = receivers;
    this.#claim = claim;
    this.#handler = handler;
  }

  /** Whether it is background work, which no client waited for when it began. */
  get isBackground(): boolean {
    return this.#claim !== null;
  }

  start(): void {
    this.register();
    this.parts.timers.after(this, DELIVERY_MS);
    const { kind, key, storageKey } = this.#hint;
    const from = kind === "record" ? key : storageKey;
    // What was dropped here and is not yet in the ledger for good must not leave before it is.
    this.parts.sources[kind].store.withEntry(from, true, this, 0, true);
  }

  /** Ignores further answers. The handler hears nothing. */
  abandon(): void {
    this.retire();
  }

  onEntry(_tag: number, entry: KeyEntry): void {
    if (this.id === 0) return;
    if (entry.corrupt) {
      this.parts.sources[this.#hint.kind].repairer.repair(entry, null);
      this.#endAll("CORRUPT");
    } else if (entry.latest === null) {
      // This member has handed the key over: nothing says that others have it.
      this.#endAll("OK");
    } else for (const receiver of this.#receivers) this.#send(receiver, entry.latest);
  }

  onCommitted(): void {
    // A delivery appends nothing here.
  }

  override onReplicated(peer: MemberId, code: OutcomeCode, fsynced: boolean): void {
    const isLoose = code === "OK" && !fsynced && this.#hint.kind !== "region";
    this.#onAnswer(peer, isLoose ? "UNKNOWN" : code, fsynced);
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
    const target = kind === "region" ? ANY_REPLICA : receiver;
    const claim = this.#claim;
    encodeHint(writer, this.id, deadline, claim !== "regions", claim === null, target, storageKey, record);
    if (claim !== null) this.parts.budget.charge(claim, storageKey.length + record.length);
  }

  #endAll(code: OutcomeCode): void {
    for (const receiver of this.#receivers) this.#onAnswer(receiver, code, false);
  }

  #onAnswer(receiver: MemberId, code: OutcomeCode, isFirm: boolean): void {
    if (this.id === 0 || !this.#receivers.includes(receiver)) return;
    this.#receivers = this.#receivers.filter((other) => other !== receiver);
    if (code === "OK") this.#holder = receiver;
    const isDone = code === "OK" && isFirm;
    if (!isDone && this.#receivers.length > 0) return;
    this.retire();
    if (this.#holder === 0) this.#handler.onDelivered(this.#hint, this.#revision, receiver, code, false);
    else this.#handler.onDelivered(this.#hint, this.#revision, this.#holder, "OK", isDone);
  }
}
