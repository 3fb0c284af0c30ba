/** `npm run linearizability`: porcupine checks what Redis clients see of real processes under faults. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { CONFLICT_POLICIES } from "@kvorum/core";
import { redisServerVersion } from "@kvorum/testkit";
import {
  counted,
  EXIT,
  interruption,
  minutesOf,
  number,
  print,
  runMain,
  seedOf,
  UsageError,
} from "../processes/command-line.ts";
import { buildChecker, check, missingTools } from "./porcupine.ts";
import { hasGlobalKeys, type Recording, recordKvorum, recordRedis } from "./record.ts";

const USAGE = `npm run linearizability -- [--minutes 5] [--seed SEED] [--policy siblings] [--regions 1] [--members 3] [--outages] [--redis]

Sends Redis commands to members that are killed, paused, isolated and lose their disks, and checks each key's
history with porcupine. It needs Go.
Exits with 1 if a history is not linearizable, a check is inconclusive, or a member exits unexpectedly.

  --minutes  how long the clients run
  --seed     determines the faults, but not the timing of the processes
  --policy   the namespace's conflict policy: ${CONFLICT_POLICIES.join(", ")}
  --regions  1 or 3, and each key has clients in all of them. With --policy merge, 1 to 3, and the clients of each
             key stay in one region
  --members  3 in each region, or 1, which is cheaper and needs --regions 3 without --outages
  --outages  instead of random faults for --minutes, isolates and then destroys each region in turn, while the others
             take locks and change members, namespaces and users; needs --policy strong --regions 3
  --redis    runs the same clients against a redis-server without faults, as a control`;

const NO_REDIS = "--redis needs redis-server on the PATH. Install it with `apt-get install redis-server`.";
const FAILURES_PRINTED = 10;

/** Checks the histories and prints the result. Returns the number of failures. */
async function checkRecording(recording: Recording, folder: string, isStrict: boolean): Promise<number> {
  const { histories, endings, faults, deaths } = recording;
  print(`${endings.length} requests`);
  counted(endings);
  print(`${faults.length} faults`);
  counted(faults);
  const results = await check(histories, folder, { isStrict });
  const failed = results.filter(({ verdict }) => verdict !== "linearizable");
  for (const death of deaths) print(death);
  for (const { key, verdict } of failed.slice(0, FAILURES_PRINTED))
    print(`${key}: ${verdict}; see ${join(folder, `${key}.html`)}`);
  const failures = failed.length + deaths.length;
  if (failures > 0) print(`the history is kept in ${folder}`);
  const operations = histories.reduce((sum, { requests }) => sum + requests.length, 0);
  const inconclusive = failed.filter(({ verdict }) => verdict === "inconclusive").length;
  print(
    `${operations} operations, ${histories.length} keys, ${faults.length} faults, ${failures} failed` +
      (inconclusive > 0 ? ` (${inconclusive} inconclusive)` : ""),
  );
  return failures;
}

async function main(words: string[]): Promise<number> {
  const { values } = parseArgs({
    args: words,
    options: {
      minutes: { type: "string" },
      seed: { type: "string" },
      policy: { type: "string", default: "siblings" },
      regions: { type: "string" },
      members: { type: "string" },
      outages: { type: "boolean", default: false },
      redis: { type: "boolean", default: false },
      help: { type: "boolean", default: false },
    },
  });
  if (values.help) {
    print(USAGE);
    return EXIT.ok;
  }
  const minutes = minutesOf(values.minutes);
  const seed = seedOf(values.seed);
  const regions = number("regions", values.regions, 1, /^[123]$/);
  const members = number("members", values.members, 3, regions === 3 && !values.outages ? /^[13]$/ : /^3$/);
  const policy = CONFLICT_POLICIES.find((each) => each === values.policy);
  if (policy === undefined) throw new UsageError(`invalid value for --policy: "${values.policy}"`);
  if (regions === 2 && policy !== "merge") throw new UsageError("--regions 2 needs --policy merge");
  if (
    values.outages &&
    (regions !== 3 || policy !== "strong" || values.redis || values.minutes !== undefined)
  )
    throw new UsageError(
      "--outages requires --policy strong --regions 3, and cannot be combined with --minutes or --redis",
    );
  const missing = values.redis && redisServerVersion() === "" ? NO_REDIS : missingTools();
  if (missing !== "") {
    process.stderr.write(`${missing}\n`);
    return EXIT.usage;
  }
  await buildChecker();
  const target = values.redis ? "redis-server" : `${regions} × ${members} members, policy ${policy}`;
  print(`linearizability: seed ${seed}, ${target}, ${values.outages ? "outages" : `${minutes} minutes`}`);
  const options = {
    seed,
    policy,
    regions,
    members,
    hasOutages: values.outages,
    durationMs: minutes * 60_000,
    log: print,
    signal: interruption(),
  };
  const recording = values.redis
    ? { ...(await recordRedis(options)), root: mkdtempSync(join(tmpdir(), "kvorum-history-")) }
    : await recordKvorum(options);
  const isStrict = values.redis || policy === "strong" || hasGlobalKeys(options);
  if (!options.signal.aborted && (await checkRecording(recording, recording.root, isStrict)) > 0)
    return EXIT.violations;
  rmSync(recording.root, { recursive: true });
  return options.signal.aborted ? EXIT.interrupted : EXIT.ok;
}

await runMain(main, USAGE);
