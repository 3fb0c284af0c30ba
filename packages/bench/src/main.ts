/** The command line of the benchmarks. */
import { Command, CommanderError } from "commander";
import { another, seconds, wholeNumber } from "./commands/common-flags.ts";
import { addCompare } from "./commands/compare.ts";
import { addEvidence } from "./commands/evidence.ts";
import { addFaults } from "./commands/faults.ts";
import { addAvailability, addMembers } from "./commands/members.ts";
import { addScale } from "./commands/scale.ts";
import { BenchFailure, EXIT } from "./processes/failure.ts";
import { progress } from "./processes/progress.ts";

const afterHelp = `
Exit codes: 0 measured; 2 usage; 4 something did not start or answer. docs/performance.md says what the rows mean.`;

const program = new Command("npm run bench --")
  .description("Measures throughput and CPU time by command, in interleaved rounds")
  .option("--quick", "about two minutes: fewer rows, shorter windows")
  .option(
    "--rounds <n>",
    "how often each row is measured; more rounds give narrower confidence intervals",
    wholeNumber,
  )
  .option("--seconds <s>", "how long a window is", seconds)
  .option("--only <name>", "only rows, stores or scenarios with this in their name; may be repeated", another)
  .option("--json <file>", "write machine, versions, every window")
  .option(
    "--dir <dir>",
    "where the data of the servers goes: the disk that is measured (the temporary directory)",
  )
  .helpOption("-h, --help", "show this")
  .helpCommand(false)
  .configureHelp({ showGlobalOptions: true })
  .showHelpAfterError("(npm run bench -- --help)")
  .addHelpText("after", afterHelp)
  .exitOverride();
addCompare(program);
addEvidence(program);
addFaults(program);
addScale(program);
addMembers(program);
addAvailability(program);

// Turn signals into a normal exit, so that the exit hook removes the work directory. The servers stop when this process ends.
for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, () => process.exit(130));
try {
  await program.parseAsync();
} catch (error) {
  if (error instanceof CommanderError) process.exitCode = error.exitCode === 0 ? EXIT.measured : EXIT.usage;
  else if (error instanceof BenchFailure) {
    progress(`bench: ${error.code}: ${error.message}`);
    process.exitCode = error.exitCode;
  } else throw error;
}
