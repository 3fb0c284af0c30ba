/** Composition root of a member. Routes input to its parts and makes no decisions. */
import type { SlotCounts } from "../repair/hashtree/slot-counts.ts";
import { assert } from "../base/assert.ts";
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import { SlotTable } from "../base/slot-table.ts";
import type { Reports } from "../replication/calls/reports.ts";
import { type Changes, changesOf } from "../changes/changes.ts";
import { JournalIdentity } from "../changes/journal-identity.ts";
import type { Limits } from "../model/limits.ts";
import { Budget } from "../control/budget.ts";
import { DiskHeadroom } from "../control/disk-headroom.ts";
import { DiskWatch } from "../control/disk-watch.ts";
import { StallWatch } from "../control/stall-watch.ts";
import { Timers } from "../control/timers.ts";
import type { ConditionalRequest, ConditionalHandler } from "../coordinator/request/conditional.ts";
import type { ConflictsRequest, ConflictsHandler } from "../coordinator/request/conflicts.ts";
import { Coordinator } from "../coordinator/coordinator.ts";
import { CoordinatorOperation, type Counters, newCounters } from "../coordinator/operation/coordination.ts";
import type { HotRequests } from "../coordinator/operation/hot-requests.ts";
import type {
  CountHandler,
  ExplainHandler,
  FlushEnded,
  FlushRequest,
  GetRequest,
  GetHandler,
  PutRequest,
  PutHandler,
  ScanRequest,
  ScanHandler,
} from "../coordinator/request/request.ts";
import type { VerifyRequest, VerifyHandler } from "../coordinator/request/verify.ts";
import type { ChangeEnded } from "../membership/moves/proposal.ts";
import { RELAY_SLACK_MS } from "../cluster/peers/peer-clocks.ts";
import { PeerLinks } from "../cluster/peers/links.ts";
import type { PersistedPeerState } from "../cluster/peers/peer-state-store.ts";
import type { PeerEvents } from "../cluster/peers/links-deps.ts";
import type { MemberId } from "../model/member.ts";
import type { NamespaceId } from "../model/namespace.ts";
import {
  type LinkChannel,
  type LinkId,
  type LinkInputs,
  type PeerCertificate,
  type DialCode,
} from "../ports/transport.ts";
import { ConflictLedger } from "../replication/ledger/conflict-ledger.ts";
import { TimestampIssuer } from "../replication/replica/timestamp-issuer.ts";
import type { AnyOperation } from "../replication/replica/operation.ts";
import type { Probes } from "../replication/replica/probes.ts";
import { Replica } from "../replication/replica/replica.ts";
import { KeyPlacement } from "../cluster/topology/key-placement.ts";
import { AddressBook } from "../cluster/topology/address-book.ts";
import type { MovePlan } from "../cluster/topology/balance.ts";
import type { LiveTopology } from "../cluster/topology/live-topology.ts";
import type { TopologyRequest } from "../cluster/topology/topology-request.ts";
import type { TopologyRelation } from "../cluster/topology/succession.ts";
import {
  type DirectoryState,
  abandonedRow,
  saveAddresses,
  saveJournalIdentity,
} from "../storage/metadata-store.ts";
import { RecordStore } from "../storage/records/record-store.ts";
import { HybridClock } from "../algorithms/version/hlc.ts";
import { latestClock } from "../algorithms/version/record.ts";
import type { MessageHandler } from "../wire/messages.ts";
import { Admission } from "../replication/replica/admission.ts";
import { type Advice, adviceOf } from "../membership/moves/advice.ts";
import type { MemberApi, MemberState, MemberStatus } from "./api.ts";
import { ClientRouting } from "./client-routing.ts";
import { coordinationOf, hashTreesOf } from "./coordination-deps.ts";
import { routeMessages } from "./message-router.ts";
import type { MemberDeps } from "./deps.ts";
import type { Recovery } from "../membership/recovery/recovery.ts";
import { type BackgroundView, type PartitionStatus, partitionStatuses } from "./background-status.ts";
import { type Background, backgroundOf } from "./background.ts";
import { memberStatus } from "./status.ts";
import {
  type NamespaceHandler,
  type NamespaceRequest,
  TopologyChanges,
} from "../membership/moves/topology-changes.ts";

