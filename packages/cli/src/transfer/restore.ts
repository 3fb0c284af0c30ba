/** `kvorum restore --at`: runs core's restore against a cluster, and then adds the archive's users. */
import { setTimeout as sleep } from "node:timers/promises";
import {
  type FoundKey,
  LATEST,
  type LeadDeps,
  Machines,
  type NamespaceChange,
  Omissions,
  Rebuild,
  type RebuildDeps,
  Restore,
  type RestoreCounts,
  type RestorePlan,
  type RestoreTarget,
  type RestoreWorker,
  type TargetAdmin,
  type WriteOrder,
  leadRestore,
  received,
  shardsIn,
  slotsOfWorker,
  targetNamespaces,
} from "@kvorum/backup";
import { ALL_SLOTS, type Share, type SlotRange, type Task, WHOLE, workersText } from "@kvorum/core";
import { durationText } from "@kvorum/server/findings/units";
import { hostOf, withSpill } from "../archive/host.ts";
import { listingStep, readCatalogWith } from "../archive/team-catalog.ts";
import {
  type OnProgress,
  type Team,
  type WorkerOptions,
  localWorkers,
  withWorkers,
} from "../archive/worker-processes.ts";
import { type OpenArchive, mustBeReadable } from "../archive/open-archive.ts";
import { choiceOf } from "../archive/periods.ts";
import type { RegionLink } from "../client/region-link.ts";
import { awaited, bufferOf, plainBytes, promised } from "../client/tasks.ts";
import { exactText, shownBytes, shownText } from "../output/printable.ts";
import { EXIT, type ExitCode, Failure, usage, refusal } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import { keyCount } from "../output/key-count.ts";
import { readUsers, restoreUsers } from "./restore-users.ts";
import { conclude, partialFailure } from "./conclude.ts";
import { KeyWriter, valueOf } from "./key-writer.ts";
import { mustFit } from "./space-gate.ts";
import { readNote, replaceNote } from "./target.ts";
import { withProgress } from "./with-progress.ts";

export interface RestoreOptions extends WorkerOptions {
  readonly namespace?: string;
  readonly into?: string;
  readonly prefix?: string;
  readonly slots?: SlotRange;
  readonly incomplete?: boolean;
  readonly keepTargetSettings?: boolean;
  readonly json?: boolean;
}

const POLL_EVERY_MS = 200;
/** A change of an empty namespace that takes longer than this is reported. */
const NOTICE_MS = 10_000;
const NOTE_EVERY_MS = 1_000;
const WORKER_ADVICE =
  "run the same command again, on every machine if there are several. Some keys may already have been written";

/** The workers of this machine. Throws a `Failure` if there are more than the slots can be divided among. */
export function restoreWorkers({ shards }: OpenArchive, options: RestoreOptions): Share[] {
  const { workers = options.machine?.count ?? 1, slots = ALL_SLOTS } = options;
  const workersMax = shardsIn(slots, shards).length;
  if (workers > workersMax)
    throw usage(
      `these slots cannot be divided among ${workers} workers`,
      `use --workers ${workersMax} or fewer`,
    );
  return localWorkers(options);
}

export async function restore(
  link: RegionLink,
  archive: OpenArchive,
  at: number | "latest",
  options: RestoreOptions,
  terminal: Terminal,
): Promise<ExitCode> {
  mustBeReadable(archive);
  const instant = at === "latest" ? LATEST : at;
  const stepsOf = (worker: Share, onProgress: OnProgress) => restoreSteps(link, archive, worker, onProgress);
  return withWorkers(restoreWorkers(archive, options), stepsOf, terminal, async (team) => {
    const { machine = WHOLE, namespace, into, prefix, slots, incomplete, keepTargetSettings } = options;
    const machines = new Machines({
      machine,
      workers: team.workers[0]?.count ?? 1,
      command: JSON.stringify([
        archive.manifest.id,
        instant,
        namespace,
        into,
        prefix,
        slots,
        incomplete,
        keepTargetSettings,
      ]),
      target: notesOf(link),
      host: hostOf({ event: () => undefined }),
      onWaiting: (names) =>
        terminal.err(
          `waiting for ${names}; if it has stopped, this restore fails after five minutes; start the command with the same options on every machine, also where an earlier attempt is still running\n`,
        ),
    });
    void promised(machines.keepAnnouncing());
    return lead({ link, archive, team, machines }, instant, options, terminal).finally(() => machines.end());
  });
}

type RestoreSteps = ReturnType<typeof restoreSteps>;

