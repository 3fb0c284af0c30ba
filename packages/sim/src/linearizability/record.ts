/**
 * Records histories: of a cluster under the faults of `npm run nemesis` and lost disks, or of a redis-server
 * without faults.
 */
import { rmSync } from "node:fs";
import { type ConflictPolicy, type MemberId, POLICIES, Prng } from "@kvorum/core";
import { LocalCluster, RedisServer, until } from "@kvorum/testkit";
import { Connections } from "../processes/connections.ts";
import { NemesisTarget } from "../processes/nemesis-target.ts";
import { RealClock } from "../processes/real-clock.ts";
import { sleep } from "../processes/sleep.ts";
import { ProcessNemesis } from "../processes/process-nemesis.ts";
import { between, oneIn, pickFrom } from "../environment/draws.ts";
import { type ClientDeps, RedisTestClient } from "./client.ts";
import type { KeyHistory } from "./history.ts";
import { type Key, KeyPool } from "./keys.ts";
import { Outages } from "./outages.ts";

const CLIENTS = 10;
/**
 * How long a client usually waits for a reply, for each member that may have a part in it. The timeout is
 * short, so that one paused member does not block all clients.
 */
const REPLY_TIMEOUT_MS_PER_MEMBER = 333;
const THINK_MS_MAX = 20;
/** Outages take minutes, and members copy data more slowly while clients keep them busy. */
const OUTAGE_THINK_MS_MAX = 500;
/** A client waits this long after a failure, so that refused requests do not use up the keys. */
const BACKOFF_MS = 50;
/**
 * A run continues until this many requests were answered, so that a short run on a slow machine still checks
 * something.
 */
const ANSWERED_MIN = 2_000;
/**
 * The next faults wait for this many answers. On a slow machine, members would otherwise spend the whole run
 * on restarts.
 */
const ANSWERED_BETWEEN_FAULTS = 150;
/** A single fault lasts at most the run's duration divided by this number. */
const HOLD_PART = 6;
/** A disk is lost after one in this many steps of random faults, so its recovery meets the next faults. */
const DISK_LOSS_ONE_IN = 3;

export interface RecordOptions {
  readonly seed: number;
  readonly durationMs: number;
  readonly policy: ConflictPolicy;
  readonly regions: number;
  /** The size of a region. With at most three, there are no fallbacks, whose writes the guarantees exempt. */
  readonly members: number;
  /** Replaces the random faults with `Outages`. The clients run until those are over. */
  readonly hasOutages: boolean;
  readonly log: (text: string) => void;
  /** Ends the run early. */
  readonly signal: AbortSignal;
}

export interface Recording {
  readonly histories: readonly KeyHistory[];
  /** How each request ended. */
  readonly endings: readonly string[];
  /** The kind of each fault. */
  readonly faults: readonly string[];
  /** A line for each member that exited by itself. */
  readonly deaths: readonly string[];
}

interface Target {
  /** All requests for a key go to the members of one of these groups. */
  readonly groups: readonly (readonly MemberId[])[];
  readonly portOf: (member: MemberId) => number;
  readonly regionOf: ClientDeps["regionOf"];
  /** Injects faults until `signal` is aborted, and resolves when all of them have been ended. */
  readonly disturb: (signal: AbortSignal, answered: () => number) => Promise<void>;
}

export function hasGlobalKeys({ policy, regions }: Pick<RecordOptions, "policy" | "regions">): boolean {
  return regions > 1 && POLICIES[policy].hasPlainWrites;
}

export async function recordRedis(options: RecordOptions): Promise<Recording> {
  const redis = await RedisServer.start();
  try {
    const target = {
      groups: [[1]],
      portOf: () => redis.port,
      regionOf: null,
      disturb: () => Promise.resolve(),
    };
    return { ...(await runClients(options, new RealClock(), target)), faults: [], deaths: [] };
  } finally {
    await redis.dispose();
  }
}

