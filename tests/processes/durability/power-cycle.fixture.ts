/**
 * One power cycle of a member, from its start to a power cut. The member is wired as in the server, but its
 * files lose unsynced data.
 */
import { join } from "node:path";
import {
  type Address,
  type BootDeps,
  type Bytes,
  DEFAULT_LIMITS,
  type Engine,
  type EngineHandler,
  type Events,
  type FileHandle,
  type FileHandler,
  type Files,
  type JournaledStorage,
  type Member,
  type MemberId,
  type Prng,
  type RecoveryReport,
  type Topology,
  bootMember,
  openJournaledStorage,
} from "@kvorum/core";
import { FilesRelay, MemoryFiles, TOY_PROGRAMS } from "@kvorum/core/for-simulator";
import { until } from "@kvorum/testkit";
import { systemClock } from "../../../packages/server/src/environment/system-clock.ts";
import { SystemRandom } from "../../../packages/server/src/environment/system-random.ts";
import { TimerAlarm } from "../../../packages/server/src/environment/timer-alarm.ts";
import { type RocksEngine, openRocksEngine } from "../../../packages/server/src/storage/rocks-engine.ts";
import { TcpTransport } from "../../../packages/server/src/transport/tcp-transport.ts";
import { IterationScheduler } from "../../../packages/server/src/transport/iteration-scheduler.ts";

const SECRET = Buffer.from("known to the three members of this test");
/**
 * Small limits, so that journal segments roll over and the engine flushes many times between two power cuts.
 */
const JOURNAL_LIMITS = {
  segmentBytesMax: 32 * 1024,
  groupBytesMax: 64 * 1024,
  engineBatchBytes: 4 * 1024,
  engineLagBytesMax: 64 * 1024,
};
/**
 * Maximum random delay of a file operation. Without it, a power cut would rarely fall between a write and its
 * sync.
 */
const DISK_MS_MAX = 3;

export interface PowerSite {
  readonly topology: Topology;
  /** The actual peer address of each member, which it registers when it starts listening. */
  readonly addresses: Map<MemberId, Address>;
  readonly chance: Prng;
  /** If true, a datasync of the journal reports success without syncing anything. */
  readonly datasyncLies: boolean;
  /** Collects unexpected events: refusals to start, fatal events and exceptions in core. */
  readonly unexpectedEvents: string[];
}

/** The state of a member that survives a power cut. */
export interface DurableState {
  readonly dir: string;
  readonly disk: ReturnType<MemoryFiles["remains"]>;
}

export interface PowerCycle {
  readonly member: Member;
  readonly rotation: IterationScheduler;
  readonly files: MemoryFiles;
  readonly report: RecoveryReport;
  /**
   * Cuts the power: the member's callbacks and output stop immediately. Resolves when its engine is closed.
   */
  readonly end: () => Promise<void>;
}

/** Starts a member. Returns null if it refuses to start, and adds the reason to `site.unexpectedEvents`. */
export async function powerOn(
  id: MemberId,
  { dir, disk }: DurableState,
  site: PowerSite,
): Promise<PowerCycle | null> {
  const power = new Power();
  const rotation = new IterationScheduler((error) =>
    site.unexpectedEvents.push(`member ${id} failed: ${String(error)}`),
  );
  const rocks = await openRocksEngine({
    path: join(dir, "engine"),
    createIfMissing: true,
    onAnswered: () => rotation.arm(),
    onCorruption: () => undefined,
  });
  if ("code" in rocks) {
    site.unexpectedEvents.push(`the engine of member ${id} refuses: ${rocks.code}: ${rocks.text}`);
    return null;
  }
  const engine = new FusedEngine(rocks, power);
  const files = new MemoryFiles((_operation, _bytes, deliver) => {
    const answer = (): void => {
      if (!power.isOn) return;
      deliver();
      rotation.arm();
    };
    const ms = site.chance.u32() % (DISK_MS_MAX + 1);
    if (ms === 0) setImmediate(answer);
    else setTimeout(answer, ms);
  }, disk);
  const events = eventsOf(id, site, power);
  const opened = await openJournal(
    id,
    site,
    site.datasyncLies ? new LyingFiles(files) : files,
    engine,
    events,
  );
  if (typeof opened === "string") {
    site.unexpectedEvents.push(`member ${id} refuses to start: ${opened}`);
    power.isOn = false;
    await engine.close();
    return null;
  }
  const { storage, report } = opened;
  const { member, stop } = await assemble(id, site, power, rotation, storage, events);
  const end = async (): Promise<void> => {
    power.isOn = false;
    await stop();
    await engine.close();
  };
  return { member, rotation, files, report, end };
}

class Power {
  isOn = true;
}

function eventsOf(id: MemberId, { unexpectedEvents }: PowerSite, power: Power): Events {
  return {
    event: () => undefined,
    fatal: (code, text) => {
      if (power.isOn) unexpectedEvents.push(`member ${id}: ${code}: ${text}`);
    },
  };
}

interface OpenedJournal {
  readonly storage: JournaledStorage;
  readonly report: RecoveryReport;
}

function openJournal(
  id: MemberId,
  { topology }: PowerSite,
  files: Files,
  engine: Engine,
  events: Events,
): Promise<OpenedJournal | string> {
  const deps = {
    files,
    engine,
    events,
    cluster: topology.cluster,
    member: id,
    createdBy: "power cuts",
    directoryPath: "a disk that forgets",
    limits: JOURNAL_LIMITS,
  };
  return new Promise((resolve) => {
    openJournaledStorage(deps, {
      onStorageOpened: (storage, report) => resolve({ storage, report }),
      onStorageRefused: ({ code, text }) => resolve(`${code}: ${text}`),
    });
  });
}

