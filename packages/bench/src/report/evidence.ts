/** Formats the results of `npm run bench -- evidence`: the tables of docs/contributing/benchmarks.md, and the README's caption. */
import { CONNECTIONS } from "../open-loop/plan.ts";
import { runLine } from "../rounds/machine.ts";
import { arithmeticMean, geometricMean, pairedRatio, type Estimate } from "../rounds/statistics.ts";
import type { Evidence, StoreResult } from "../runs/run-evidence.ts";
import {
  hangsOf,
  kvorumOver,
  OVERLOAD_LABELS,
  percentOfCapacity,
  ratesOf,
  steadyOf,
  STORE_LABELS,
  sum,
  type LatencyFigures,
} from "./evidence-figures.ts";
import { estimateText, grouped, markdownTable, percent } from "./markdown.ts";

function speedTable(run: Evidence): string {
  const rows = (["writes", "reads"] as const).flatMap((kind) =>
    run.stores.map((store) => {
      const speeds = store.turns.map((turn) => turn[kind]);
      return [
        kind,
        STORE_LABELS[store.name].name,
        estimateText(geometricMean(ratesOf(store, kind))),
        store.name === "kvorum" ? "" : estimateText(kvorumOver(run, store, kind)),
        grouped(arithmeticMean(speeds.map(({ serverUs }) => serverUs)).mean),
        grouped(arithmeticMean(speeds.map(({ clientUs }) => clientUs)).mean),
        grouped(sum(speeds.map(({ failed }) => failed))),
      ];
    }),
  );
  return markdownTable(
    ["workload", "store", "requests/s", "kvorum ÷ store", "server CPU µs", "client CPU µs", "failed"],
    2,
    rows,
  );
}

const msText = (ms: Estimate | null): string => (ms === null ? "no response" : estimateText(ms));
const p99sOf = ({ rounds }: LatencyFigures): number[] => rounds.map(({ p99Ms }) => p99Ms);

function latencyTable({ stores }: Evidence): string {
  const rowsOf = (figuresOf: (store: StoreResult) => LatencyFigures[]): string[][] => {
    const [own] = stores.flatMap(figuresOf);
    return stores.flatMap((store) =>
      figuresOf(store).map((one) => [
        one.hung === "" ? "steady" : `${one.hung} hangs`,
        STORE_LABELS[store.name].name,
        msText(one.p50Ms),
        msText(one.p99Ms),
        store.name === "kvorum" || own === undefined || own.p99Ms === null || one.p99Ms === null
          ? ""
          : estimateText(pairedRatio(p99sOf(own), p99sOf(one))),
        `${grouped(one.failed)} of ${grouped(one.requests)}`,
      ]),
    );
  };
  return markdownTable(["state", "store", "p50 ms", "p99 ms", "p99, kvorum ÷ store", "failed"], 2, [
    ...rowsOf((store) => [steadyOf(store)]),
    ...rowsOf(hangsOf),
  ]);
}

function overloadTable({ overloads }: Evidence): string {
  const rows = OVERLOAD_LABELS.map(([name, label]) => {
    const rounds = overloads[name];
    return [
      label,
      estimateText(geometricMean(rounds.map(({ capacity }) => capacity))),
      grouped(percentOfCapacity(rounds, "sentPerSecond").mean),
      estimateText(percentOfCapacity(rounds, "goodPerSecond"), grouped),
      grouped(percentOfCapacity(rounds, "latePerSecond").mean),
      grouped(percentOfCapacity(rounds, "refusedPerSecond").mean),
      `${percent(arithmeticMean(rounds.map(({ generatorCores }) => generatorCores)).mean)} of a core`,
    ];
  });
  return markdownTable(
    ["kvorum", "capacity in requests/s", "sent %", "goodput %", "late %", "rejected %", "client CPU"],
    1,
    rows,
  );
}

/** Cassandra counts as warm if its JIT compilers take at most this share of its CPU time. */
const WARM_SHARE_MAX = 0.1;

/** The share of Cassandra's CPU time that its JIT compilers took during the rounds. Null without Cassandra. */
function compilersShareOf({ stores }: Evidence): number | null {
  const turns = stores.find(({ name }) => name === "cassandra")?.turns;
  return turns === undefined ? null : arithmeticMean(turns.map(({ compilersShare }) => compilersShare)).mean;
}

function compilersText(run: Evidence): string {
  const share = compilersShareOf(run);
  return share === null
    ? ""
    : ` After its warm-up period, Cassandra still spent ${percent(share)} of its CPU time on JIT compilation.`;
}

export function evidenceText(run: Evidence): string {
  const { stores, keys, valueBytes, perSecond, seconds } = run;
  const versions = stores.slice(1).map(({ version }) => `; ${version}`);
  const blocks = [
    `${runLine(run)}${versions.join("")}. ${stores[0]?.turns.length ?? 0} rounds, ${grouped(keys)} keys with ${valueBytes}-byte values.`,
    `**Throughput** is measured with ${CONNECTIONS} requests in flight. CPU times are per request, and server CPU time is summed across all servers.${compilersText(run)}`,
    speedTable(run),
    `**Latency** is measured at ${grouped(perSecond)} requests per second, half of them writes, both in steady state and while one server hangs for ${seconds} seconds. "No response" means that the percentile could not be calculated: in at least one round, too many requests failed or took over a second.`,
    latencyTable(run),
    "**Overload** is measured by sending requests at twice the cluster's capacity. The sent, goodput, late, and rejected rates are percentages of that capacity. Goodput counts requests that succeeded within one second, and late requests took longer.",
    overloadTable(run),
    "**The loss of a region** is measured in the simulator. The oldest of three regions is destroyed 10 ms after it acknowledges a write of each kind, and clients keep writing in the other two. Conditional writes that only the lost region decides, which is the default, fail until an operator declares it lost. See [Regions](../concepts/regions.md) for the alternatives.",
    markdownTable(
      ["kind of write", "failed in the other regions", "acknowledged but lost"],
      1,
      run.regionLoss.map(({ label, writes, failed, lost }) => [
        label,
        `${failed} of ${writes}`,
        String(lost),
      ]),
    ),
  ];
  return `${blocks.join("\n\n")}\n`;
}

/** The chart and one line below it, because the README's length is limited. */
export function captionText(run: Evidence): string {
  const share = compilersShareOf(run);
  const cold = (share ?? 0) > WARM_SHARE_MAX ? ", and was not fully warmed up" : "";
  const warm = share === null ? "" : ` Cassandra is built for larger machines${cold}.`;
  return `![Throughput, latency and overload of kvorum compared with other stores](docs/benchmark.svg)\n\nOne run on ${run.at.slice(0, 10)}, with all servers and clients on the same ${run.machine.cores} cores.${warm} [Tables, method and weaknesses](docs/contributing/benchmarks.md).\n`;
}
