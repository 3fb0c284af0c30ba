/** `kvorum namespace list | create | set | deciders | regions`. */
import { setTimeout as sleep } from "node:timers/promises";
import { type Command, Option } from "commander";
import {
  CONFLICT_POLICIES,
  DEFAULT_LIMITS,
  MULTI_KEY_MODES,
  deletionProblem,
} from "@kvorum/core/for-clients";
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { seatsText } from "@kvorum/server/findings/deciders";
import { regionChangeText } from "@kvorum/server/findings/region-handovers";
import { SURVIVES_TEXTS, type Survival, survivalOf } from "@kvorum/server/findings/survival";
import { askAdmin } from "../client/ask.ts";
import { backupOutlook, endedReaders, keysOfNamespace } from "../client/previews.ts";
import { handoverNotices, takenOver, askPlacement } from "../client/takeovers.ts";
import { usage, refusal } from "../shell/failure.ts";
import { wholeNumber, withCommonOptions, type CommonOptions } from "../shell/options.ts";
import { limitsText } from "../output/survival.ts";
import { tableOf } from "../output/table.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import {
  type ConfirmationOptions,
  type Preview,
  confirm,
  withConfirmation,
  withoutLostKeys,
} from "../client/confirmation.ts";
import { POLICIES, decidesByMajority } from "@kvorum/core";

const POLL_INTERVAL_MS = 200;

const POLICIES_HELP = `
Policies (docs/concepts/consistency.md):
  siblings  the default: GET and SET are local, while INCR, HSET, SET NX and
            locks hold across regions; concurrent SETs are all kept
  lww       last write wins: like 'siblings', but keeps only the newest SET
  strong    all reads and writes cross regions, so no read is stale
  merge     active-active: counters, hashes and sets merge across regions;
            locks and conditional writes are enforced only within each region`;

const MERGE_NOTE = "Locks and conditional writes are enforced only within each region.\n";

const DECIDES_HELP = `
Examples (docs/guides/place-namespace.md):
  kvorum namespace deciders carts us
      Conditional writes are fast in region 'us', but fail in every region
      while 'us' is down.
  kvorum namespace deciders locks eu,us,asia
      Tolerates the failure of any one region, but conditional writes take
      round trips between regions. The first region ('eu') is preferred.
  kvorum namespace deciders locks auto
      Restores the default: a majority of the regions that store the
      namespace, updated as regions are added or removed.`;

interface SetOptions extends CommonOptions, Pick<ConfirmationOptions, "yes"> {
  readonly policy?: string;
  readonly multiKey?: string;
  readonly database?: string;
}

interface CreateOptions extends SetOptions {
  readonly policy: string;
  readonly n?: number;
  readonly regions?: string;
}

export function addNamespaces(program: Command, terminal: Terminal): void {
  const namespace = program.command("namespace").description("manage namespaces and their conflict policies");
  withCommonOptions(namespace.command("list"))
    .description("list all namespaces and the failures that they survive")
    .action(async (options: CommonOptions) => {
      const placement = await askPlacement(options.servers);
      const namespaces = placement.namespaces.map((each) => ({
        ...each,
        survives: survivalOf(each, placement).survives,
      }));
      if (options.json === true) return printJson(terminal, namespaces);
      terminal.out(listText(namespaces));
      terminal.err(limitsText(placement));
    });
  withSettingOptions(namespace.command("create"))
    .summary("create a namespace")
    .description(
      "Create a namespace in the running cluster. Succeeds if the namespace already exists with the same settings.",
    )
    .argument("<name>", "1 to 64 letters, digits, dots, dashes or underscores")
    .addOption(
      new Option("--policy <policy>", "conflict policy for concurrent writes")
        .choices(CONFLICT_POLICIES)
        .default("siblings"),
    )
    .option(
      "--n <replicas>",
      "replication factor (default: same as the default namespace)",
      wholeNumber(1, DEFAULT_LIMITS.replicasMax),
    )
    .option(
      "--regions <names>",
      "store the data only in these regions, such as eu,us (default: all current and future regions)",
    )
    .addHelpText("after", POLICIES_HELP)
    .action(async (name: string, options: CreateOptions) => {
      const { servers, policy, n, regions, json: wantsJson } = options;
      const words = [
        name,
        "POLICY",
        policy,
        ...(n === undefined ? [] : ["N", String(n)]),
        ...(regions === undefined ? [] : ["REGIONS", regions]),
        ...settingWords(options),
      ];
      const { value, json } = await askAdmin(servers, "CREATE-NAMESPACE", words);
      if (wantsJson === true) return printJson(terminal, json);
      const where = value.regions === null ? "" : `, in ${value.regions.join(" and ")} only`;
      terminal.out(
        `namespace ${value.name} is ready, with policy ${value.policy} and ${value.n} replicas${where}\n`,
      );
      if (value.policy === "merge") terminal.out(MERGE_NOTE);
      if (regions !== undefined) return;
      const placement = await askPlacement(servers);
      terminal.err(
        limitsText({ ...placement, namespaces: placement.namespaces.filter((each) => each.name === name) }),
      );
    });
  addSet(namespace, terminal);
  addChanges(namespace, terminal);
  addDelete(namespace, terminal);
}

