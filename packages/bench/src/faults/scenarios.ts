/** What is done to a cluster under load, and undone. */
import { BenchFailure } from "../processes/failure.ts";
import type { KvorumCluster } from "../systems/kvorum.ts";
import type { ServerProcess } from "../processes/server-process.ts";
import { untilDelivered, untilEqual } from "./level.ts";
import type { SilentConnections } from "./silent-connections.ts";

export interface Stage {
  readonly cluster: KvorumCluster;
  /** Writes the keys of the mass load; resolves when all are there. */
  readonly loadKeys: () => Promise<void>;
  /** Writes so many keys past a member that is away. */
  readonly writePast: (index: number, keys: number) => Promise<void>;
  readonly silent: SilentConnections;
  /**
   * Asks for as much beside the load that both together are twice what the cluster takes. When members have begun to
   * refuse the surplus, the phase `REFUSING` begins.
   */
  readonly flood: () => Promise<void>;
  /** Finds out what the cluster takes now; `flood` goes by it. */
  readonly saturate: () => Promise<void>;
  /** For the time of a phase, other clients send `CROWD_SHARE` of the load. */
  readonly crowd: (keys: "uniform" | "hot") => Promise<void>;
  /** Measures the throughput of one key beside that of all keys. */
  readonly compareHotKey: () => Promise<void>;
  /** Idle and abusive clients connect to a member, and stay for the time of a phase. */
  readonly abuse: (index: number) => Promise<void>;
  /** For the time of a phase, another process keeps one core busy. */
  readonly spin: () => Promise<void>;
  /** A member was level so many seconds after it was started again. */
  readonly levelled: (seconds: number) => void;
}

export interface FaultGoal {
  readonly must: number;
  readonly aim: number;
  /** Whose p99 is meant. */
  readonly phase: "during" | "after";
}

/** `On`: what the scenario works on. */
export interface Scenario<On = Stage> {
  readonly name: string;
  /** For people: what is done while the phase "during" lasts. */
  readonly what: string;
  /** The part of the load whose latencies are measured, if not all. */
  readonly share?: number;
  /** Before the load begins. */
  readonly prepare?: (stage: On) => Promise<void>;
  /** Beside the phase "before". */
  readonly before?: (stage: On) => Promise<void>;
  /** The phase lasts until this has ended, and for its usual time at least. */
  readonly strike: (stage: On) => Promise<void>;
  /** The phase "after" begins with it. */
  readonly mend: (stage: On) => Promise<void>;
  /** After the load has ended; `mendedMs`: when `mend` began, by `performance.now`. */
  readonly check?: (stage: On, mendedMs: number) => Promise<void>;
  /** How many times the p99 before that of a phase may be: what must hold, and what is aimed at. */
  readonly goal?: FaultGoal;
}

/** The index of the member that a fault strikes. */
export const STRUCK = 2;
const SYNC_DELAY_MS = 100;
export const REFUSING = "refusing";
export const CROWD_SHARE = 0.8;
const MISSED_KEYS = 100_000;

export async function nothing(): Promise<void> {
  // The same phases with nothing in between show what chance does.
}

/** Ends what the hooks of a member do, and makes sure that they did it. */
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
