/**
 * Creates a member from an opened storage: loads its stored clock state, topology and hash trees, records
 * this start, and gives a new or recovering directory a fresh ID.
 *
 * A member that resumed ahead of real time would win conflicts against later writes of other regions. So it
 * first waits until its wall clock has reached its persisted clock ceiling. That takes up to 3 seconds after
 * a quick restart, and up to 15 if a fast clock has just been corrected. If the ceiling is even further
 * ahead, the member distrusts its wall clock and waits 3 seconds. Simulated members wait only with the option
 * `awaitsCeiling`, so that all other guarantees are also tested without the wait.
 */
import { assert } from "../base/assert.ts";
import type { Bytes } from "../base/bytes.ts";
import { utf8Decode } from "../base/utf8.ts";
import { memberOf, unknownAddresses } from "../model/member.ts";
import { PROTOCOL_AFTER_RC2 } from "../model/protocol.ts";
import type { Topology } from "../model/topology.ts";
import type { Row, StorageError, StorageHandler } from "../ports/storage.ts";
import { describeDifference, topologyText } from "../algorithms/ring/topology-text.ts";
import {
  type DirectoryState,
  NEW_DIRECTORY_STATE,
  STARTS_MAX,
  decodeDirectoryState,
  decodeProtocolMin,
  loadAddresses,
  loadDirectoryState,
  loadJournalIdentity,
  loadLatestTopologyText,
  loadProtocolMin,
  loadTopologyText,
  saveDirectoryState,
  saveProtocolMin,
  saveTopologyText,
} from "../storage/metadata-store.ts";
import { freshStartAdvice } from "../storage/journal/fresh-start.ts";
import { treeSpace } from "../storage/keyspace.ts";
import { RowScan } from "../storage/row-scan.ts";
import { isBookOfRc2 } from "../cluster/topology/address-book.ts";
import { LiveTopology } from "../cluster/topology/live-topology.ts";
import { isGone, relationOf } from "../cluster/topology/succession.ts";
import { randomId } from "../cluster/peers/random-id.ts";
import { withDirectoryId } from "../cluster/peers/peer-state-store.ts";
import { msOfHlc } from "../algorithms/version/hlc.ts";
import { readTopology } from "../algorithms/ring/read-topology.ts";
import { Member } from "./member.ts";
import type { MemberDeps } from "./deps.ts";
import { REMOVED } from "../membership/moves/topology-changes.ts";

export interface BootDeps extends Omit<
  MemberDeps,
  | "memory"
  | "session"
  | "topology"
  | "addresses"
  | "journalIdentity"
  | "contacts"
  | "treeRows"
  | "protocolMin"
> {
  /** By default, the peer addresses of the other members in `topology`. */
  readonly contacts?: MemberDeps["contacts"];
  /** The topology described by the configuration. */
  readonly topology: Topology;
}

export interface BootHandler {
  /** Receives the new member. The handler must call `start` on it. */
  onBooted(member: Member): void;
}

/**
 * Boots a member, and calls `handler` once. Reports a fatal event instead if the member must not start:
 * - The stored clock state is unreadable. A member that does not know its clock ceiling might issue a dot
 *   twice.
 * - The configured topology is not the one that placed the data. Keys would be looked for on the wrong
 *   members.
 *
 * The caller must call `storage.onIterationEnd` for the reads to be sent, and again for the writes that
 * follow them.
 */
export function bootMember(deps: BootDeps, handler: BootHandler): void {
  // The topology of a member that has just joined may already use a one-way feature.
  deps.storage.requireFormat(deps.topology.protocol, () => {
    const boot = new Boot(deps, handler);
    boot.loadTrees();
    loadDirectoryState(deps.storage, boot, DIRECTORY_STATE);
    loadTopologyText(deps.storage, boot, TOPOLOGY);
    loadLatestTopologyText(deps.storage, boot, LATEST);
    loadAddresses(deps.storage, boot, ADDRESSES);
    loadJournalIdentity(deps.storage, boot, JOURNAL_IDENTITY);
    loadProtocolMin(deps.storage, boot, PROTOCOL);
  });
}

/** The default reserve and the default clock drift together, and some slack. */
const START_DELAY_MS_MAX = 15_000;

/**
 * Finds out how long to wait before `bootMember`, in ms. A member's hybrid clock begins at its stored
 * ceiling, which after a quick restart is still in the future. Its writes would then win against later ones
 * of other regions, and peers that adopt the clock would treat each other's deadlines as expired. CockroachDB
 * waits in the same way.
 *
 * The ceiling is further ahead than `clockReserveMs` if a fast clock has just been corrected. If it is very
 * far ahead, the wall clock is probably wrong now, so the member waits only for its reserve.
 */
