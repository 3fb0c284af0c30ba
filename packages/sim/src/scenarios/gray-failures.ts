/**
 * Checks that a sick member, zone or region is no worse than a dead one. The same load runs twice: once while
 * that part of the cluster has a gray failure (it runs, but not correctly), and once while it is switched
 * off. In each namespace and for each kind of request, the healthy members must not fail more requests in the
 * first run than in the second, and no acknowledged write may be lost.
 *
 * Clients leave a dead member, so they must also leave a sick one: after `NOTICED_MS`, it must either turn
 * its clients away or serve them, and the other members must keep theirs.
 *
 * A fault that comes and goes may cost requests for `LEARNED_MS`. After that, no request may fail or take a
 * second at any member that wants clients, and the status must name the sick part until it has recovered
 * (design/topology.md#unsteady-links).
 */
import { DEFAULT_LIMITS, type MemberId, OUTCOMES, Prng } from "@kvorum/core";
import type { CoreCode } from "../environment/core-code.ts";
import type { DiskCopy } from "../environment/disk.ts";
import { pickFrom } from "../environment/draws.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import type { SimMember } from "../environment/sim-member.ts";
import { infoOf } from "../environment/topology.ts";
import { type LoadRequest, MixedLoad, REQUEST_KINDS, describeRequest } from "./mixed-load.ts";
import { CALM_NETWORK, Script } from "./script.ts";

interface FaultContext {
  readonly sim: SimCluster;
  readonly healthy: readonly MemberId[];
  /** A snapshot of the member's disk that lacks its latest writes. */
  readonly snapshot: DiskCopy;
}

type Fault = (member: SimMember, context: FaultContext) => void;

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;

/** Applies `change` while the member is stopped. */
function restarted(change: Fault): Fault {
  return (member, context) => {
    member.kill();
    change(member, context);
    member.boot();
  };
}

/**
 * Each fault ends after `SICK_MS` while the load continues, so the correction of a wrong clock is checked as
 * well.
 */
const GRAY_FAILURES = {
  "the process hangs": (member) => member.pause(),
  "the disk is down to its reserve": (member) => (member.isAtReserve = true),
  "the disk is completely full": ({ disk }) => (disk.isFull = true),
  "the disk hangs": ({ disk }) => disk.hang("all"),
  "fsyncs hang": ({ disk }) => disk.hang("syncs"),
  "disk reads hang": ({ disk }) => disk.hang("reads"),
  "the disk is very slow": ({ disk }) => (disk.slowness = 3_000),
  "disk reads fail": ({ disk }) => (disk.misread.failsAll = true),
  "fsyncs fail, and the process keeps restarting": (member, { sim }) => {
    const onDue = (): void => (member.process === null ? member.boot() : member.disk.failNext("datasync"));
    for (let ms = 0; ms < SICK_MS; ms += 500) sim.scheduler.after(1_000 * ms, { onDue }, 0);
  },
  "the disk is rolled back to a snapshot": restarted(({ disk }, { snapshot }) =>
    disk.restoreSnapshot(snapshot),
  ),
  "the disk is rolled back, and the network returns later": restarted(
    ({ id, disk }, { sim, healthy, snapshot }) => {
      disk.restoreSnapshot(snapshot);
      for (const other of healthy) sim.cut(id, other);
    },
  ),
  "the disk is replaced by an empty one": restarted(({ disk }) => disk.lose()),
  "the clock is a minute slow at startup": restarted((member) => member.stepClock(-MINUTE_MS)),
  "the clock is 30 seconds fast at startup": restarted((member) => member.stepClock(30_000)),
  "the clock is 8 seconds fast at startup": restarted((member) => member.stepClock(8_000)),
  "the clock jumps back an hour": (member) => member.stepClock(-HOUR_MS),
  "the clock jumps ahead an hour": (member) => member.stepClock(HOUR_MS),
  "outgoing packets are lost": ({ id }, { sim, healthy }) => {
    for (const other of healthy) sim.network.cut(id, other);
  },
  "packets to every second member are lost": ({ id }, { sim, healthy }) => {
    for (const other of healthy.filter((_, at) => at % 2 === 0)) sim.network.cut(id, other);
  },
  "incoming packets are lost": ({ id }, { sim, healthy }) => {
    for (const other of healthy) sim.network.cut(other, id);
  },
} satisfies Record<string, Fault>;

