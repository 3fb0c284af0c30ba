/** Answers a peer's requests for hash sums and record heads. Stateless between requests. */
import { ByteWriter } from "../base/byte-writer.ts";
import { type Bytes, EMPTY_BYTES, compareBytes, copyBytes } from "../base/bytes.ts";
import { OUTCOMES, type OutcomeCode } from "../base/outcome.ts";
import { LEAVES_PER_SLOT } from "../merkle/leaf-sums.ts";
import type { Budget } from "../control/budget.ts";
import type { MemberId } from "../model/member.ts";
import type { NamespaceId } from "../model/namespace.ts";
import type { RegionId, Topology } from "../model/topology.ts";
import type { Storage } from "../ports/storage.ts";
import type { Peers } from "../replica/peers.ts";
import type { ScanPageHandler, ScanServer } from "../replica/scan-server.ts";
import { regionOf } from "../ring/regions.ts";
import { SLOTS } from "../ring/slot.ts";
import { namespaceOfRecordKey, slotOfRecordKey } from "../storage/keyspace.ts";
import type { RecordStore } from "../storage/records/record-store.ts";
import type { KeyPlacement } from "../topology/key-placement.ts";
import type { HybridClock } from "../version/hlc.ts";
import { encodeTreeReply } from "../wire/encode-trees.ts";
import { acceptedRow, acceptorsOf } from "./acceptor-fetch.ts";
import type { ExpiredServer } from "../forgetting/expired-server.ts";
import { type ForgetServer, readForgettable } from "../forgetting/forget-server.ts";
import type { HashTrees } from "../hashtree/hash-trees.ts";
import { committedRecord, recordsOf } from "./record-copy.ts";
import type { RowRange } from "./row-fetch.ts";
import { type PageReply, type RowChoice, RowPage } from "./row-pages.ts";
import {
  ACCEPTORS,
  EXPIRED,
  FORGET,
  FORGETTABLE,
  FORGOTTEN,
  IDS_MAX,
  LEAVES,
  LEAVES_MAX,
  RECORDS,
  ROOTS,
  ROWS,
  ROWS_MAX,
  SLOT_SUMS,
  partitionOf,
  partitionOfId,
  putSums,
  rangeOfLeaf,
  sharedPosition,
  slotOfLeafId,
} from "./tree-parts.ts";

export interface TreeServerParts {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly placement: KeyPlacement;
  readonly clock: HybridClock;
  readonly peers: Peers;
  readonly scans: ScanServer;
  readonly storage: Storage;
  readonly store: RecordStore;
  readonly budget: Budget;
  readonly expiredServer: ExpiredServer;
  /** Whether this member's directory may be older than what others have forgotten. */
  readonly isOutdated: () => boolean;
  /** As for exchanges. */
  readonly isEmptied: (partition: number) => boolean;
}

const MAX_OF_LEVEL = [IDS_MAX, IDS_MAX, LEAVES_MAX, 1, IDS_MAX, 2, 5, 2, 1, 2];

export class TreeServer {
  readonly #parts: TreeServerParts;
  readonly #hashTrees: HashTrees;
  readonly #forgetServer: ForgetServer;

  constructor(parts: TreeServerParts, hashTrees: HashTrees, forgetServer: ForgetServer) {
    this.#parts = parts;
    this.#hashTrees = hashTrees;
    this.#forgetServer = forgetServer;
  }

