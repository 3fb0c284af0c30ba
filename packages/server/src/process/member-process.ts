/**
 * Wires a member to its environment: disk, peers, clients and clocks. Input is passed to core immediately;
 * output is sent at the end of the event-loop iteration.
 */
import { createHash } from "node:crypto";
import { NameLookup } from "@kvorum/client/name-lookup";
import {
  bootMember,
  loadStartDelay,
  localMembers,
  type Address,
  type Member,
  type MemberId,
  type BootDeps,
  type Topology,
  isAsConfigured,
} from "@kvorum/core";
import type { MemberConfig } from "../config/member-config.ts";
import { credentialsOf, type Credentials } from "../startup/credentials.ts";
import { bufferCollector } from "../environment/buffer-collector.ts";
import { FreeDisk } from "../environment/free-disk.ts";
import { loadNativeChecksums } from "../environment/native-checksums.ts";
import { systemClock } from "../environment/system-clock.ts";
import { SystemRandom } from "../environment/system-random.ts";
import { TimerAlarm } from "../environment/timer-alarm.ts";
import { Frontends } from "./frontends.ts";
import { missingAtStart } from "../observability/readiness.ts";
import { type Listen, listenWith, warnInsecure } from "../startup/listen.ts";
import type { Log } from "../observability/log.ts";
import { refusals } from "../observability/refusals.ts";
import { RedisPrograms } from "../programs/programs.ts";
import { RELEASE } from "./release.ts";
import { StartRefusal } from "../startup/start-refusal.ts";
import { openStorage, type OpenedStorage } from "../storage/open-storage.ts";
import { engineSizesOf, memoryWarning } from "../config/memory.ts";
import { respLimits } from "../config/limits.ts";
import { HTTP_LIMITS } from "../http/limits.ts";
import { HANDSHAKES_MAX } from "../tls/client-acceptor.ts";
import { DiskReserve } from "../storage/disk-reserve.ts";
import {
  type ConnectionLimits,
  engineFilesMax,
  fitConnections,
  openFilesWarning,
} from "../storage/open-files.ts";
import { isTurnToCompact } from "../storage/compaction-turns.ts";
import { SpaceReclaimer } from "../storage/space-reclaimer.ts";
import { TCP_LIMITS, TcpTransport } from "../transport/tcp-transport.ts";
import { IterationScheduler } from "../transport/iteration-scheduler.ts";
import { bulkThreadEntry } from "./member-entry.ts";
import { ThreadWorker } from "../storage/thread-worker.ts";

export interface RunningMember {
  /** Why some keys cannot be read or written through this member, one sentence for each reason. */
  missing(): readonly string[];
  /** Stops gracefully: refuses new work, finishes requests in flight, and closes the storage. */
  stop(): Promise<void>;
  setDialAddress(peer: MemberId, address: Address): void;
}

/**
 * Time that clients get to move to another member during a stop. It must exceed the second that the `MOVING`
 * notice promises. A whole stop takes under two seconds on an idle machine.
 */
const CLIENTS_LEAVE_MS = 1_200;
/** Longest wait for connections to close during a stop, because a hung peer keeps its end open. */
const LEAVE_MS = 500;
/**
 * Longest wait during a stop for peers' requests to be answered. Equals the default request timeout, so that
 * even a busy machine answers while the client still waits.
 */
const ANSWER_MS = 5_000;
/** How long the last writes may take to reach the journal. */
const SETTLE_MS_MAX = 2000;
/** How long a starting member waits for a quorum of peers before it accepts clients anyway. */
const QUORUM_WAIT_MS = 5_000;
const FIRST_PING_MS = 200;
const POLL_INTERVAL_MS = 10;
/** The journal counts as idle after this many consecutive polls without activity. */
const IDLE_POLLS = 5;

/**
 * Starts a member and resolves when it accepts clients. Normally that is once it reaches a quorum for all its
 * keys, so that clients do not notice a restart. After `QUORUM_WAIT_MS` it accepts them anyway, so that an
 * operator can ask what is wrong. Rejects with `StartRefusal`.
 */
