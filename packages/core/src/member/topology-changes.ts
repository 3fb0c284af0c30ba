/**
 * Changes of the topology while the cluster serves. The topology of the next epoch is one value, decided by a conditional
 * write under a key of that epoch, so no epoch has two. A member that learns it saves it, then uses it, and sends it to each
 * linked peer that is behind.
 */
import { OUTCOMES, type OutcomeCode } from "../base/outcome.ts";
import { Timer } from "../base/timer-wheel.ts";
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import { latin1Encode, utf8Decode, utf8Encode } from "../base/utf8.ts";
import type { Limits } from "../config/limits.ts";
import type { Timers } from "../control/timers.ts";
import type { Coordinator } from "../coordinator/coordinator.ts";
import type {
  ConditionalHandler,
  ConditionalRequest,
  ConditionalResult,
} from "../coordinator/request/conditional.ts";
import { type MemberId, type MemberInfo, addressText } from "../model/member.ts";
import { type NamespaceInfo, SYSTEM_NAMESPACE } from "../model/namespace.ts";
import type { Epoch, Topology } from "../model/topology.ts";
import type { PeerLinks } from "../peers/links.ts";
import type { Events } from "../ports/events.ts";
import type { Storage } from "../ports/storage.ts";
import { holdsForMost } from "../ring/regions.ts";
import { topologyText } from "../ring/topology-text.ts";
import { saveLatestTopologyText } from "../storage/metadata-store.ts";
import type { LiveTopology } from "../topology/live-topology.ts";
import type { PlacedWish } from "../topology/namespace-regions.ts";
import { type MemberChange, afterChange, withoutMajority } from "../topology/member-change.ts";
import {
  type MemberWish,
  type NextTopology,
  type Relation,
  isAsWished,
  isGone,
  relationOf,
  successorFault,
  withNamespace,
} from "../topology/succession.ts";
import type { StepRefusal } from "./advice.ts";

export interface NamespaceRequest extends PlacedWish {
  readonly timeoutMs: number;
}

export interface NamespaceHandler {
  /**
   * Once, at the latest at the deadline. A namespace that is as asked for already is a success, so a request can be
   * repeated. `text`: why not.
   */
  onNamespaceCreated(tag: number, code: OutcomeCode, text: string, namespace: NamespaceInfo | null): void;
}

/** What is to follow the topology in force; null: that one is as wanted. */
export type TopologyChange = (topology: Topology) => NextTopology | null;

/** `text`: why not. */
export type ChangeEnded = (code: OutcomeCode, text: string) => void;

export interface TopologyChangesParts {
  readonly self: MemberId;
  readonly topology: LiveTopology;
  readonly limits: Limits;
  readonly timers: Timers;
  readonly storage: Storage;
  readonly events: Events;
  readonly links: PeerLinks;
  /** Another topology is in force. */
  readonly onAdopted: () => void;
}

/** Also what a removed member says when it is started again. */
export const REMOVED =
  "this member was removed from the cluster; its data directory can be deleted, but if the member was given up as lost, the directory may hold writes that no other member has";

const NO_MAJORITY = "too few members can be reached to decide it; nothing was changed";

const LOOK_EVERY_MS = 10;
const EMPTY_WITHIN_MS = 5_000;
const STEP_MS = 5_000;

/** A step that was refused for so long is reported. A refusal that has not been repeated for as long is over. */
const LASTING_MS = 3_000;

/** More than members that were given up can have decided meanwhile. */
const EPOCHS_PASSED_OVER = 1_000_000;

export class TopologyChanges {
  readonly parts: TopologyChangesParts;
  readonly coordinator: Coordinator;
  /** The latest epoch whose text has been given to the storage. */
  #savedEpoch: Epoch;
  /** Its text, until it is in use: several peers send it. Null: it is in use. */
  #savedText: string | null = null;
  /** Why the steps that this member proposes have failed since `sinceMs`; null: the last one has not. */
  #refusal: (StepRefusal & { readonly sinceMs: number; readonly lastMs: number }) | null = null;
  #stepsUnderWay = 0;

