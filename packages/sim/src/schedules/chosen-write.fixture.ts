/**
 * A fixture for schedules around a conditional write that is chosen but not acknowledged. Members 1 to 3 form
 * the deciding region. All three accept the write, but only its proposer, member 1, commits it, and is then
 * isolated.
 */
import {
  type ConditionalRequest,
  DEFAULT_LIMITS,
  type MemberId,
  type NamespaceInfo,
  type TopologyRequest,
  preferenceListOf,
  seenBy,
  slotOf,
} from "@kvorum/core";
import { patch } from "../mutants/mutant.ts";
import { Script } from "../scenarios/script.ts";
import { keyBytes } from "../workloads/key-bytes.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { SimConfig } from "../environment/config.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { isServing } from "./is-serving.fixture.ts";
import { linesOf } from "./one-key.fixture.ts";
import { change, keyIn } from "./regions.fixture.ts";

/** A planted bug: a takeover copies only records, without the acceptor rows. */
export const NO_ROWS = patch("repair/antientropy/sync-scheduler.ts", "decisions.length === 0 ||", "true ||");

/**
 * A planted bug: after the loss of the deciding regions, their successor decides at once, without copying
 * from the other regions.
 */
export const NO_HEIR_TAKEOVER = patch("cluster/topology/decisions.ts", "sources.length <= 1", "true");

export type ConditionalSpec = Partial<ConditionalRequest>;

/**
 * The reply to a request. `code` is "" until it arrives, and `value` is the value that the request has found.
 */
export interface ChosenWriteReply {
  code: string;
  value: string | null;
}

export function lockBy(holder: string): ConditionalSpec {
  return { condition: "absent", change: "put", value: keyBytes(holder) };
}

export class ChosenWrite {
  readonly script: Script;
  readonly sim: SimCluster;
  key: string;
  /** The namespace of the key. */
  namespace = 1;

  constructor(code: CoreCode, options: Partial<SimConfig> = {}, key?: string) {
    const { members = 6 } = options;
    const limits = { ...DEFAULT_LIMITS, timeoutMsMax: 10_000, recordAgeMsMax: 30_000 };
    const shape = { replicas: 3, regions: 2, limits, ...options };
    // The acceptors would otherwise complete the write, before the schedule has shown whether it is kept.
    this.script = new Script({ members, code, change: shape, limits: { completeAfterMs: 36_000_000 } });
    this.sim = this.script.sim;
    this.sim.boot();
    this.until("the cluster", () => this.sim.isFullyUp(this.sim.memberIds));
    this.key = key ?? keyIn(this.sim, [1, 2, 3]);
    this.sim.pass(300);
  }

  get decision(): NamespaceInfo["decision"] | undefined {
    return this.sim.latestTopology.namespaces[0]?.decision;
  }

  ask(member: MemberId, spec: ConditionalSpec = {}): ChosenWriteReply {
    const reply: ChosenWriteReply = { code: "", value: null };
    const { namespace } = this;
    this.script.conditional(member, this.key, { namespace, want: "before", ...spec }, ({ code, bytes }) => {
      reply.code = code;
      reply.value = bytes === null ? null : new TextDecoder().decode(bytes);
    });
    return reply;
  }

  ended(reply: ChosenWriteReply): ChosenWriteReply {
    this.until("an answer", () => reply.code !== "");
    return reply;
  }

  /**
   * Lets time pass in steps of a millisecond until `isMet`, and throws if that takes more than two minutes.
   */
  until(what: string, isMet: () => boolean): void {
    for (let waitedMs = 0; !isMet(); waitedMs++) {
      if (waitedMs > 120_000) throw new Error(`the schedule timed out waiting for ${what}`);
      this.sim.pass(1);
    }
  }

  /**
   * Stalls the links from `from` to each of `to` at the first message whose transcript line matches `at`, or
   * that contains it.
   */
  hold(
    from: MemberId,
    to: readonly MemberId[],
    at: RegExp | string,
  ): { isHeld: boolean; release: () => void } {
    const { network } = this.sim;
    const held = { isHeld: false, release: () => to.forEach((id) => network.hold(from, id, null)) };
    const matches = (chunk: Uint8Array): boolean =>
      typeof at === "string" ? Buffer.from(chunk).includes(at) : linesOf(chunk).some((line) => at.test(line));
    for (const id of to) network.hold(from, id, (chunk) => matches(chunk) && (held.isHeld = true));
    return held;
  }

  /** Cuts all links between the two groups, and drops the messages that are on their way. */
  separate(group: readonly MemberId[], others: readonly MemberId[]): void {
    for (const a of group)
      for (const b of others) {
        this.sim.cut(a, b);
        this.sim.network.reset(a, b);
      }
  }

  join(group: readonly MemberId[], others: readonly MemberId[]): void {
    for (const a of group) for (const b of others) this.sim.healLinks([a, b]);
  }

  /**
   * Gets `spec` chosen. `beforeCut` runs when member 1 has committed it, and none of its messages arrives any
   * more.
   */
  choose(spec: ConditionalSpec, beforeCut: () => void = () => undefined): void {
    const far = this.sim.ids.filter((id) => id > 3);
    const commit = this.hold(1, [2, 3], /REPLICATE /);
    this.separate([1], far);
    const reply = this.ask(1, { ...spec, timeoutMs: 50 });
    if (this.ended(reply).code !== "TIMEOUT" || !commit.isHeld) throw new Error("the write is not chosen");
    beforeCut();
    this.separate([1], [2, 3]);
    commit.release();
  }

  /**
   * Destroys the only committed copy of the chosen write and heals the network, so that only acceptor rows
   * hold the write.
   */
  loseCommit(): void {
    this.sim.member(1).loseDisk();
    this.sim.healLinks(this.sim.ids);
    this.sim.member(1).bootEvenIfWiped();
    this.until("the recovery", () => isServing(this.sim.member(1)));
    this.sim.pass(2_000);
  }

  /** Isolates `majority` and lets Bob ask it for the lock that Alice holds. Returns the problems found. */
  lockAt(majority: readonly MemberId[]): readonly string[] {
    const others = this.sim.ids.filter((id) => !majority.includes(id));
    this.separate(majority, others);
    this.sim.pass(2_000);
    const { code } = this.ended(this.ask(majority[0] ?? 0, lockBy("bob")));
    if (code !== "OK" && code !== "CONDITION") throw new Error(`Bob's request ends in ${code}`);
    return code === "OK" ? ["a lock that was already chosen is granted again"] : [];
  }

  /** The key's replicas in the region of `member`. */
  replicasAt(member: MemberId): readonly MemberId[] {
    return preferenceListOf(seenBy(this.sim.latestTopology, member), slotOf(keyBytes(this.key))).replicas;
  }

  /** Waits until `member` has left the cluster, alone or with its region. */
  awaitRemoval(member: MemberId): void {
    const isListed = (): boolean =>
      this.sim.latestTopology.members.some(({ id, state }) => id === member && state !== "left");
    this.until("the removal", () => !isListed());
    this.sim.pass(1_000);
  }

  change(request: TopologyRequest): void {
    change(this.script, 2, request);
  }

  beginTakeover(region: string): void {
    this.change({ kind: "decide", namespace: 1, regions: [region] });
  }

  awaitTakeover(): void {
    this.until("the end of the takeover", () => this.decision?.from === undefined);
    this.sim.pass(1_000);
  }

  takeOver(region: string): void {
    this.beginTakeover(region);
    this.awaitTakeover();
  }
}
