/**
 * Restores from a simulated archive, and checks the result as a quorum read of each key that begins `errorMs`
 * before the instant and ends `errorMs` after it.
 */
import {
  ALL_SLOTS,
  type Bytes,
  type ConflictPolicy,
  type Task,
  keyOfRecordKey,
  typeOf,
  versionsOf,
} from "@kvorum/core";
import { type BackupCatalog, LATEST, Omissions, type Period, type RestoreSelection } from "@kvorum/backup";
import { type History, type Operation, mustReflect } from "../history/history.ts";
import { type MemoryArchive, memorySpill } from "../workloads/backup-process.ts";
import { beginOperation } from "../workloads/begin-operation.ts";
import { NAMESPACE, keyText } from "../workloads/key-bytes.ts";
import { plainRead } from "../workloads/workload-target.ts";
import { readValue, typeWrittenBy } from "../workloads/values.ts";
import { type CoreCode, backupOf } from "../environment/core-code.ts";
import { RetainedOnDisk } from "./retained-writes.ts";
import { RequiredWrites } from "./required-writes.ts";
import { checkReads } from "./quorum-reads.ts";

export interface RestoreTerms {
  readonly policy: ConflictPolicy;
  /** The time of day, in ms since 1970, at which virtual time began. */
  readonly originMs: number;
  /** How far the time of a journal entry may be from true time. */
  readonly errorMs: number;
  /** The region whose streams are restored, or null for all, and the writes that they must have. */
  readonly region: string | null;
  readonly isPromised: (write: Operation) => boolean;
}

export class RestoreChecker {
  readonly #code: CoreCode;
  readonly #archive: MemoryArchive;
  readonly #history: History;
  readonly #terms: RestoreTerms;
  readonly #catalog: BackupCatalog;
  /** The periods for which the archive claims to be complete. */
  readonly periods: readonly Period[];

