/**
 * Recovers acknowledged data that a member's directory may lack because it was wiped, was restored from an older copy,
 * or its disk lost writes (ADR 22). Until recovery ends, peers count the member towards no quorum, and clients get
 * LOADING.
 *
 * 1. The directory gets a new id. Peers that hear of it stop counting the member's earlier acknowledgements for writes
 *    still in flight. Once all peers have heard, every acknowledged write is on disk at another replica.
 * 2. The Paxos acceptor state of the other replicas is copied. Ballots below the clock at the end of recovery are
 *    refused, because the member may have promised any of them.
 * 3. Exchanges that began after step 1 bring every partition in sync with every other replica.
 *
 * An empty directory does not show whether it replaces an earlier one. The member serves nothing until `founding.ts`
 * has decided that.
 *
 * Exchanges also run during step 1, to leave little work for step 3. They do not count, because an earlier
 * acknowledgement may still complete a write. An old directory shares no data until all other members have said what
 * they have forgotten (`RestoreCheck`).
 */
import { type RestoreCheck, heldText } from "./restore-check.ts";
import { assert } from "../base/assert.ts";
import { Timer } from "../base/timer-wheel.ts";
import type { Limits } from "../config/limits.ts";
import type { Timers } from "../control/timers.ts";
import type { PeerLinks } from "../peers/links.ts";
import type { MemberId } from "../model/member.ts";
import type { Events } from "../ports/events.ts";
import type { Topology } from "../model/topology.ts";
import type { MintWaiter, Minter } from "../replica/minter.ts";
import type { AcceptorStore } from "../storage/acceptor-store.ts";
import type { HybridClock } from "../version/hlc.ts";
import { clusterIdOf, judgeEmptyDirectory } from "./founding.ts";

export interface RecoveryParts {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly events: Events;
  readonly limits: Limits;
  readonly timers: Timers;
  readonly clock: HybridClock;
  readonly links: PeerLinks;
  readonly minter: Minter;
  readonly acceptors: AcceptorStore;
  /** The members with which some shared partition has not been verified by an exchange that began since `sinceMs`. */
  readonly unequalSince: (sinceMs: number) => readonly MemberId[];
  /**
   * Starts exchanges with all other replicas, each preceded by a fetch of that replica's acceptor state. `isMet` is
   * true once all members that must learn the new directory id have learned it.
   */
  readonly exchange: (isMet: boolean) => void;
  readonly restore: () => Pick<RestoreCheck, "isPending" | "held" | "unasked">;
  /**
   * Called when exchanges begun since `sinceMs` have verified all partitions. Rows that the callback appends are
   * durable before the member counts in quorums.
   */
  readonly onCompared: (sinceMs: number) => void;
  readonly onRecovered: () => void;
}

/**
 * Progress of a recovery. `meeting` is step 1, `comparing` is steps 2 and 3, and `ending` saves the result. In `empty`
 * it is not known yet whether the directory replaces a lost one. In `accepting` it does not, and that is being saved.
 */
type Phase = "none" | "empty" | "accepting" | "meeting" | "comparing" | "ending";

const LOOK_EVERY_MS = 50;

/**
 * Number of `redialMsMax` periods to wait for calls from unlisted members, which redial once per period. If no listed member has
 * kept its data, the member list may be outdated too: an early copy of a cluster's first member lists only that member.
 */
const CALLS_AWAITED = 5;

export class Recovery extends Timer implements MintWaiter {
  readonly #parts: RecoveryParts;
  #phase: Phase = "none";
  #why = "";
  #beganMs = 0;
  #comparingMs = 0;

  constructor(parts: RecoveryParts) {
    super();
    this.#parts = parts;
  }

  get isActive(): boolean {
    return this.#phase !== "none";
  }

  /** True while the directory is empty and must stay so, because its cluster or its need to recover is not known yet. */
  get isEmpty(): boolean {
    return this.#phase === "empty" || this.#phase === "accepting";
  }