async function assemble(
  id: MemberId,
  { topology, addresses }: PowerSite,
  power: Power,
  rotation: IterationScheduler,
  storage: JournaledStorage,
  events: Events,
): Promise<{ member: Member; stop: () => Promise<void> }> {
  const transport = new TcpTransport({ iteration: rotation, secret: SECRET, overrides: new Map() });
  let member: Member | null = null;
  const alarm = new TimerAlarm(systemClock, () => {
    member?.onAlarm();
    rotation.arm();
  });
  rotation.add(() => {
    if (!power.isOn) return;
    if (member === null) storage.onIterationEnd();
    else member.onIterationEnd();
    transport.flush();
  });
  const booted = await boot(rotation, {
    self: id,
    topology,
    limits: DEFAULT_LIMITS,
    clock: systemClock,
    alarm,
    random: new SystemRandom(),
    storage,
    transport: {
      dial: (peer, channel, configured) => transport.dial(peer, channel, addresses.get(peer) ?? configured),
      writer: (link) => transport.writer(link),
      close: (link) => transport.close(link),
    },
    events,
    freeDiskBytes: () => 2 ** 40,
    suspectedLoss: null,
    programs: TOY_PROGRAMS,
  });
  member = booted;
  transport.attach(booted);
  addresses.set(id, await transport.listen({ host: "127.0.0.1", port: 0 }));
  booted.start();
  rotation.arm();
  await until(`member ${id} serves`, () => {
    // Initialize the cluster as `kvorum init` does. This takes effect only once, when all members first
    // connect.
    if (id === topology.members[0]?.id) booted.bootstrap();
    rotation.arm();
    return booted.status().state === "serving";
  });
  const stop = async (): Promise<void> => {
    alarm.stop();
    await transport.stop();
  };
  return { member: booted, stop };
}

function boot(rotation: IterationScheduler, deps: BootDeps): Promise<Member> {
  return new Promise((resolve) => {
    bootMember(deps, { onBooted: resolve });
    rotation.arm();
  });
}

/** Wraps the engine, and drops all calls and callbacks once the power is off. */
class FusedEngine implements Engine {
  readonly #engine: RocksEngine;
  readonly #power: Power;
  #underWay = 0;

  constructor(engine: RocksEngine, power: Power) {
    this.#engine = engine;
    this.#power = power;
  }

  write(
    keys: readonly Bytes[],
    values: readonly (Bytes | null)[],
    handler: EngineHandler,
    tag: number,
  ): void {
    if (this.#power.isOn) this.#engine.write(keys, values, this.#fused(handler), tag);
  }

  getMany(keys: readonly Bytes[], handler: EngineHandler, tag: number): void {
    if (this.#power.isOn) this.#engine.getMany(keys, this.#fused(handler), tag);
  }

  range(
    from: Bytes,
    to: Bytes,
    rowsMax: number,
    bytesMax: number,
    handler: EngineHandler,
    tag: number,
  ): void {
    if (this.#power.isOn) this.#engine.range(from, to, rowsMax, bytesMax, this.#fused(handler), tag);
  }

  deleteRange(from: Bytes, to: Bytes, handler: EngineHandler, tag: number): void {
    if (this.#power.isOn) this.#engine.deleteRange(from, to, this.#fused(handler), tag);
  }

  flush(handler: EngineHandler, tag: number): void {
    if (this.#power.isOn) this.#engine.flush(this.#fused(handler), tag);
  }

  /**
   * Waits for calls in flight before closing: they run on the engine's own threads, which keep its files
   * open.
   */
  async close(): Promise<void> {
    await until("the engine is idle", () => this.#underWay === 0);
    await this.#engine.close();
  }

  #fused(handler: EngineHandler): EngineHandler {
    this.#underWay++;
    return {
      onEngine: (tag, error) => {
        this.#underWay--;
        if (this.#power.isOn) handler.onEngine(tag, error);
      },
      onRows: (tag, error, keys, values, more) => {
        this.#underWay--;
        if (this.#power.isOn) handler.onRows(tag, error, keys, values, more);
      },
    };
  }
}

/**
 * Simulates a disk with a volatile write cache: a datasync of the journal reports success but syncs nothing.
 */
class LyingFiles extends FilesRelay {
  readonly #journal = new Set<FileHandle>();

  override open(name: string, mode: "create" | "append" | "read", handler: FileHandler, tag: number): void {
    const watched: FileHandler = {
      onNames: () => undefined,
      onFile: (_tag, error, file) => {
        if (error === null && name.startsWith("journal-")) this.#journal.add(file);
        handler.onFile(tag, error, file);
      },
    };
    this.files.open(name, mode, watched, tag);
  }

  override datasync(file: FileHandle, handler: FileHandler, tag: number): void {
    // Use a `size` call as the fake sync, so that it completes after the same delay as a real one.
    if (!this.#journal.has(file)) this.files.datasync(file, handler, tag);
    else this.files.size(file, { onNames: () => undefined, onFile: () => handler.onFile(tag, null, 0) }, tag);
  }

  override close(file: FileHandle, handler: FileHandler, tag: number): void {
    this.#journal.delete(file);
    this.files.close(file, handler, tag);
  }
}