/** `root` is the directory with the members' data and logs, which the caller must remove. */
export async function recordKvorum(options: RecordOptions): Promise<Recording & { readonly root: string }> {
  const clock = new RealClock();
  const namespace = ["--namespace", `default:${options.policy}`];
  const { members: size } = options;
  const local = await LocalCluster.start({ members: size, regions: options.regions, options: namespace });
  const cluster = new NemesisTarget(local, () => clock.nowUs);
  const { members } = local;
  const regions = Array.from({ length: options.regions }, (_, at) =>
    members.slice(at * size, (at + 1) * size),
  );
  const log = (text: string): void =>
    options.log(`${(clock.nowUs / 1_000_000).toFixed(1).padStart(7)} s  ${text}`);
  const disks = new Prng(options.seed).fork("disks");
  const losses: string[] = [];
  const loseDisk = async (): Promise<void> => {
    if (!oneIn(disks, DISK_LOSS_ONE_IN)) return;
    const member = pickFrom(disks, members);
    losses.push("lose-disk");
    await replaceDisk(local, member, log);
  };
  let progress: (() => Promise<void>) | undefined;
  const nemesis = new ProcessNemesis({
    cluster,
    random: new Prng(options.seed).fork("strikes"),
    regions,
    holdMsMax: Math.max(1_000, options.durationMs / HOLD_PART),
    nowUs: () => clock.nowUs,
    log,
    async betweenSteps() {
      await progress?.();
      await loseDisk();
    },
  });
  const outages = new Outages({ local, regions, log, signal: options.signal });
  const isShared = options.policy !== "merge" && options.regions > 1;
  const portOf = (member: MemberId): number => local.port(member);
  const regionOf = hasGlobalKeys(options) ? (member: MemberId) => Math.ceil(member / size) : null;
  const target: Target = options.hasOutages
    ? // The last member of each region gets no clients, because it is replaced.
      {
        portOf,
        regionOf,
        groups: [regions.flatMap((ids) => ids.slice(0, -1))],
        disturb: (_, answered) => outages.run(answered),
      }
    : {
        portOf,
        regionOf,
        groups: isShared ? [members] : regions,
        async disturb(signal, answered) {
          progress = () => moreAnswers(signal, answered);
          await nemesis.run(signal);
          await cluster.healAll();
        },
      };
  try {
    if (options.regions > 1 && options.policy === "strong") await outages.shareDecision();
    if (options.regions > 1 && options.policy === "merge") await cluster.hastenAntiEntropy();
    const recorded = await runClients(options, clock, target);
    const faults = [...outages.faults, ...losses, ...nemesis.injected.map(({ fault }) => fault.kind)];
    return { ...recorded, faults, deaths: cluster.deaths(), root: local.sandbox.root };
  } catch (error) {
    if (options.signal.aborted)
      return { histories: [], endings: [], faults: [], deaths: [], root: local.sandbox.root };
    options.log([...cluster.deaths(), `the members' data and logs are kept in ${local.root}`].join("\n"));
    throw error;
  } finally {
    await local.stop();
  }
}

function moreAnswers(signal: AbortSignal, answered: () => number): Promise<void> {
  const goal = answered() + ANSWERED_BETWEEN_FAULTS;
  return until("the clients get answers", () => signal.aborted || answered() >= goal);
}

/** Waits for the last recovery first, because an acknowledged write may be on only two disks. */
async function replaceDisk(
  local: LocalCluster,
  member: MemberId,
  log: (text: string) => void,
): Promise<void> {
  await local.serves();
  log(`lose-disk ${member}`);
  await local.do("kill", member);
  rmSync(local.dataOf(member), { recursive: true });
  await local.do("start", member);
}

async function runClients(
  { seed, durationMs, hasOutages, signal }: RecordOptions,
  clock: RealClock,
  { groups, portOf, regionOf, disturb }: Target,
): Promise<Pick<Recording, "histories" | "endings">> {
  const wire = new Connections({ members: groups.flat(), portOf, wasDown: () => false });
  const size = groups[0]?.length ?? 0;
  const keys = new KeyPool();
  const endings: string[] = [];
  const replyTimeoutMs = Math.max(size, 3) * REPLY_TIMEOUT_MS_PER_MEMBER;
  const deps = {
    wire,
    clock,
    regionOf,
    replyTimeoutMs,
    onEnded: (ending: string) => void endings.push(ending),
  };
  const clients = Array.from({ length: CLIENTS }, (_, id) => {
    const random = new Prng(seed).fork(`client-${id}`);
    wire.open(id);
    return {
      client: new RedisTestClient(id, deps, random),
      random,
      member: ({ index }: Key) => groups[index % groups.length]?.[between(random, 0, size - 1)] ?? 0,
    };
  });
  const over = new AbortController();
  let answered = 0;
  const disturbed = disturb(over.signal, () => answered);
  const end = (): void => over.abort();
  void disturbed.then(hasOutages ? end : null, end);
  try {
    const untilMs = performance.now() + durationMs;
    const isOver = (): boolean =>
      signal.aborted ||
      over.signal.aborted ||
      (!hasOutages && performance.now() > untilMs && answered >= ANSWERED_MIN);
    await Promise.all(
      clients.map(async ({ client, random, member }) => {
        while (!isOver()) {
          const key = keys.choose(random);
          const isAnswered = await client.sendRandom(key, member(key));
          if (isAnswered) answered++;
          await sleep(
            isAnswered ? between(random, 0, hasOutages ? OUTAGE_THINK_MS_MAX : THINK_MS_MAX) : BACKOFF_MS,
          );
        }
      }),
    );
    over.abort();
    await disturbed;
    // Every key is read once more after the faults, so that a write that was lost late is noticed too.
    const unread = keys.all.values();
    await Promise.all(
      clients.map(async ({ client, member }) => {
        for (const key of unread)
          await until(
            `${key.key} can be read`,
            async () => signal.aborted || client.readAll(key, member(key)),
          );
      }),
    );
    return { histories: keys.all.map(({ key, requests }) => ({ key, requests })), endings };
  } finally {
    over.abort();
    wire.closeAll();
  }
}
