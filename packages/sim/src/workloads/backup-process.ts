/** Runs core's backup against a simulated cluster, with an archive in memory. */
import {
  type Archive,
  type BackedUpRegion,
  type Backup,
  type BackupCatalog,
  type BackupHost,
  type Spill,
  type SpillFile,
  slotsOfWorker,
  workersOn,
} from "@kvorum/backup";
import {
  ALL_SLOTS,
  type Bytes,
  type JournalOrigin,
  type JournalPage,
  type MemberApi,
  type MemberId,
  type OutcomeCode,
  Prng,
  type Share,
  type Task,
  WHOLE,
  copyBytes,
  readTopology,
  seenFrom,
  topologyText,
  unknownAddresses,
} from "@kvorum/core";
import { type CoreCode, backupOf } from "../environment/core-code.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { ExternalProgram } from "./remote.ts";
import { infoOf } from "../environment/topology.ts";

export class MemoryArchive {
  readonly #code: CoreCode;
  readonly objects = new Map<string, { readonly header: Bytes; readonly body: Bytes }>();
  /** While this is set, every request fails. */
  isDown = false;
  /** While this is set, nothing can be stored, but objects can be read and removed. */
  isFull = false;
  /** The names of objects that fail their checksum. */
  readonly damaged = new Set<string>();

  readonly workers: number;
  /** More than the workers, so that a worker can have several. */
  readonly shards: number;

  constructor(code: CoreCode, workers = 1) {
    this.#code = code;
    this.workers = workers;
    this.shards = workers === 1 ? 2 : 4;
  }

  /**
   * The archive as a program sees it. A request takes effect after `delay`, and is answered after another.
   */
  port(delay: () => Task): Archive {
    const { TaskError } = this.#code;
    const isUp = (): boolean => !this.isDown;
    function* request<Result>(run: () => Result): Task<Result> {
      yield* delay();
      const result = isUp() ? { value: run() } : null;
      yield* delay();
      if (result === null || !isUp()) throw new TaskError("UNREACHABLE", "the archive is down");
      return result.value;
    }
    const get = (name: string): { readonly header: Bytes; readonly body: Bytes } => {
      const object = this.objects.get(name);
      if (object === undefined) throw new TaskError("MISSING", `${name} is missing`);
      if (this.damaged.has(name)) throw new TaskError("DAMAGED", `${name} is damaged`);
      return object;
    };
    return {
      shards: this.shards,
      workers: this.workers,
      put: (name, header, body) =>
        request(() => {
          if (this.isFull) throw new TaskError("ARCHIVE", "the archive is full");
          this.objects.set(name, { header: copyBytes(header), body: copyBytes(body) });
        }),
      header: (name) => request(() => get(name).header),
      body: (name) => request(() => get(name).body),
      topLevel: () =>
        request(() => [...new Set([...this.objects.keys()].map((name) => name.replace(/\/.*/, "/")))]),
      walk: (folder, visit) =>
        request(() =>
          [...this.objects.keys()]
            .filter((name) => name.startsWith(folder))
            .sort()
            .forEach(visit),
        ),
      remove: (name) => request(() => void this.objects.delete(name)),
    };
  }
}

/** Temporary files in memory. The memory is so small that a few entries of the log fill it. */
export function memorySpill({ wait }: CoreCode): Spill {
  const atOnce = <Value>(value: Value): Task<Value> => wait((resume) => resume(value));
  return {
    memoryBytes: 2_000,
    create() {
      const pieces: Bytes[] = [];
      return atOnce<SpillFile>({
        append: (piece) => atOnce(void pieces.push(copyBytes(piece))),
        read: () => atOnce(pieces.shift() ?? null),
      });
    },
  };
}

/** `kvorum backup run` for one region, with all of the archive's workers. */
export class BackupProcess {
  readonly #sim: SimCluster;
  readonly #code: CoreCode;
  readonly #archive: MemoryArchive;
  readonly #random: Prng;
  readonly region: string;
  /** The latest process of each worker, by its number. */
  readonly #workers = new Map<number, { readonly remote: ExternalProgram; readonly backup: Backup }>();
  /** The workers that `start` leaves out. */
  readonly absent = new Set<number>();
  /** Like `--keep` with `--yes`. If null, the process uses the archive's retention period. */
  keepMs: number | null = 3_600_000;
  everyMs = 1_000;
  /** Stands for the cluster's users, which the simulated members do not have. */
  users = new Uint8Array(0);
  /** Members whose journals the backup cannot reach. */
  readonly blind = new Set<MemberId>();
  /** If set, the member that is asked for the pages of snapshots. While it is 0, none answers. */
  exporter: MemberId | null = null;
  onPage: ((member: MemberId, page: JournalPage) => void) | null = null;
  /** The names of the events that its processes have reported. */
  readonly events: string[] = [];

