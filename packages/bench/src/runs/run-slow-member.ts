/** `npm run bench -- faults --slow-member`: how one slow member affects clients of the others, in kvorum and in Cassandra. */
import { DiskHang } from "../faults/disk-hang.ts";
import { STRUCK, type Scenario } from "../faults/scenarios.ts";
import { whyNoCuts } from "../faults/silent-cut.ts";
import {
  CUT,
  DISK,
  RESTART,
  SLOW_SCENARIOS,
  STEADY,
  type SlowStage,
} from "../faults/slow-member-scenarios.ts";
import { DriverProcess, targetOf } from "../open-loop/driver-process.ts";
import type { DriverLoad, DriverTarget } from "../open-loop/plan.ts";
import type { DriverReport } from "../open-loop/recorder.ts";
import { BenchFailure, EXIT } from "../processes/failure.ts";
import { putToSleep, whileAwake } from "../rounds/awake.ts";
import { isChosen } from "../rounds/chosen.ts";
import type { LeftOut } from "../rounds/interleave.ts";
import { describeMachine, type Run } from "../rounds/machine.ts";
import { watchCompilers } from "../rounds/prepare-cassandra.ts";
import { startCassandra } from "../systems/cassandra.ts";
import { KvorumCluster } from "../systems/kvorum.ts";
import { isMissing, type Cluster, type Ground } from "../systems/system.ts";
import { playScenario } from "./play-scenario.ts";

export interface SlowMemberOptions {
  readonly members: number;
  readonly rounds: number;
  /** How long each fault lasts. */
  readonly phaseSeconds: number;
  readonly perSecond: number;
  readonly keys: number;
  /** Run only the scenarios whose name contains one of these strings. If empty, all. "steady" always runs. */
  readonly only: readonly string[];
  readonly withCassandra: boolean;
  /** Upper limit on the warm-up time of each store. */
  readonly warmUpSeconds: number;
  readonly onProgress: (text: string) => void;
}

export interface SlowMemberRow {
  readonly scenario: string;
  readonly what: string;
  /** Label of the store and the client's connection style, such as "kvorum, pool". */
  readonly client: string;
  /** The driver's reports, one per round, each with the phases "before", "during" and "after". */
  readonly reports: DriverReport[];
}

export interface SlowMember
  extends Run, Pick<SlowMemberOptions, "members" | "phaseSeconds" | "perSecond" | "keys"> {
  readonly kind: "slow-member";
  readonly rows: readonly SlowMemberRow[];
  readonly leftOut: readonly LeftOut[];
  /** Fraction of Cassandra's CPU time that its JIT compilers used at the end of the warm-up. Null without Cassandra. */
  readonly compilersShare: number | null;
}

interface Store {
  readonly cluster: Cluster;
  /** A target that includes every member, for filling and warm-up. */
  readonly everywhere: DriverTarget;
  /** The measured clients, by label. They do not connect to the faulty member. */
  readonly clients: ReadonlyMap<string, DriverTarget>;
}

const LOAD: Omit<DriverLoad, "keys"> = { valueBytes: 256, distribution: "uniform", mix: "commands" };
/** Duration of the phases "before" and "after". Failures in them are reported too. */
const CALM_SECONDS = 0.5;
const POOL_CONNECTIONS = 60;
/** Warm up with few requests in flight, because a full load would leave the JIT compilers little CPU. */
const WARM_UP = { inFlight: 4, stepSeconds: 10, kvorumSeconds: 20, compilersShareMax: 0.1 };

/** Leaves its data in `ground.work`, which the caller must remove. */
export async function runSlowMember(ground: Ground, options: SlowMemberOptions): Promise<SlowMember> {
  const { members, phaseSeconds, perSecond, keys, onProgress } = options;
  const { scenarios, disk, leftOut } = await possibleScenarios(ground, options.only);
  const stops: (() => Promise<void>)[] = [];
  try {
    const driver = await DriverProcess.start(ground.work);
    stops.push(() => driver.stop());
    const load = { ...LOAD, keys };
    const shape = {
      members,
      environmentOf: (index: number) => (index === STRUCK ? (disk?.environment ?? {}) : {}),
    };
    const stores: Store[] = [];
    let share: number | null = null;
    if (options.withCassandra) {
      onProgress("start: cassandra");
      const cassandra = await startCassandra(ground, shape);
      if (isMissing(cassandra)) leftOut.push({ id: cassandra.name, reason: cassandra.missing });
      else {
        stops.push(() => cassandra.stop());
        const everywhere = await targetOf(cassandra);
        const others = { ...everywhere, cqlHosts: cassandra.hosts.toSpliced(STRUCK, 1) };
        const store = { cluster: cassandra, everywhere, clients: new Map([["cassandra", others]]) };
        share = await warmUp(store, driver, load, options.warmUpSeconds, onProgress);
        putToSleep(cassandra);
        stores.push(store);
      }
    }
    onProgress("start: kvorum");
    const kvorum = await KvorumCluster.start(ground, shape);
    stops.push(() => kvorum.stop());
    const store = { cluster: kvorum, everywhere: await targetOf(kvorum), clients: clientsOf(kvorum) };
    await warmUp(store, driver, load, Math.min(options.warmUpSeconds, WARM_UP.kvorumSeconds), onProgress);
    stores.unshift(store);
    const rows = await playRounds(scenarios, stores, options, leftOut, (scenario, cluster, target) => {
      const parts = { driver, target, load, perSecond, phaseSeconds, calmSeconds: CALM_SECONDS };
      return playScenario(scenario, { cluster, seconds: phaseSeconds, disk }, parts);
    });
    const run = {
      at: new Date().toISOString(),
      machine: describeMachine(ground.work),
    };
    return {
      kind: "slow-member",
      ...run,
      members,
      phaseSeconds,
      perSecond,
      keys,
      rows,
      leftOut,
      compilersShare: share,
    };
  } finally {
    for (const stop of stops.toReversed()) await stop();
  }
}

