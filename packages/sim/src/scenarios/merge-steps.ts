/**
 * The steps shared by the `merge` stress scenario and its schedules, and the checks that need the members'
 * disks.
 */
import {
  type Bytes,
  EACH_QUORUM,
  type MemberId,
  type OutcomeCode,
  QUORUM,
  bytesEqual,
  checkLimits,
  coveredClockOf,
  contextOf,
  decodeConflict,
  dotText,
  hasLive,
  heldOf,
  isRecordKey,
  keyOfRecordKey,
  namespaceOfRecordKey,
  parseConflictKey,
  typeOf,
  versionsOf,
} from "@kvorum/core";
import { checkMergedValues } from "../checkers/merged-values.ts";
import { receiptChecker } from "../checkers/receipts.ts";
import {
  type MergeCommand,
  MergeHistory,
  type MergeOperation,
  TIMEOUT_MS,
  contentOf,
  isKnown,
  operationText,
} from "../history/merge-history.ts";
import { NAMESPACE, keyBytes, keyText } from "../workloads/key-bytes.ts";
import { execute, mergePrograms } from "../workloads/merge-programs.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { SimConfig } from "../environment/config.ts";
import { infoOf } from "../environment/topology.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { MergeCarts } from "./merge-carts.ts";
import { FAST_GC } from "./tombstone-gc.ts";
import { RestoreSteps } from "./restore-steps.ts";
import { CALM_NETWORK } from "./script.ts";

/** No two wall clocks may differ by more than this. */
export const SKEW_MS = 2_000;
export const MERGE_LIMITS = checkLimits({
  ...FAST_GC,
  timeoutMsMax: 3_000,
  recordAgeMsMax: 9_000,
  expiredAgeMsMax: 9_000,
  hintRetryMsMax: 2_000,
  pingEveryMs: 500,
  suspectAfterMs: 1_500,
  scrubIntervalMs: 0,
  // Keeps the wait of a restarted member short.
  clockReserveMs: 400,
});
const WAIT_MS_MAX = 180_000;
const POLL_EVERY_MS = 500;

export class MergeSteps {
  readonly history = new MergeHistory();
  readonly carts: MergeCarts = new MergeCarts(this);
  readonly restores: RestoreSteps;
  readonly sim: SimCluster;
  /** The regions in which requests may fail. A partition between regions does not excuse a failure. */
  readonly impaired = new Set<string>();
  /**
   * The rare cases reached by the time the regions last converged, so that tests can check that the scenario
   * still covers them.
   */
  readonly reached = new Set<"purge" | "freeing" | "ledger" | "new actor" | "lost write" | "siblings">();
  /** The rows of conflict ledgers that are in the history already. */
  readonly #ledgerRows = new Set<Bytes>();
  readonly #problems: string[] = [];
  /** The number of restarts during other faults. */
  restarts = 0;

  constructor(code: CoreCode, members: number, change: Partial<SimConfig> = {}) {
    const network = { ...CALM_NETWORK, farUs: 20_000 };
    const options = {
      policy: "merge",
      regions: 3,
      partitions: 16,
      limits: MERGE_LIMITS,
      awaitsCeiling: true,
      network,
      ...change,
    } as const;
    this.restores = new RestoreSteps(code, members, options, mergePrograms(this.history));
    this.sim = this.restores.sim;
  }

  get operations(): MergeOperation[] {
    return [...this.history.byKey.values()].flat();
  }

  regionOf(member: MemberId): string {
    return infoOf(this.sim.options, member).region;
  }

  /** Sends a command through `member`. If that dies first, the outcome stays unknown. */
  send(member: MemberId, key: string, command: MergeCommand): MergeOperation {
    const { history, sim } = this;
    const operations = history.byKey.get(key) ?? [];
    const operation: MergeOperation = {
      ...command,
      key,
      index: operations.length,
      region: this.regionOf(member),
      beganUs: sim.scheduler.nowUs,
      endedUs: Infinity,
      executions: [],
      isCertain: false,
      dot: null,
    };
    history.byKey.set(key, [...operations, operation]);
    if (command.name === "GET") this.#read(member, operation);
    else this.#write(member, operation);
    return operation;
  }

  /** Cuts the network between the regions of two members. */
  cut(one: MemberId, other: MemberId): void {
    const { sim } = this;
    for (const a of sim.regionOf(one)) for (const b of sim.regionOf(other)) sim.cut(a, b);
  }

  /** Cuts the region of `member` off from all others. */
  isolate(member: MemberId): void {
    const { history, sim } = this;
    const near = sim.regionOf(member);
    for (const a of near) for (const b of sim.ids) if (!near.includes(b)) sim.cut(a, b);
    history.cuts.push({ region: this.regionOf(member), beganUs: sim.scheduler.nowUs, endedUs: Infinity });
  }

  reconnect(): void {
    const { history, sim } = this;
    sim.healLinks(sim.ids);
    for (const cut of history.cuts) cut.endedUs = Math.min(cut.endedUs, sim.scheduler.nowUs);
  }

