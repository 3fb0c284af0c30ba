/** The command line of the benchmarks. */
import { Command, CommanderError } from "commander";
import { addCompare } from "./commands/compare.ts";
import { progress, seconds, wholeNumber } from "./commands/common-flags.ts";
import { addScale } from "./commands/scale.ts";
import { addEvidence } from "./commands/evidence.ts";
import { addFaults } from "./commands/faults.ts";
import { addAvailability, addMembers } from "./commands/members.ts";
import { BenchFailure, EXIT, type ExitCode } from "./processes/failure.ts";

const afterHelp = `
Exit codes: 0 measured; 2 usage; 4 something did not start or answer. docs/performance.md says what the rows mean.`;

/** Runs one command line and returns its exit code. `argv` does not include `node` and the script. */
export async function run(argv: readonly string[]): Promise<ExitCode> {
  let code: ExitCode = EXIT.measured;
  try {
    await build((ended) => (code = ended)).parseAsync([...argv], { from: "user" });
    return code;
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.measured : EXIT.usage;
    if (!(error instanceof BenchFailure)) throw error;
    progress(`bench: ${error.code}: ${error.message}`);
    return error.exitCode;
  }
}

function build(done: (code: ExitCode) => void): Command {
  const program = new Command("npm run bench --")
    .description("Measures kvorum beside others: interleaved rounds in one run, medians, CPU per operation")
    .option("--quick", "about two minutes: fewer rows, shorter windows")
    .option(
      "--rounds <n>",
      "how often each row is measured; more rounds give narrower confidence intervals",
      wholeNumber,
    )
    .option("--seconds <s>", "how long a window is", seconds)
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
  addCompare(program, done);
  addEvidence(program, done);
  addFaults(program, done);
  addScale(program, done);
  addMembers(program, done);
  addAvailability(program, done);
  return program;
}
