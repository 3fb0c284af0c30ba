/**
 * A backup process: follows one lane's journals, takes and renews its bases, and prunes it (ADR 71). It keeps nothing but the
 * archive, so it can be killed at any time, and the next process continues from the last chunk.
 */
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import { type Task, TaskError, attempt, runTask, wait } from "../base/task.ts";
import { encode } from "../calls/codec.ts";
import { NEVER, completeUntil } from "../changes/coverage.ts";
import type { ExportPage } from "../changes/export-page.ts";
import { bytesOfRows } from "../pages/record-page.ts";
import { bucketStart } from "../storage/keyspace.ts";
import {
  type Archive,
  type Base,
  type BasePage,
  type ChunkHead,
  type Lane,
  PART_PAGES_MAX,
  basePages,
  partName,
  slotsOfStripe,
  stripesIn,
} from "./archive.ts";
import { reaches, readCatalogue } from "./catalogue.ts";
import { LogFollower } from "./log-follower.ts";
import type { BackedUpRegion, BackupHost } from "./ports.ts";
import { prune } from "./prune.ts";
import { Troubles } from "./troubles.ts";

export interface BackupParts {
  readonly region: BackedUpRegion;
  readonly archive: Archive;
  readonly host: BackupHost;
  readonly lane: Lane;
  /** The name under which the topology lists this backup. */
  readonly reader: string;
  /** How far back a restore must be possible, and the longest time between two chunks. */
  readonly keepMs: number;
  readonly everyMs: number;
}

const PART_BYTES = 8 * 1024 * 1024;
/** Bases are renewed when the log since is larger than they are, and larger than this. */
const LOG_BYTES_MIN = 256 * 1024 * 1024;
const LOOK_EVERY_MS = 250;
const PRUNE_EVERY_MS_MAX = 3_600_000;
/** A gap that may still close gets a new base when it has held the backup back for this long. */
const HELD_BACK_MS = 10_000;

export class Backup {
  readonly #parts: BackupParts;
  readonly #troubles: Troubles;
  readonly #stripes: readonly number[];
  /** The bases that the current chain reaches back to, newest first. */
  #bases: readonly Base[] = [];
  /** The phase that was last reported as an event, so that each change is reported once. */
  #phase: "starting" | "complete" | "gap" = "starting";
  /** The instant until which the lane can be restored, and that of the last drill, in ms since 1970. 0 if there is none. */
  completeMs = 0;
  drilledMs = 0;

  constructor(parts: BackupParts) {
    this.#parts = parts;
    this.#troubles = new Troubles(parts.host);
    this.#stripes = stripesIn(parts.lane.slots, parts.archive.stripes);
  }

