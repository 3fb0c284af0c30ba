/** `npm run bench -- faults --tail`: runs each scenario in rounds, alternating between this commit and a baseline. */
import { join } from "node:path";
import type { Dilation } from "../dilation/dilation.ts";
import { Trace } from "../dilation/trace.ts";
import { TAIL_SCENARIOS } from "../faults/tail-scenarios.ts";
import type { Figures, TailScenario, TailStage } from "../faults/tail.ts";
import { DriverProcess } from "../open-loop/driver-process.ts";
import { cpuUsOf } from "../processes/cpu-time.ts";
import { RunResources } from "../processes/run-resources.ts";
import { progress } from "../processes/progress.ts";
import { firstLineOf, requirePrograms } from "../processes/run-program.ts";
import { StallProbe } from "../processes/stall-probe.ts";
import { untilIdle } from "../processes/waiting.ts";
import { chosen } from "../rounds/chosen.ts";
import { describeRun, type BenchRun } from "../rounds/machine.ts";
import { KvorumCluster } from "../systems/kvorum.ts";
import { pidsOf } from "../systems/system.ts";
import type { FaultsOptions } from "./run-faults.ts";

export interface TailOptions extends FaultsOptions {
  readonly rate: number;
  readonly dilation: number;
  readonly baseline?: string;
  readonly dir?: string;
}

/** Each row says how it was measured, because the page may combine rows of several runs. */
export interface TailRow extends BenchRun, Pick<TailOptions, "dilation" | "rate" | "keys" | "seconds"> {
  readonly name: string;
  readonly rounds: readonly Figures[];
  readonly baseline?: { readonly commit: string; readonly rounds: readonly Figures[] };
}

export interface TailListener {
  readonly onRound: (title: string, figures: Figures) => void;
  /** Called after each scenario, so that a long run that is interrupted loses little. */
  readonly onRow: (row: TailRow) => void;
}

const MEMBERS = 3;
const LIGHT_CONNECTIONS_OF_EACH = 8;

export async function runTail(clock: Dilation, options: TailOptions, listener: TailListener): Promise<void> {
  const { baseline, dilation, rate, seconds } = options;
  const scenarios = chosen("scenario", TAIL_SCENARIOS, options.only);
  if (scenarios.some(({ name }) => name.includes("redis-cli"))) requirePrograms("redis-tools", "redis-cli");
  const commit =
    baseline === undefined
      ? ""
      : (firstLineOf("git", ["-C", baseline, "rev-parse", "--short", "HEAD"]) ?? "");
  const timed = async <T>(what: string, run: () => Promise<T>): Promise<T> => {
    const startSeconds = clock.realSeconds();
    const result = await run();
    progress(`${what} took ${Math.round(clock.realSeconds() - startSeconds)} s of real time`);
    return result;
  };
  for (const data of new Set(scenarios.map((scenario) => scenario.data)))
    await RunResources.use(options.dir, async (resources) => {
      const sizes = data ?? { keys: options.keys, valueBytes: 256 };
      const method = { ...describeRun(resources), dilation, rate, seconds, keys: sizes.keys };
      progress(`start, fill and warm-up: ${sizes.keys} keys of ${sizes.valueBytes} bytes`);
      const stages = await timed("the start", () => startStages(resources, clock, options, sizes));
      for (const scenario of scenarios.filter((each) => each.data === data)) {
        const [own = [], other] = await timed(scenario.name, () =>
          runRounds(scenario, stages, options, listener),
        );
        const paired = other && { baseline: { commit, rounds: other } };
        listener.onRow({ name: scenario.name, ...method, rounds: own, ...paired });
      }
    });
}

/** Starts a cluster with default settings, and another one for the baseline. */
async function startStages(
  resources: RunResources,
  clock: Dilation,
  options: TailOptions,
  sizes: NonNullable<TailScenario["data"]>,
): Promise<TailStage[]> {
  const { baseline, dilation, seconds, rate: perSecond } = options;
  const load = { ...sizes, distribution: "uniform", mix: "50/50" } as const;
  const [driver, loader, probe] = await Promise.all([
    DriverProcess.start(resources),
    DriverProcess.start(resources),
    StallProbe.start(resources),
  ]);
  const common = { resources, clock, dilation, driver, loader, probe, load, perSecond, seconds };
  const stages: TailStage[] = [];
  for (const checkout of new Set([undefined, baseline])) {
    const isBaseline = checkout !== undefined;
    const name = isBaseline ? "baseline" : "kvorum";
    const traces = Array.from(
      { length: MEMBERS },
      (_, index) => new Trace(join(resources.root, `${name}-${index}.trace`)),
    );
    const environmentOf = (index: number) => traces[index]?.environment;
    const cluster = await KvorumCluster.start(resources, {
      name,
      checkout,
      environmentOf,
    });
    const target = { ...cluster.target, connectionsOfEach: LIGHT_CONNECTIONS_OF_EACH };
    const stage = { ...common, cluster, target, traces };
    await driver.fill(cluster.target, load);
    await warmUp(stage, options.warmUp);
    stages.push(stage);
  }
  return stages;
}

/** Full load triggers JIT compilation fastest. Light load follows, because it uses different code paths in the members and the driver. */
async function warmUp({ driver, target, load, perSecond }: TailStage, seconds: number): Promise<void> {
  await driver.closed(target, load, 0.7 * seconds);
  await driver.open(target, load, { perSecond, seconds: 0.3 * seconds, phase: "warm-up" });
}

/** Resolves to the figures by stage and round. */
async function runRounds(
  scenario: TailScenario,
  stages: readonly TailStage[],
  options: TailOptions,
  { onRound }: TailListener,
): Promise<Figures[][]> {
  const sides = stages.map((stage) => ({
    stage,
    rounds: new Array<Figures>(),
  }));
  for (let round = 1; round <= options.rounds; round++)
    // The order alternates, so that a drift of the machine's speed favors neither side.
    for (const { stage, rounds } of round % 2 === 1 ? sides : sides.toReversed()) {
      const pids = stages.flatMap(({ cluster }) => pidsOf(cluster));
      await untilIdle(() => cpuUsOf(pids) / pids.length, { pollMs: 300, mostMs: 15_000 });
      // Each round requests different keys, because the previous round's keys are still cached.
      const figures = await scenario.play({
        ...stage,
        seed: 1_000 * round + TAIL_SCENARIOS.indexOf(scenario),
      });
      rounds.push(figures);
      onRound(`round ${round} of ${options.rounds}: ${stage.cluster.name}: ${scenario.name}`, figures);
      await stage.cluster.isFullyUp();
    }
  return sides.map(({ rounds }) => rounds);
}