export type GrayFailure = keyof typeof GRAY_FAILURES;
export const GRAY_FAILURE_NAMES = Object.keys(GRAY_FAILURES) as GrayFailure[];

/** Begins the fault every `everyMs` and ends it after `forMs`, until `RECURRING_MS` have passed. */
function recurring(forMs: number, everyMs: number, begin: Fault, end: Fault): Fault {
  return (member, context) => {
    const { scheduler } = context.sim;
    for (let ms = 0; ms + forMs < RECURRING_MS; ms += everyMs) {
      scheduler.after(1_000 * ms, { onDue: () => begin(member, context) }, 0);
      scheduler.after(1_000 * (ms + forMs), { onDue: () => end(member, context) }, 0);
    }
  };
}

function flapping(forMs: number, everyMs: number): Fault {
  return recurring(
    forMs,
    everyMs,
    ({ id }, { sim, healthy }) => {
      for (const other of healthy) sim.cut(id, other);
    },
    ({ id }, { sim, healthy }) => {
      for (const other of healthy) sim.healLinks([id, other]);
    },
  );
}

function lossy(share: number): Fault {
  return ({ id }, { sim: { network }, healthy }) => {
    for (const other of healthy) {
      network.lose(id, other, share);
      network.lose(other, id, share);
    }
  };
}

const RECURRING_FAILURES = {
  "the link is down for 2 seconds of every 5": flapping(2_000, 5_000),
  "the link is down for 8 seconds of every 12": flapping(8_000, 12_000),
  "a fifth of the packets are lost": lossy(0.2),
  "a third of the packets are lost": lossy(0.33),
  "the process pauses for 2 seconds of every 5": recurring(
    2_000,
    5_000,
    (member) => member.pause(),
    (member) => member.resume(),
  ),
  "fsyncs hang for 3 seconds of every 6": recurring(
    3_000,
    6_000,
    ({ disk }) => disk.hang("syncs"),
    ({ disk }) => disk.hang(null),
  ),
  "the disk stays very slow": ({ disk }) => (disk.slowness = 3_000),
} satisfies Record<string, Fault>;

export type RecurringFailure = keyof typeof RECURRING_FAILURES;
export const RECURRING_FAILURE_NAMES = Object.keys(RECURRING_FAILURES) as RecurringFailure[];

/** A cluster, and the part of it that fails. */
export interface GraySetup {
  readonly seed: number;
  readonly regions: number;
  readonly membersPerRegion: number;
  readonly part: "member" | "zone" | "region";
  /**
   * A member of the failing part. Of two regions, that of member 1 decides the conditional writes.
   */
  readonly member: MemberId;
}

/** The clusters and failing parts with which the tests try every gray failure. */
export const GRAY_SETUPS = {
  "a member": { seed: 1, regions: 1, membersPerRegion: 3, part: "member", member: 1 },
  "a zone": { seed: 2, regions: 1, membersPerRegion: 6, part: "zone", member: 2 },
  "one of two regions": { seed: 3, regions: 2, membersPerRegion: 3, part: "region", member: 4 },
  "the deciding region of three": { seed: 4, regions: 3, membersPerRegion: 3, part: "region", member: 1 },
} satisfies Record<string, GraySetup>;

/** A fault outlasts the requests that begin with it. */
const SICK_MS = DEFAULT_LIMITS.requestTimeoutMs + 1_500;
/**
 * By then, a sick member must have noticed its fault. A stalled disk takes `diskTimeoutMs`, and a partial cut
 * about as long.
 */
const NOTICED_MS = 3_500;
/** From then on, a fault that comes and goes must cost nothing. */
const LEARNED_MS = 20_000;
const RECURRING_MS = LEARNED_MS + 13_000;
/** A request that takes longer counts as failed, as in the availability benchmark. */
const PROMPT_MS = 1_000;
/** By then after the end of a fault, it must be forgotten. */
const FORGOTTEN_MS = 70_000;
const RECOVERY_MS = 2_500;
const REPLICATION_MS = 1_000;
/** A member whose clock was fast rejoins within twice that offset after the correction. */
const SETTLING_MS_MAX = 90_000;

const POLICIES = ["siblings", "lww", "merge", "strong"] as const;
/** The record cache is small, so that requests read from the disk. */
const LIMITS = {
  ...DEFAULT_LIMITS,
  scrubIntervalMs: 0,
  valueCacheBytesMax: 8_192,
  contextCacheEntriesMax: 32,
};

