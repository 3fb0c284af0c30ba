/**
 * Recovers acknowledged data that a member's directory may lack because it was wiped, was restored from an
 * older copy, or its disk lost writes (design/recovery.md#steps). Until recovery ends, peers count the member
 * toward no quorum, and clients get LOADING.
 *
 * 1. The directory gets a new ID. Peers that receive it stop counting the member's earlier acknowledgments
 *    for writes still in flight. Once all peers have received it, every acknowledged write is on disk at
 *    another replica. Other regions need not receive it while they are disconnected from this whole region
 *    (`RegionFence`).
 * 2. The Paxos acceptor state of the other replicas is copied. Ballots below the clock at the end of recovery
 *    are refused, because the member may have promised any of them.
 * 3. Exchanges that began after step 1 bring every partition in sync with every other replica.
 *
 * An empty directory does not show whether it replaces an earlier one. The member serves nothing until
 * `bootstrap.ts` has decided that.
 *
 * Exchanges also run during step 1, to leave little work for step 3. They do not count, because an earlier
 * acknowledgment may still complete a write. An old directory shares no data until all other members have
 * reported their tombstone GC history (`RestoreCheck`).
 *
 * A member that reaches no intact peer waits five seconds before it ends its announcement. Its member list
 * may be outdated too, and members that joined later need time to call it. If one of them calls only after
 * the recovery has ended, the member recovers again.
 */
import type { ActorFloor } from "../../repair/antientropy/actor-floor.ts";
import { type SyncLog, peersIn } from "../../repair/antientropy/sync-log.ts";
import type { SyncScheduler } from "../../repair/antientropy/sync-scheduler.ts";
import { assert } from "../../base/assert.ts";
import { Timer } from "../../base/timer-wheel.ts";
import type { Limits } from "../../model/limits.ts";
import type { Timers } from "../../control/timers.ts";
import type { PeerLinks } from "../../cluster/peers/links.ts";
import { randomId } from "../../cluster/peers/random-id.ts";
import type { Random } from "../../ports/random.ts";
import type { MemberId } from "../../model/member.ts";
import type { Topology } from "../../model/topology.ts";
import type { Events } from "../../ports/events.ts";
import type { TimestampIssuer } from "../../replication/replica/timestamp-issuer.ts";
import { localMembers } from "../../algorithms/ring/regions.ts";
import type { AcceptorStore } from "../../storage/acceptor-store.ts";
import { decisionsOf, takenOver, votesWithOthers } from "../../cluster/topology/handovers.ts";
import type { HybridClock } from "../../algorithms/version/hlc.ts";
import type { VoteRecovery } from "../voting/vote-recovery.ts";
import { topologyText } from "../../algorithms/ring/topology-text.ts";
import { isAsConfigured } from "../../cluster/topology/global-keys.ts";
import type { LiveTopology } from "../../cluster/topology/live-topology.ts";
import { membersWithout } from "../../cluster/peers/older-members.ts";
import { clusterIdOf, classifyEmptyDirectory, servingTopology } from "./bootstrap.ts";
import { RecoveryGoal } from "./recovery-goal.ts";
import type { RegionFence } from "./region-fence.ts";
import { type RestoreCheck, heldText } from "./restore-check.ts";

export interface RecoveryDeps {
  readonly self: MemberId;
  readonly topology: LiveTopology;
  /** Saves and adopts the topology with this text. */
  readonly changes: { receive(text: string): unknown };
  readonly events: Events;
  readonly limits: Limits;
  readonly timers: Timers;
  readonly clock: HybridClock;
  readonly random: Random;
  readonly links: PeerLinks;
  readonly issuer: TimestampIssuer;
  readonly acceptors: AcceptorStore;
  readonly actorFloor: Pick<ActorFloor, "onRecoveryEnding">;
  readonly votes: Pick<VoteRecovery, "restart" | "ask" | "awaited">;
  readonly fence: Pick<RegionFence, "restart" | "ask" | "covers">;
  readonly log: SyncLog;
  readonly sync: SyncScheduler;
  readonly restoreCheck: RestoreCheck;
  /** Called when the member may serve: after a recovery, or after an empty directory was accepted. */
  readonly onRecovered: () => void;
}

