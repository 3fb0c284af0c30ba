/** The commands that `kvorum setup` tells the operator to run next. */
import { join } from "node:path";
import { RELEASE } from "@kvorum/server";
import { shellWord } from "@kvorum/server/shell-word";
import { databaseLines, isPairedPolicy, SECOND_DATABASE } from "../dev/databases.ts";
import type { ClusterFilesOptions, SetUpCluster, SetUpMember } from "./cluster-files.ts";

/** Returns lines of text, in which the commands are indented. */
export function nextSteps(options: ClusterFilesOptions, result: SetUpCluster): string[] {
  const { cluster, dir, renew, archive, backupWorkers } = options;
  const { members, removed, isCurrent } = result;
  const added = members.filter(({ isNew }) => isNew);
  const config = shellWord(join(dir, "kvorum.yaml"));
  // The option goes before a comment at the end of the line.
  const withConfig = (line: string): string =>
    line.startsWith("  kvorum ") ? line.replace(/(?= {3}# [\w ,-]+$)|$/, () => ` --config ${config}`) : line;
  if (added.some(({ joins }) => !joins)) return firstSteps(options, members).map(withConfig);
  const regions = regionsOf(added).filter((name) =>
    members.every(({ region, isNew }) => isNew || region !== name),
  );
  const policy = policySteps(options, result, regions.length > 0);
  const old = members.filter(({ isNew }) => !isNew).map(install);
  const isReissued = renew || (options.extraNames ?? []).length > 0;
  return [
    ...(renew ? ["All certificates were renewed."] : []),
    ...(removed.length === 0 ? [] : [`Left out, because they are no longer members: ${removed.join(", ")}.`]),
    ...(isCurrent
      ? []
      : [
          "The cluster did not answer, so these steps ignore recently removed machines and changed namespaces.",
        ]),
    ...(policy.length === 0 || !isPairedPolicy(options.policy)
      ? []
      : [
          "With several regions, the databases will be:",
          ...databaseLines(options.policy),
          "To prepare them:",
          ...policy,
        ]),
    ...(added.length === 0
      ? ["No machines were added. To update the files on the existing machines:", ...old]
      : [
          `${namesOf(added)} will join ${cluster}, which must be running:`,
          ...added.map(copy),
          ...regionSteps(options, result, regions),
          ...added.filter(({ region }) => !regions.includes(region)).map(install),
          ...(isReissued ? ["To update the certificates on the existing machines:", ...old] : []),
        ]),
    ...(added.length === 0 && !isCurrent
      ? [
          "If you have not installed the cluster yet, follow docs/start/install.md: first copy the package to each machine, and finish with kvorum init.",
        ]
      : []),
    ...(regions.length > 0 || removed.length > 0 || (archive ?? backupWorkers) !== undefined
      ? [`To update the backup, run ${join(dir, "backup", "install.sh")} on its machine.`]
      : []),
    ...(backupWorkers !== undefined && archive === undefined
      ? [
          "An archive's number of workers cannot change. If the backup has already run with another number, also pass a new --backup-to.",
        ]
      : []),
  ].map(withConfig);
}

function firstSteps(
  { cluster, dir, policy }: ClusterFilesOptions,
  members: readonly SetUpMember[],
): string[] {
  const regions = regionsOf(members);
  return [
    `Created the files for the new cluster ${cluster} in ${dir}. Keep this directory safe: it contains secrets.`,
    ...(regions.length > 1 && isPairedPolicy(policy) ? databaseLines(policy) : []),
    ...(members.length < 3
      ? ["With fewer than three machines, the cluster becomes unavailable when one of them fails."]
      : []),
    ...(regions.length === 2
      ? [
          "With only two regions, locks and cluster changes depend on one of them. Add a tiebreaker with --witness MACHINE.",
        ]
      : []),
    `To install ${namesOf(members)} and initialize the cluster:`,
    ...members.map(copy),
    ...members.map(install),
    "  kvorum init",
    ...(members.some(({ isWitness }) => isWitness) && !isPairedPolicy(policy)
      ? [
          "Conditional writes, such as INCR and SET NX, depend on one region unless the witness stores database 0 too. If it has room for three copies of the data:",
          "  kvorum namespace regions default all",
        ]
      : []),
    "To start the backup on a machine that has the package:",
    `  kvorum user set backup --role backup --new-password-file ${shellWord(join(dir, "backup", "password"))}`,
    `  ssh root@${members.find(({ isWitness }) => isWitness)?.address ?? "MACHINE"} sh < ${shellWord(join(dir, "backup", "install.sh"))}`,
    `To let Prometheus log in with the job in ${join(dir, "prometheus", "scrape.yaml")}:`,
    `  kvorum user set monitor --role monitoring --new-password-file ${shellWord(join(dir, "prometheus", "password"))}`,
  ];
}

/** The namespaces as they will be after `policySteps`. */
function plannedNamespaces(
  { policy: first }: ClusterFilesOptions,
  { namespaces }: SetUpCluster,
): SetUpCluster["namespaces"] {
  if (!isPairedPolicy(first)) return namespaces;
  const second = SECOND_DATABASE[first];
  const changed = namespaces.map((each) => (each.name === "default" ? { ...each, policy: first } : each));
  const isTaken = namespaces.some(
    ({ name, database }) => name === second.name || database === second.database,
  );
  return isTaken ? changed : [...changed, { ...second, regions: null }];
}

function policySteps(options: ClusterFilesOptions, result: SetUpCluster, addsRegions: boolean): string[] {
  return plannedNamespaces(options, result).flatMap(({ name, policy }) => {
    const before = result.namespaces.find((each) => each.name === name);
    const creation = [
      `  kvorum namespace create ${name} --policy ${policy} --database 1`,
      `An application's own user cannot access ${name} until you allow it; see "Grow from one region" in docs/guides/change-regions.md`,
    ];
    if (before === undefined) return addsRegions ? creation : [];
    const change = `  kvorum namespace set ${name} --policy ${policy}   # read the preview, then add --yes`;
    return before.policy === policy ? [] : [change];
  });
}

/**
 * New regions are added one at a time, and before other machines, because a region cannot be added while
 * partitions move. A witness comes last. A namespace that is kept off the witness has a list of regions,
 * which a new region does not enter by itself.
 */
function regionSteps(options: ClusterFilesOptions, result: SetUpCluster, added: readonly string[]): string[] {
  const { members } = result;
  const full = regionsOf(members.filter(({ isWitness }) => !isWitness));
  const old = full.filter((name) => !added.includes(name));
  const witnesses = regionsOf(members.filter(({ isWitness, isNew }) => isWitness && !isNew));
  const local = plannedNamespaces(options, result).filter(({ policy }) => policy !== "strong");
  // Other namespaces may have been restricted for data residency, so only the operator may widen them.
  const widened = local.filter(
    ({ name, regions }) =>
      witnesses.length > 0 &&
      /^(default|sessions|db\d+)$/.test(name) &&
      old.every((each) => regions?.includes(each) === true),
  );
  const addition = (name: string): string[] => [
    `  kvorum region add ${name}${full.includes(name) ? "" : " --witness"}`,
    ...members.filter(({ region }) => region === name).map(install),
    `  kvorum region add ${name} --wait`,
    // A machine's additional processes may have joined late, and their moves would block the next step.
    "  kvorum moves --wait",
  ];
  return [
    ...added
      .filter((name) => full.includes(name))
      .flatMap((name, at, names) => [
        ...addition(name),
        ...widened.map((each) => {
          const voting = witnesses.filter((witness) => each.regions?.includes(witness) === true);
          return `  kvorum namespace regions ${each.name} ${[...old, ...names.slice(0, at + 1), ...voting].join()}`;
        }),
      ]),
    ...added.filter((name) => !full.includes(name)).flatMap(addition),
  ];
}

function regionsOf(members: readonly SetUpMember[]): string[] {
  return [...new Set(members.map(({ region }) => region))];
}

function namesOf(members: readonly SetUpMember[]): string {
  return members.map(({ name }) => name).join(", ");
}

function copy({ address }: SetUpMember): string {
  return `  scp kvorum-${RELEASE}.tgz ${shellWord(`root@${address.includes(":") ? `[${address}]` : address}:`)}`;
}

function install({ address, installer }: SetUpMember): string {
  return `  ssh root@${address} sh < ${shellWord(installer)}`;
}