  constructor(sim: SimCluster, code: CoreCode, archive: MemoryArchive, region: string, seed = 1) {
    this.#sim = sim;
    this.#code = code;
    this.#archive = archive;
    this.#random = new Prng(seed);
    this.region = region;
  }

  /**
   * For each worker, the time until which its latest process has told the cluster that the backup is
   * complete.
   */
  get reports(): number[] {
    return this.#shares.map(({ number }) => this.#workers.get(number)?.backup.report().completeMs ?? 0);
  }

  get reportedMs(): number {
    return Math.min(...this.reports);
  }

  get #shares(): Share[] {
    return workersOn(WHOLE, this.#archive.workers);
  }

  /** Starts the workers that are not running, unless the archive is down. */
  start(): void {
    const due = this.#shares.filter(
      ({ number }) => !this.absent.has(number) && this.#workers.get(number)?.remote.isAlive !== true,
    );
    if (due.length === 0) return;
    const listings: BackupCatalog[] = [];
    const archive = this.#archive.port(() => this.#code.wait((resume) => resume()));
    this.#code.runTask(
      backupOf(this.#code).readCatalog(archive),
      (outcome) => outcome instanceof Error || listings.push(outcome),
    );
    const [current] = listings.map((catalog) => backupOf(this.#code).retentionOf(catalog));
    if (current === undefined) return;
    for (const worker of due) {
      const remote = new ExternalProgram(this.#sim, this.#code);
      const backup = new (backupOf(this.#code).Backup)({
        ...this.depsOf(remote),
        stream: { region: this.region, slots: slotsOfWorker(worker, ALL_SLOTS, archive.shards) },
        worker,
        reader: "backup:simulated",
        retention:
          this.keepMs === null ? current : backupOf(this.#code).changedRetention(current, this.keepMs),
        everyMs: this.everyMs,
      });
      this.#workers.set(worker.number, { remote, backup });
      this.#code.runTask(backup.run(), () => (remote.isAlive = false));
    }
  }

  /** Kills one worker, or all of them. */
  kill(worker?: number): void {
    for (const [number, { remote }] of this.#workers)
      if (number === (worker ?? number)) remote.isAlive = false;
  }

  depsOf(remote: ExternalProgram): { region: BackedUpRegion; archive: Archive; host: BackupHost } {
    const host = {
      nowMs: () => this.#sim.scheduler.nowUs / 1_000,
      sleep: (ms: number) => remote.sleep(ms),
      random: this.#random,
      events: { event: (_level: string, name: string) => void this.events.push(name) },
    };
    return {
      region: this.#regionOf(remote),
      archive: this.#archive.port(() => remote.sleep(this.#random.below(10))),
      host,
    };
  }

  #regionOf(remote: ExternalProgram): BackedUpRegion {
    const { TaskError, wait } = this.#code;
    const { region, blind } = this;
    const onPage = (member: MemberId, page: JournalPage) => this.onPage?.(member, page);
    const anyone = (): MemberId => {
      const running = this.#sim.ids.filter((id) => this.#sim.member(id).state === "running");
      const { members } = this.#sim.latestTopology;
      const own = this.#sim.ids.filter((id) => infoOf(this.#sim.options, id).region === region);
      // The members of a region that was declared lost may still be running.
      const listed = own.filter((id) => members.some((each) => each.id === id));
      const here = (listed.length > 0 ? listed : own).filter((id) => running.includes(id));
      return here[this.#random.below(here.length || 1)] ?? own[0] ?? 1;
    };
    function* refuse(): Task<never> {
      yield* remote.sleep(20);
      throw new TaskError("TIMEOUT", "the member cannot be reached");
    }
    function* list(api: MemberApi, name: string): Task {
      const code = yield* wait<OutcomeCode>((resume) =>
        api.changeMembers({ kind: "reader", name, region, isListed: true }, 3_000, resume),
      );
      if (code !== "OK") throw new TaskError(code, "");
    }
    return {
      *topology() {
        const text = yield* remote.at(anyone(), (api) =>
          wait<string>((resume) => resume(topologyText(api.topology))),
        );
        const topology = readTopology(text, unknownAddresses);
        return topology === null ? yield* refuse() : seenFrom(topology, region);
      },
      register: ({ name }) => remote.at(anyone(), (api) => list(api, name)),
      lag: () => remote.at(anyone(), ({ changes }) => changes.lag()),
      origin: (member) =>
        remote.at(member, ({ changes }) => wait<JournalOrigin>((resume) => resume(changes.origin()))),
      *journal(member, request) {
        if (blind.has(member)) yield* refuse();
        const page = yield* remote.at(member, ({ changes }) => changes.journal(request));
        onPage(member, page);
        return page;
      },
      users: () => remote.at(anyone(), () => wait<Bytes>((resume) => resume(this.users))),
      export: (request) =>
        this.exporter === 0
          ? refuse()
          : remote.at(this.exporter ?? anyone(), ({ changes }) => changes.export(request)),
    };
  }
}