/**
 * Progress of a recovery. `meeting` is step 1, `comparing` is steps 2 and 3, and `ending` saves the result.
 * In `empty` it is not known yet whether the directory replaces a lost one. In `accepting` it does not, and
 * that is being saved.
 */
type Phase = "none" | "empty" | "accepting" | "meeting" | "comparing" | "ending";

/** The phases from which each phase may be entered. */
const COMES_AFTER: Readonly<Record<Phase, readonly Phase[]>> = {
  none: ["accepting", "ending"],
  empty: ["none"],
  accepting: ["empty"],
  meeting: ["none", "empty", "accepting"],
  comparing: ["meeting"],
  ending: ["comparing"],
};

const POLL_MS = 50;

/**
 * Number of `redialMsMax` periods to wait for calls from unlisted members, which redial once per period. If
 * no listed member has kept its data, the member list may be outdated too: an early copy of a cluster's first
 * member lists only that member.
 */
const REDIALS_AWAITED = 5;

export class Recovery extends Timer {
  readonly #deps: RecoveryDeps;
  #phase: Phase = "none";
  #why = "";
  #beganMs = 0;
  /** The epoch in which this member is to complete a bootstrap; 0 unless it was asked for one. */
  #bootstrapEpoch = 0;
  /** The partitions to verify. Null outside the phases `meeting` and `comparing`. */
  #goal: RecoveryGoal | null = null;
  /** Identifies this region's handovers and shared decisions at the start of the current comparison. */
  #handovers = "";
  /** `used` if the `RegionFence` ended step 1, and `broken` if it failed since, so copying must repeat. */
  #fence: "unused" | "used" | "broken" = "unused";

  constructor(deps: RecoveryDeps) {
    super();
    this.#deps = deps;
  }

  get isActive(): boolean {
    return this.#phase !== "none";
  }

  /** True while the directory must stay empty, because its cluster or its need to recover is unknown. */
  get isEmpty(): boolean {
    return this.#phase === "empty" || this.#phase === "accepting";
  }

  /** Says why the member does not count in quorums, and what it waits for. Empty when it does count. */
  get text(): string {
    if (!this.isActive) return "";
    // Report a refused handshake first. A peer that is refused, for example for its release, is running and
    // has its data, so the operator must not be advised to wipe it or to bootstrap a second cluster.
    if (this.isEmpty) {
      const refusal = this.#refusalAtStart();
      return refusal === "" ? this.#emptyText() : `its data directory is empty, and ${refusal}`;
    }
    const awaited = this.#waitsFor();
    const refusal = this.#refusalAmong(awaited);
    if (refusal !== "") return `${this.#why}; this member cannot recover its data while ${refusal}`;
    if (this.held > 0) return heldText(this.held);
    const left = this.#namesOf(awaited);
    const waits =
      left.length === 0
        ? ""
        : `; waiting to synchronize with ${left}; start any of those members that are down. Keep their data directories unless the data is lost`;
    return `${this.#why}; this member is recovering its data from the other replicas and does not count toward quorums until it has finished${waits}`;
  }

  /** Whether the directory may hold keys that others have purged. It must then share none of its data. */
  get mayBeOutdated(): boolean {
    return this.#deps.restoreCheck.isPending;
  }

  /** False while the directory belongs to no cluster yet, or may still be wiped as outdated. */
  get mayStore(): boolean {
    return !this.isActive || !(this.isEmpty || this.mayBeOutdated);
  }

  /** The number of partitions of an outdated directory that may be the last copy of their keys. */
  get held(): number {
    return this.#deps.restoreCheck.held;
  }

  /** Keeps the held partitions on the operator's command, and returns their number. */
  keepCopy(): number {
    return this.#deps.restoreCheck.keep();
  }

