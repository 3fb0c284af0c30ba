/** Proposes one topology change until it is decided, and then waits until connected peers use it. */
import { OUTCOMES, type OutcomeCode } from "../../base/outcome.ts";
import { Timer } from "../../base/timer-wheel.ts";
import { utf8Encode } from "../../base/utf8.ts";
import type { CallResult, Calls } from "../../replication/calls/calls.ts";
import type { Timers } from "../../control/timers.ts";
import type { MemberId } from "../../model/member.ts";
import type { Epoch, Topology } from "../../model/topology.ts";
import type { PeerLinks } from "../../cluster/peers/links.ts";
import { membersWithout } from "../../cluster/peers/older-members.ts";
import { RESTARTED_IN_ISOLATION } from "../../cluster/peers/rollback-check.ts";
import type { Random } from "../../ports/random.ts";
import { topologyText } from "../../algorithms/ring/topology-text.ts";
import type { HybridClock } from "../../algorithms/version/hlc.ts";
import { revocationsAfter } from "../../cluster/topology/revocations.ts";
import type { LiveTopology } from "../../cluster/topology/live-topology.ts";
import { type NextTopology, successorViolation } from "../../cluster/topology/succession.ts";
import { votingRegions } from "../../cluster/topology/voters.ts";
import { type TopologyVoteResult, proposeTopology } from "../voting/topology-proposer.ts";
import type { Voter } from "../voting/voter.ts";

/** Computes the successor of the current topology; null if that already includes the change. */
export type TopologyChange = (topology: Topology) => NextTopology | null;

/** Callback with the outcome of a topology change. On failure, `text` gives the reason. */
export type ChangeEnded = (code: OutcomeCode, text: string) => void;

export interface ProposalDeps {
  readonly self: MemberId;
  readonly topology: LiveTopology;
  readonly timers: Timers;
  readonly clock: HybridClock;
  readonly random: Random;
  readonly links: PeerLinks;
  readonly calls: Calls;
  readonly voter: Pick<Voter, "voters">;
  /** Adopts the text of a decided topology. */
  readonly receive: (text: string) => void;
}

const CHECK_EVERY_MS = 10;
const BACKOFF_MS_MAX = 1_000;

export class TopologyProposal extends Timer {
  readonly #deps: ProposalDeps;
  readonly #change: TopologyChange;
  readonly #ended: ChangeEnded;
  readonly #deadlineMs: number;
  /** `waiting` is for a backoff or for the topology chosen instead, and `decided` waits for the peers. */
  #state: "asking" | "waiting" | "decided" | "ended" = "waiting";
  /** The epoch of the topology that was last proposed. */
  #epoch: Epoch = 0;
  #retryMs = 0;
  #failures = 0;
  /** Voters that cannot propose now, and are not asked again. */
  readonly #spent = new Set<MemberId>();
  #refusal: OutcomeCode = "QUORUM";
  /** Whether a voter may have accepted the proposal for `#epoch`, so that it may still be chosen. */
  #isUnsure = false;

  constructor(deps: ProposalDeps, change: TopologyChange, timeoutMs: number, ended: ChangeEnded) {
    super();
    this.#deps = deps;
    this.#change = change;
    this.#ended = ended;
    this.#deadlineMs = deps.timers.nowMs() + timeoutMs;
  }