function restoreSteps(link: RegionLink, archive: OpenArchive, worker: Share, onProgress: OnProgress) {
  const run = async <Result>(plan: RestorePlan, step: (job: Restore) => Task<Result>) => {
    const omissions = new Omissions();
    const writers = new Map<number, KeyWriter>();
    const result = await withSpill((spill) => {
      const job: Restore = new Restore({
        ...plan,
        catalog: received(plan.catalog),
        slots: slotsOfWorker(worker, plan.slots, archive.shards),
        archive,
        target: targetOf(link, writers, omissions),
        spill,
        omissions,
        noteEveryMs: NOTE_EVERY_MS,
        keyText: (key) => shownBytes(key, 60),
        onProgress: (share) => onProgress(share, job.counts.written),
      });
      return promised(step(job));
    }).catch((error: unknown) => {
      throw worker.count === 1 && [...writers.values()].some(({ hasSent }) => hasSent)
        ? partialFailure(error)
        : error;
    });
    return { result, omissions: { keys: omissions.keys, warnings: omissions.warnings } };
  };
  return {
    ...listingStep(archive),
    check: ({ plan, first }: { plan: RestorePlan; first: FoundKey | null }) =>
      run(plan, (job) => job.check(first)),
    write: ({ plan, order }: { plan: RestorePlan; order: WriteOrder }) =>
      run(plan, (job) => job.write(order)),
  };
}

interface Participants {
  readonly link: RegionLink;
  readonly archive: OpenArchive;
  readonly team: Team<RestoreSteps>;
  readonly machines: Machines;
}

async function lead(
  participants: Participants,
  instant: number,
  options: RestoreOptions,
  terminal: Terminal,
): Promise<ExitCode> {
  const { link, archive, team, machines } = participants;
  const { into = null, prefix = "", slots = ALL_SLOTS } = options;
  const omissions = new Omissions();
  const catalog = await readCatalogWith(team.workers, archive);
  const choice = choiceOf(
    catalog,
    [instant],
    into === null ? options : { namespace: "default", ...options },
    omissions,
  );
  const { atMs, completeMs, namespaces } = choice;
  const isFullRestore =
    options.namespace === undefined && into === null && prefix === "" && slots.first === 0;
  const rebuild = rebuildOf(link, { sources: namespaces, omissions }, options, terminal);
  await promised(rebuild.check(into));
  // The user list is read first, so that a forged list stops the restore before it writes anything.
  const userList = isFullRestore ? await readUsers(archive, catalog, instant, omissions) : null;
  const age = `${exactText(atMs)}, ${durationText(Math.max(0, link.nowMs() - atMs))} ago`;
  terminal.err(
    `restoring ${namespaces.map(({ name }) => name).join(", ")}${into === null ? "" : ` into ${into}`} as of ${age}\n`,
  );
  const plan = {
    archiveId: archive.manifest.id,
    catalog,
    choice,
    instant,
    into,
    slots,
    prefix: plainBytes(Buffer.from(prefix)),
  };
  let users: string[] = [];
  const { written, present, expired } = await runWorkers(participants, terminal, {
    ...plan,
    omissions,
    machines,
    target: {
      ...targetOf(link, new Map(), omissions),
      prepare: (source, name) => rebuild.prepare(source, name),
      ...(isFullRestore && slots.last === ALL_SLOTS.last
        ? { mustFit: (bytes: number) => awaited(mustFit(link, bytes)) }
        : {}),
    },
    *restoreUsers() {
      if (userList !== null) users = yield* awaited(restoreUsers(link, userList, omissions));
    },
  });
  const lines = [
    `restored ${keyCount(written)}${options.machine === undefined ? "" : ` with ${workersText(team.workers)}`}${present === 0 ? "" : `, in addition to ${present} from an earlier run`}; skipped ${keyCount(expired)} that had expired`,
    ...(prefix !== "" &&
    written + present + expired === 0 &&
    omissions.isEmpty &&
    options.machine === undefined
      ? [noMatchText(prefix)]
      : []),
    ...(users.length === 0 ? [] : [`restored the users ${users.join(", ")}`]),
    ...rebuild.notes,
    ...(0 < completeMs && completeMs < atMs
      ? [`the archive contains every write up to ${exactText(completeMs)}`]
      : []),
  ];
  const json = { atMs, completeMs, written, present, expired, users, notes: rebuild.notes };
  return conclude(terminal, options, { text: `${lines.join("\n")}\n`, json }, omissions);
}

function runWorkers(
  { team }: Participants,
  terminal: Terminal,
  deps: Omit<LeadDeps, "workers">,
): Promise<RestoreCounts> {
  const { archiveId, catalog, choice, instant, into, prefix, slots, omissions } = deps;
  const plan = { archiveId, catalog, choice, instant, into, prefix, slots };
  let isWriting = false;
  const workers = team.workers.map((worker): RestoreWorker => ({
    *check(first) {
      return (yield* awaited(worker.call("check", { plan, first }))).result;
    },
    *write(order) {
      isWriting = true;
      const { result, omissions: own } = yield* awaited(worker.call("write", { plan, order }));
      omissions.addAll(own);
      return result;
    },
  }));
  return withProgress(terminal, (show) => {
    team.onProgress = (share, count) =>
      show(share, isWriting ? `${count} keys` : "comparing with the earlier run");
    return promised(leadRestore({ ...deps, workers }));
  }).catch((error: unknown) => {
    throw advised(error, isWriting && team.workers[0]?.count !== 1);
  });
}