  /**
   * Called once at startup. Resumes a recovery if the stored state asks for one, with `suspectedLoss` as the
   * reason shown to the operator. An empty directory keeps the member from serving until `bootstrap.ts` has
   * classified it.
   */
  start(suspectedLoss = "this member stopped before its recovery had finished"): void {
    const { links, timers, events } = this.#deps;
    const { isRecovering, isEmpty } = links.memory;
    if (isRecovering) this.#meet(suspectedLoss);
    else if (isEmpty) {
      this.#enter("empty");
      timers.after(this, POLL_MS);
      events.event("info", "directory-empty", this.text, {});
    }
  }

  /** Bootstraps the cluster, unless this member belongs to one. Returns why that is impossible, or "". */
  bootstrap(): string {
    const { self, topology, links, changes } = this.#deps;
    if (links.memory.clusterId !== 0) return "";
    if (!isAsConfigured(topology))
      return "the cluster is already initialized, and this member is waiting to connect to one of its members";
    const refusal = this.#refusalAtStart();
    if (refusal !== "")
      return `${refusal}; all members need the same release and the same member list: correct the misconfigured member and restart it`;
    const missing = topology.members.filter(({ id }) => id !== self && !links.linked(id));
    if (missing.length > 0) {
      const reasons = missing.map(({ id, name }) => `${name} (${links.reason(id)})`);
      return `all configured members must be running, but these are not responding: ${listText(reasons)}; start them`;
    }
    // With a member of an older release, the namespaces get their global keys as after an upgrade.
    const next = servingTopology(topology.current);
    const isAdopted = next !== null && membersWithout(next.protocol, next, this.#deps).length === 0;
    if (isAdopted) changes.receive(topologyText(next));
    this.#bootstrapEpoch = isAdopted ? next.epoch : topology.epoch;
    this.#finishBootstrap();
    if (this.#phase === "empty") this.#classifyEmpty();
    return "";
  }

  /**
   * Issues the cluster ID once the topology of the bootstrap is in use. Peers adopt the ID only from a member
   * with the same topology, so none of them can serve a request under the earlier one.
   */
  #finishBootstrap(): void {
    const { self, topology, links, events } = this.#deps;
    if (links.memory.clusterId !== 0 || topology.epoch !== this.#bootstrapEpoch) return;
    links.memory.clusterId = clusterIdOf(topology, self, links.memory);
    events.event("warn", "bootstrapped", `the cluster ${topology.cluster} has been initialized`, {});
  }

  /** Starts a recovery in a member that is already running, and gives its directory a new ID. */
  begin(why: string): void {
    if (this.isActive && !this.isEmpty) return;
    const { links, issuer, random } = this.#deps;
    links.memory.beginRecovery(randomId(random));
    // Peers learn of the new ID and of the recovery from the next handshake.
    links.reconnect("this member is recovering its data");
    // No need to wait for this save: a member that crashes before it is durable detects the data loss again.
    issuer.saveNow(() => undefined);
    this.#meet(why);
  }

  override onTimer(nowMs: number): void {
    this.#finishBootstrap();
    if (this.#phase === "empty") this.#classifyEmpty();
    else if (this.#phase === "meeting" || this.#phase === "comparing") this.#advance(nowMs);
    if (this.isActive && this.#phase !== "ending") this.#deps.timers.after(this, POLL_MS);
  }

  /** Called when the end of the recovery is durable. The member then counts in quorums again. */
  #onEndSaved(): void {
    const { links, issuer, events } = this.#deps;
    issuer.beginActor();
    links.reconnect("this member has recovered its data");
    events.event(
      "info",
      "recovered",
      "this member has recovered its data from the other replicas and counts toward quorums again",
      {},
    );
    this.#end();
  }

  #end(): void {
    const { links, onRecovered } = this.#deps;
    assert(links.memory.clusterId !== 0, "a member serves requests only in a bootstrapped cluster");
    this.#enter("none");
    onRecovered();
  }

  #classifyEmpty(): void {
    const { self, topology, links, issuer } = this.#deps;
    const kind = classifyEmptyDirectory(topology, self, links.memory);
    if (kind === "lost")
      this.begin("this member's data directory is empty, but the cluster expects it to hold data");
    if (kind !== "new") return;
    links.memory.isEmpty = false;
    this.#enter("accepting");
    issuer.saveNow(() => {
      // A recovery may have begun during the save, if a peer remembered an earlier directory of this member.
      if (this.#phase !== "accepting") return;
      links.reconnect("this member is new and is starting to serve requests");
      this.#end();
    });
  }

  /** A clause that names the first of `ids` whose handshake is refused, and why; empty if there is none. */
  #refusalAmong(ids: readonly MemberId[]): string {
    const { self, links } = this.#deps;
    const refused = ids.find((id) => links.state(id) === "refused");
    if (refused === undefined) return "";
    return `${this.#namesOf([self])} and ${this.#namesOf([refused])} reject each other: ${links.reason(refused)}`;
  }

  /**
   * Like `#refusalAmong` for an empty directory, but also reports callers that the configuration does not
   * list. Otherwise a member that lists only itself by mistake would bootstrap a cluster of one while the
   * members that list it are calling.
   */
  #refusalAtStart(): string {
    const { self, topology, links, limits, timers } = this.#deps;
    const listed = this.#refusalAmong(topology.members.map(({ id }) => id));
    const caller = links.unlistedCallerSince(timers.nowMs() - REDIALS_AWAITED * limits.redialMsMax);
    if (listed !== "" || caller === "") return listed;
    return `${this.#namesOf([self])} receives connections from a member that is not in its member list: ${caller}`;
  }

  #emptyText(): string {
    const { self, topology, links } = this.#deps;
    const { clusterId, directoryIds } = links.memory;
    if (clusterId === 0 && isAsConfigured(topology))
      return "its data directory is empty, and no member of an initialized cluster has connected to it. If the cluster is new, run 'kvorum init' once. If the cluster already has data, start its other members instead";
    const unmet = topology.members.map(({ id }) => id).filter((id) => id !== self && !directoryIds.has(id));
    const waits = unmet.length === 0 ? "" : `; it is waiting to connect to ${this.#namesOf(unmet)}`;
    return `its data directory is empty, and it has not yet determined whether it is new or has lost its data${waits}`;
  }