export function loadStartDelay(deps: BootDeps, onLoaded: (delayMs: number) => void): void {
  const { storage, clock, limits } = deps;
  const onRows: StorageHandler["onRows"] = (_tag, _error, _keys, [row = null]) => {
    const { ceiling } = (row === null ? null : decodeDirectoryState(row)) ?? NEW_DIRECTORY_STATE;
    const aheadMs = msOfHlc(ceiling) - clock.wallMs();
    onLoaded(aheadMs <= START_DELAY_MS_MAX ? Math.max(0, aheadMs) : limits.clockReserveMs);
  };
  loadDirectoryState(storage, { onRows, onStored: () => undefined }, DIRECTORY_STATE);
}

const DIRECTORY_STATE = 0;
const TOPOLOGY = 1;
const FLUSHED = 2;
const LATEST = 3;
const ADDRESSES = 4;
const TREES = 5;
const JOURNAL_IDENTITY = 6;
const PROTOCOL = 7;

/** Returns an equal topology with the same V8 hidden classes as all later ones (see `readTopology`). */
function reparsed(topology: Topology): Topology {
  const parsed = readTopology(topologyText(topology), (id) => memberOf(topology, id) ?? unknownAddresses(id));
  assert(parsed !== null, "the text of a valid topology can be read");
  return parsed;
}

class Boot implements StorageHandler {
  readonly #deps: BootDeps;
  readonly #handler: BootHandler;
  /** The last synced commit group when the storage was opened, before this boot's own appends. */
  readonly #startCommit: number;
  /** The directory state, as this start has changed it. Null until it is read. */
  #state: DirectoryState | null = null;
  #session = 0;
  /** Text of the directory's first configured topology. Null if none is stored, undefined until read. */
  #initialText: string | null | undefined;
  /** Text of the latest topology that the member adopted. Null if none is stored, undefined until read. */
  #latest: string | null | undefined;
  #hasChosenTopology = false;
  /** The topology to start with: the configured one, or a later decided one. Null until it is known. */
  #topology: Topology | null = null;
  /** The stored address book. Null if it is missing or unreadable, undefined until it is read. */
  #addresses: Bytes | null | undefined;
  #journalIdentity: Bytes | null | undefined;
  /** See `MemberDeps.protocolMin`. Undefined until it is read. */
  #protocolMin: number | undefined;
  #treeRows: Row[] | null = null;
  /** True once the directory ID and this start are on disk. Peers must not learn what a crash could undo. */
  #isIdPersisted = false;

  constructor(deps: BootDeps, handler: BootHandler) {
    this.#deps = deps;
    this.#handler = handler;
    this.#startCommit = deps.storage.syncedCommit;
  }

  /** Loads the hash trees, or deletes them for a rebuild if the directory may have lost records. */
  loadTrees(): void {
    const { storage, suspectedLoss } = this.#deps;
    const { from, to } = treeSpace();
    const rows: Row[] = [];
    const onRowsRead = (isWhole: boolean): void => {
      if (!isWhole) storage.deleteRange(from, to, this, TREES);
      this.#treeRows = isWhole ? rows : [];
      this.#finish();
    };
    if (suspectedLoss !== null && suspectedLoss.onlyIn === undefined) onRowsRead(false);
    else
      new RowScan(storage, [{ from, to }], {
        onRow: (key, value) => rows.push({ key, value }),
        onRowsRead,
      }).start();
  }