export class Member implements MemberApi, LinkInputs, PeerEvents {
  readonly id: MemberId;
  readonly topology: LiveTopology;
  readonly limits: Limits;
  readonly hotRequests: HotRequests;
  readonly changes: Changes;
  readonly routing: ClientRouting;
  readonly messages: MessageHandler;
  readonly #deps: MemberDeps;
  readonly #clock: HybridClock;
  readonly #timers: Timers;
  readonly #links: PeerLinks;
  readonly #placement: KeyPlacement;
  readonly #ledger: ConflictLedger;
  readonly #store: RecordStore;
  readonly #admission: Admission;
  readonly #issuer: TimestampIssuer;
  readonly #replica: Replica;
  readonly #probes: Probes;
  readonly #operations = new SlotTable<AnyOperation>();
  readonly #stalls: StallWatch;
  readonly #disk: DiskWatch;
  readonly #headroom: DiskHeadroom;
  readonly #coordinator: Coordinator;
  readonly #background: Background;
  readonly #recovery: Recovery;
  readonly #changes: TopologyChanges;
  #adoptedMs: number | null = null;
  readonly #budget: Budget;
  /** Exposed so that the host can compare the size of the records with that of their files. */
  readonly slotCounts: SlotCounts;
  readonly #counters: Counters = newCounters();
  #state: MemberState = "starting";

