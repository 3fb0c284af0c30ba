/** `npm run bench -- faults`: sends requests at a constant rate while faults are injected. */
import { runScenario, FAULTY_MEMBER, type FaultScenario, type FaultContext } from "../faults/scenario.ts";
import { SCENARIOS } from "../faults/scenarios.ts";
import { slowMemberScenarios } from "../faults/slow-member-scenarios.ts";
import { DriverProcess } from "../open-loop/driver-process.ts";
import { targetOf, type DriverTarget } from "../open-loop/plan.ts";
import type { DriverReport } from "../open-loop/recorder.ts";
import { cpuUsOf, residentBytesOf } from "../processes/cpu-time.ts";
import type { RunResources } from "../processes/run-resources.ts";
import { progress } from "../processes/progress.ts";
import { StallProbe, stallsText, type StallSummary } from "../processes/stall-probe.ts";
import { untilIdle } from "../processes/waiting.ts";
import { chosen } from "../rounds/chosen.ts";
import { describeRun, type BenchRun } from "../rounds/machine.ts";
import { KvorumCluster } from "../systems/kvorum.ts";
import { pidsOf } from "../systems/system.ts";

export interface FaultsOptions extends Pick<FaultContext, "seconds"> {
  readonly rounds: number;
  /** Size of the key space of the measured load. */
  readonly keys: number;
  /** Seconds of full load before the first scenario, and after each restart of a member. */
  readonly warmUp: number;
  readonly only?: readonly string[];
  /** Requests per second. Default: half of the cluster's measured capacity. */
  readonly rate?: number;
  /** Whether members use TLS with each other. */
  readonly tls?: true;
}

export interface ScenarioRow {
  readonly scenario: FaultScenario;
  /** How the measured client connects, such as "pool". */
  readonly client: string;
  /** The driver's reports, one per round, each with the phases "before", "during" and "after". */
  readonly reports: DriverReport[];
  /** The machine's stalls in each round. */
  readonly stalls: StallSummary[];
}

export interface Faults extends BenchRun, FaultsOptions {
  readonly perSecond: number;
  readonly rows: readonly ScenarioRow[];
  /** Lines for the report, with the scenarios' measurements other than latencies. */
  readonly notes: readonly string[];
}

interface Suite extends Pick<FaultContext, "cluster" | "load" | "calmSeconds"> {
  readonly scenarios: readonly FaultScenario[];
  /** The measured clients, by name. Each scenario runs once per client. */
  readonly clients: Readonly<Record<string, DriverTarget>>;
}

/** Measures reads and writes at all members. */
export async function runFaults(resources: RunResources, options: FaultsOptions): Promise<Faults> {
  const scenarios = chosen("scenario", SCENARIOS, options.only);
  const cluster = await KvorumCluster.start(resources, { isSecure: options.tls === true });
  const load = { keys: options.keys, valueBytes: 256, distribution: "zipfian", mix: "50/50" } as const;
  return runSuite(resources, { scenarios, cluster, load, clients: { pool: cluster.target } }, options);
}

/** Measures every kind of command at the other members, while one member is slow. */
export async function runSlowMember(resources: RunResources, options: FaultsOptions): Promise<Faults> {
  const { scenarios, environmentOf } = await slowMemberScenarios(resources, options.only);
  const cluster = await KvorumCluster.start(resources, { environmentOf, isSecure: options.tls === true });
  const load = { keys: options.keys, valueBytes: 256, distribution: "uniform", mix: "commands" } as const;
  const clients = {
    pool: targetOf(cluster.ports.toSpliced(FAULTY_MEMBER, 1)),
    pipeline: { ports: [cluster.port(0)], connectionsOfEach: 1 },
  };
  return runSuite(resources, { scenarios, cluster, load, clients, calmSeconds: 0.5 }, options);
}

async function runSuite(resources: RunResources, suite: Suite, options: FaultsOptions): Promise<Faults> {
  const { scenarios, cluster, load, clients } = suite;
  const { rounds, warmUp } = options;
  const driver = await DriverProcess.start(resources);
  const loader = await DriverProcess.start(resources);
  const probe = await StallProbe.start(resources);
  progress(`fill: ${load.keys} keys`);
  await driver.fill(cluster.target, load);
  // The capacity is that of the warm-up's second half, because the members' JIT is still busy in the first.
  await driver.closed(cluster.target, load, warmUp / 2);
  const capacity = (await driver.closed(cluster.target, load, warmUp / 2)).perSecond;
  const perSecond = options.rate ?? Math.max(1, Math.round(capacity / 2));
  const notes: string[] = [];
  const note = (text: string): void => void notes.push(text);
  const stage = { ...options, ...suite, resources, driver, loader, perSecond, note };
  const rows = scenarios.flatMap((scenario) =>
    Object.entries(clients).map(([client, target]) => ({
      scenario,
      client,
      target,
      reports: new Array<DriverReport>(),
      stalls: new Array<StallSummary>(),
    })),
  );
  for (let round = 1; round <= rounds; round++) {
    for (const { scenario, client, target, reports, stalls } of rows) {
      progress(`round ${round} of ${rounds}: ${client}: ${scenario.name}`);
      await untilIdle(() => cpuUsOf(pidsOf(cluster)));
      const faulty = cluster.member(FAULTY_MEMBER);
      const [report, stalled] = await probe.beside(() =>
        runScenario<FaultContext>(scenario, { ...stage, target }),
      );
      reports.push(report);
      stalls.push(stalled);
      progress(`  ${stallsText(stalled)}`);
      await cluster.isFullyUp();
      // Warm up a restarted member. Cold code would inflate the latencies of the next scenario.
      if (cluster.member(FAULTY_MEMBER) !== faulty) await driver.closed(cluster.target, load, warmUp);
    }
  }
  const memory = pidsOf(cluster).map((pid) => Math.round(residentBytesOf(pid) / 2 ** 20));
  note(`Memory of the members at the end: ${memory.join(", ")} MiB.`);
  return { ...describeRun(resources), ...options, perSecond, rows, notes };
}
