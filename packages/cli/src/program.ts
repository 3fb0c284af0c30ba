/** The `kvorum` command with its subcommands and exit codes. */
import { RELEASE } from "@kvorum/server";
import { isForShell, NOT_EXPANDED } from "@kvorum/server/shell-word";
import { Command, CommanderError } from "commander";
import { addCompact } from "./commands/compact.ts";
import { addBackup } from "./commands/backup.ts";
import { addBudget } from "./commands/budget.ts";
import { addCerts } from "./commands/certs.ts";
import { addCheck } from "./commands/check.ts";
import { clusterSettings } from "./commands/cluster-settings.ts";
import { addCompletion } from "./commands/completion.ts";
import { addConfig } from "./commands/config.ts";
import { addConflicts } from "./commands/conflicts.ts";
import { addDev } from "./commands/dev.ts";
import { addExchanges } from "./commands/exchanges.ts";
import { addExplain } from "./commands/explain.ts";
import { addHints } from "./commands/hints.ts";
import { addHotKeys } from "./commands/hotkeys.ts";
import { addInit } from "./commands/init.ts";
import { addMember } from "./commands/member.ts";
import { addMembers } from "./commands/members.ts";
import { addMoves } from "./commands/moves.ts";
import { addNamespaces } from "./commands/namespaces.ts";
import { addPartitions } from "./commands/partitions.ts";
import { addRecovery } from "./commands/recovery.ts";
import { addRegion } from "./commands/region.ts";
import { addRestartSafe } from "./commands/restart-safe.ts";
import { addRing } from "./commands/ring.ts";
import { serversToAsk } from "./commands/servers.ts";
import { addSetup } from "./commands/setup.ts";
import { addStart } from "./commands/start.ts";
import { addStatus } from "./commands/status.ts";
import { addTour } from "./commands/tour.ts";
import { addTransfers } from "./commands/transfers.ts";
import { addUser } from "./commands/user.ts";
import { addValues } from "./commands/values.ts";
import { addVerify } from "./commands/verify.ts";
import { accessOf, memberAccessOf, useAccess } from "./client/access.ts";
import { EXIT, Failure, type ExitCode, usage, withConfigErrors } from "./shell/failure.ts";
import type { CommonOptions } from "./shell/options.ts";
import { explainErrors } from "./shell/suggestions.ts";
import { printJson, type Terminal } from "./shell/terminal.ts";
import { WaitingNotice } from "./shell/waiting-notice.ts";

const afterHelp = `
Examples:
  kvorum tour                 see how kvorum works, in about a minute
  kvorum dev                  start a local three-member cluster
  kvorum put greeting hello   write a key; then try get, explain, and delete
  kvorum status               show cluster health

Commands connect only to the first of these that is given: --server HOST:PORT,
--config FILE, --dir DIR, KVORUM_SERVER. Otherwise, they use the local cluster in
./.kvorum, the member in /etc/kvorum/kvorum.yaml, or 127.0.0.1:7401 and :7400.

Exit codes:
  0  success
  1  negative result (key not found, replicas differ, condition not met)
  2  invalid usage or configuration
  3  no member is reachable
  4  the request was rejected or exceeded a limit
  5  the outcome is unknown
  6  the result is incomplete`;

/**
 * Runs one command line (`argv` excludes `node` and the script) and returns the exit code. User errors are
 * reported, not thrown. The exit code is 0 only if all output was written.
 */
export async function run(argv: readonly string[], terminal: Terminal): Promise<ExitCode> {
  const ended = await execute(argv, terminal);
  const isJson = argv.includes("--json");
  if (ended instanceof Failure) report(ended, isJson, terminal);
  const code = ended instanceof Failure ? ended.exitCode : ended;
  try {
    await terminal.sync();
    return code;
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    if (ended instanceof Failure && isJson) report(ended, false, terminal);
    if (!(ended instanceof Failure) || ended.code !== error.code)
      terminal.err(`kvorum: ${error.message}${code === EXIT.yes ? "; the command itself succeeded" : ""}\n`);
    return code === EXIT.yes ? error.exitCode : code;
  }
}

async function execute(argv: readonly string[], terminal: Terminal): Promise<ExitCode | Failure> {
  let code: ExitCode = EXIT.yes;
  const notice = new WaitingNotice(terminal);
  const program = commandTable(notice.terminal, (ended) => (code = ended));
  program.hook("preAction", async (_, command) => {
    checkPaths(command);
    await withConfigErrors(() => chooseAccess(command, terminal.env));
    notice.begin(awaitedBy(command));
  });
  try {
    await program.parseAsync([...argv], { from: "user" });
    return code;
  } catch (error) {
    // Commander also throws for `--help` and `--version`. In every case it has already printed its output.
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.yes : EXIT.usage;
    if (!(error instanceof Failure)) throw error;
    return error;
  } finally {
    notice.end();
  }
}

