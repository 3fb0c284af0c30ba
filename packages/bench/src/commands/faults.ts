/** `npm run bench -- faults`: latencies and errors while faults are injected into the cluster. */
import { Option, type Command } from "commander";
import type { ExitCode } from "../processes/failure.ts";
import { faultsText } from "../report/faults.ts";
import { slowMemberText } from "../report/slow-member.ts";
import { runFaults } from "../runs/run-faults.ts";
import { runSlowMember } from "../runs/run-slow-member.ts";
import { deliver, onGround, progress, seconds, wholeNumber, type CommonFlags } from "./common-flags.ts";

const QUICK = { rounds: 1, seconds: 3, keys: 20_000, massKeys: 50_000 };
const FULL = { rounds: 3, seconds: 10, keys: 100_000, massKeys: 1_000_000 };

const SLOW_QUICK = { rounds: 1, seconds: 3, keys: 500, warmUp: 10 };
const SLOW_FULL = { rounds: 5, seconds: 5, keys: 10_000, warmUp: 900 };

const SLOW_PER_SECOND = 500;

interface FaultsFlags extends CommonFlags {
  readonly rate?: number;
  readonly tls?: true;
  readonly slowMember?: true;
  readonly members?: string;
  readonly cassandra?: true;
  readonly warmUp?: number;
}

export function addFaults(program: Command, done: (code: ExitCode) => void): void {
  program
    .command("faults")
    .description("latencies and errors at half load while a member is killed, paused, restarted, slow, ...")
    .option(
      "--rate <n>",
      "requests a second (half of what the cluster takes; with --slow-member, 500)",
      wholeNumber,
    )
    .option("--tls", "members speak TLS with each other")
    .addOption(
      new Option(
        "--slow-member",
        "other scenarios: what clients of the other members feel of one slow member",
      ).conflicts("tls"),
    )
    .addOption(forSlowMember("--members <n>", "the size of the cluster (3)").choices(["3", "5", "9"]))
    .addOption(forSlowMember("--cassandra", "measure Cassandra in the same run"))
    .addOption(
      forSlowMember("--warm-up <s>", "the longest that a store is warmed up (900)").argParser(seconds),
    )
    .action(async (_own: unknown, command: Command) => {
      const flags = command.optsWithGlobals<FaultsFlags>();
      done(await (flags.slowMember === true ? slowMember(flags) : faults(flags)));
    });
}

function forSlowMember(flag: string, description: string): Option {
  return new Option(flag, `implies --slow-member: ${description}`)
    .implies({ slowMember: true })
    .conflicts("tls");
}

async function slowMember(flags: FaultsFlags): Promise<ExitCode> {
  const sizes = flags.quick === true ? SLOW_QUICK : SLOW_FULL;
  const run = await onGround(flags, (ground) =>
    runSlowMember(ground, {
      members: Number(flags.members ?? 3),
      rounds: flags.rounds ?? sizes.rounds,
      phaseSeconds: flags.seconds ?? sizes.seconds,
      perSecond: flags.rate ?? SLOW_PER_SECOND,
      keys: sizes.keys,
      only: flags.only ?? [],
      withCassandra: flags.cassandra === true,
      warmUpSeconds: flags.warmUp ?? sizes.warmUp,
      onProgress: progress,
    }),
  );
  return deliver(run, slowMemberText(run), flags);
}

async function faults(flags: FaultsFlags): Promise<ExitCode> {
  const sizes = flags.quick === true ? QUICK : FULL;
  const run = await onGround(flags, (ground) =>
    runFaults(ground, {
      rounds: flags.rounds ?? sizes.rounds,
      phaseSeconds: flags.seconds ?? sizes.seconds,
      keys: sizes.keys,
      massKeys: sizes.massKeys,
      only: flags.only ?? [],
      perSecond: flags.rate ?? null,
      isSecure: flags.tls === true,
      onProgress: progress,
    }),
  );
  return deliver(run, faultsText(run), flags);
}
