/**
 * The stress scenario for decisions by a majority of regions (design/regions.md#majority-of-regions,
 * design/topology.md#voting). In each round, one region loses data amid crashes, cuts, wrong clocks,
 * takeovers and moves, often while a region is added or removed. The operator then follows the advice, and
 * the cluster must continue without any one region, or any two members of a large one. Some seeds end with
 * the loss of a region amid a takeover. No loss of an acknowledged write is ever excused.
 */
import { type MemberId, Prng, type TopologyRequest, fromAll, regionNames } from "@kvorum/core";
import { watchEpochs } from "../checkers/epochs.ts";
import { delayNews } from "../faults/late-news.ts";
import { seconds } from "../history/history.ts";
import { NAMESPACE } from "../workloads/key-bytes.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { DiskCopy } from "../environment/disk.ts";
import { between, oneIn, pick, pickFrom, shuffled } from "../environment/draws.ts";
import { infoOf } from "../environment/topology.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { LIMITS, drawCluster } from "./majority-cluster.ts";
import { followAdvice, join } from "./operator.ts";
import { StrongKeys, TIMEOUT_MS } from "./strong-keys.ts";

const STEPS = 16;
/** Requests must succeed again this long after members have fallen silent. */
const RESUMES_MS = 2_000;

class Scenario {
  readonly #random: Prng;
  readonly #sim: SimCluster;
  readonly #keys: StrongKeys;
  readonly #regionNumbers: number[];
  readonly #copies = new Map<MemberId, DiskCopy>();
  /** The actions that the scenario has performed, for the failure report. */
  readonly #story: string[] = [];
  /**
   * The region that loses data in this round. It never decides alone, because acknowledged writes could then
   * be lost by design.
   */
  #victim = "";
  /** Members that are to be abandoned. Those that still run are isolated from all others. */
  #doomed: readonly MemberId[] = [];
  /**
   * Whether the operator never chooses deciding regions, so that they have to follow all changes by
   * themselves.
   */
  readonly #isAutomatic: boolean;

  constructor(seed: number, code: CoreCode) {
    const random = new Prng(seed).fork("storm");
    const { script, regionNumbers } = drawCluster(seed, code, random);
    this.#random = random;
    this.#isAutomatic = seed % 3 === 0;
    this.#regionNumbers = regionNumbers;
    this.#sim = script.sim;
    this.#keys = new StrongKeys(script, random.fork("clients"));
  }

