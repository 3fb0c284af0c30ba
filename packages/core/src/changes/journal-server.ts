/**
 * A member's side of backups and feeds: keeps journal segments for the readers that the topology lists, and
 * serves pages of them. A reader never blocks a write or fills the disk. If it falls too far behind, the
 * oldest segments are deleted and the reader is notified.
 *
 * A reader's position is kept only in memory. After a restart the member keeps everything until each of its
 * workers has called.
 */
import { assert } from "../base/assert.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import { TaskError, runTask } from "../base/task.ts";
import { Timer } from "../base/timer-wheel.ts";
import type { Caller } from "../replication/calls/call.ts";
import { type Limits, marginMsOf } from "../model/limits.ts";
import { spareBytesOf } from "../control/disk-headroom.ts";
import type { Timers } from "../control/timers.ts";
import { type MemberId, memberOf, isActive } from "../model/member.ts";
import { SYSTEM_NAMESPACE } from "../model/namespace.ts";
import { BACKUP_PREFIX, FEED_PREFIX, type Topology } from "../model/topology.ts";
import type { PeerLinks } from "../cluster/peers/links.ts";
import type { JournalTime, TailOutcome } from "../ports/journal-tail.ts";
import type { Storage } from "../ports/storage.ts";
import { isRecordKey, isWithin, namespaceOfRecordKey, parseHintKey } from "../storage/keyspace.ts";
import type { RecordStore } from "../storage/records/record-store.ts";
import { ALL_SLOTS } from "../algorithms/ring/slot.ts";
import type { HybridClock } from "../algorithms/version/hlc.ts";
import { type JournalPage, type JournalRequest, type ReaderReport, writeChange } from "./journal-call.ts";
import type { JournalIdentity } from "./journal-identity.ts";
import { type BackupProgress, ReaderWorkers } from "./reader-workers.ts";
import { PAGE_BYTES, SharedPages } from "./shared-pages.ts";

export interface JournalServerDeps {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly timers: Timers;
  readonly clock: HybridClock;
  readonly links: PeerLinks;
  readonly journalIdentity: JournalIdentity;
  readonly storage: Storage;
  readonly store: RecordStore;
  readonly freeDiskBytes: () => number;
  readonly isRecovering: () => boolean;
}

interface ReaderName {
  readonly name: string;
  /** Set if the reader follows a region that is no longer part of the cluster. */
  readonly removedRegion?: string;
}

/** The readers of this region that have reported since startup, and those whose region is gone. */
export interface ReadersStatus {
  readonly backups: readonly (ReaderName & BackupProgress)[];
  readonly feeds: readonly (ReaderName & Pick<ReaderReport, "completeMs">)[];
}

const READS_MAX = 16;
/** How often retained segments are checked against free space, and a reader may cause an fsync. */
const POLL_EVERY_MS = 1_000;

export class JournalServer extends Timer {
  readonly #deps: JournalServerDeps;
  readonly #shared: SharedPages;
  #readers = new Map<string, ReaderWorkers>();
  #hasMetPeer = false;
  #reads = 0;
  #syncedMs = -Infinity;

