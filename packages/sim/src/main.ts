/** The command line of the simulator. */
import { parseArgs } from "node:util";
import { searchMutants } from "./mutants/search.ts";
import { printDelays } from "./commands/delays.ts";
import { runMany } from "./commands/many.ts";
import { UsageError, runOne, runRegression, shrinkOne } from "./commands/one.ts";
import { print } from "./commands/print.ts";
import { withConfigOf } from "./runs/run-seed.ts";
import { runScenarios, STRESS_SCENARIOS } from "./commands/scenarios.ts";

const USAGE = `npm run sim -- --seeds N [--from SEED] [--minutes M]   run N fresh seeds, or N seeds starting at SEED
npm run sim -- --scenario NAME --seeds N [--from SEED] stress one mechanism: ${Object.keys(STRESS_SCENARIOS).join(", ")}
npm run sim -- --seed SEED [--trace [--key KEY]]       run one seed; --trace prints every event
npm run sim -- --seed SEED --checkpoints               run one seed and print the hash of its event log every 1,000 entries
npm run sim -- --shrink SEED [--save NAME]             minimize a failing run; --save stores it as a regression
npm run sim -- --regression NAME [--trace [--key KEY]] replay a saved regression
npm run sim -- --delays [--only ROW] [--seeds N]       measure the additional latency that one slow member causes
npm run sim -- --mutants [--from SEED]                 report how many seeds it takes to catch each planted bug
      --config-seed SEED  with --seed: use the cluster, workload and fault classes of another seed
      --planted BUG       with --seed, --shrink or --regression: plant this bug in core`;

function wholeNumber(name: string, text: string | undefined, otherwise: number): number {
  if (text === undefined) return otherwise;
  if (!/^[0-9]{1,15}$/.test(text))
    throw new UsageError(`--${name} must be a nonnegative integer, not "${text}"`);
  return Number(text);
}

/** A first seed derived from the clock, so that each invocation tries new seeds. */
function freshSeed(): number {
  return Math.floor(Date.now() / 1000) * 1000;
}

async function main(words: string[]): Promise<boolean> {
  const { values } = parseArgs({
    args: words,
    options: {
      help: { type: "boolean" },
      seeds: { type: "string" },
      from: { type: "string" },
      minutes: { type: "string" },
      seed: { type: "string" },
      trace: { type: "boolean" },
      key: { type: "string" },
      checkpoints: { type: "boolean" },
      shrink: { type: "string" },
      save: { type: "string" },
      regression: { type: "string" },
      scenario: { type: "string" },
      delays: { type: "boolean" },
      only: { type: "string" },
      mutants: { type: "boolean" },
      "config-seed": { type: "string" },
      planted: { type: "string" },
    },
  });
  if (values.help === true) {
    print(USAGE);
    return true;
  }
  const one = {
    isTraced: values.trace === true,
    key: values.key ?? null,
    withCheckpoints: values.checkpoints === true,
    planted: values.planted ?? null,
  };
  const configSeed = values["config-seed"];
  const change = configSeed === undefined ? null : withConfigOf(wholeNumber("config-seed", configSeed, 0));
  if (values.seed !== undefined && values.scenario !== undefined)
    return runScenarios(values.scenario, wholeNumber("seed", values.seed, 0), 1, Infinity);
  if (values.seed !== undefined) return runOne(wholeNumber("seed", values.seed, 0), one, change);
  if (values.regression !== undefined) return runRegression(values.regression, one);
  if (values.shrink !== undefined)
    return shrinkOne(wholeNumber("shrink", values.shrink, 0), one.planted, values.save ?? null);
  const from = wholeNumber("from", values.from, freshSeed());
  if (values.mutants === true) return searchMutants(from, print);
  if (values.delays === true)
    return printDelays(from, wholeNumber("seeds", values.seeds, 1), values.only ?? "");
  const minutes = wholeNumber("minutes", values.minutes, 60);
  const count = wholeNumber("seeds", values.seeds, 100);
  const untilMs = Date.now() + minutes * 60_000;
  return values.scenario === undefined
    ? runMany(from, count, untilMs)
    : runScenarios(values.scenario, from, count, untilMs);
}

// Exit quietly when stdout is closed, as when a trace is piped into `head`.
process.stdout.on("error", () => process.exit());

try {
  process.exitCode = (await main(process.argv.slice(2))) ? 0 : 1;
} catch (error) {
  if (!(error instanceof UsageError) && !(error instanceof TypeError)) throw error;
  process.stderr.write(`${error.message}\n${USAGE}\n`);
  process.exitCode = 2;
}
