/**
 * The stress scenario for a change of policy (design/versions.md#changing-a-policy). Keys with siblings, TTLs
 * and tombstones are written amid crashes, cuts, a lost disk and moves, while the change is requested again
 * and again. Every key must keep its exact value: afterward, after a purge, and in a restore to before and
 * after the change. In a third of the seeds, two regions are then added and the first one is destroyed. In a
 * fifth, the first region has nine members, and writes race while only some of them know of the change.
 */
import { type MemberId, Prng, type TopologyRequest } from "@kvorum/core";
import { type CoreCode, backupOf } from "../environment/core-code.ts";
import type { DiskCopy } from "../environment/disk.ts";
import { pick, pickFrom, oneIn, between } from "../environment/draws.ts";
import { delayNews } from "../faults/late-news.ts";
import { change, addRegion } from "./topology-steps.ts";
import { NAMESPACE } from "../workloads/key-bytes.ts";
import { BackupCluster } from "./backups.ts";
import { LIMITS } from "./majority-cluster.ts";
import { batchesOf, CALM_NETWORK } from "./script.ts";
import { TrackedKeys, mismatchOf } from "./tracked-keys.ts";

const KEYS = 30;
const STEPS = 24;
const SMALL = 4;
const LARGE = 9;
/** The regions of the machines that join later. */
const SPARES = [2, 2, 2, 3, 3, 3];

class Scenario {
  readonly #random: Prng;
  readonly #cluster: BackupCluster;
  readonly #keys: TrackedKeys;
  readonly #policy: "merge" | "strong";
  readonly #addsRegions: boolean;
  /** The members of the first region. */
  readonly #first: readonly MemberId[];
  readonly #problems: string[] = [];
  #hasLostDisk = false;

