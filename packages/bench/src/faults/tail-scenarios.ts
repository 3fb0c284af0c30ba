/** The scenarios of `faults --tail`, with their targets. docs/contributing/benchmarks.md describes them. */
import { randomBytes, randomUUID } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import { Flood, type FloodShape } from "../open-loop/flood.ts";
import { encodeCommand } from "../open-loop/resp-channel.ts";
import { cpuUsOf } from "../processes/cpu-time.ts";
import { BenchFailure } from "../processes/failure.ts";
import { until } from "../processes/waiting.ts";
import { ask } from "../systems/ask.ts";
import { pidsOf } from "../systems/system.ts";
import { WAITING_SECONDS } from "./overload.ts";
import { LOADERS } from "./tail-loaders.ts";
import {
  dilated,
  observed,
  SETTLE_SECONDS,
  scenarioOf,
  withLightClients,
  type TailScenario,
  type TailStage,
  type Targets,
} from "./tail.ts";

const LARGE_KEYS = Array.from({ length: 64 }, (_, index) => `large:${index}`);
const LARGE_BYTES = 2 ** 20 - 100;
const MASS_KEYS = 200_000;
/** The closed loop whose throughput is the capacity. */
const SATURATING = { connections: 60, depth: 16 };
const SMALL_VALUES = { keys: 10_000, valueBytes: 256 };
const VALUES_OF_4_KB = { keys: 10_000, valueBytes: 4_000 };

function randomValue(bytes: number): string {
  return randomBytes(bytes).toString("base64").slice(0, bytes);
}

function floodOf(commands: readonly string[][]): Flood {
  return new Flood(commands.map(encodeCommand));
}

/** Measures the light clients while a heavy client loads the first member. */
function beside(
  name: string,
  targets: Targets,
  shape: FloodShape,
  prepare: (stage: TailStage) => Flood | Promise<Flood>,
): TailScenario {
  return scenarioOf(
    name,
    { ...targets, atMost: { failed: 0, heavyRefused: 0, ...targets.atMost } },
    async (stage) => {
      const flood = await prepare(stage);
      const count = async () => {
        const { goodPerSecond, latePerSecond, refusedPerSecond } = await flood.count(stage.seconds);
        return { heavyPerSecond: goodPerSecond + latePerSecond, heavyRefused: refusedPerSecond };
      };
      return flood.during([stage.cluster.port(0)], shape, async () => {
        // The members compile the code for this client before time is dilated, where that would take longer.
        await pause(1000 * SETTLE_SECONDS);
        return dilated(stage, () => withLightClients(stage, count));
      });
    },
  );
}

async function largeReads({ cluster }: TailStage): Promise<Flood> {
  const port = cluster.port(0);
  const value = randomValue(LARGE_BYTES);
  for (const key of LARGE_KEYS)
    if ((await ask(port, "EXISTS", key)) !== 1)
      await until(`${key} is written`, 60, async () => (await ask(port, "SET", key, value)) === "OK");
  return floodOf(LARGE_KEYS.map((key) => ["GET", key]));
}

function largeWrites(): Flood {
  return floodOf(LARGE_KEYS.map((key) => ["SET", key, randomValue(LARGE_BYTES)]));
}

function newKeys({ load }: TailStage): Flood {
  const prefix = randomUUID().slice(0, 8);
  const value = randomValue(load.valueBytes);
  return floodOf(Array.from({ length: MASS_KEYS }, (_, index) => ["SET", `${prefix}:${index}`, value]));
}

/** Offers `factor` times the capacity. Beyond twice the capacity, refusals take a large part of the CPU, so only lateness has a target. */
function overload(connections: number, data: typeof SMALL_VALUES, factor = 2): TailScenario {
  const kind = factor === 2 ? "overload" : `${factor} times the capacity`;
  const name = `${kind}: ${data.valueBytes} B, ${connections} connections`;
  const targets = factor === 2 ? { atLeast: { goodputPercent: 75 } } : { atMost: { latePercent: 0 } };
  const scenario = scenarioOf(name, targets, (stage) => {
    const { cluster, load, seconds } = stage;
    const flood = Flood.of(load);
    return dilated(stage, async () => {
      const closed = await flood.run(cluster.ports, SATURATING, SETTLE_SECONDS, seconds / 2);
      const capacity = closed.goodPerSecond + closed.latePerSecond;
      if (capacity === 0)
        throw new BenchFailure("LOAD", `${cluster.name} served no request of a closed loop`);
      return observed(stage, async () => {
        const shape = { connections, perSecond: factor * capacity };
        const open = await flood.run(cluster.ports, shape, WAITING_SECONDS, seconds / 2);
        return {
          capacity,
          sentPercent: (100 * open.sentPerSecond) / capacity,
          goodputPercent: (100 * open.goodPerSecond) / capacity,
          latePercent: (100 * open.latePerSecond) / capacity,
          refusedPercent: (100 * open.refusedPerSecond) / capacity,
        };
      });
    });
  });
  return { ...scenario, data };
}

/** CPU time is measured without dilation, whose sleeps would add to it. */
function cpuOf(command: string, mix: "reads" | "writes"): TailScenario {
  return scenarioOf(`CPU of ${command}`, { ofBaseline: { cpuUs: 1 } }, async (stage) => {
    const { cluster, driver, probe, load, seconds } = stage;
    const beforeUs = cpuUsOf(pidsOf(cluster));
    const [{ answered, errors }, stalls] = await probe.beside(() =>
      driver.closed(cluster.target, { ...load, mix }, seconds),
    );
    return { failed: errors, cpuUs: (cpuUsOf(pidsOf(cluster)) - beforeUs) / answered, ...stalls };
  });
}

/** Scenarios that add data come after those whose figures depend on its amount. */
export const TAIL_SCENARIOS: readonly TailScenario[] = [
  scenarioOf("steady", { atMost: { p99Ms: 6, failed: 0 } }, (stage) =>
    dilated(stage, () => withLightClients(stage, () => pause(1000 * stage.seconds, {}))),
  ),
  cpuOf("GET", "reads"),
  cpuOf("SET", "writes"),
  beside(
    "scans",
    { atMost: { turnMs: 20, syncWaitMs: 1 }, ofBaseline: { p99Ms: 0.5 } },
    { connections: 4, depth: 1 },
    () => floodOf([["SCAN", "0", "COUNT", "1000"]]),
  ),
  beside("KEYS", { atMost: { turnMs: 20 }, ofBaseline: { p99Ms: 0.6 } }, { connections: 1, depth: 1 }, () =>
    floodOf([["KEYS", "*:0000000001*"]]),
  ),
  beside("200 pipelines", { ofBaseline: { p99Ms: 0.3 } }, { connections: 200, depth: 100 }, ({ load }) =>
    Flood.of(load),
  ),
  beside("mass load", { atMost: { p99Ms: 10 } }, { connections: 1, depth: 4_000 }, newKeys),
  beside(
    "1 MiB GET",
    { atMost: { turnMs: 20 }, ofBaseline: { p99Ms: 0.5 } },
    { connections: 1, depth: 16 },
    largeReads,
  ),
  beside(
    "1 MiB SET",
    { atMost: { turnMs: 20 }, ofBaseline: { p99Ms: 0.35 } },
    { connections: 1, depth: 16 },
    largeWrites,
  ),
  ...[SMALL_VALUES, VALUES_OF_4_KB].flatMap((data) =>
    [3, 24, 300].map((connections) => overload(connections, data)),
  ),
  ...[3, 24, 300].map((connections) => overload(connections, SMALL_VALUES, 5)),
  ...LOADERS,
];