  constructor(deps: JournalServerDeps) {
    super();
    this.#deps = deps;
    this.#shared = new SharedPages({
      nowMs: () => deps.timers.nowMs(),
      read: (from, bytesMax, ended) => this.#read({ from, slots: ALL_SLOTS, keysOf: 0 }, bytesMax, ended),
    });
    deps.storage.tail?.setClock(() => this.#now());
  }

  onTopology(): void {
    const { self, topology } = this.#deps;
    const here = memberOf(topology, self)?.region;
    const listed = topology.readers.filter(({ region }) => region === here);
    this.#readers = new Map(
      listed.map(({ name }) => [name, this.#readers.get(name) ?? new ReaderWorkers(this.#deps)]),
    );
    this.onTimer();
  }

  override onTimer(): void {
    const { storage, limits, freeDiskBytes, timers } = this.#deps;
    const readers = [...this.#readers.values()];
    const commit = Math.min(...readers.map((reader) => reader.savedCommit));
    // Retained segments are deleted before they take the headroom, which is for clients' writes.
    const availableBytes = storage.sizes().journalBytes + spareBytesOf(freeDiskBytes(), limits);
    storage.tail?.keep(commit, Math.min(limits.journalRetentionBytes, availableBytes));
    this.#shared.release(Math.min(...readers.map((reader) => reader.readCommit)));
    if (this.#readers.size > 0) timers.after(this, POLL_EVERY_MS);
  }

  status(): ReadersStatus {
    const { readers, members } = this.#deps.topology;
    const isRemoved = (region: string): boolean =>
      !members.some((each) => each.region === region && isActive(each));
    const hasBackup = readers.some(
      ({ name, region }) => name.startsWith(BACKUP_PREFIX) && !isRemoved(region),
    );
    const all = new Map<string, ReadersStatus["backups"][number]>();
    // The backup of a removed region needs attention only until another region has one.
    for (const { name, region } of readers)
      if (isRemoved(region) && (name.startsWith(FEED_PREFIX) || !hasBackup))
        all.set(name, { name, removedRegion: region, ...new ReaderWorkers(this.#deps).progress() });
    for (const [name, workers] of this.#readers) all.set(name, { name, ...workers.progress() });
    const named = (prefix: string) => [...all.values()].filter(({ name }) => name.startsWith(prefix));
    return {
      backups: named(BACKUP_PREFIX),
      feeds: named(FEED_PREFIX).map(({ name, completeMs, removedRegion }) => ({
        name: name.slice(FEED_PREFIX.length),
        completeMs,
        ...(removedRegion === undefined ? {} : { removedRegion }),
      })),
    };
  }

  serve(request: JournalRequest, caller: Caller<JournalPage>): void {
    const { storage, timers, journalIdentity } = this.#deps;
    const { reader, worker, from, saved, slots, keysOf } = request;
    const { tail } = storage;
    const known = this.#readers.get(reader);
    if (known === undefined) return caller.refuse("EPOCH");
    if (tail === undefined || !this.#isTrusted()) return caller.refuse("LOADING");
    known.onRequest(request, saved !== null && journalIdentity.continues(saved) ? saved.commit : 0);
    if (timers.nowMs() - this.#syncedMs >= POLL_EVERY_MS) {
      this.#syncedMs = timers.nowMs();
      tail.sync();
    }
    const reply = (page: JournalPage | null): void =>
      void (page === null ? caller.refuse("OVERLOADED") : caller.reply(page));
    if (worker.count === 1 || keysOf !== 0 || from === null) return this.#read(request, PAGE_BYTES, reply);
    runTask(this.#shared.read(from, slots), (page) => {
      assert(!(page instanceof TaskError), "a failed read of the journal is reported as a hole or as busy");
      // A cached page may be old, but the worker takes the cluster's current time from it.
      reply(page && { ...page, now: this.#now(), epoch: this.#deps.topology.epoch });
    });
  }

  /**
   * A directory may be an old copy, which only a peer can detect. Its journal would silently lack commit
   * groups. One meeting is enough, so that the last surviving member still serves the writes that only it
   * has.
   */
  #isTrusted(): boolean {
    const { self, topology, links, isRecovering } = this.#deps;
    const others = topology.members.filter(({ id, state }) => id !== self && state !== "lost");
    const isAlone = topology.preferenceLists.every(({ replicas }) => replicas.length === 1);
    this.#hasMetPeer ||= others.some(({ id }) => links.linked(id));
    return !isRecovering() && (isAlone || others.length === 0 || this.#hasMetPeer);
  }

  /** The page is null if the journal is busy. */
  #read(
    { from, slots, keysOf }: Pick<JournalRequest, "from" | "slots" | "keysOf">,
    bytesMax: number,
    reply: (page: JournalPage | null) => void,
  ): void {
    const { topology, limits, journalIdentity, storage } = this.#deps;
    const { tail } = storage;
    assert(tail !== undefined, "only a member with a journal serves readers");
    if (this.#reads >= READS_MAX) return reply(null);
    const now = this.#now();
    const { end } = tail;
    const isRetired = this.#isRetired();
    const directory = journalIdentity.id;
    const out = new ByteWriter();
    let written: JournalTime = { stamp: 0, ms: 0 };
    const onEntry = (key: Bytes, record: Bytes | null): void => {
      const copy = keysOf !== 0 || isRecordKey(key) ? null : parseHintKey(key);
      const storageKey = copy?.kind === "record" ? copy.storageKey : key;
      if (!isRecordKey(storageKey) || !isWithin(storageKey, slots)) return;
      const namespace = namespaceOfRecordKey(storageKey);
      // A feed also receives removals, because they are its only indication that a value has expired.
      if (keysOf !== 0 && namespace === keysOf) writeChange(out, written, storageKey, EMPTY_BYTES);
      else if (keysOf === 0 && record !== null && namespace !== SYSTEM_NAMESPACE)
        writeChange(out, written, storageKey, record);
    };
    const ended = (outcome: TailOutcome): void => {
      assert(this.#reads > 0, "each journal read completes exactly once");
      this.#reads--;
      if (outcome === "busy") return reply(null);
      const next = outcome === "lost" ? end : outcome;
      const isMore = next.commit < end.commit;
      reply({
        changes: out.view(),
        next: { ...next, directory },
        isHole: outcome === "lost",
        through: isMore ? written : now,
        isMore,
        isRetired: isRetired && !isMore,
        now,
        epoch: topology.epoch,
        marginMs: marginMsOf(limits),
      });
    };
    this.#reads++;
    if (from === null || !journalIdentity.continues(from)) ended("lost");
    else tail.read(from, bytesMax, { onCommitGroup: (moment) => (written = moment), onEntry }, ended);
  }

  #isRetired(): boolean {
    const { self, topology, store } = this.#deps;
    if (memberOf(topology, self)?.state === undefined || store.pendingAppends > 0) return false;
    return topology.preferenceLists.every(
      ({ replicas, move }) =>
        !replicas.includes(self) && (move?.member !== self || move.stage === "draining"),
    );
  }

  #now(): JournalTime {
    return { stamp: this.#deps.clock.reading(), ms: this.#deps.clock.nowMs() };
  }
}