export async function startMember(
  config: MemberConfig,
  log: Log,
  isStopRequested: () => boolean = () => false,
): Promise<RunningMember> {
  const iteration = new IterationScheduler((error) => log.fatal("assertion", stackOf(error)));
  const credentials = await credentialsOf(config);
  await loadNativeChecksums();
  const storage = await open(config, log, iteration);
  try {
    return await assemble({ config, log, iteration, opened: storage, credentials, isStopRequested });
  } catch (error) {
    await storage.close();
    throw error;
  }
}

async function open(
  config: MemberConfig,
  log: Log,
  iteration: IterationScheduler,
): Promise<StartDeps["opened"]> {
  const opened = await openStorage({
    dir: config.dir,
    cluster: config.topology.cluster,
    memberId: config.self,
    createdBy: `kvorum ${RELEASE}`,
    events: log,
    sizes: engineSizesOf(config.memoryBytes),
    awaitsReaders: true,
    retentionBytes: config.limits.journalRetentionBytes,
    onInput: () => iteration.arm(),
  });
  if (opened.kind === "refused") throw new StartRefusal(opened.code, opened.text);
  const { engine } = opened;
  // Ignore a failure here: the same fault fails a read of the file, which reports it.
  engine.openTableFiles().catch(() => undefined);
  const onAnswered = (): void => iteration.arm();
  const bulkWorker = new ThreadWorker({
    script: bulkThreadEntry,
    dir: config.dir,
    engine,
    events: log,
    onAnswered,
  });
  return { ...opened, bulkWorker, close: () => bulkWorker.close().then(opened.close) };
}

interface StartDeps {
  readonly config: MemberConfig;
  readonly log: Log;
  readonly iteration: IterationScheduler;
  readonly opened: OpenedStorage & { readonly bulkWorker: ThreadWorker };
  readonly credentials: Credentials;
  readonly isStopRequested: () => boolean;
}

/** Whether the member waits for `kvorum init`, for which it opens its client port without a quorum. */
function awaitsInit(member: Member): boolean {
  return !member.status().isBootstrapped && isAsConfigured(member.topology);
}

/** `peerOverrides` are checked against the stored topology, because later members are in no file. */
function warnOfUnusedOverrides({ config, log }: StartDeps, { topology }: Member): void {
  for (const id of config.peerOverrides.keys()) {
    if (topology.members.some((known) => known.id === id)) continue;
    const text = `peerOverrides contains the ID ${id}, which matches no known member; run kvorum status to see the member IDs`;
    log.event("warn", "override-unused", text, { peer: id });
  }
}

function loggedLookup({ log }: StartDeps): NameLookup {
  return new NameLookup((name, problem) => {
    const text = `the DNS lookup of ${name} ${problem}; connections use its last known address, if there is one; check the name servers in /etc/resolv.conf`;
    log.event("warn", "dns-failing", text, { name });
  });
}