  /**
   * Runs `change`, in which the region of `member` gives up its data in an orderly way. That excuses no
   * missing write.
   */
  handOver(member: MemberId, change: () => void): void {
    const { history, sim } = this;
    const loss = { region: this.regionOf(member), beganUs: sim.scheduler.nowUs, endedUs: Infinity };
    history.losses.push(loss);
    // The region deletes its ledger with its data, and may store joins until shortly before that.
    const onDue = (): void => {
      this.#readLedgers(sim.regionOf(member));
      if (loss.endedUs === Infinity) sim.scheduler.after(40_000, { onDue }, 0);
    };
    onDue();
    change();
    loss.endedUs = sim.scheduler.nowUs;
  }

  /**
   * Call before these members of one region lose their data. If they are a majority, writes that no other
   * disk has may be lost, unless they had `W each_quorum`.
   */
  noteLoss(members: readonly MemberId[]): void {
    const { history, sim } = this;
    this.#readLedgers();
    if (2 * members.length <= sim.options.replicas) return;
    const region = this.regionOf(members[0] ?? 0);
    const { nowUs } = sim.scheduler;
    history.losses.push({ region, beganUs: nowUs, endedUs: nowUs });
    const left = this.records(sim.memberIds.filter((id) => !members.includes(id)));
    for (const operation of [...this.operations, ...this.carts.writes]) {
      const { key, dot, beganUs } = operation;
      if (operation.w === EACH_QUORUM) continue;
      if (operation.region !== region || dot === null || beganUs < (history.convergedUs.at(-1) ?? 0))
        continue;
      operation.isCertain &&=
        left
          .get(key)
          ?.some((record) => coveredClockOf(contextOf(record), dot.member, dot.start) >= dot.clock) === true;
      if (!operation.isCertain && left.has(key)) this.reached.add("lost write");
    }
  }