  onRows(
    tag: number,
    error: StorageError | null,
    _keys: readonly Bytes[],
    values: readonly (Bytes | null)[],
  ): void {
    const stored = values[0] ?? null;
    if (tag === DIRECTORY_STATE) this.#onDirectoryState(error, stored);
    else if (tag === ADDRESSES) this.#addresses = stored;
    else if (tag === JOURNAL_IDENTITY) this.#journalIdentity = stored;
    else if (tag === PROTOCOL) this.#protocolMin = decodeProtocolMin(stored);
    else if (error !== null)
      this.#deps.events.fatal(
        "topology-unreadable",
        `the topology stored in this data directory cannot be read: ${error.text}`,
      );
    else if (tag === TOPOLOGY) this.#initialText = stored === null ? null : utf8Decode(stored);
    else this.#latest = stored === null ? null : utf8Decode(stored);
    this.#finish();
  }

  onStored(tag: number, error: StorageError | null): void {
    assert(error === null, "a failed append stops the member before its callback runs");
    if (tag !== DIRECTORY_STATE) return;
    this.#isIdPersisted = true;
    // Flush, so that the commit group number stored in the engine catches up with the journal. Otherwise the
    // next start would detect the same loss and recover again.
    if (this.#state?.isRecovering === true) this.#deps.storage.flush(this, FLUSHED);
    this.#finish();
  }

  #finish(): void {
    if (this.#state === null || this.#initialText === undefined || this.#latest === undefined) return;
    // Before the bootstrap no data is placed, so the configured member list may still be corrected.
    const isOpen = this.#state.clusterId === 0 && this.#latest === null;
    if (!this.#hasChosenTopology) this.#chooseTopology(isOpen ? null : this.#initialText, this.#latest);
    if (!this.#isIdPersisted || this.#topology === null || this.#addresses === undefined) return;
    const treeRows = this.#treeRows;
    if (treeRows === null || this.#journalIdentity === undefined || this.#protocolMin === undefined) return;
    this.#treeRows = null;
    // The peers of a member that has last run 1.0.0-rc.2 run it too, unless they announce a newer protocol.
    // Nothing else tells them from 1.0.0-rc.3, which has the same number but other messages.
    if (this.#addresses !== null && isBookOfRc2(this.#addresses)) {
      this.#protocolMin = PROTOCOL_AFTER_RC2;
      saveProtocolMin(this.#deps.storage, this.#protocolMin);
    }
    const { self, contacts, topology: configured } = this.#deps;
    const topology = new LiveTopology(reparsed(this.#topology), self);
    const known = {
      topology,
      memory: this.#state,
      addresses: this.#addresses,
      journalIdentity: this.#journalIdentity,
      contacts: contacts ?? configured.members.flatMap(({ id, peer }) => (id === self ? [] : peer)),
      session: this.#session,
      protocolMin: this.#protocolMin,
      treeRows,
    };
    this.#handler.onBooted(new Member({ ...this.#deps, ...known }));
  }

  #onDirectoryState(error: StorageError | null, stored: Bytes | null): void {
    const memory = stored === null ? NEW_DIRECTORY_STATE : decodeDirectoryState(stored);
    if (error === null && memory !== null) return this.#saveState(memory);
    const why = error === null ? "it cannot be decoded" : error.text;
    this.#deps.events.fatal(
      "clock-state-corrupt",
      `this member cannot read its saved clock state (${why}), so it might reuse the timestamps of earlier writes; ${freshStartAdvice()}`,
    );
  }

  #saveState(memory: DirectoryState): void {
    const { random, storage, suspectedLoss } = this.#deps;
    const { directoryId, formerDirectoryIds } = memory;
    // A directory without a cluster holds no data, so it has nothing to recover even if it is a copy.
    const isUninitialized = memory.clusterId === 0;
    const isRecovering = !isUninitialized && (memory.isRecovering || suspectedLoss !== null);
    // A recovering member takes a new directory ID at every start. That voids the acknowledgments it gave
    // during the recovery, which its directory may have lost too.
    const isNew = directoryId === 0 || isRecovering || suspectedLoss !== null;
    const newDirectoryId = isNew ? randomId(random) : directoryId;
    this.#session = randomId(random);
    this.#state = {
      ...memory,
      directoryId: newDirectoryId,
      formerDirectoryIds: isRecovering
        ? withDirectoryId(formerDirectoryIds, directoryId)
        : formerDirectoryIds,
      starts: [...memory.starts, { session: this.#session, commit: this.#startCommit }].slice(-STARTS_MAX),
      isRecovering,
      isEmpty: isUninitialized || (memory.isEmpty && !isRecovering),
    };
    saveDirectoryState(storage, this.#state, this, DIRECTORY_STATE);
  }

  /** Sets the topology to start with, or reports as fatal why there is none. */
  #chooseTopology(initialText: string | null, latest: string | null): void {
    const { self, topology, storage, events } = this.#deps;
    const configured = topologyText(topology);
    this.#hasChosenTopology = true;
    if (initialText === null) saveTopologyText(storage, configured, this, TOPOLOGY);
    else if (initialText !== configured) {
      const differences = describeDifference(configured, initialText, [
        "in the configuration",
        "in the data directory",
      ]).join("; ");
      events.fatal(
        "topology-changed",
        `the configuration has changed since this data directory was created: ${differences}; revert the configuration. To change a running cluster, use 'kvorum member' or 'kvorum namespace', or see docs/guides/resize.md#add-a-machine`,
      );
      return;
    }
    const relation = latest === null ? null : relationOf(topology, latest);
    if (relation === null) this.#topology = topology;
    else if (relation.kind === "newer") {
      if (isGone(relation.topology, self)) events.fatal("removed", REMOVED);
      this.#topology = relation.topology;
    } else {
      const fault = relation.kind === "other" ? relation.fault : undefined;
      const why = fault ?? "it is not a later version of the topology in the configuration";
      events.fatal(
        "topology-unreadable",
        `the latest topology in this data directory cannot be used: ${why}; ${freshStartAdvice()}`,
      );
    }
  }
}