  run(): readonly string[] {
    const sim = this.#sim;
    const forks = watchEpochs(sim);
    const problems: string[] = [];
    try {
      sim.boot();
      this.#await("the cluster forms", () => sim.isFullyUp(sim.memberIds));
      this.#decideByAll();
      this.#withoutTwoMembers();
      this.#round();
      if (oneIn(this.#random, 4)) {
        this.#withoutRegion(false);
        this.#awaitPurge();
        this.#keys.allowKeptCopies();
        this.#round();
      }
      if (this.#regions.length < 3) this.#demand(this.#keys.readAll(sim.memberIds));
      else if (!this.#isAutomatic && oneIn(this.#random, 2)) this.#loseRegionInTakeover();
      else this.#withoutRegion(oneIn(this.#random, 2));
    } catch (error) {
      problems.push(error instanceof Error ? (error.stack ?? error.message) : String(error));
    }
    const stops = sim.members.flatMap(({ fatals }) => fatals.filter((code) => code !== "removed"));
    problems.push(...forks, ...stops, ...this.#keys.judge());
    return problems.length === 0 ? [] : [...problems, this.#story.join("; ")];
  }

  /** Runs the faults of one round, and lets the cluster recover. */
  #round(): void {
    const sim = this.#sim;
    const random = this.#random;
    const regionChange = this.#planRound();
    const lossStep = between(random, 3, STEPS - 5);
    const changeStep = lossStep + between(random, -3, 2);
    const stopClients = this.#keys.startClients();
    const attempts: { outcome: string }[] = [];
    for (let step = 0; step < STEPS; step++) {
      for (const id of sim.memberIds)
        if (!this.#copies.has(id) || oneIn(random, 2 * STEPS))
          this.#copies.set(id, sim.member(id).disk.copy());
      this.#keys.poke();
      if (step === changeStep || (step > changeStep && oneIn(random, 4)))
        attempts.push(this.#request(regionChange ?? this.#otherList()));
      sim.pass(between(random, 1, pick(random, [30, 300, 1_500])));
      if (step === lossStep) this.#loseData();
      this.#injectFault();
      if (this.#doomed.length > 0 && oneIn(random, 3))
        this.#request({ kind: "abandon", members: this.#doomed });
    }
    this.#endFaults();
    sim.pass(RESUMES_MS);
    stopClients();
    this.#settle();
    // A removal with an unknown outcome may take effect with the next vote, so the operator repeats it, as
    // the error advises.
    if (
      regionChange?.kind === "remove-region" &&
      attempts.some(({ outcome }) => /^(UNKNOWN|TIMEOUT|$)/.test(outcome))
    ) {
      const repeated = this.#request(regionChange);
      this.#await("the repeated removal is answered", () => repeated.outcome !== "");
      this.#settle();
    }
    // Finish adding any region that was announced.
    if (regionChange?.kind === "add-region" && !this.#regions.includes(regionChange.region)) {
      this.#change(regionChange);
      this.#settle();
    }
    this.#decideByAll();
  }

  /**
   * Waits for the first tombstone to be purged, so that others are purged amid the next faults, and disk
   * copies are outdated.
   */
  #awaitPurge(): void {
    const sim = this.#sim;
    this.#endFaults();
    this.#await("all members are back", () => sim.isFullyUp(sim.memberIds) && sim.isSettled(sim.memberIds));
    this.#demand(this.#keys.createAndDelete(sim.memberIds.slice(0, 3)));
    this.#await("a tombstone is purged", () =>
      sim.members.some(({ process }) => (process?.api?.status().tombstoneGc.purged ?? 0) > 0),
    );
  }

  /**
   * Chooses the victim, and prepares the addition or removal of a region. Returns the request that begins it,
   * if there is one.
   */
  #planRound(): TopologyRequest | null {
    const sim = this.#sim;
    const random = this.#random;
    let staying = this.#regions;
    let request: TopologyRequest | null = null;
    if (staying.length < 3 && (staying.length === 1 || !oneIn(random, 4))) {
      const number = 1 + Math.max(...this.#regionNumbers.slice(0, sim.lastId));
      request = { kind: "add-region", region: `region-${number}` };
      this.#change(request);
      this.#placeSpares(request.region);
      for (let i = 0; i < sim.options.replicas; i++) {
        const { length } = sim.memberIds;
        join(sim, sim.member(pickFrom(random, sim.memberIds)));
        this.#await("a member joins", () => sim.memberIds.length > length && sim.isFullyUp(sim.memberIds));
      }
    } else if (staying.length >= 3 && oneIn(random, 4)) {
      const region = pickFrom(random, staying);
      staying = staying.filter((name) => name !== region);
      request = { kind: "remove-region", region };
      this.#decideByAll(staying);
    }
    const victims = staying.length >= 3 ? staying : staying.slice(1);
    this.#victim = victims.length === 0 ? "" : pickFrom(random, victims);
    return request;
  }

  #injectFault(): void {
    const sim = this.#sim;
    const random = this.#random;
    const member = sim.member(pickFrom(random, sim.memberIds));
    const here = sim.regionOf(member.id);
    const there = sim.regionOf(pickFrom(random, sim.memberIds));
    const faults = {
      kill: () => member.kill(),
      "power cut": () => member.powerCut(),
      pause: () => member.pause(),
      "isolate the region of": () => sim.isolate(here),
      "heal all but the region of": () => {
        this.#endFaults();
        sim.isolate(here);
      },
      "split the regions in half at": () => {
        this.#endFaults();
        const others = shuffled(random, this.#regions)
          .map((name) => this.#membersOf(name))
          .filter((ids) => !ids.includes(member.id));
        const half = [here, ...others].slice(0, Math.ceil(this.#regions.length / 2)).flat();
        sim.isolate(half);
        sim.pass(RESUMES_MS);
        for (const isInHalf of [true, false])
          this.#request(
            this.#otherWeight(),
            sim.memberIds.filter((id) => half.includes(id) === isInHalf),
          );
      },
      "cut one way from the region of": () => {
        for (const a of here) for (const b of there) if (!here.includes(b)) sim.network.cut(a, b);
      },
      "delay new topologies to the region of": () => delayNews(sim, here, between(random, 100, RESUMES_MS)),
      "set the clock wrong at": () => this.#stepClocks([member.id]),
      "set all clocks wrong in the region of": () => this.#stepClocks(here),
    };
    const what = random.below(12);
    if (what < 3) this.#endFaults();
    else if (what === 3) this.#request(this.#otherList());
    else if (what === 4) this.#request(this.#otherWeight());
    else if (what === 5) this.#contestEpoch();
    else {
      const [name, injectFault] = pickFrom(random, Object.entries(faults));
      this.#note(`${name} ${member.id}`);
      injectFault();
    }
  }

  /** Steps the clocks of these members of one region, unless a clock is wrong already. */
  #stepClocks(ids: readonly MemberId[]): void {
    const sim = this.#sim;
    if (sim.members.some(({ clock }) => Math.abs(clock.offsetMs) >= 1_000)) return;
    const offsetMs = pick(this.#random, [-3_600_000, -3_000, 3_000, 3_600_000]);
    const region = sim.regionOf(ids[0] ?? 0);
    const isUnaware = (id: MemberId): boolean =>
      sim
        .member(id)
        .process?.api?.status()
        .peers.some((peer) => !region.includes(peer.id) && peer.roundTripMs > 0) !== true;
    // A region that has not met another since its start trusts its clocks, and would be rejected for two
    // hours (docs/runbooks/clock-skew.md).
    if (offsetMs > LIMITS.maxClockDriftMs && ids.length === region.length && ids.some(isUnaware)) return;
    // The only region has nothing to compare its clocks with, so its locks would expire early by design.
    if (offsetMs > 0 && ids.length === sim.memberIds.length) return;
    for (const id of ids) sim.member(id).stepClock(offsetMs);
  }

  /**
   * Requests a change, and returns the first member that uses the next topology, before another region can
   * learn of that.
   */
  #beginEpoch(viaMembers: readonly MemberId[], request?: TopologyRequest): MemberId | undefined {
    const sim = this.#sim;
    const { epoch } = sim.latestTopology;
    this.#request(request ?? (oneIn(this.#random, 2) ? this.#otherList() : this.#otherWeight()), viaMembers);
    for (let ms = 0; ms < 400 && sim.latestTopology.epoch === epoch; ms++) sim.pass(1);
    return sim.members.find(({ process }) => (process?.api?.topology.epoch ?? 0) > epoch)?.id;
  }

  /** Isolates the only region that knows a chosen topology, and asks the others for a different one. */
  #contestEpoch(): void {
    const sim = this.#sim;
    this.#endFaults();
    const first = this.#beginEpoch(sim.regionOf(sim.memberIds[0] ?? 1));
    if (first === undefined) return;
    this.#cutOff(infoOf(sim.options, first).region);
    for (let i = 0; i < 2; i++) this.#request(this.#otherWeight());
    sim.pass(300);
  }

  #otherWeight(): TopologyRequest {
    const { id, weight } = pickFrom(this.#random, this.#sim.latestTopology.members);
    return { kind: "weigh", member: id, weight: weight === 1 ? 2 : 1 };
  }

  /**
   * Takes the data of some or all members of the victim. Often the region has just decided writes that
   * another one has missed.
   */
  #loseData(): void {
    const sim = this.#sim;
    const random = this.#random;
    const all = shuffled(this.#random, this.#membersOf(this.#victim));
    const ids = all.slice(0, pick(random, [1, 2, 2, all.length, all.length]));
    const others = this.#regions.filter((name) => name !== this.#victim);
    const [behind = "", informed = ""] = oneIn(random, 3) ? [] : shuffled(this.#random, others);
    if (informed !== "") {
      this.#endFaults();
      this.#cutOff(behind);
      for (const isSystem of [false, true]) this.#keys.create(this.#membersOf(informed), isSystem);
      if (oneIn(random, 2)) this.#beginEpoch(this.#membersOf(informed));
    }
    const how = pick(random, ["wipe", "wipe", "restore", "destroy", "destroy", "permanently isolate"]);
    this.#note(`${how} ${ids.join()}`);
    if (how === "destroy" || how === "permanently isolate") this.#doomed = ids;
    sim.isolate(this.#doomed);
    for (const member of ids.map((id) => sim.member(id))) {
      if (how === "destroy") member.loseDisk();
      if (this.#doomed.length > 0) continue;
      member.restore(how === "wipe" ? null : (this.#copies.get(member.id) ?? null));
      // A process that starts with a clock far ahead is refused by the others even after the correction
      // (docs/runbooks/clock-skew.md).
      if (member.clock.offsetMs > LIMITS.maxClockDriftMs)
        for (const id of sim.regionOf(member.id)) sim.member(id).stepClock(0);
      member.boot();
    }
    if (informed === "") return;
    // The two regions that lack those writes now get the time to form a quorum, which they must not do.
    if (this.#doomed.length > 0) sim.pass(1_000);
    this.#endFaults();
    if (this.#doomed.length > 0) {
      sim.pass(200);
      this.#beginEpoch(this.#membersOf(informed), { kind: "abandon", members: ids });
      sim.pass(50);
    }
    this.#cutOff(informed);
    sim.pass(TIMEOUT_MS);
    this.#request(this.#otherWeight(), this.#membersOf(behind));
    if (this.#regions.includes(behind)) this.#keys.readAll(this.#membersOf(behind));
  }

  #otherList(): TopologyRequest {
    if (this.#isAutomatic) return this.#otherWeight();
    const names = shuffled(this.#random, this.#regions);
    const regions =
      names.length < 3 || oneIn(this.#random, 3)
        ? names.filter((name) => name !== this.#victim).slice(0, 1)
        : names.slice(0, between(this.#random, 3, names.length));
    return { kind: "decide", namespace: NAMESPACE, regions };
  }

  #endFaults(): void {
    const sim = this.#sim;
    this.#note("heal");
    sim.heal(sim.ids.filter((id) => !this.#doomed.includes(id) && sim.member(id).fatals.length === 0));
  }

  /** Ends all faults, and follows the advice until all data is where it belongs. */
  #settle(): void {
    const sim = this.#sim;
    for (const id of this.#doomed) sim.member(id).loseDisk();
    this.#doomed = [];
    if (this.#victim !== "") this.#placeSpares(this.#victim);
    this.#endFaults();
    this.#demand(followAdvice(sim, oneIn(this.#random, 2)));
  }

  /** Makes a majority of these regions decide, or the first of two. */
  #decideByAll(names = this.#regions): void {
    const sim = this.#sim;
    const regions = names.length < 3 ? names.slice(0, 1) : shuffled(this.#random, names);
    if (this.#regions.length === 1) return;
    if (!this.#isAutomatic) this.#change({ kind: "decide", namespace: NAMESPACE, regions });
    this.#await("the takeover ends", () => sim.isSettled(sim.memberIds));
  }

  /** Checks that three or more regions continue without one of them, and without an operator. */
  #withoutRegion(isDestroyed: boolean): void {
    if (this.#regions.length < 3) return;
    const region = pickFrom(this.#random, this.#regions);
    const sim = this.#sim;
    const absent = this.#membersOf(region);
    const others = sim.memberIds.filter((id) => !absent.includes(id));
    if (isDestroyed) for (const id of absent) sim.member(id).loseDisk();
    this.#cutOff(region);
    for (const isSystem of [false, true])
      this.#demand(this.#keys.create(shuffled(this.#random, others).slice(0, 3), isSystem));
    this.#demand(this.#keys.readAll(others));
    for (const isPaused of [true, false]) this.#change({ kind: "pause", isPaused }, others);
  }

  /**
   * Destroys a region while a majority takes over from it, and declares it lost. The writes that joint
   * quorums have acknowledged meanwhile must survive, although one of the remaining regions has missed them.
   */
  #loseRegionInTakeover(): void {
    const sim = this.#sim;
    const random = this.#random;
    const [lost = "", behind = "", informed = ""] = shuffled(random, this.#regions);
    const absent = this.#membersOf(lost);
    const others = sim.memberIds.filter((id) => !absent.includes(id));
    this.#decideByAll([lost]);
    this.#cutOff(behind);
    this.#beginEpoch(absent, {
      kind: "decide",
      namespace: NAMESPACE,
      regions: shuffled(random, this.#regions),
    });
    // Until it hears of the takeover, the region decides alone, and its latest writes are lost with it by
    // design.
    const { since } = sim.latestTopology.namespaces[0]?.decision ?? { since: 0 };
    sim.passUntil(RESUMES_MS, () =>
      absent.every((id) => (sim.member(id).process?.api?.topology.epoch ?? 0) >= since),
    );
    this.#keys.create([...absent, ...this.#membersOf(informed)], false);
    this.#note(`destroy ${lost}`);
    for (const id of absent) sim.member(id).loseDisk();
    sim.pass(RESUMES_MS);
    sim.heal(others);
    this.#await("the other regions are connected", () => sim.isFullyUp(others));
    this.#change({ kind: "abandon", members: absent }, others);
    this.#keys.readAll(others);
    this.#await("the takeover ends", () => sim.isSettled(others));
    this.#demand(this.#keys.readAll(others));
  }

  /**
   * Checks that a region of five that votes alone can abandon one member while another is down, and repairs
   * what does not need that one.
   */
  #withoutTwoMembers(): void {
    const sim = this.#sim;
    const [region = ""] = this.#regions;
    const [down = 0, lost = 0, ...others] = shuffled(this.#random, this.#membersOf(region));
    if (others.length < 3) return;
    this.#note(`kill ${down} and destroy ${lost}`);
    sim.member(down).kill();
    sim.member(lost).loseDisk();
    sim.pass(RESUMES_MS);
    this.#change({ kind: "remove", member: lost, state: "lost" }, others);
    this.#await("repairs end", () =>
      fromAll(sim.latestTopology).every(({ preferenceLists }) =>
        preferenceLists.every(({ replicas }) => !replicas.includes(lost) || replicas.includes(down)),
      ),
    );
    this.#victim = region;
    this.#settle();
  }

  #cutOff(region: string): void {
    this.#note(`isolate ${region}`);
    this.#sim.isolate(this.#membersOf(region));
    this.#sim.pass(RESUMES_MS);
  }

  /** Asks one of the `viaMembers` for a change. The result gets the outcome when there is one. */
  #request(request: TopologyRequest, viaMembers = this.#sim.memberIds): { outcome: string } {
    const result = { outcome: "" };
    if (viaMembers.length === 0) return result;
    const { id, process } = this.#sim.member(pickFrom(this.#random, viaMembers));
    if (process?.admits({ onDue: () => undefined }, 0) !== true) return result;
    const at = this.#note(`${Object.values(request).join(" ")} at ${id}`);
    process.api?.changeMembers(request, TIMEOUT_MS, (code, text) => {
      result.outcome = `${code} ${text}`.trim();
      this.#story[at] += ` (${code})`;
    });
    return result;
  }

  /** Makes a change that must succeed at the first attempt. */
  #change(request: TopologyRequest, viaMembers = this.#sim.memberIds): void {
    const result = this.#request(request, viaMembers);
    this.#await(`${request.kind} is answered`, () => result.outcome !== "");
    if (result.outcome !== "OK") this.#demand([`${request.kind} ends in ${result.outcome}`]);
  }

  #await(what: string, isMet: () => boolean): void {
    for (let ms = 0; !isMet(); ms += 200) {
      if (ms >= 60_000) throw new Error(`timed out after a minute waiting until ${what}`);
      this.#sim.pass(200);
    }
  }

  #demand(problems: readonly string[]): void {
    if (problems.length > 0) throw new Error(problems.slice(0, 3).join("; "));
  }

  #note(text: string): number {
    return this.#story.push(`${seconds(this.#sim.scheduler.nowUs)} ${text}`) - 1;
  }

  #placeSpares(region: string): void {
    this.#regionNumbers.fill(Number(region.slice("region-".length)), this.#sim.lastId);
  }

  get #regions(): readonly string[] {
    return regionNames(this.#sim.latestTopology);
  }

  #membersOf(region: string): MemberId[] {
    return this.#sim.memberIds.filter((id) => infoOf(this.#sim.options, id).region === region);
  }
}

/** Runs the scenario for one seed and returns a description of each problem found. */
export function majorityScenario(seed: number, code: CoreCode): readonly string[] {
  return new Scenario(seed, code).run();
}
