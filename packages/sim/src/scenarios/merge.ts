/**
 * The stress scenario for the policy `merge`. Clients in three regions change counters, hashes, sets,
 * sessions, rate limiters and carts. In each round, regions are isolated, and the members of one region
 * crash, get wrong clocks and move partitions. Then that region suffers one of the `EVENTS`, while the
 * clients continue. Requests in the other regions must not fail, and after each round all must converge.
 * Before the rounds comes an outage of two members, in which their region loses its majority.
 */
import { ALL, EACH_QUORUM, type MemberId, Prng, QUORUM, regionNames } from "@kvorum/core";
import type { MergeCommandName } from "../history/merge-history.ts";
import { NAMESPACE } from "../workloads/key-bytes.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { DiskCopy } from "../environment/disk.ts";
import { between, pickFrom } from "../environment/draws.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import type { CartView } from "./merge-carts.ts";
import { MERGE_LIMITS, MergeSteps, SKEW_MS } from "./merge-steps.ts";
import { batchesOf } from "./script.ts";

/** The commands for each kind of key. */
const MIXES: Readonly<Record<string, readonly MergeCommandName[]>> = {
  counter: ["INCR"],
  quota: ["SETNX", "INCR", "INCR", "INCR", "SET", "DEL"],
  profile: ["HSET", "HSET", "HINCR", "HINCR", "HDEL", "IDLE"],
  cart: ["SADD", "SADD", "SREM", "SREM"],
  login: ["HSET", "HSET", "DEL"],
  session: ["HSET", "HSET", "HDEL", "HINCR", "EXPIRE", "EXPIRE", "DEL"],
  limiter: ["LIMIT"],
  anything: ["SET", "SETNX", "INCR", "HSET", "HINCR", "HDEL", "SADD", "SREM", "DEL", "EXPIRE"],
};
const KEYS_PER_MIX = 2;
/** The clients that write with a context, by their key. */
const CART_CLIENTS = ["basket-0", "basket-0", "basket-0", "basket-1"];
const FAULTS_PER_ROUND = 10;

/**
 * The cluster shapes, as members and replicas in each region. Partitions can move if there are more members
 * than replicas.
 */
const SHAPES = [
  [3, 3],
  [3, 2],
  [3, 3],
  [2, 1],
  [4, 3],
] as const;

/**
 * The first round has one of these. The other has a restore, a rollback or an absence, because there are
 * spare machines for one region only.
 */
const EVENTS = ["restore", "absence", "removal", "restore", "loss", "departure"] as const;
type Event = (typeof EVENTS)[number] | "rollback";

export class MergeScenario {
  readonly merges: MergeSteps;
  readonly #sim: SimCluster;
  readonly #random: Prng;
  readonly #firstEvent: Event;
  readonly #copies = new Map<MemberId, DiskCopy>();
  /** The members of the region that this round's faults target. */
  #victims: readonly MemberId[];
  /** The members to which clients send requests. */
  #open: readonly MemberId[] = [];

  constructor(seed: number, code: CoreCode) {
    const random = new Prng(seed);
    const [size, replicas] = SHAPES[seed % SHAPES.length] ?? SHAPES[0];
    const victim = between(random, 1, 3);
    const names = [1, 2, 3, pickFrom(random, [victim, victim, 4])].map((number) => `region-${number}`);
    const machines = names.flatMap(() => {
      const clockOffsetMs = random.below(SKEW_MS);
      return Array.from({ length: size }, () => ({ clockOffsetMs, clockDriftPpm: 0 }));
    });
    const shape = { regions: 4, regionNames: names, spares: size, replicas, machines };
    this.merges = new MergeSteps(code, 4 * size, { ...shape, ...batchesOf(random.below(3)) });
    this.#sim = this.merges.sim;
    this.#random = random;
    this.#firstEvent = EVENTS[seed % EVENTS.length] ?? "restore";
    this.#victims = this.#sim.regionOf(victim * size);
  }

  /** Runs the scenario and returns a description of each problem found. */
  run(): readonly string[] {
    const sim = this.#sim;
    const random = this.#random;
    for (const [name, mix] of Object.entries(MIXES))
      for (let i = 0; i < KEYS_PER_MIX; i++) this.#runClient(`${name}-${i}`, [...mix, ...mix, "GET"]);
    for (const key of CART_CLIENTS) this.#runCartClient(key, { view: null });
    this.#outage();
    this.#round(this.#firstEvent);
    this.#victims = sim.regionOf(pickFrom(random, sim.memberIds));
    this.#round(pickFrom(random, ["restore", "rollback", "absence"] as const));
    this.merges.purgeAll();
    return this.merges.judge();
  }

