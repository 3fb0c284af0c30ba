/** Follows the journals of a region's members, and stores their entries as the chunks of a log. */
import {
  ALL_NAMESPACES,
  Coverage,
  HLC_TICKS,
  type JournalCursor,
  type JournalPage,
  type JournalRequest,
  type JournalTime,
  type MemberId,
  NEVER,
  NOTHING_COVERED,
  PROTOCOL_STORED,
  type ReaderReport,
  type ReplicationLag,
  type Share,
  type Task,
  TaskError,
  type Topology,
  advanced,
  attempt,
  completeUntil,
  encode,
  memberOf,
  readChanges,
  regionNames,
  regionsToConfirm,
  runTask,
  systemNamespaceOf,
  writersOf,
} from "@kvorum/core/for-backup";
import {
  type Archive,
  type LogChunk,
  type ChunkHeader,
  type BackupStream,
  chunkHeader,
  chunkName,
} from "./archive.ts";
import type { ChunkChain } from "./catalog.ts";
import { ChunkBuffer } from "./chunk-buffer.ts";
import { type ClockStep, ClockTimeline, withStep } from "./clock-steps.ts";
import { mustHaveFollowed } from "./copies.ts";
import type { BackedUpRegion, BackupHost } from "./ports.ts";
import type { FailureReporter } from "./failure-reporter.ts";
import {
  type StreamHistory,
  NO_HISTORY,
  historySince,
  withLayout,
  withConfirmation,
  confirmationOf,
} from "./history.ts";
import type { RetentionState } from "./retention.ts";

export interface LogFollowerDeps {
  readonly region: BackedUpRegion;
  readonly archive: Archive;
  readonly host: BackupHost;
  readonly failures: FailureReporter;
  readonly stream: BackupStream;
  /** The name under which the topology lists this backup. */
  readonly reader: string;
  readonly worker: Share;
  /** The longest time between two chunks. */
  readonly everyMs: number;
  readonly report: () => ReaderReport;
  readonly retention: (nowMs: number) => RetentionState;
  readonly onStored: (header: ChunkHeader) => void;
}

const CHUNK_BYTES = 16 * 1024 * 1024;
/** The polling interval for a member whose journal has been read to the end. */
const ASK_EVERY_MS = 400;
const STEP_MS = 100;
/** A region that is connected has always confirmed its writes up to this long ago. */
export const CONFIRMED_WITHIN_MS = 5_000;
/** The latest time that a member has reported is too old to date a change after this long. */
const SILENT_MS = 3_000;
const RETRY_MS = 1_000;
/** A clock step before all snapshots is still needed, to show that one was taken with a wrong clock. */
const STEPS_KEPT_MS = 7 * 86_400_000;
/** Limits the pages that can arrive after the buffer is full. */
const ASKING_MAX = 32;

export class LogFollower {
  readonly #deps: LogFollowerDeps;
  readonly #buffer = new ChunkBuffer();
  readonly coverage: Coverage;
  /** The latest moment and epoch that a member has reported. */
  now: JournalTime = { stamp: 0, ms: 0 };
  usersStamp: number;
  #epoch = 0;
  /** The protocol version in the header of the chain that is continued. */
  readonly #protocol: number;
  #topology: Topology | null = null;
  /** True if a member's topology does not list the reader, which may then have to register again. */
  #isUnknown = false;
  #last: LogChunk | null;
  #loggedBytes: number;
  #beganMs: number;
  #regions: readonly string[];
  #steps: readonly ClockStep[];
  #timeline: ClockTimeline;
  /** The latest reading of each member's clocks. */
  readonly #readings: Map<MemberId, JournalTime>;
  /** The positions in the last stored chunk. Members must keep what follows, in case this one crashes. */
  #saved: ReadonlyMap<MemberId, JournalCursor | null>;
  readonly #followed = new Set<MemberId>();
  #history: StreamHistory;
  /** When a member last answered, and when one did so under a known topology, in monotonic ms. */
  #answeredMs: number;
  #heardMs: number;
  /** When each region was last unreachable, in monotonic ms, until all its writes are accounted for. */
  readonly #unreachableMs = new Map<string, number>();
  #reachable: readonly string[] = [];
  /** Set when the members have turned out to be those of another cluster. */
  #foreign: TaskError | null = null;
  #asking = 0;
  #dueMs = 0;

