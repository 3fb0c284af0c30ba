/** `kvorum setup`: makes the files of a cluster with TLS and a password, and an installer for each of its machines. */
import { join } from "node:path";
import { CONFLICT_POLICIES, type ConflictPolicy } from "@kvorum/core/terms";
import { RELEASE } from "@kvorum/server";
import { type Command, Option } from "commander";
import type { SetUpMember } from "../setup/cluster-files.ts";
import { checkName, machineOf } from "../setup/machines.ts";
import { EXIT, Failure, systemCodeOf, withConfigErrors, wordsOf } from "../shell/failure.ts";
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
    .summary("make an installer for each machine, with TLS and a password")
    .description(
      "make a cluster's configuration, certificates and password, and a script for each machine that installs its member under systemd",
    )
    .argument("<cluster>", "the cluster's name")
    .argument("[machines...]", "host names or IP addresses; with regions or zones, [REGION/]ADDRESS[=ZONE]")
    .option("--dir <dir>", "where the cluster's files are kept; by default its name")
    .addOption(
      new Option("--policy <policy>", "the policy of the namespace default; siblings if not given").choices(
        CONFLICT_POLICIES,
      ),
    )
    .option("--renew", "also make all certificates again")
    .option("--json", "print JSON")
    .addHelpText(
      "after",
      [
        "",
        "  kvorum setup orchard db-1 db-2 db-3    a new cluster",
        "  kvorum setup orchard db-4              one more machine, which joins it",
        "  kvorum setup orchard                   new installers, after you have edited a configuration",
        "",
        "  kvorum setup orchard us/us-1 us/us-2 us/us-3    the region us; see docs/deploying-regions.md",
        "",
        "The policy cannot change later. Choose merge if the cluster may get more regions, and counters, hashes and scripts",
        "must work in each while it is cut off. Locks then hold within a region only. See docs/active-active.md.",
        "",
        "Run it on your own computer, not on a member: the directory has the authority's key. It contacts no machine,",
        "and keeps the authority, the password and the configurations that exist. See docs/production.md.",
      ].join("\n"),
    )
    .action(async (cluster: string, words: readonly string[], options: SetupOptions) => {
      checkName("a cluster", cluster);
      const { dir = cluster, renew = false, policy = null } = options;
      const wish = { cluster, dir, machines: words.map(machineOf), days: CERTIFICATE_DAYS, renew, policy };
      // Import lazily: the library for certificates takes long to load.
      const { setUp } = await import("../setup/cluster-files.ts");
      const members = await withConfigErrors(() => setUp(wish)).catch((error: unknown) => {
        if (error instanceof Failure || systemCodeOf(error) === "") throw error;
        const next = `check that ${dir} is a complete directory that this user may read and write`;
        throw new Failure(EXIT.refused, "FILES", wordsOf(error), next);
      });
      if (options.json === true) printJson(terminal, { cluster, dir, members });
      else
        terminal.out(
          `${renew ? "All certificates are renewed.\n" : ""}${nextSteps(cluster, dir, members).join("\n")}\n`,
        );
    });
}

function nextSteps(cluster: string, dir: string, members: readonly SetUpMember[]): string[] {
  const added = members.filter(({ isNew }) => isNew);
  if (added.length === 0)
    return ["No machine is new. To bring the machines' files up to date:", ...members.map(install)];
  const names = added.map(({ name }) => name).join(", ");
  const config = `--config ${join(dir, "kvorum.yaml")}`;
  if (added.some(({ joins }) => joins))
    return [
      `${names} will join ${cluster}, which must be running:`,
      ...added.map(copy),
      ...joinSteps(members, config),
    ];
  return [
    `Made the files of the new cluster ${cluster} in ${dir}. Keep that directory, and keep it secret.`,
    ...(added.length < 3
      ? ["With fewer than three machines, the cluster stops when one of them fails."]
      : []),
    `To install ${names}, and found the cluster:`,
    ...added.map(copy),
    ...added.map(install),
    `  kvorum init ${config}`,
  ];
}

/** New regions come first and one at a time, because a cluster takes no region while another one joins or partitions move. */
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