  /**
   * Sends bursts of commands. Some pauses last about as long as it takes to purge a key, so that writes meet
   * each step of that.
   */
  #runClient(key: string, mix: readonly MergeCommandName[]): void {
    const random = this.#random;
    const name = pickFrom(random, mix);
    const field = /^(H|SADD|SREM)/.test(name) ? pickFrom(random, ["f", "g", "h"]) : "";
    const expires = name === "LIMIT" || (mix.includes("EXPIRE") && random.below(4) > 0);
    const ttlMs = expires ? between(random, 200, pickFrom(random, [3_000, 15_000])) : 0;
    const w = random.below(5) === 0 ? pickFrom(random, [ALL, EACH_QUORUM]) : QUORUM;
    if (this.#open.length > 0) this.merges.send(pickFrom(random, this.#open), key, { name, field, ttlMs, w });
    const { recordAgeMsMax } = MERGE_LIMITS;
    const pauseMs =
      random.below(10) === 0
        ? between(random, recordAgeMsMax, 4 * recordAgeMsMax)
        : random.below(pickFrom(random, [3, 50, 1_000, 3_000]));
    this.#sim.scheduler.after(1_000 * pauseMs, { onDue: () => this.#runClient(key, mix) }, 0);
  }

  /**
   * Reads and writes through any member, so that a context is often stale, or comes from a region whose
   * writes have not arrived. Some writes continue with the context of a receipt.
   */
  #runCartClient(key: string, client: { view: CartView | null }): void {
    const random = this.#random;
    const { carts } = this.merges;
    const { view } = client;
    const keep = (next: CartView): void => void (client.view = next);
    if (this.#open.length > 0) {
      const member = pickFrom(random, this.#open);
      const w = random.below(8) === 0 ? EACH_QUORUM : QUORUM;
      client.view = null;
      if (view === null) carts.read(member, key, keep);
      else
        carts.write(
          member,
          view,
          random.below(6) === 0 ? "delete" : "put",
          random.below(3) === 0 ? keep : undefined,
          w,
        );
    }
    const pauseMs = random.below(pickFrom(random, [50, 1_000, 5_000]));
    this.#sim.scheduler.after(1_000 * pauseMs, { onDue: () => this.#runCartClient(key, client) }, 0);
  }

  /** Two members of one region fail, while the clients of the others continue. */
  #outage(): void {
    const merges = this.merges;
    const sim = this.#sim;
    const random = this.#random;
    const first = pickFrom(random, this.#victims);
    const second = pickFrom(
      random,
      this.#victims.filter((id) => id !== first),
    );
    const down = this.#victims.length > 2 ? [first, second] : [first];
    const survivors = this.#victims.filter((id) => !down.includes(id));
    this.#open = [...survivors, ...survivors, ...sim.memberIds.filter((id) => !down.includes(id))];
    merges.impaired.add(merges.regionOf(first));
    sim.pass(random.below(2_000));
    for (const id of down) {
      merges.send(pickFrom(random, survivors), "counter-0", { name: "INCR", field: "", ttlMs: 0 });
      sim.pass(random.below(12) / 4);
      const how = pickFrom(random, ["kill", "powerCut", "pause", "isolate", "fill"] as const);
      if (how === "isolate") sim.isolate([id]);
      else if (how === "fill") sim.member(id).isAtReserve = true;
      else sim.member(id)[how]();
    }
    merges.restarts += down.length;
    sim.pass(between(random, 6_500, 9_500));
    for (const id of down) sim.member(id).resume();
    for (const id of down) sim.member(id).isAtReserve = false;
    this.#endFaults();
  }

