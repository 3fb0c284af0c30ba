/**
 * The stress scenario for backups and feeds. Clients write, delete and let values expire, while members are
 * killed, paused, isolated, lose power, lose their disks or get old copies of them, join, leave and are
 * replaced, and regions come and go. Backup workers and the feed's reader are killed, miss members, and find
 * their archive down. Tombstones are purged, and snapshots are renewed and pruned.
 *
 * Namespaces are created and deleted, regions are cut off, and the backups of further regions and single
 * workers begin and end. Some seeds run a second backup process in a backup stream, and some step all clocks
 * by an hour and back.
 *
 * At random instants for which the archive claims to be complete, a restore must be what a quorum read would
 * have returned. A restore of the latest state must have all that the backups have reported, and is killed
 * and repeated (`RestoreRuns`). Status, verification and restore must agree throughout (`RestorableChecker`).
 * In the end the backup must be complete again and pass a restore test, and the feed's copy must equal the
 * cluster.
 */
import { LATEST } from "@kvorum/backup";
import {
  type MemberId,
  Prng,
  SLOTS,
  type TopologyRequest,
  localMembers,
  regionNames,
  seenFrom,
} from "@kvorum/core";
import { checkFeed } from "../checkers/feed.ts";
import { RestorableChecker } from "../checkers/restorable.ts";
import { RestoreRuns } from "../checkers/restore-runs.ts";
import { RestoreChecker } from "../checkers/restored.ts";
import type { Operation } from "../history/history.ts";
import { BackupProcess, MemoryArchive, memorySpill } from "../workloads/backup-process.ts";
import { FeedClient } from "../workloads/feed-client.ts";
import { ExternalProgram } from "../workloads/remote.ts";
import { plainRead } from "../workloads/workload-target.ts";
import { type CoreCode, backupOf } from "../environment/core-code.ts";
import type { DiskCopy } from "../environment/disk.ts";
import type { SimConfig } from "../environment/config.ts";
import { infoOf } from "../environment/topology.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { FAST_GC } from "./tombstone-gc.ts";
import { followAdvice, join, start } from "./operator.ts";
import { Script, batchesOf } from "./script.ts";

/**
 * The error of a journal entry's time beyond that of the clocks: repeats are dropped within 100 ms, and times
 * are rounded.
 */
const ERROR_MS = 105;
/** A restore of the latest state may lack the writes of this much time before the backup stopped. */
const LATEST_LAG_MS = 15_000;
export const HOUR_MS = 3_600_000;

/**
 * A cluster with a backup process for each region, and a feed. Used by the stress scenario and by scripted
 * schedules.
 */
export class BackupCluster {
  readonly script: Script;
  readonly sim: SimCluster;
  readonly code: CoreCode;
  readonly archive: MemoryArchive;
  readonly processes: readonly BackupProcess[];
  readonly feed: FeedClient;
  readonly #originMs: number;
  /** The member at which the feed is read; any of the first region if null. */
  feedAt: MemberId | null = null;

  constructor(code: CoreCode, members: number, change: Partial<SimConfig>, seed = 1, workers = 1) {
    this.script = new Script({
      members,
      code,
      change: { regions: 1, replicas: 3, partitions: 16, segmentBytes: 8_192, ...change },
    });
    this.sim = this.script.sim;
    this.code = code;
    this.archive = new MemoryArchive(code, workers);
    const { sim } = this;
    sim.boot();
    if (!sim.passUntil(60_000, () => sim.isFullyUp(sim.memberIds)))
      throw new Error("the cluster did not form");
    this.#originMs = (sim.member(1).process?.api?.nowMs() ?? 0) - sim.scheduler.nowUs / 1_000;
    const regions = [...new Set(sim.ids.map((id) => this.regionOf(id)))];
    this.processes = regions.map(
      (region, at) => new BackupProcess(sim, code, this.archive, region, 10 * seed + at),
    );
    const random = new Prng(seed);
    this.feed = new FeedClient(sim, code, () => {
      const ids = localMembers(seenFrom(sim.latestTopology, regions[0] ?? "")).map(({ id }) => id);
      return this.feedAt ?? ids[random.below(ids.length)] ?? 1;
    });
  }

