/** Fault scenarios: each injects a fault into a cluster under load, and then undoes it. */
import { BenchFailure } from "../processes/failure.ts";
import type { KvorumCluster } from "../systems/kvorum.ts";
import type { ServerProcess } from "../processes/server-process.ts";
import { untilDelivered, untilEqual } from "./level.ts";
import type { SilentConnections } from "./silent-connections.ts";

export interface Stage {
  readonly cluster: KvorumCluster;
  /** Bulk-writes `massKeys` keys as fast as possible, and resolves when all writes have ended. */
  readonly loadKeys: () => Promise<void>;
  /** Writes `keys` keys through the other members while member `index` is down. */
  readonly writePast: (index: number, keys: number) => Promise<void>;
  readonly silent: SilentConnections;
  /**
   * Adds enough load that the total is twice the cluster's capacity. The phase `REFUSING` begins once members have had
   * time to start refusing the surplus.
   */
  readonly flood: () => Promise<void>;
  /** Measures the cluster's current capacity, from which `flood` derives its rate. */
  readonly saturate: () => Promise<void>;
  /** Sends `CROWD_SHARE` of the load from other clients for one phase, to uniformly chosen keys or to one hot key. */
  readonly crowd: (keys: "uniform" | "hot") => Promise<void>;
  /** Measures the throughput of a single hot key, relative to that of uniformly chosen keys. */
  readonly compareHotKey: () => Promise<void>;
  /** Connects idle and abusive clients to member `index` for one phase. */
  readonly abuse: (index: number) => Promise<void>;
  /** Keeps one core busy with another process for one phase. */
  readonly spin: () => Promise<void>;
  /** Records how many seconds a restarted member took to get back in sync. */
  readonly levelled: (seconds: number) => void;
}

export interface FaultGoal {
  readonly must: number;
  readonly aim: number;
  /** The phase whose p99 is compared with that of the phase "before". */
  readonly phase: "during" | "after";
}

/** A fault and how to undo it. `On` is the type of the stage object that is passed to each step. */
export interface Scenario<On = Stage> {
  readonly name: string;
  /** Human-readable description of the fault in the phase "during". */
  readonly what: string;
  /** The fraction of the load that the measuring client sends. Default 1. */
  readonly share?: number;
  /** Runs before the load starts. */
  readonly prepare?: (stage: On) => Promise<void>;
  /** Runs during the phase "before". */
  readonly before?: (stage: On) => Promise<void>;
  /** Injects the fault. The phase "during" lasts until this resolves, and at least for its configured time. */
  readonly strike: (stage: On) => Promise<void>;
  /** Undoes the fault. Called at the start of the phase "after". */
  readonly mend: (stage: On) => Promise<void>;
  /** Runs after the load has ended. `mendedMs` is the `performance.now()` at which `mend` was called. */
  readonly check?: (stage: On, mendedMs: number) => Promise<void>;
  /** Limits for the p99 of a phase, as multiples of the p99 before the fault: a hard limit (`must`) and a target (`aim`). */
  readonly goal?: FaultGoal;
}

/** Index of the member into which faults are injected. */
export const STRUCK = 2;
const SYNC_DELAY_MS = 100;
export const REFUSING = "refusing";
export const CROWD_SHARE = 0.8;
const MISSED_KEYS = 100_000;

export async function nothing(): Promise<void> {
  // Deliberately empty. A scenario without a fault shows how much the phases differ by chance.
}

/** Turns off a fault in `member-hooks.ts`, and throws if the member reports that the fault never took effect. */
async function undo(
  member: ServerProcess,
  message: Readonly<Record<string, unknown>>,
  answerKind: string,
): Promise<void> {
  const answer = await member.tell(message, answerKind);
  const count = "count" in answer ? Number(answer.count) : 0;
  if (!(count > 0))
    throw new BenchFailure("FAULT", `${member.name}: nothing was ${answerKind} while it should have been`);
}

function compaction(name: string, what: string, members: readonly number[]): Scenario {
  return {
    name,
    what,
    strike: async ({ cluster }) => {
      for (const index of members) cluster.member(index).notify({ kind: "compact", isOn: true });
    },
    mend: async ({ cluster }) => {
      const message = { kind: "compact", isOn: false };
      await Promise.all(members.map((index) => undo(cluster.member(index), message, "compacted")));
    },
    goal: { must: 2, aim: 1.3, phase: "during" },
  };
}