  /** Status text that says why the member does not count in quorums and what it waits for. Empty when it does count. */
  get text(): string {
    if (!this.isActive) return "";
    // Report a refused handshake first. A peer that is refused, for example for its release, is running and has its
    // data, so the operator must not be advised to wipe it or to found a second cluster.
    if (this.isEmpty) {
      const refusal = this.#refusalAtStart();
      return refusal === "" ? this.#emptyText() : `its data directory is empty, and ${refusal}`;
    }
    const awaited = this.#waitsFor();
    const refusal = this.#refusalAmong(awaited);
    if (refusal !== "") return `${this.#why}; this member cannot recover its data while ${refusal}`;
    const { held } = this.#parts.restore();
    if (held > 0) return heldText(held);
    const left = this.#namesOf(awaited);
    const waits =
      left.length === 0
        ? ""
        : `; still to be compared with ${left}; start each that is down as it is, or with an empty directory if its data is lost`;
    return `${this.#why}; this member recovers its data from the other replicas and counts towards no quorum until then${waits}`;
  }

  /** Starts a recovery. The directory must already have its new id. `why` is the reason shown to the operator. */
  start(why: string): void {
    const { events, timers, exchange } = this.#parts;
    this.#phase = "meeting";
    this.#why = why;
    this.#beganMs = timers.nowMs();
    timers.after(this, LOOK_EVERY_MS);
    exchange(false);
    events.event("error", "recovering", this.text, {});
  }

  /**
   * Called at startup instead of `start`. If the directory is empty, keeps the member from serving until `founding.ts`
   * has a verdict.
   */
  checkDirectory(): void {
    const { links, timers, events } = this.#parts;
    if (!links.remembered().isEmpty) return;
    this.#phase = "empty";
    timers.after(this, LOOK_EVERY_MS);
    events.event("info", "directory-empty", this.text, {});
  }

  /**
   * Founds the cluster, unless this member already belongs to one. Returns the reason why it cannot be founded now, or
   * an empty string if it is founded.
   */
  found(): string {
    const { self, topology, links, events } = this.#parts;
    if (links.remembered().clusterId !== 0) return "";
    if (topology.epoch > 1)
      return "the cluster is founded already, and this member waits to meet one of its members";
    const refusal = this.#refusalAtStart();
    if (refusal !== "")
      return `${refusal}; all members need the same release and the same list of members: correct the one that is wrong and restart it`;
    const missing = topology.members.filter(({ id }) => id !== self && !links.linked(id));
    if (missing.length > 0) {
      const reasons = missing.map(({ id, name }) => `${name} (${links.reason(id)})`);
      return `every member of the configuration has to run, and these do not answer: ${reasons.join(", ")}; start them`;
    }
    links.found(clusterIdOf(topology, self, links.remembered()));
    events.event("warn", "founded", `the cluster ${topology.cluster} is founded`, {});
    this.#judgeEmpty();
    return "";
  }

  /** Starts a recovery in a member that is already running, and gives its directory a new id. */
  begin(why: string): void {
    if (this.isActive && !this.isEmpty) return;
    const { links, minter } = this.#parts;
    links.beginRecovery();
    // No need to wait for this save: a member that crashes before it is durable detects the data loss again.
    minter.saveNow({ onMintable: () => undefined });
    this.start(why);
  }

