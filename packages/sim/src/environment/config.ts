/**
 * Derives the options of a simulation from its seed: cluster size, limits, the behavior of network, disks and
 * clocks, and the fault classes. Each group of options has its own random stream, so that removing a fault
 * does not change the other draws.
 */
import {
  type ConflictPolicy,
  DEFAULT_LIMITS,
  type Limits,
  type Prng,
  checkLimits,
  type formTopology,
} from "@kvorum/core";
import { between, oneIn, pick } from "./draws.ts";
import type { DiskOptions } from "./disk.ts";
import type { NetworkOptions } from "./network.ts";

/** The basic fault classes. A seed enables each with probability 1/2. */
export const FAULT_CLASSES = [
  "kill",
  "power-cut",
  "pause",
  "stall",
  "cut",
  "reset",
  "ghost",
  "slow-link",
  "slow-disk",
  "full-disk",
  "failed-io",
  "damage",
  "lost-disk",
  "clock-step",
  "clock-leap",
] as const;

/**
 * Fault class that changes member weights or splits partitions, so that data moves. Enabled by its own random
 * stream.
 */
export const MOVES = "move";

/** Fault class in which a disk stops answering for a while. Enabled by its own random stream. */
export const HANGS = "hung-disk";

/** Fault classes in which the links of a member fail in part. Enabled by their own random stream. */
export const LINK_FAULTS = ["flapping", "packet-loss", "firewall"] as const;

/**
 * Fault classes that cut a region off or slow its links to the other regions. Only for clusters with several
 * regions.
 */
export const REGION_FAULTS = ["region-cut", "region-slow"] as const;

/**
 * Fault class in which another region takes over deciding conditional writes. Only for clusters with several
 * regions.
 */
export const TAKEOVERS = "takeover";

export type FaultClass =
  | (typeof FAULT_CLASSES)[number]
  | (typeof REGION_FAULTS)[number]
  | (typeof LINK_FAULTS)[number]
  | typeof HANGS
  | typeof MOVES
  | typeof TAKEOVERS;

export interface MachineOptions {
  readonly clockOffsetMs: number;
  readonly clockDriftPpm: number;
}

/** Which writes allow fallbacks to stand in for replicas: none, all, or every second write. */
export type FallbackMix = "deny" | "allow" | "mixed";

/**
 * How many replicas clients ask for: always a majority, mostly one, or mostly a majority and sometimes a
 * random number.
 */
export type QuorumMix = "majority" | "one" | "mixed";

export interface WorkloadOptions {
  readonly quorums: QuorumMix;
  readonly fallbacks: FallbackMix;
  /**
   * Percentage of writes with durability `os`. The fewer writes are fsynced, the more a power cut destroys.
   */
  readonly osPercent: number;
  /** Percentage of register writes that carry a context token. */
  readonly contextPercent: number;
  /** Percentage of register puts that expire, with a TTL of up to `ttlMsMax`. */
  readonly ttlPercent: number;
  readonly ttlMsMax: number;
  /** Percentage of operations whose client may disconnect before the answer. */
  readonly earlyDisconnectPercent: number;
  /** Every Nth request on a set or branch key is sent together with an EXPIRE; 0 means never. */
  readonly touchEvery: number;
  /** Every Nth read repairs stale replicas before it answers (`REPAIR before`); 0 means never. */
  readonly repairBeforeEvery: number;
  /**
   * Number of clients that send conditional writes and serial reads, and number of keys in each of their key
   * families.
   */
  readonly serialClients: number;
  readonly serialKeys: number;
  /** Percentage of register puts without a token that are sent as conditional writes. */
  readonly conditionalPercent: number;
  /** Number of requests in each of the repeated bursts on one hot key; 0 means no bursts. */
  readonly crowd: number;
  /** Number of clients that scan all keys repeatedly. */
  readonly scanClients: number;
  readonly clients: number;
  /**
   * Number of keys in each family: registers, sets, and branches (keys that are only written with a context).
   */
  readonly keys: number;
  /** Percentages of operations on registers, sets and branches. */
  readonly families: readonly [number, number, number];
  /** Exponent of the Zipf distribution from which keys are drawn; 0 is uniform. */
  readonly skew: number;
  /** Mean pause of a client between two operations. */
  readonly thinkUs: number;
  /** The largest value, in bytes; most are far smaller. */
  readonly maxValueBytes: number;
  readonly timeoutMs: number;
  /**
   * Clients run until `eventsMin`, `operationsMin` and `durationUsMin` are all reached, but no longer than
   * `durationUsMax`.
   */
  readonly eventsMin: number;
  readonly operationsMin: number;
  readonly durationUsMin: number;
  readonly durationUsMax: number;
}