  /**
   * Ends all network partitions, and waits without any request until all replicas are equal and no key with a
   * value has siblings. Then reads every key in every region.
   */
  converge(): void {
    const { history, sim, restores } = this;
    this.reconnect();
    const members = restores.membersWith(NAMESPACE);
    const readers = [...new Map(members.map((id) => [this.regionOf(id), id])).values()];
    const isDone = this.#await("not converged", (records) => {
      const [first = new Uint8Array(0)] = records;
      const isJoined =
        versionsOf(first).length === 1 || !hasLive(first, sim.member(1).clock.wallMs() - SKEW_MS);
      return (
        isJoined &&
        records.length === readers.length * sim.options.replicas &&
        records.every((each) => bytesEqual(each, first))
      );
    });
    // A disk shows a record before its fsync has ended, and a read only afterwards.
    sim.pass(POLL_EVERY_MS);
    if (isDone) history.convergedUs.push(sim.scheduler.nowUs);
    this.impaired.clear();
    for (const key of history.byKey.keys())
      for (const reader of readers) this.send(reader, key, { name: "GET", field: "", ttlMs: 0 });
    sim.pass(100);
    this.#problems.push(...this.carts.check(readers));
    this.#readLedgers();
    this.#checkActors();
    const states = sim.members.flatMap(({ process }) => process?.api?.status().tombstoneGc ?? []);
    if (states.some(({ purged }) => purged > 0)) this.reached.add("purge");
    if (states.some(({ freedBytes }) => freedBytes > 0)) this.reached.add("freeing");
    if (history.logged.size > 0) this.reached.add("ledger");
  }

  /** Deletes all keys, and waits until no disk has a record of any. */
  purgeAll(): void {
    const members = this.restores.membersWith(NAMESPACE);
    for (const [i, key] of [...this.history.byKey.keys()].entries())
      this.send(members[i % members.length] ?? 1, key, { name: "DEL", field: "", ttlMs: 0 });
    this.carts.deleteAll(members[0] ?? 1);
    this.#await("not purged", () => false);
  }

  /** Returns a description of each problem so far. Call `converge` first. */
  judge(): string[] {
    const fatals = this.sim.members.flatMap((member) => member.fatals.filter((code) => code !== "removed"));
    return [
      ...fatals,
      ...this.#problems,
      ...checkMergedValues(this.history, { ...MERGE_LIMITS, skewMs: SKEW_MS }),
    ];
  }

  /** By key, the records on the disks of these members. */
  records(members = this.sim.memberIds): Map<string, Bytes[]> {
    const records = new Map<string, Bytes[]>();
    for (const id of members)
      for (const [storageKey, record] of this.sim.member(id).disk.rows()) {
        if (!isRecordKey(storageKey) || namespaceOfRecordKey(storageKey) !== NAMESPACE) continue;
        const key = keyText(keyOfRecordKey(storageKey));
        records.set(key, [...(records.get(key) ?? []), record]);
      }
    return records;
  }

  #read(member: MemberId, operation: MergeOperation): void {
    const { process } = this.sim.member(member);
    if (process?.admits({ onDue: () => undefined }, 0) !== true) return;
    process.api?.get(
      {
        namespace: NAMESPACE,
        key: keyBytes(operation.key),
        r: QUORUM,
        metadataOnly: false,
        repair: "none",
        timeoutMs: TIMEOUT_MS,
      },
      {
        onGet: (_tag, result) => {
          if (result.code === "OK")
            operation.executions = [execute(operation, contentOf(heldOf(result.newestLive())), result.nowMs)];
          this.#end(operation, result.code, result.text);
        },
      },
      0,
    );
  }

  #write(member: MemberId, operation: MergeOperation): void {
    const { key, index, name, w = QUORUM } = operation;
    const checkReceipt = receiptChecker(this.sim, member, key, w);
    const siblings = name === "IDLE" ? this.#commonSiblings(member, key) : "";
    const spec = {
      change: "apply",
      value: keyBytes(String(index)),
      want: "nothing",
      w,
      wantReceipt: true,
      timeoutMs: TIMEOUT_MS,
    } as const;
    this.restores.script.conditional(member, key, spec, ({ code, text, bytes, receipt }) => {
      const chosen = code === "OK" && bytes !== null ? Number(keyText(bytes)) : -1;
      if (isKnown(code, text)) operation.executions = operation.executions.filter((_, i) => i === chosen);
      operation.dot = receipt?.dot ?? null;
      if (receipt !== null) this.#problems.push(...checkReceipt(receipt));
      if (receipt?.servedBy !== undefined)
        this.#problems.push(
          `not local: in ${key}, ${operationText(operation)} is served by ${receipt.servedBy}`,
        );
      this.#end(operation, code, text);
      if (code !== "OK" || siblings === "" || this.impaired.has(operation.region)) return;
      const onDue = (): void => {
        if (siblings === this.#commonSiblings(member, key))
          this.#problems.push(`not joined: in ${key}, ${operationText(operation)} leaves siblings`);
      };
      // The storage engine may apply a record a moment after it is acknowledged.
      this.sim.scheduler.after(5_000, { onDue }, 0);
    });
  }

  #end(operation: MergeOperation, code: OutcomeCode, text: string): void {
    operation.isCertain = code === "OK";
    if (isKnown(code, text)) operation.endedUs = this.sim.scheduler.nowUs;
    const mayFail =
      operation.w === EACH_QUORUM ? this.impaired.size > 0 : this.impaired.has(operation.region);
    if (code === "CONFLICT" || (code !== "OK" && !mayFail))
      this.#problems.push(
        `refused: in ${operation.key}, ${operationText(operation)} ends in ${code} ${text}`,
      );
  }

  /**
   * The dots of the siblings of `key` as text, if all replicas in the region of `member` have the same ones.
   * Otherwise empty.
   */
  #commonSiblings(member: MemberId, key: string): string {
    const records = this.records(this.sim.regionOf(member)).get(key) ?? [];
    const [first = [], ...others] = records.map((record) =>
      versionsOf(record).map(({ dot }) => dotText(dot)),
    );
    const isCommon =
      records.length >= this.sim.options.replicas && others.every((dots) => dots.join() === first.join());
    return isCommon && first.length > 1 ? first.join() : "";
  }

  /**
   * Waits until the cluster is healthy and the records of each key satisfy `isDone`. Reports `rule` on
   * timeout.
   */
  #await(rule: string, isDone: (records: readonly Bytes[]) => boolean): boolean {
    const { sim } = this;
    let left: string[] = [];
    for (let ms = 0; ms < WAIT_MS_MAX; ms += POLL_EVERY_MS) {
      sim.pass(POLL_EVERY_MS);
      left = [...this.records()].filter(([, records]) => !isDone(records)).map(([key]) => key);
      if (left.length === 0 && sim.isFullyUp(sim.memberIds)) return true;
    }
    this.#problems.push(`${rule}: ${left.join(", ") || "some members do not serve"}`);
    return false;
  }

  #readLedgers(members = this.sim.ids): void {
    const { logged } = this.history;
    for (const id of members)
      for (const [storageKey, row] of this.sim.member(id).disk.rows()) {
        if (parseConflictKey(storageKey) === null || this.#ledgerRows.has(row)) continue;
        this.#ledgerRows.add(row);
        const entry = decodeConflict(row);
        if (entry?.namespace !== NAMESPACE || entry.value === null) continue;
        const key = keyText(entry.key);
        logged.set(key, [
          ...(logged.get(key) ?? []),
          contentOf({ ...entry, value: entry.value, type: typeOf(entry) }),
        ]);
      }
  }

  /**
   * A key has one actor per region. After a loss, each recovering replica may replace the region's actor
   * once, and so may each restart while other members are unreachable. A key that is written while it is
   * being purged also keeps its earlier actors.
   */
  #checkActors(): void {
    const { history, sim } = this;
    const most = 3 + history.losses.length * sim.options.replicas + this.restarts;
    for (const [key, [record = null]] of this.records()) {
      const actors = Math.max(...versionsOf(record).map(({ merge }) => merge?.seen.length ?? 0));
      const isLasting =
        history.byKey.get(key)?.every(({ name }) => name === "INCR" || name === "GET") === true;
      if (actors > 3) this.reached.add("new actor");
      if (actors > (isLasting ? most : 2 * most))
        this.#problems.push(`too many actors: ${key} has ${actors}`);
    }
  }
}