/** The chosen scenarios, without those for which this machine lacks a tool. */
async function possibleScenarios({ work }: Ground, only: readonly string[]) {
  const names = SLOW_SCENARIOS.map(({ name }) => name);
  const unknown = only.find((word) => !names.some((name) => name.includes(word)));
  if (unknown !== undefined)
    throw new BenchFailure(
      "USAGE",
      `no scenario has "${unknown}" in its name: ${names.join(", ")}`,
      EXIT.usage,
    );
  const built = isChosen(DISK, only) ? await DiskHang.build(work.make("disk-hang")) : "";
  const leftOut: LeftOut[] = [
    { id: CUT, reason: isChosen(CUT, only) ? await whyNoCuts() : "" },
    { id: DISK, reason: typeof built === "string" ? built : "" },
  ].filter(({ reason }) => reason !== "");
  const scenarios = SLOW_SCENARIOS.filter(
    ({ name }) => (name === STEADY || isChosen(name, only)) && !leftOut.some(({ id }) => id === name),
  );
  return { scenarios, disk: typeof built === "string" ? null : built, leftOut };
}

function clientsOf(cluster: KvorumCluster): Map<string, DriverTarget> {
  const ports = cluster.ports.toSpliced(STRUCK, 1);
  return new Map([
    ["kvorum, pool", { ports, slots: [], connectionsOfEach: Math.ceil(POOL_CONNECTIONS / ports.length) }],
    ["kvorum, pipeline", { ports: ports.slice(0, 1), slots: [], connectionsOfEach: 1 }],
  ]);
}

/**
 * Writes the keys and runs the load for `secondsMax`. For Cassandra, stops early once the JIT compilers are nearly
 * idle. Returns the compilers' fraction of the CPU time in the last step, 0 to 1.
 */
async function warmUp(
  { cluster, everywhere }: Store,
  driver: DriverProcess,
  load: DriverLoad,
  secondsMax: number,
  onProgress: (text: string) => void,
): Promise<number> {
  onProgress(`fill: ${cluster.name}, ${load.keys} keys`);
  // Fill Cassandra with few requests in flight: before it is warm, it times out under the 1,024 of `driver.fill`.
  await (cluster.cql?.writeAll({ ...load, operation: "set", inFlight: WARM_UP.inFlight }) ??
    driver.fill(everywhere, load));
  let share = 1;
  for (let left = secondsMax; left > 0; left -= WARM_UP.stepSeconds) {
    const compilers = watchCompilers(cluster);
    const perSecond = await driver.capacity(
      everywhere,
      load,
      Math.min(left, WARM_UP.stepSeconds),
      WARM_UP.inFlight,
    );
    onProgress(`warm-up: ${cluster.name}: ${Math.round(perSecond)} requests a second`);
    share = compilers();
    if (cluster.name === "cassandra" && share <= WARM_UP.compilersShareMax) break;
  }
  return share;
}

/** Runs all scenarios in rounds. Restarts come last, because a restarted member is slow until its JIT has warmed up again. */
async function playRounds(
  scenarios: readonly Scenario<SlowStage>[],
  stores: readonly Store[],
  { rounds, onProgress }: SlowMemberOptions,
  leftOut: LeftOut[],
  play: (scenario: Scenario<SlowStage>, cluster: Cluster, target: DriverTarget) => Promise<DriverReport>,
): Promise<SlowMemberRow[]> {
  const cells = scenarios.flatMap((scenario) =>
    stores.flatMap(({ cluster, clients }) =>
      [...clients].map(([client, target]) => ({
        scenario,
        cluster,
        client,
        target,
        reports: new Array<DriverReport>(),
      })),
    ),
  );
  for (const isRestart of [false, true]) {
    for (let round = 1; round <= rounds; round++) {
      for (const { cluster } of stores) {
        const due = cells.filter(
          (cell) => cell.cluster === cluster && (cell.scenario.name === RESTART) === isRestart,
        );
        if (due.length === 0 || leftOut.some(({ id }) => id === cluster.name)) continue;
        await whileAwake(cluster, async () => {
          await cluster.isWhole();
          for (const { scenario, client, target, reports } of due) {
            onProgress(`round ${round} of ${rounds}: ${client}: ${scenario.name}`);
            reports.push(await play(scenario, cluster, target));
          }
        }).catch((error: unknown) => {
          // If a Cassandra node does not come back in time, skip Cassandra from here on, so that the run's other results are kept.
          if (cluster.name === "kvorum" || !(error instanceof BenchFailure)) throw error;
          leftOut.push({
            id: cluster.name,
            reason: `from round ${round} on: ${error.message.split("\n")[0]}`,
          });
        });
      }
    }
  }
  return cells
    .filter(({ reports }) => reports.length > 0)
    .map(({ scenario: { name, what }, client, reports }) => ({
      scenario: name,
      what,
      client,
      reports,
    }));
}