export interface SimConfig {
  readonly seed: number;
  /** Conflict policy of the default namespace, which holds all keys. */
  readonly policy: ConflictPolicy;
  /** Additional namespaces besides the default one. */
  readonly namespaces?: Parameters<typeof formTopology>[0]["namespaces"];
  /** Total number of members in all regions. */
  readonly members: number;
  /** Number of regions, all of the same size. Defaults to 1. */
  readonly regions?: number;
  /**
   * The names of the regions, by default `region-1` and so on. Spare machines may repeat the name of a region
   * that will be gone.
   */
  readonly regionNames?: readonly string[];
  /** The names of the initial regions that are witnesses. */
  readonly witnesses?: readonly string[];
  /**
   * The number of each machine's region, for regions of different sizes. That of a spare machine may change
   * until it joins.
   */
  readonly regionNumbers?: readonly number[];
  /** Number of replicas of a key in each region. */
  readonly replicas: number;
  readonly partitions: number;
  readonly limits: Limits;
  readonly segmentBytes: number;
  /**
   * Bytes of commit groups to batch before writing them to the engine. If missing or 0, each commit group is
   * written immediately.
   */
  readonly engineBatchBytes?: number;
  /**
   * Whether a restarted member waits for its clock's ceiling, as the server does. Without the wait, restarts
   * are quicker and move clocks ahead, which no guarantee but the order of concurrent writes may notice.
   */
  readonly awaitsCeiling?: boolean;
  /** Replaces the limits of streaming, which by default needs more keys than a simulation has. */
  readonly streamLimits?: Partial<Pick<Limits, "streamKeysMin" | "streamPageBytes">>;
  readonly machines: readonly MachineOptions[];
  /** Number of machines, at the end of `machines`, that start outside the cluster and can join later. */
  readonly spares?: number;
  /**
   * If set, each host runs this many members, and the hosts are dealt out to the regions and zones in turn,
   * spares too.
   */
  readonly processes?: number;
  /** Whether the last two members share a host. */
  readonly sharedHost: boolean;
  readonly network: NetworkOptions;
  readonly disk: DiskOptions;
  /** Upper bound on the time from a process's first input to the end of its event-loop iteration. */
  readonly iterationUsMax: number;
  readonly faults: readonly FaultClass[];
  /** Mean time between two faults of one class. */
  readonly faultEveryUs: number;
  /** Sequence numbers of the injected faults to skip. Used to shrink a failing run. */
  readonly skippedFaults: readonly number[];
  readonly workload: WorkloadOptions;
}