/** A shell leaves the `~` of `--dir=~/data` as it is, and systemd and Docker expand no `~` at all. */
function checkPaths(command: Command): void {
  const values = command.optsWithGlobals<Record<string, unknown>>();
  for (const option of command.options) {
    const value = values[option.attributeName()];
    if (/<(file|dir|archive)>/.test(option.flags) && typeof value === "string" && isForShell(value))
      throw usage(`the path '${value}' of ${option.long} ${NOT_EXPANDED}`);
  }
}

/** The commands that an operator needs at a member that cannot fetch the users to check a password. */
const REPAIRS = new Set(["init", "status", "abandon", "lost", "keep"]);

/** Sets up TLS, authentication and servers from the options, environment and configuration file. */
async function chooseAccess(command: Command, env: Terminal["env"]): Promise<void> {
  // In `moves pause --user NAME`, the option is parsed by `moves`, which has it too.
  const options = command.optsWithGlobals<CommonOptions>();
  const settings = asksCluster(command) ? await clusterSettings(options, env) : undefined;
  const access = accessOf(options, env, settings);
  useAccess(
    REPAIRS.has(command.name()) ? { ...access, repair: memberAccessOf(options, env, settings) } : access,
  );
  // The file's members take precedence over `KVORUM_SERVER`, which may point at another cluster.
  if (settings !== undefined && options.server === undefined)
    command.setOptionValue("server", settings.servers.join(","));
  if (asksCluster(command)) command.setOptionValue("servers", serversToAsk(command.optsWithGlobals(), env));
}

function asksCluster(command: Command): boolean {
  const has = (flag: string): boolean => command.options.some(({ long }) => long === flag);
  return has("--test-restore") ? command.getOptionValue("testRestore") === true : has("--server");
}

/** Declares all commands. `done` receives the exit code of a command that has one other than 0. */
export function commandTable(terminal: Terminal, done: (code: ExitCode) => void): Command {
  const program = new Command("kvorum")
    .description("A Dynamo-style key-value store that speaks the Redis protocol")
    .version(RELEASE, "--version")
    .helpOption("-h, --help", "show help")
    .configureHelp({ subcommandTerm: termOf })
    .configureOutput({ writeOut: (text) => terminal.out(text), writeErr: (text) => terminal.err(text) })
    .addHelpText("after", afterHelp)
    .exitOverride();
  program.commandsGroup("Everyday commands:");
  addDev(program, terminal, done);
  addTour(program, terminal, run);
  addStatus(program, terminal, done);
  addValues(program, terminal, done);
  addNamespaces(program, terminal);
  addUser(program, terminal);
  program.commandsGroup("Setup:");
  addSetup(program, terminal);
  addStart(program, terminal, done);
  addInit(program, terminal);
  addConfig(program, terminal, done);
  addCerts(program, terminal);
  program.commandsGroup("Backup and migration:");
  addBackup(program, terminal, done);
  addCheck(program, terminal, done);
  addTransfers(program, terminal, done);
  program.commandsGroup("Scaling and maintenance:");
  addMembers(program, terminal);
  addMember(program, terminal);
  addRegion(program, terminal);
  addMoves(program, terminal, done);
  addRestartSafe(program, terminal, done);
  addPartitions(program, terminal, done);
  addBudget(program, terminal, done);
  addCompact(program, terminal, done);
  addRecovery(program, terminal);
  program.commandsGroup("Diagnostics:");
  addExplain(program, terminal, done);
  addConflicts(program, terminal, done);
  addHotKeys(program, terminal, done);
  addRing(program, terminal);
  addHints(program, terminal, done);
  addExchanges(program, terminal, done);
  addVerify(program, terminal, done);
  program.commandsGroup("Other:");
  addCompletion(program, terminal);
  program.helpCommand("help [command]", "show help for a command");
  explainErrors(program);
  return program;
}

/** A command's entry in the help: its name and arguments, without `[options]`, which every command has. */
function termOf(command: Command): string {
  const words = command.registeredArguments.map((each) =>
    each.required ? `<${each.name()}>` : `[${each.name()}]`,
  );
  return [command.name(), ...words].join(" ");
}

const TRANSFERS = new Set(["restore", "import", "export", "feed"]);

/** Completes "waiting for ..." for a command. Null for commands that do not query a cluster. */
function awaitedBy(command: Command): string | null {
  const name = command.name();
  if (command.parent?.name() === "dev") return `the local cluster to ${[name, ...command.args].join(" ")}`;
  // Transfers are long-running, and show their own progress.
  if (!asksCluster(command) || TRANSFERS.has(name) || command.parent?.name() === "backup") return null;
  const { server } = command.opts<{ server?: string }>();
  const answer = server === undefined ? "the cluster to respond" : `${server} to respond`;
  const piped = name === "put" && [undefined, "-"].includes(command.args[1]);
  return piped ? `the end of standard input and ${answer}` : answer;
}

function report(failure: Failure, isJson: boolean, terminal: Terminal): void {
  if (isJson) {
    const { code, message, next, exitCode } = failure;
    printJson(terminal, { error: { code, message, next, exitCode } });
    return;
  }
  terminal.err(`kvorum: ${failure.message}\n`);
  if (failure.next !== "") terminal.err(`  next: ${failure.next}\n`);
}
