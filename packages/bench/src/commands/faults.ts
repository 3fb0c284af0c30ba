/** `npm run bench -- faults`: latencies and errors while faults are injected into the cluster. */
import type { Command } from "commander";
import { Ground } from "../processes/ground.ts";
import { faultsText, slowMemberText } from "../report/faults.ts";
import { runFaults, runSlowMember, type FaultsOptions } from "../runs/run-faults.ts";
import { deliver, seconds, wholeNumber, type CommonFlags } from "./common-flags.ts";

const QUICK = { rounds: 1, seconds: 3, keys: 20_000, massKeys: 50_000, warmUp: 10 };
const FULL = { rounds: 3, seconds: 10, keys: 100_000, massKeys: 1_000_000, warmUp: 10 };
const SLOW_QUICK = { ...QUICK, keys: 500, rate: 500 };
const SLOW_FULL = { ...FULL, rounds: 5, seconds: 5, keys: 10_000, warmUp: 20, rate: 500 };

export function addFaults(program: Command): void {
  program
    .command("faults")
    .description("latencies and errors at half load while a member is killed, paused, restarted, slow, ...")
    .option(
      "--rate <n>",
      "requests a second (half of what the cluster takes; with --slow-member, 500)",
      wholeNumber,
    )
    .option("--tls", "members speak TLS with each other")
    .option("--slow-member", "other scenarios: what clients of the other members feel of one slow member")
    .option("--warm-up <s>", "how long the members are warmed up, also after a restart", seconds)
    .action(async (_own: unknown, command: Command) => {
      const flags = command.optsWithGlobals<CommonFlags & Partial<FaultsOptions> & { slowMember?: true }>();
      const { quick, full, measure, format } =
        flags.slowMember === true
          ? { quick: SLOW_QUICK, full: SLOW_FULL, measure: runSlowMember, format: slowMemberText }
          : { quick: QUICK, full: FULL, measure: runFaults, format: faultsText };
      const options = { ...(flags.quick === true ? quick : full), ...flags };
      const run = await Ground.use(flags.dir, (ground) => measure(ground, options));
      deliver(run, format(run), flags);
    });
}
