/** `kvorum backup run`: backs up a region until it is stopped, and runs a daily restore test. */
import { randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import {
  ALL_SLOTS,
  BACKUP_PREFIX,
  type Share,
  type SlotRange,
  TaskError,
  WHOLE,
  attempt,
  bucketStart,
  keyOfRecordKey,
  workersText,
} from "@kvorum/core";
import {
  Backup,
  type BackupCatalog,
  type BackupDeps,
  type BackupHost,
  type Followed,
  type RestoreTestResult,
  type RetentionSetting,
  type StreamListing,
  changedRetention,
  lastFollowed,
  mustHaveFollowed,
  overlaps,
  readCatalog,
  retentionOf,
  runRestoreTest,
  shardsIn,
  slotsOfShard,
  slotsOfWorker,
  timeOfSnapshot,
} from "@kvorum/backup";
import { durationText } from "@kvorum/server/findings/units";
import { currentAccess } from "../client/access.ts";
import { askAdmin } from "../client/ask.ts";
import type { RegionLink } from "../client/region-link.ts";
import { awaited, promised } from "../client/tasks.ts";
import { exactText, shownBytes } from "../output/printable.ts";
import { type ConfirmationOptions, confirm } from "../client/confirmation.ts";
import { EXIT, Failure, errorMessageOf, refusal } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import { blobsAt } from "./blobs.ts";
import { hostOf, regionOf, withSpill } from "./host.ts";
import { readKeyFile } from "./keys.ts";
import { type OpenArchive, prepareArchive } from "./open-archive.ts";
import { periodText } from "./periods.ts";
import { type WorkerOptions, localWorkers, withWorkers } from "./worker-processes.ts";

export interface RunOptions extends ConfirmationOptions, WorkerOptions {
  readonly to: string;
  readonly keep?: number;
  readonly every: number;
  readonly identity?: string;
  readonly json?: boolean;
}

type Logger = BackupHost["events"]["event"];

const RESTART_MS = 5_000;
const RESTORE_TEST_EVERY_MS = 86_400_000;
const RESTORE_TEST_RETRY_MS = 600_000;
const NAMED_MAX = 5;

/**
 * If `servers` spans several regions, returns the members of the first one. Without this, a backup that
 * restarts during an outage would switch regions, and leave a stream in the archive that makes every later
 * restore incomplete.
 */
export async function serversInFirstRegion(servers: readonly string[]): Promise<readonly string[]> {
  if (servers.length === 1) return servers;
  const { value: members } = await askAdmin(servers, "MEMBERS");
  const regions = servers.flatMap((server) => members.find(({ resp }) => resp === server)?.region ?? []);
  if (new Set(regions).size < 2) return servers;
  return members
    .filter(({ region, state }) => region === regions[0] && state !== "lost")
    .map(({ resp }) => resp);
}

/** Ends only by rejecting. */
export async function runBackup(link: RegionLink, options: RunOptions, terminal: Terminal): Promise<void> {
  // The options are checked before they can become part of a new archive.
  localWorkers(options);
  const blobs = await blobsAt(options.to, terminal.env);
  const { cluster } = await link.topology();
  const keys = await readKeyFile(options.identity);
  const { clusterId, region } = link.cluster;
  const { credentials, tls } = currentAccess();
  const needsKey = credentials !== null || tls?.cert !== undefined;
  const archive = await prepareArchive(blobs, { cluster, clusterId }, keys, { ...options, needsKey });
  const { id, workers: count } = archive.manifest;
  const reader = BACKUP_PREFIX + id;
  const jobOf = (worker: Share) => ({
    backUp: (retention: RetentionSetting) =>
      runWorker(
        link,
        archive,
        { worker, reader, retention, everyMs: options.every },
        loggerOf(terminal, options, worker),
      ),
  });
  await withWorkers(localWorkers({ ...options, workers: count }), jobOf, terminal, async ({ workers }) => {
    const event = loggerOf(terminal, options, WHOLE);
    const slots = slotsOfWorker(workers[0] ?? WHOLE, ALL_SLOTS, archive.shards);
    const catalog = await promised(readCatalog(archive, (stream) => overlaps(stream.slots, slots)));
    const followed = await promised(lastFollowed(archive, { region, slots }, catalog));
    if (followed !== null && (await hasFollowedAnother(link, followed)))
      throw refusal(
        "FOREIGN",
        `${copyText(archive)}; nothing was written`,
        "back up this cluster to a new archive; see docs/runbooks/copied-data.md#backups-of-a-copy",
      );
    const retention = await chooseRetention(archive, catalog, options, link.nowMs());
    // Read a page and register first, so that a permission error ends the command without retries.
    await link.withRetries(() =>
      link.export({ from: bucketStart(slots.last, 0, 0), lastSlot: slots.last, namespace: 0 }),
    );
    await link.withRetries(() => link.admin("ADD-BACKUP", reader, region));
    const how = `${archive.isEncrypted ? ", encrypted" : ""}${count === 1 ? "" : `, with ${workersText(workers)}`}`;
    event(
      "info",
      "backup-started",
      `backup ${id} is archiving region ${region} of ${cluster} to ${archive.url}${how}, and keeps ${durationText(retention.keepMs)} of history`,
      {},
    );
    if (archive.warning !== null) event("warn", "backup-unauthenticated", archive.warning, {});
    if (workers.length === 1) return workers[0]?.call("backUp", retention);
    return Promise.race(workers.map((worker) => keepRunning(() => worker.call("backUp", retention), event)));
  });
}

/** False also if too few members answer. A backup then waits for them before it writes. */
export async function hasFollowedAnother(link: RegionLink, followed: Followed): Promise<boolean> {
  const outcome = await promised(attempt(mustHaveFollowed(regionOf(link), followed)));
  return outcome instanceof TaskError && outcome.code === "FOREIGN";
}

export function copyText({ url }: OpenArchive): string {
  return `${url} has the data of another cluster with the same identity: one of the two was started from copies of the other's data directories`;
}

/** Restarts a worker that has died or lost its connections. Any other failure ends the command. */
async function keepRunning(run: () => Promise<void>, event: Logger): Promise<void> {
  for (; ; await sleep(RESTART_MS)) {
    const error = await run().catch((cause: unknown) => cause);
    if (!(error instanceof Failure) || (error.code !== "WORKER" && error.exitCode !== EXIT.unreachable))
      throw error;
    event(
      "warn",
      "backup-worker-restarted",
      `${error.message}; restarting it in ${durationText(RESTART_MS)}`,
      {},
    );
  }
}

function loggerOf(terminal: Terminal, options: RunOptions, worker: Share): Logger {
  const [prefix, own] =
    worker.count === 1 ? ["", {}] : [`${workersText([worker])}: `, { worker: worker.number }];
  return (level, name, text, fields) => {
    const time = exactText(Date.now());
    const line =
      options.json === true
        ? `${JSON.stringify({ time, level, event: name, text, ...own, ...fields })}\n`
        : `${time} ${level} ${prefix}${text}\n`;
    terminal.out(line);
    // A backup must outlive its log, but its events must not be lost in silence.
    terminal.sync().catch((error: unknown) => terminal.err(`kvorum: ${errorMessageOf(error)}; ${line}`));
  };
}

async function runWorker(
  link: RegionLink,
  archive: OpenArchive,
  deps: Pick<BackupDeps, "worker" | "reader" | "retention" | "everyMs">,
  event: Logger,
): Promise<void> {
  const slots = slotsOfWorker(deps.worker, ALL_SLOTS, archive.shards);
  const ended = new AbortController();
  const host = hostOf({ event }, ended.signal);
  const backup = new Backup({
    ...deps,
    region: regionOf(link),
    archive,
    host,
    stream: { region: link.cluster.region, slots },
    onAudited: () => archive.repair(),
  });
  try {
    await Promise.race([
      promised(backup.run()),
      ...(archive.isReadable ? [testRestoreDaily(link, archive, backup, host, slots)] : []),
    ]);
  } finally {
    ended.abort();
  }
}

/** The archive's retention period, or the one that replaces it. */
async function chooseRetention(
  archive: OpenArchive,
  catalog: BackupCatalog,
  options: RunOptions,
  nowMs: number,
): Promise<RetentionSetting> {
  const current = retentionOf(catalog);
  const { keep: keepMs } = options;
  if (keepMs === undefined) return current;
  await confirm(options, () => {
    if (keepMs >= current.keepMs || catalog.streams.every(({ chains }) => chains.length === 0)) return null;
    const times = catalog.streams.flatMap((stream) =>
      stream.snapshots.map((each) => timeOfSnapshot(stream, each)),
    );
    const lost = { fromMs: Math.min(...times), toMs: nowMs - keepMs };
    return {
      effects: [
        `The retention period of ${archive.url} would be shortened from ${durationText(current.keepMs)} to ${durationText(keepMs)}, for all of its backup processes. To leave it as it is, omit --keep.`,
        lost.fromMs < lost.toMs
          ? `Up to ${durationText(lost.toMs - lost.fromMs)} of history would be deleted, ${periodText(lost)}.`
          : "None of its history is that old yet.",
      ],
      backup: "Only a copy of the archive could bring deleted history back.",
    };
  });
  return changedRetention(current, keepMs);
}

async function testRestoreDaily(
  link: RegionLink,
  archive: OpenArchive,
  backup: Backup,
  host: BackupHost,
  slots: SlotRange,
): Promise<void> {
  for (let notBeforeMs = 0; ; await promised(host.sleep(5_000))) {
    const nowMs = link.nowMs();
    if (
      backup.coveredMs === 0 ||
      nowMs - backup.coveredMs > 60_000 ||
      nowMs < Math.max(notBeforeMs, backup.restoreTestedMs + RESTORE_TEST_EVERY_MS)
    )
      continue;
    notBeforeMs = nowMs + RESTORE_TEST_RETRY_MS;
    try {
      const restoreTest = await testRestoreOnce(link, archive, [backup.listing], slots);
      const hasPassed = restoreTest.different.length === 0;
      if (hasPassed && restoreTest.compared === 0) continue;
      backup.hasFailedRestoreTest = !hasPassed;
      if (hasPassed) backup.restoreTestedMs = restoreTest.atMs;
      host.events.event(
        hasPassed ? "info" : "error",
        hasPassed ? "restore-test-passed" : "restore-test-mismatch",
        restoreTestText(restoreTest),
        {},
      );
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      backup.hasFailedRestoreTest ||= ["DAMAGED", "FOREIGN"].includes(error.code);
      host.events.event(
        "warn",
        "restore-test-failed",
        `the restore test failed and will be retried later: ${error.message}`,
        { code: error.code },
      );
    }
  }
}

/** Test-restores up to 16 MiB from a random eighth of the slots, or from all if those are empty. */
export async function testRestoreOnce(
  link: RegionLink,
  archive: OpenArchive,
  listings: readonly StreamListing[],
  slots: SlotRange,
): Promise<RestoreTestResult> {
  const shards = shardsIn(slots, archive.shards);
  const count = Math.ceil(shards.length / 8);
  const at = randomInt(shards.length - count + 1);
  const { first } = slotsOfShard(shards[at] ?? 0, archive.shards);
  const { last } = slotsOfShard(shards[at + count - 1] ?? 0, archive.shards);
  const region = {
    export: (request: Parameters<RegionLink["export"]>[0]) =>
      awaited(link.withRetries(() => link.export(request))),
  };
  const test = (sample: SlotRange): Promise<RestoreTestResult> =>
    withSpill((spill) =>
      promised(
        runRestoreTest(
          {
            region,
            regionName: link.cluster.region,
            listings,
            archive,
            host: hostOf({ event: () => undefined }),
            spill,
          },
          sample,
        ),
      ),
    );
  const result = await test({ first, last });
  return result.compared + result.different.length > 0 ? result : test(slots);
}

export function restoreTestText({ atMs, slots, compared, changed, different }: RestoreTestResult): string {
  if (compared + different.length === 0)
    return "the restore test does not count, because the cluster has no unchanged key to compare";
  const what = `test-restored slots ${slots.first} to ${slots.last} as of ${exactText(atMs)}`;
  if (different.length === 0)
    return `${what}: ${compared} keys match the cluster, and ${changed} were skipped because they were changing`;
  const names = different.slice(0, NAMED_MAX).map((key) => shownBytes(keyOfRecordKey(key), 60));
  return `${what}: ${different.length} keys DIFFER from the cluster, including ${names.join(", ")}; start a new archive, but do not delete the current archive`;
}
