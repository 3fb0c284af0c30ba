/**
 * Injects the faults of a seed. Each fault class has its own random stream and timing, so that removing one
 * class does not change the others. Each fault ends after a while, and `healAll` ends all of them.
 */
import type { TopologyRequest, MemberId, Prng } from "@kvorum/core";
import { between, exponential, oneIn, pick } from "../environment/draws.ts";
import type { Hang } from "../environment/disk.ts";
import type { FileCall } from "../environment/disk-ports.ts";
import { CLOCK_SPREAD_MS, type FaultClass } from "../environment/config.ts";
import type { ScheduledTarget } from "../environment/scheduler.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { corruptRecord, isAnythingCorrupt } from "./corruption.ts";

const INJECT = 0;

/** Size of a clock leap: one hour, as from an operator's mistake or a wrong time zone. */
const CLOCK_LEAP_MS = 3_600_000;

/** Interval and maximum number of the polls with which a power cut waits for an fsync to be in flight. */
const SYNC_POLL_US = 100;
const SYNC_POLLS = 200;

/** Mean time between two faults of a class, as a multiple of `faultEveryUs`. The default is 1. */
const RHYTHM: Readonly<Partial<Record<FaultClass, number>>> = {
  stall: 0.5,
  damage: 0.1,
  "full-disk": 2,
  "hung-disk": 3,
  "clock-leap": 3,
  "lost-disk": 3,
  takeover: 2,
  flapping: 4,
  "packet-loss": 3,
  firewall: 3,
};

/** The `move` fault splits partitions only while there are fewer than this. */
const PARTITIONS_MAX = 128;

const FAILING: readonly [FileCall, ...FileCall[]] = [
  "datasync",
  "datasync",
  "datasync",
  "write",
  "syncDirectory",
  "unlink",
];

export class Nemesis {
  #isOver = false;
  #number = 0;
  readonly #skipped: ReadonlySet<number>;
  readonly #injections = new Map<FaultClass, number>();

  constructor(sim: SimCluster, root: Prng) {
    this.#skipped = new Set(sim.options.skippedFaults);
    for (const kind of sim.options.faults) {
      const injector = new FaultInjector(kind, sim, root.fork(`nemesis-${kind}`), this);
      injector.next();
    }
  }

  /**
   * Numbers the next fault and returns false if it is in `skippedFaults`. Shrinking skips faults to find out
   * which ones matter.
   */
  mayInject(): boolean {
    return !this.#skipped.has(++this.#number);
  }

  /** Number of faults so far, including the skipped ones. */
  get faultCount(): number {
    return this.#number;
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  /** Number of injected faults, by class. */
  get injections(): ReadonlyMap<FaultClass, number> {
    return this.#injections;
  }

  stop(): void {
    this.#isOver = true;
  }

  count(kind: FaultClass): void {
    this.#injections.set(kind, (this.#injections.get(kind) ?? 0) + 1);
  }
}

/** Injects the faults of one class, at random intervals. */
class FaultInjector implements ScheduledTarget {
  readonly #kind: FaultClass;
  readonly #sim: SimCluster;
  /** The random stream for the intervals between faults. */
  readonly #rhythm: Prng;
  /**
   * The random stream for the current fault. Each fault has its own, so that skipping one does not change the
   * others.
   */
  #random: Prng;
  readonly #nemesis: Nemesis;
  #injections = 0;

  constructor(kind: FaultClass, sim: SimCluster, random: Prng, nemesis: Nemesis) {
    this.#kind = kind;
    this.#sim = sim;
    this.#rhythm = random;
    this.#random = random;
    this.#nemesis = nemesis;
  }

  next(): void {
    const everyUs = this.#sim.options.faultEveryUs * (RHYTHM[this.#kind] ?? 1);
    this.#sim.scheduler.after(1 + exponential(this.#rhythm, everyUs), this, INJECT);
  }