function rebuildOf(
  link: RegionLink,
  deps: Pick<RebuildDeps, "sources" | "omissions">,
  options: RestoreOptions,
  terminal: Terminal,
): Rebuild {
  const { region } = link.cluster;
  return new Rebuild({ ...deps, admin: adminOf(link, terminal), region, existing: treatmentOf(options) });
}

/** Only a full restore has checked that the namespaces are empty, and may change their settings. */
function treatmentOf({
  namespace,
  into,
  prefix = "",
  slots = ALL_SLOTS,
  keepTargetSettings,
}: RestoreOptions) {
  if (into !== undefined || keepTargetSettings === true) return "keep";
  const isEverything =
    namespace === undefined && prefix === "" && slots.first === 0 && slots.last === ALL_SLOTS.last;
  return isEverything ? "change" : "refuse";
}

export function noMatchText(prefix: string): string {
  return `no key matched --prefix '${shownText(prefix)}'; the prefix is literal text, not a pattern`;
}

/** `mayHaveWritten` is for several workers. A single one reports by itself whether it has written. */
function advised(error: unknown, mayHaveWritten: boolean): unknown {
  if (!(error instanceof Failure)) return error;
  const { code, message } = error;
  if (code === "NOTEMPTY") {
    const advice =
      "to resume an interrupted restore, use the same --at and --workers as before. Otherwise, restore into another namespace with --namespace NAME --into OTHER, or revert changes in place with --undo";
    return refusal(code, message, advice);
  }
  if (code === "WORKER") return new Failure(EXIT.incomplete, code, message, WORKER_ADVICE);
  return mayHaveWritten ? partialFailure(error) : error;
}

function notesOf(link: RegionLink): Pick<RestoreTarget, "note" | "replaceNote"> {
  return {
    note: (name) => awaited(readNote(link, name)),
    replaceNote: (name, before, after) => awaited(replaceNote(link, name, before, after)),
  };
}

function targetOf(link: RegionLink, writers: Map<number, KeyWriter>, omissions: Omissions): RestoreTarget {
  const flush = async (): Promise<number> => {
    for (const writer of writers.values()) await writer.flush();
    return [...writers.values()].reduce((sum, { refused }) => sum + refused, 0);
  };
  return {
    ...notesOf(link),
    nowMs: () => link.nowMs(),
    *namespaces() {
      return targetNamespaces(yield* awaited(link.withRetries(() => link.topology())), link.cluster.region);
    },
    *export(request, { name, region }) {
      const there = yield* awaited(link.inRegion(region));
      return yield* awaited(there.withRetries(() => there.export(request, name)));
    },
    *write(namespace, keys) {
      const writer =
        writers.get(namespace.id) ??
        new KeyWriter(yield* awaited(link.inRegion(namespace.region)), namespace, omissions);
      writers.set(namespace.id, writer);
      const states = keys.map(({ key, values }) => ({ key: bufferOf(key), values: values.map(valueOf) }));
      yield* awaited(writer.add(states, true));
    },
    flush: () => awaited(flush()),
  };
}

function adminOf(link: RegionLink, terminal: Terminal): TargetAdmin {
  let waitedMs = 0;
  const run = async (...words: AdminRequest): Promise<void> => {
    waitedMs = 0;
    await link.withRetries(() => link.admin(...words));
  };
  return {
    topology: () => awaited(link.withRetries(() => link.topology())),
    create: ({ name, policy, n, regions }) =>
      awaited(
        run(
          "CREATE-NAMESPACE",
          name,
          "POLICY",
          policy,
          "N",
          String(n),
          ...(regions === undefined ? [] : ["REGIONS", regions.join()]),
        ),
      ),
    change: (name, change) => awaited(run(...requestOf(name, change))),
    pause(name) {
      waitedMs += POLL_EVERY_MS;
      if (waitedMs === NOTICE_MS)
        terminal.err(
          `waiting for the regions of namespace ${name} to change, which needs all their members; see: kvorum status\n`,
        );
      return awaited(sleep(POLL_EVERY_MS));
    },
  };
}

type AdminRequest = Parameters<RegionLink["admin"]>;

function requestOf(name: string, change: NamespaceChange): AdminRequest {
  if (change.kind === "place") return ["PLACE-NAMESPACE", name, change.regions?.join() ?? "ALL"];
  if (change.kind === "decide") return ["DECIDE-NAMESPACE", name, change.regions?.join() ?? "AUTO"];
  if (change.kind === "policy") return ["SET-NAMESPACE", name, "POLICY", change.policy];
  const { multiKey, database = 0 } = change.settings;
  return [
    "SET-NAMESPACE",
    name,
    ...(multiKey === undefined ? [] : ["MULTI-KEY", multiKey]),
    "DATABASE",
    database === 0 ? "none" : String(database),
  ];
}
