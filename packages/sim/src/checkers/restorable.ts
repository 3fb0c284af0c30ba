/**
 * Checks what is said to be restorable (`backup/src/restorable.ts`). The periods that a verification lists,
 * the reports in the members' status, and the exit code of a restore must agree, and a time that was
 * restorable must stay so until retention ends it.
 */
import {
  Omissions,
  type Period,
  contains,
  outside,
  overlaps,
  slotsOfWorker,
  without,
  workersOn,
} from "@kvorum/backup";
import { type Prng, SLOTS, WHOLE, localRegion, msOfHlc } from "@kvorum/core";
import { type CoreCode, backupOf } from "../environment/core-code.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { NAMESPACE } from "../workloads/key-bytes.ts";
import type { RestoreChecker } from "./restored.ts";

const EVERYTHING = { namespace: null, slots: { first: 0, last: SLOTS - 1 } };
/** The data that the backup of every region reports on. */
const COMMON = { ...EVERYTHING, namespace: "default" };
const INSTANTS = 4;
/** In a calm cluster, a report is at most this far behind the archive. */
const REPORT_LAG_MS = 4_000;
/**
 * A new namespace is dated by the confirmations of one stream, which lag behind those of all streams together
 * by up to this.
 */
const CREATION_ERROR_MS = 2_000;

export class RestorableChecker {
  readonly #sim: SimCluster;
  readonly #code: CoreCode;
  readonly #random: Prng;
  /** The periods that the previous check found. */
  #promised: readonly Period[] = [];
  #lastNamespaceId = 0;
  readonly #sightings: { readonly atMs: number; readonly id: number }[] = [];

  constructor(sim: SimCluster, code: CoreCode, random: Prng) {
    this.#sim = sim;
    this.#code = code;
    this.#random = random;
  }

  /** Notes that a namespace has existed for some seconds at `atMs`, and goes on to exist. */
  sawNamespace(id: number, atMs: number): void {
    this.#sightings.push({ atMs, id });
  }

  /** Times from `sinceMs` on are within the retention period. Returns a description of each problem. */
  check(restored: RestoreChecker, sinceMs: number, nowMs: number): string[] {
    const code = this.#code;
    const { catalog } = restored.deps();
    const gaps = backupOf(code).gapsOf(catalog, EVERYTHING);
    const periods = outside(gaps);
    const isListed = (ms: number): boolean => periods.some((period) => contains(period, ms));
    const firstMs = periods[0]?.fromMs ?? nowMs;
    const instants = [
      ...periods.flatMap(({ fromMs, toMs }) => [fromMs - 1, fromMs, toMs, toMs + 1]),
      ...Array.from({ length: INSTANTS }, () => firstMs + this.#random.below(Math.max(1, nowMs - firstMs))),
    ];
    // Only later events show that a region was about to be lost, or that the clock was wrong.
    const excused = [
      ...gaps.filter(({ kind }) => kind === "discarded" || kind === "clock"),
      ...outside([{ fromMs: sinceMs, toMs: nowMs }]),
    ];
    const promisedMs = this.#promised.at(-1)?.toMs ?? 0;
    const created = gaps.filter(
      ({ namespace, fromMs }) =>
        namespace !== undefined &&
        namespace.id > this.#lastNamespaceId &&
        fromMs > promisedMs - CREATION_ERROR_MS,
    );
    const lost = without(this.#promised, [...periods, ...excused, ...created]);
    this.#lastNamespaceId = Math.max(
      0,
      ...catalog.streams.map(({ chains }) => chains[0]?.header.coverage.lastNamespaceId ?? 0),
    );
    this.#promised = without(periods, excused);
    const reportable = [...backupOf(code).restorablePeriods(catalog, COMMON), ...excused];
    // A region that is leaving no longer serves the common data, so only the other regions report on it.
    const isAbsent = (region: string, ms: number): boolean =>
      catalog.streams
        .flatMap((stream) => (stream.region === region ? (stream.chains[0]?.header.gaps ?? []) : []))
        .some(
          ({ namespace, from, toStamp }) => namespace === NAMESPACE && from.ms < ms && ms <= msOfHlc(toStamp),
        );
    return [
      ...instants
        .filter((ms) => restored.vouchesFor(ms) !== isListed(ms))
        .map((ms) => `a verification and a restore disagree about ${ms}`),
      ...lost.map(({ fromMs, toMs }) => `the time from ${fromMs} to ${toMs} is no longer restorable`),
      ...this.#reports()
        .filter(({ region, completeMs }) => !isAbsent(region, completeMs))
        .filter(({ completeMs }) => !reportable.some((period) => contains(period, completeMs)))
        .map(({ completeMs }) => `the status reports ${completeMs}, which is not restorable`),
      ...this.#sightings
        .filter(({ atMs }) => isListed(atMs))
        .filter(
          ({ atMs, id }) =>
            !restored.choose(atMs, new Omissions())?.namespaces.some((each) => each.id === id),
        )
        .map(({ atMs, id }) => `a restore to ${atMs} leaves out namespace ${id} without a warning`),
    ];
  }

  /**
   * Once all is well, and all regions serve all namespaces, the status must show the archive's end and its
   * latest gap. A worker lists only its own slots, so it dates a deleted namespace by when it has noticed the
   * deletion itself.
   */
  checkCalm(restored: RestoreChecker, sinceMs: number): string[] {
    const code = this.#code;
    const { catalog } = restored.deps();
    const gapsOfWorkers = workersOn(WHOLE, catalog.workers).map((worker) => {
      const slots = slotsOfWorker(worker, EVERYTHING.slots, catalog.shards);
      const streams = catalog.streams.filter((stream) => overlaps(stream.slots, slots));
      return backupOf(code).gapsOf({ ...catalog, streams }, { namespace: null, slots });
    });
    const last = outside(gapsOfWorkers.flat()).at(-1) ?? { fromMs: 0, toMs: 0 };
    // A worker reports only its latest gap, so an earlier one does not count, even if it overlaps the gap of
    // another worker.
    const reported = gapsOfWorkers.flatMap((gaps) => {
      const [before, after] = outside(gaps).slice(-2);
      return before === undefined || after === undefined || after.fromMs < sinceMs
        ? []
        : { fromMs: before.toMs + 1, toMs: after.fromMs - 1 };
    });
    const [previous, next] = outside(reported).slice(-2);
    // A gap that retention is about to end may or may not be shown.
    const isAmbiguous = Math.abs(last.fromMs - sinceMs) < REPORT_LAG_MS;
    const expected =
      previous === undefined || next === undefined ? "0 to 0" : `${previous.toMs} to ${next.fromMs}`;
    return this.#reports().flatMap(({ completeMs, gapFromMs, gapToMs }) => [
      ...(completeMs < last.toMs - REPORT_LAG_MS
        ? [`the status ends at ${completeMs}, the archive at ${last.toMs}`]
        : []),
      ...(isAmbiguous || `${gapFromMs} to ${gapToMs}` === expected
        ? []
        : [`the status shows a gap from ${gapFromMs} to ${gapToMs}, the archive from ${expected}`]),
    ]);
  }

  #reports() {
    return this.#sim.memberIds
      .flatMap((id) => {
        const api = this.#sim.member(id).process?.api;
        return (
          api?.status().backups.map((report) => ({ ...report, region: localRegion(api.topology).name })) ?? []
        );
      })
      .filter(({ removedRegion }) => removedRegion === undefined);
  }
}
