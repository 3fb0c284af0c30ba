/**
 * Compares all replicas of all keys, one page at a time. Each round asks every replica of some partitions for record
 * metadata. Keys that differ are compared once more after a moment, since a write in flight does not reach all replicas
 * simultaneously. Unreachable replicas are reported, and the others are still compared.
 *
 * After each round the operation pauses for twice as long as the round took. No state is kept between pages: any member
 * can continue from the returned position.
 */
import { type Bytes, compareBytes, copyBytes } from "../../base/bytes.ts";
import { latin1Decode } from "../../base/utf8.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import type { ScanPageHandler } from "../../replication/replica/scan-server.ts";
import { replicasOf, partitionOfSlot, slotsOfPartition } from "../../algorithms/ring/placement.ts";
import { bucketStart, keyOfRecordKey, slotOfRecordKey, slotStart } from "../../storage/keyspace.ts";
import { encodeScan } from "../../wire/encode.ts";
import { type ScanRow, readScanRows } from "../../wire/scan-rows.ts";
import { type CoordinatorDeps, CoordinatorOperation, countFailure } from "../operation/coordination.ts";
import { heldKeys, type HeldKey } from "./scan-merge.ts";
import { isValidPage } from "./scan-page.ts";
import type { KeyDifference, VerifyRequest, VerifyHandler } from "../request/verify.ts";
import { sameRecord } from "../../algorithms/version/reconcile.ts";

/** Maximum differing keys listed in one result. Further ones are only counted. */
const NAMED_MAX = 64;
/** Maximum members asked in one round, unless a single partition has more replicas. */
const ASKED_MAX = 16;
/** Delay before keys that differed are compared a second time. */
const AGAIN_MS = 100;
/** Maximum rows in a replica's page, so that comparing one page does not delay other requests. */
const ROWS_MAX = 256;
/** The pause after a round, as a multiple of the round's duration, and its upper bound. */
const REST = 2;
const REST_MS_MAX = 200;
/** Maximum rounds for one result. */
const ROUNDS_MAX = 256;
/** Fraction of the request's timeout after which a replica that has not sent its page is skipped. */
const REPLICA_TIMEOUT_SHARE = 0.25;

type State = "asking" | "resting" | "waiting";

export class VerifyOperation extends CoordinatorOperation implements ScanPageHandler {
  readonly #request: VerifyRequest;
  readonly #n: number;
  readonly #handler: VerifyHandler;
  readonly #tag: number;
  readonly #deadlineMs: number;
  /** Members that are skipped for the rest of this request, with the reason. */
  readonly #unavailable = new Map<MemberId, OutcomeCode>();
  readonly #answers = new Map<MemberId, readonly ScanRow[]>();
  #asked: ReadonlySet<MemberId> = new Set();
  #state: State = "resting";
  readonly #began: Bytes;
  #from: Bytes;
  /** The round's range ends before slot `#slotEnd`, and before storage key `#end` if a replica's page stopped earlier. */
  #slotEnd = 0;
  #end: Bytes | null = null;
  #round = 0;
  #roundBeganMs = 0;
  #partitionsPerRound = 1;
  /** Keys that differed in the first comparison of this range. Null during that first comparison. */
  #suspects: ReadonlySet<string> | null = null;
  #keys = 0;
  #compared = 0;
  #different = 0;
  readonly #differences: KeyDifference[] = [];
  #done = false;

  constructor(deps: CoordinatorDeps, request: VerifyRequest, n: number, handler: VerifyHandler, tag: number) {
    super(deps);
    this.#request = request;
    this.#n = n;
    this.#handler = handler;
    this.#tag = tag;
    this.#deadlineMs = deps.timers.nowMs() + request.timeoutMs;
    this.#began = request.from ?? bucketStart(0, 0, request.namespace);
    this.#from = this.#began;
  }

  start(): void {
    this.deps.scanning.count++;
    this.#beginRound();
  }

  override onScanned(peer: MemberId, code: OutcomeCode, next: Bytes, rows: Bytes): void {
    this.#take(peer, code, next, rows);
  }

