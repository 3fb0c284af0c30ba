/**
 * Measures the virtual time that moves take and the rows that they read, with the default limits
 * (design/moves.md#learners).
 */
import {
  ByteReader,
  type CheckpointRead,
  DEFAULT_LIMITS,
  type Limits,
  type PackedPage,
  Prng,
  SYSTEM_NAMESPACE,
  WARM_UP_PREFIX,
  preferenceListOf,
  slotOf,
} from "@kvorum/core";
import { MemoryBulkWorker } from "@kvorum/core/for-simulator";
import type { SimConfig } from "../environment/config.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { infoOf } from "../environment/topology.ts";
import { start } from "../scenarios/operator.ts";
import { keysOnDisks } from "../scenarios/restore-steps.ts";
import { CALM_NETWORK, Script } from "../scenarios/script.ts";
import { keyBytes } from "../workloads/key-bytes.ts";
import { addMember, attempt, change } from "./regions.fixture.ts";

/** A cluster whose last machine is a spare. By default it has three members. */
export class GrowingCluster {
  readonly script: Script;
  readonly newcomer: number;

  constructor(code: CoreCode, limits: Partial<Limits> = {}, config: Partial<SimConfig> = {}) {
    const all = { ...DEFAULT_LIMITS, scrubIntervalMs: 0, ...limits };
    const options = {
      replicas: 3,
      spares: 1,
      partitions: 16,
      segmentBytes: 1 << 20,
      limits: all,
      streamLimits: {},
      ...config,
    };
    this.newcomer = config.members ?? 4;
    this.script = new Script({ members: this.newcomer, code, change: options });
    this.sim.boot();
    this.time(() => this.sim.isFullyUp(this.sim.memberIds));
  }

  get sim() {
    return this.script.sim;
  }

  /** Returns the ms until `isMet`, or Infinity after a minute. `load` runs every 2 ms. */
  time(isMet: () => boolean, load: (ms: number) => void = () => undefined): number {
    for (let ms = 0; ms < 60_000; ms += 2) {
      if (ms % 10 === 0 && isMet()) return ms;
      load(ms);
      this.sim.pass(2);
    }
    return Infinity;
  }

  fill(count: number, nameOf: (i: number) => string, valueBytes = 16): void {
    for (let i = 0; i < count; i++) {
      this.script.put(1, nameOf(i), { valueBytes });
      if (i % 50 === 49) this.sim.pass(2);
    }
    this.sim.pass(200);
  }

  /** Adds the newcomer, and returns the ms until it has its share or `isMet`. */
  join(load?: (ms: number) => void, isMet = () => this.isBalanced()): number {
    const { sim, newcomer } = this;
    const { id: _, ...spec } = infoOf(sim.options, newcomer);
    const api = sim.member(1).process?.api;
    api?.changeMembers({ kind: "add", spec, replaces: null }, 5_000, () =>
      start(sim, sim.member(newcomer), api.topology),
    );
    return this.time(() => sim.memberIds.includes(newcomer) && isMet(), load);
  }

  /** Replaces the newcomer's disk, and returns the ms until it serves again. */
  recover(load?: (ms: number) => void): number {
    const machine = this.sim.member(this.newcomer);
    machine.kill();
    machine.disk.lose();
    machine.bootEvenIfWiped();
    return this.time(() => this.sim.isFullyUp([this.newcomer, 1]), load);
  }

  listOf(key: string) {
    return preferenceListOf(
      this.sim.member(1).process?.api?.topology ?? this.sim.topology,
      slotOf(keyBytes(key)),
    );
  }

  /** Finds a hash tag whose keys the newcomer is receiving or has received. */
  movedTag(): string {
    for (let i = 0; i < 1_000; i++) {
      const { replicas, move } = this.listOf(`${i}`);
      if ([...replicas, move?.member].includes(this.newcomer)) return `{${i}}`;
    }
    throw new Error("no partition has moved");
  }

  isBalanced(): boolean {
    const { sim } = this;
    const plan = sim.isSettled(sim.memberIds) ? sim.member(1).process?.api?.planMoves(null) : "";
    return typeof plan === "object" && plan.replicas === 0;
  }
}

/**
 * The duration in ms of each kind of change, in a cluster with 100 keys. The regions are 20 ms apart, there
 * and back.
 */
export function smallChangesMs(code: CoreCode): { join: number; leave: number; region: number } {
  // By default a move starts slowly, which takes a few seconds and would hide the needless waits.
  const unthrottled = { backgroundOpsMin: 20_000 };
  const small = new GrowingCluster(code, unthrottled, { partitions: 256 });
  small.fill(100, (i) => `key-${i}`);
  const join = small.join();
  small.sim
    .member(1)
    .process?.api?.changeMembers({ kind: "remove", member: 4, state: "leaving" }, 5_000, () => undefined);
  const leave = small.time(() => !small.sim.memberIds.includes(4));

  const network = { ...CALM_NETWORK, farUs: 10_000 };
  const wide = new GrowingCluster(code, unthrottled, {
    members: 6,
    spares: 3,
    regionNumbers: [1, 1, 1, 2, 2, 2],
    network,
  });
  wide.fill(100, (i) => `key-${i}`);
  change(wide.script, 1, { kind: "add-region", region: "far" });
  for (const id of [4, 5, 6]) addMember(wide.script, id, { region: "far" });
  wide.sim
    .member(1)
    .process?.api?.changeMembers({ kind: "add-region", region: "far" }, 5_000, () => undefined);
  const isServing = (): boolean =>
    wide.sim.latestTopology.regions.filter((each) => each.change === undefined).length === 2;
  return { join, leave, region: wide.time(isServing) };
}

