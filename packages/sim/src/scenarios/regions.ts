/**
 * The stress scenario for region changes. A region is added, others are removed, and the regions that decide
 * conditional writes change, while members are killed, regions are isolated, and clients write and delete.
 * Every remaining region must have all acknowledged writes. Every second seed adds a namespace that the third
 * region must not get; in every fourth seed, that namespace's regions keep changing instead.
 */
import {
  DEFAULT_LIMITS,
  type TopologyRequest,
  type MemberId,
  Prng,
  readTopology,
  topologyText,
} from "@kvorum/core";
import { checkDurability } from "../checkers/durability-ledger.ts";
import { watchEpochs } from "../checkers/epochs.ts";
import { checkAgreement } from "../checkers/liveness.ts";
import type { Operation } from "../history/history.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { infoOf } from "../environment/topology.ts";
import { RegionalKeys } from "./regional-keys.ts";
import { Script } from "./script.ts";
import { Tombstones } from "./tombstones.ts";
import { streamLimitsOf } from "../environment/config.ts";

const KEYS = 12;
/** So many of the keys also get conditional writes, and are global until their next delete. */
const GLOBAL_KEYS = 6;
const STEPS = 70;
const SETTLING_MS_MAX = 600_000;
const REGIONS = ["region-1", "region-2", "region-3"];

/** Members 1 to 3 are in the first region, 4 to 6 in the second; 7 to 9 may become a third. */
class Scenario {
  readonly #random: Prng;
  readonly #script: Script;
  readonly #apart: RegionalKeys | null;
  readonly #isRoaming: boolean;