function withSettingOptions(command: Command): Command {
  return withCommonOptions(command)
    .addOption(
      new Option(
        "--multi-key <mode>",
        "how to handle MULTI, RENAME, and COPY on several keys; with 'batch', they are atomic only per key",
      ).choices(MULTI_KEY_MODES),
    )
    .option("--database <number>", "database number for SELECT: 1 or higher, or 'none'");
}

function settingWords({ multiKey, database }: SetOptions): string[] {
  return [
    ...(multiKey === undefined ? [] : ["MULTI-KEY", multiKey]),
    ...(database === undefined ? [] : ["DATABASE", database]),
  ];
}

function addSet(namespace: Command, terminal: Terminal): void {
  withConfirmation(withSettingOptions(namespace.command("set")))
    .summary("change a namespace's settings")
    .description(
      "Change a namespace's settings on all members. Settings that are not specified are left unchanged.",
    )
    .argument("<name>")
    .addOption(
      new Option(
        "--policy <policy>",
        "change the policy of a 'siblings' or 'lww' namespace that is stored in one region; requires --yes",
      )
        .choices(["merge", "strong"])
        .conflicts(["multiKey", "database"]),
    )
    .addHelpText("after", POLICIES_HELP)
    .action(async (name: string, options: SetOptions) => {
      const { policy } = options;
      const words = policy === undefined ? settingWords(options) : ["POLICY", policy];
      if (words.length === 0) throw usage("specify --policy, --multi-key or --database; nothing was changed");
      const { servers } = options;
      if (policy !== undefined) await confirm(options, () => policyPreview(servers, name, policy));
      const { value, json } = await askAdmin(servers, "SET-NAMESPACE", [name, ...words]);
      if (options.json === true) return printJson(terminal, json);
      const database = databaseOf(value);
      const changes = [
        ...(policy === undefined ? [] : [`has the policy ${policy}`]),
        ...(options.multiKey === undefined ? [] : [multiKeyText(value)]),
        ...(options.database === undefined
          ? []
          : [database === null ? "has no database number" : `is database ${database}`]),
      ];
      terminal.out(`namespace ${name} ${changes.join(", and ")}\n${policy === "merge" ? MERGE_NOTE : ""}`);
    });
}

function multiKeyText({ multiKey, policy }: NamespaceRow): string {
  if (multiKey === "batch") return "runs multi-key transactions as batches";
  if (policy === "strong") return "rejects multi-key transactions";
  return "accepts multi-key transactions only if they get, set, delete, or expire strings";
}

function databaseOf({ name, database }: NamespaceRow): number | null {
  return database ?? (name === "default" ? 0 : null);
}

/** Returns null if the member would refuse the change, or if it would have no effect. */
async function policyPreview(
  servers: readonly string[],
  name: string,
  policy: string,
): Promise<Preview | null> {
  const found = (await askAdmin(servers, "NAMESPACES")).value.find((each) => each.name === name);
  if (found === undefined || !POLICIES[found.policy].hasPlainWrites) return null;
  const onlyUnderStrong = [
    ...(found.multiKey === "batch" ? [] : ["MULTI on several keys, unless you set --multi-key batch"]),
    "FLUSHDB, unless allowFlush is set",
  ];
  const failing = [
    policy === "strong"
      ? "writes with an outdated context, which fail with CONFLICT instead of creating a sibling"
      : "writes of a collection with a context, because only strings can be siblings",
    "SET and DEL while most of the key's replicas are down, even with W one",
    ...(policy === "strong" ? onlyUnderStrong : []),
  ];
  const effects = [
    `Namespace ${name} would have the policy ${policy} from now on. Every key would keep its value and its TTL.`,
    "These commands would stop working:",
    ...failing.map((text) => `  ${text}`),
    ...(policy === "merge" ? [MERGE_NOTE.trim()] : []),
  ];
  return { effects, backup: "A backup could not undo this, except by a restore into another namespace." };
}