  /** `from` is only lent. */
  onTree(
    peer: MemberId,
    id: number,
    deadline: number,
    level: number,
    ids: readonly number[],
    from: Bytes,
  ): void {
    if (this.#parts.clock.reading() > deadline) return;
    const reply = new Reply(this.#parts.peers, peer, id);
    const isAsked = ids.length > 0 && ids.length <= (MAX_OF_LEVEL[level] ?? 0);
    if (isAsked && level === FORGOTTEN && !this.#forgetServer.isLoaded) reply.send("LOADING");
    else if (isAsked && level === FORGOTTEN)
      reply.send("OK", EMPTY_BYTES, this.#forgetServer.clocks.encode());
    else if (isAsked && (level === FORGETTABLE || level === FORGET))
      this.#forget(peer, level === FORGET, ids, from, reply);
    // What it holds may be long forgotten elsewhere.
    else if (this.#parts.isOutdated()) reply.send("LOADING");
    else if (isAsked && level === EXPIRED) this.#removeExpired(ids, from, reply);
    else if (!isAsked || !ids.every((each) => this.#position(level, each, peer) >= 0)) reply.send("INVALID");
    else if (level === ROWS) this.#rows(peer, ids[0] ?? 0, from, reply);
    else if (level === ACCEPTORS) this.#acceptors(peer, ids, from, reply);
    else if (level === RECORDS) this.#records(peer, deadline, ids, from, reply);
    else {
      const out = new ByteWriter(ids.length * (level === LEAVES ? 257 : 17));
      const region = regionOf(this.#parts.topology, peer);
      for (const each of ids) this.#put(out, level, each, this.#position(level, each, peer), region);
      if (level === SLOT_SUMS) this.#putKeys(out, ids, peer, region);
      reply.send("OK", EMPTY_BYTES, out.view());
    }
  }

  /** With these counts the peer decides whether it copies a slot or compares it key by key. */
  #putKeys(out: ByteWriter, slots: readonly number[], peer: MemberId, region: RegionId): void {
    for (const slot of slots) {
      const keys = this.#hashTrees.counts.sharedKeys(slot, this.#position(SLOT_SUMS, slot, peer), region);
      // The count of a slot that is still being read is a difference, and may be negative.
      out.u32(Math.min(Math.max(0, keys), 0xffff_ffff));
    }
  }

  #forget(asker: MemberId, isOrder: boolean, ids: readonly number[], from: Bytes, reply: Reply): void {
    const items = readForgettable(from);
    const [clock = NaN, since = 0] = clocksOf(ids);
    const ended = (code: OutcomeCode, answers: Uint8Array): void => reply.send(code, EMPTY_BYTES, answers);
    const isWhole = ids.length === (isOrder ? 2 : 5) && Number.isSafeInteger(clock) && since <= clock;
    const { peers, placement } = this.#parts;
    if (items === null || !isWhole) reply.send("INVALID");
    // Members may be copying from this one by now that were not asked as replicas.
    else if (peers.frameEpoch < placement.lastMove) reply.send("EPOCH");
    else if (!this.#parts.clock.observe(clock)) reply.send("CLOCK");
    else if (isOrder) this.#forgetServer.forget(items, { asker, clock }, ended);
    else this.#forgetServer.ask(items, { asker, clock, since, waitedMs: ids[4] ?? 0 }, ended);
  }

  #removeExpired([high = 0, low = 0]: readonly number[], from: Bytes, reply: Reply): void {
    const keys = readForgettable(from)?.map(({ storageKey }) => storageKey);
    if (keys === undefined) reply.send("INVALID");
    else this.#parts.expiredServer.remove(keys, high * 2 ** 32 + low, (code) => reply.send(code));
  }

  #position(level: number, id: number, peer: MemberId): number {
    const { topology, self, isEmptied } = this.#parts;
    if (level === ROOTS || level === ACCEPTORS)
      return sharedPosition(topology, partitionOfId(topology, id), self, peer);
    const slot = level === ROWS ? slotOfLeafId(id) : id;
    const partition = partitionOf(topology, slot);
    if (slot >= SLOTS || (level === ROWS && isEmptied(partition))) return -1;
    return sharedPosition(topology, partition, self, peer);
  }

  #put(out: ByteWriter, level: number, id: number, position: number, region: RegionId): void {
    const { topology, isEmptied } = this.#parts;
    const hashTrees = this.#hashTrees;
    const partition = level === ROOTS ? partitionOfId(topology, id) : partitionOf(topology, id);
    const isExact = level === ROOTS ? hashTrees.isExact(partition) : hashTrees.trees.exact[id] === 1;
    const isKnown = isExact && !isEmptied(partition);
    if (level === LEAVES) {
      putSums(out, isKnown ? hashTrees.trees.sumsOfLeaves(id, position, region) : null, LEAVES_PER_SLOT);
      return;
    }
    const sum =
      level === ROOTS
        ? hashTrees.sumOfPartition(partition, position, region)
        : hashTrees.trees.sumOfSlot(id, position, region);
    putSums(out, isKnown ? [sum] : null, 1);
  }

  /** One read finds them all: most partitions have few. */
  #acceptors(peer: MemberId, ids: readonly number[], from: Bytes, reply: Reply): void {
    const { topology } = this.#parts;
    const isLeftOut = this.#lackingWhere(peer);
    const partitions = ids.map((id) => partitionOfId(topology, id));
    const asked = new Set(partitions);
    const choose: RowChoice = (key, row) =>
      asked.has(partitionOf(topology, slotOfRecordKey(key))) && !isLeftOut(namespaceOfRecordKey(key))
        ? acceptedRow(row)
        : null;
    if (partitions.every((partition, i) => partition > (partitions[i - 1] ?? -1)))
      this.#stored(acceptorsOf(topology, partitions), from, reply, choose);
    else reply.send("INVALID");
  }

  #records(
    peer: MemberId,
    deadline: number,
    [first = 0, last = 0]: readonly number[],
    from: Bytes,
    reply: Reply,
  ): void {
    const { topology, store, budget, clock } = this.#parts;
    const position = this.#position(RECORDS, first, peer);
    const region = regionOf(topology, peer);
    if (last < first || partitionOf(topology, first) !== partitionOf(topology, last)) {
      reply.send("INVALID");
      return;
    }
    const choose: RowChoice = (key, stored) =>
      this.#hashTrees.trees.isShared(namespaceOfRecordKey(key), position, region)
        ? committedRecord(store, key, stored)
        : null;
    const charged: PageReply = {
      send: (code, next, bytes) => {
        budget.charge("exchange", bytes.length);
        reply.send(code, next, bytes);
      },
    };
    const start = copyBytes(from);
    // The member that copies may have no clients that it could be careful with; this one has.
    const onGranted = (): void => {
      if (clock.reading() <= deadline) this.#stored(recordsOf(first, last), start, charged, choose);
    };
    budget.request("exchange", { onGranted });
  }

  /** Namespaces that the region of a member is not in: it is told none of their keys. */
  #lackingWhere(peer: MemberId): (namespace: NamespaceId) => boolean {
    const { topology, placement } = this.#parts;
    const region = regionOf(topology, peer);
    return (namespace) => !placement.isIn(region, namespace);
  }

  #stored(range: RowRange, from: Bytes, reply: PageReply, choose: RowChoice): void {
    const start = compareBytes(from, range.from) > 0 ? copyBytes(from) : range.from;
    if (compareBytes(start, range.to) >= 0) reply.send("INVALID", EMPTY_BYTES, EMPTY_BYTES);
    else new RowPage(reply, choose).read(this.#parts.storage, start, range.to);
  }

  #rows(peer: MemberId, leaf: number, from: Bytes, reply: Reply): void {
    const range = rangeOfLeaf(leaf);
    const start = from.length === 0 ? range.from : copyBytes(from);
    const isInside = compareBytes(start, range.from) >= 0;
    const isLeftOut = this.#lackingWhere(peer);
    const page = { namespace: null, isLeftOut, from: start, to: range.to, rows: ROWS_MAX };
    const code = isInside ? this.#parts.scans.read(page, reply, 0) : "INVALID";
    if (code !== "OK") reply.send(code);
  }
}

/** Each travels as two halves. */
function clocksOf(ids: readonly number[]): readonly number[] {
  return ids.flatMap((high, i) => (i % 2 === 0 ? [high * 2 ** 32 + (ids[i + 1] ?? NaN)] : []));
}

class Reply implements ScanPageHandler, PageReply {
  readonly #peers: Peers;
  readonly #peer: MemberId;
  readonly #id: number;
  readonly #session: number;

  constructor(peers: Peers, peer: MemberId, id: number) {
    this.#peers = peers;
    this.#peer = peer;
    this.#id = id;
    this.#session = peers.session(peer);
  }

  onScanPage(_tag: number, code: OutcomeCode, next: Bytes, rows: Bytes): void {
    this.send(code, next, rows);
  }

  /** The peer may have restarted, and then this id belongs to another request. */
  send(code: OutcomeCode, next: Bytes = EMPTY_BYTES, bytes: Bytes = EMPTY_BYTES): void {
    if (this.#peers.session(this.#peer) !== this.#session) return;
    const writer = this.#peers.writer(this.#peer, "bulk");
    if (writer !== null) encodeTreeReply(writer, this.#id, OUTCOMES[code].wire, next, bytes);
  }
}