/**
 * Whether a request may need other regions: it is a write to each, or under `siblings` or `lww` it is
 * conditional or on a key that may be global.
 */
function needsOtherRegions({ command, kind, namespace }: LoadRequest): boolean {
  const isConditional =
    command !== "SET" && command !== "GET" && command !== "pipelined SET" && kind !== "scanning";
  return command === "PUT to each region" || (namespace <= 2 && isConditional);
}

/** Whether a request needs a particular other region. Among three or more, a majority spares any one. */
export function needsOneRegion(request: LoadRequest, regions: number): boolean {
  return regions === 2 ? needsOtherRegions(request) : request.command === "PUT to each region";
}

/**
 * Whether a plain request follows a `SET NX` of its key that may have been written. A sick deciding region
 * can still make a key global, which then needs that region. A region that is switched off cannot.
 */
function mayFindGlobalKey(
  { kind, namespace, key, sentUs }: LoadRequest,
  all: readonly LoadRequest[],
): boolean {
  const makesGlobal = ({ command, code, ...other }: LoadRequest): boolean =>
    command === "SET NX" &&
    other.namespace === namespace &&
    other.key === key &&
    other.sentUs <= sentUs &&
    (code === null || code === "OK" || !OUTCOMES[code].definite);
  return kind === "plain" && namespace <= 2 && all.some(makesGlobal);
}

class GrayRun {
  readonly sim: SimCluster;
  readonly load: MixedLoad;
  readonly #sick: readonly MemberId[];
  readonly #healthy: readonly MemberId[];
  #beganUs = 0;