  onDue(): void {
    if (this.#nemesis.isOver) return;
    this.#random = this.#rhythm.fork(`strike-${++this.#injections}`);
    if (this.#nemesis.mayInject() && this.#inject() !== false) this.#nemesis.count(this.#kind);
    this.next();
  }

  /** Injects one fault. Returns false if there was no suitable target. */
  #inject(): boolean | void {
    switch (this.#kind) {
      case "kill":
        return this.#crash((id) => this.#sim.member(id).kill());
      case "power-cut":
        return this.#crash((id) => this.#cutPower(id, SYNC_POLLS));
      case "pause":
        return this.#pause(pick(this.#random, [50_000, this.#faultUsMax, 4_000_000, 30_000_000]));
      case "stall":
        return this.#pause(pick(this.#random, [5_000, 100_000, 500_000]));
      case "cut":
        return this.#cut();
      case "reset":
        return this.#pair((a, b) => this.#sim.network.reset(a, b));
      case "ghost":
        return this.#pair((a, b) => {
          const forUs = between(this.#random, 1_000, this.#faultUsMax);
          this.#sim.network.ghost(Math.min(a, b), Math.max(a, b), forUs);
        });
      case "slow-link":
        return this.#slowLink();
      case "flapping":
        return this.#flap(this.#anyone(), between(this.#random, 2, 4));
      case "packet-loss":
        return this.#losePackets();
      case "firewall":
        return this.#pair((a, b) => this.#sim.network.forget(a, b));
      case "slow-disk":
        return this.#slowDisk();
      case "hung-disk":
        return this.#hungDisk();
      case "full-disk":
        return this.#fullDisk();
      case "failed-io":
        return this.#failedIo();
      case "damage":
        return this.#corruption();
      case "lost-disk":
        return this.#lostDisk();
      case "clock-step":
        return this.#clockStep();
      case "clock-leap":
        return this.#clockLeap();
      case "move":
        return this.#move();
      case "takeover":
        return this.#takeOver();
      case "region-cut":
        return this.#cutRegion();
      case "region-slow":
        return this.#slowRegion();
    }
  }

  /**
   * Crashes one member, or sometimes all at the same time. Each restarts after its own delay, sometimes at a
   * new address.
   */
  #crash(inject: (id: MemberId) => void): void {
    const ids = oneIn(this.#random, 8) ? this.#sim.ids : [this.#anyone()];
    for (const id of ids) {
      inject(id);
      this.#later(between(this.#random, 30_000, Math.max(30_000, this.#faultUsMax)), () =>
        this.#sim.member(id).boot(),
      );
      if (oneIn(this.#random, 4)) this.#sim.member(id).move();
    }
  }

  /**
   * Cuts the power, preferably during an fsync, when most data is at risk. Polls for an fsync up to `polls`
   * times.
   */
  #cutPower(id: MemberId, polls: number): void {
    const machine = this.#sim.member(id);
    if (machine.disk.isSyncing || polls === 0) machine.powerCut();
    else this.#later(SYNC_POLL_US, () => this.#cutPower(id, polls - 1));
  }

  #pause(usMax: number): void {
    const id = this.#anyone();
    this.#sim.member(id).pause();
    this.#later(between(this.#random, 1_000, usMax), () => this.#sim.member(id).resume());
  }