  /** Runs until the process ends. Throws `TaskError` if the archive cannot be read at first, or the cluster is another one. */
  *run(): Task {
    const { archive, lane } = this.#parts;
    const { lanes, drilledMs } = yield* readCatalogue(archive, lane);
    const [chain = null] = lanes[0]?.chains ?? [];
    this.#bases = (lanes[0]?.bases ?? []).filter((base) => reaches(chain?.chunks ?? [], base));
    this.drilledMs = drilledMs;
    if (chain !== null) this.#measure(chain.head);
    const report = () => ({ completeMs: this.completeMs, drilledMs: this.drilledMs });
    const onStored = (head: ChunkHead): void => this.#onStored(head);
    const log = new LogFollower({ ...this.#parts, troubles: this.#troubles, report, onStored }, chain);
    const ended = yield* wait<TaskError | void>((resume) => {
      for (const task of [log.followMembers(), log.storeChunks(), this.#keepBases(log)])
        runTask(task, resume);
    });
    if (ended instanceof TaskError) throw ended;
  }

  #measure(head: ChunkHead): void {
    const served = head.coverage.namespaces.filter(({ absentMs }) => absentMs === NEVER);
    const untilMs = new Map<number, number>();
    for (const { stripe, beganStamp, endedMs } of this.#bases) {
      const toMs = Math.min(
        ...served.map(({ id }) => completeUntil(head.gaps, id, beganStamp)),
        head.coverage.looked.ms,
      );
      if (toMs >= endedMs) untilMs.set(stripe, Math.max(toMs, untilMs.get(stripe) ?? 0));
    }
    this.completeMs = Math.min(...this.#stripes.map((stripe) => untilMs.get(stripe) ?? 0));
  }

  #onStored(head: ChunkHead): void {
    const { events } = this.#parts.host;
    this.#measure(head);
    const gapStamp = Math.max(0, ...head.coverage.gaps.map(({ toStamp }) => toStamp));
    const newest = [...this.#newestBases().values()];
    const hasGap = newest.some(({ beganStamp }) => beganStamp <= gapStamp);
    if (hasGap && this.completeMs > 0 && this.#phase !== "gap") {
      this.#phase = "gap";
      const text =
        "the backup has a gap: some writes may be in no journal that it could read; new bases will close it";
      events.event("error", "backup-gap", text, { fromMs: this.completeMs });
    } else if (
      !hasGap &&
      this.#phase !== "complete" &&
      this.completeMs >= Math.max(1, ...newest.map(({ endedMs }) => endedMs))
    ) {
      this.#phase = "complete";
      events.event("info", "backup-complete", "the backup is complete, and follows all changes", {
        completeMs: this.completeMs,
      });
    }
  }

  #newestBases(): ReadonlyMap<number, Base> {
    return new Map(this.#bases.toReversed().map((base) => [base.stripe, base]));
  }

  *#keepBases(log: LogFollower): Task {
    const { host, keepMs } = this.#parts;
    const pruneEveryMs = Math.min(PRUNE_EVERY_MS_MAX, keepMs / 4);
    for (let pruneMs = host.nowMs() + Math.min(pruneEveryMs, 60_000); ;) {
      const stripe = this.#nextStripe(log);
      if (stripe === null) yield* host.sleep(LOOK_EVERY_MS);
      else {
        yield* this.#takeBase(stripe, log);
        if (this.#nextStripe(log) === null) log.hurry();
      }
      if (host.nowMs() < pruneMs || log.now.ms === 0) continue;
      pruneMs = host.nowMs() + pruneEveryMs;
      this.#troubles.note("the pruning of old objects", yield* attempt(this.#prune(log)));
    }
  }

  /** The stripe whose base is most in need of renewal; null if none is, or if a gap would make a new base useless. */
  #nextStripe(log: LogFollower): number | null {
    const { gaps, looked } = log.coverage.state;
    const lasting = log.coverage.openGaps().filter(({ fromMs }) => fromMs < looked.ms - HELD_BACK_MS);
    // Until two replicas of each partition have answered, the log has no beginning.
    if (
      looked.stamp === 0 ||
      lasting.some(({ namespace, fromMs, toStamp }) => namespace === 0 && fromMs === 0 && toStamp === NEVER)
    )
      return null;
    const gapStamp = Math.max(
      0,
      ...[...gaps, ...lasting].map(({ toStamp }) => (toStamp === NEVER ? 0 : toStamp)),
    );
    if (log.now.stamp <= gapStamp) return null;
    const newest = this.#newestBases();
    const bytesMax = Math.max(
      LOG_BYTES_MIN,
      [...newest.values()].reduce((sum, { bytes }) => sum + bytes, 0),
    );
    const isDue = ({ beganStamp = 0, endedMs = 0, loggedBytes = 0 }: Partial<Base> = {}): boolean =>
      beganStamp <= gapStamp ||
      looked.ms - endedMs > this.#parts.keepMs ||
      log.loggedBytes - loggedBytes > bytesMax;
    const ageOf = (stripe: number): number => newest.get(stripe)?.beganStamp ?? 0;
    const due = this.#stripes.filter((stripe) => isDue(newest.get(stripe)));
    return due.sort((a, b) => ageOf(a) - ageOf(b))[0] ?? null;
  }

  *#takeBase(stripe: number, log: LogFollower): Task {
    const { archive, host, lane } = this.#parts;
    const { first, last } = slotsOfStripe(stripe, archive.stripes);
    const [id, startMs, { loggedBytes }] = [host.random.u32(), log.now.ms, log];
    const base = {
      stripe,
      startMs,
      id,
      part: 0,
      beganStamp: NEVER,
      logFrom: NEVER,
      endedMs: 0,
      bytes: 0,
      loggedBytes,
    };
    let [pages, size]: [BasePage[], number] = [[], 0];
    for (let from: Bytes = bucketStart(first, 0, 0); from.length > 0;) {
      const page: ExportPage = yield* this.#retried(() =>
        this.#parts.region.export({ from, lastSlot: last, namespace: 0 }),
      );
      pages.push({ from, logFrom: page.logFrom, rows: page.rows });
      size += bytesOfRows(page.rows);
      base.beganStamp = Math.min(base.beganStamp, page.began.stamp);
      base.logFrom = Math.min(base.logFrom, page.logFrom);
      base.endedMs = Math.max(base.endedMs, page.endedMs);
      from = page.next;
      if (from.length > 0 && size < PART_BYTES && pages.length < PART_PAGES_MAX) continue;
      base.bytes += size;
      const name = partName(lane, from.length === 0 ? base : { stripe, startMs, id, part: base.part++ });
      const body = encode(basePages, pages);
      [pages, size] = [[], 0];
      yield* this.#retried(() => archive.put(name, EMPTY_BYTES, body));
    }
    this.#bases = [base, ...this.#bases];
  }

  /** A base may take hours, so a failure repeats only the step that has failed. */
  *#retried<Result>(step: () => Task<Result>): Task<Result> {
    for (;;) {
      const outcome = yield* attempt(step());
      this.#troubles.note("the base that is being taken", outcome);
      if (!(outcome instanceof TaskError)) return outcome;
      yield* this.#parts.host.sleep(LOOK_EVERY_MS);
    }
  }

  /** Also notices objects that have gone missing, and so has the bases renewed that needed them. */
  *#prune(log: LogFollower): Task {
    const { archive, lane, keepMs } = this.#parts;
    const {
      lanes: [contents],
      drilledMs,
    } = yield* readCatalogue(archive, lane);
    this.drilledMs = Math.max(this.drilledMs, drilledMs);
    const kept = contents === undefined ? [] : yield* prune(archive, contents, log.now.ms - keepMs);
    this.#bases = kept.filter((base) => reaches(contents?.chains[0]?.chunks ?? [], base));
    if (kept.length > 0) log.coverage.forgetGaps(Math.min(...kept.map(({ beganStamp }) => beganStamp)));
  }
}