  #namesOf(ids: readonly MemberId[]): string {
    const { members } = this.#deps.topology;
    return listText(ids.map((id) => members.find((member) => member.id === id)?.name ?? `${id}`));
  }

  /** Changes the phase. The stored state, which tells peers whether this member counts, changes first. */
  #enter(phase: Phase): void {
    const { isRecovering, isEmpty } = this.#deps.links.memory;
    assert(
      COMES_AFTER[phase].includes(this.#phase),
      `recovery must not move from phase ${this.#phase} to phase ${phase}`,
    );
    assert(
      isRecovering === (phase === "meeting" || phase === "comparing"),
      "the state announced to peers shows whether a recovery is running",
    );
    assert(
      isEmpty === (phase === "empty"),
      "the state announced to peers shows an empty directory until it is classified",
    );
    this.#phase = phase;
  }

  /** Begins step 1. The directory has its new ID already. */
  #meet(why: string): void {
    const { events, timers, sync, restoreCheck } = this.#deps;
    restoreCheck.begin(this.isEmpty);
    this.#deps.fence.restart();
    this.#fence = "unused";
    this.#enter("meeting");
    this.#why = why;
    this.#beganMs = timers.nowMs();
    this.#goal = new RecoveryGoal(this.#deps, this.#beganMs, () => this.#waitsFor());
    sync.require(this.#goal);
    timers.after(this, POLL_MS);
    events.event("error", "recovering", this.text, {});
  }

  #advance(nowMs: number): void {
    const { topology, limits, links, restoreCheck } = this.#deps;
    const goal = this.#goal;
    assert(goal !== null, "a running recovery has a goal");
    if (this.#phase === "meeting" || this.#fence === "broken") this.#deps.fence.ask(links.unmet());
    if (this.#fence !== "unused" && this.#unmet().length > 0) {
      this.#fence = "broken";
      return;
    }
    if (this.#fence === "broken") this.#compare(goal, nowMs);
    // A handover may complete based on a report from the lost directory, and local replicas may have received
    // its data after they were compared.
    if (this.#phase === "comparing" && this.#handovers !== handoversOf(topology)) this.#compare(goal, nowMs);
    if (this.#phase === "comparing") this.#deps.votes.ask();
    // Checking all partitions at each poll would take a tenth of the event loop's time in a copy.
    if (this.#phase === "comparing" && this.#deps.sync.isCopying) return;
    if (this.#waitsFor().length > 0) return;
    if (this.#phase === "comparing") {
      if (!restoreCheck.isPending) this.#finish(goal);
      return;
    }
    const isAlone = !topology.members.some(({ id }) => links.reachable(id));
    if (isAlone && nowMs - this.#beganMs < REDIALS_AWAITED * limits.redialMsMax) return;
    restoreCheck.onMet();
    this.#compare(goal, nowMs);
    this.#enter("comparing");
    this.#advance(nowMs);
  }

  /** Begins steps 2 and 3, or begins them again. */
  #compare(goal: RecoveryGoal, nowMs: number): void {
    this.#handovers = handoversOf(this.#deps.topology);
    const isEarly = nowMs - this.#beganMs < this.#deps.limits.timeoutMsMax;
    const mayUseFence = this.#phase === "meeting" || this.#fence !== "unused";
    this.#fence = isEarly && mayUseFence && this.#deps.links.unmet().length > 0 ? "used" : "unused";
    goal.fence(nowMs);
    this.#deps.votes.restart();
    // Copy Paxos state only now, because the old directory's votes could count until the fence.
    this.#deps.sync.copyMetadataFrom(localMembers(this.#deps.topology).map(({ id }) => id));
  }

  #finish(goal: RecoveryGoal): void {
    const { links, issuer, acceptors, clock, sync, restoreCheck } = this.#deps;
    assert(
      peersIn(goal.awaited()).length === 0,
      "a member counts toward quorums again only when every partition is verified",
    );
    sync.release(goal);
    this.#goal = null;
    restoreCheck.end(goal.isLossy);
    this.#deps.actorFloor.onRecoveryEnding();
    // The lost directory may have promised any ballot up to now.
    const floor = clock.reading();
    acceptors.floor = floor;
    links.memory.endRecovery(floor, this.#deps.topology.lastMemberId);
    this.#enter("ending");
    issuer.saveNow(() => this.#onEndSaved());
  }

  #waitsFor(): readonly MemberId[] {
    if (this.#goal === null) return [];
    if (this.#phase !== "comparing" || this.#fence === "broken") return this.#unmet();
    const unasked = this.#deps.restoreCheck.unasked();
    const replicas = peersIn(this.#goal.awaited());
    return unasked.length > 0 ? unasked : replicas.length > 0 ? replicas : this.#deps.votes.awaited();
  }

  /**
   * The members that step 1 waits for. An unavailable member that shares no partition with this one is waited
   * for only until `timeoutMsMax` has passed, because by then every write that it coordinated has ended.
   */
  #unmet(): readonly MemberId[] {
    const { links, limits, timers, fence } = this.#deps;
    const unmet = links.unmet();
    if (this.#goal === null || fence.covers(unmet)) return [];
    if (timers.nowMs() - this.#beganMs < limits.timeoutMsMax) return unmet;
    const replicas = peersIn(this.#goal.awaited());
    return unmet.filter((member) => replicas.includes(member));
  }
}

function handoversOf(topology: Topology): string {
  const votes = decisionsOf(topology).filter((decision) => votesWithOthers(decision, topology.region));
  return [...takenOver(topology).map(({ name }) => name), ...votes.map(({ since }) => since)].join();
}

/** The status of a member includes these texts, and must not grow with the cluster. */
const NAMED_MAX = 8;

function listText(items: readonly string[]): string {
  const more = items.length > NAMED_MAX ? ` and ${items.length - NAMED_MAX} more` : "";
  return items.slice(0, NAMED_MAX).join(", ") + more;
}