function addChanges(namespace: Command, terminal: Terminal): void {
  withCommonOptions(namespace.command("deciders"))
    .summary("override the regions that decide conditional writes")
    .description(
      "Set which regions must approve a namespace's conditional writes, such as INCR and SET NX. If you list several regions, each write needs a majority of them. The command waits until the new regions have taken over. A namespace that several regions store keeps serving in the meantime. Namespaces with the 'merge' policy do not use this setting.",
    )
    .argument("<name>")
    .argument("<regions>", "one region, three or more (such as eu,us,asia), or 'auto'")
    .addHelpText("after", DECIDES_HELP)
    .action(async (name: string, regions: string, options: CommonOptions) => {
      const { servers } = options;
      const { server, value: begun } = await askAdmin(servers, "DECIDE-NAMESPACE", [name, regions]);
      const { namespaces } = await takenOver(terminal, [server, ...servers], (each) => each === name);
      const value = namespaces.find((each) => each.name === name);
      if (value?.decides.join() !== begun.decides.join())
        throw refusal(
          "SUPERSEDED",
          `the deciding regions of ${name} were changed concurrently by another command`,
          "check the current setting with: kvorum namespace list",
        );
      if (options.json === true) return printJson(terminal, value);
      terminal.out(
        `${seatsText(value.decides) || "the only region"} decides conditional writes for namespace ${name}\n`,
      );
      if (value.isAutomatic) terminal.out("kvorum updates this when regions are added or removed\n");
    });
  withConfirmation(withCommonOptions(namespace.command("regions")))
    .summary("set the regions that store a namespace")
    .description(
      "Set the complete list of regions that store a namespace. An added region starts serving the namespace after receiving all the data. A removed region deletes its copy after handing the data over to another region. Requires --yes if that ends a feed, or the namespace's only backup.",
    )
    .argument("<name>")
    .argument("<regions>", "comma-separated list, such as eu,us, or 'all' for all current and future regions")
    .action(async (name: string, regions: string, options: CommonOptions & ConfirmationOptions) => {
      if (regions.toLowerCase() !== "all")
        await confirm(options, async () => {
          const found = await namespaceNamed(options.servers, name);
          return withoutLostKeys(await endedReaders(options.servers, regions.split(","), found));
        });
      const value = await place(terminal, options.servers, name, regions);
      if (options.json === true) return printJson(terminal, value);
      const where =
        value.regions === null ? "all current and future regions" : `${value.regions.join(" and ")} only`;
      terminal.out(`${name} is in ${where}\n`);
      if (value.change !== null) terminal.out(`${regionChangeText(name, value.change)}\n`);
    });
}

/** Display text for each state of a region that is gaining or losing a namespace. */
const CHANGE_LABELS: Readonly<Record<string, string>> = {
  syncing: "receiving",
  leaving: "handing over",
  deleting: "deleting",
};

function listText(namespaces: readonly (NamespaceRow & Pick<Survival, "survives">)[]): string {
  const hasSettings = namespaces.some(({ multiKey, database }) => multiKey === "batch" || database !== null);
  return tableOf(namespaces, {
    id: ({ id }) => id,
    namespace: ({ name }) => name,
    policy: ({ policy }) => policy,
    replicas: ({ n }) => n,
    "multi-key": hasSettings && (({ multiKey }) => multiKey),
    database: hasSettings && ((each) => databaseOf(each) ?? ""),
    regions: namespaces.some(({ regions }) => regions !== null) && regionsText,
    deciders: namespaces.some(({ decides }) => decides.length > 0) && decidersText,
    survives: ({ survives }) => SURVIVES_TEXTS[survives],
  });
}