/**
 * The speed of an idle join of two batches, as a fraction of the speed at which the same member recovers the
 * same data.
 */
export function idleJoinSpeed(code: CoreCode): number {
  const cluster = new GrowingCluster(code, { maxBackgroundBytesPerSec: 200_000 }, { partitions: 256 });
  cluster.fill(1_500, (i) => `key-${i}`, 10_000);
  cluster.sim.pass(6_000);
  const joinMs = cluster.join();
  return cluster.recover() / joinMs;
}

/**
 * The number of members whose background budget has measured the latency of requests like those of a warm-up.
 */
export function slowedByWarmUp(code: CoreCode): number {
  const { script, sim } = new GrowingCluster(code);
  for (let i = 0; i < 200; i++) {
    script.ok(script.put(1, `${WARM_UP_PREFIX}${i}`, { namespace: SYSTEM_NAMESPACE }));
    script.ok(script.get(2, `${WARM_UP_PREFIX}${i}`));
  }
  return sim.members.filter(({ process }) => (process?.api?.status().budget.observedLatencyMs ?? 0) > 0)
    .length;
}

/**
 * Starts a join that stays in `copying` after its exchange, so that only replication and hints can bring the
 * newcomer any data.
 */
function stuckInCopying(code: CoreCode): { cluster: GrowingCluster; tag: string } {
  const cluster = new GrowingCluster(code, { repairIntervalMs: 1e9, readRepairsMax: 0 });
  const { sim } = cluster;
  // A move waits for every replica.
  sim.cut(3, 4);
  cluster.join(undefined, () => sim.latestTopology.preferenceLists.some(({ move }) => move !== undefined));
  sim.pass(3_000);
  const tag = cluster.movedTag();
  if (cluster.listOf(tag).move?.stage !== "copying") throw new Error("the move has advanced");
  return { cluster, tag };
}

/**
 * Checks which writes a copying member gets, and that it counts toward no quorum. Returns the problems found.
 */
export function writesWhileCopying(code: CoreCode): string[] {
  const { cluster, tag } = stuckInCopying(code);
  const { script, sim } = cluster;
  const problems: string[] = [];
  const write = (name: string, via: number, full: readonly number[]) => {
    for (const id of full) sim.member(id).disk.isFull = true;
    const { ending } = script.ended(script.put(via, `${tag}${name}`, { fallbacks: "deny" }));
    sim.pass(100);
    for (const id of full) sim.member(id).disk.isFull = false;
    sim.pass(3_000);
    return { isAcknowledged: ending === "ok", hasArrived: keysOnDisks(sim, [4]).has(`${tag}${name}`) };
  };
  for (const via of [1, 4]) {
    if (!write(`sent-${via}`, via, []).hasArrived) problems.push(`a write through ${via} was not sent`);
    if (write(`refused-${via}`, via, [1, 2, 3]).hasArrived)
      problems.push(`a refused write through ${via} was stored`);
    if (write(`quorum-${via}`, via, [2, 3]).isAcknowledged)
      problems.push("the newcomer counted toward a quorum");
  }
  if (!write("missed", 1, [4]).hasArrived) problems.push("a missed write was not delivered");
  return problems;
}

/** Returns core with a streaming worker that counts the rows that it reads from checkpoints. */
function countingStreams(code: CoreCode, count: { rows: number }): CoreCode {
  class CountingWorker extends (code.MemoryBulkWorker ?? MemoryBulkWorker) {
    override readCheckpoint(read: CheckpointRead, ended: (page: PackedPage) => void): void {
      super.readCheckpoint(read, (page) => {
        for (const reader = new ByteReader(page.rows); reader.left > 0; count.rows++) {
          reader.bytes(reader.u16());
          reader.bytes(reader.u32());
        }
        ended(page);
      });
    }
  }
  return { ...code, MemoryBulkWorker: CountingWorker };
}

export type WriteKind = "plain" | "conditional" | "merge" | "remote";

/**
 * The rows that all members read in a join, for each row moved. The `keys` share one slot, so each leaf has a
 * sixteenth of them. Clients write 500 times a second through all members, and the newcomer's disk is slow,
 * so that some writes are always in flight.
 */
export function rowsReadPerRowMoved(code: CoreCode, kind: WriteKind, keys: number): number {
  const config: Partial<SimConfig> = {
    namespaces: [{ name: "merged", policy: "merge", n: 3 }],
    ...(kind === "remote" && { members: 7, regions: 2, regionNumbers: [1, 1, 1, 2, 2, 2, 1] }),
  };
  const rehearsal = new GrowingCluster(code, {}, config);
  rehearsal.join();
  const tag = rehearsal.movedTag();
  const streamed = { rows: 0 };
  const cluster = new GrowingCluster(countingStreams(code, streamed), {}, config);
  const { script, sim, newcomer } = cluster;
  cluster.fill(keys, (i) => `${tag}${i}`);
  const rowsRead = (): number =>
    sim.members.reduce((sum, { disk }) => sum + disk.recordsScanned, streamed.rows);
  const [before, random] = [rowsRead(), new Prng(1)];
  sim.member(newcomer).disk.slowness = 40;
  const ms = cluster.join(() => {
    const key = `${tag}${random.below(keys)}`;
    const member = kind === "remote" ? 4 + random.below(3) : 1 + random.below(4);
    if (kind === "conditional") attempt(script, member, key, "value");
    else if (kind === "merge") attempt(script, member, key, "value", { namespace: 2 });
    else script.put(member, key);
  });
  return ms < Infinity ? (rowsRead() - before) / keys : Infinity;
}