export const SCENARIOS: readonly Scenario[] = [
  { name: "nothing", what: "nothing is done", strike: nothing, mend: nothing },
  {
    name: "busy core",
    what: "nothing is done to the cluster, but another process keeps one core busy",
    strike: ({ spin }) => spin(),
    mend: nothing,
  },
  {
    name: "kill",
    what: "one of three members is killed (-9); it is started again in the phase after",
    strike: ({ cluster }) => cluster.member(STRUCK).kill(),
    mend: ({ cluster }) => cluster.startAgain(STRUCK),
    goal: { must: 2, aim: 1.3, phase: "during" },
  },
  {
    name: "return",
    what: `one member is dead while ${MISSED_KEYS.toLocaleString("en")} keys are written beside the load; in the phase after it is started again, and the phase lasts until no hints are left for it; then all replicas of all keys are compared`,
    strike: async ({ cluster, writePast }) => {
      await cluster.member(STRUCK).kill();
      await writePast(STRUCK, MISSED_KEYS);
    },
    mend: async ({ cluster }) => {
      const startMs = performance.now();
      await cluster.startAgain(STRUCK);
      await untilDelivered(cluster, startMs);
    },
    check: async ({ cluster, levelled }, mendedMs) => levelled(await untilEqual(cluster, mendedMs)),
    goal: { must: 2, aim: 1.3, phase: "after" },
  },
  {
    name: "pause",
    what: "one member is stopped (SIGSTOP), and goes on in the phase after",
    strike: async ({ cluster }) => cluster.member(STRUCK).signal("SIGSTOP"),
    mend: async ({ cluster }) => cluster.member(STRUCK).signal("SIGCONT"),
  },
  {
    name: "restart",
    what: "one member is stopped in order and started again",
    strike: async ({ cluster }) => {
      await cluster.member(STRUCK).stop();
      await cluster.startAgain(STRUCK);
    },
    mend: nothing,
  },
  {
    name: "slow disk",
    what: `every fdatasync of one member takes ${SYNC_DELAY_MS} ms longer`,
    strike: async ({ cluster }) => cluster.member(STRUCK).notify({ kind: "sync-delay", ms: SYNC_DELAY_MS }),
    mend: ({ cluster }) => undo(cluster.member(STRUCK), { kind: "sync-delay", ms: 0 }, "synced"),
  },
  compaction("compaction of one", "one member compacts all its data, again and again", [STRUCK]),
  compaction("compaction of all", "all members compact all their data, again and again", [0, 1, STRUCK]),
  {
    name: "join",
    what: "a fourth member joins, and the phase lasts until it has its partitions; in the phase after it is removed again",
    strike: ({ cluster }) => cluster.join(),
    mend: ({ cluster }) => cluster.shrink(),
    goal: { must: 2, aim: 1.3, phase: "during" },
  },
  {
    name: "silent connections",
    what: "each port of one member gets 2,000 connections that send nothing, and 500 that only begin a TLS handshake",
    strike: ({ cluster, silent }) => silent.open(cluster.portsOf(STRUCK)),
    mend: async ({ silent }) => silent.close(),
    goal: { must: 2, aim: 1.3, phase: "during" },
  },
  {
    name: "abusive clients",
    what: "one member gets 1,000 idle clients and 200 that flood it with pipelines, large replies that they never read, and garbage",
    strike: ({ abuse }) => abuse(STRUCK),
    mend: nothing,
    goal: { must: 2, aim: 1.3, phase: "during" },
  },
  {
    name: "hot key",
    what: "80 % of the load go to one key instead of all; the latencies are those of the other 20 %",
    share: 1 - CROWD_SHARE,
    before: ({ crowd }) => crowd("uniform"),
    strike: ({ crowd }) => crowd("hot"),
    mend: ({ crowd }) => crowd("uniform"),
    check: ({ compareHotKey }) => compareHotKey(),
    goal: { must: 1.5, aim: 1, phase: "during" },
  },
  {
    name: "mass load",
    what: "another client writes keys as fast as it can, 1,024 at a time",
    strike: ({ loadKeys }) => loadKeys(),
    mend: nothing,
  },
  {
    name: "overload",
    what: "other clients ask for as much that all together ask for twice what the cluster takes; members refuse the surplus (`clients.surplusMsMax: 500`)",
    prepare: ({ saturate }) => saturate(),
    strike: ({ flood }) => flood(),
    mend: nothing,
    goal: { must: 2, aim: 1.3, phase: "after" },
  },
];