  constructor(parts: TopologyChangesParts, coordinator: Coordinator) {
    this.parts = parts;
    this.coordinator = coordinator;
    this.#savedEpoch = parts.topology.epoch;
  }

  createNamespace(request: NamespaceRequest, handler: NamespaceHandler, tag: number): void {
    const { topology, limits } = this.parts;
    const { timeoutMs } = request;
    const find = (current: Topology) => current.namespaces.find((each) => isAsWished(current, each, request));
    const change = (current: Topology) =>
      find(current) === undefined ? withNamespace(current, request, limits) : null;
    this.propose(change, timeoutMs, (code, text) => {
      const created = code === "OK" ? (find(topology) ?? null) : null;
      handler.onNamespaceCreated(tag, code, text, created);
    });
  }

  changeMembers(change: MemberChange, timeoutMs: number, ended: ChangeEnded): void {
    const alive = this.parts.topology.members.filter(
      ({ id, state }) => state !== "lost" && this.#isHere(id) && givenUpBy(change).includes(id),
    );
    const double = change.kind === "add" ? this.#runningElsewhere(change.wish) : undefined;
    // What only they have would be gone, though nothing has failed but the choice of a name.
    if (alive.length > 0) ended("INVALID", `these answer still: ${namesOf(alive)}; stop them first`);
    else if (double !== undefined)
      ended(
        "INVALID",
        `there is a member ${double.name} already, and it runs at ${addressText(double.peer)}; stop it first, or give this one another name`,
      );
    else if (change.kind === "abandon") this.#abandon(change.members, timeoutMs, ended);
    else if (
      change.kind === "decide" &&
      !holdsForMost(this.parts.topology, change.region, (member) => this.#isHere(member))
    )
      // The region before would stop deciding, and this one could not begin.
      ended(
        "INVALID",
        `most members of region ${change.region} cannot be reached from here, so it could not decide anything; nothing was changed; try again when they can`,
      );
    else
      this.propose(
        (current) => afterChange(current, change, this.parts.limits),
        timeoutMs,
        (code, text) =>
          ended(code, code === "QUORUM" ? `${text || NO_MAJORITY}; kvorum status says what to do` : text),
      );
  }

  /** The member of this name, if it answers at another address. */
  #runningElsewhere({ name, peer }: MemberWish): MemberInfo | undefined {
    return this.parts.topology.members.find(
      (member) =>
        member.name === name && this.#isHere(member.id) && addressText(member.peer) !== addressText(peer),
    );
  }

