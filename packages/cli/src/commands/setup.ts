/** `kvorum setup`: generates the files of a cluster with TLS and a password, and an installer for each of its machines. */
import { join } from "node:path";
import { CONFLICT_POLICIES, type ConflictPolicy } from "@kvorum/core/terms";
import { RELEASE } from "@kvorum/server";
import { type Command, Option } from "commander";
import type { SetUpMember } from "../setup/cluster-files.ts";
import { checkName, machineOf } from "../setup/machines.ts";
import { EXIT, Failure, systemCodeOf, withConfigErrors, errorMessageOf } from "../shell/failure.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import { CERTIFICATE_DAYS } from "./certs.ts";

interface SetupOptions {
  readonly dir?: string;
  readonly policy?: ConflictPolicy;
  readonly renew?: true;
  readonly json?: true;
}

export function addSetup(program: Command, terminal: Terminal): void {
  program
    .command("setup")
    .summary("generate installers for a secure cluster")
    .description(
      "Generate a cluster's configuration, TLS certificates, and password, along with a script for each machine that installs its member as a systemd service.",
    )
    .argument("<cluster>", "cluster name")
    .argument("[machines...]", "host names or IP addresses, each in the form [REGION/]ADDRESS[=ZONE]")
    .option("--dir <dir>", "output directory (default: the cluster name)")
    .addOption(
      new Option("--policy <policy>", "conflict policy of the default namespace (default: siblings)").choices(
        CONFLICT_POLICIES,
      ),
    )
    .option("--renew", "also reissue all certificates")
    .option("--json", "print JSON")
    .addHelpText(
      "after",
      [
        "",
        "  kvorum setup orchard db-1 db-2 db-3    create a new cluster",
        "  kvorum setup orchard db-4              add a machine to the cluster",
        "  kvorum setup orchard                   regenerate the installers after a configuration change",
        "",
        "  kvorum setup orchard us/us-1 us/us-2 us/us-3    add a region; see docs/deploying-regions.md",
        "",
        "The policy cannot be changed later. Choose 'merge' if you may add regions and need counters, hashes, and scripts",
        "to keep working in an isolated region. Locks then apply only within each region. See docs/active-active.md.",
        "",
        "Run this on your workstation, not on a member: the output directory contains the CA's private key. The command",
        "does not contact any machine, and preserves an existing CA, password, and configuration. See docs/production.md.",
      ].join("\n"),
    )
    .action(async (cluster: string, words: readonly string[], options: SetupOptions) => {
      checkName("a cluster", cluster);
      const { dir = cluster, renew = false, policy = null } = options;
      const filesOptions = {
        cluster,
        dir,
        machines: words.map(machineOf),
        days: CERTIFICATE_DAYS,
        renew,
        policy,
      };
      // Import lazily: the certificate library is slow to load.
      const { setUp } = await import("../setup/cluster-files.ts");
      const members = await withConfigErrors(() => setUp(filesOptions)).catch((error: unknown) => {
        if (error instanceof Failure || systemCodeOf(error) === "") throw error;
        const next = `check that no files are missing from ${dir} and that the current user can read and write it`;
        throw new Failure(EXIT.refused, "FILES", errorMessageOf(error), next);
      });
      if (options.json === true) printJson(terminal, { cluster, dir, members });
      else
        terminal.out(
          `${renew ? "All certificates were renewed.\n" : ""}${nextSteps(cluster, dir, members).join("\n")}\n`,
        );
    });
}

function nextSteps(cluster: string, dir: string, members: readonly SetUpMember[]): string[] {
  const added = members.filter(({ isNew }) => isNew);
  if (added.length === 0)
    return ["No machines were added. To update the files on the existing machines:", ...members.map(install)];
  const names = added.map(({ name }) => name).join(", ");
  const config = `--config ${join(dir, "kvorum.yaml")}`;
  if (added.some(({ joins }) => joins))
    return [
      `${names} will join ${cluster}, which must be running:`,
      ...added.map(copy),
      ...joinSteps(members, config),
    ];
  return [
    `Created the files for the new cluster ${cluster} in ${dir}. Keep this directory safe: it contains secrets.`,
    ...(added.length < 3
      ? ["With fewer than three machines, the cluster becomes unavailable when one of them fails."]
      : []),
    `To install ${names} and initialize the cluster:`,
    ...added.map(copy),
    ...added.map(install),
    `  kvorum init ${config}`,
  ];
}

/** New regions come first and one at a time, because a region cannot be added while another one joins or partitions move. */
function joinSteps(members: readonly SetUpMember[], config: string): string[] {
  const old = new Set(members.filter(({ isNew }) => !isNew).map(({ region }) => region));
  const regions = new Set(members.map(({ region }) => region).filter((region) => !old.has(region)));
  return [
    ...[...regions].flatMap((name) => [
      `  kvorum region add ${name} ${config}`,
      ...members.filter(({ region }) => region === name).map(install),
      `  kvorum region add ${name} --wait ${config}`,
    ]),
    ...members.filter(({ isNew, region }) => isNew && old.has(region)).map(install),
  ];
}

function copy({ address }: SetUpMember): string {
  return `  scp kvorum-${RELEASE}.tgz root@${address.includes(":") ? `[${address}]` : address}:`;
}

function install({ address, installer }: SetUpMember): string {
  return `  ssh root@${address} sh < ${installer}`;
}