  get nowMs(): number {
    return Math.floor(this.#originMs + this.sim.scheduler.nowUs / 1_000);
  }

  regionOf(id: MemberId): string {
    return infoOf(this.sim.options, id).region;
  }

  /**
   * The archive, checked against the writes that were acknowledged with fsync in one region, or in all.
   * `streams` selects likewise.
   */
  restored(region: string | null = null, streams = region): RestoreChecker {
    const { policy, machines } = this.sim.options;
    const errorMs = ERROR_MS + 2 * Math.max(...machines.map(({ clockOffsetMs }) => Math.abs(clockOffsetMs)));
    const isPromised = ({ holders, durability }: Operation): boolean =>
      durability === "fsync" && holders.every((id) => (region ?? this.regionOf(id)) === this.regionOf(id));
    const terms = {
      policy,
      originMs: this.#originMs,
      errorMs,
      region: streams,
      isPromised,
    };
    return new RestoreChecker(this.code, this.archive, this.script.recorder, terms);
  }

  /** Waits until a region's backup is complete up to now, and returns whether it has become so. */
  catchUp(region: string | null = null, msMax = 120_000): boolean {
    const untilMs = this.nowMs + 2 * ERROR_MS;
    for (let ms = 0; (this.restored(region).periods.at(-1)?.toMs ?? 0) < untilMs; ms += 1_000) {
      if (ms >= msMax) return false;
      this.sim.pass(1_000);
    }
    return true;
  }

  /** Steps the wall clocks of all machines by `ms`, runs `act`, and steps them back. */
  withWrongClocks(ms: number, act: () => void): void {
    for (const { clock } of this.sim.members) clock.offsetMs += ms;
    this.sim.pass(2_000);
    act();
    for (const { clock } of this.sim.members) clock.offsetMs -= ms;
    this.sim.pass(2_000);
  }

  /**
   * Unless a restore of the latest state refuses or warns, it must have all that each backup has reported,
   * and lag little behind any worker.
   */
  checkLatestRestore(processes = this.processes): string[] {
    if (!this.restored().vouchesFor(LATEST)) return [];
    // A report made while the clocks were wrong says nothing about the true time.
    return processes
      .filter(({ reportedMs }) => Math.abs(reportedMs - this.nowMs) < HOUR_MS / 2)
      .flatMap(({ region, reportedMs, reports }) => {
        const leadingMs = Math.max(...reports.filter((ms) => ms <= this.nowMs));
        return this.restored(region, null).checkLatest(
          Math.max(reportedMs, leadingMs - LATEST_LAG_MS),
          this.nowMs,
        );
      });
  }

  /** Reads all replicas of all keys through `member`, and checks the feed by that. */
  verifyFeed(member: MemberId): string[] {
    const { script } = this;
    const keys = new Set(script.recorder.operations.map(({ key }) => key));
    const reads = [...keys].map((key) =>
      script.ok(script.get(member, key, { replicas: this.sim.options.replicas })),
    );
    return checkFeed(script.recorder, this.feed, reads);
  }
}

const WORKERS = [1, 2, 4, 3];
const KEYS = 10;
const STEPS = 90;
const INSTANTS = 12;
const RESTORE_RUNS = 25;

/**
 * The cluster shapes, as machine count and options. In the one with three regions, members 7 to 9 may become
 * the third.
 */
const SHAPES: readonly (readonly [number, Partial<SimConfig>])[] = [
  [7, { spares: 4 }],
  [9, { spares: 4, policy: "lww" }],
  [6, { spares: 5 }],
  [8, { spares: 4 }],
  [9, { spares: 3, regions: 3 }],
  [6, { regions: 2 }],
  [5, { spares: 2 }],
  [4, { spares: 1, policy: "lww" }],
  [6, { regions: 2, policy: "lww" }],
  [6, { spares: 5 }],
];

class Scenario {
  readonly #random: Prng;
  readonly #backups: BackupCluster;
  /** In gentle seeds no journal is lost, so there must be no gap. */
  readonly #isGentle: boolean;
  readonly #copies = new Map<MemberId, DiskCopy>();
  readonly #reads: Operation[] = [];
  readonly #problems: string[] = [];
  readonly #runs: RestoreRuns;
  /** A second process for the first region, which forks its log. */
  readonly #rival: BackupProcess;
  /** The processes that are not restarted. The first region's is never among them. */
  readonly #stopped: Set<BackupProcess>;
  readonly #restorable: RestorableChecker;
  readonly #keepMs: number;
  readonly #seed: number;
  #judged = 0;