  #isHere(member: MemberId): boolean {
    const { self, links } = this.parts;
    return member === self || links.linked(member);
  }

  /**
   * Decided by this member alone, so only if the others of the cluster are here to hear of it. A part that was given up and
   * yet lives may have decided epochs of its own: those are passed over.
   */
  #abandon(lost: readonly MemberId[], timeoutMs: number, ended: ChangeEnded): void {
    const { self, topology, limits, links } = this.parts;
    const silent = topology.members.filter(
      ({ id, state }) =>
        !lost.includes(id) && !this.#isHere(id) && (state === undefined || state === "leaves"),
    );
    if (silent.length > 0) {
      ended("INVALID", `these do not answer either: ${namesOf(silent)}; start them, or give them up too`);
      return;
    }
    if (topology.members.some(({ id }) => links.epochOf(id) > topology.epoch)) {
      ended("EPOCH", "this member has not heard of the latest change yet; nothing was changed; try again");
      return;
    }
    // Two members that do this at once decide two epochs, and the later one counts.
    const rank = topology.members.findIndex(({ id }) => id === self);
    const epoch = topology.epoch + EPOCHS_PASSED_OVER + rank;
    const next = checked(topology, withoutMajority(topology.current, lost, limits, epoch));
    if (next.ok) new Proposal(this, () => null, timeoutMs, ended).decree(next.topology);
    else ended("INVALID", next.text);
  }

  /** `ended`: once, at the latest after `timeoutMs`. `OK`: all linked peers use a topology that is as wanted. */
  propose(change: TopologyChange, timeoutMs: number, ended: ChangeEnded): void {
    new Proposal(this, change, timeoutMs, ended).propose();
  }

  /**
   * Proposes the next step of a change that members carry out by themselves, such as a move. `step` returns null if the step is not
   * due any more. No operator waits for the result, so a refusal is kept for `refusal`. The caller tries again after `ended`.
   */
  proposeStep(step: (topology: Topology) => Topology | null, ended: () => void): void {
    const change = (current: Topology): NextTopology | null => {
      const topology = step(current);
      return topology === null ? null : { ok: true, topology };
    };
    this.#refusal = this.#currentRefusal();
    this.#stepsUnderWay++;
    this.propose(change, STEP_MS, (code, text) => {
      this.#noteStep(code, text);
      this.#stepsUnderWay--;
      ended();
    });
  }

  /** Why this member's steps have been failing for some time; null: they have not. */
  get refusal(): StepRefusal | null {
    const refusal = this.#currentRefusal();
    if (refusal === null || refusal.lastMs - refusal.sinceMs < LASTING_MS) return null;
    return { code: refusal.code, text: refusal.text };
  }

  #currentRefusal() {
    const isRepeated = this.parts.timers.nowMs() - (this.#refusal?.lastMs ?? 0) < LASTING_MS;
    return isRepeated || this.#stepsUnderWay > 0 ? this.#refusal : null;
  }

  #noteStep(code: OutcomeCode, text: string): void {
    const { timers, events } = this.parts;
    const wasLasting = this.refusal !== null;
    const lastMs = timers.nowMs();
    const { sinceMs = lastMs } = this.#refusal ?? {};
    this.#refusal = code === "OK" ? null : { code, text: text || OUTCOMES[code].text, sinceMs, lastMs };
    const { refusal } = this;
    if (refusal === null || wasLasting) return;
    const said = `the next step of a change of the topology is refused (${code}: ${refusal.text}); kvorum status says what to do`;
    events.event("warn", "step-refused", said, { code });
  }

  /**
   * The text of the epoch before takes no more room: a member that is behind hears the latest from its peers. The key stays, so
   * that no epoch is decided twice.
   */
  emptyBefore(epoch: Epoch): void {
    const request = writeOf(epoch - 1, "present", EMPTY_BYTES, EMPTY_WITHIN_MS);
    this.coordinator.conditional({ ...request, want: "nothing" }, { onConditional: () => undefined }, 0);
  }

  /** The text of a topology that members have decided. One that follows ours is adopted soon, unless it is unsound. */
  hear(text: string): Relation["kind"] {
    const { topology, events } = this.parts;
    if (text === this.#savedText) return "newer";
    const relation = relationOf(topology.current, text);
    if (relation.kind === "newer") this.#adopt(relation.topology, text);
    else if (relation.kind === "other" && relation.fault !== undefined) {
      const said = `a later topology from another member is unsound, and was neither saved nor used: ${relation.fault}`;
      events.event("error", "topology-unsound", said, {});
    }
    return relation.kind;
  }

  #adopt(next: Topology, text: string): void {
    const { self, topology, storage, events } = this.parts;
    if (next.epoch <= this.#savedEpoch) return;
    this.#savedEpoch = next.epoch;
    this.#savedText = text;
    const onStored = (): void => {
      if (isGone(next, self)) events.fatal("removed", REMOVED);
      else if (next.epoch > topology.epoch) this.#use(next);
    };
    saveLatestTopologyText(storage, text, { onStored, onRows: () => undefined });
  }

  #use(next: Topology): void {
    const { topology, events, links, onAdopted } = this.parts;
    // The epoch of a frame says by which topology its requests were placed.
    links.onTurnEnd();
    topology.replace(next);
    if (next.epoch === this.#savedEpoch) this.#savedText = null;
    const text = `this member uses the topology of epoch ${next.epoch}`;
    events.event("info", "topology-adopted", text, { epoch: next.epoch });
    links.onAdopted();
    onAdopted();
  }
}

/** Proposes until an epoch is as wanted, then waits until all linked peers use it. */
class Proposal extends Timer implements ConditionalHandler {
  readonly #changes: TopologyChanges;
  readonly #change: TopologyChange;
  readonly #ended: ChangeEnded;
  readonly #deadlineMs: number;
  #proposed: Topology;
  #isDecided = false;

