/**
 * Assembles core for a simulated process, as the server does for a real one: opens the storage, then boots
 * the member from its saved state.
 */
import type { JournaledStorage, Member, MemberId, Programs, StorageRefusal, Topology } from "@kvorum/core";
import { MemoryBulkWorker, TOY_PROGRAMS } from "@kvorum/core/for-simulator";
import type { CoreCode } from "./core-code.ts";
import type { SimConfig } from "./config.ts";
import type { Compose, CoreProcess, ProcessPorts } from "./sim-member.ts";
import { topologyOf } from "./topology.ts";

/** `programsOf` and `codeOf` are called for each start of a member. */
export function composeWith(
  code: CoreCode,
  options: SimConfig,
  programsOf = (_member: MemberId): Programs => TOY_PROGRAMS,
  codeOf = (_member: MemberId): CoreCode => code,
): Compose {
  const topology = topologyOf(code, options);
  return (member, ports, onReady) =>
    new ComposedProcess(
      codeOf(member),
      options,
      topology,
      member,
      { ...ports, programs: programsOf(member) },
      onReady,
    );
}

type Ports = ProcessPorts & { readonly programs: Programs };

class ComposedProcess implements CoreProcess {
  readonly #code: CoreCode;
  readonly #options: SimConfig;
  readonly #topology: Topology;
  readonly #id: MemberId;
  readonly #ports: Ports;
  readonly #onReady: () => void;
  #storage: JournaledStorage | null = null;
  #member: Member | null = null;
  /** Set while the process waits for its clock's ceiling. */
  #delayedBoot: (() => void) | null = null;

  constructor(
    code: CoreCode,
    options: SimConfig,
    topology: Topology,
    id: MemberId,
    ports: Ports,
    onReady: () => void,
  ) {
    this.#code = code;
    this.#options = options;
    this.#topology = topology;
    this.#id = id;
    this.#ports = ports;
    this.#onReady = onReady;
    const { files, engine, events } = ports;
    code.openJournaledStorage(
      {
        files,
        engine,
        events,
        cluster: topology.cluster,
        member: id,
        createdBy: "simulator",
        directoryPath: `member-${id}`,
        awaitsReaders: true,
        limits: {
          ...code.DEFAULT_JOURNAL_LIMITS,
          segmentBytesMax: options.segmentBytes,
          engineBatchBytes: options.engineBatchBytes ?? 0,
        },
      },
      this,
    );
  }

  get member(): Member | null {
    return this.#member;
  }

  onStorageOpened(
    storage: JournaledStorage,
    report: { readonly entries: number; readonly cutBytes: number; readonly hasLostCommits: boolean },
  ): void {
    this.#storage = storage;
    this.#ports.disk.onOpened(storage);
    if ((this.#options.engineBatchBytes ?? 0) > 0) this.#ports.disk.buffersCommitGroups(storage);
    if (report.entries > 0) this.#ports.events.event("info", "tail-merged", "entries were replayed", {});
    if (report.cutBytes > 0) this.#ports.events.event("info", "tail-cut", "the tail was cut short", {});
    const { clock, alarm, random, programs, transport, moved, joined, events, freeDiskBytes } = this.#ports;
    const suspectedLoss = report.hasLostCommits ? this.#ports.disk.noteLoss() : this.#ports.suspectedLoss;
    const topology = joined ?? this.#topology;
    const members = topology.members.map((member) => ({
      ...member,
      peer: moved.get(member.id) ?? member.peer,
    }));
    const { disk } = this.#ports;
    const deps = {
      self: this.#id,
      topology: { ...topology, members },
      limits: { ...this.#options.limits, ...this.#options.streamLimits },
      clock,
      alarm,
      random,
      programs,
      storage,
      bulkWorker: new (this.#code.MemoryBulkWorker ?? MemoryBulkWorker)(
        () => disk.durableRows(),
        (...call) => disk.defer(...call),
      ),
      transport,
      events,
      freeDiskBytes,
      suspectedLoss,
    };
    const boot = (): void => this.#code.bootMember(deps, this);
    if (this.#options.awaitsCeiling === true)
      this.#code.loadStartDelay(deps, (delayMs) => {
        this.#delayedBoot = boot;
        alarm.wakeAt(clock.monoMs() + delayMs);
      });
    else boot();
    storage.onIterationEnd();
  }

  onStorageRefused({ code, text }: StorageRefusal): void {
    this.#ports.events.fatal(code, text);
  }

  onBooted(member: Member): void {
    this.#member = member;
    this.#onReady();
    member.start();
  }

  onAlarm(): void {
    const boot = this.#delayedBoot;
    this.#delayedBoot = null;
    if (boot !== null) boot();
    else this.#member?.onAlarm();
  }

  onIterationEnd(): void {
    if (this.#member !== null) this.#member.onIterationEnd();
    else this.#storage?.onIterationEnd();
  }
}