  constructor(code: CoreCode, { seed, regions, membersPerRegion, part, member }: GraySetup) {
    const namespaces = POLICIES.slice(1).map((policy) => ({ name: policy, policy, n: 3 }));
    const network = { ...CALM_NETWORK, farUs: 20_000 };
    const change = {
      regions,
      replicas: 3,
      partitions: 16,
      namespaces,
      network,
      limits: LIMITS,
      segmentBytes: 1 << 18,
    };
    const script = new Script({ members: regions * membersPerRegion, seed, code, change });
    const { sim } = script;
    const zoneOf = (id: MemberId): string => infoOf(sim.options, id).zone;
    const region = sim.regionOf(member);
    this.#sick = { member: [member], zone: region.filter((id) => zoneOf(id) === zoneOf(member)), region }[
      part
    ];
    this.#healthy = sim.ids.filter((id) => !this.#sick.includes(id));
    this.sim = sim;
    this.load = new MixedLoad(sim, seed);
    script.form();
    if (regions > 2) this.#decideByMajority();
  }

  #decideByMajority(): void {
    const { sim } = this;
    const regions = sim.topology.regions.map(({ name }) => name);
    const request = { kind: "decide", namespace: POLICIES.indexOf("strong") + 1, regions } as const;
    let code = "";
    sim.pass(REPLICATION_MS);
    sim.member(1).process?.api?.changeMembers(request, 5_000, (ended) => (code = ended));
    if (!sim.passUntil(SETTLING_MS_MAX, () => code === "OK" && sim.isSettled(sim.ids)))
      throw new Error(`a majority of the regions did not take over: ${code}`);
  }

  /** Writes all keys, injects `fault` once they are replicated, and runs the load. */
  runWith(fault: Fault, forMs = SICK_MS): void {
    const { sim, load } = this;
    load.createSessions(this.#healthy[0] ?? 1);
    load.writeAll(this.#sick);
    sim.pass(REPLICATION_MS);
    const snapshots = this.#sick.map((id) => [sim.member(id), sim.member(id).disk.copy()] as const);
    load.writeAll(this.#sick);
    sim.pass(REPLICATION_MS);
    this.#beganUs = sim.scheduler.nowUs;
    for (const [member, snapshot] of snapshots) fault(member, { sim, healthy: this.#healthy, snapshot });
    load.run(forMs);
  }

  /**
   * Describes the clients that a sick member has neither served nor turned away, and those that a healthy one
   * has turned away. Call it at the end of the fault. The clients of a sick region have no other member to
   * use, so it is not checked.
   *
   * A slow disk can exceed `diskTimeoutMs` for the first time at any moment. The member then turns away the
   * requests that are waiting.
   */
  misroutedClients(failure: GrayFailure): string[] {
    const late = this.load.requests.filter(({ sentUs }) => sentUs >= this.#beganUs + 1_000 * NOTICED_MS);
    const stranded = late.find(
      (request) =>
        this.#sick.includes(request.member) &&
        request.wasWelcome &&
        request.code !== null &&
        request.failure !== "" &&
        !(failure === "the disk is very slow" && request.code === "LOADING") &&
        !(this.sim.topology.regions.length > 1 && needsOtherRegions(request)),
    );
    const expelled = late.find(({ member, wasWelcome }) => this.#healthy.includes(member) && !wasWelcome);
    return [
      ...(stranded ? [`a sick member kept a client that it cannot serve: ${describeRequest(stranded)}`] : []),
      ...(expelled ? [`a healthy member turned a client away: ${describeRequest(expelled)}`] : []),
    ];
  }

  /**
   * Describes what a recurring fault still costs after `LEARNED_MS`. `isExcused` selects the requests that a
   * clean fault would fail.
   */
  runningCost(isExcused: (request: LoadRequest, isAtSick: boolean) => boolean, mustLeave: boolean): string[] {
    const { sim, load } = this;
    const late = load.requests.filter(
      (each) =>
        each.sentUs >= this.#beganUs + 1_000 * LEARNED_MS &&
        !isExcused(each, this.#sick.includes(each.member)),
    );
    sim.pass(PROMPT_MS);
    const bad = late.filter(
      ({ wasWelcome, failure, sentUs, endedUs }) =>
        wasWelcome && (failure !== "" || endedUs - sentUs > 1_000 * PROMPT_MS),
    );
    const expelled = late.find(({ member, wasWelcome }) => this.#healthy.includes(member) && !wasWelcome);
    // A paused member accepts no request, but would strand the clients that it has kept.
    const keeps = mustLeave
      ? late.find(({ member, wasWelcome }) => this.#sick.includes(member) && wasWelcome)
      : undefined;
    return [
      ...(keeps ? [`a sick member kept a client: ${describeRequest(keeps)}`] : []),
      ...bad
        .slice(0, 3)
        .map(
          (each) =>
            `${bad.length} of ${late.length} requests failed or were slow, such as in ${POLICIES[each.namespace - 1]}: ${describeRequest(each)}`,
        ),
      ...(expelled ? [`a healthy member turned a client away: ${describeRequest(expelled)}`] : []),
    ];
  }

  /**
   * Describes the sick members that no healthy one reports as unsteady, and the healthy members that one
   * does.
   */
  misreported(): string[] {
    const reported = unsteadyAccordingTo(this.sim, this.#healthy);
    return [
      ...this.#sick.flatMap((id) => (reported.includes(id) ? [] : `no status names member ${id}`)),
      ...this.#healthy.flatMap((id) =>
        reported.includes(id) ? `a status names the healthy member ${id}` : [],
      ),
    ];
  }

  /**
   * Runs the rest of the load, and returns the requests that healthy members have received since the fault
   * began.
   */
  finish(): LoadRequest[] {
    this.load.run(RECOVERY_MS);
    const requests = this.load.requests.filter(
      ({ member, sentUs }) => sentUs >= this.#beganUs && this.#healthy.includes(member),
    );
    this.sim.passUntil(SICK_MS, () => requests.every(({ code }) => code !== null));
    return requests;
  }

  /**
   * Checks the keys at a healthy member and at a sick one, until repair has had time to deliver every write.
   */
  lostWrites(mayConflict: boolean): string[] {
    const { sim, load } = this;
    const endUs = sim.scheduler.nowUs + 1_000 * SETTLING_MS_MAX;
    const readers = [this.#healthy[0] ?? 1, this.#sick[0] ?? 1];
    if (!sim.passUntil(SETTLING_MS_MAX, () => sim.isFullyUp(sim.ids))) return ["the cluster did not recover"];
    for (;;) {
      sim.pass(REPLICATION_MS);
      const lost = readers.flatMap((member) => load.lostWrites(member, mayConflict));
      if (lost.length === 0 || sim.scheduler.nowUs > endUs) return lost;
    }
  }
}

/** Returns the requests that healthy members receive while the failing part is switched off. */
export function runSwitchedOff(code: CoreCode, setup: GraySetup): readonly LoadRequest[] {
  const run = new GrayRun(code, setup);
  run.runWith((member) => member.powerCut());
  return run.finish();
}

/**
 * Returns every violation of the property. `baseline` is the result of `runSwitchedOff`, which several
 * failures of one setup can share.
 */
export function runGrayFailure(
  code: CoreCode,
  setup: GraySetup,
  failure: GrayFailure,
  baseline = runSwitchedOff(code, setup),
): readonly string[] {
  const run = new GrayRun(code, setup);
  run.runWith(GRAY_FAILURES[failure]);
  const misrouted = setup.part === "region" ? [] : run.misroutedClients(failure);
  run.sim.healAll();
  for (const member of run.sim.members) member.isAtReserve = false;
  const requests = run.finish();
  const isComparable = (request: LoadRequest): boolean =>
    setup.regions !== 2 || setup.part !== "region" || !mayFindGlobalKey(request, run.load.requests);
  const worse = POLICIES.flatMap((policy, index) =>
    REQUEST_KINDS.flatMap((kind) => {
      const [failed = [], allowed = []] = [requests, baseline].map((all) =>
        all.filter(
          (each) =>
            each.namespace === index + 1 && each.kind === kind && each.failure !== "" && isComparable(each),
        ),
      );
      const [example] = failed;
      if (example === undefined || failed.length <= allowed.length) return [];
      const counts = `${failed.length} ${kind} requests failed under ${policy}, but ${allowed.length} with the ${setup.part} switched off`;
      return [`${counts}; for example, ${describeRequest(example)}`];
    }),
  );
  // Writes can conflict only if a whole region is out of touch with the others.
  const lostWrites = run.lostWrites(setup.part === "region");
  return [...worse, ...misrouted, ...lostWrites];
}

/** The members that any of `observers` reports as unsteady. */
export function unsteadyAccordingTo(sim: SimCluster, observers: readonly MemberId[]): MemberId[] {
  const peers = observers.flatMap((id) => sim.member(id).process?.api?.status().peers ?? []);
  return [...new Set(peers.flatMap(({ id, unsteady }) => (unsteady === null ? [] : id)))];
}

/** Returns a description of each problem. */
export function runRecurringFailure(code: CoreCode, setup: GraySetup, failure: RecurringFailure): string[] {
  const run = new GrayRun(code, setup);
  const { sim } = run;
  const { part, regions } = setup;
  run.runWith(RECURRING_FAILURES[failure], RECURRING_MS);
  const isExcused = (request: LoadRequest, isAtSick: boolean): boolean => {
    const policy = POLICIES[request.namespace - 1];
    // The clients of a sick region have nowhere to go, and without a third region, no majority spares it.
    const needsIt = needsOneRegion(request, regions) || (regions === 2 && policy === "strong");
    return part === "region" && (isAtSick || needsIt);
  };
  const problems = [...run.misreported(), ...run.runningCost(isExcused, part !== "region")];
  sim.healAll();
  problems.push(...run.lostWrites(part === "region"));
  const isWelcoming = (id: MemberId): boolean => sim.member(id).process?.api?.routing.turnsAway(1) === false;
  for (let ms = 0; unsteadyAccordingTo(sim, sim.ids).length > 0 || !sim.ids.every(isWelcoming); ms += 5_000) {
    if (ms >= FORGOTTEN_MS) return [...problems, "a member is still avoided long after its fault has ended"];
    sim.pass(5_000);
  }
  return problems;
}

/**
 * Runs one gray failure in a random cluster, and returns a description of each problem. Consecutive seeds
 * cover all failures.
 */
export function grayFailureScenario(seed: number, code: CoreCode): readonly string[] {
  const random = new Prng(seed);
  const part = pickFrom(random, ["member", "zone", "region"] as const);
  const regions = pickFrom(random, part === "region" ? [2, 2, 3, 3, 4] : [1, 1, 2, 3]);
  const membersPerRegion = part === "zone" ? 6 : pickFrom(random, [3, 3, 4]);
  const setup = {
    seed,
    regions,
    membersPerRegion,
    part,
    member: 1 + random.below(regions * membersPerRegion),
  };
  const at = seed % (GRAY_FAILURE_NAMES.length + RECURRING_FAILURE_NAMES.length);
  const recurs = RECURRING_FAILURE_NAMES[at - GRAY_FAILURE_NAMES.length];
  const lasts = GRAY_FAILURE_NAMES[at] ?? "the disk hangs";
  const failure = recurs ?? lasts;
  const problems =
    recurs === undefined ? runGrayFailure(code, setup, lasts) : runRecurringFailure(code, setup, recurs);
  return problems.length === 0 ? [] : [`${failure}: ${JSON.stringify(setup)}`, ...problems];
}