  constructor(seed: number, code: CoreCode) {
    const random = (this.#random = new Prng(seed));
    this.#isGentle = seed % 3 === 0;
    const [members = 0, shape = {}] = SHAPES[seed % SHAPES.length] ?? [];
    const limits = {
      ...FAST_GC,
      ...(this.#isGentle || seed % 2 === 0 ? {} : { journalRetentionBytes: 40_000 }),
    };
    const machines = Array.from({ length: members }, (_, at) => ({
      clockOffsetMs: at > 0 && seed % 4 === 1 ? random.below(400) - 200 : 0,
      clockDriftPpm: 0,
    }));
    this.#backups = new BackupCluster(
      code,
      members,
      { ...batchesOf(seed), ...shape, limits, machines },
      seed,
      WORKERS[Math.floor(seed / SHAPES.length) % WORKERS.length],
    );
    const { sim, archive, processes } = this.#backups;
    this.#keepMs = !this.#isGentle && seed % 7 < 4 ? 15_000 : HOUR_MS;
    this.#seed = seed;
    this.#runs = new RestoreRuns(code, new Prng(seed), sim.options.policy, {
      workers: 1 + (seed % archive.shards),
      machines: seed % archive.shards > 0 && seed % 3 > 0 ? 2 : 1,
    });
    this.#rival = new BackupProcess(sim, code, archive, this.#backups.regionOf(1), 10 * seed + 9);
    this.#rival.everyMs = 100;
    for (const process of [...processes, this.#rival])
      process.keepMs = process === processes[0] ? this.#keepMs : null;
    this.#stopped = new Set(processes.slice(1));
    this.#restorable = new RestorableChecker(sim, code, new Prng(seed).fork("restorable"));
  }

  run(): readonly string[] {
    const { sim } = this.#backups;
    for (let step = 0; step < STEPS; step++) {
      if (step === 5) this.#endFaults();
      for (let i = this.#random.below(5); i > 0; i--) this.#ask();
      sim.pass(1 + this.#random.below(this.#random.below(3) === 0 ? 3_000 : 100));
      if (step > 5) this.#injectFault();
      if (step === 20 && this.#seed % 4 === 2 && !this.#isGentle) this.#rival.start();
      if (step === 27) this.#rival.kill();
      if (step === 55 && this.#seed % 4 === 3) this.#stepClocks();
      if (step > 5 && step % 10 === 0) this.#reconfigure();
      if (step % 4 === 1) this.#checkRestorable();
      if (step % 30 === 29) this.#judge();
      // A quiet time, in which tombstones are purged.
      if (step === STEPS / 2) this.#endFaults();
      if (step === STEPS / 2) sim.pass(32_000);
    }
    return this.#finish();
  }

  #finish(): readonly string[] {
    const { sim, processes, feed } = this.#backups;
    for (const process of processes) this.#stopped.delete(process);
    this.#endFaults();
    const stuck = followAdvice(sim, true);
    if (stuck.length > 0) return stuck;
    const isSettled = (): boolean => sim.latestTopology.regions.every(({ change }) => change === undefined);
    if (!sim.passUntil(120_000, isSettled)) return ["regions do not settle"];
    this.#endFaults();
    for (const { id, regions } of sim.latestTopology.namespaces)
      if (regions !== undefined) this.#request({ kind: "delete", namespace: id });
    sim.pass(10_000);
    const serving = processes.filter(({ region }) => regionNames(sim.latestTopology).includes(region));
    for (const { region } of serving)
      if (!this.#backups.catchUp(region)) return [`the backup of ${region} did not complete`];
    this.#checkRestorable();
    this.#problems.push(...this.#awaitCalmStatus());
    this.#judge();
    const [first] = serving;
    if (this.#judged === 0 || first === undefined) return ["nothing was restored"];
    if (this.#isGentle && (this.#backups.restored(first.region).periods.length > 1 || feed.gaps > 0))
      this.#problems.push("there is a gap, though no journal was lost");
    const [here] = localMembers(seenFrom(sim.latestTopology, first.region));
    return [...this.#problems, ...this.#backups.verifyFeed(here?.id ?? 1), ...this.#testRestore(first)];
  }

  /** Begins or ends a backup, cuts a region off for a while, or changes the namespaces. */
  #reconfigure(): void {
    const { sim, processes } = this.#backups;
    const process = processes[1 + this.#random.below(processes.length - 1 || 1)];
    const what = this.#random.below(6);
    if (process === undefined) {
      if (what < 3) this.#stopOneWorker();
      else this.#changeNamespaces();
    } else if (what < 3 && this.#stopped.delete(process)) {
      this.#endFaults();
      // The log begins before the first snapshot is complete.
      process.exporter = 0;
      sim.pass(this.#random.below(4_000));
      this.#checkRestorable();
      process.exporter = null;
    } else if (what < 2) {
      this.#stopped.add(process);
      process.kill();
    } else if (what === 3) {
      const isInside = (id: MemberId): boolean => this.#backups.regionOf(id) === process.region;
      for (const one of sim.ids.filter(isInside))
        for (const other of sim.ids.filter((id) => !isInside(id))) sim.cut(one, other);
      this.#ask();
      sim.pass(4_000);
    } else this.#changeNamespaces();
  }

  /** Keeps one worker down until it lags far behind the others, and checks a restore of that state. */
  #stopOneWorker(): void {
    const {
      sim,
      archive,
      processes: [process],
    } = this.#backups;
    if (process === undefined || archive.workers === 1) return;
    this.#endFaults();
    process.kill(1 + this.#random.below(archive.workers));
    for (let i = 0; i < 10; i++) {
      this.#ask();
      sim.pass(2_000);
    }
    this.#checkRestorable();
    this.#problems.push(...this.#backups.checkLatestRestore());
  }

  /**
   * Deletes a namespace, or creates one, perhaps under a name that was used before, and perhaps while no
   * backup is running.
   */
  #changeNamespaces(): void {
    const { sim, processes } = this.#backups;
    const name = `extra-${this.#random.below(2)}`;
    const find = () => sim.latestTopology.namespaces.find((each) => each.name === name)?.id;
    this.#endFaults();
    if (this.#random.below(3) === 0) for (const process of processes) process.kill();
    if (find() === undefined) {
      const regions =
        this.#random.below(3) === 0 ? { regions: [this.#backups.regionOf(this.#anyone())] } : {};
      const request = { name, policy: "lww", n: 3, timeoutMs: 2_000, ...regions } as const;
      sim
        .member(this.#anyone())
        .process?.api?.createNamespace(request, { onNamespaceCreated: () => undefined }, 0);
      sim.pass(500);
    }
    const namespace = find();
    if (namespace === undefined) return;
    sim.pass(2_500);
    const { nowMs } = this.#backups;
    sim.pass(500);
    if (find() === namespace) this.#restorable.sawNamespace(namespace, nowMs);
    if (this.#random.below(3) > 0) this.#request({ kind: "delete", namespace });
  }

  #request(request: TopologyRequest): void {
    const { sim } = this.#backups;
    sim.member(this.#anyone()).process?.api?.changeMembers(request, 3_000, () => undefined);
    sim.pass(300);
  }

  /**
   * A process sees the other streams only when it lists the archive, which it does less often as the archive
   * grows. And if a member returns from a wrong time in two steps, the archive is uncertain until the time
   * that the member showed in between.
   */
  #awaitCalmStatus(): string[] {
    for (let second = 0; ; second++) {
      const { sim, nowMs } = this.#backups;
      const problems = this.#restorable.checkCalm(this.#backups.restored(), nowMs - this.#keepMs);
      if (problems.length === 0 || second === 180) return problems;
      sim.pass(1_000);
    }
  }

  #checkRestorable(): void {
    const { archive, nowMs } = this.#backups;
    const wasDown = archive.isDown;
    archive.isDown = false;
    this.#problems.push(
      ...this.#restorable.check(this.#backups.restored(), nowMs - this.#keepMs + 1_000, nowMs),
    );
    archive.isDown = wasDown;
  }

  #stepClocks(): void {
    const { sim, processes } = this.#backups;
    // A member that starts while the clocks are ahead keeps its hybrid clock there, and the others then
    // refuse its writes.
    this.#endFaults();
    sim.pass(5_000);
    if (this.#random.below(2) === 0) processes[0]?.kill();
    this.#backups.withWrongClocks(this.#random.below(3) === 0 ? -HOUR_MS : HOUR_MS, () => {
      for (let i = 0; i < 10; i++) {
        this.#ask(false);
        sim.pass(500);
      }
    });
  }

  #ask(mayExpire = true): void {
    const { script, sim } = this.#backups;
    const member = this.#anyone();
    const key = `key-${this.#random.below(KEYS)}`;
    const kind = this.#random.below(12);
    if (sim.member(member).process?.api?.status().state !== "serving") return;
    const manner = { timeoutMs: 3_000, valueBytes: 200 };
    const earlier = this.#reads.findLast((read) => read.key === key && read.ending === "ok");
    if (kind < 4) script.remove(member, key, manner);
    else if (kind === 4) this.#reads.push(script.get(member, key, manner));
    else if (kind === 5 && earlier !== undefined) script.put(member, key, { ...manner, contextOf: earlier });
    else if (kind === 6 && mayExpire)
      script.put(member, key, { ...manner, ttlMs: 1 + this.#random.below(20_000) });
    else if (kind === 7) script.put(member, key, { ...manner, durability: "os", fallbacks: "allow" });
    else if (kind === 8)
      script.recorder.ask(
        { ...plainRead(member, `decided-${key}`, 2, 3_000), kind: "put", isConditional: true },
        { onEnded: () => undefined },
      );
    else script.put(member, key, manner);
  }

  #injectFault(): void {
    const { sim, processes, archive, feed } = this.#backups;
    const member = sim.member(this.#anyone());
    const process = processes[this.#random.below(processes.length)];
    const what = this.#random.below(26);
    if (what === 0) member.kill();
    else if (what === 1 && !this.#isGentle) member.powerCut();
    else if (what === 2) member.pause();
    else if (what === 3) sim.network.cut(this.#anyone(), this.#anyone());
    else if (what === 4) sim.network.slow(this.#anyone(), this.#anyone(), 3_000);
    else if (what === 5 || what === 25) process?.kill(this.#random.below(archive.workers + 1) || undefined);
    else if (what === 6) process?.blind.add(member.id);
    else if (what === 7) archive.isDown = true;
    else if (what === 8) feed.kill();
    else if (what === 9) this.#copies.set(member.id, member.disk.copy());
    else if (what < 13 && what >= 10) this.#loseJournal(member.id);
    else if (what < 19 && what >= 13) this.#change(member.id);
    else if (what >= 19) this.#endFaults();
  }

  #change(viaMember: MemberId): void {
    const { sim } = this.#backups;
    const change = (spec: TopologyRequest): void =>
      sim.member(viaMember).process?.api?.changeMembers(spec, 3_000, () => undefined);
    const { preferenceLists } = sim.latestTopology;
    const what = this.#random.below(6);
    if (sim.options.regions === 3) {
      if (what < 3) join(sim, sim.member(viaMember));
      else if (what < 5 || this.#isGentle) change({ kind: "add-region", region: "region-3" });
      else change({ kind: "remove-region", region: "region-2" });
    } else if (what < 3 && sim.lastId < sim.ids.length - 1) join(sim, sim.member(viaMember));
    else if (what === 3) change({ kind: "weigh", member: this.#anyone(), weight: 1 + this.#random.below(3) });
    else if (what === 4 && !this.#isGentle)
      change({ kind: "remove", member: this.#anyone(), state: "leaving" });
    else if (preferenceLists.length < 64) change({ kind: "split", partitions: 2 * preferenceLists.length });
  }

  /**
   * Empties a member's disk, puts an old copy back, or destroys the member, but only while the others have
   * all acknowledged writes.
   */
  #loseJournal(id: MemberId): void {
    const { sim } = this.#backups;
    const ids = sim.memberIds;
    const isSafe = sim.latestTopology.preferenceLists.every(({ replicas }) => replicas.length === 3);
    if (this.#isGentle || !isSafe || !sim.isFullyUp(ids) || !sim.isSettled(ids)) return;
    const member = sim.member(id);
    const { disk } = member;
    const copy = this.#copies.get(id);
    const what = this.#random.below(6);
    if (what === 0 && sim.options.regions === 1 && sim.lasting.length === sim.ids.length)
      return member.loseDisk();
    member.kill();
    if (copy === undefined || what < 3) return disk.lose();
    disk.restoreSnapshot(copy);
    disk.suspectedLoss = { text: "a copy", resolve: () => void (disk.suspectedLoss = null) };
  }

  #endFaults(): void {
    const { sim, processes, archive, feed } = this.#backups;
    const topology = sim.latestTopology;
    archive.isDown = false;
    sim.healAll();
    for (const { id } of topology.members) start(sim, sim.member(id), topology);
    for (const process of processes) {
      process.blind.clear();
      if (regionNames(topology).includes(process.region) && !this.#stopped.has(process)) process.start();
    }
    feed.start();
  }

  #judge(): void {
    const { processes, archive, nowMs } = this.#backups;
    const wasDown = archive.isDown;
    archive.isDown = false;
    const streams = processes.map(({ region }) => this.#backups.restored(region));
    for (const [at, restored] of streams.entries())
      for (const { fromMs, toMs: claimedMs } of restored.periods) {
        // A backup that was killed while the clocks were ahead ends in the future.
        const toMs = Math.min(claimedMs, nowMs);
        if (fromMs > toMs) continue;
        const drawn = Array.from(
          { length: INSTANTS },
          () => fromMs + this.#random.below(toMs - fromMs + 1),
        ).sort((a, b) => a - b);
        const undo = [drawn[2] ?? 0, drawn[7] ?? 0, toMs] as const;
        this.#problems.push(
          ...restored.check([fromMs, ...drawn, toMs]),
          ...(undo.every((ms) => restored.vouchesFor(ms)) ? restored.checkUndo(...undo) : []),
        );
        this.#judged++;
        // The streams of other regions are merged in even while they are incomplete, which must do no harm.
        if (streams.length > 1)
          this.#problems.push(
            ...this.#backups.restored(processes[at]?.region, null).check(drawn.slice(4, 8)),
          );
        const ofAll = drawn.filter(
          (ms) =>
            streams.length > 1 && restored === streams[0] && streams.every((each) => isComplete(each, ms)),
        );
        if (ofAll.length > 0) this.#problems.push(...this.#backups.restored().check(ofAll));
      }
    this.#problems.push(
      ...this.#backups.checkLatestRestore([...processes, this.#rival]),
      ...this.#runs.runMany(this.#backups.restored(), nowMs, RESTORE_RUNS),
    );
    archive.isDown = wasDown;
  }

  #testRestore(process: BackupProcess): string[] {
    const { sim, code } = this.#backups;
    const listings = this.#backups.restored().deps().catalog.streams;
    const problems: string[][] = [];
    code.runTask(
      backupOf(code).runRestoreTest(
        {
          ...process.depsOf(new ExternalProgram(sim, code)),
          regionName: process.region,
          listings,
          spill: memorySpill(code),
        },
        { first: 0, last: SLOTS - 1 },
      ),
      (outcome) =>
        problems.push(
          outcome instanceof code.TaskError
            ? [`the restore test failed: ${outcome.message}`]
            : outcome.different.map((key) => `the restore test found a mismatch for ${key.join()}`),
        ),
    );
    sim.passUntil(120_000, () => problems.length > 0);
    return problems[0] ?? ["the restore test did not finish"];
  }

  #anyone(): MemberId {
    const ids = this.#backups.sim.memberIds;
    return ids[this.#random.below(ids.length)] ?? 1;
  }
}

/** Runs the scenario for one seed and returns a description of each problem found. */
export function backupScenario(seed: number, code: CoreCode): readonly string[] {
  return [...new Set(new Scenario(seed, code).run())];
}

function isComplete(restored: RestoreChecker, ms: number): boolean {
  return restored.periods.some(({ fromMs, toMs }) => fromMs <= ms && ms <= toMs);
}
