/**
 * A cluster under virtual time. Everything that can be done to it is a method here: the nemesis draws what it does,
 * a directed schedule says it.
 */
import { type MemberId, type Prng, type Topology, formTopology, fromAll } from "@kvorum/core";
import { Addresses } from "./addresses.ts";
import { MachineClock } from "./clock.ts";
import { SimDisk } from "./disk.ts";
import { EventLog, type Tracer } from "./event-log.ts";
import { Network } from "./network.ts";
import type { WorldOptions } from "./options.ts";
import { Scheduler } from "./scheduler.ts";
import { regionOf, topologyOf } from "./topology.ts";
import { type Compose, SimMember, type Surroundings } from "./sim-member.ts";

export class World {
  readonly options: WorldOptions;
  /** As sound code forms it, whatever the members' own code does. */
  readonly topology: Topology;
  readonly scheduler: Scheduler;
  readonly log: EventLog;
  readonly network: Network;
  readonly members: readonly SimMember[];
  readonly #surroundings: Surroundings;
  /** Of the wall clocks, at the beginning. */
  readonly #offsetsMs: readonly number[];
  #isFounding = false;

  constructor(options: WorldOptions, root: Prng, compose: Compose, tracer: Tracer | null) {
    this.options = options;
    this.topology = topologyOf({ formTopology }, options);
    this.scheduler = new Scheduler(root.fork("schedule"));
    this.log = new EventLog(tracer);
    const { scheduler, log } = this;
    const ways = root.fork("network");
    const region = (id: MemberId): number => regionOf(options, id);
    this.network = new Network(options.members, scheduler, ways, log, options.network, region);
    const surroundings = {
      scheduler,
      log,
      network: this.network,
      compose,
      turnUsMax: options.turnUsMax,
      addresses: new Addresses(),
      current: 0,
    };
    this.#surroundings = surroundings;
    this.#offsetsMs = options.machines.map(({ clockOffsetMs }) => clockOffsetMs);
    this.members = options.machines.map(({ clockOffsetMs, clockDriftPpm }, index) => {
      const id = index + 1;
      const disk = new SimDisk(id, scheduler, root.fork(`disk-${id}`), log, options.disk);
      const clock = new MachineClock(scheduler, clockDriftPpm, clockOffsetMs);
      return new SimMember(id, disk, clock, root.fork(`member-${id}`), surroundings);
    });
    for (const member of this.members) member.isSpare = member.id > this.topology.members.length;
  }

  /** The member whose code ran last: whom to blame for an assertion. */
  get current(): MemberId {
    return this.#surroundings.current;
  }

  /** Members with this one in a region. */
  regionOf(id: MemberId): readonly MemberId[] {
    const region = regionOf(this.options, id);
    return this.ids.filter((each) => regionOf(this.options, each) === region);
  }

  get ids(): readonly MemberId[] {
    return this.members.map(({ id }) => id);
  }

  member(id: MemberId): SimMember {
    const member = this.members[id - 1];
    if (member === undefined) throw new RangeError(`there is no member ${id}`);
    return member;
  }

  /** Starts all machines. The first time, the operator also founds the cluster. */
  boot(): void {
    for (const member of this.members) member.boot();
    if (!this.#isFounding) this.found();
  }

  /** As `kvorum init` at member 1: asks again until all members have met. */
  found(): void {
    this.#isFounding = true;
    const { process } = this.member(1);
    const isAsked = process !== null && process.admits({ onDue: () => undefined }, 0);
    if (!isAsked || process.api?.found() !== "")
      this.scheduler.after(20_000, { onDue: () => this.found() }, 0);
  }

  /** Lets virtual time pass. */
  pass(ms: number): void {
    this.scheduler.run(this.scheduler.nowUs + ms * 1000, null);
  }

  /** Lets time pass until it is so, looking every 20 ms. False: it never was. */
  passUntil(msMax: number, isSo: () => boolean): boolean {
    const endUs = this.scheduler.nowUs + msMax * 1000;
    while (!isSo()) {
      if (this.scheduler.nowUs >= endUs) return false;
      this.pass(20);
    }
    return true;
  }

  /** Cuts both ways between two members. */
  cut(a: MemberId, b: MemberId): void {
    this.network.cut(a, b);
    this.network.cut(b, a);
  }

  /** Members whose disks are not lost. */
  get lasting(): readonly MemberId[] {
    return this.members.filter(({ diskLostUs }) => diskLostUs === Infinity).map(({ id }) => id);
  }

  /**
   * These run, every way between them is open, their disks, ways and clocks are as they were at the beginning. What
   * is lost stays lost.
   */
  heal(ids: readonly MemberId[]): void {
    this.healWays(ids);
    for (const a of ids) {
      const member = this.member(a);
      member.disk.heal();
      if (member.clock.offsetMs !== this.#offsetsMs[a - 1]) member.stepClock(this.#offsetsMs[a - 1] ?? 0);
      member.resume();
      member.boot();
    }
  }

  /** Every way between these is open, and as fast as it was. */
  healWays(ids: readonly MemberId[]): void {
    for (const a of ids) {
      for (const b of ids) {
        if (a === b) continue;
        this.network.heal(a, b);
        this.network.slow(a, b, 1);
      }
    }
  }

  healAll(): void {
    this.heal(this.lasting);
  }

  /** Whether each of these serves, reaches every other, and may coordinate. */
  /** Those that the latest topology has. */
  get memberIds(): readonly MemberId[] {
    return this.latestTopology.members.map(({ id }) => id);
  }

  /** The latest that a member uses now. */
  get latestTopology(): Topology {
    const all = this.members.flatMap(({ process }) => process?.api?.topology ?? []);
    return all.reduce((latest, each) => (each.epoch > latest.epoch ? each : latest), this.topology);
  }

  /** These use the same topology, no partition moves, and no region takes over. */
  isSettled(ids: readonly MemberId[]): boolean {
    const { epoch } = this.latestTopology;
    const lists = fromAll(this.latestTopology).flatMap(({ preferenceLists }) => preferenceLists);
    return (
      lists.every(({ guest }) => guest === undefined) &&
      this.latestTopology.namespaces.every(({ decision }) => decision?.from === undefined) &&
      ids.every((id) => this.member(id).process?.api?.topology.epoch === epoch)
    );
  }

  isWhole(ids: readonly MemberId[]): boolean {
    return ids.every((id) => {
      const api = this.member(id).process?.api ?? null;
      if (api === null) return false;
      const { state, clock } = api.status();
      return state === "serving" && !clock.suspended && ids.every((other) => api.reachable(other));
    });
  }
}
