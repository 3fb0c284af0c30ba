/**
 * Runs seeded random histories in a cluster with regions, each on its own key. All go through the same
 * rounds: without faults, while a fault begins, while it lasts, while it ends, and afterwards.
 */
import { Prng, type TopologyRequest, readTopology, topologyText } from "@kvorum/core";
import { infoOf, regionOf } from "../../../packages/sim/src/environment/topology.ts";
import { ERROR, type Sample, WATCH, WATCHED_TRANSACTIONS } from "../../fixtures/samples.fixture.ts";
import { VirtualCluster, type VirtualClusterOptions } from "../../fixtures/virtual-cluster.fixture.ts";
import { type CommandHistory, PlanRunner } from "../linearizability/plan-runner.fixture.ts";
import type { Batch, Client, CommandPlan } from "../linearizability/plans.fixture.ts";
import { ALLOW_SEVERAL_KEYS, ReferenceModel } from "../linearizability/reference.fixture.ts";
import { type RegionalOperation, type Situation, brokenPromises } from "./promise-checker.fixture.ts";
import { COMMAND_THEMES, FLUSHES, type Theme, USAGE_THEMES } from "./promise-samples.fixture.ts";

export interface Trial extends VirtualClusterOptions {
  readonly seed: number;
  readonly regions: number;
  /**
   * - `cut` isolates a region, and `outage` kills all its members.
   * - `kills` and `lost disk` hit one member of each region.
   * - `move` needs four members in each region.
   * - `growth` starts with one region, and adds the others.
   */
  readonly fault: "cut" | "outage" | "kills" | "lost disk" | "move" | "takeover" | "growth";
  /** The region that the fault hits, or that takes over. Default: by the seed. */
  readonly region?: number;
  /** A change that is made before the histories begin. */
  readonly setup?: TopologyRequest;
  /** One of so many write commands gets a history. Default 1. */
  readonly thinning?: number;
  /** The number of histories for each of `USAGE_THEMES`. */
  readonly usages: number;
}

/** The reference is shared by all tests of a process, because it caches its results. */
export const REFERENCE = new ReferenceModel();

/** A few round trips between regions, so that the commands of a round overlap in every way. */
const SPREAD_US = 400_000;
/** The "short delay" after which a write must be visible in all connected regions. */
const DELIVERY_MS = 1_000;
/** Long enough for members to notice a fault. */
const NOTICED_MS = 3_500;
const SETTLING_MS_MAX = 120_000;

/** Runs a trial, and returns a description of each history that breaks the promise. */
export function violationsIn(trial: Trial): string[] {
  return new TrialRun(trial).violations();
}

/** Draws the commands of one key. */
class Story {
  readonly #random: Prng;
  readonly #theme: Theme;
  readonly #few: readonly Sample[];
  readonly #numbers = Array.from({ length: 93 }, (_, at) => at + 6);

  constructor(random: Prng, theme: Theme, stressed = pick(random, theme.samples)) {
    this.#random = random;
    this.#theme = theme;
    const others = [0, 1, 2].map(() => pick(random, theme.others));
    this.#few = [stressed, stressed, ...others, pick(random, theme.reads)];
  }