  constructor(code: CoreCode, archive: MemoryArchive, history: History, terms: RestoreTerms) {
    this.#code = code;
    this.#archive = archive;
    this.#history = history;
    this.#terms = terms;
    const catalog = this.#run(backupOf(code).readCatalog(this.#port));
    this.#catalog = terms.region === null ? catalog : backupOf(code).catalogOfRegion(catalog, terms.region);
    this.periods = backupOf(code).coveredPeriods(this.#catalog, [NAMESPACE], ALL_SLOTS);
  }

  /** The command's choice for an instant; null if it refuses. */
  choose(instant: number, omissions: Omissions): RestoreSelection | null {
    const request = { namespace: null, slots: ALL_SLOTS, allowsIncomplete: false, timeText: String };
    try {
      return backupOf(this.#code).choose(this.#catalog, { ...request, instants: [instant] }, omissions);
    } catch (error) {
      if (error instanceof this.#code.TaskError) return null;
      throw error;
    }
  }

  /**
   * The list of users that the command would restore at an instant, as text; null if it says that it has
   * none.
   */
  usersAt(instant: number): string | null {
    try {
      return this.#run(backupOf(this.#code).usersAt(this.#port, this.#catalog, instant)).join();
    } catch (error) {
      if (error instanceof this.#code.TaskError) return null;
      throw error;
    }
  }

  /** Reads every object, as `kvorum backup verify` does. */
  verify(): void {
    this.#run(backupOf(this.#code).checkObjects(this.#port, this.#catalog, "body", () => undefined));
  }

  /** Whether a restore to the instant would exit with 0. */
  vouchesFor(instant: number): boolean {
    const omissions = new Omissions();
    return this.choose(instant, omissions) !== null && omissions.isEmpty;
  }

  /**
   * Restores to each instant for which the archive claims to be complete, and returns a description of each
   * problem.
   */
  check(instants: readonly number[]): string[] {
    const vouched = instants.filter((atMs) => this.vouchesFor(atMs));
    return this.#judge(vouched.map((atMs) => ({ instant: atMs, fromMs: atMs, toMs: atMs })));
  }

  /**
   * Checks that the latest state has the promised writes until `fromMs`, and nothing that began after
   * `nowMs`.
   */
  checkLatest(fromMs: number, nowMs: number): string[] {
    return this.#judge([{ instant: LATEST, fromMs, toMs: nowMs }]);
  }

  /** Checks each restore as a read that lasts for its period. */
  #judge(restores: readonly (Period & { readonly instant: number })[]): string[] {
    const history = this.#history;
    const keys = [...new Set(history.operations.map(({ key }) => key))];
    const operations = [...history.operations];
    const mistyped = new Set<string>();
    for (const { instant, ...period } of restores) {
      const records = this.recordsAt([instant]);
      for (const [key, [record = null]] of records)
        for (const text of this.#mistyped(key, record)) mistyped.add(text);
      for (const key of keys)
        operations.push(this.#readOf(operations.length + 1, key, records.get(key)?.[0] ?? null, period));
    }
    const { n, scans, powerCuts, clockBoundMs, clocksApartMs, purgesAfterUs = Infinity } = history;
    // A lost disk excuses nothing: the backup has to have the write, or to declare a gap.
    const all = {
      n,
      scans,
      powerCuts,
      lostDisks: [],
      clockBoundMs,
      clocksApartMs,
      purgesAfterUs,
      operations,
    };
    const requiredWrites = new RequiredWrites({
      ...all,
      operations: history.operations.filter(this.#terms.isPromised),
    });
    return checkReads(all, requiredWrites, new RetainedOnDisk([], [], this.#terms.policy === "lww"))
      .filter((violation) => violation.operations.some((id) => id > history.operations.length))
      .map(({ text }) => `restored: ${text}`)
      .concat([...mistyped]);
  }

  /**
   * Checks that undoing the changes from `fromMs` to `toMs` would not overwrite any write made between `toMs`
   * and `nowMs`.
   */
  checkUndo(fromMs: number, toMs: number, nowMs: number): string[] {
    const { policy, errorMs, isPromised } = this.#terms;
    return [...this.recordsAt([fromMs, toMs, nowMs])].flatMap(([key, records]) => {
      if (backupOf(this.#code).undoOf(records, policy, nowMs)?.isChangedSince !== false) return [];
      const read = this.#readOf(0, key, null, { fromMs: nowMs, toMs: nowMs });
      const later = this.#history.operations.filter(
        (write) =>
          write.key === key &&
          write.kind !== "get" &&
          write.ending === "ok" &&
          isPromised(write) &&
          write.invokedUs > this.#usOf(toMs + errorMs) &&
          write.endedUs < read.invokedUs &&
          mustReflect(read, write, this.#history),
      );
      return later.map(({ id }) => `an undo of ${key} would overwrite #${id}`);
    });
  }

  /** Describes each value of a restored record that has another type than its write gave it. */
  #mistyped(key: string, record: Bytes | null): string[] {
    return backupOf(this.#code)
      .liveValues(record, this.#terms.policy, 0)
      .flatMap((version) => {
        const { writer } = readValue(version.value);
        const found = typeOf(version);
        const written = typeWrittenBy(writer, this.#terms.policy);
        return found === written
          ? []
          : [`restored: ${key} has a ${found}, and #${writer} wrote a ${written}`];
      });
  }

  /** The dependencies of a replay. Every request completes immediately. */
  deps() {
    return { archive: this.#port, catalog: this.#catalog, spill: memorySpill(this.#code) };
  }

  recordsAt(instants: readonly number[], namespace = NAMESPACE): Map<string, readonly (Bytes | null)[]> {
    const found = new Map<string, readonly (Bytes | null)[]>();
    const { spill } = this.deps();
    const spec = { namespaces: [namespace], slots: ALL_SLOTS, instants, accepts: () => true };
    this.#run(
      backupOf(this.#code).replay(this.#port, this.#catalog, spec, spill, ({ keys }) => {
        for (const { key, records } of keys) found.set(keyText(keyOfRecordKey(key)), records);
        return this.#atOnce(true);
      }),
    );
    return found;
  }

  #readOf(id: number, key: string, record: Bytes | null, { fromMs, toMs }: Period): Operation {
    const { policy, errorMs } = this.#terms;
    const spec = plainRead(1, key, Math.floor(this.#history.n / 2) + 1, 0);
    const values = backupOf(this.#code)
      .liveValues(record, policy, 0)
      .map(({ value }) => readValue(value).writer);
    const tombstones = versionsOf(record).filter(({ kind }) => kind === "tombstone").length;
    const read = beginOperation(id, spec, this.#usOf(fromMs - errorMs), [toMs]);
    return {
      ...read,
      endedUs: this.#usOf(toMs + errorMs),
      ending: "ok",
      code: "OK",
      values,
      tombstones,
      newest: null,
    };
  }

  #usOf(ms: number): number {
    return (ms - this.#terms.originMs) * 1_000;
  }

  get #port() {
    return this.#archive.port(() => this.#atOnce(undefined));
  }

  #atOnce<Value>(value: Value): Task<Value> {
    return this.#code.wait((resume) => resume(value));
  }

  #run<Result>(task: Task<Result>): Result {
    const outcomes: Result[] = [];
    this.#code.runTask(task, (outcome) => {
      if (outcome instanceof this.#code.TaskError) throw outcome;
      outcomes.push(outcome);
    });
    return outcomes[0] as Result;
  }
}
