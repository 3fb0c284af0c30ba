/**
 * Lets one replica's disk read serve all of them. Two replicas whose Merkle digests of a slot are equal have
 * the same committed records in it. So a coordinator that had to read a record sends its digest and the
 * record's metadata ahead of its request, and a replica with the same digest caches that metadata instead of
 * reading it.
 *
 * The absence of a record is never shared. If the coordinator's engine has lost a row that its digest still
 * counts, the other replicas must find their own copies.
 *
 * A digest counts only while it is exact, and so not while the slot is being streamed, removed, or rebuilt,
 * or has a corrupt record.
 */
import { type Bytes, bytesEqual } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import { PROTOCOL_KNOWN_RECORDS } from "../../model/protocol.ts";
import { isRecordMetadata, metadataOf } from "../../algorithms/version/record.ts";
import type { PeerTable } from "../../cluster/peers/peer-table.ts";
import { isValidRecordKey } from "../../storage/keyspace.ts";
import type { KeyEntry } from "../../storage/records/key-entry.ts";
import type { RecordStore } from "../../storage/records/record-store.ts";
import { encodeKnownRecord } from "../../wire/data-messages.ts";
import type { Peers } from "./peers.ts";

export interface KnownRecordsDeps {
  readonly self: MemberId;
  readonly peers: Peers & Pick<PeerTable, "protocolOf">;
  readonly store: RecordStore;
  readonly trees: { digestAround(storageKey: Bytes): Bytes | null };
}

export class KnownRecords {
  readonly #deps: KnownRecordsDeps;

  constructor(deps: KnownRecordsDeps) {
    this.#deps = deps;
  }

  /** Tells `replicas` of the entry's committed record, if that has just come from the disk. */
  share({ key, committed, isFromDisk }: KeyEntry, replicas: readonly MemberId[]): void {
    const { self, peers, trees } = this.#deps;
    if (!isFromDisk || committed === null) return;
    const digest = trees.digestAround(key);
    if (digest === null) return;
    for (const replica of replicas) {
      if (replica === self || peers.protocolOf(replica) < PROTOCOL_KNOWN_RECORDS) continue;
      const writer = peers.replyWriter(replica, "foreground");
      if (writer !== null) encodeKnownRecord(writer, key, digest, metadataOf(committed));
    }
  }

  /** Handles a KNOWN_RECORD message. The bytes are valid only during the call. */
  onKnownRecord(storageKey: Bytes, digest: Bytes, metadata: Bytes): void {
    const { store, trees } = this.#deps;
    if (!isValidRecordKey(storageKey) || !isRecordMetadata(metadata)) return;
    const own = trees.digestAround(storageKey);
    if (own !== null && bytesEqual(own, digest)) store.remember(storageKey, metadata);
  }
}