  start(members: readonly number[]): CommandPlan {
    const member = pick(this.#random, members);
    return pick(this.#random, this.#theme.starts).map((each) => [this.#alone(member, each)]);
  }

  /** Up to three clients send a command or two each, some of them in a pipeline. */
  crowd(members: readonly number[]): CommandPlan {
    const random = this.#random;
    const batches = (): Batch[] => {
      const samples = Array.from({ length: pick(random, [1, 1, 2]) }, () => pick(random, this.#few));
      if (samples.includes(WATCH))
        return [WATCH, pick(random, WATCHED_TRANSACTIONS)].map((one) => this.#batch([one]));
      return random.below(2) === 0 ? [this.#batch(samples)] : samples.map((one) => this.#batch([one]));
    };
    const length = pick(random, [0, 1, 2, 2, 3]);
    return [Array.from({ length }, () => ({ member: pick(random, members), batches: batches() }))];
  }

  /** Reads the key at each of `members`. */
  reads(members: readonly number[]): CommandPlan {
    return this.#theme.reads.map((read) => members.map((member) => this.#alone(member, read)));
  }

  /** One more ordered write shows the value that Paxos finds. */
  end(members: readonly number[]): CommandPlan {
    const member = pick(this.#random, members);
    return [[this.#alone(member, this.#theme.write)], ...this.reads([member])];
  }

  #alone(member: number, sample: Sample): Client {
    return { member, batches: [{ ...this.#batch([sample]), pauseUs: 0 }] };
  }

  #batch(samples: readonly Sample[]): Batch {
    const numbers = this.#numbers;
    // Reads share a number, so that the reference model finds them in its cache.
    const numberOf = ({ isWrite }: Sample): number =>
      isWrite ? (numbers.splice(this.#random.below(Math.min(4, numbers.length)), 1)[0] ?? 0) : 0;
    const calls = samples.map((sample) => ({ sample, number: numberOf(sample) }));
    return { pauseUs: this.#random.below(SPREAD_US), calls };
  }
}

function pick<T>(random: Prng, choices: readonly T[]): T {
  return choices[random.below(choices.length)] as T;
}

/** A fault, and the circumstances that it creates. */
interface Fault {
  readonly begin: () => void;
  readonly end: () => void;
  /** The members that take no clients from the beginning of the fault on. */
  readonly absent?: readonly number[];
  /** The circumstances of a region's clients while the fault begins or ends, or else while it `lasts`. */
  readonly situation: (region: number, lasts: boolean) => Partial<Situation>;
}

class TrialRun {
  readonly #trial: Trial;
  readonly #cluster: VirtualCluster;
  readonly #runner: PlanRunner;
  readonly #stories: readonly Story[];
  /** The region that the fault hits. */
  readonly #region: number;
  #histories: readonly CommandHistory[] = [];
  readonly #operations: RegionalOperation[][];
  #absent: readonly number[] = [];
  #settledUs = 0;

  constructor(trial: Trial) {
    const { seed, regions, members = 3 * regions, fault, thinning = 1, usages } = trial;
    const spares = fault === "growth" ? members - members / regions : 0;
    this.#trial = trial;
    this.#cluster = new VirtualCluster({ ...trial, members, spares });
    this.#runner = new PlanRunner(this.#cluster);
    this.#region = trial.region ?? 1 + (seed % regions);
    const random = new Prng(seed).fork("stories");
    this.#stories = [
      ...COMMAND_THEMES.flatMap((theme) =>
        theme.samples.map((each) => new Story(random, theme, each)),
      ).filter((_, at) => (at + seed) % thinning === 0),
      ...USAGE_THEMES.flatMap((theme) => Array.from({ length: usages }, () => new Story(random, theme))),
    ];
    this.#operations = this.#stories.map(() => []);
  }

  violations(): string[] {
    const { setup, policy, skewMs = 0 } = this.#trial;
    const cluster = this.#cluster;
    cluster.ask(1, ALLOW_SEVERAL_KEYS);
    if (setup !== undefined) this.#change(setup);
    this.#settle();
    const crowd = (story: Story): CommandPlan => story.crowd(this.#asked);
    this.#round((story) => story.start(this.#asked));
    this.#settle();
    this.#round(crowd);
    this.#settle();
    const fault = this.#fault();
    this.#absent = fault.absent ?? [];
    cluster.after(SPREAD_US / 2, fault.begin);
    this.#round(crowd, (region) => fault.situation(region, false));
    cluster.sim.pass(NOTICED_MS);
    this.#round(crowd, (region) => fault.situation(region, true));
    for (const member of this.#firstMembers)
      if (fault.situation(this.#regionOf(member), true).reach === "no")
        this.#flush(member, FLUSHES[0], (region) => fault.situation(region, true));
    fault.end();
    this.#round(crowd, (region) => fault.situation(region, false));
    this.#settle();
    this.#round((story) => story.reads(this.#firstMembers));
    const histories = this.#histories.map(({ key }, at) => {
      const operations = this.#operations[at] ?? [];
      const hasIsolatedWrite = operations.some(
        ({ reach, call, reply }) => reach === "no" && call.sample.isWrite && !reply.startsWith(ERROR),
      );
      const kept = (hasIsolatedWrite ? this.#firstMembers : []).flatMap((member) =>
        cluster.siblings(member, key).concat(cluster.ledger(member, key)),
      );
      return { key, kept, isLww: policy === "lww", skewMs: 2 * skewMs, operations };
    });
    this.#round((story) => story.end(this.#asked));
    this.#settle();
    this.#flush(this.#firstMembers.at(-1) ?? 1, FLUSHES[1]);
    this.#settle();
    this.#round((story) => story.reads(this.#firstMembers.slice(0, 1)).slice(0, 1));
    return histories.flatMap((history) => brokenPromises(REFERENCE, history));
  }

  #fault(): Fault {
    const { sim } = this.#cluster;
    const hit = sim.ids.filter((id) => this.#regionOf(id) === this.#region);
    const lastOfEach = sim.ids.filter((id) => sim.regionOf(id).at(-1) === id);
    const unsteady = (): Partial<Situation> => ({ reach: "maybe", isHealthy: false });
    const withoutRegion: Fault["situation"] = (region, lasts) => {
      const deciders = this.#deciders;
      const reached = deciders.filter((each) => (each === this.#region) === (region === this.#region));
      return { reach: !lasts ? "maybe" : 2 * reached.length > deciders.length ? "yes" : "no" };
    };
    const kill = (ids: readonly number[]) => (): void => {
      for (const id of ids) sim.member(id).kill();
    };
    const end = (): void => sim.healAll();
    switch (this.#trial.fault) {
      case "cut":
        return { begin: () => sim.isolate(hit), end, situation: withoutRegion };
      case "outage":
        return { begin: kill(hit), end, absent: hit, situation: withoutRegion };
      case "kills":
        return {
          begin: kill(lastOfEach),
          end,
          absent: lastOfEach,
          situation: (_, lasts) => (lasts ? {} : unsteady()),
        };
      case "lost disk": {
        const replaceDisks = (): void => {
          for (const machine of lastOfEach.map((id) => sim.member(id))) {
            machine.disk.lose();
            machine.bootEvenIfWiped();
          }
        };
        return { begin: kill(lastOfEach), end: replaceDisks, absent: lastOfEach, situation: unsteady };
      }
      case "move": {
        const weigh = (weight: number) => () => this.#request({ kind: "weigh", member: hit[0] ?? 1, weight });
        return { begin: weigh(3), end: weigh(1), situation: unsteady };
      }
      case "takeover": {
        const decide = (regions: string[] | null) => () =>
          this.#request({ kind: "decide", namespace: 1, regions });
        const situation = (): Partial<Situation> => ({ ...unsteady(), mayDecideAlone: true });
        return { begin: decide([`region-${this.#region}`]), end: decide(null), situation };
      }
      case "growth": {
        const situation = (): Partial<Situation> => ({
          ...unsteady(),
          mayDecideAlone: true,
          mayBeAlone: true,
        });
        return { begin: () => this.#grow(), end: () => this.#serveNewRegions(), situation };
      }
    }
  }

  /**
   * Adds the next spare machine and its region, as an operator would, and repeats that until none is left.
   */
  #grow(): void {
    const { sim } = this.#cluster;
    const topology = sim.latestTopology;
    for (const { id } of topology.members) {
      const machine = sim.member(id);
      if (!machine.isSpare || machine.joined !== null) continue;
      machine.joined = readTopology(topologyText(topology), (each) => infoOf(sim.options, each));
      machine.boot();
    }
    const region = `region-${topology.regions.length + 1}`;
    const spare = sim.ids.map((id) => infoOf(sim.options, id)).find(({ id }) => id > sim.lastId);
    if (topology.regions.length === this.#trial.regions) return;
    // The first request announces a region, and the one after its last member starts the copy.
    this.#request(
      topology.announced?.name === region && spare?.region === region
        ? { kind: "add", spec: spare, replaces: null }
        : { kind: "add-region", region },
    );
    this.#cluster.after(200_000, () => this.#grow());
  }

  #serveNewRegions(): void {
    const { sim } = this.#cluster;
    const isGrown = (): boolean =>
      sim.latestTopology.regions.length === this.#trial.regions && sim.isFullyUp(sim.ids);
    if (!sim.passUntil(SETTLING_MS_MAX, isGrown)) throw new Error("the cluster does not grow");
    this.#settle();
    this.#cluster.start(sim.ids.filter((id) => this.#regionOf(id) > 1));
  }

  /** Runs one plan for each key, all at the same time. */
  #round(
    planOf: (story: Story) => CommandPlan,
    faulty: (region: number) => Partial<Situation> = () => ({}),
  ): void {
    const plans = this.#stories.map(planOf);
    const earlier = this.#histories;
    const situationOf = this.#situations(faulty);
    this.#histories = this.#cluster.run((done) => this.#runner.play(plans, plans.length, done, earlier));
    for (const [at, { operations }] of this.#histories.entries())
      for (const each of operations.slice(earlier[at]?.operations.length ?? 0))
        this.#operations[at]?.push({ ...each, ...situationOf(each.member) });
  }

  /** A flush belongs to the history of every key. */
  #flush(member: number, sample: Sample, faulty: (region: number) => Partial<Situation> = () => ({})): void {
    const client = { member, batches: [{ pauseUs: 0, calls: [{ sample, number: 0 }] }] };
    const situation = this.#situations(faulty)(member);
    const [history] = this.#cluster.run<CommandHistory[]>((done) => this.#runner.play([[[client]]], 1, done));
    for (const flush of history?.operations ?? [])
      for (const operations of this.#operations) operations.push({ ...flush, ...situation });
  }

  #situations(faulty: (region: number) => Partial<Situation>): (member: number) => Situation {
    const deciders = this.#deciders.join();
    const mayBeAlone = this.#cluster.sim.latestTopology.regions.length === 1;
    const calm = { settledUs: this.#settledUs, reach: "yes", isHealthy: true, mayBeAlone } as const;
    return (member) => {
      const region = this.#regionOf(member);
      return { ...calm, region, mayDecideAlone: deciders === `${region}`, ...faulty(region) };
    };
  }

  /** Waits until all members serve, no change is in progress, and every write has been delivered. */
  #settle(): void {
    const { sim } = this.#cluster;
    const isDelivered = (id: number): boolean => {
      const { hints = [], regions = [] } = sim.member(id).process?.api?.status().maintenance ?? {};
      return (
        hints.every(({ references, copies }) => references + copies === 0) &&
        regions.every(({ keys }) => keys === 0)
      );
    };
    const isSettled = (): boolean => {
      const { memberIds, latestTopology } = sim;
      const isChanging = [...latestTopology.regions, ...latestTopology.namespaces].some(
        ({ change }) => change !== undefined,
      );
      return (
        !isChanging && sim.isSettled(memberIds) && sim.isFullyUp(memberIds) && memberIds.every(isDelivered)
      );
    };
    for (let ms = 0; ms === 0 || !isSettled(); ms += DELIVERY_MS) {
      if (ms > SETTLING_MS_MAX) throw new Error("the cluster does not settle");
      sim.pass(DELIVERY_MS);
    }
    this.#settledUs = this.#cluster.nowUs();
  }

  #request(change: TopologyRequest, ended: (code: string, text: string) => void = () => undefined): void {
    const cluster = this.#cluster;
    cluster.inProcess(1, () => cluster.sim.member(1).process?.api?.changeMembers(change, 5_000, ended));
  }

  #change(change: TopologyRequest): void {
    this.#settle();
    const outcome = this.#cluster.run<string>((done) =>
      this.#request(change, (...words) => done(words.join(" "))),
    );
    if (!outcome.startsWith("OK")) throw new Error(`the setup fails: ${outcome}`);
  }

  #regionOf(member: number): number {
    return regionOf(this.#cluster.sim.options, member);
  }

  /** The numbers of the regions that decide conditional writes. */
  get #deciders(): number[] {
    const { namespaces, regions } = this.#cluster.sim.latestTopology;
    const deciding = regions.filter(({ id }) => namespaces[0]?.decision.regions.includes(id));
    return deciding.map(({ name }) => Number(name.replace("region-", "")));
  }

  /** The members that take clients. */
  get #asked(): number[] {
    const { witnesses = [] } = this.#trial;
    return this.#cluster.servers.filter(
      (id) => !this.#absent.includes(id) && !witnesses.includes(`region-${this.#regionOf(id)}`),
    );
  }

  /** One of `#asked` in each region. */
  get #firstMembers(): number[] {
    return [...new Map(this.#asked.toReversed().map((id) => [this.#regionOf(id), id])).values()].toReversed();
  }
}