export function drawOptions(seed: number, root: Prng): SimConfig {
  const shape = root.fork("options-shape");
  const far = root.fork("options-regions");
  const { regions, membersEach, replicas } = drawSize(shape, far);
  const members = regions * membersEach;
  const policy = oneIn(root.fork("options-policy"), LWW_ONE_IN) ? "lww" : "siblings";
  const repair = root.fork("options-repair");
  const lists = root.fork("options-lists");
  const hints = root.fork("options-hints");
  const background = root.fork("options-background");
  const workload = {
    ...workloadFor(policy, drawWorkload(root.fork("options-workload"))),
    fallbacks: pick<FallbackMix>(hints, ["deny", "deny", "allow", "mixed"]),
    touchEvery: pick(lists, [0, 2, 7]),
    // A scan continues at any member, and a member of another region may still lack a key that was just
    // written.
    scanClients: pick(lists, [0, 1]) * (regions === 1 ? 1 : 0),
    repairBeforeEvery: pick(background, [0, 3]),
    serialClients: pick(root.fork("options-serial"), [0, 0, 2, 5]),
    conditionalPercent: pick(root.fork("options-conditional"), [0, 0, 30]),
    serialKeys: pick(root.fork("options-serial-keys"), [1, 1, 3, 10]),
    crowd: pick(root.fork("options-crowd"), [0, 0, 0, 5, 20]),
  };
  const { faults: drawn, faultEveryUs } = drawFaults(root.fork("options-faults"));
  const atBorders = regions === 1 ? [] : REGION_FAULTS.filter(() => oneIn(far, 2));
  const changes = drawChanges(root, drawn, { regions, membersEach, replicas });
  const hangs: FaultClass[] = drawn.length > 0 && oneIn(root.fork("options-hangs"), 3) ? [HANGS] : [];
  const links = root.fork("options-links");
  const partial = LINK_FAULTS.filter(() => drawn.length > 0 && oneIn(links, 6));
  const faults: readonly FaultClass[] = [...drawn, ...atBorders, ...changes, ...hangs, ...partial];
  return {
    seed,
    policy,
    members,
    ...(regions === 1 ? {} : { regions }),
    replicas,
    partitions: pick(shape, [16, 16, 32, 64]),
    limits: checkLimits({
      ...drawLimits(root.fork("options-limits"), workload.maxValueBytes, faults.includes("damage")),
      repairIntervalMs: pick(repair, [NEVER_MS, NEVER_MS, 200, 2_000]),
      ...drawRegionLimits(far),
      treeLogBytes: pick(repair, [1, 20_000]),
      // Most slots hold one key, so only a fraction of a key for each leaf makes their trees deep.
      leafKeysMax: pick(root.fork("options-leaves"), [0.001, 0.02, DEFAULT_LIMITS.leafKeysMax]),
      hintsMax: pick(hints, [0, 2, DEFAULT_LIMITS.hintsMax, DEFAULT_LIMITS.hintsMax]),
      hintWindowMax: pick(hints, [2, DEFAULT_LIMITS.hintWindowMax]),
      diskTimeoutMs: pick(root.fork("options-stalls"), [1_000, DEFAULT_LIMITS.diskTimeoutMs]),
      readRepairsMax: pick(background, [0, 2, DEFAULT_LIMITS.readRepairsMax]),
      scrubIntervalMs: pick(background, [0, 0, 2_000, 10_000]),
      // With slow networks and disks, the background budget stays at this minimum.
      backgroundOpsMin: pick(background, [50, DEFAULT_LIMITS.backgroundOpsMin]),
      // Small pages, so that a replica's page often ends before the scanned range does.
      scanPageRowsMax: pick(lists, [3, 20, DEFAULT_LIMITS.scanPageRowsMax]),
    }),
    ...drawStorage(root, shape, faults),
    streamLimits: streamLimitsOf(seed),
    machines: drawMachines(root.fork("options-machines"), members),
    // Share a host only if there are still enough hosts for all replicas and one fallback.
    sharedHost: members >= replicas + 2 && oneIn(hints, 2) && regions === 1,
    network: { ...drawNetwork(root.fork("options-network")), farUs: pick(far, [0, 10_000, 100_000]) },
    disk: drawDisk(root.fork("options-disk")),
    iterationUsMax: pick(shape, [0, 50, 200, 2_000]),
    faults,
    faultEveryUs,
    skippedFaults: [],
    workload,
  };
}

function drawStorage(
  root: Prng,
  shape: Prng,
  faults: readonly FaultClass[],
): Pick<SimConfig, "segmentBytes" | "engineBatchBytes"> {
  return {
    // Small segments for `damage`: a record may be corrupted only if another replica's engine has flushed it,
    // and the engine flushes when a segment is full.
    segmentBytes: Math.min(
      pick(shape, [4 * 1024, 16 * 1024, 64 * 1024, 1024 * 1024]),
      faults.includes("damage") ? 8 * 1024 : Infinity,
    ),
    engineBatchBytes: pick(root.fork("options-engine"), [0, 0, 1_000, 128 * 1024]),
  };
}

/** Members stream even a single key in six of seven seeds, and use a page for each key in half of those. */
export function streamLimitsOf(seed: number): NonNullable<SimConfig["streamLimits"]> {
  return seed % 7 === 6 ? {} : { streamKeysMin: 1, streamPageBytes: seed % 7 < 3 ? 1 : 4_096 };
}

type Size = Readonly<Record<"regions" | "membersEach" | "replicas", number>>;

/** Draws the fault classes that change the topology, as far as this cluster can tolerate them. */
function drawChanges(
  root: Prng,
  drawn: readonly FaultClass[],
  { regions, membersEach, replicas }: Size,
): FaultClass[] {
  // No topology changes together with data loss: data held only by a lost disk cannot be moved, and a
  // departing replica may have had the last intact copy.
  if (drawn.includes("lost-disk") || drawn.includes("damage")) return [];
  // If every member holds every partition, there is nothing to move.
  const mayMove = membersEach > replicas && oneIn(root.fork("options-moves"), 2);
  const mayTakeOver = regions > 1 && oneIn(root.fork("options-takeovers"), 2);
  const changes: FaultClass[] = mayMove ? [MOVES] : [];
  return mayTakeOver ? [...changes, TAKEOVERS] : changes;
}