  constructor(changes: TopologyChanges, change: TopologyChange, timeoutMs: number, ended: ChangeEnded) {
    super();
    const { timers, topology } = changes.parts;
    this.#changes = changes;
    this.#change = change;
    this.#ended = ended;
    this.#deadlineMs = timers.nowMs() + timeoutMs;
    this.#proposed = topology.current;
  }

  propose(): void {
    const { topology, timers } = this.#changes.parts;
    const wanted = this.#change(topology.current);
    if (wanted === null) {
      this.#ended("OK", "");
      return;
    }
    const next = checked(topology, wanted);
    if (!next.ok) {
      this.#ended("INVALID", next.text);
      return;
    }
    this.#proposed = next.topology;
    const timeoutMs = Math.max(1, this.#deadlineMs - timers.nowMs());
    const text = utf8Encode(topologyText(next.topology));
    this.#changes.coordinator.conditional(writeOf(next.topology.epoch, "absent", text, timeoutMs), this, 0);
  }

  /** Without asking anybody. */
  decree(next: Topology): void {
    this.#proposed = next;
    this.#isDecided = true;
    this.#changes.hear(topologyText(next));
    this.#changes.parts.timers.after(this, 0);
  }

  onConditional(_tag: number, { code, text, bytes }: ConditionalResult): void {
    const { timers, topology } = this.#changes.parts;
    this.#isDecided = code === "OK";
    if (this.#isDecided) this.#changes.hear(topologyText(this.#proposed));
    else if (code === "CONDITION" && bytes !== null) this.#changes.hear(utf8Decode(bytes));
    else if (code === "UNKNOWN" && timers.nowMs() + LOOK_EVERY_MS < this.#deadlineMs) {
      // Who coordinated it has died. Whatever came of it, the next proposal finds it decided or open.
      this.#proposed = topology.current;
      timers.after(this, LOOK_EVERY_MS);
      return;
    } else {
      this.#ended(code, text);
      return;
    }
    timers.after(this, 0);
  }

  override onTimer(nowMs: number): void {
    const { topology, links, timers } = this.#changes.parts;
    const isInUse = topology.epoch >= this.#proposed.epoch;
    if (isInUse && !this.#isDecided) this.propose();
    else if (isInUse && links.behindTopology().length === 0) {
      this.#changes.emptyBefore(this.#proposed.epoch);
      this.#ended("OK", "");
    } else if (nowMs >= this.#deadlineMs) this.#ended(this.#isDecided ? "OK" : "TIMEOUT", "");
    else timers.after(this, LOOK_EVERY_MS);
  }
}

/** An epoch is decided only once, so an unsound topology, which no member would adopt, must never be proposed. */
function checked(topology: Topology, next: NextTopology): NextTopology {
  const fault = next.ok ? successorFault(topology, next.topology) : null;
  if (fault === null) return next;
  return {
    ok: false,
    text: `the next topology would be unsound (${fault}); this is a bug: please report it`,
  };
}

/** The topology of an epoch is the first value of a key of its own. */
function writeOf(
  epoch: Epoch,
  condition: "absent" | "present",
  value: Bytes,
  timeoutMs: number,
): ConditionalRequest {
  return {
    namespace: SYSTEM_NAMESPACE,
    key: latin1Encode(`topology ${epoch}`),
    condition,
    operand: EMPTY_BYTES,
    change: "put",
    value,
    offset: 0,
    expiry: "clear",
    expiryMs: 0,
    want: "before",
    wantReceipt: false,
    timeoutMs,
  };
}

/** Members of which it is said that they are lost. */
function givenUpBy(change: MemberChange): readonly MemberId[] {
  if (change.kind === "abandon") return change.members;
  if (change.kind === "remove" && change.state === "lost") return [change.member];
  return change.kind === "add" && change.replaces !== null ? [change.replaces] : [];
}

function namesOf(members: readonly MemberInfo[]): string {
  return members.map(({ name }) => name).join(", ");
}
