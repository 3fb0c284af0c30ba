/** `kvorum backup verify`, `log` and `history`. */
import {
  type BackupCatalog,
  LATEST,
  Omissions,
  type Period,
  type RestoreGap,
  catalogOf,
  changesBetween,
  checkObjects,
  choose,
  endMsOf,
  gapText,
  gapsOf,
  historyOf,
  lifetimeOf,
  liveValues,
  missingSnapshots,
  mustHaveNoForeignObjects,
  outside,
  readCatalog,
  received,
  retentionOf,
  streamName,
} from "@kvorum/backup";
import {
  ALL_SLOTS,
  type Share,
  TaskError,
  type Version,
  dotText,
  namespaceOfRecordKey,
  recordKey,
  slotOf,
} from "@kvorum/core";
import { durationText } from "@kvorum/server/findings/units";
import type { RegionLink } from "../client/region-link.ts";
import { bufferOf, promised } from "../client/tasks.ts";
import { exactText, instantText, jsonValue, shownValue } from "../output/printable.ts";
import { progressOf } from "../output/progress.ts";
import { table } from "../output/table.ts";
import { EXIT, type ExitCode } from "../shell/failure.ts";
import { type Terminal, printJson } from "../shell/terminal.ts";
import { type OpenArchive, mustBeReadable, mustMatchCluster } from "./open-archive.ts";
import { advised, chosenNamespaces, holdersOf, periodText } from "./periods.ts";
import { copyText, hasFollowedAnother, testRestoreOnce, restoreTestText } from "./run-backup.ts";
import { listingStep, readCatalogWith } from "./team-catalog.ts";
import { type OnProgress, type WorkerOptions, localWorkers, withWorkers } from "./worker-processes.ts";

interface InspectOptions {
  readonly json?: boolean;
  readonly namespace?: string;
}

/** Resolves to the catalog, the number of objects read here, and a message for each damaged one. */
function readAllObjects(archive: OpenArchive, options: InspectOptions & WorkerOptions, terminal: Terminal) {
  const section = archive.isReadable ? "body" : "header";
  const stepsOf = (_: Share, onProgress: OnProgress) => ({
    ...listingStep(archive),
    read: ({ catalog, worker }: { catalog: BackupCatalog; worker: Share }) =>
      promised(checkObjects(archive, received(catalog), section, onProgress, { ...options, worker })),
  });
  return withWorkers(localWorkers(options), stepsOf, terminal, async (team) => {
    const catalog = await readCatalogWith(team.workers, archive);
    const namespaces = chosenNamespaces(catalog, options.namespace);
    const progress = await progressOf(terminal, 100);
    team.onProgress = (share, objects) => progress.show(100 * share, `${objects} objects`);
    const reads = team.workers.map((each, at, { length: count }) =>
      each.call("read", { catalog, worker: { number: at + 1, count } }),
    );
    const results = await Promise.all(reads).finally(() => progress.end());
    const objects = results.reduce((sum, each) => sum + each.objects, 0);
    return { catalog, namespaces, objects, objectErrors: results.flatMap(({ errors }) => errors) };
  });
}

function absentOrForeign({ url }: OpenArchive, catalog: BackupCatalog, lacking: readonly string[]): string[] {
  return [
    ...[...catalog.missing, ...lacking].map((name) => `${url}/${name} is missing`),
    ...catalog.foreign.map((name) => `${url}/${name} is not a backup object`),
  ];
}

