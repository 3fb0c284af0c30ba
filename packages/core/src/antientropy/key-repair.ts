/**
 * Makes one key equal at two replicas: fetches the peer's record, merges it into the local one, and sends the result
 * back if the peer lacks part of it.
 */
import { type Bytes, copyBytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { MemberId } from "../model/member.ts";
import { LocalMerge } from "../replica/local-merge.ts";
import { PeerOperation, type OperationParts } from "../replica/operation.ts";
import { type Peers, laneFor } from "../replica/peers.ts";
import type { MergeParts } from "../replica/record-merge.ts";
import type { KeyEntry, RecordHandler } from "../storage/records/key-entry.ts";
import { latestClock, isRecord } from "../version/record.ts";
import { sameRecord } from "../version/reconcile.ts";
import { encodeRead, encodeReplicate } from "../wire/encode.ts";

export interface RepairParts extends OperationParts, MergeParts {
  readonly peers: Peers;
}

/** `bytes` is the size of the records sent and received. Unless `code` is `OK`, the two replicas may still differ. */
type Repaired = (code: OutcomeCode, bytes: number) => void;

/** Timeout of a repair, longer than any disk should take. A key that times out is left for the next exchange. */
const REPAIR_MS = 10_000;

export class KeyRepair extends PeerOperation<RepairParts> implements RecordHandler {
  readonly #key: Bytes;
  readonly #peerMayBeNewer: boolean;
  readonly #ended: Repaired;
  #theirs: Bytes | null = null;
  #deadline = 0;
  #bytes = 0;

  /**
   * `peerMayBeNewer` says that the peer may have versions that this member lacks, so its record is fetched first. `key` is
   * retained, so the caller must not reuse the buffer.
   */
  constructor(parts: RepairParts, peer: MemberId, key: Bytes, peerMayBeNewer: boolean, ended: Repaired) {
    super(parts, peer);
    this.#key = key;
    this.#peerMayBeNewer = peerMayBeNewer;
    this.#ended = ended;
  }

  start(): void {
    this.register();
    this.#deadline = this.deadlineClock(REPAIR_MS);
    this.parts.timers.after(this, REPAIR_MS);
    if (this.#peerMayBeNewer) this.#fetch();
    else this.#compare();
  }

  override onReadReply(peer: MemberId, code: OutcomeCode, headOnly: boolean, bytes: Bytes): void {
    if (peer !== this.peer || headOnly || this.#theirs !== null) return;
    if (code !== "OK") this.end(code);
    else if (bytes.length === 0) this.#compare();
    else if (!isRecord(bytes)) this.end("CORRUPT");
    else if (!this.parts.clock.observe(latestClock(bytes))) this.end("CLOCK");
    else {
      this.#theirs = copyBytes(bytes);
      this.#bytes += bytes.length;
      const ended = (merged: OutcomeCode): void => this.#onMerged(merged);
      new LocalMerge(this.parts, this.#key, this.#theirs, "fsync", this.#deadline, ended).start();
    }
  }

  /** Receives the local record after the merge, and sends it to the peer if it differs from the peer's. */
  onEntry(_tag: number, entry: KeyEntry): void {
    if (this.id === 0) return;
    const { latest } = entry;
    if (entry.corrupt) {
      this.parts.repairer.repair(entry, null);
      this.end("CORRUPT");
    } else if (latest === null || sameRecord(latest, this.#theirs)) this.end("OK");
    else this.#send(latest);
  }

  onCommitted(): void {
    // Never called: `LocalMerge` does the appending and has its own callback.
  }

  override onReplicated(peer: MemberId, code: OutcomeCode): void {
    if (peer === this.peer) this.end(code);
  }

  #fetch(): void {
    const writer = this.parts.peers.writer(this.peer, "bulk");
    if (writer === null) this.end("QUORUM");
    else encodeRead(writer, this.id, this.#deadline, false, this.#key, false);
  }

  #onMerged(code: OutcomeCode): void {
    if (code === "OK") this.#compare();
    else this.end(code);
  }

  #compare(): void {
    // Wait for a settled entry. If the merge dropped a version, the record must not be sent before that version is
    // durable in the conflict ledger.
    if (this.id !== 0) this.parts.store.withEntry(this.#key, true, this, 0, true);
  }

  #send(record: Bytes): void {
    const writer = this.parts.peers.writer(this.peer, laneFor(this.parts.limits, record));
    if (writer === null) {
      this.end("QUORUM");
      return;
    }
    this.#bytes += record.length;
    const deadline = this.deadlineClock(REPAIR_MS);
    encodeReplicate(writer, this.id, deadline, true, false, this.#key, record);
  }

  protected override end(code: OutcomeCode): void {
    if (this.id === 0) return;
    this.retire();
    this.#ended(code, this.#bytes);
  }
}