function regionsText({ regions, change }: NamespaceRow): string {
  if (regions?.length === 0) return "none: lost";
  const names = [...(regions ?? ["all"]), ...(change?.state === "deleting" ? [change.region] : [])];
  return names
    .map((each) => (each === change?.region ? `${each} (${CHANGE_LABELS[change.state]})` : each))
    .join(", ");
}

function decidersText(namespace: NamespaceRow): string {
  const { policy, regions, decides, before, isAutomatic } = namespace;
  if (regions?.length === 0) return "";
  if (POLICIES[policy].decidedBy === "each") return "every region";
  const pinned = decidesByMajority(namespace) && !isAutomatic ? " (pinned)" : "";
  return `${seatsText(decides)}${pinned}${before.length === 0 ? "" : ` (taking over from ${seatsText(before)})`}`;
}

type NamespaceRow = AdminAnswers["DECIDE-NAMESPACE"];

async function namespaceNamed(servers: readonly string[], name: string): Promise<NamespaceRow> {
  const { value: namespaces } = await askAdmin(servers, "NAMESPACES");
  const value = namespaces.find((each) => each.name === name);
  if (value !== undefined) return value;
  throw usage(`there is no namespace ${name}`, "list the namespaces with: kvorum namespace list");
}

/** Changes the regions of a namespace, and waits for the result. With `all`, each request adds one region. */
async function place(
  terminal: Terminal,
  servers: readonly string[],
  name: string,
  regions: string,
): Promise<NamespaceRow> {
  for (;;) {
    const { server } = await askAdmin(servers, "PLACE-NAMESPACE", [name, regions]);
    const value = await placed(terminal, [server, ...servers], name);
    if (regions.toLowerCase() !== "all" || value.regions === null || value.regions.join() === regions)
      return value;
  }
}

/**
 * Waits until every region of the namespace serves it, and prints a notice if it has to wait. Does not wait
 * for former regions to delete their copies.
 */
async function placed(terminal: Terminal, servers: readonly string[], name: string): Promise<NamespaceRow> {
  const notify = handoverNotices(terminal, servers);
  for (;;) {
    const value = await namespaceNamed(servers, name);
    if (value.change !== null && value.change.state !== "deleting")
      await notify(regionChangeText(value.name, value.change));
    else if (value.before.length > 0) await takenOver(terminal, servers, (each) => each === name);
    else return value;
    await sleep(POLL_INTERVAL_MS);
  }
}

function addDelete(namespace: Command, terminal: Terminal): void {
  withConfirmation(withCommonOptions(namespace.command("delete")))
    .summary("delete a namespace and all its data")
    .description(
      "Delete a namespace, its keys, and its feeds in all regions. Its name and database number can be reused immediately. Members free the disk space in the background.",
    )
    .argument("<name>")
    .action(async (name: string, options: CommonOptions & ConfirmationOptions) => {
      const { servers } = options;
      const { value: all, server } = await askAdmin(servers, "NAMESPACES");
      const found = all.find((each) => each.name === name);
      if (found === undefined)
        throw usage(
          `there is no namespace ${name}; nothing was changed`,
          "list the namespaces with: kvorum namespace list",
        );
      const problem = deletionProblem(all, found);
      if (problem !== null) throw usage(problem);
      await confirm(options, () => deletionPreview([server], found));
      const { json } = await askAdmin([server, ...servers], "DELETE-NAMESPACE", [name, String(found.id)]);
      if (options.json === true) return printJson(terminal, json);
      terminal.out(`namespace ${name} is deleted; members free its disk space in the background\n`);
    });
}

async function deletionPreview(
  servers: readonly string[],
  { name, database }: NamespaceRow,
): Promise<Preview> {
  const count = await keysOfNamespace(servers, name);
  const keys = count === null ? "all its keys" : `all its keys (about ${count.toLocaleString("en-US")})`;
  const effects = [
    `Namespace ${name} would be deleted in every region, with ${keys}, its conflict ledger entries, and its feeds.`,
    `Connections that use it${database === null ? "" : ` (database ${database})`} would get errors.`,
    `ACL rules that name ${name} would remain, and apply to a new namespace with that name.`,
  ];
  return { effects, backup: await backupOutlook(servers, name) };
}
