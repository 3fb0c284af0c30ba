/** `kvorum restore --at`: runs core's restore against a cluster, and then adds the archive's users. */
import {
  type ConflictPolicy,
  allowsPlainWrites,
  type FollowedNamespace,
  LATEST,
  Omissions,
  Restore,
  type RestoreTarget,
  type SlotRange,
  type TargetNamespace,
  readCatalog,
} from "@kvorum/core";
import { durationText } from "@kvorum/server/findings/units";
import { withSpill } from "../archive/host.ts";
import { type OpenArchive, mustBeReadable } from "../archive/open-archive.ts";
import { ALL_SLOTS, choiceOf } from "../archive/periods.ts";
import type { RegionLink } from "../client/region-link.ts";
import { awaited, bufferOf, plainBytes, promised } from "../client/tasks.ts";
import { exactText, shownBytes } from "../output/printable.ts";
import { EXIT, type ExitCode, Failure, usage } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import { keyCount } from "../output/key-count.ts";
import { readUsers, restoreUsers } from "./restore-users.ts";
import { conclude } from "./conclude.ts";
import { KeyWriter, valueOf } from "./key-writer.ts";
import { type Namespace, readNote, replaceNote } from "./target.ts";
import { withProgress } from "./with-progress.ts";

export interface RestoreOptions {
  readonly namespace?: string;
  readonly into?: string;
  readonly prefix?: string;
  readonly slots?: SlotRange;
  readonly incomplete?: boolean;
  readonly keepTargetSettings?: boolean;
  readonly json?: boolean;
}

interface Target {
  readonly source: FollowedNamespace;
  readonly name: string;
}

const NOTE_EVERY_MS = 1_000;

export async function restore(
  link: RegionLink,
  archive: OpenArchive,
  at: number | "latest",
  options: RestoreOptions,
  terminal: Terminal,
): Promise<ExitCode> {
  mustBeReadable(archive);
  const { into = null, prefix = "", slots = ALL_SLOTS } = options;
  const [instant, omissions] = [at === "latest" ? LATEST : at, new Omissions()];
  const catalog = await promised(readCatalog(archive));
  const choice = choiceOf(
    catalog,
    [instant],
    into === null ? options : { namespace: "default", ...options },
    omissions,
  );
  const { atMs, completeMs, namespaces } = choice;
  if (into === null && options.keepTargetSettings !== true) await mustMatchSettings(link, namespaces);
  const isFullRestore =
    options.namespace === undefined && into === null && prefix === "" && slots.first === 0;
  // The user list is read first, so that a forged list stops the restore before it writes anything.
  const userList = isFullRestore ? await readUsers(archive, catalog, instant, omissions) : null;
  const age = `${exactText(atMs)}, ${durationText(Math.max(0, link.nowMs() - atMs))} ago`;
  terminal.err(
    `restoring ${namespaces.map(({ name }) => name).join(", ")}${into === null ? "" : ` into ${into}`} as of ${age}\n`,
  );
  const writers = new Map<number, KeyWriter>();
  const written = (): number => [...writers.values()].reduce((sum, writer) => sum + writer.written, 0);
  const target = targetOf(link, writers, omissions);
  const { present, expired } = await withProgress(terminal, (show) =>
    withSpill(async (spill) => {
      const job = new Restore({
        archive,
        archiveId: archive.manifest.id,
        catalog,
        choice,
        instant,
        into,
        slots,
        target,
        spill,
        omissions,
        noteEveryMs: NOTE_EVERY_MS,
        prefix: plainBytes(Buffer.from(prefix)),
        keyText: (key) => shownBytes(key, 60),
        onProgress: (phase, share) =>
          show(share, phase === "writing" ? `${written()} keys` : "comparing with the earlier run"),
      });
      await promised(job.run()).catch((error: unknown) => advise(error, written()));
      return job.counts;
    }),
  );
  const users = userList === null ? [] : await restoreUsers(link, userList, omissions);
  const lines = [
    `restored ${keyCount(written())}${present === 0 ? "" : `, in addition to ${present} from an earlier run`}; skipped ${keyCount(expired)} that had expired`,
    ...(prefix !== "" && written() + present + expired === 0 && omissions.isEmpty
      ? [noMatchText(prefix)]
      : []),
    ...(users.length === 0 ? [] : [`restored the users ${users.join(", ")}`]),
    ...(0 < completeMs && completeMs < atMs
      ? [`the archive contains every write up to ${exactText(completeMs)}`]
      : []),
  ];
  const json = { atMs, completeMs, written: written(), present, expired, users };
  return conclude(terminal, options, { text: `${lines.join("\n")}\n`, json }, omissions);
}

export function noMatchText(prefix: string): string {
  return `no key matched --prefix '${prefix}'; the prefix is literal text, not a pattern`;
}

/**
 * Throws if an existing namespace would silently lose its archived policy or region restriction. This mostly affects `default`,
 * which every new cluster already has.
 */