  propose(): void {
    const { self, topology, timers, links, calls, voter } = this.#deps;
    const next = this.#next();
    if (next === null) return;
    // Another region may use an epoch that a rollback has undone here, unless all others are given up.
    if (links.rollbacks.hasRestartedInIsolation && next.regions.length > 1) {
      this.#refuse("QUORUM", RESTARTED_IN_ISOLATION);
      return;
    }
    const text = topologyText(next);
    const proposer = voter.voters
      .flatMap(({ members }) => members)
      .find((member) => !this.#spent.has(member) && (member === self || links.reachable(member)));
    if (proposer === undefined) {
      this.#refuse(this.#refusal, this.#refusal === "QUORUM" ? noQuorumText(topology) : "");
      return;
    }
    const askedMs = timers.nowMs();
    this.#state = "asking";
    timers.at(this, this.#deadlineMs);
    calls.call(proposer, proposeTopology, { epoch: topology.epoch, text: utf8Encode(text) }, (result) => {
      if (this.#state === "ended") return;
      if (result.reply === "chosen") this.#onDecided(text);
      else this.#onFailed(proposer, result, timers.nowMs() - askedMs);
    });
  }

  /** Adopts the change without a vote, for when no quorum is left. */
  force(): void {
    const next = this.#next();
    if (next !== null) this.#onDecided(topologyText(next));
  }

  override onTimer(nowMs: number): void {
    const { topology, links, timers } = this.#deps;
    const isInUse = topology.epoch >= this.#epoch;
    if (nowMs >= this.#deadlineMs) this.#end(this.#state === "decided" ? "OK" : "TIMEOUT", "");
    else if (this.#state === "waiting" && (isInUse || nowMs >= this.#retryMs)) this.propose();
    else if (this.#state === "decided" && isInUse && links.gossip.behind().length === 0) this.#end("OK", "");
    else timers.after(this, CHECK_EVERY_MS);
  }

  /** The topology to propose. Ends the change and returns null if it is refused, or in effect already. */
  #next(): Topology | null {
    const { topology, clock } = this.#deps;
    const changed = this.#change(topology.current);
    const next = changed?.ok === true ? this.#checked(changed.topology) : changed;
    if (next === null) this.#end("OK", "");
    else if (!next.ok) this.#refuse("INVALID", next.text);
    else {
      this.#isUnsure &&= this.#epoch === next.topology.epoch;
      this.#epoch = next.topology.epoch;
      // The expiry clock is the region's median, so one wrong clock cannot misdate a revocation.
      const revocations = revocationsAfter(topology, next.topology, clock.expiry.nowMs());
      return { ...next.topology, revocations };
    }
    return null;
  }

  /** An epoch is decided only once, so a topology that some member would not adopt must never be proposed. */
  #checked(next: Topology): NextTopology {
    const { topology } = this.#deps;
    const fault = successorViolation(topology, next);
    if (fault !== null)
      return {
        ok: false,
        text: `the next topology would be invalid (${fault}); this is a bug: please report it`,
      };
    if (next.protocol === topology.protocol) return { ok: true, topology: next };
    // The gate of all one-way features (design/upgrades.md#one-way-features).
    const older = membersWithout(next.protocol, next, this.#deps);
    if (older.length === 0) return { ok: true, topology: next };
    const text = `this change needs protocol version ${next.protocol} on all members, but these run an older release or are not connected: ${older.join(", ")}; nothing was changed; upgrade or start them, and retry`;
    return { ok: false, text };
  }

  #onDecided(text: string): void {
    this.#state = "decided";
    this.#deps.receive(text);
    this.#deps.timers.after(this, 0);
  }

  /** Retrying is always safe: the next attempt finds the epoch either decided or open. */
  #onFailed(proposer: MemberId, { code, reply }: CallResult<TopologyVoteResult>, tookMs: number): void {
    const { timers, random } = this.#deps;
    const isUnanswered = code === "QUORUM" || !OUTCOMES[code].definite;
    this.#state = "waiting";
    this.#isUnsure ||= isUnanswered;
    this.#retryMs = timers.nowMs();
    // The chosen topology normally arrives at once, but its proposer may stop before sending it.
    if (reply === "superseded") this.#retryMs += BACKOFF_MS_MAX;
    else if (isUnanswered || code === "CONFLICT" || code === "EPOCH") {
      // The wait for a proposer that has fallen silent says nothing about the length of a round.
      const roundMs = code === "QUORUM" ? 0 : tookMs;
      const longest = Math.min((CHECK_EVERY_MS + roundMs) * ++this.#failures, BACKOFF_MS_MAX);
      this.#retryMs += (random.u32() / 0x1_0000_0000) * longest;
    } else {
      this.#spent.add(proposer);
      if (code !== "OK") this.#refusal = code;
    }
    timers.after(this, 0);
  }

  /** A refusal says that nothing was changed, which is uncertain once a voter may have accepted. */
  #refuse(code: OutcomeCode, text: string): void {
    if (this.#isUnsure)
      this.#end(
        "UNKNOWN",
        "the vote on this change was interrupted (outcome unknown); run the command again",
      );
    else this.#end(code, text);
  }

  #end(code: OutcomeCode, text: string): void {
    this.#state = "ended";
    this.#deps.timers.cancel(this);
    this.#ended(code, text);
  }
}

export function noQuorumText(topology: Topology): string {
  const names = votingRegions(topology).map(({ name }) => name);
  const changes = "changes to members, regions and namespaces";
  if (names.length > 1)
    return `too few regions are reachable: ${changes} need ${Math.floor(names.length / 2) + 1} of the regions ${names.join(", ")}; nothing was changed`;
  if (topology.regions.length === 1)
    return "too few members can be reached to decide this change; nothing was changed";
  return `too few members can be reached in region ${names.join()}, which must approve ${changes}; nothing was changed`;
}
