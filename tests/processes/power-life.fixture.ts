/** One life of a member that may lose power: put together as the server does it, but on files that forget. */
import { join } from "node:path";
import {
  type Address,
  type Bytes,
  DEFAULT_LIMITS,
  type Engine,
  type EngineHandler,
  type Events,
  type FileHandle,
  type Files,
  type FileHandler,
  type JournaledStorage,
  type Member,
  type MemberId,
  type BootParts,
  type Prng,
  type RecoveryReport,
  type Topology,
  bootMember,
  openJournaledStorage,
} from "@kvorum/core";
import { FilesRelay, ForgetfulFiles } from "@kvorum/core/memory";
import { until } from "@kvorum/testkit";
import { systemClock } from "../../packages/server/src/environment/system-clock.ts";
import { SystemRandom } from "../../packages/server/src/environment/system-random.ts";
import { TimerAlarm } from "../../packages/server/src/environment/timer-alarm.ts";
import { type RocksEngine, openRocksEngine } from "../../packages/server/src/storage/rocks-engine.ts";
import { TcpTransport } from "../../packages/server/src/transport/tcp-transport.ts";
import { Turn } from "../../packages/server/src/transport/turn.ts";

const SECRET = Buffer.from("known to the three members of this test");
/** Small, so that segments end and the engine flushes many times in a life. */
const JOURNAL_LIMITS = {
  segmentBytesMax: 32 * 1024,
  roundBytesMax: 64 * 1024,
  engineBatchBytes: 4 * 1024,
  engineLagBytesMax: 64 * 1024,
};
/** A disk that answers at once would hardly ever be caught between a write and its sync. */
const DISK_MS_MAX = 3;

export interface PowerSite {
  readonly topology: Topology;
  /** Filled in by whoever listens. */
  readonly addresses: Map<MemberId, Address>;
  readonly chance: Prng;
  /** Whether a datasync of the journal says that it is done, and does nothing. */
  readonly datasyncLies: boolean;
  /** What should not be: refusals to start, fatal events, failures in core. */
  readonly mishaps: string[];
}

/** What lasts over the lives of a member. */
export interface Remains {
  readonly dir: string;
  readonly disk: ReturnType<ForgetfulFiles["remains"]>;
}

export interface Life {
  readonly member: Member;
  readonly turn: Turn;
  readonly files: ForgetfulFiles;
  readonly report: RecoveryReport;
  /** From the call on nothing of it is heard any more; resolves when its engine is closed. */
  readonly end: () => Promise<void>;
}

/** Null: it refuses to start, which stands among the mishaps. */
export async function beginLife(id: MemberId, { dir, disk }: Remains, site: PowerSite): Promise<Life | null> {
  const power = new Power();
  const turn = new Turn((error) => site.mishaps.push(`member ${id} failed: ${String(error)}`));
  const rocks = await openRocksEngine({
    path: join(dir, "engine"),
    createIfMissing: true,
    onAnswered: () => turn.arm(),
    onCorruption: () => undefined,
  });
  if ("code" in rocks) {
    site.mishaps.push(`the engine of member ${id} refuses: ${rocks.code}: ${rocks.text}`);
    return null;
  }
  const engine = new FusedEngine(rocks, power);
  const files = new ForgetfulFiles((_operation, _bytes, deliver) => {
    const answer = (): void => {
      if (!power.isOn) return;
      deliver();
      turn.arm();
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
    site.mishaps.push(`member ${id} refuses to start: ${opened}`);
    power.isOn = false;
    await engine.close();
    return null;
  }
  const { storage, report } = opened;
  const { member, stop } = await assemble(id, site, power, turn, storage, events);
  const end = async (): Promise<void> => {
    power.isOn = false;
    await stop();
    await engine.close();
  };
  return { member, turn, files, report, end };
}

class Power {
  isOn = true;
}

function eventsOf(id: MemberId, { mishaps }: PowerSite, power: Power): Events {
  return {
    event: () => undefined,
    fatal: (code, text) => {
      if (power.isOn) mishaps.push(`member ${id}: ${code}: ${text}`);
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
  const parts = {
    files,
    engine,
    events,
    cluster: topology.cluster,
    member: id,
    createdBy: "power cuts",
    place: "a disk that forgets",
    limits: JOURNAL_LIMITS,
  };
  return new Promise((resolve) => {
    openJournaledStorage(parts, {
      onStorageOpened: (storage, report) => resolve({ storage, report }),
      onStorageRefused: ({ code, text }) => resolve(`${code}: ${text}`),
    });
  });
}

async function assemble(
  id: MemberId,
  { topology, addresses }: PowerSite,
  power: Power,
  turn: Turn,
  storage: JournaledStorage,
  events: Events,
): Promise<{ member: Member; stop: () => Promise<void> }> {
  const transport = new TcpTransport({ turn, secret: SECRET, overrides: new Map() });
  let member: Member | null = null;
  const alarm = new TimerAlarm(systemClock, () => {
    member?.onAlarm();
    turn.arm();
  });
  turn.add(() => {
    if (!power.isOn) return;
    if (member === null) storage.onTurnEnd();
    else member.onTurnEnd();
    transport.flush();
  });
  const booted = await boot(turn, {
    self: id,
    topology,
    limits: DEFAULT_LIMITS,
    clock: systemClock,
    alarm,
    random: new SystemRandom(),
    storage,
    transport: {
      dial: (peer, lane, configured) => transport.dial(peer, lane, addresses.get(peer) ?? configured),
      writer: (link) => transport.writer(link),
      close: (link) => transport.close(link),
    },
    events,
    freeDiskBytes: () => 2 ** 40,
    doubt: null,
  });
  member = booted;
  transport.attach(booted);
  addresses.set(id, await transport.listen({ host: "127.0.0.1", port: 0 }));
  booted.start();
  turn.arm();
  await until(`member ${id} serves`, () => {
    // As `kvorum init` does: this takes effect once, when all members have met for the first time.
    if (id === topology.members[0]?.id) booted.found();
    turn.arm();
    return booted.status().state === "serving";
  });
  const stop = async (): Promise<void> => {
    alarm.stop();
    await transport.stop();
  };
  return { member: booted, stop };
}

function boot(turn: Turn, parts: BootParts): Promise<Member> {
  return new Promise((resolve) => {
    bootMember(parts, { onBooted: resolve });
    turn.arm();
  });
}

/** The engine, which nobody hears any more when the power is off. */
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

  /** The engine has threads of its own, and lets go of its files only when these have ended. */
  async close(): Promise<void> {
    await until("the engine rests", () => this.#underWay === 0);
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

/** A disk with a write cache that nobody told of the power: datasync of the journal answers and does nothing. */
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
    // `size` answers after as long as the truth would take.
    if (!this.#journal.has(file)) this.files.datasync(file, handler, tag);
    else this.files.size(file, { onNames: () => undefined, onFile: () => handler.onFile(tag, null, 0) }, tag);
  }

  override close(file: FileHandle, handler: FileHandler, tag: number): void {
    this.#journal.delete(file);
    this.files.close(file, handler, tag);
  }
}