  constructor(seed: number, code: CoreCode) {
    this.#random = new Prng(seed);
    this.#isRoaming = seed % 4 === 0;
    // Short limits, so that within one scenario tombstones are purged, and a namespace can return to a region
    // that it has left.
    const soon = { timeoutMsMax: 3_000, recordAgeMsMax: 9_000 };
    const limits = { ...DEFAULT_LIMITS, repairIntervalMs: 1_000, regionRepairIntervalMs: 1_000, ...soon };
    const change = { replicas: 3, regions: 3, spares: 3, limits };
    this.#script = new Script({
      members: 9,
      code,
      change: { ...change, streamLimits: streamLimitsOf(seed) },
    });
    this.#apart = seed % 2 === 0 ? new RegionalKeys(this.#script.sim, REGIONS.slice(0, 2)) : null;
  }

  /** Runs the scenario and returns a description of each problem found. */
  run(): readonly string[] {
    const { sim } = this.#script;
    const forks = watchEpochs(sim);
    sim.boot();
    if (!sim.passUntil(60_000, () => sim.isFullyUp([1, 2, 3, 4, 5, 6]))) return ["the cluster did not form"];
    this.#apart?.create(1);
    const tombstones = new Tombstones(this.#script);
    const endFaults = (): void => {
      sim.healLinks(sim.ids);
      for (const member of sim.members) member.boot();
      for (const id of [7, 8, 9]) this.#start(id);
    };
    for (let step = 0; step < STEPS; step++) {
      for (let i = this.#random.below(5); i > 0; i--) this.#ask();
      if (this.#apart !== null && step % 3 === 0) this.#apart.write(1 + this.#random.below(6));
      if (this.#apart !== null && step % 6 === 4) this.#apart.remove(1 + this.#random.below(6));
      sim.pass(1 + this.#random.below(this.#random.below(3) === 0 ? 3_000 : 50));
      this.#injectFault();
      if (this.#isRoaming && step % 2 === 0) this.#roam();
      if (step === STEPS / 2) tombstones.purge(endFaults);
    }
    const isOver = (): boolean => {
      endFaults();
      const { regions } = sim.latestTopology;
      const serving = this.#serving();
      return (
        regions.every(({ change }) => change === undefined) &&
        (this.#apart?.waits ?? "") === "" &&
        sim.isSettled(serving) &&
        sim.isFullyUp(serving)
      );
    };
    if (!sim.passUntil(SETTLING_MS_MAX, isOver)) return [`regions do not settle: ${this.#state()}`];
    sim.pass(60_000);
    return [...forks, ...this.#judge(), ...tombstones.judge(this.#serving()[0] ?? 1)];
  }

  /**
   * Randomly changes the regions that store the extra namespace, or the region that decides its conditional
   * writes.
   */
  #roam(): void {
    const viaMember = 1 + this.#random.below(9);
    if (this.#random.below(3) === 0) this.#apart?.decide(viaMember, REGIONS[this.#random.below(3)] ?? "");
    else
      this.#apart?.place(
        viaMember,
        REGIONS.filter(() => this.#random.below(3) > 0),
      );
  }

  /** The members that belong to a current region and are neither leaving nor lost. */
  #serving(): readonly MemberId[] {
    const { members, regions } = this.#script.sim.latestTopology;
    const names = regions.map(({ name }) => name);
    return members
      .filter(({ state, region }) => state === undefined && names.includes(region))
      .map(({ id }) => id);
  }

  #ask(): void {
    const number = this.#random.below(KEYS);
    const key = `key-${number}`;
    const member = 1 + this.#random.below(9);
    if (this.#script.sim.member(member).process?.api?.status().state !== "serving") return;
    const kind = this.#random.below(4);
    if (kind === 0) this.#script.remove(member, key, { timeoutMs: 3_000 });
    else if (kind === 1) this.#script.get(member, key, { timeoutMs: 3_000 });
    else
      this.#script.put(member, key, { timeoutMs: 3_000, isConditional: kind === 2 && number < GLOBAL_KEYS });
  }

  #injectFault(): void {
    const { sim } = this.#script;
    const one = 1 + this.#random.below(9);
    const api = sim.member(one).process?.api ?? null;
    const region = REGIONS[this.#random.below(3)] ?? "";
    const change = (spec: TopologyRequest): void => api?.changeMembers(spec, 3_000, () => undefined);
    const what = this.#random.below(16);
    if (what < 4) change({ kind: "add-region", region: "region-3" });
    else if (what < 7) this.#join(7 + this.#random.below(3), one);
    else if (what < 9) change({ kind: "decide", namespace: 1, regions: what === 7 ? [region] : null });
    else if (what === 9) change({ kind: "remove-region", region });
    else if (what === 10) sim.member(one).kill();
    else if (what === 11) sim.isolate(sim.regionOf(one));
    else if (what === 12) sim.healLinks(sim.ids);
    else for (const member of sim.members) member.boot();
  }

  #join(id: MemberId, viaMember: MemberId): void {
    const { sim } = this.#script;
    const { id: _, ...spec } = infoOf(sim.options, id);
    if (id === 1 + sim.lastId)
      sim
        .member(viaMember)
        .process?.api?.changeMembers({ kind: "add", spec, replaces: null }, 3_000, () => this.#start(id));
  }

  /** Starts spare machine `id` once the topology lists it, as its operator would. */
  #start(id: MemberId): void {
    const { sim } = this.#script;
    const machine = sim.member(id);
    const topology = sim.latestTopology;
    if (machine.joined !== null || !topology.members.some((each) => each.id === id)) return;
    machine.joined = readTopology(topologyText(topology), (each) => infoOf(sim.options, each));
    machine.boot();
  }

  #judge(): readonly string[] {
    const reads: Operation[] = [];
    for (let i = 0; i < KEYS; i++)
      for (const member of this.#serving())
        reads.push(
          this.#script.ended(this.#script.get(member, `key-${i}`, { replicas: 3, timeoutMs: 3_000 })),
        );
    const failed = reads.filter(({ ending }) => ending !== "ok");
    const stopped = this.#script.sim.members.flatMap(({ fatals }) =>
      fatals.filter((code) => code !== "removed"),
    );
    return [
      ...(this.#apart?.judge(this.#serving()) ?? []),
      ...failed.map(({ key, member, code }) => `${key} cannot be read at ${member}: ${code}`),
      ...stopped,
      ...[...checkDurability(this.#script.recorder, reads), ...checkAgreement(reads)].map(({ text }) => text),
    ];
  }

  #state(): string {
    const { regions, namespaces, members, epoch } = this.#script.sim.latestTopology;
    const waits = regions.map(({ name, change }) => ({ name, change }));
    return JSON.stringify({
      epoch,
      waits,
      decision: namespaces[0]?.decision,
      apart: this.#apart?.waits,
      members: members.map(({ id, state }) => [id, state]),
    });
  }
}

/** Runs the scenario for one seed and returns a description of each problem found. */
export function regionScenario(seed: number, code: CoreCode): readonly string[] {
  return new Scenario(seed, code).run();
}