/** Reads every object, and lists the periods that can be restored. With `link`, also runs a restore test. */
export async function verifyArchive(
  archive: OpenArchive,
  link: RegionLink | null,
  options: InspectOptions & WorkerOptions,
  terminal: Terminal,
): Promise<ExitCode> {
  if (link !== null) mustBeReadable(archive);
  if (link !== null) mustMatchCluster(archive, link.cluster);
  const { catalog, namespaces, objects, objectErrors } = await readAllObjects(archive, options, terminal);
  const { machine } = options;
  const part = machine === undefined ? "" : ` (the share of machine ${machine.number} of ${machine.count})`;
  const scope = { namespace: options.namespace ?? null, slots: ALL_SLOTS };
  const allGaps = gapsOf(catalog, scope);
  const [periods, gaps] = [outside(allGaps), listedGaps(catalog, allGaps)];
  const warnings = latestWarnings(catalog, scope.namespace);
  // A stream may be taking its first snapshots, which is no error if the archive is complete without it.
  const lacking = warnings.length === 0 ? [] : missingSnapshots(catalog);
  const ofCopy = link === null ? [] : await copyErrors(link, archive, catalog);
  const damage = [...objectErrors, ...absentOrForeign(archive, catalog, lacking), ...ofCopy];
  const errors = [
    ...damage,
    ...(periods.length === 0 ? ["the archive contains no restorable period"] : []),
    ...warnings,
  ];
  const restoreTest =
    link === null || damage.length > 0
      ? null
      : await testRestoreOnce(link, archive, catalog.streams, ALL_SLOTS);
  if (restoreTest !== null && restoreTest.different.length > 0) errors.push(restoreTestText(restoreTest));
  const tested = restoreTest === null ? catalog : await promised(catalogOf(archive, catalog.streams));
  const streams = tested.streams.map((stream) => ({
    name: streamName(stream),
    hasAllSnapshots: missingSnapshots({ ...tested, streams: [stream] }).length === 0,
    restoreTestedMs: stream.restoreTestedMs,
  }));
  const names = namespaces.map(({ name }) => name);
  if (options.json === true)
    printJson(terminal, {
      id: archive.manifest.id,
      isAuthenticated: archive.warning === null,
      streams,
      namespaces: names,
      objects,
      keepMs: retentionOf(catalog).keepMs,
      periods,
      gaps,
      errors,
    });
  else {
    const lines = [
      `backup ${archive.manifest.id} of ${archive.manifest.cluster}: ${objects} objects read${part}; retention: ${durationText(retentionOf(catalog).keepMs)}; namespaces: ${names.join(", ")}`,
      ...errors.map((text) => `  error: ${text}`),
      ...periods.map(
        (period) =>
          `  complete ${periodText(period)}${objectErrors.length === 0 ? "" : ", once the errors above are fixed"}`,
      ),
      ...gaps.map((gap) => `  incomplete ${periodText(gap)}: ${gap.reason}`),
      ...streams.map(
        ({ name, hasAllSnapshots, restoreTestedMs: ms }) =>
          `  ${name}: ${hasAllSnapshots ? "" : "snapshot incomplete; "}last restore test: ${ms === 0 ? "never" : instantText(ms)}`,
      ),
      ...(restoreTest?.different.length === 0 ? [`  ${restoreTestText(restoreTest)}`] : []),
      ...(link !== null && restoreTest === null
        ? ["  the restore test was skipped because of the errors above"]
        : []),
    ];
    terminal.out(`${lines.join("\n")}\n`);
  }
  return errors.length === 0 ? EXIT.yes : EXIT.no;
}

/** A restore merges all forks of a log, so each of them counts. */
async function copyErrors(
  link: RegionLink,
  archive: OpenArchive,
  { streams }: BackupCatalog,
): Promise<string[]> {
  for (const { region, chains } of streams)
    for (const { header } of chains)
      if (await hasFollowedAnother(link, { ...header, isLocal: region === link.cluster.region }))
        return [`${copyText(archive)}; back up this cluster to a new archive`];
  return [];
}

/** The gaps since the first snapshot. Confirmations that are still outstanding at the end are no gap. */
function listedGaps(catalog: BackupCatalog, gaps: readonly RestoreGap[]): (Period & { reason: string })[] {
  const covered = outside(
    gaps.filter(({ kind, namespace }) => kind === "missing" && namespace === undefined),
  );
  const [firstMs = Infinity, lastMs = 0] = [covered[0]?.fromMs, covered.at(-1)?.toMs];
  const restorableMs = outside(gaps).at(-1)?.toMs ?? 0;
  const listed = gaps
    .filter(({ kind, fromMs }) => kind !== "unconfirmed" || fromMs < restorableMs)
    .map((gap) => ({
      fromMs: Math.max(gap.fromMs, firstMs),
      toMs: Math.min(gap.toMs, lastMs),
      reason: gapText(catalog, gap, exactText),
    }))
    .filter(({ fromMs, toMs }) => fromMs <= toMs);
  // A gap that affects several namespaces is listed once.
  return [...new Map(listed.map((gap) => [JSON.stringify(gap), gap])).values()].sort(
    (a, b) => a.fromMs - b.fromMs,
  );
}

/** The reasons for which `kvorum restore --at latest` would not exit with 0. */
function latestWarnings(catalog: BackupCatalog, namespace: string | null): string[] {
  const omissions = new Omissions();
  const request = {
    namespace,
    slots: ALL_SLOTS,
    instants: [LATEST],
    allowsIncomplete: true,
    timeText: exactText,
  };
  try {
    choose({ ...catalog, foreign: [] }, request, omissions);
  } catch (error) {
    if (!(error instanceof TaskError)) throw error;
    // A namespace that was deleted has no latest state, but its earlier periods can be verified.
    if (error.code !== "NAMESPACE") omissions.addWarning(error.message);
  }
  return omissions.warnings;
}

