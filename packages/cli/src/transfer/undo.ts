/**
 * `kvorum restore --undo FROM..TO`: reverts, in place, the keys that changed in a period and have not changed
 * since. The archive shows what has changed until the command began, and `undoer.ts` guards against what
 * changes while it runs.
 */
import { setTimeout as sleep } from "node:timers/promises";
import {
  type BackupCatalog,
  Omissions,
  type Period,
  type Replayed,
  catalogOf,
  contains,
  gapsOf,
  groupsOf,
  hasPrefix,
  received,
  replay,
  servingRegion,
  slotsOfWorker,
} from "@kvorum/backup";
import { ALL_SLOTS, type FollowedNamespace, type Share, holdsForMost, regionsWith } from "@kvorum/core";
import { withSpill } from "../archive/host.ts";
import { type OpenArchive, mustBeReadable, mustMatchCluster } from "../archive/open-archive.ts";
import { periodText, choiceOf } from "../archive/periods.ts";
import { listingStep, readCatalogWith } from "../archive/team-catalog.ts";
import { type OnProgress, withWorkers } from "../archive/worker-processes.ts";
import type { RegionLink } from "../client/region-link.ts";
import { awaited, promised } from "../client/tasks.ts";
import { keyCount } from "../output/key-count.ts";
import { exactText } from "../output/printable.ts";
import { type ConfirmationOptions, confirm } from "../client/confirmation.ts";
import { EXIT, type ExitCode, usage, refusal } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import { conclude, partialFailure } from "./conclude.ts";
import { type RestoreOptions, noMatchText, restoreWorkers } from "./restore.ts";
import { EXAMPLES_MAX, type LinkedNamespace, Undoer } from "./undoer.ts";
import { withProgress } from "./with-progress.ts";

/** A running backup catches up to the current time within this time. */
const WAIT_MS_MAX = 30_000;
/** How long an undo waits for other regions to confirm, before it proceeds with a warning. */
const CONFIRMING_MS_MAX = 12_000;

export async function undo(
  link: RegionLink,
  archive: OpenArchive,
  period: Period,
  options: RestoreOptions & ConfirmationOptions,
  terminal: Terminal,
): Promise<ExitCode> {
  mustBeReadable(archive);
  mustMatchCluster(archive, link.cluster);
  const nowMs = link.nowMs();
  if (period.toMs > nowMs)
    throw usage(
      `--undo ends at ${exactText(period.toMs)}, which is in the future: the cluster's clock reads ${exactText(nowMs)}`,
    );
  const stepsOf = (worker: Share, onProgress: OnProgress) => ({
    ...listingStep(archive),
    undo: (order: UndoOrder) => undoSlots(link, archive, order, { ...options, worker, onProgress }),
  });
  return withWorkers(restoreWorkers(archive, options), stepsOf, terminal, async (team) => {
    const instants = [period.fromMs, period.toMs, nowMs];
    const omissions = new Omissions();
    const listed = await readCatalogWith(team.workers, archive);
    const catalog = await caughtUp(
      archive,
      listed,
      { fromMs: period.fromMs, toMs: nowMs },
      options,
      terminal,
    );
    const { namespaces: chosen } = choiceOf(catalog, instants, options, omissions);
    const sources = await withLinks(link, chosen, omissions);
    await warnOfCuts(link, sources, omissions);
    const results = await withProgress(terminal, (show) => {
      team.onProgress = (share, count) => show(share, `${count} keys`);
      return Promise.all(team.workers.map((worker) => worker.call("undo", { catalog, chosen, instants })));
    }).catch((error: unknown) => {
      throw team.workers.length > 1 && options.yes === true ? partialFailure(error) : error;
    });
    const counts = { restored: 0, deleted: 0, already: 0, left: 0 };
    for (const result of results) {
      omissions.addAll(result);
      for (const name of ["restored", "deleted", "already", "left"] as const)
        counts[name] += result.counts[name];
    }
    // Keys are written by name, so the writes continue if a namespace is deleted and created again.
    await withLinks(link, sources, omissions);
    const examples = results.flatMap((result) => result.examples).slice(0, EXAMPLES_MAX);
    return concludeUndo(archive.manifest.cluster, { counts, examples }, period, omissions, options, terminal);
  });
}

interface UndoOrder {
  readonly catalog: BackupCatalog;
  readonly chosen: readonly FollowedNamespace[];
  /** The beginning and the end of the period, and the present. */
  readonly instants: readonly number[];
}

/** The part of an undo that one worker does. */
async function undoSlots(
  link: RegionLink,
  archive: OpenArchive,
  { catalog: sent, chosen, instants }: UndoOrder,
  options: RestoreOptions & ConfirmationOptions & { readonly worker: Share; readonly onProgress: OnProgress },
) {
  const { worker, onProgress } = options;
  const catalog = received(sent);
  const omissions = new Omissions();
  const sources = await withLinks(link, chosen, omissions);
  const undoer = new Undoer(sources, options.yes === true, omissions);
  const prefix = Buffer.from(options.prefix ?? "");
  const slots = slotsOfWorker(worker, options.slots ?? ALL_SLOTS, archive.shards);
  const period = { fromMs: instants[0] ?? 0, toMs: instants.at(-1) ?? 0 };
  const groups = groupsOf(
    catalog,
    sources.map(({ id }) => id),
    period,
  );
  for (const [at, namespaces] of groups.entries()) {
    const replayOptions = {
      namespaces,
      slots,
      instants,
      accepts: (key: Uint8Array) => hasPrefix(key, prefix),
    };
    const visit = async ({ keys, share }: Replayed): Promise<boolean> => {
      await undoer.take(keys);
      onProgress((at + share) / groups.length, undoer.counts.restored + undoer.counts.deleted);
      return true;
    };
    await withSpill((spill) =>
      promised(replay(archive, catalog, replayOptions, spill, (replayed) => awaited(visit(replayed)))),
    ).catch((error: unknown) => {
      throw undoer.hasSent && worker.count === 1 ? partialFailure(error) : error;
    });
  }
  return {
    counts: undoer.counts,
    examples: undoer.examples,
    keys: omissions.keys,
    warnings: omissions.warnings,
  };
}

