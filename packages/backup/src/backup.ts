/**
 * A backup process: follows one stream's journals, takes and renews its snapshots, and prunes it
 * (design/backup.md#archive). The archive is its only state, so it can be killed at any time, and the next
 * process continues from the last chunk.
 */
import {
  ALL_NAMESPACES,
  type Bytes,
  type CoverageGap,
  EMPTY_BYTES,
  type ExportPage,
  HLC_TICKS,
  NEVER,
  type ReaderReport,
  type Share,
  type Task,
  TaskError,
  assert,
  attempt,
  bucketStart,
  bytesEqual,
  bytesOfRows,
  encode,
  runTask,
  wait,
} from "@kvorum/core/for-backup";
import {
  type Archive,
  type BackupSnapshot,
  type SnapshotPage,
  type ChunkHeader,
  type BackupStream,
  PART_PAGES_MAX,
  snapshotPages,
  overlaps,
  partName,
  retentionName,
  slotsOfShard,
  shardsIn,
  streamName,
  usersName,
} from "./archive.ts";
import { UNASSESSED, assess } from "./assessment.ts";
import {
  type BackupCatalog,
  contentsOf,
  emptyStream,
  readCatalog,
  retentionOf,
  timeOfSnapshot,
  withProgress,
} from "./catalog.ts";
import { ClockTimeline } from "./clock-steps.ts";
import { type Followed, lastFollowed, mustHaveFollowed } from "./copies.ts";
import type { StreamListing } from "./listing.ts";
import { LogFollower } from "./log-follower.ts";
import type { BackedUpRegion, BackupHost } from "./ports.ts";
import { prune } from "./prune.ts";
import { FailureReporter } from "./failure-reporter.ts";
import { STREAM_LAG_MS } from "./restorable.ts";
import {
  DEFAULT_RETENTION,
  type RetentionSetting,
  type RetentionState,
  newestRetention,
  withRetentionClock,
} from "./retention.ts";

export interface BackupDeps {
  readonly region: BackedUpRegion;
  readonly archive: Archive;
  readonly host: BackupHost;
  readonly stream: BackupStream;
  /** The name under which the topology lists this backup. */
  readonly reader: string;
  /** This process among the workers of the backup. */
  readonly worker: Share;
  /** Applies unless the archive has a newer setting. */
  readonly retention: RetentionSetting;
  /** The longest time between two chunks. */
  readonly everyMs: number;
  /** Runs after each listing of the stream, to recreate objects that the archive format requires. */
  readonly onAudited?: () => Task;
}

const PART_BYTES = 8 * 1024 * 1024;
/** Snapshots are renewed when the log written since is larger than both the snapshots and this minimum. */
const LOG_BYTES_MIN = 256 * 1024 * 1024;
/** A snapshot reads its pages in sequence, so a single one would mostly wait for members. */
const SNAPSHOTS_AT_ONCE = 4;
const POLL_EVERY_MS = 250;
const CONFIRM_EVERY_MS = 1_000;
/** The archive is listed this often. Each object adds to the pause, up to a limit. */
const AUDIT_EVERY_MS_MIN = 10_000;
const AUDIT_MS_PER_OBJECT = 20;
const AUDIT_EVERY_MS_MAX = 600_000;
/** A gap that may still close gets a new snapshot when it has held the backup back for this long. */
const HELD_BACK_MS = 10_000;

export class Backup {
  readonly #deps: BackupDeps;
  readonly #failures: FailureReporter;
  readonly #shards: readonly number[];
  /** The archive as of the latest listing, and the snapshots of this stream that were left in it. */
  #catalog: BackupCatalog;
  #listed: readonly BackupSnapshot[] = [];
  /** The snapshots that the current chain reaches back to, newest first. */
  #snapshots: readonly BackupSnapshot[] = [];
  /** The snapshots that were stored since the latest listing began, which it may not show. */
  #unlisted: BackupSnapshot[] = [];
  /** The shards whose snapshots are in progress. */
  readonly #copying = new Set<number>();
  /** The log is unbroken for the stamps above this one, as of the latest listing. */
  #logAfter = -Infinity;
  #header: ChunkHeader | null = null;
  /** The user list that this process stored last, or null if the list must be stored again. */
  #users: { readonly name: string; readonly body: Bytes } | null = null;
  /** The phase that was last reported as an event, so that each change is reported once. */
  #phase: "starting" | "complete" | "gap" = "starting";
  /** The instant of the last restore test, in ms since 1970. 0 if there is none. */
  restoreTestedMs = 0;
  /** Set while the latest restore test has failed. The backup then reports that it is not complete. */
  hasFailedRestoreTest = false;
  /** Set while the archive contains a foreign or damaged object, which makes restores fail. */
  #hasBadObject = false;
  #assessment = UNASSESSED;
  #retention: RetentionState;
  /** When the retention clock was last moved, in monotonic ms. */
  #tickedMs: number;

