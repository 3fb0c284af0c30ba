/** `kvorum start`: runs one member in this process, or supervises its several processes. */
import type { Command } from "commander";
import { joinCluster, joinTrial } from "../client/join.ts";
import { runHost } from "../host/run-host.ts";
import { movesText } from "../output/moves.ts";
import { withConfirmation } from "../shell/confirmation.ts";
import { EXIT, Failure, type ExitCode, withConfigErrors } from "../shell/failure.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import { choiceOf, withMemberOptions, type MemberOptions } from "./member-choice.ts";

interface StartOptions extends MemberOptions {
  readonly config: string;
  readonly join?: string;
  readonly replace?: string;
  readonly yes?: true;
  readonly dryRun?: true;
  readonly json?: true;
}

export function addStart(program: Command, terminal: Terminal, done: (code: ExitCode) => void): void {
  withConfirmation(withMemberOptions(program.command("start")))
    .description("run one member of a cluster that a configuration file lists")
    .requiredOption("--config <file>", "its kvorum.yaml")
    .option(
      "--join <server>",
      "HOST:PORT of a member of a running cluster that this one joins; comes before join in the file",
    )
    .option(
      "--replace <member>",
      "when it joins: the member whose place it takes, which is lost for ever; needs --yes",
    )
    .option("--dry-run", "only say what would move if it joined")
    .option("--json", "with --dry-run: as JSON")
    .addHelpText(
      "after",
      [
        "",
        "One kvorum.yaml serves all members of a cluster; --self says which one to start:",
        "  cluster: orchard",
        "  dir: /var/lib/kvorum          # or --dir",
        "  members:",
        "    - { id: 1, name: apple, host: rack-1, zone: north, peer: 127.0.0.1:7601, resp: 127.0.0.1:7401, http: 127.0.0.1:7501 }",
        "  namespaces: [{ name: carts, policy: siblings, n: 3 }]",
        "A member uses one core. With processes: 8 or auto in its entry, this command runs several, on consecutive ports.",
        "Check it with: kvorum config check kvorum.yaml",
        "When all members of a new cluster run, found it once with: kvorum init",
        "",
        "The member logs to stderr as JSON lines and says on stdout when it is ready. INT, TERM and HUP stop it.",
        "Exit codes: 0 stopped; 2 the configuration cannot be used; 4 it may not start (data or port in use, another",
        "member's data, ...); 70 it had to stop at once.",
      ].join("\n"),
    )
    .action(async ({ config, join, replace, yes, dryRun, json, ...options }: StartOptions) => {
      const choice = choiceOf(config, options, terminal.env);
      const way = { servers: join === undefined ? [] : [join], replace, yes, env: terminal.env };
      if (dryRun === true) {
        const trial = await joinTrial(choice, way);
        if (trial === null)
          throw new Failure(EXIT.usage, "JOINED", "it has joined before, so nothing would move");
        if (json === true) return printJson(terminal, trial.json);
        terminal.out(`${movesText(trial.value)}Nothing was changed.\n`);
        return;
      }
      await joinCluster(choice, way);
      // Import lazily: the other commands do not need the storage engine, and start faster without it.
      const { processesOf, runMember } = await import("@kvorum/server");
      // A configuration with errors is left to the member, which reports them as it does under a supervisor.
      const plan = await withConfigErrors(() => processesOf(choice)).catch(() => null);
      if (plan !== null && plan.processes.length > 1) done(await runHost(choice, plan, terminal));
      else done(codeOf(await runMember(choice)));
    });
}

function codeOf(code: number): ExitCode {
  const known = Object.values(EXIT).find((candidate) => candidate === code);
  if (known === undefined)
    throw new Failure(EXIT.crashed, "EXIT", `the member ended with the unknown code ${code}`);
  return known;
}
