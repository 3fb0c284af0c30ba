/**
 * The last phase of a run. All members heal, except those whose disk is lost. Then every key is read from all
 * replicas at every member, written, and read again. If a member's clock got an hour ahead, the cluster stays
 * down until the true time has caught up.
 */
import { type MemberId, type Prng, isRecord, isRecordKey } from "@kvorum/core";
import { checkCaughtUp } from "../checkers/caught-up.ts";
import { checkConvergence } from "../checkers/convergence.ts";
import { isAnythingCorrupt } from "../faults/corruption.ts";
import { between } from "../environment/draws.ts";
import { MOVES, TAKEOVERS, exchanges, scrubs } from "../environment/config.ts";
import type { DiskCopy } from "../environment/disk.ts";
import { hasMet } from "../environment/engine-rows.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { type Operation, type Violation, violation } from "../history/history.ts";
import { FAMILIES } from "../workloads/client.ts";
import type { HistoryRecorder } from "../workloads/recorder.ts";
import type { OperationListener, Token, OperationSpec } from "../workloads/workload-target.ts";
import { isClockFarAhead } from "./partial-healing.ts";
import type { Observer } from "./observer.ts";
import { countKeys } from "./key-counts.ts";
import { isDecidable, localReplicasOf, replicasOfSlot, keysOf, readAfterHealing } from "./keys.ts";
import { readSerially } from "./serial-reads.ts";

const HEALING_MS_MAX = 90_000;
/** A wait that outlasts any client operation and any network retry. */
const SETTLING_MS = 5_000;
const MOVING_MS_MAX = 300_000;
/**
 * Limit on the waits for the topology to settle. One wait is not enough, because a partition moves in several
 * steps.
 */
const MOVING_ROUNDS_MAX = 20;
const TIMEOUT_MS = 10_000;
const CATCHING_UP_MS = 3_700_000;
/** The bytes, request plus reply, with which an exchange compares the root digests of some partitions. */
const rootBytes = (partitions: number): number => 7 + 19 * partitions;
/** Extra time for anti-entropy rounds, to allow for slow disks and links. */
const ROUND_SLACK_MS = 3_000;
/**
 * Extra time for an exchange with a distant region, which may take several attempts if nearly all keys
 * differ.
 */
const FAR_SLACK_MS = 15_000;
/** Extra time for the scrub, for corrupt records whose other replicas could not answer at first. */
const SCRUB_SLACK_MS = 25_000;
const STUCK_READ_MS = 3_000;
/** Attempts per read: a read that finds a corrupt copy is retried until the copy has been replaced. */
const TRIES = 5;
const BETWEEN_TRIES_MS = 500;

export class FinalPhase {
  readonly #sim: SimCluster;
  readonly #recorder: HistoryRecorder;
  readonly #observer: Observer;
  readonly #random: Prng;
  #finalReads: readonly Operation[] = [];
  readonly #lastReads = new Map<string, { readonly operation: Operation; readonly token: Token }>();
  /** Number of reads that are waiting for a retry. */
  #waiting = 0;

  constructor(sim: SimCluster, recorder: HistoryRecorder, observer: Observer, random: Prng) {
    this.#random = random;
    this.#observer = observer;
    this.#sim = sim;
    this.#recorder = recorder;
  }

  /** The successful reads of all replicas after healing, made before this phase wrote the keys again. */
  get finalReads(): readonly Operation[] {
    return this.#finalReads.filter(({ ending }) => ending === "ok");
  }