async function assemble(deps: StartDeps): Promise<RunningMember> {
  const { config, log, iteration, opened, credentials } = deps;
  const { storage, engine } = opened;
  const disk = new FreeDisk(config.dir);
  const names = loggedLookup(deps);
  const reserve = new DiskReserve({ dir: config.dir, engine, disk, limits: config.limits, events: log });
  let member: Member | null = null;
  const isRemoteRegion = remoteRegionPredicate(config, () => member?.topology ?? config.topology);
  const connections = connectionLimitsOf(config, log);
  const limits = { unauthenticatedMax: connections.unauthenticatedPeers };
  const transport = new TcpTransport({
    ...credentials,
    iteration,
    overrides: config.peerOverrides,
    names,
    onRefused: refusals(log, "peers"),
    isRemoteRegion,
    limits,
  });
  const alarm = new TimerAlarm(systemClock, () => {
    try {
      member?.onAlarm();
    } catch (error) {
      iteration.fail(error);
    }
    iteration.arm();
  });
  iteration.add(() => (member === null ? storage.onIterationEnd() : member.onIterationEnd()));
  iteration.add(() => transport.flush());
  iteration.add(bufferCollector(config.memoryBytes));
  const programs = startPrograms(config);
  const booted = await boot(iteration, {
    self: config.self,
    topology: config.topology,
    contacts: config.contacts,
    credentials: digestOf(credentials),
    limits: config.limits,
    clock: systemClock,
    alarm,
    random: new SystemRandom(),
    programs,
    storage,
    bulkWorker: opened.bulkWorker,
    transport,
    events: log,
    freeDiskBytes: (growthBytes) => reserve.freeBytes(growthBytes),
    suspectedLoss: opened.suspectedLoss,
  });
  member = booted;
  transport.attach(booted);
  warnOfUnusedOverrides(deps, booted);
  const space = reclaimerOf(booted, opened, log, config);
  const shared = { config, credentials, log, iteration, disk, space, programs, connections, engine };
  const frontends = new Frontends({ ...shared, member: booted, carried: () => transport.carried() });
  const end = (): void =>
    [alarm, disk, reserve, credentials.certificates, space].forEach((each) => each?.stop());
  const leave = (): Promise<void> => leaveCluster({ opened, iteration, transport, booted, frontends, end });
  const missing = (): string[] => missingAtStart(booted).map(({ text }) => text);
  const stop = async (): Promise<void> => {
    await leave();
    await opened.close();
  };
  try {
    await openPorts(deps, { transport, booted, frontends }, listenWith(names, log, !config.insecure));
  } catch (error) {
    await leave();
    throw error;
  }
  return { missing, stop, setDialAddress: (peer, address) => transport.setDialAddress(peer, address) };
}

function digestOf({ secret, certificates }: Credentials): Uint8Array {
  const authorities = certificates === null ? "" : String(certificates.options.ca);
  return createHash("sha256")
    .update(secret ?? "")
    .update(authorities)
    .digest();
}

async function openPorts(
  { config, log, iteration, credentials, isStopRequested }: StartDeps,
  { transport, booted, frontends }: Pick<MemberProcessDeps, "transport" | "booted" | "frontends">,
  listen: Listen,
): Promise<void> {
  const warmsUp = !awaitsInit(booted) && holdsData(booted) && process.env["KVORUM_WARM_UP"] !== "off";
  const canServe = (): boolean => missingAtStart(booted).every(({ code }) => code === "warm-up");
  booted.setWarmingUp(warmsUp);
  await listen("peers", config.listen.peer, (address) => transport.listen(address));
  await frontends.listenHttp(listen);
  credentials.certificates?.watch(log);
  booted.start();
  iteration.arm();
  if (!awaitsInit(booted)) await untilTrue(QUORUM_WAIT_MS, () => canServe() || isStopRequested());
  if (warmsUp && canServe()) {
    // Peers say just after the handshake if they take clients. If none does, waiting prolongs an outage.
    await untilTrue(FIRST_PING_MS, () => frontends.hasAlternatives);
    if (frontends.hasAlternatives) await frontends.warmUp(log, isStopRequested);
  }
  await frontends.listenResp(listen);
  booted.setWarmingUp(false);
  iteration.arm();
  if (config.insecure) warnInsecure(config.listen, log);
}

/** A new member would forward its whole warm-up, which loads the others and leaves its own code cold. */
function holdsData({ id, topology }: Member): boolean {
  return topology.preferenceLists.some(({ replicas }) => replicas.includes(id));
}

function connectionLimitsOf({ limits, clients }: MemberConfig, log: Log): ConnectionLimits {
  const { maxConnections, rejectingMax } = respLimits(limits, clients);
  const fitted = fitConnections({
    clients: maxConnections,
    rejecting: rejectingMax,
    httpUnauthenticated: HTTP_LIMITS.unauthenticatedMax,
    handshakes: HANDSHAKES_MAX,
    unauthenticatedPeers: TCP_LIMITS.unauthenticatedMax,
  });
  if (fitted.clients < maxConnections) {
    const text = `this member accepts at most ${fitted.clients} clients instead of ${maxConnections} (maxConnections) because it cannot open enough files; raise the open file limit (LimitNOFILE, ulimit -n) to ${4 * maxConnections}`;
    const level = 2 * fitted.clients < maxConnections ? "warn" : "info";
    log.event(level, "connections-limited", text, { connections: fitted.clients });
  }
  return fitted;
}