function drawSize(shape: Prng, far: Prng): Size {
  const members = pick(shape, [1, 2, 3, 3, 3, 3, 4, 5, 6]);
  const replicas = pick(shape, [1, 2, 3, 3, 3, 3, 5]);
  const regions = oneIn(far, REGIONS_ONE_IN) ? pick(far, [2, 2, 3]) : 1;
  const membersEach = regions === 1 ? members : Math.min(members, MEMBERS_OF_REGION_MAX);
  return { regions, membersEach, replicas: Math.min(membersEach, replicas) };
}

function drawRegionLimits(far: Prng): Partial<Limits> {
  const { regionWindowMax } = DEFAULT_LIMITS;
  return {
    regionRepairIntervalMs: pick(far, [300, 1_000]),
    regionWindowMax: pick(far, [2, regionWindowMax, regionWindowMax]),
    hintRetryMsMax: pick(far, [1_000, DEFAULT_LIMITS.hintRetryMsMax]),
    // Most members that share no partition are in different regions.
    distantPingsMax: pick(far.fork("pings"), [1, DEFAULT_LIMITS.distantPingsMax]),
  };
}

/**
 * The options that `drawWorkload` draws. The omitted ones come from other random streams, so that adding them
 * did not change existing seeds.
 */
type DrawnWorkload = Omit<
  WorkloadOptions,
  | "touchEvery"
  | "scanClients"
  | "fallbacks"
  | "repairBeforeEvery"
  | "serialClients"
  | "serialKeys"
  | "conditionalPercent"
  | "crowd"
>;

/** An interval longer than any run, which disables a periodic task. */
const NEVER_MS = 1e9;

/** Whether anti-entropy exchanges run in this simulation. */
export function exchanges({ limits }: SimConfig): boolean {
  return limits.repairIntervalMs < NEVER_MS;
}

/** Whether the scrub runs in this simulation. */
export function scrubs({ limits }: SimConfig): boolean {
  return limits.scrubIntervalMs > 0;
}

const LWW_ONE_IN = 5;
const REGIONS_ONE_IN = 6;
/** Larger regions cost time and reveal nothing that a single region of that size does not. */
const MEMBERS_OF_REGION_MAX = 4;

/**
 * Adapts the workload to `lww`. Only registers are used, because sets and branches test the guarantees of
 * siblings. There are few keys and many tokens, because overwrites see each other and so cause no conflicts.
 */
function workloadFor(policy: ConflictPolicy, workload: DrawnWorkload): DrawnWorkload {
  if (policy !== "lww") return workload;
  const contextPercent = workload.contextPercent < 30 ? workload.contextPercent : 97;
  return { ...workload, families: [100, 0, 0], contextPercent, keys: Math.min(5, workload.keys) };
}

/**
 * Draws limits, often with small caches and a low threshold for the bulk channel, so that short runs reach
 * the edge cases. `readsFromDisk` minimizes the caches, because corruption is found only by reads that go to
 * the disk.
 */
function drawLimits(random: Prng, maxValueBytes: number, readsFromDisk: boolean): Limits {
  // The value cache must fit the largest possible record. Writes stop at `siblingsMax` siblings, but merges
  // may exceed it.
  const siblingsMax = pick(random, [4, DEFAULT_LIMITS.siblingsMax]);
  const smallCacheBytes = siblingsMax * (1_000 + 4 * maxValueBytes);
  const valueCacheBytesMax = pick(random, [
    smallCacheBytes,
    5 * smallCacheBytes,
    DEFAULT_LIMITS.valueCacheBytesMax,
  ]);
  const contextCacheEntriesMax = Math.min(
    pick(random, [1, 8, DEFAULT_LIMITS.contextCacheEntriesMax]),
    readsFromDisk ? 1 : Infinity,
  );
  return {
    ...DEFAULT_LIMITS,
    siblingsMax,
    // When the context cache is minimal, turn the value cache off too.
    valueCacheBytesMax: contextCacheEntriesMax === 1 ? 0 : valueCacheBytesMax,
    contextCacheEntriesMax,
    bulkBytesMin: pick(random, [200, 4_096, DEFAULT_LIMITS.bulkBytesMin]),
    readHedgeMs: pick(random, [1, 25, 500]),
    clockReserveMs: pick(random, [100, 3_000]),
    // Keep values untruncated in the conflict ledger, or checkers could not tell which write each came from.
    conflictValueBytesMax: 256 * 1024,
    redialMsMin: pick(random, [1, 50]),
    // Heartbeats make up most of the events of an idle cluster.
    pingEveryMs: 200,
    // Idle minutes before a member is abandoned would only make runs longer.
    memberLostAfterMs: 1_000,
    // Keep tombstones for longer than a normal run. Checkers recognize old writes in the contexts of later
    // ones, and contexts shrink when deletes are purged. Dedicated schedules test tombstone GC.
    recordAgeMsMax: 3_600_000,
  };
}