async function mustMatchSettings(link: RegionLink, sources: readonly FollowedNamespace[]): Promise<void> {
  for (const { name, policy, regions } of await link.admin("NAMESPACES")) {
    const source = sources.find((namespace) => namespace.name === name);
    if (source === undefined) continue;
    if (source.policy !== policy)
      throw mismatch(
        `namespace ${name} has the '${source.policy}' policy in the archive but the '${policy}' policy in this cluster`,
        policyAdvice(source, policy as ConflictPolicy),
      );
    if (source.isBound && regions === null && (await link.admin("REGIONS")).length > 1)
      throw mismatch(
        `namespace ${name} was restricted to some regions, but this cluster would store it in every region`,
        `choose the regions with: kvorum namespace regions ${name} NAMES`,
      );
  }
}

function policyAdvice({ name, policy }: FollowedNamespace, current: ConflictPolicy): string {
  return allowsPlainWrites(current) && !allowsPlainWrites(policy)
    ? `change the policy with: kvorum namespace set ${name} --policy ${policy}`
    : `restore into a new namespace with --namespace ${name} --into OTHER`;
}

function mismatch(text: string, fix: string): Failure {
  return new Failure(
    EXIT.refused,
    "SETTINGS",
    `${text}; nothing was written`,
    `${fix}; or accept the difference with --keep-target-settings`,
  );
}

function advise(error: unknown, written: number): never {
  if (!(error instanceof Failure)) throw error;
  const { exitCode, code, message, next } = error;
  if (code === "NOTEMPTY") {
    const advice =
      "restore into another namespace with --namespace NAME --into OTHER, or revert changes in place with --undo";
    throw new Failure(EXIT.refused, code, message, advice);
  }
  if (written === 0) throw error;
  const advice = `${next || "fix the error"}; then run the same command to continue. The target is only partly restored`;
  throw new Failure(exitCode, code, message, advice);
}

function targetOf(link: RegionLink, writers: Map<number, KeyWriter>, omissions: Omissions): RestoreTarget {
  const names = new Map<number, string>();
  const known = ({ id, name, policy }: Namespace): TargetNamespace => {
    names.set(id, name);
    return { id, name, policy: policy as TargetNamespace["policy"] };
  };
  const prepare = async (target: Target): Promise<TargetNamespace> => {
    const namespace = known(await namespaceFor(link, target));
    await restoreSettings(link, target, omissions);
    writers.set(namespace.id, new KeyWriter(link, namespace, omissions));
    return namespace;
  };
  const flush = async (): Promise<number> => {
    for (const writer of writers.values()) await writer.flush();
    return [...writers.values()].reduce((sum, { refused }) => sum + refused, 0);
  };
  return {
    nowMs: () => link.nowMs(),
    namespaces: () => awaited(link.admin("NAMESPACES").then((all) => all.map(known))),
    prepare: (source, name) => awaited(prepare({ source, name })),
    export: (request) => awaited(link.withRetries(() => link.export(request, names.get(request.namespace)))),
    write({ id }, keys) {
      const states = keys.map(({ key, values }) => ({ key: bufferOf(key), values: values.map(valueOf) }));
      return awaited((writers.get(id) as KeyWriter).add(states, true));
    },
    flush: () => awaited(flush()),
    note: (name) => awaited(readNote(link, name)),
    replaceNote: (name, before, after) => awaited(replaceNote(link, name, before, after)),
  };
}

/** Creates the target namespace like its source, if it does not exist. */
async function namespaceFor(link: RegionLink, { source, name }: Target): Promise<Namespace> {
  const existing = await link.admin("NAMESPACES");
  const found = existing.find((namespace) => namespace.name === name);
  if (found !== undefined) return found;
  if (source.isBound && (await link.admin("REGIONS")).length > 1)
    throw usage(
      `cannot create the target namespace automatically, because ${source.name} was restricted to some regions; nothing was written`,
      `choose the regions with: kvorum namespace create ${name} --policy ${source.policy} --regions NAMES`,
    );
  // A cluster has only the numbers of replicas that it was formed with.
  const n = existing.some((namespace) => namespace.n === source.n) ? ["N", String(source.n)] : [];
  return link.withRetries(() => link.admin("CREATE-NAMESPACE", name, "POLICY", source.policy, ...n));
}

/**
 * Gives the target the settings of its source, unless it has some of its own. That includes `default`, which a new cluster has
 * already. A copy under another name does not get the database number: clients that select it mean the original.
 */
async function restoreSettings(
  link: RegionLink,
  { source, name }: Target,
  omissions: Omissions,
): Promise<void> {
  const { allowsBatches } = source;
  const database = name === source.name ? source.database : 0;
  if (!allowsBatches && database === 0) return;
  const existing = await link.admin("NAMESPACES");
  const target = existing.find((namespace) => namespace.name === name);
  if (target?.multiKey !== "refuse" || (target.database ?? database) !== database) return;
  // A client that has connected before the restore may have created a namespace with this number, by SELECT.
  const holder = existing.find((namespace) => namespace !== target && namespace.database === database);
  if (holder !== undefined)
    omissions.addWarning(
      `clients that use database ${database} will not see the restored keys, because that number now belongs to namespace ${holder.name} instead of ${name}. Reassign the number, then reconnect the clients: kvorum namespace set ${holder.name} --database none && kvorum namespace set ${name} --database ${database}`,
    );
  const number = database === 0 || holder !== undefined ? "none" : String(database);
  const multiKey = allowsBatches ? "batch" : "refuse";
  await link.withRetries(() => link.admin("SET-NAMESPACE", name, "MULTI-KEY", multiKey, "DATABASE", number));
}