function reclaimerOf(
  member: Member,
  { engine }: OpenedStorage,
  events: Log,
  { memoryBytes }: MemberConfig,
): SpaceReclaimer {
  return new SpaceReclaimer({
    engine,
    events,
    warnings: (engineBytes) => ({
      "open-files-low": openFilesWarning(engineBytes, engineFilesMax()),
      "memory-low": memoryWarning(member.slotCounts, engineBytes, memoryBytes),
    }),
    trimmer: member.trimmer,
    mayCompact: () =>
      member.status().disk.isLow || isTurnToCompact(localMembers(member.topology), member.id, Date.now()),
    recordBytes: (slots) => member.slotCounts.bytesOf(slots),
    otherBytes: () => {
      const { hints, conflicts, maintenance } = member.status();
      return maintenance.regions.reduce((sum, { bytes }) => sum + bytes, hints.bytes + conflicts.bytes);
    },
  });
}

/** Tells whose bulk links are compressed: those to other regions, if `compressRegionTraffic` is set. */
function remoteRegionPredicate({ compressRegionTraffic, self }: MemberConfig, topology: () => Topology) {
  const regionOf = (id: MemberId): string | undefined =>
    topology().members.find((each) => each.id === id)?.region;
  return (peer: MemberId): boolean => compressRegionTraffic && regionOf(peer) !== regionOf(self);
}

interface MemberProcessDeps {
  readonly opened: OpenedStorage;
  readonly iteration: IterationScheduler;
  readonly transport: TcpTransport;
  readonly booted: Member;
  readonly frontends: Frontends;
  /** Stops the member's alarm and the timers that watch the disk and the certificates. */
  readonly end: () => void;
}

async function leaveCluster({
  opened,
  iteration,
  transport,
  booted,
  frontends,
  end,
}: MemberProcessDeps): Promise<void> {
  // Announce the stop. Peers send no new requests, but keep answering ours until our clients have gone.
  booted.leave();
  iteration.arm();
  await frontends.leave(CLIENTS_LEAVE_MS);
  await within(LEAVE_MS, frontends.close());
  await untilTrue(ANSWER_MS, () => booted.hasLeft);
  // Finish the current iteration before closing the peer links, because a frame may be half written.
  booted.onIterationEnd();
  transport.flush();
  await within(LEAVE_MS, transport.stop());
  end();
  await settled(opened);
}

function startPrograms({ limits }: MemberConfig): RedisPrograms {
  const programs = new RedisPrograms(limits);
  programs.scripts.warmUp();
  return programs;
}

async function boot(iteration: IterationScheduler, deps: BootDeps): Promise<Member> {
  await new Promise((resolve) => {
    loadStartDelay(deps, (delayMs) => setTimeout(resolve, delayMs));
    iteration.arm();
  });
  return new Promise((resolve) => {
    bootMember(deps, { onBooted: resolve });
    iteration.arm();
  });
}

/** Waits until the journal is idle, because writes can be in flight after the last disconnection. */
async function settled({ storage }: OpenedStorage): Promise<void> {
  let commitGroups = -1;
  let quiet = 0;
  for (let passedMs = 0; passedMs < SETTLE_MS_MAX && quiet < IDLE_POLLS; passedMs += POLL_INTERVAL_MS) {
    const sizes = storage.sizes();
    quiet = sizes.queuedAppends === 0 && sizes.commitGroups === commitGroups ? quiet + 1 : 0;
    commitGroups = sizes.commitGroups;
    await delay(POLL_INTERVAL_MS);
  }
}

async function untilTrue(msMax: number, condition: () => boolean): Promise<void> {
  for (let ms = 0; ms < msMax && !condition(); ms += POLL_INTERVAL_MS) await delay(POLL_INTERVAL_MS);
}

async function within(ms: number, ending: Promise<void>): Promise<void> {
  let timer: NodeJS.Timeout | null = null;
  await Promise.race([ending, new Promise<void>((resolve) => (timer = setTimeout(resolve, ms)))]);
  if (timer !== null) clearTimeout(timer);
}

function delay(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

function stackOf(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error);
}