  /** Receives the page read from this member's own store. */
  onScanPage(round: number, code: OutcomeCode, next: Bytes, rows: Bytes): void {
    if (round === this.#round) this.#take(this.deps.self, code, next, rows);
  }

  /** Asks again, because the peer's page may have been lost with the link. */
  override onBulkDown(peer: MemberId): void {
    if (this.#isAwaited(peer) && this.#askOne(peer) !== "OK") this.onPeerDown(peer);
  }

  override onPeerDown(peer: MemberId): void {
    if (this.#isAwaited(peer)) this.#lose([peer], "QUORUM");
  }

  override onTimer(nowMs: number): void {
    if (this.#state === "asking") {
      const late = [...this.#asked].filter((member) => this.#isAwaited(member));
      if (nowMs >= this.#deadlineMs) this.#stop();
      else this.#lose(late, "TIMEOUT");
    } else this.#beginRound();
  }

  #isAwaited(member: MemberId): boolean {
    return this.#state === "asking" && this.#asked.has(member) && !this.#answers.has(member);
  }

  #beginRound(): void {
    this.#round++;
    this.#roundBeganMs = this.deps.timers.nowMs();
    this.#plan();
    this.#ask();
  }

  /** Chooses the partitions of the next round, and selects all their replicas to be asked. */
  #plan(): void {
    const { topology } = this.deps;
    const count = topology.preferenceLists.length;
    const members = new Set<MemberId>();
    let slotEnd = slotOfRecordKey(this.#from);
    for (let i = 0; i < this.#partitionsPerRound && slotEnd < this.#request.untilSlot; i++) {
      const partition = partitionOfSlot(slotEnd, count);
      const replicas = replicasOf(topology, this.#n, partition);
      if (i > 0 && new Set([...members, ...replicas]).size > ASKED_MAX) break;
      for (const replica of replicas) members.add(replica);
      slotEnd = slotsOfPartition(partition, count).last + 1;
    }
    this.#slotEnd = Math.min(slotEnd, this.#request.untilSlot);
    this.#asked = members;
  }

  /** Requests a page from each selected member that is reachable and has not failed before. */
  #ask(): void {
    const { timers, self, peers } = this.deps;
    this.#state = "asking";
    this.#answers.clear();
    this.#end = null;
    this.register();
    const able = [...this.#asked].filter((member) => !this.#unavailable.has(member));
    for (const member of able)
      if (member !== self && !peers.reachable(member)) this.#unavailable.set(member, "QUORUM");
    this.#asked = new Set(able.filter((member) => !this.#unavailable.has(member)));
    timers.at(
      this,
      Math.min(timers.nowMs() + REPLICA_TIMEOUT_SHARE * this.#request.timeoutMs, this.#deadlineMs),
    );
    for (const member of this.#asked) {
      const code = this.#askOne(member);
      if (code === "OK") continue;
      this.#lose([member], code);
      return;
    }
    this.#settle();
  }

  #askOne(member: MemberId): OutcomeCode {
    const { self, scans, peers, limits } = this.deps;
    const { namespace } = this.#request;
    const rows = Math.min(ROWS_MAX, limits.scanPageRowsMax);
    const page = { namespace, from: this.#from, to: slotStart(this.#slotEnd), rows };
    if (member === self) return scans.read(page, this, this.#round);
    const writer = peers.writer(member, "foreground");
    if (writer === null) return "QUORUM";
    const deadline = this.deadlineClock(REPLICA_TIMEOUT_SHARE * this.#request.timeoutMs);
    encodeScan(writer, this.id, deadline, namespace, rows, this.#slotEnd, this.#from);
    return "OK";
  }

  #take(member: MemberId, code: OutcomeCode, next: Bytes, bytes: Bytes): void {
    if (!this.#isAwaited(member)) return;
    const rows = code === "OK" ? readScanRows(copyBytes(bytes), this.deps.limits.scanPageRowsMax) : null;
    const range = { namespace: this.#request.namespace, from: this.#from, slotEnd: this.#slotEnd };
    if (rows === null || !isValidPage(range, rows, next)) {
      this.#lose([member], code === "OK" ? "CORRUPT" : code);
      return;
    }
    this.#answers.set(member, rows);
    if (next.length > 0 && (this.#end === null || compareBytes(next, this.#end) < 0))
      this.#end = copyBytes(next);
    this.#settle();
  }

  /** Marks `members` as failed, and restarts the round without them. */
  #lose(members: readonly MemberId[], code: OutcomeCode): void {
    for (const member of members) this.#unavailable.set(member, code);
    this.#round++;
    this.#ask();
  }

  #settle(): void {
    if (this.#answers.size < this.#asked.size) return;
    const keys = heldKeys(this.#answers, this.#end, (key) => this.deps.placement.replicasOfRecordKey(key));
    const found = compareReplicas(keys, this.#asked);
    this.#answers.clear();
    const { timers } = this.deps;
    if (this.#suspects !== null || found.differing.length === 0) {
      this.#accept(found);
      return;
    }
    if (timers.nowMs() + AGAIN_MS >= this.#deadlineMs) {
      this.#stop();
      return;
    }
    this.#suspects = new Set(found.differing.map(({ storageKey }) => latin1Decode(storageKey)));
    this.#state = "waiting";
    timers.after(this, AGAIN_MS);
  }

  #accept({ keys, compared, differing }: Comparison): void {
    const suspects = this.#suspects;
    this.#suspects = null;
    this.#keys += keys;
    this.#compared += compared;
    for (const each of differing) if (suspects?.has(latin1Decode(each.storageKey)) === true) this.#note(each);
    if (this.#end === null) {
      this.#partitionsPerRound *= 2;
      this.#from = bucketStart(this.#slotEnd, 0, this.#request.namespace);
    } else this.#from = this.#end;
    const isOver = slotOfRecordKey(this.#from) >= this.#request.untilSlot;
    const isLong = this.#round >= ROUNDS_MAX || this.deps.timers.nowMs() >= this.#deadlineMs;
    const isFull = this.#keys >= this.#request.count || this.#differences.length >= NAMED_MAX;
    if (isOver || isLong || isFull) this.#finish("OK");
    else this.#rest();
  }

  #note({ storageKey, groups, missing, corrupt }: DifferingKey): void {
    this.#different++;
    if (this.#differences.length >= NAMED_MAX) return;
    this.#differences.push({ key: copyBytes(keyOfRecordKey(storageKey)), groups, missing, corrupt });
  }

  #rest(): void {
    const { timers } = this.deps;
    const tookMs = timers.nowMs() - this.#roundBeganMs;
    this.#state = "resting";
    timers.after(this, Math.max(1, Math.min(REST_MS_MAX, REST * tookMs)));
  }

  /** Ends the request when time runs out: `OK` if it made any progress, otherwise `TIMEOUT`. */
  #stop(): void {
    this.#finish(compareBytes(this.#from, this.#began) > 0 ? "OK" : "TIMEOUT");
  }

  #finish(code: OutcomeCode): void {
    if (this.#done) return;
    this.#done = true;
    this.deps.scanning.count--;
    this.retire();
    if (code !== "OK") countFailure(this.deps.counters, code);
    const unavailable = [...this.#unavailable].map(([member, why]) => ({ member, code: why }));
    this.#handler.onVerified(this.#tag, {
      code,
      keys: this.#keys,
      compared: this.#compared,
      different: this.#different,
      differences: this.#differences,
      unavailable: unavailable.toSorted((a, b) => a.member - b.member),
      next: slotOfRecordKey(this.#from) >= this.#request.untilSlot ? null : this.#from,
    });
  }
}

interface DifferingKey {
  readonly storageKey: Bytes;
  readonly groups: readonly (readonly MemberId[])[];
  readonly missing: readonly MemberId[];
  readonly corrupt: readonly MemberId[];
}

interface Comparison {
  readonly keys: number;
  /** Number of keys for which all replicas answered. */
  readonly compared: number;
  readonly differing: readonly DifferingKey[];
}

/**
 * Finds the keys whose replicas differ. `asked` holds the members that answered for the whole range: only they can be
 * reported as missing a key.
 */
function compareReplicas(keys: readonly HeldKey[], asked: ReadonlySet<MemberId>): Comparison {
  const differing: DifferingKey[] = [];
  let compared = 0;
  for (const { storageKey, replicas, copies } of keys) {
    const groups: { readonly metadata: Bytes; readonly members: MemberId[] }[] = [];
    const corrupt: MemberId[] = [];
    for (const { member, metadata } of copies.toSorted((a, b) => a.member - b.member)) {
      if (metadata === null) {
        corrupt.push(member);
        continue;
      }
      const group = groups.find((each) => sameRecord(each.metadata, metadata));
      if (group === undefined) groups.push({ metadata, members: [member] });
      else group.members.push(member);
    }
    const silent = replicas.filter((replica) => !copies.some(({ member }) => member === replica));
    const missing = silent.filter((replica) => asked.has(replica));
    if (missing.length === silent.length) compared++;
    if (groups.length > 1 || corrupt.length > 0 || missing.length > 0)
      differing.push({ storageKey, groups: groups.map(({ members }) => members), missing, corrupt });
  }
  return { keys: keys.length, compared, differing };
}