  /** Cuts a link in one or both directions, or isolates one member from all others. */
  #cut(): void {
    const manner = between(this.#random, 0, 2);
    const forUs = between(this.#random, 10_000, pick(this.#random, [200_000, this.#faultUsMax, 6_000_000]));
    const { network, ids } = this.#sim;
    const links: (readonly [MemberId, MemberId])[] = [];
    if (manner === 2) {
      const id = this.#anyone();
      for (const other of ids) if (other !== id) links.push([id, other], [other, id]);
    } else {
      this.#pair((a, b) => {
        links.push([a, b]);
        if (manner === 1) links.push([b, a]);
      });
    }
    for (const [from, to] of links) network.cut(from, to);
    this.#later(forUs, () => {
      for (const [from, to] of links) network.heal(from, to);
    });
  }

  /** Isolates a member several times in a row, usually for long enough that its peers suspect it. */
  #flap(id: MemberId, times: number): void {
    const sim = this.#sim;
    sim.isolate([id]);
    this.#later(between(this.#random, 400_000, 1_200_000), () => {
      for (const other of sim.ids) sim.healLinks([id, other]);
      if (times > 1) this.#later(between(this.#random, 200_000, 800_000), () => this.#flap(id, times - 1));
    });
  }

  #losePackets(): void {
    const { network, ids } = this.#sim;
    const id = this.#anyone();
    const lose = (share: number): void => {
      for (const other of ids) {
        network.lose(id, other, share);
        network.lose(other, id, share);
      }
    };
    lose(pick(this.#random, [0.02, 0.2, 0.4]));
    this.#later(between(this.#random, 100_000, 3 * this.#faultUsMax), () => lose(0));
  }

  /**
   * The directed links across the border of the region of member `id`: at random the outbound ones, the
   * inbound ones, or both.
   */
  #borderOf(id: MemberId): (readonly [MemberId, MemberId])[] {
    const inside = this.#sim.regionOf(id);
    const outside = this.#sim.ids.filter((other) => !inside.includes(other));
    const links = inside.flatMap((a) => outside.map((b) => [a, b] as const));
    const back = links.map(([a, b]) => [b, a] as const);
    return pick(this.#random, [links, back, [...links, ...back], [...links, ...back]]);
  }

  #cutRegion(): void {
    const links = this.#borderOf(this.#anyone());
    const forUs = between(
      this.#random,
      10_000,
      pick(this.#random, [this.#faultUsMax, 3_000_000, 10_000_000]),
    );
    for (const [from, to] of links) this.#sim.network.cut(from, to);
    this.#later(forUs, () => {
      for (const [from, to] of links) this.#sim.network.heal(from, to);
    });
  }

  #slowRegion(): void {
    const links = this.#borderOf(this.#anyone());
    const factor = pick(this.#random, [10, 100]);
    for (const [from, to] of links) this.#sim.network.slow(from, to, factor);
    this.#later(between(this.#random, 10_000, 2 * this.#faultUsMax), () => {
      for (const [from, to] of links) this.#sim.network.slow(from, to, 1);
    });
  }

  #slowLink(): void {
    const factor = pick(this.#random, [3, 30, 300]);
    this.#pair((a, b) => {
      this.#sim.network.slow(a, b, factor);
      this.#later(between(this.#random, 10_000, this.#faultUsMax), () => this.#sim.network.slow(a, b, 1));
    });
  }

  #slowDisk(): void {
    const { disk } = this.#sim.member(this.#anyone());
    disk.slowness = pick(this.#random, [5, 50]);
    this.#later(between(this.#random, 10_000, this.#faultUsMax), () => {
      disk.slowness = 1;
    });
  }

  /**
   * Hangs a disk while its process keeps running and answering pings. Some hangs end before the member
   * notices them.
   */
  #hungDisk(): void {
    const { disk } = this.#sim.member(this.#anyone());
    disk.hang(pick<Hang>(this.#random, ["syncs", "syncs", "reads", "all"]));
    this.#later(between(this.#random, 100_000, 3_000 * this.#sim.options.limits.diskTimeoutMs), () =>
      disk.hang(null),
    );
  }

  #fullDisk(): void {
    const { disk } = this.#sim.member(this.#anyone());
    disk.isFull = true;
    this.#later(between(this.#random, 10_000, this.#faultUsMax), () => {
      disk.isFull = false;
    });
  }

  /**
   * Fails one file call, so that the member stops itself, and restarts it later. Often the machine also loses
   * power soon after.
   */
  #failedIo(): void {
    const machine = this.#sim.member(this.#anyone());
    machine.disk.failNext(pick(this.#random, FAILING));
    if (!oneIn(this.#random, 4))
      this.#later(between(this.#random, 1_000, 100_000), () => machine.powerCut("everything"));
    this.#later(between(this.#random, 100_000, this.#faultUsMax), () => machine.boot());
  }

  /**
   * Corrupts a record, unless a disk has been lost: data held only by the lost disk and the corrupt copy
   * would be gone.
   */
  #corruption(): boolean {
    if (this.#sim.lasting.length < this.#sim.ids.length) return false;
    const id = this.#anyone();
    this.#later(this.#faultUsMax, () => this.#sim.member(id).disk.misread.clear());
    return corruptRecord(this.#sim, id, this.#random);
  }

  /**
   * Loses a disk, at most once per run and only if every key has another replica. In half of the cases the
   * member is then restarted at a new address with an empty disk, as a careless operator would do.
   */
  #lostDisk(): boolean {
    const sim = this.#sim;
    const isAlone = sim.options.replicas < 2;
    if (isAlone || sim.lasting.length < sim.ids.length || isAnythingCorrupt(sim)) return false;
    const machine = sim.member(this.#anyone());
    machine.loseDisk();
    machine.move();
    if (oneIn(this.#random, 2))
      this.#later(between(this.#random, 10_000, this.#faultUsMax), () => machine.bootEvenIfWiped());
    return true;
  }

  #clockStep(): void {
    this.#sim.member(this.#anyone()).stepClock(between(this.#random, -CLOCK_SPREAD_MS, CLOCK_SPREAD_MS));
  }

  /**
   * Sets a clock one hour ahead or back, and corrects it after a while. In half of the cases the member
   * restarts in between.
   */
  #clockLeap(): boolean {
    const machine = this.#sim.member(this.#anyone());
    const before = machine.clock.offsetMs;
    if (Math.abs(before) > CLOCK_SPREAD_MS) return false;
    machine.stepClock(before + (oneIn(this.#random, 2) ? CLOCK_LEAP_MS : -CLOCK_LEAP_MS));
    const forUs = between(this.#random, 10_000, 2 * this.#faultUsMax);
    if (oneIn(this.#random, 2)) {
      this.#later(forUs / 4, () => machine.kill());
      this.#later(forUs / 2, () => machine.boot());
    }
    this.#later(forUs, () => machine.stepClock(before));
    return true;
  }

  #move(): boolean {
    const api = this.#sim.member(this.#anyone()).process?.api ?? null;
    if (api === null) return false;
    const { length } = api.topology.preferenceLists;
    const change: TopologyRequest =
      oneIn(this.#random, 6) && length < PARTITIONS_MAX
        ? { kind: "split", partitions: 2 * length }
        : { kind: "weigh", member: this.#anyone(), weight: pick(this.#random, [1, 2, 5]) };
    api.changeMembers(change, 3_000, () => undefined);
    return true;
  }

  #takeOver(): boolean {
    const api = this.#sim.member(this.#anyone()).process?.api ?? null;
    const regions = api?.topology.regions ?? [];
    // One more choice than regions stands for the automatic deciders.
    const region = regions[between(this.#random, 0, regions.length)];
    if (api === null || regions.length === 1) return false;
    const names = region === undefined ? null : [region.name];
    api.changeMembers({ kind: "decide", namespace: 1, regions: names }, 3_000, () => undefined);
    return true;
  }

  /**
   * Typical upper bound on a fault's duration. Frequent faults must be short, or the cluster would hardly
   * ever serve requests.
   */
  get #faultUsMax(): number {
    return this.#sim.options.faultEveryUs;
  }

  #anyone(): MemberId {
    return between(this.#random, 1, this.#sim.ids.length);
  }

  #pair(act: (a: MemberId, b: MemberId) => void): void {
    const count = this.#sim.ids.length;
    if (count < 2) return;
    const a = this.#anyone();
    act(a, ((a - 1 + between(this.#random, 1, count - 1)) % count) + 1);
  }

  /**
   * Schedules `action`, which is skipped if the nemesis has stopped by then: `SimCluster.healAll` ends the
   * remaining faults.
   */
  #later(delayUs: number, action: () => void): void {
    const onDue = (): void => {
      if (!this.#nemesis.isOver) action();
    };
    this.#sim.scheduler.after(delayUs, { onDue }, 0);
  }
}