  run(): Violation[] {
    // Stop members that were restarted after losing their disk: checkers treat them as gone permanently.
    for (const machine of this.#sim.members) if (machine.diskLostUs < Infinity) machine.kill();
    const violations = this.#heal();
    const copies = new Map(this.#sim.members.map(({ id, disk }) => [id, disk.copy()]));
    readSerially(this.#sim, this.#recorder);
    violations.push(...this.#deliver());
    // Check convergence before any read can repair replicas. Skip that check under `damage`, because corrupt
    // copies are found only when they are read.
    const { faults } = this.#sim.options;
    if (scrubs(this.#sim.options)) violations.push(...this.#scrubbed());
    if (exchanges(this.#sim.options) && !faults.includes("damage"))
      violations.push(...this.#checkConverged());
    else this.#compareRegions();
    this.#observer.snapshot();
    const keys = keysOf(this.#recorder);
    const first = this.#recorder.operations.length;
    this.#readEach(keys);
    this.#finalReads = this.#recorder.operations.slice(first);
    this.#writeEach(keys);
    this.#readEach(keys);
    if (exchanges(this.#sim.options)) {
      violations.push(...this.#checkConverged());
      if (!faults.includes("damage") && !faults.includes("clock-leap"))
        violations.push(...countKeys(this.#sim));
    }
    if (this.#sim.options.limits.readRepairsMax > 0) this.#readWithStuckDisk(keys);
    this.#observer.snapshot();
    violations.push(...this.#comeBack(copies));
    return violations;
  }

  /**
   * Waits until all hints for surviving members and all region backlogs are delivered, and reports any that
   * remain.
   */
  #deliver(): Violation[] {
    const sim = this.#sim;
    const { lasting } = sim;
    const kept = (): string[] =>
      lasting.flatMap((id) => {
        const hints = sim.member(id).process?.api?.status().maintenance.hints ?? [];
        const open = hints.filter(({ target, references, copies }) => {
          return lasting.includes(target) && references + copies > 0;
        });
        return open.map(
          ({ target, references, copies, lastCode }) =>
            `member ${id} keeps ${references} references and ${copies} copies for ${target} (${lastCode})`,
        );
      });
    const left = (): string[] => [...kept(), ...this.#regionBacklogs()];
    if (sim.passUntil(HEALING_MS_MAX, () => left().length === 0)) return [];
    return left().map((text) => violation("hints", text));
  }

  /** Describes each backlog of keys that a member has yet to deliver to another region. */
  #regionBacklogs(): string[] {
    const sim = this.#sim;
    return sim.lasting.flatMap((id) => {
      const regions = sim.member(id).process?.api?.status().maintenance.regions ?? [];
      const open = regions.filter(({ keys }) => keys > 0);
      return open.map(
        ({ name, keys, lastCode }) => `member ${id} has ${keys} keys pending for ${name} (${lastCode})`,
      );
    });
  }

  /**
   * Checks that all replicas are equal after two rounds of anti-entropy, and that further rounds find nothing
   * to repair.
   */
  #checkConverged(): Violation[] {
    const sim = this.#sim;
    const { repairIntervalMs } = sim.options.limits;
    this.#compareRegions();
    sim.pass(ROUND_SLACK_MS + 4 * repairIntervalMs);
    const disks = new Map(sim.lasting.map((id) => [id, sim.member(id).disk.rows()]));
    const before = this.#exchanged();
    sim.pass(ROUND_SLACK_MS + 4 * repairIntervalMs);
    const after = this.#exchanged();
    const different = after.different - before.different;
    const found: string[] = [];
    if (different > 0) found.push(`${different} keys differed although the cluster was idle`);
    if (after.bytes - before.bytes > after.rootBytes - before.rootBytes + before.oneBytes)
      found.push("replicas with identical records have different hash trees");
    return [
      ...checkConvergence(disks, replicasOfSlot(sim)),
      ...found.map((text) => violation("convergence", text)),
    ];
  }

  /**
   * Waits long enough for each replica of a partition to compare it with each replica in the other regions,
   * allowing for missed intervals.
   */
  #compareRegions(): void {
    const { regions = 1, replicas, limits } = this.#sim.options;
    if (regions === 1) return;
    this.#sim.passUntil(HEALING_MS_MAX, () => this.#regionBacklogs().length === 0);
    this.#sim.pass(FAR_SLACK_MS + (2 * replicas ** 2 + 1) * limits.regionRepairIntervalMs);
  }

  /**
   * Checks that no corrupt record remains after full scrub passes. Skipped if a disk is lost, since an intact
   * copy may then be missing.
   */
  #scrubbed(): Violation[] {
    const sim = this.#sim;
    if (sim.lasting.length < sim.ids.length) return [];
    const corruptAt = (id: MemberId): number =>
      sim
        .member(id)
        .disk.rows()
        .filter(([key, value]) => isRecordKey(key) && !isRecord(value)).length;
    const { scrubIntervalMs } = sim.options.limits;
    sim.passUntil(2 * scrubIntervalMs + SCRUB_SLACK_MS, () => sim.lasting.every((id) => corruptAt(id) === 0));
    return sim.lasting.flatMap((id) => {
      if (corruptAt(id) === 0) return [];
      const text = `member ${id} still holds ${corruptAt(id)} corrupt records after a full scrub`;
      return [violation("scrub", text)];
    });
  }

  /**
   * Blocks one replica's fsyncs, so that it cannot store a read repair. A read that finds this replica stale
   * must still finish.
   */
  #readWithStuckDisk(keys: readonly string[]): void {
    const sim = this.#sim;
    const key = keys.find((one) => one.startsWith(FAMILIES.register)) ?? "";
    const replicas = localReplicasOf(sim, 1)(key);
    const stuck = replicas.at(-1) ?? 0;
    if (key === "" || replicas.length < 3 || this.#replicasLeft(key, 1) < replicas.length) return;
    sim.member(stuck).disk.holdSyncs(true);
    const first = replicas[0] ?? 0;
    this.#ask({ ...this.#overwrite(key, first), replicas: replicas.length - 1 });
    this.#finish();
    this.#ask({ ...this.#spec(key, first), timeoutMs: STUCK_READ_MS });
    this.#finish();
    sim.member(stuck).disk.holdSyncs(false);
    sim.pass(SETTLING_MS);
  }

  /**
   * Anti-entropy totals of all members. `rootBytes` is the traffic expected if no exchange finds a
   * difference. `oneBytes` allows for one more exchange in flight with each peer.
   */
  #exchanged(): Record<"different" | "bytes" | "rootBytes" | "oneBytes", number> {
    const all = this.#sim.lasting.flatMap(
      (id) => this.#sim.member(id).process?.api?.status().maintenance.exchanges ?? [],
    );
    const sum = (of: (each: (typeof all)[number]) => number): number =>
      all.reduce((total, each) => total + of(each), 0);
    return {
      different: sum((each) => each.different),
      bytes: sum((each) => each.bytes),
      rootBytes: sum((each) => each.exchanges * rootBytes(each.partitions)),
      oneBytes: sum((each) => rootBytes(each.partitions)),
    };
  }

  /**
   * Restarts one member with an empty disk, an old snapshot of its disk, or an old snapshot of only its
   * engine. Checks that the member has all its data by the time it counts in quorums again.
   */
  #comeBack(copies: ReadonlyMap<MemberId, DiskCopy>): Violation[] {
    const sim = this.#sim;
    const lost = sim.members.filter(({ diskLostUs }) => diskLostUs < Infinity);
    // Records written while a clock was an hour ahead can be copied only after the true time has caught up.
    if (sim.options.faults.includes("clock-leap")) this.#sleep();
    sim.passUntil(HEALING_MS_MAX, () => sim.isFullyUp(sim.lasting));
    if (sim.options.replicas < 2 || isAnythingCorrupt(sim) || !sim.isFullyUp(sim.lasting)) return [];
    const machine = lost[0] ?? sim.member(between(this.#random, 1, sim.ids.length));
    const { id, disk } = machine;
    this.#compareRegions();
    // Skip the check if no peer remembers this member's directory: a power cut soon after they met may have
    // erased that record.
    if (!sim.lasting.some((other) => other !== id && hasMet(sim.member(other).disk.rows(), id))) return [];
    const copy = copies.get(id);
    const rows = disk.rows();
    machine.kill();
    const manner = between(this.#random, 0, 3);
    const isLost = lost.length > 0 || copy === undefined || manner < 2;
    if (isLost) disk.lose();
    else if (manner === 2) disk.restoreSnapshot(copy);
    else disk.restoreEngine(copy);
    const before = isLost || manner === 2 ? null : rows;
    sim.heal(sim.ids);
    machine.bootEvenIfWiped();
    const others = sim.lasting.filter((other) => other !== id);
    const all = [id, ...others];
    if (!sim.passUntil(HEALING_MS_MAX, () => sim.isFullyUp(all))) {
      const status = machine.process?.api?.status();
      const codes = status?.maintenance.exchanges
        .map(({ peer, lastCode }) => `${peer}: ${lastCode}`)
        .join(", ");
      const text = `member ${id} did not recover after its disk was replaced: ${status?.recovery ?? "it is dead"} (${codes})`;
      return [violation("liveness", text)];
    }
    const disks = new Map(all.map((one) => [one, sim.member(one).disk.rows()]));
    const local = sim.regionOf(id);
    const replicas = replicasOfSlot(sim);
    return checkCaughtUp(
      id,
      disks,
      (slot) => replicas(slot).filter((replica) => local.includes(replica)),
      before,
    );
  }

  #heal(): Violation[] {
    const sim = this.#sim;
    sim.healAll();
    sim.passUntil(HEALING_MS_MAX, () => sim.lasting.every((id) => sim.member(id).hasRecovered));
    if (sim.lasting.some((id) => isClockFarAhead(sim, id))) this.#sleep();
    const isFullyUp = sim.passUntil(HEALING_MS_MAX, () => sim.isFullyUp(sim.lasting));
    sim.pass(SETTLING_MS);
    this.#recorder.abandon();
    if (isFullyUp && this.#settles()) return [];
    return [violation("liveness", "the cluster did not become healthy after the faults ended")];
  }

  /**
   * Waits until partition moves and region takeovers have finished and no new ones start. Returns false on
   * timeout.
   */
  #settles(): boolean {
    const sim = this.#sim;
    const { faults } = sim.options;
    if (!faults.includes(MOVES) && !faults.includes(TAKEOVERS)) return true;
    for (let rounds = 0; rounds < MOVING_ROUNDS_MAX; rounds++) {
      if (!sim.passUntil(MOVING_MS_MAX, () => sim.isSettled(sim.lasting))) return false;
      const { epoch } = sim.latestTopology;
      sim.pass(2 * SETTLING_MS);
      if (sim.latestTopology.epoch === epoch) return true;
    }
    return false;
  }

  #sleep(): void {
    const sim = this.#sim;
    for (const id of sim.lasting) sim.member(id).kill();
    sim.pass(CATCHING_UP_MS);
    sim.healAll();
  }

  /** Number of replicas of `key` in the region of `member` whose disks are not lost. */
  #replicasLeft(key: string, member: MemberId): number {
    const { lasting } = this.#sim;
    return localReplicasOf(this.#sim, member)(key).filter((replica) => lasting.includes(replica)).length;
  }

  /**
   * Writes each key once. Registers are overwritten; sets and branches are written with the token of the last
   * read, as their clients do.
   */
  #writeEach(keys: readonly string[]): void {
    const { lasting } = this.#sim;
    keys.forEach((key, index) => {
      const member = lasting[index % lasting.length] ?? 1;
      const isRegister = key.startsWith(FAMILIES.register);
      const isSet = key.startsWith(FAMILIES.set);
      const read = this.#lastReads.get(key);
      if (isRegister) this.#ask(this.#overwrite(key, member));
      else if (read !== undefined) {
        const elements = isSet ? read.operation.elements : null;
        this.#ask({ ...this.#spec(key, member), kind: "put", context: read.token, elements });
      }
    });
    this.#finish();
  }

  #readEach(keys: readonly string[]): void {
    for (const key of keys) {
      for (const member of this.#sim.lasting) this.#read(key, member);
      this.#finish();
    }
  }

  #read(key: string, member: MemberId, tries = 1): void {
    const excuses = tries < TRIES ? ["CORRUPT"] : [];
    this.#ask({ ...this.#spec(key, member), excuses }, (operation, token) => {
      if (operation.ending === "ok")
        this.#lastReads.set(key, { operation, token: { token, from: operation.id, isForeign: false } });
      if (!excuses.includes(operation.code)) return;
      this.#waiting++;
      const again = (): void => {
        this.#waiting--;
        this.#read(key, member, tries + 1);
      };
      this.#sim.scheduler.after(BETWEEN_TRIES_MS * 1000, { onDue: again }, 0);
    });
  }

  /** An overwrite of a register. It may be refused if the key can be global, and has lost its acceptors. */
  #overwrite(key: string, member: MemberId): OperationSpec {
    const { regions = 1, workload } = this.#sim.options;
    const mayFail = regions > 1 && workload.conditionalPercent > 0 && !isDecidable(this.#sim, key);
    return { ...this.#spec(key, member), kind: "put", excuses: mayFail ? ["QUORUM"] : [] };
  }

  #spec(key: string, member: MemberId): OperationSpec {
    return readAfterHealing(member, key, this.#replicasLeft(key, member), TIMEOUT_MS);
  }

  #ask(spec: OperationSpec, onEnded: OperationListener["onEnded"] = () => undefined): void {
    if (spec.replicas > 0) this.#recorder.ask(spec, { onEnded });
  }

  #finish(): void {
    this.#sim.passUntil(2 * TIMEOUT_MS, () => this.#recorder.running === 0 && this.#waiting === 0);
  }
}