  constructor(deps: BackupDeps) {
    const { shards, workers } = deps.archive;
    this.#deps = deps;
    this.#catalog = { shards, workers, streams: [], foreign: [], missing: [], damaged: [], retentions: [] };
    this.#retention = { ...DEFAULT_RETENTION, ...deps.retention };
    this.#tickedMs = deps.host.nowMs();
    this.#failures = new FailureReporter(deps.host);
    this.#shards = shardsIn(deps.stream.slots, shards);
  }

  /** The latest listing of this worker's stream, which saves a restore test a listing of its own. */
  get listing(): StreamListing {
    return contentsOf(this.#catalog, this.#deps.stream) ?? emptyStream(this.#deps.stream);
  }

  /** The Unix time in ms until which this stream has all writes of its own region; 0 if there is none. */
  get coveredMs(): number {
    return this.#assessment.coveredMs;
  }

  report(): ReaderReport {
    const { restorable, gap } = this.#assessment;
    const isRestorable = !this.hasFailedRestoreTest && !this.#hasBadObject;
    return {
      completeFromMs: restorable.fromMs,
      completeMs: isRestorable ? restorable.toMs : 0,
      restoreTestedMs: this.restoreTestedMs,
      ...gap,
    };
  }

  /** Runs forever. Throws `TaskError` if the archive is unreadable at startup, or another cluster's. */
  *run(): Task {
    const { archive, stream } = this.#deps;
    this.#catalog = yield* readCatalog(archive, (each) => streamName(each) === streamName(stream));
    const [contents] = this.#catalog.streams;
    const [chain = null] = contents?.chains ?? [];
    yield* this.#confirmCluster(yield* lastFollowed(archive, stream, this.#catalog));
    this.restoreTestedMs = contents?.restoreTestedMs ?? 0;
    this.#logAfter = chain?.afterStamp ?? -Infinity;
    this.#header = chain?.header ?? null;
    const setting = newestRetention([this.#retention, retentionOf(this.#catalog)]);
    this.#retention = { ...(chain?.header.retention ?? DEFAULT_RETENTION), ...setting };
    this.#adopt(chain === null ? [] : (contents?.snapshots ?? []));
    const report = (): ReaderReport => this.report();
    const onStored = (header: ChunkHeader): void => this.#onStored(header);
    const retention = (nowMs: number): RetentionState => this.#retentionAt(nowMs);
    const log = new LogFollower(
      { ...this.#deps, failures: this.#failures, report, retention, onStored },
      chain,
    );
    const ended = yield* wait<TaskError | void>((resume) => {
      const upkeep = [this.#renewSnapshots(log), this.#keepUsers(log), this.#keepAuditing(log)];
      for (const task of [log.followMembers(), log.followRegions(), log.storeChunks(), ...upkeep])
        runTask(task, resume);
    });
    if (ended instanceof TaskError) throw ended;
  }

  /** Nothing is written to the archive until it is known not to be that of a copy or an original. */
  *#confirmCluster(followed: Followed | null): Task {
    const { region, host } = this.#deps;
    for (; followed !== null; yield* host.sleep(CONFIRM_EVERY_MS)) {
      const outcome = yield* attempt(mustHaveFollowed(region, followed));
      if (outcome instanceof TaskError && outcome.code === "FOREIGN") throw outcome;
      this.#failures.note("the cluster", outcome);
      if (!(outcome instanceof TaskError)) return;
    }
  }

  #retentionAt(nowMs: number): RetentionState {
    const before = this.#tickedMs;
    this.#tickedMs = this.#deps.host.nowMs();
    return (this.#retention = withRetentionClock(this.#retention, nowMs, this.#tickedMs - before));
  }

  /** Adopts another process's change of the retention period, which arrives with its next chunk. */
  #adoptRetention(log: LogFollower): void {
    const listed = retentionOf(this.#catalog);
    const setting = newestRetention([this.#retention, listed]);
    if (setting.version > listed.version && this.#catalog.streams.some(({ chains }) => chains.length > 0))
      log.expedite();
    if (setting.keepMs !== this.#retention.keepMs) {
      const text = `another backup process has changed the archive's retention period from ${this.#retention.keepMs / 1_000} s to ${setting.keepMs / 1_000} s`;
      this.#deps.host.events.event("warn", "backup-retention", text, { keepMs: setting.keepMs });
    }
    this.#retention = { ...this.#retention, ...setting };
  }

  /** Workers do not list each other's streams. If the archive is full, a later listing tries again. */
  *#announceRetention(): Task {
    const { archive } = this.#deps;
    const name = retentionName(this.#retention);
    if (archive.workers > 1 && name !== retentionName(newestRetention(this.#catalog.retentions)))
      yield* attempt(archive.put(name, EMPTY_BYTES, EMPTY_BYTES));
  }

  #adopt(listed: readonly BackupSnapshot[]): void {
    const unlisted = this.#unlisted.filter((snapshot) => !listed.some(({ id }) => id === snapshot.id));
    this.#listed = listed;
    this.#snapshots = [...unlisted, ...listed].filter((snapshot) => snapshot.logFrom > this.#logAfter);
    if (this.#header !== null) this.#assess(this.#header);
  }

  #assess(header: ChunkHeader): void {
    const { stream } = this.#deps;
    const snapshots = [...new Set([...this.#snapshots, ...this.#listed])];
    const catalog = withProgress(this.#catalog, stream, { header, afterStamp: this.#logAfter }, snapshots);
    this.#assessment = assess(catalog, stream, header, this.#retention.keepMs);
    const text =
      "its latest writes have not reached this region, so the backup is not complete; see: kvorum status";
    for (const name of header.regions) {
      // A region that has a stream is left to its own process, because the listing of that stream may be old.
      const hasStream = this.#catalog.streams.some(({ region }) => region === name);
      const isLate = this.#assessment.lateRegions.includes(name) && !hasStream;
      this.#failures.note(`region ${name}`, isLate ? new TaskError("QUORUM", text) : null);
    }
  }

  #onStored(header: ChunkHeader): void {
    const { events } = this.#deps.host;
    this.#header = header;
    this.#assess(header);
    const { coveredMs, restorable } = this.#assessment;
    const gapStamp = lastEndOf(header.coverage.gaps);
    const newest = [...this.#newestSnapshots().values()];
    const timeline = new ClockTimeline(header.steps);
    const hasGap = newest.some(({ beganStamp }) => beganStamp <= gapStamp);
    if (hasGap && coveredMs > 0 && this.#phase !== "gap") {
      this.#phase = "gap";
      const text =
        "the backup has a gap: some writes may not have been captured from the members' journals. New snapshots will close the gap";
      events.event("error", "backup-gap", text, { fromMs: coveredMs });
    } else if (
      !hasGap &&
      this.#phase !== "complete" &&
      restorable.toMs >= coveredMs - HELD_BACK_MS &&
      coveredMs >= Math.max(1, ...newest.map((snapshot) => timeOfSnapshot({ timeline }, snapshot)))
    ) {
      this.#phase = "complete";
      events.event("info", "backup-complete", "the backup is complete and is capturing all changes", {
        completeMs: coveredMs,
      });
    }
  }

  #newestSnapshots(): ReadonlyMap<number, BackupSnapshot> {
    return new Map(this.#snapshots.toReversed().map((snapshot) => [snapshot.shard, snapshot]));
  }

  *#renewSnapshots(log: LogFollower): Task {
    for (; ; yield* this.#deps.host.sleep(POLL_EVERY_MS))
      while (this.#copying.size < SNAPSHOTS_AT_ONCE && this.#nextShard(log) !== null)
        runTask(this.#copyDueShards(log), (error) =>
          assert(error === undefined, "a snapshot retries every failure"),
        );
  }

  *#copyDueShards(log: LogFollower): Task {
    for (let shard = this.#nextShard(log); shard !== null; shard = this.#nextShard(log)) {
      this.#copying.add(shard);
      yield* this.#takeSnapshot(shard, log);
      this.#copying.delete(shard);
    }
    if (this.#copying.size === 0) log.expedite();
  }

  /** Stores the users whenever they have changed. */
  *#keepUsers(log: LogFollower): Task {
    const { archive, host, stream, region, everyMs } = this.#deps;
    while (log.now.stamp === 0) yield* host.sleep(POLL_EVERY_MS);
    for (; ; yield* host.sleep(everyMs)) {
      // The newest list of any stream is restored, so a cut-off region must not store an old one again.
      if (log.usersStamp > 0 && log.mayHaveOldUsers) continue;
      const body = yield* attempt(region.users());
      this.#failures.note("the user list", body);
      if (body instanceof TaskError || (this.#users !== null && bytesEqual(body, this.#users.body))) continue;
      // Lists are ordered by their stamps, so each stamp must be unique.
      if (log.now.stamp === log.usersStamp) continue;
      const list = { ...log.now, prior: log.usersStamp };
      const name = usersName(stream, list);
      if ((yield* attempt(archive.put(name, EMPTY_BYTES, body))) instanceof TaskError) continue;
      this.#users = { name, body };
      log.usersStamp = list.stamp;
    }
  }

  /** Runs alongside the other tasks, so that a full archive is pruned even if nothing can be stored. */
  *#keepAuditing(log: LogFollower): Task {
    const { host, everyMs } = this.#deps;
    while (log.now.stamp === 0) yield* host.sleep(POLL_EVERY_MS);
    for (;;) {
      const listedMs = log.now.ms;
      const objects = yield* attempt(this.#audit(log));
      this.#failures.note("archive listing and pruning", objects);
      this.#hasBadObject ||= objects instanceof TaskError && ["DAMAGED", "FOREIGN"].includes(objects.code);
      const pauseMs = AUDIT_EVERY_MS_MIN + (objects instanceof TaskError ? 0 : objects * AUDIT_MS_PER_OBJECT);
      const dueMs = host.nowMs() + Math.min(pauseMs, AUDIT_EVERY_MS_MAX, this.#retention.keepMs / 4);
      // While a gap lasts, only the other streams can close it. Their chunks are stored with a delay.
      do yield* host.sleep(Math.min(everyMs, dueMs - host.nowMs()));
      while (host.nowMs() < dueMs && this.#assessment.doubtfulMs < listedMs - STREAM_LAG_MS);
    }
  }

  /** The shard whose snapshot most needs renewal; null if none does, or a gap would make it useless. */
  #nextShard(log: LogFollower): number | null {
    const { gaps, lastChecked, marginMs } = log.coverage.state;
    const lasting = log.coverage
      .openGaps()
      .filter(({ from }) => from.stamp < lastChecked.stamp - HELD_BACK_MS * HLC_TICKS);
    // Until two replicas of each partition have answered, the log has no beginning.
    if (
      lastChecked.stamp === 0 ||
      lasting.some(
        ({ namespace, from, toStamp }) =>
          namespace === ALL_NAMESPACES && from.stamp === 0 && toStamp === NEVER,
      )
    )
      return null;
    const gapStamp = lastEndOf([...gaps, ...lasting]);
    if (log.now.stamp <= gapStamp) return null;
    // A snapshot needs the log from the margin before it, so it waits that long after a lost chunk.
    if (log.now.stamp - marginMs * HLC_TICKS <= this.#logAfter) return null;
    const newest = this.#newestSnapshots();
    const bytesMax = Math.max(
      LOG_BYTES_MIN,
      [...newest.values()].reduce((sum, { bytes }) => sum + bytes, 0),
    );
    const isDue = ({
      beganStamp = 0,
      endedStamp = 0,
      loggedBytes = 0,
    }: Partial<BackupSnapshot> = {}): boolean =>
      beganStamp <= gapStamp ||
      lastChecked.stamp - endedStamp > this.#retention.keepMs * HLC_TICKS ||
      log.loggedBytes - loggedBytes > bytesMax;
    const ageOf = (shard: number): number => newest.get(shard)?.beganStamp ?? 0;
    const due = this.#shards.filter((shard) => !this.#copying.has(shard) && isDue(newest.get(shard)));
    return due.sort((a, b) => ageOf(a) - ageOf(b))[0] ?? null;
  }

  *#takeSnapshot(shard: number, log: LogFollower): Task {
    const { archive, host, stream } = this.#deps;
    const { first, last } = slotsOfShard(shard, archive.shards);
    const id = host.random.u32();
    const startMs = log.now.ms;
    const { loggedBytes } = log;
    const snapshot = {
      shard,
      startMs,
      id,
      part: 0,
      beganStamp: NEVER,
      logFrom: NEVER,
      endedStamp: 0,
      endedMs: 0,
      bytes: 0,
      loggedBytes,
    };
    let [pages, size]: [SnapshotPage[], number] = [[], 0];
    for (let from: Bytes = bucketStart(first, 0, 0); from.length > 0;) {
      const page: ExportPage = yield* this.#retried(() =>
        this.#deps.region.export({ from, lastSlot: last, namespace: 0 }),
      );
      pages.push({ from, logFrom: page.logFrom, rows: page.rows });
      size += bytesOfRows(page.rows);
      snapshot.beganStamp = Math.min(snapshot.beganStamp, page.began.stamp);
      snapshot.logFrom = Math.min(snapshot.logFrom, page.logFrom);
      // The clock may have been stepped while the page was read, which takes no longer than the margin.
      const readMs = Math.max(0, Math.min(page.endedMs - page.began.ms, log.coverage.state.marginMs));
      snapshot.endedStamp = Math.max(snapshot.endedStamp, page.began.stamp + readMs * HLC_TICKS);
      snapshot.endedMs = Math.max(snapshot.endedMs, page.endedMs);
      from = page.next;
      if (from.length > 0 && size < PART_BYTES && pages.length < PART_PAGES_MAX) continue;
      snapshot.bytes += size;
      const name = partName(
        stream,
        from.length === 0 ? snapshot : { shard, startMs, id, part: snapshot.part++ },
      );
      const body = encode(snapshotPages, pages);
      pages = [];
      size = 0;
      yield* this.#retried(() => archive.put(name, EMPTY_BYTES, body));
    }
    this.#unlisted.unshift(snapshot);
    if (snapshot.logFrom > this.#logAfter) this.#snapshots = [snapshot, ...this.#snapshots];
  }

  /** A snapshot may take hours, so a failure repeats only the step that has failed. */
  *#retried<Result>(step: () => Task<Result>): Task<Result> {
    for (;;) {
      const outcome = yield* attempt(step());
      this.#failures.note("the snapshot in progress", outcome);
      if (!(outcome instanceof TaskError)) return outcome;
      yield* this.#deps.host.sleep(POLL_EVERY_MS);
    }
  }

  /**
   * Compares this process's state with the archive's contents, and prunes the archive. Objects that have gone
   * missing make the backup incomplete until the snapshots that needed them are renewed. Returns the number
   * of objects.
   */
  *#audit(log: LogFollower): Task<number> {
    const { archive, host, stream, onAudited } = this.#deps;
    const expectedSnapshots = this.#newestSnapshots();
    const users = this.#users;
    const hasLog = this.#header !== null;
    this.#unlisted = [];
    this.#catalog = yield* readCatalog(archive, ({ slots }) => overlaps(slots, stream.slots));
    this.#adoptRetention(log);
    yield* this.#announceRetention();
    const { streams, foreign, damaged } = this.#catalog;
    const contents = contentsOf(this.#catalog, stream);
    const hadBadObject = this.#hasBadObject;
    this.#hasBadObject = foreign.length + damaged.length > 0;
    if (this.#hasBadObject && !hadBadObject) {
      const text =
        foreign.length > 0
          ? `the archive cannot be restored because ${foreign[0]} was not written by a backup; move the object out of the archive, or restore its original name`
          : `${damaged[0]} is damaged; replace it with an intact copy and run 'kvorum backup verify', or move it out of the archive`;
      host.events.event("error", "backup-bad-object", text, {});
    }
    this.restoreTestedMs = Math.max(this.restoreTestedMs, contents?.restoreTestedMs ?? 0);
    const [chain] = contents?.chains ?? [];
    // If the whole log is gone, it begins again with the next chunk.
    if (chain !== undefined || hasLog) this.#logAfter = chain?.afterStamp ?? log.now.stamp;
    this.#adopt(contents?.snapshots ?? []);
    const found = this.#newestSnapshots();
    const lost = [...expectedSnapshots.keys()].filter((shard) => !found.has(shard)).length;
    if (lost > 0) {
      this.#phase = "starting";
      const text = `objects have disappeared from the archive, so ${lost} of ${this.#shards.length} shards cannot be restored until those shards are backed up again; check that no lifecycle rule expires the archive's current objects`;
      host.events.event("error", "backup-objects-lost", text, { shards: lost });
    }
    if (contents?.users.some((at) => usersName(stream, at) === users?.name) !== true && users === this.#users)
      this.#users = null;
    if (contents !== undefined) {
      const { keepMs, clockMs } = this.#retentionAt(log.now.ms);
      const since = { stamp: log.now.stamp - keepMs * HLC_TICKS, ms: Math.min(log.now.ms, clockMs) - keepMs };
      const kept = yield* prune(archive, contents, since);
      this.#adopt(kept);
      if (kept.length > 0) log.discardBefore(Math.min(...kept.map(({ beganStamp }) => beganStamp)));
      const earliestMs = Math.min(since.ms, ...kept.map((each) => timeOfSnapshot(contents, each)));
      log.coverage.forgetDeleted((at) => at.stamp < since.stamp && contents.timeline.timeOf(at) < earliestMs);
    }
    if (onAudited !== undefined) yield* onAudited();
    return streams.reduce((sum, { objects }) => sum + objects, 0);
  }
}

/** The stamp after which a snapshot closes these gaps, except endless ones, which none closes. */
function lastEndOf(gaps: readonly CoverageGap[]): number {
  return Math.max(0, ...gaps.map(({ toStamp }) => (toStamp === NEVER ? 0 : toStamp)));
}
