/** `kvorum restore --at`: runs core's restore against a cluster, and then adds the archive's users. */
import { setTimeout as sleep } from "node:timers/promises";
import {
  type NamespaceChange,
  Rebuild,
  type RebuildDeps,
  type TargetAdmin,
  LATEST,
  Omissions,
  Restore,
  type RestoreTarget,
  type SlotRange,
  readCatalog,
} from "@kvorum/core";
import { durationText } from "@kvorum/server/findings/units";
import { withSpill } from "../archive/host.ts";
import { type OpenArchive, mustBeReadable } from "../archive/open-archive.ts";
import { ALL_SLOTS, choiceOf } from "../archive/periods.ts";
import type { RegionLink } from "../client/region-link.ts";
import { awaited, bufferOf, plainBytes, promised } from "../client/tasks.ts";
import { exactText, shownBytes } from "../output/printable.ts";
import { EXIT, type ExitCode, Failure } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import { keyCount } from "../output/key-count.ts";
import { readUsers, restoreUsers } from "./restore-users.ts";
import { conclude, partialFailure } from "./conclude.ts";
import { KeyWriter, valueOf } from "./key-writer.ts";
import { mustFit } from "./space-gate.ts";
import { readNote, replaceNote } from "./target.ts";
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

const POLL_EVERY_MS = 200;
/** A change of an empty namespace that takes longer than this is reported. */
const NOTICE_MS = 10_000;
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
  const instant = at === "latest" ? LATEST : at;
  const omissions = new Omissions();
  const catalog = await promised(readCatalog(archive));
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
  const writers = new Map<number, KeyWriter>();
  const written = (): number => [...writers.values()].reduce((sum, writer) => sum + writer.written, 0);
  const target = targetOf(link, rebuild, writers, omissions, isFullRestore && slots.last === ALL_SLOTS.last);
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
      await promised(job.run()).catch((error: unknown) => advise(error, [...writers.values()]));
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
    ...rebuild.notes,
    ...(0 < completeMs && completeMs < atMs
      ? [`the archive contains every write up to ${exactText(completeMs)}`]
      : []),
  ];
  const json = { atMs, completeMs, written: written(), present, expired, users, notes: rebuild.notes };
  return conclude(terminal, options, { text: `${lines.join("\n")}\n`, json }, omissions);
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

/** Only a restore of everything has checked that the namespaces are entirely empty, and may change their settings. */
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
  return `no key matched --prefix '${prefix}'; the prefix is literal text, not a pattern`;
}

function advise(error: unknown, writers: readonly KeyWriter[]): never {
  if (!(error instanceof Failure)) throw error;
  const { code, message } = error;
  if (code === "NOTEMPTY") {
    const advice =
      "restore into another namespace with --namespace NAME --into OTHER, or revert changes in place with --undo";
    throw new Failure(EXIT.refused, code, message, advice);
  }
  throw writers.some(({ hasSent }) => hasSent) ? partialFailure(error) : error;
}

function targetOf(
  link: RegionLink,
  rebuild: Rebuild,
  writers: Map<number, KeyWriter>,
  omissions: Omissions,
  isWholeArchive: boolean,
): RestoreTarget {
  const flush = async (): Promise<number> => {
    for (const writer of writers.values()) await writer.flush();
    return [...writers.values()].reduce((sum, { refused }) => sum + refused, 0);
  };
  return {
    nowMs: () => link.nowMs(),
    namespaces: () => rebuild.namespaces(),
    *prepare(source, name) {
      const namespace = yield* rebuild.prepare(source, name);
      writers.set(
        namespace.id,
        new KeyWriter(yield* awaited(link.inRegion(namespace.region)), namespace, omissions),
      );
      return namespace;
    },
    *export(request, { name, region }) {
      const there = yield* awaited(link.inRegion(region));
      return yield* awaited(there.withRetries(() => there.export(request, name)));
    },
    write({ id }, keys) {
      const states = keys.map(({ key, values }) => ({ key: bufferOf(key), values: values.map(valueOf) }));
      return awaited((writers.get(id) as KeyWriter).add(states, true));
    },
    flush: () => awaited(flush()),
    ...(isWholeArchive ? { mustFit: (bytes: number) => awaited(mustFit(link, bytes)) } : {}),
    note: (name) => awaited(readNote(link, name)),
    replaceNote: (name, before, after) => awaited(replaceNote(link, name, before, after)),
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