  #round(event: Event): void {
    const merges = this.merges;
    const sim = this.#sim;
    const random = this.#random;
    this.#open = sim.memberIds;
    merges.impaired.add(merges.regionOf(pickFrom(random, this.#victims)));
    for (let i = 0; i < FAULTS_PER_ROUND; i++) {
      for (const id of this.#victims)
        if (!this.#copies.has(id) || random.below(2 * FAULTS_PER_ROUND) === 0)
          this.#copies.set(...merges.restores.copy(id));
      // A fault-free period, in which keys that the disk copies still contain are purged.
      if (i === 2 && random.below(3) === 0) this.#calm();
      this.#injectFault();
      sim.pass(random.below(pickFrom(random, [100, 3_000])));
    }
    if (event === "restore") this.#restore();
    else if (event === "rollback") this.#rollBack();
    else if (event === "absence") this.#keepDown();
    else this.#changeRegions(event);
    this.#endFaults();
    sim.pass(random.below(3_000));
    this.#open = [];
    merges.restores.settle();
    merges.converge();
  }

  #injectFault(): void {
    const merges = this.merges;
    const sim = this.#sim;
    const random = this.#random;
    const victim = sim.member(pickFrom(random, this.#victims));
    const anyone = pickFrom(random, sim.memberIds);
    const what = random.below(13);
    if (what < 3) merges.isolate(anyone);
    else if (what === 3 && anyone !== victim.id) sim.network.cut(victim.id, anyone);
    else if (what === 4 || what === 5) {
      // Crashes come in the middle of a write, to leave proposals unfinished.
      merges.send(pickFrom(random, this.#victims), "counter-0", { name: "INCR", field: "", ttlMs: 0 });
      sim.pass(random.below(12) / 4);
      if (what === 4) victim.kill();
      else victim.powerCut();
      merges.restarts++;
    } else if (what === 6) victim.disk.slowness = between(random, 1, 200);
    else if (what === 7) victim.stepClock(random.below(SKEW_MS));
    else if (what === 8) {
      const spec = { kind: "weigh", member: victim.id, weight: between(random, 1, 4) } as const;
      sim.member(anyone).process?.api?.changeMembers(spec, 3_000, () => undefined);
    } else if (what === 9) {
      // A region that starts while isolated has no readings of other clocks, so it expires values by its own
      // clock.
      merges.isolate(victim.id);
      merges.restarts += this.#victims.length;
      for (const id of this.#victims) sim.member(id).kill();
      for (const id of this.#victims) sim.member(id).boot();
    } else this.#endFaults();
  }

  #endFaults(): void {
    this.merges.reconnect();
    for (const id of this.#sim.memberIds) {
      this.#sim.member(id).disk.heal();
      this.#sim.member(id).boot();
    }
  }

  #calm(): void {
    this.#endFaults();
    this.#sim.pass(3 * MERGE_LIMITS.recordAgeMsMax);
  }

  /** Keeps a member down, or its region isolated, for so long that expired values are freed. */
  #keepDown(): void {
    const victim = pickFrom(this.#random, this.#victims);
    if (this.#random.below(2) === 0) this.#sim.member(victim).kill();
    else this.merges.isolate(victim);
    this.#sim.pass(3 * MERGE_LIMITS.expiredAgeMsMax);
  }

  /** Gives one, several or all members of the region an old copy of their directory, or an empty one. */
  #restore(): void {
    const merges = this.merges;
    const sim = this.#sim;
    const random = this.#random;
    const one = pickFrom(random, this.#victims);
    const others = this.#victims.filter((id) => id !== one);
    // In the hardest case the region recovers without its last writes, while one member still lists the
    // actors that they belong to.
    const isHardest = random.below(3) === 0;
    const members = isHardest ? others : pickFrom(random, [[one], others, this.#victims]);
    if (isHardest || random.below(2) === 0) this.#hideLastWrites(one);
    const wipedPercent = isHardest ? 100 : pickFrom(random, [0, 50, 100]);
    merges.noteLoss(members);
    merges.restores.restore(
      members.map((id) => [id, random.below(100) < wipedPercent ? null : (this.#copies.get(id) ?? null)]),
    );
    sim.pass(isHardest ? 15_000 : between(random, 1_000, 12_000));
  }

  /** Rolls the region back to recent volume snapshots, which its members cannot tell from a restart. */
  #rollBack(): void {
    const merges = this.merges;
    const sim = this.#sim;
    const random = this.#random;
    this.#endFaults();
    const snapshots = this.#victims.map((id) => merges.restores.copy(id));
    sim.pass(between(random, 200, 4_000));
    merges.noteLoss(this.#victims);
    if (random.below(3) > 0) merges.isolate(pickFrom(random, this.#victims));
    for (const [id, snapshot] of snapshots) {
      sim.member(id).kill();
      sim.member(id).disk.restoreSnapshot(snapshot);
    }
    for (const id of this.#victims) sim.member(id).boot();
    sim.pass(between(random, 1_000, 12_000));
  }

  /**
   * Lets the last writes of the region miss its member `stale` and reach only one other region, which is then
   * isolated.
   */
  #hideLastWrites(stale: MemberId): void {
    const merges = this.merges;
    const sim = this.#sim;
    const others = sim.memberIds.filter((id) => !this.#victims.includes(id));
    const uninformed = pickFrom(this.#random, others);
    const informed = others.find((id) => !sim.regionOf(uninformed).includes(id)) ?? 0;
    this.#endFaults();
    merges.isolate(uninformed);
    sim.member(stale).kill();
    sim.pass(4_000);
    merges.reconnect();
    merges.isolate(informed);
  }

  /** Takes the namespace from the region and gives it back, or replaces the region by the spare machines. */
  #changeRegions(event: Event): void {
    const merges = this.merges;
    const sim = this.#sim;
    const { restores } = merges;
    const victim = pickFrom(this.#random, this.#victims);
    const region = merges.regionOf(victim);
    const names = regionNames(sim.latestTopology);
    if (event === "loss") {
      if (this.#random.below(2) === 0) this.#hideLastWrites(victim);
      merges.noteLoss(this.#victims);
      for (const id of this.#victims) sim.member(id).loseDisk();
      merges.reconnect();
      sim.pass(5_000);
      restores.change({ kind: "abandon", members: this.#victims });
    } else {
      this.#endFaults();
      restores.settle();
      merges.handOver(victim, () => {
        if (event === "removal") restores.change({ kind: "remove-region", region });
        else restores.place(...names.filter((name) => name !== region));
      });
    }
    if (event === "departure") restores.place(...names);
    else {
      const spares = sim.regionOf(sim.ids.length);
      merges.impaired.add(merges.regionOf(sim.ids.length));
      this.#open = [...restores.membersWith(NAMESPACE), ...spares];
      restores.addRegion();
    }
  }
}

/** Runs the scenario for one seed and returns a description of each problem found. */
export function mergeScenario(seed: number, code: CoreCode): readonly string[] {
  return new MergeScenario(seed, code).run();
}