  /** Continues `chain`, or begins a log if that is null. */
  constructor(deps: LogFollowerDeps, chain: ChunkChain | null) {
    this.#deps = deps;
    this.coverage = new Coverage(chain?.header.coverage ?? NOTHING_COVERED);
    this.#last = chain?.runs.at(-1)?.last ?? null;
    this.#protocol = Math.max(chain?.header.protocol ?? 0, PROTOCOL_STORED);
    this.#loggedBytes = chain?.header.loggedBytes ?? 0;
    this.#beganMs = chain?.header.beganMs ?? 0;
    this.#regions = chain?.header.regions ?? [];
    this.#steps = chain?.header.steps ?? [];
    this.#timeline = new ClockTimeline(this.#steps);
    this.usersStamp = chain?.header.usersStamp ?? 0;
    this.#readings = new Map([...this.coverage.cursors].map(([member, { through }]) => [member, through]));
    this.#saved = this.#positions();
    this.#history = chain?.header.history ?? NO_HISTORY;
    this.#answeredMs = deps.host.nowMs();
    this.#heardMs = deps.host.nowMs() - this.#history.silentMs;
  }

  /** Discards the gaps and the history from before `stamp`, and much older clock steps. */
  discardBefore(stamp: number): void {
    const { namespaces, marginMs } = this.coverage.state;
    this.coverage.discardGaps(stamp);
    this.#history = historySince(this.#history, stamp - marginMs * HLC_TICKS, (id) =>
      namespaces.some((each) => each.id === id),
    );
    this.#steps = this.#steps.filter(({ to }) => to.stamp >= stamp - STEPS_KEPT_MS * HLC_TICKS);
  }

  get loggedBytes(): number {
    return this.#loggedBytes;
  }

  /** Whether the regions that cannot be reached could have changed the users on their own. */
  get mayHaveOldUsers(): boolean {
    const topology = this.#topology;
    if (topology === null) return true;
    const current = [this.#deps.stream.region, ...this.#reachable];
    return regionsToConfirm(writersOf(topology, systemNamespaceOf(topology)), current).length > 0;
  }

  /** Causes the next chunk to be stored as soon as all members have been read again. */
  expedite(): void {
    this.#dueMs = Math.min(this.#dueMs, this.#deps.host.nowMs() + 2 * ASK_EVERY_MS);
  }

  /** Keeps the topology up to date, and follows each of its members. Ends only by throwing `FOREIGN`. */
  *followMembers(): Task {
    const { host, failures } = this.#deps;
    for (;;) {
      if (this.#foreign !== null) throw this.#foreign;
      // Take the moment first: the topology must be as new as that of each member that reported it.
      const now = this.now;
      const epoch = this.#epoch;
      const answeredMs = this.#answeredMs;
      const isSilent = (): boolean => host.nowMs() - answeredMs > SILENT_MS;
      // If no member answers, all of them may have been replaced.
      this.#isUnknown ||= isSilent();
      const outcome = yield* attempt(this.#topologySince(epoch));
      if (outcome instanceof TaskError && outcome.code === "FOREIGN") throw outcome;
      failures.note("the cluster", outcome);
      // A resumed log needs the cluster's time first, to date the changes during its absence.
      const isDated = (now.stamp > 0 && !isSilent()) || (now.stamp === 0 && this.#last === null);
      if (!(outcome instanceof TaskError) && outcome.epoch >= epoch && isDated)
        this.#onTopology(outcome, now);
      for (const member of this.coverage.cursors.keys())
        if (!this.#followed.has(member)) runTask(this.#follow(member), () => this.#followed.delete(member));
      if (!isDated) yield* this.#learnTime();
      yield* host.sleep(outcome instanceof TaskError || isSilent() ? RETRY_MS : STEP_MS);
    }
  }

  #onTopology(topology: Topology, now: JournalTime): void {
    const { epoch, lastChecked } = this.coverage.state;
    if (topology.epoch < epoch) return;
    const last = this.#history.layouts.at(-1);
    if (now.stamp > 0 && (topology.epoch > epoch || last === undefined)) {
      const confirmed = (last?.regions ?? []).flatMap(({ name, isAdded }) =>
        isAdded ? this.#confirmedMsOf(name) : [],
      );
      const times = {
        seen: now,
        checked: lastChecked,
        confirmedMs: Math.min(this.#readMs, ...confirmed),
      };
      this.#history = withLayout(this.#history, topology, times);
    }
    if (now.stamp > lastChecked.stamp) this.#heardMs = this.#deps.host.nowMs();
    this.coverage.onTopology(topology, now);
  }

  /** The time up to which the journals of this region have been read. */
  get #readMs(): number {
    return completeUntil(this.coverage.openGaps(), ALL_NAMESPACES, NEVER, (at) => this.#timeline.timeOf(at));
  }

  #confirmedMsOf(region: string): number {
    return region === this.#deps.stream.region ? NEVER : confirmationOf(this.#history, region).through.ms;
  }

  *followRegions(): Task {
    const { region, host, failures } = this.#deps;
    for (; ; yield* host.sleep(ASK_EVERY_MS)) {
      if (this.#regions.length < 2) continue;
      const lag = yield* attempt(region.lag());
      failures.note("the replication status", lag);
      // Members that cannot report a lag must not keep the users from being backed up.
      this.#reachable = lag instanceof TaskError ? this.#regions : lag.regions.map((each) => each.region);
      if (lag instanceof TaskError) continue;
      // Delivered writes count only once read from the journals. A clock step back ends the wait.
      while (this.#readMs < lag.answeredMs && lag.answeredMs < this.now.ms + CONFIRMED_WITHIN_MS)
        yield* host.sleep(STEP_MS);
      if (this.#readMs >= lag.answeredMs) this.#onLag(lag);
    }
  }

  #onLag({ asked, regions }: ReplicationLag): void {
    const { host, stream } = this.#deps;
    for (const name of this.#regions.filter((each) => each !== stream.region)) {
      const lag = regions.find(({ region }) => region === name);
      const isLate = asked.ms - this.#confirmedMsOf(name) > CONFIRMED_WITHIN_MS;
      if (lag === undefined && isLate) this.#unreachableMs.set(name, host.nowMs());
      // After an outage, a silent member may hold a backlog that only anti-entropy delivers.
      if (lag === undefined || host.nowMs() < (this.#unreachableMs.get(name) ?? -Infinity) + lag.repairMs)
        continue;
      const wasRepaired = this.#unreachableMs.delete(name) && lag.repairMs > 0;
      this.#history = withConfirmation(this.#history, asked, wasRepaired ? { ...lag, timelyMs: 0 } : lag);
    }
  }

  /** Stores each chunk when it is due, even an empty one, which says until when the backup is complete. */
  *storeChunks(): Task {
    const { host, everyMs } = this.#deps;
    for (;;) {
      this.#dueMs = host.nowMs() + everyMs;
      while (this.#buffer.bytes < CHUNK_BYTES && (host.nowMs() < this.#dueMs || this.now.stamp === 0))
        yield* host.sleep(STEP_MS / 2);
      yield* this.#store();
    }
  }

  *#topologySince(epoch: number): Task<Topology> {
    const { region, reader: name, stream } = this.#deps;
    if (this.#topology !== null && this.#topology.epoch >= epoch && !this.#isUnknown) return this.#topology;
    this.#isUnknown = false;
    let topology = yield* region.topology();
    if (!topology.readers.some((each) => each.name === name && each.region === stream.region)) {
      yield* region.register({ name, region: stream.region });
      topology = yield* region.topology();
    }
    if (topology.epoch >= (this.#topology?.epoch ?? 0)) this.#topology = topology;
    this.#regions = regionNames(this.#topology ?? topology);
    return this.#topology ?? topology;
  }

  /** Fetches the time from any member, because those that were followed before may have been removed. */
  *#learnTime(): Task {
    const { region, stream, reader, worker, report } = this.#deps;
    const unknown = (this.#topology?.members ?? []).filter(
      (each) => each.region === stream.region && !this.coverage.cursors.has(each.id),
    );
    for (const { id } of unknown) {
      if (this.now.stamp > 0 && this.#deps.host.nowMs() - this.#answeredMs <= SILENT_MS) return;
      const page = yield* attempt(
        region.journal(id, {
          reader,
          worker,
          from: null,
          saved: null,
          slots: stream.slots,
          keysOf: 0,
          ...report(),
        }),
      );
      if (!(page instanceof TaskError)) this.#onAnswer(page);
    }
  }

  #onAnswer({ now, epoch }: JournalPage): void {
    this.now = advanced(this.now, now);
    this.#epoch = Math.max(this.#epoch, epoch);
    this.#answeredMs = this.#deps.host.nowMs();
  }

  *#follow(member: MemberId): Task {
    const { host, failures, stream, reader, worker, report } = this.#deps;
    const title = `member ${(this.#topology && memberOf(this.#topology, member)?.name) ?? member}`;
    this.#followed.add(member);
    for (
      let cursor = this.coverage.cursors.get(member);
      cursor !== undefined;
      cursor = this.coverage.cursors.get(member)
    ) {
      if (this.#buffer.bytes >= CHUNK_BYTES || this.#asking >= ASKING_MAX) {
        yield* host.sleep(STEP_MS / 2);
        continue;
      }
      const request = {
        reader,
        worker,
        from: cursor.position,
        saved: this.#saved.get(member) ?? null,
        slots: stream.slots,
        keysOf: 0,
        ...report(),
      };
      this.#asking++;
      const page = yield* attempt(this.#pageOf(member, request));
      this.#asking--;
      if (!cursor.isRetired) failures.note(title, page);
      if (page instanceof TaskError) {
        this.#isUnknown ||= page.code === "EPOCH";
        if (page.code === "FOREIGN") this.#foreign = page;
        yield* host.sleep(RETRY_MS);
        continue;
      }
      if (page.isHole && cursor.position !== null)
        host.events.event(
          "warn",
          "backup-hole",
          `${title} has lost or dropped journal entries that the backup had not read`,
          { member },
        );
      this.#buffer.add(page.changes);
      this.#watchClock(member, page);
      this.coverage.onPage(member, page);
      this.#onAnswer(page);
      if (!page.isMore) yield* host.sleep(ASK_EVERY_MS);
    }
  }

  /** A journal with another ID may belong to a copy of the cluster that has taken over its host names. */
  *#pageOf(member: MemberId, request: JournalRequest): Task<JournalPage> {
    const { region } = this.#deps;
    const page = yield* region.journal(member, request);
    const knownId = request.from?.directory ?? 0;
    if (knownId !== 0 && knownId !== page.next.directory) {
      const beganMs = this.#beganMs || NEVER;
      yield* mustHaveFollowed(region, { coverage: this.coverage.state, beganMs, isLocal: true });
    }
    return page;
  }

  /** Also detects clock steps in the entries, because one may have happened while no backup ran. */
  #watchClock(member: MemberId, { changes, through }: JournalPage): void {
    let last = this.#readings.get(member) ?? { stamp: 0, ms: 0 };
    const onReading = ({ stamp, ms }: JournalTime): void => {
      if (stamp === 0 || (stamp === last.stamp && ms === last.ms)) return;
      const steps = withStep(this.#steps, last, { stamp, ms });
      if (steps !== this.#steps) this.#timeline = new ClockTimeline(steps);
      this.#steps = steps;
      last = { stamp, ms };
    };
    for (const change of readChanges(changes)) onReading(change);
    onReading(through);
    this.#readings.set(member, last);
  }

  *#store(): Task {
    const { archive, host, failures, stream, onStored } = this.#deps;
    const { body, highStamp, lowMs } = this.#buffer.cut();
    const { sequence = 0, id: parent = 0, priorStamp = 0, highStamp: lastStamp = 0 } = this.#last ?? {};
    const chunk = {
      sequence: sequence + 1,
      id: host.random.u32(),
      parent,
      priorStamp: Math.max(priorStamp, lastStamp),
      highStamp,
      lowMs,
    };
    const gaps = this.coverage.checkpoint();
    this.#beganMs = Math.min(this.#beganMs || this.now.ms, this.now.ms);
    const header = {
      protocol: Math.max(this.#protocol, this.#topology?.protocol ?? 0),
      coverage: this.coverage.state,
      gaps,
      loggedBytes: this.#loggedBytes + body.length,
      beganMs: this.#beganMs,
      regions: this.#regions,
      steps: this.#steps,
      usersStamp: this.usersStamp,
      history: { ...this.#history, silentMs: Math.floor(host.nowMs() - this.#heardMs) },
      retention: this.#deps.retention(this.now.ms),
    };
    const positions = this.#positions();
    for (;;) {
      const outcome = yield* attempt(
        archive.put(chunkName(stream, chunk), encode(chunkHeader, header), body),
      );
      failures.note("the archive", outcome);
      if (!(outcome instanceof TaskError)) break;
      yield* host.sleep(RETRY_MS);
    }
    this.#last = chunk;
    this.#loggedBytes = header.loggedBytes;
    this.#saved = positions;
    onStored(header);
  }

  #positions(): ReadonlyMap<MemberId, JournalCursor | null> {
    return new Map([...this.coverage.cursors].map(([member, { position }]) => [member, position]));
  }
}
