/** `kvorum setup`: generates the files of a secure cluster, and an installer for each machine. */
import { CONFLICT_POLICIES, type ConflictPolicy } from "@kvorum/core/for-clients";
import { type Command, InvalidArgumentError, Option } from "commander";
import { parseS3Location } from "../archive/s3-location.ts";
import { POLICY_SUMMARIES } from "../dev/databases.ts";
import { checkName, type Machine, machineOf } from "../setup/machines.ts";
import { nextSteps } from "../setup/next-steps.ts";
import { DEFAULT_ARCHIVE } from "../setup/state.ts";
import { withConfigErrors, fileFailure } from "../shell/failure.ts";
import { WORKERS_MAX, wholeNumber } from "../shell/options.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import { CERTIFICATE_DAYS, extraNameOption } from "./certs.ts";

interface SetupOptions {
  readonly dir?: string;
  readonly policy?: ConflictPolicy;
  readonly witness?: Machine;
  readonly extraName?: readonly string[];
  readonly backupTo?: string;
  readonly backupWorkers?: number;
  readonly renew?: true;
  readonly json?: true;
}

const AFTER_HELP = `
  kvorum setup orchard db-1 db-2 db-3    create a new cluster
  kvorum setup orchard db-4              add a machine to the cluster
  kvorum setup orchard                   regenerate the installers after a configuration change

  kvorum setup orchard eu/eu-1 eu/eu-2 eu/eu-3 us/us-1 us/us-2 us/us-3 --witness tie
                                         create two regions and a witness; see docs/guides/deploy-regions.md

The default policy suits most applications; see docs/concepts/consistency.md. With several regions and one of
these policies for database 0, database 1 gets the other one:
  merge   ${POLICY_SUMMARIES.merge}
  strong  ${POLICY_SUMMARIES.strong}

Run this on your workstation, not on a member: the output directory contains the CA's private key. The command
changes no machine, and preserves an existing CA, password, and configuration. See docs/start/install.md.`;

export function addSetup(program: Command, terminal: Terminal): void {
  program
    .command("setup")
    .summary("generate installers for a secure cluster")
    .description(
      "Generate a cluster's configuration, TLS certificates, and password, along with a script for each machine that installs its member as a systemd service. Also generates an installer for the backup, and a scrape job for Prometheus.",
    )
    .argument("<cluster>", "cluster name")
    .argument("[machines...]", "host names or IP addresses, each in the form [REGION/]ADDRESS[=ZONE]")
    .option("--dir <dir>", "output directory (default: the cluster name)")
    .addOption(
      new Option("--policy <policy>", "policy of database 0 (default: siblings)").choices(CONFLICT_POLICIES),
    )
    .option(
      "--witness <machine>",
      "a machine at a third site that breaks ties between two regions",
      witnessOf,
    )
    .addOption(extraNameOption())
    .option(
      "--backup-to <archive>",
      `s3://BUCKET/PREFIX, or a directory on the backup machine (default: ${DEFAULT_ARCHIVE})`,
      archiveOf,
    )
    .option(
      "--backup-workers <count>",
      "backup processes for each region of a large cluster; fixed once the archive exists (default: 1)",
      wholeNumber(1, WORKERS_MAX),
    )
    .option("--renew", "also reissue all certificates")
    .option("--json", "print JSON")
    .addHelpText("after", AFTER_HELP)
    .action(async (cluster: string, words: readonly string[], options: SetupOptions) => {
      checkName("a cluster", cluster);
      const { dir = cluster, renew = false, policy = null, witness, extraName = [] } = options;
      const filesOptions = {
        cluster,
        dir,
        machines: [...words.map(machineOf), ...(witness === undefined ? [] : [witness])],
        days: CERTIFICATE_DAYS,
        renew,
        policy,
        extraNames: extraName,
        archive: options.backupTo,
        backupWorkers: options.backupWorkers,
      };
      // Import lazily: the certificate library is slow to load.
      const { setUp } = await import("../setup/cluster-files.ts");
      const result = await withConfigErrors(() => setUp(filesOptions)).catch((error: unknown) => {
        const next = `check that no files are missing from ${dir} and that the current user can read and write it`;
        throw fileFailure(error, next);
      });
      const { members, removed } = result;
      if (options.json === true) printJson(terminal, { cluster, dir, members, removed });
      else terminal.out(`${nextSteps(filesOptions, result).join("\n")}\n`);
    });
}

function witnessOf(word: string, before: Machine | undefined): Machine {
  if (before !== undefined) throw new InvalidArgumentError("A witness is a single machine.");
  const machine = machineOf(word);
  return { ...machine, region: machine.region ?? "witness", isWitness: true };
}

/** The location appears unquoted in a shell script, and in a systemd unit that hides /tmp and /home. */
function archiveOf(text: string): string {
  if (text.startsWith("s3://")) parseS3Location(text);
  else if (!/^\/\w[\w./=+-]*$/.test(text) || /^\/(tmp|var\/tmp|home|root)(\/|$)/.test(text))
    throw new InvalidArgumentError(
      "Expected s3://BUCKET/PREFIX, or an absolute path outside temporary and home directories, without spaces or quotes.",
    );
  return text;
}