/** Prints the result, which is a preview unless the undo was confirmed. */
async function concludeUndo(
  cluster: string,
  { counts, examples }: Pick<Undoer, "counts" | "examples">,
  period: Period,
  omissions: Omissions,
  options: RestoreOptions & ConfirmationOptions,
  terminal: Terminal,
): Promise<ExitCode> {
  const { prefix = "" } = options;
  const unlisted = counts.restored + counts.deleted - examples.length;
  const lines = [
    ...examples.toSorted(),
    ...(unlisted === 0 ? [] : [`and ${unlisted} more`]),
    `changes ${periodText(period)}:`,
    `  ${keyCount(counts.restored)} ${options.yes === true ? "" : "would be "}reverted`,
    `  ${keyCount(counts.deleted)} ${options.yes === true ? "" : "would be "}deleted (created in this period)`,
    ...(counts.already === 0 ? [] : [`  ${keyCount(counts.already)} already reverted`]),
    ...(prefix !== "" && Object.values(counts).every((count) => count === 0) && omissions.isEmpty
      ? [`  ${noMatchText(prefix)}`]
      : []),
  ];
  const json = { cluster, isWritten: options.yes === true, ...counts };
  const code = conclude(terminal, options, { text: `${lines.join("\n")}\n`, json }, omissions);
  // The JSON document above already says that nothing was written, and a second one would break its readers.
  if (options.json === true && options.yes !== true) return EXIT.refused;
  await confirm(options, () => ({
    effects: [
      `The current values of ${keyCount(counts.restored + counts.deleted)} would be replaced or deleted.`,
    ],
    backup: "The backup has these values, so another --undo could bring them back.",
  }));
  return code;
}

/** Leaves out, and reports, the namespaces that the cluster no longer has. */
async function withLinks(
  link: RegionLink,
  sources: readonly FollowedNamespace[],
  omissions: Omissions,
): Promise<LinkedNamespace[]> {
  const topology = await link.withRetries(() => link.topology());
  const linked: LinkedNamespace[] = [];
  for (const source of sources) {
    const info = topology.namespaces.find(({ id }) => id === source.id);
    if (info === undefined)
      omissions.addWarning(
        `namespace ${source.name} has been deleted, which an undo cannot revert; to bring its keys back, use kvorum restore --at`,
      );
    else
      linked.push({
        ...source,
        policy: info.policy,
        link: await link.inRegion(servingRegion(topology, info, link.cluster.region)),
      });
  }
  return linked;
}

/** A change that was made in a partitioned region cannot be undone here, and would arrive afterwards. */
async function warnOfCuts(
  link: RegionLink,
  sources: readonly FollowedNamespace[],
  omissions: Omissions,
): Promise<void> {
  const topology = await link.topology();
  const members = await link.admin("MEMBERS");
  const reached = new Set(members.filter(({ reachable }) => reachable).map(({ id }) => id));
  const chosen = topology.namespaces.filter((info) => sources.some(({ id }) => id === info.id));
  for (const region of chosen.flatMap((info) => regionsWith(topology, info)))
    if (region !== link.cluster.region && !holdsForMost(topology, region, (id) => reached.has(id)))
      omissions.addWarning(
        `region ${region} cannot be reached, so changes made in that region might not be undone; repeat the command when the region is reachable`,
      );
}

/** Waits until the backup has all changes up to the end of `period`, which is the present. */
async function caughtUp(
  archive: OpenArchive,
  listed: BackupCatalog,
  period: Period,
  options: RestoreOptions,
  terminal: Terminal,
): Promise<BackupCatalog> {
  let untilMs = performance.now() + WAIT_MS_MAX;
  for (let isFirst = true; ; isFirst = false) {
    const catalog = isFirst ? listed : await promised(catalogOf(archive, listed.streams));
    const { namespace = null, slots = ALL_SLOTS } = options;
    const gaps = gapsOf(catalog, { namespace, slots, snapshotsByMs: period.fromMs });
    const [end] = gaps
      .filter((gap) => gap.kind === "missing" && contains(gap, period.toMs))
      .sort((a, b) => a.fromMs - b.fromMs);
    const isBehind = end !== undefined && end.fromMs > period.fromMs;
    const isConfirming = gaps.some((gap) => gap.kind === "unconfirmed" && contains(gap, period.toMs));
    if (isConfirming) untilMs = Math.min(untilMs, performance.now() + CONFIRMING_MS_MAX);
    if ((isBehind || isConfirming) && performance.now() < untilMs) {
      if (isFirst) terminal.err(`waiting for the backup to catch up (at most ${WAIT_MS_MAX / 1000} s)\n`);
      await sleep(500);
      continue;
    }
    if (!isBehind || options.incomplete === true) return catalog;
    const regions = end.regions?.join(" or ") ?? "each region";
    throw refusal(
      "INCOMPLETE",
      `the archive is complete only until ${exactText(end.fromMs - 1)}, so later changes cannot be detected; nothing was written`,
      `make sure that 'kvorum backup run' is running for ${regions} and has caught up, then try again. If a region is down, add --incomplete to undo the changes that the archive does contain`,
    );
  }
}