  constructor(seed: number, code: CoreCode) {
    const random = (this.#random = new Prng(seed).fork("storm"));
    this.#policy = seed % 2 === 0 ? "merge" : "strong";
    this.#addsRegions = seed % 3 === 0;
    this.#first = Array.from({ length: seed % 5 === 2 ? LARGE : SMALL }, (_, at) => at + 1);
    const regionNumbers = [...this.#first.map(() => 1), ...SPARES];
    const options = {
      ...batchesOf(seed),
      policy: seed % 4 < 2 ? "siblings" : "lww",
      regions: 3,
      regionNumbers,
      spares: SPARES.length,
      limits: { ...LIMITS, redialMsMax: 200, hintsMax: pick(random, [0, LIMITS.hintsMax]) },
      network: {
        ...CALM_NETWORK,
        delayUsMean: pick(random, [50, 2_000]),
        farUs: 5_000,
        dialTimeoutUs: 300_000,
      },
    } as const;
    this.#cluster = new BackupCluster(code, regionNumbers.length, options, seed);
    this.#keys = new TrackedKeys(this.#cluster.script);
  }

  run(): readonly string[] {
    const { sim, processes } = this.#cluster;
    const keys = this.#keys;
    const random = this.#random;
    processes[0]?.start();
    for (let i = 0; i < KEYS; i++) keys.create();
    for (let i = 0; i < 3; i++) this.#write(KEYS, 100);
    const checkEarlierRestore = this.#backUp();
    const copy = sim.member(4).disk.copy();
    // Tombstones from before the change then become purgeable at about the time of the change.
    if (oneIn(random, 2)) sim.pass(between(random, 1, 2 * LIMITS.recordAgeMsMax));
    const firstRequest = between(random, 2, STEPS / 2);
    for (let step = 0; step < STEPS; step++) {
      if (step === firstRequest && this.#first.length === LARGE) this.#raceWithNews();
      if (step >= firstRequest && oneIn(random, 2)) this.#requestChange();
      this.#write(3, between(random, 1, pick(random, [3, 100, 600])));
      this.#injectFault(copy);
    }
    this.#settle();
    change(this.#cluster.script, 1, { kind: "policy", namespace: NAMESPACE, policy: this.#policy });
    this.#problems.push(...keys.check(this.#anyone()));
    this.#write(KEYS / 3, oneIn(random, 2) ? 100 : 3 * LIMITS.recordAgeMsMax);
    this.#problems.push(...keys.check(this.#anyone()), ...checkEarlierRestore(), ...this.#backUp()());
    processes[0]?.kill();
    if (this.#addsRegions) this.#outliveFirstRegion();
    return [...this.#problems, ...sim.members.flatMap(({ fatals }) => fatals)];
  }

  #write(count: number, thenMs: number): void {
    for (let i = 0; i < count; i++) this.#keys.poke(this.#anyone(), this.#random);
    this.#cluster.sim.pass(thenMs);
  }

  /**
   * Requests the change, and lets increments race with plain writes at the members that have heard neither of
   * it nor of its pause.
   */
  #raceWithNews(): void {
    const { sim } = this.#cluster;
    const random = this.#random;
    this.#settle();
    const keys = Array.from({ length: 2 * KEYS }, () => this.#keys.create());
    // A proposer that has written a key before takes a shorter path than one that has not.
    for (const key of keys) if (!oneIn(random, 4)) this.#keys.start(this.#anyone(), key, "add");
    sim.pass(300);
    const { replicas } = pickFrom(random, sim.latestTopology.preferenceLists);
    const late = [...new Set([...replicas.slice(1), this.#anyone()])];
    const informed = this.#first.filter((id) => !late.includes(id));
    const requester = pickFrom(random, informed);
    delayNews(sim, late, between(random, 450, 900), [requester]);
    this.#requestChange(requester);
    const hasChanged = (id: MemberId): boolean =>
      sim.member(id).process?.api?.topology.namespaces[0]?.policy === this.#policy;
    for (let ms = 0; ms < 1_000 && !informed.every(hasChanged); ms++) sim.pass(1);
    for (const key of keys.filter(({ states }) => states.length === 1)) {
      this.#keys.race(key, [
        { member: this.#anyone(), command: "add" },
        { member: pickFrom(random, late), command: oneIn(random, 4) ? "delete" : "set" },
      ]);
      sim.pass(0.2);
    }
  }

  #requestChange(at = this.#anyone()): void {
    this.#request({ kind: "policy", namespace: NAMESPACE, policy: this.#policy }, at);
  }

  #request(request: TopologyRequest, at = this.#anyone()): void {
    const { process } = this.#cluster.sim.member(at);
    if (process?.admits({ onDue: () => undefined }, 0) === true)
      process.api?.changeMembers(request, 2_000, () => undefined);
  }

  #injectFault(copy: DiskCopy): void {
    const { sim } = this.#cluster;
    const random = this.#random;
    const member = sim.member(this.#anyone());
    const what = random.below(14);
    if (what === 0) member.kill();
    else if (what === 1) member.powerCut();
    else if (what === 2) member.pause();
    else if (what === 3) sim.isolate([member.id]);
    else if (what === 4) sim.network.cut(member.id, this.#anyone());
    else if (what === 5) this.#request({ kind: "weigh", member: member.id, weight: between(random, 1, 3) });
    else if (what === 6 && !this.#hasLostDisk) {
      this.#hasLostDisk = true;
      sim.member(4).restore(oneIn(random, 2) ? copy : null);
      sim.member(4).boot();
    } else if (what === 7 && this.#first.length === LARGE)
      delayNews(sim, [member.id, this.#anyone(), this.#anyone()], between(random, 100, 1_000));
    else if (what > 8) sim.healAll();
  }

  #settle(): void {
    const { sim } = this.#cluster;
    sim.healAll();
    const isSettled = (): boolean =>
      sim.isFullyUp(sim.memberIds) &&
      sim.isSettled(sim.memberIds) &&
      sim.latestTopology.regions.every((region) => region.change === undefined);
    sim.pass(LIMITS.timeoutMsMax);
    if (!sim.passUntil(120_000, isSettled)) throw new Error("the cluster does not settle");
  }

  /** Waits for the backup, and returns a function that checks a restore to this moment. */
  #backUp(): () => string[] {
    const cluster = this.#cluster;
    if (!cluster.catchUp()) throw new Error("the backup does not complete");
    const atMs = cluster.restored().periods.at(-1)?.toMs ?? 0;
    const expected = structuredClone(this.#keys.all);
    cluster.sim.pass(300);
    return () => {
      const records = cluster.restored().recordsAt([atMs]);
      return expected.flatMap((key) => {
        const values = backupOf(cluster.code).liveValues(
          records.get(key.name)?.[0] ?? null,
          this.#policy,
          atMs,
        );
        return mismatchOf(key, values.at(-1) ?? null, "the restore");
      });
    };
  }

  /**
   * Under `merge`, both new regions increment each key without knowing of the other, often as its first
   * writes since the change.
   */
  #outliveFirstRegion(): void {
    const { sim, script } = this.#cluster;
    const keys = this.#keys;
    const second = this.#first.length + 1;
    const third = second + 3;
    for (const id of [second, third]) {
      addRegion(script, this.#cluster.regionOf(id), [id, id + 1, id + 2]);
      this.#settle();
    }
    for (const id of this.#first) sim.member(id).loseDisk();
    if (this.#policy === "merge") sim.isolate(sim.regionOf(second));
    sim.pass(2_000);
    for (const key of keys.certain) for (const member of [second, third]) keys.run(member, key, "add");
    sim.healLinks(sim.ids);
    if (this.#policy === "merge") sim.pass(3 * LIMITS.regionRepairIntervalMs);
    this.#problems.push(...keys.check(second), ...keys.check(third));
  }

  #anyone(): MemberId {
    return pickFrom(this.#random, this.#first);
  }
}

/** Runs the scenario for one seed and returns a description of each problem found. */
export function policyScenario(seed: number, code: CoreCode): readonly string[] {
  return new Scenario(seed, code).run();
}