export async function readableCatalog(archive: OpenArchive): Promise<BackupCatalog> {
  mustBeReadable(archive);
  const catalog = await promised(readCatalog(archive));
  advised(() => mustHaveNoForeignObjects(catalog));
  return catalog;
}

const LOG_MS = 600_000;

/** Prints the writes and deletes of each second, by default in the archive's last ten minutes. */
export async function printLog(
  archive: OpenArchive,
  options: InspectOptions & { since?: number; until?: number },
  terminal: Terminal,
): Promise<void> {
  const catalog = await readableCatalog(archive);
  const policies = new Map(
    holdersOf(catalog, options.namespace).map(({ id, firstPolicy }) => [id, firstPolicy]),
  );
  const lastMs = Math.max(...catalog.streams.map(endMsOf));
  const { since, until: toMs = since === undefined ? lastMs : Math.min(lastMs, since + LOG_MS) } = options;
  const period: Period = { fromMs: since ?? toMs - LOG_MS, toMs };
  // The log of each region also has the writes of the others, so a sum would count them several times.
  const regions = [...new Set(catalog.streams.map(({ region }) => region))].sort();
  const counts = new Map<string, { atMs: number; region: string; puts: number; deletes: number }>();
  for (const region of regions) {
    const streams = catalog.streams.filter((stream) => stream.region === region);
    await promised(
      changesBetween(archive, { ...catalog, streams }, period, ({ storageKey, record, ms }) => {
        const policy = policies.get(namespaceOfRecordKey(storageKey));
        if (policy === undefined) return;
        const atMs = Math.floor(ms / 1_000) * 1_000;
        const count = counts.get(`${atMs} ${region}`) ?? { atMs, region, puts: 0, deletes: 0 };
        counts.set(`${atMs} ${region}`, count);
        count[liveValues(record, policy, ms).length > 0 ? "puts" : "deletes"]++;
      }),
    );
  }
  const seconds = [...counts.values()].sort((a, b) => a.atMs - b.atMs);
  if (options.json === true) return printJson(terminal, { ...period, seconds });
  const rows = seconds.map(({ atMs, region, puts, deletes }) => [
    instantText(atMs),
    region,
    String(puts),
    String(deletes),
  ]);
  terminal.out(
    rows.length === 0
      ? `the archive contains no changes ${periodText(period)}\n`
      : table(["time", "region", "puts", "deletes"], rows),
  );
}

export async function printHistory(
  archive: OpenArchive,
  key: Buffer,
  options: InspectOptions,
  terminal: Terminal,
): Promise<ExitCode> {
  const catalog = await readableCatalog(archive);
  const states: { atMs: number; versions: Version[] }[] = [];
  for (const { id, firstPolicy } of holdersOf(catalog, options.namespace ?? "default")) {
    for (const { ms, record } of await promised(historyOf(archive, catalog, recordKey(slotOf(key), id, key))))
      states.push({ atMs: ms, versions: liveValues(record, firstPolicy, ms).toReversed() });
    // The deletion of a namespace leaves no tombstones.
    const { toMs } = lifetimeOf(catalog, id);
    if (toMs < LATEST && states.at(-1)?.versions[0] !== undefined)
      states.push({ atMs: toMs + 1, versions: [] });
  }
  if (options.json === true)
    printJson(
      terminal,
      states.map(({ atMs, versions }) => ({
        atMs,
        versions: versions.map(({ value, type, dot, expiryMs }) => ({
          ...jsonValue(bufferOf(value), type),
          dot: dotText(dot),
          expiryMs,
        })),
      })),
    );
  else if (states.length === 0)
    terminal.out(`key not found in the archive (namespace ${options.namespace ?? "default"})\n`);
  else {
    const rows = states.flatMap(({ atMs, versions }) =>
      versions.length === 0
        ? [[exactText(atMs), "", "(deleted)"]]
        : versions.map(({ value, type = "string", expiryMs }, at) => [
            at === 0 ? exactText(atMs) : "  (sibling)",
            expiryMs === 0 ? "never" : instantText(expiryMs),
            shownValue(value, type, 60),
          ]),
    );
    terminal.out(table(["since", "expires", "value"], rows));
  }
  if (options.json !== true)
    terminal.out(`the archive ends at ${exactText(Math.max(0, ...catalog.streams.map(endMsOf)))}\n`);
  return states.length === 0 ? EXIT.no : EXIT.yes;
}