/**
 * Wall clocks stay within this distance of the true time, except in a `clock-leap`. A restart may put a
 * member's clock another `clockReserveMs` ahead.
 */
export const CLOCK_SPREAD_MS = 3_000;

/**
 * Draws clock offsets and drift rates. Any two clocks stay within `maxClockDriftMs` of each other, even after
 * `clock-step` faults.
 */
function drawMachines(random: Prng, members: number): MachineOptions[] {
  const spreadMs = pick(random, [0, 50, CLOCK_SPREAD_MS]);
  const driftPpm = pick(random, [0, 200]);
  return Array.from({ length: members }, () => ({
    clockOffsetMs: between(random, -spreadMs, spreadMs),
    clockDriftPpm: between(random, -driftPpm, driftPpm),
  }));
}

/**
 * Draws the network options. Without faults, delays stay well below `suspectAfterMs`, and send buffers can
 * hold the replies to a burst of reads.
 */
function drawNetwork(random: Prng): NetworkOptions {
  const delayUsMin = pick(random, [20, 100, 1_000, 10_000]);
  return {
    delayUsMin,
    delayUsMean: Math.min(20_000, delayUsMin * pick(random, [1, 3, 10])),
    splitOneIn: pick(random, [0, 2, 10, 100]),
    lingerOneIn: pick(random, [0, 3, 30]),
    sendBufferBytes: pick(random, [256 * 1024, 1024 * 1024]),
    giveUpUsMin: 500_000,
    giveUpUsMax: pick(random, [2_000_000, 20_000_000]),
    dialTimeoutUs: pick(random, [1_000_000, 5_000_000]),
    hasCertificates: oneIn(random, 2),
  };
}

function drawDisk(random: Prng): DiskOptions {
  return {
    writeUs: pick(random, [5, 50]),
    syncUs: pick(random, [50, 500, 5_000, 30_000]),
    readUs: pick(random, [10, 200]),
  };
}

function drawFaults(random: Prng): Pick<SimConfig, "faults" | "faultEveryUs"> {
  const isCalm = oneIn(random, 20);
  const faults = FAULT_CLASSES.filter(() => oneIn(random, 2));
  return { faults: isCalm ? [] : faults, faultEveryUs: pick(random, [500_000, 1_000_000, 3_000_000]) };
}

function drawWorkload(random: Prng): DrawnWorkload {
  return {
    quorums: pick<QuorumMix>(random, ["majority", "one", "mixed", "mixed"]),
    osPercent: pick(random, [0, 25, 25, 95]),
    contextPercent: pick(random, [10, 30, 80]),
    ttlPercent: pick(random, [0, 0, 10, 40]),
    ttlMsMax: pick(random, [200, 2_000, 20_000]),
    earlyDisconnectPercent: pick(random, [0, 5, 30]),
    clients: between(random, 2, 10),
    keys: pick(random, [1, 2, 5, 20]),
    families: pick<WorkloadOptions["families"]>(random, [
      [100, 0, 0],
      [60, 20, 20],
      [30, 40, 30],
      [20, 0, 80],
    ]),
    skew: pick(random, [0, 0.5, 0.99, 1.5]),
    thinkUs: pick(random, [20_000, 50_000, 100_000]),
    maxValueBytes: pick(random, [16, 500, 500, 20_000, 100_000]),
    timeoutMs: pick(random, [50, 300, 1_000, 3_000]),
    eventsMin: 20_000,
    operationsMin: 300,
    durationUsMin: between(random, 3_000_000, 6_000_000),
    durationUsMax: 120_000_000,
  };
}