  constructor(deps: MemberDeps) {
    const { self, topology, limits, storage } = deps;
    [this.id, this.topology, this.limits] = [self, topology, limits];
    this.#deps = deps;
    this.#clock = new HybridClock(deps.clock, limits.maxClockDriftMs + RELAY_SLACK_MS, deps.memory.ceiling);
    this.#timers = new Timers(deps.clock, deps.alarm);
    this.#stalls = new StallWatch(deps.clock.monoMs(), deps.limits.pingEveryMs);
    this.#disk = new DiskWatch({ ...deps, onChange: (isStalled) => this.#onDisk(isStalled) });
    this.#headroom = new DiskHeadroom({ ...deps, timers: this.#timers });
    this.#budget = this.#newBudget();
    this.messages = routeMessages(this.#operations, () => ({
      replica: this.#replica,
      acceptor: coordination.acceptor,
      probes: this.#probes,
      known: coordination.known,
      coordinator: this.#coordinator,
      calls: coordination.calls,
      clocks: this.#links.clocks,
    }));
    this.#placement = new KeyPlacement(topology);
    this.routing = this.#newRouting();
    const addresses = this.#newAddressBook();
    this.#links = this.#newLinks(addresses);
    const journalIdentity = this.#newJournalIdentity(addresses);
    this.#ledger = this.#newLedger();
    const onCommitted = (key: Bytes, record: Bytes): void => this.#onCommitted(key, record);
    const pacing = { timers: this.#timers, clock: this.#clock, budget: this.#budget };
    const hashTrees = hashTreesOf(deps, pacing, () => coordination, onCommitted);
    this.slotCounts = hashTrees.counts;
    const cover = (record: Bytes) => this.#issuer.cover(latestClock(record));
    this.#store = new RecordStore(storage, limits, this.#ledger, hashTrees, cover);
    const shortage = { headroom: this.#headroom, isRecovering: () => this.#recovery.isActive };
    this.#admission = new Admission({ ...deps, ...shortage }, this.#store, this.#links);
    const persisted = () => this.#persistedState();
    this.#issuer = new TimestampIssuer(self, this.#clock, storage, this.#timers, limits, persisted);
    const coordination = coordinationOf({
      deps,
      ...pacing,
      ...shortage,
      links: this.#links,
      routing: this.routing,
      operations: this.#operations,
      placement: this.#placement,
      store: this.#store,
      issuer: this.#issuer,
      ledger: this.#ledger,
      counters: this.#counters,
      hashTrees,
      admission: this.#admission,
      disk: this.#disk,
      lateMs: () => this.lateMs(),
      mayStore: () => this.#recovery.mayStore,
      mayKeep: (storageKey) => this.#background.holdings.mayKeep(storageKey),
      lastPurgeClock: () => this.#background.gcServer.lastPurgeClock,
    });
    this.hotRequests = coordination.hotRequests;
    this.#probes = coordination.probes;
    this.#replica = new Replica(coordination);
    this.#coordinator = new Coordinator(coordination);
    const onAdopted = (): void => this.#onAdopted();
    this.#changes = new TopologyChanges({ ...coordination, topology, links: this.#links, onAdopted });
    const shared = { ...coordination, changes: this.#changes, coordinator: this.#coordinator, topology };
    this.#background = backgroundOf({ ...shared, links: this.#links, hashTrees, journalIdentity }, () => {
      deps.suspectedLoss?.resolve();
      coordination.hints.readdress();
      this.#serve();
    });
    this.#recovery = this.#background.recovery;
    this.changes = changesOf(shared, () => this.#links.memory.clusterId, journalIdentity);
  }

  #newLedger(): ConflictLedger {
    const { storage, limits, events } = this.#deps;
    const placement = this.#placement;
    return new ConflictLedger({
      self: this.#deps.self,
      storage,
      clock: this.#clock,
      timers: this.#timers,
      limits,
      events,
      placement,
    });
  }

  #newBudget(): Budget {
    return new Budget({
      ...this.#deps,
      timers: this.#timers,
      lateMs: () => this.lateMs(),
      peerLoads: () => this.#links.loads(),
    });
  }

  #newRouting(): ClientRouting {
    return new ClientRouting({
      ...this.#deps,
      placement: this.#placement,
      peers: () => this.#links,
      isRefusing: () => this.#disk.isStalled || this.#recovery.isActive,
      isOftenSlow: () => this.#links.steadiness.own.areFrequent,
      isWarmingUp: (member) => this.isWarmingUp(member),
    });
  }

  #newAddressBook(): AddressBook {
    const { self, topology, storage, contacts, events, addresses: stored } = this.#deps;
    const isCopy = this.#deps.suspectedLoss !== null;
    const save = (book: Bytes): void => saveAddresses(storage, book);
    return new AddressBook({ self, topology, contacts, isCopy, events, stored, save });
  }

  #newJournalIdentity({ hasMoved, hasForgottenPeers }: AddressBook): JournalIdentity {
    const { storage, memory, journalIdentity: stored, credentials = EMPTY_BYTES } = this.#deps;
    const identity = new JournalIdentity(this.#links.memory, stored);
    const start = memory.starts.at(-1);
    assert(start !== undefined, "a start is recorded before the member is created");
    const now = { stamp: this.#clock.reading(), ms: this.#clock.nowMs() };
    const row = identity.onStart({ ...start, now, credentials, hasMoved, hasForgottenPeers });
    if (row !== null) saveJournalIdentity(storage, row);
    return identity;
  }

  #newLinks(addresses: AddressBook): PeerLinks {
    return new PeerLinks({
      ...this.#deps,
      starts: this.#deps.memory.starts,
      hlc: this.#clock,
      timers: this.#timers,
      addresses,
      abandoned: abandonedRow(this.#deps.storage),
      syncedCommit: () => this.#deps.storage.syncedCommit,
      disk: this.#disk,
      routing: this.routing,
      isDiskLow: () => this.#headroom.isLow,
      isDiskFull: () => this.#admission.isDiskFull,
      load: () => this.#budget.load,
      handler: this.messages,
      peerEvents: this,
    });
  }

  /** Starts dialing peers and serving. Writes wait until the first clock ceiling is on disk. */
  start(): void {
    this.#recovery.start(this.#deps.suspectedLoss?.text);
    for (const slots of this.#deps.suspectedLoss?.onlyIn ?? []) this.#background.hashTrees.distrust(slots);
    this.#links.start();
    this.#ledger.start();
    this.#background.start();
    this.#coordinator.flushes.start();
    this.#changes.voting.voter.onTopology();
    this.#issuer.start();
    // The first ceiling is normally reserved when a peer accepts our clock. A lone member has no peer.
    if (this.topology.members.length === 1) this.#issuer.reserve();
    if (this.#recovery.isActive) this.#state = "recovering";
    else this.#serve();
  }

  get reports(): Reports {
    return this.#background.reports;
  }

  get trimmer(): MemberApi["trimmer"] {
    return this.#background.trimmer;
  }

  get space(): MemberApi["space"] {
    return this.#background.space;
  }

  get users(): MemberApi["users"] {
    return this.#background.users;
  }

  leave(): void {
    this.#state = "stopping";
    this.#coordinator.flushes.stop();
    this.#links.leave();
  }

  get hasLeft(): boolean {
    if (!this.#links.hasLeft) return false;
    let isBusy = false;
    this.#operations.forEach((operation) => {
      if (operation instanceof CoordinatorOperation) isBusy = true;
    });
    return !isBusy;
  }

  onBehind(why: string): void {
    this.#recovery.begin(why);
    if (this.#state === "serving") this.#state = "recovering";
  }

  onRemoved(): void {
    this.#changes.onRemoved();
  }

  #onCommitted(key: Bytes, record: Bytes): void {
    this.#background.tombstoneGc.onCommitted(key, record);
    this.#background.joins.onCommitted(key, record);
    this.#background.unfinished.onCommitted(key, record);
  }

  #onAdopted(): void {
    this.#adoptedMs = this.#timers.nowMs();
    this.#background.onTopology();
    this.#operations.forEach((operation) => operation.onTopology());
    this.#coordinator.writePause.onTopology();
  }

  #onDisk(isStalled: boolean): void {
    this.#links.pings.pingAll();
    if (isStalled) this.#operations.forEach((operation) => operation.onDiskStalled());
  }

  #serve(): void {
    if (this.#state === "stopping") return;
    this.#state = "serving";
    this.#background.users.refresh();
    this.#deps.events.event("info", "serving", "the member is serving requests", { id: this.id });
  }

  get(request: GetRequest, handler: GetHandler, tag: number): void {
    this.#coordinator.get(request, handler, tag);
  }

  put(request: PutRequest, handler: PutHandler, tag: number): void {
    this.#coordinator.put(request, handler, tag);
  }

  conditional(request: ConditionalRequest, handler: ConditionalHandler, tag: number): void {
    this.#coordinator.conditional(request, handler, tag);
  }

  explain(namespace: NamespaceId, key: Bytes, timeoutMs: number, handler: ExplainHandler, tag: number): void {
    this.#coordinator.explain(namespace, key, timeoutMs, handler, tag);
  }

  count(namespace: NamespaceId, timeoutMs: number, handler: CountHandler, tag: number): void {
    this.#coordinator.count(namespace, timeoutMs, handler, tag);
  }

  scan(request: ScanRequest, handler: ScanHandler, tag: number): void {
    this.#coordinator.scan(request, handler, tag);
  }

  flush(request: FlushRequest, ended: FlushEnded): void {
    this.#coordinator.flushes.flush(request, ended);
  }

  conflicts(request: ConflictsRequest, handler: ConflictsHandler, tag: number): void {
    this.#coordinator.conflicts(request, handler, tag);
  }

  verify(request: VerifyRequest, handler: VerifyHandler, tag: number): void {
    this.#coordinator.verify(request, handler, tag);
  }

  createNamespace(request: NamespaceRequest, handler: NamespaceHandler, tag: number): void {
    this.#changes.createNamespace(request, handler, tag);
  }

  keepCopy(): number {
    return this.#recovery.keepCopy();
  }

  bootstrap(): string {
    return this.#recovery.bootstrap();
  }

  changeMembers(change: TopologyRequest, timeoutMs: number, ended: ChangeEnded): void {
    if (this.#recovery.isEmpty)
      ended("LOADING", `this member is not serving requests yet: ${this.#recovery.text}`);
    else this.#changes.changeMembers(change, timeoutMs, ended);
  }

  planMoves(change: TopologyRequest | null): MovePlan | string {
    return this.#background.planner.planned(change);
  }

  advice(): Advice[] {
    // A member with an empty directory has no basis for advice. The status shows what it waits for.
    if (this.#recovery.isEmpty) return [];
    return adviceOf({
      self: this.id,
      topology: this.topology.current,
      links: this.#links,
      memberLostAfterMs: this.limits.memberLostAfterMs,
      isRecovering: this.#recovery.isActive,
      otherSide: this.#links.split.otherSide,
      held: this.#recovery.held,
      isDiskLow: this.#headroom.isLow,
      isDiskFull: this.#admission.isDiskFull,
      refusal: this.#changes.refusal,
    });
  }

  partitions(first: number, count: number): PartitionStatus[] {
    return partitionStatuses(this.#backgroundView(), first, count);
  }

  nowMs(): number {
    return this.#clock.nowMs();
  }

  lateMs(): number {
    return this.#stalls.beat(this.#deps.clock.monoMs());
  }

  reachable(member: MemberId): boolean {
    return member === this.id ? !this.#disk.isStalled : this.#links.reachable(member);
  }

  isWarmingUp(member: MemberId): boolean {
    return member === this.id ? this.#links.pings.isWarmingUp : this.#links.isPeerWarmingUp(member);
  }

  setWarmingUp(isWarmingUp: boolean): void {
    this.#links.pings.isWarmingUp = isWarmingUp;
    this.#links.pings.pingAll();
  }

  status(): MemberStatus {
    return memberStatus({
      id: this.id,
      state: this.#state === "serving" && this.#disk.isStalled ? "stalled" : this.#state,
      disk: { ...this.#disk.status(), isLow: this.#headroom.isLow },
      recovery: this.#recovery.text,
      adoptedMs: this.#adoptedMs,
      topology: this.topology,
      links: this.#links,
      storage: this.#deps.storage.sizes(),
      clock: this.#clock,
      counters: this.#counters,
      hotRequests: this.hotRequests,
      store: this.#store,
      conflicts: this.#ledger.status(),
      flushes: this.#coordinator.flushes.status(),
      view: this.#backgroundView(),
      budget: this.#budget.status(),
      operations: this.#operations.size,
    });
  }

  adjustBudget(operations: number, bytes: number): void {
    this.#budget.adjust(operations, bytes);
  }

  onAlarm(): void {
    this.#stalls.beat(this.#deps.clock.monoMs());
    this.#timers.onAlarm();
  }

  /** Called after each batch of inputs: starts Paxos rounds and a group commit, and finishes open frames. */
  onIterationEnd(): void {
    const { proposers } = this.#coordinator.conditionals;
    // The storage answers some reads at once, and their handlers may begin further conditional writes.
    do {
      proposers.onIterationEnd();
      this.#deps.storage.onIterationEnd();
    } while (proposers.hasUnstarted);
    this.#links.onIterationEnd();
  }

  onLinkUp(link: LinkId, peer: MemberId, channel: LinkChannel | null, certificate?: PeerCertificate): void {
    this.#links.onLinkUp(link, peer, channel, certificate);
  }

  onDialFailed(peer: MemberId, channel: LinkChannel, reason: string, code?: DialCode): void {
    this.#links.onDialFailed(peer, channel, reason, code);
  }

  onLinkBytes(link: LinkId, chunk: Bytes): void {
    this.#stalls.beat(this.#deps.clock.monoMs());
    this.#links.onLinkBytes(link, chunk);
  }

  onLinkDown(link: LinkId, reason: string): void {
    this.#links.onLinkDown(link, reason);
  }

  /** Running operations are not told of a newly connected peer: they check reachability when needed. */
  onPeerUp(peer: MemberId): void {
    this.#issuer.reserve();
    // Treat the peer as slow for a while: if it has just started, it is still cold.
    this.#probes.passOver(peer);
    this.#background.onPeerUp(peer);
    this.#background.planner.planSoon();
  }

  onPeerDown(peer: MemberId): void {
    this.#probes.onPeerDown(peer);
    this.#background.planner.planSoon();
    this.#operations.forEach((operation) => operation.onPeerDown(peer));
  }

  onPeerLostData(peer: MemberId): void {
    this.#background.onPeerLostData(peer);
    this.#operations.forEach((operation) => operation.onPeerLostData(peer));
  }

  onBulkDown(peer: MemberId): void {
    this.#operations.forEach((operation) => operation.onBulkDown(peer));
  }

  onTopology(text: string): TopologyRelation["kind"] {
    return this.#changes.receive(text);
  }

  onSuspect(peer: MemberId, suspect: boolean): void {
    if (suspect) this.#operations.forEach((operation) => operation.onPeerSilent(peer));
    else this.#background.onPeerUp(peer);
  }

  #persistedState(): Omit<DirectoryState, "ceiling"> {
    const memory: Omit<PersistedPeerState, "ceiling"> = this.#links.memory;
    return { ...memory, starts: this.#deps.memory.starts };
  }

  #backgroundView(): BackgroundView {
    return {
      self: this.id,
      topology: this.topology,
      background: this.#background,
      repairIntervalMs: this.limits.repairIntervalMs,
      nowMs: this.#timers.nowMs(),
    };
  }
}