  override onTimer(nowMs: number): void {
    if (this.#phase === "empty") this.#judgeEmpty();
    else if (this.#phase === "meeting" || this.#phase === "comparing") this.#advance(nowMs);
    if (this.isActive && this.#phase !== "ending") this.#parts.timers.after(this, LOOK_EVERY_MS);
  }

  /** Called when the end of the recovery is durable. The member then counts in quorums again. */
  onMintable(): void {
    const { links, minter, events } = this.#parts;
    minter.beginActor();
    links.reconnect("this member has recovered its data");
    events.event(
      "info",
      "recovered",
      "this member has recovered its data from the other replicas and counts again",
      {},
    );
    this.#end();
  }

  #end(): void {
    const { links, onRecovered } = this.#parts;
    assert(links.remembered().clusterId !== 0, "a member serves only in a cluster that was founded");
    this.#phase = "none";
    onRecovered();
  }

  #judgeEmpty(): void {
    const { self, topology, links, minter } = this.#parts;
    const verdict = judgeEmptyDirectory(topology, self, links.remembered());
    if (verdict === "lost")
      this.begin("this member's data directory is empty, though the cluster counts on its data");
    if (verdict !== "new") return;
    this.#phase = "accepting";
    links.acceptEmpty();
    minter.saveNow({
      onMintable: () => {
        // A recovery may have begun during the save, if a peer remembered an earlier directory of this member.
        if (this.#phase !== "accepting") return;
        links.reconnect("this member has had no other data directory");
        this.#end();
      },
    });
  }

  /**
   * Names the first member in `ids` whose handshake with this one is refused, with the reason, as a clause for a status
   * text. Empty if there is none.
   */
  #refusalAmong(ids: readonly MemberId[]): string {
    const { self, links } = this.#parts;
    const refused = ids.find((id) => links.state(id) === "refused");
    if (refused === undefined) return "";
    return `${this.#namesOf([self])} (here) and ${this.#namesOf([refused])} (there) refuse each other: ${links.reason(refused)}`;
  }

  /**
   * Like `#refusalAmong` for an empty directory, but also reports callers that the configuration does not list. Otherwise a member
   * that lists only itself by mistake would found a cluster of one while the members that list it are calling.
   */
  #refusalAtStart(): string {
    const { self, topology, links, limits, timers } = this.#parts;
    const listed = this.#refusalAmong(topology.members.map(({ id }) => id));
    const caller = links.unlistedCallerSince(timers.nowMs() - CALLS_AWAITED * limits.redialMsMax);
    if (listed !== "" || caller === "") return listed;
    return `${this.#namesOf([self])} (here) is called by a member that it does not list (there): ${caller}`;
  }

  #emptyText(): string {
    const { self, topology, links } = this.#parts;
    const { clusterId, directoryIds } = links.remembered();
    if (clusterId === 0 && topology.epoch === 1)
      return "its data directory is empty, and no member of a founded cluster has met it; if the cluster is new, found it once with: kvorum init; if it has had data, do not: start its other members";
    const unmet = topology.members.map(({ id }) => id).filter((id) => id !== self && !directoryIds.has(id));
    const waits = unmet.length === 0 ? "" : `; it waits to meet ${this.#namesOf(unmet)}`;
    return `its data directory is empty, and may replace one that had data${waits}`;
  }

  #namesOf(ids: readonly MemberId[]): string {
    const { members } = this.#parts.topology;
    return ids.map((id) => members.find((member) => member.id === id)?.name ?? id).join(", ");
  }

  #advance(nowMs: number): void {
    const { topology, limits, links, minter, acceptors, clock, exchange } = this.#parts;
    if (this.#waitsFor().length > 0) return;
    if (this.#phase === "meeting") {
      const isAlone = !topology.members.some(({ id }) => links.reachable(id));
      if (isAlone && nowMs - this.#beganMs < CALLS_AWAITED * limits.redialMsMax) return;
      this.#phase = "comparing";
      this.#comparingMs = nowMs;
      exchange(true);
      this.#advance(nowMs);
      return;
    }
    if (this.#parts.restore().isPending) return;
    this.#phase = "ending";
    this.#parts.onCompared(this.#comparingMs);
    const floor = clock.reading();
    acceptors.floor = floor;
    links.endRecovery(floor);
    minter.saveNow(this);
  }

  /**
   * The members that the current phase still waits for. An absent member that shares no partition with this one is
   * waited for only until `timeoutMsMax` has passed, because by then every write that it coordinated has ended.
   */
  #waitsFor(): readonly MemberId[] {
    const { links, limits, timers, unequalSince } = this.#parts;
    if (this.#phase !== "meeting") {
      const unasked = this.#parts.restore().unasked();
      return unasked.length > 0 ? unasked : unequalSince(this.#comparingMs);
    }
    const unmet = links.unmet();
    if (timers.nowMs() - this.#beganMs < limits.timeoutMsMax) return unmet;
    const replicas = unequalSince(Infinity);
    return unmet.filter((member) => replicas.includes(member));
  }
}
