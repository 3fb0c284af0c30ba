/**
 * A fixture for schedules in which a majority of regions decides (design/regions.md#majority-of-regions,
 * design/topology.md#voting). Regions have a single member wherever the counting within a region does not
 * matter, so that member 2 is the whole of `region-2`.
 */
import { DEFAULT_LIMITS, type MemberId, type Topology, type TopologyRequest } from "@kvorum/core";
import type { CoreCode } from "../environment/core-code.ts";
import type { SimConfig } from "../environment/config.ts";
import { ChosenWrite } from "./chosen-write.fixture.ts";
import { isServing } from "./is-serving.fixture.ts";
import { linesOf } from "./one-key.fixture.ts";
import { type Ending, change } from "./regions.fixture.ts";

/**
 * Members do not suspect a link that a schedule has stalled, and a recovery soon stops waiting for
 * unavailable members.
 */
export const LIMITS = {
  ...DEFAULT_LIMITS,
  suspectAfterMs: 60_000,
  pingEveryMs: 500,
  redialMsMax: 200,
  timeoutMsMax: 2_000,
};

export function singles(regions: number): Partial<SimConfig> {
  return { members: regions, regions, replicas: 1 };
}

export class MajorityFixture extends ChosenWrite {
  /** By default there are three regions of three members. */
  constructor(code: CoreCode, options: Partial<SimConfig> = {}) {
    const { members = 9, regions = 3, spares = 0 } = options;
    // Only a first region of three members is sure to have a key on members 1, 2 and 3.
    const size = regions === 1 ? members - spares : members / regions;
    super(
      code,
      { members: 9, regions: 3, policy: "strong", partitions: 16, limits: LIMITS, ...options },
      size === 3 ? undefined : "lock",
    );
  }

  topologyAt(member: MemberId): Topology {
    const topology = this.sim.member(member).process?.api?.topology;
    if (topology === undefined) throw new Error(`member ${member} is not running`);
    return topology;
  }

  beginList(regions: readonly number[], at: MemberId): void {
    change(this.script, at, { kind: "decide", namespace: 1, regions: regions.map((id) => `region-${id}`) });
  }

  decidedBy(regions: readonly number[], at: MemberId = 2): this {
    this.beginList(regions, at);
    this.awaitTakeover();
    return this;
  }

  /** Requests a change once, without waiting for the outcome. */
  request(member: MemberId, spec: TopologyRequest): Ending {
    const ending = { code: "" };
    this.sim.member(member).process?.api?.changeMembers(spec, 5_000, (code) => (ending.code = code));
    return ending;
  }

  create(member: MemberId, name: string): Ending {
    const ending = { code: "" };
    // The first namespace with global keys would need all members, because it raises the protocol version.
    const spec = { name, policy: "strong", n: this.sim.options.replicas, timeoutMs: 5_000 };
    const onNamespaceCreated = (_tag: number, code: string): void => void (ending.code = code);
    this.sim.member(member).process?.api?.createNamespace(spec, { onNamespaceCreated }, 0);
    return ending;
  }

  codeOf(ending: Ending): string {
    this.until("an answer", () => ending.code !== "");
    return ending.code;
  }

  /**
   * Stalls the links from `from` to each of `to` at the first chunk for whose transcript lines `isDue` holds.
   */
  holdWhen(from: MemberId, to: readonly MemberId[], isDue: (lines: string) => boolean): { isHeld: boolean } {
    const held = { isHeld: false };
    for (const id of to)
      this.sim.network.hold(from, id, (chunk) => isDue(linesOf(chunk).join("\n")) && (held.isHeld = true));
    return held;
  }

  /** Lets the resets arrive before the links are cut, so that both sides notice immediately. */
  override separate(group: readonly MemberId[], others: readonly MemberId[]): void {
    for (const a of group) for (const b of others) this.sim.network.reset(a, b);
    this.sim.pass(2);
    super.separate(group, others);
  }

  isolate(group: readonly MemberId[]): void {
    const others = this.sim.ids.filter((id) => !group.includes(id));
    this.separate(group, others);
  }

  /** Connects these members with each other, and waits until they have noticed. */
  connect(group: readonly MemberId[]): void {
    this.sim.healLinks(group);
    this.until("the links", () => this.sim.isFullyUp(group));
  }

  wipe(member: MemberId): void {
    this.sim.member(member).loseDisk();
    this.sim.member(member).bootEvenIfWiped();
  }

  awaitRecovery(member: MemberId): void {
    if (!this.sim.passUntil(30_000, () => isServing(this.sim.member(member))))
      throw new Error(`member ${member} did not recover`);
  }
}
