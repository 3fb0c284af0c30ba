/** `kvorum restore --at`: fills empty namespaces with the keys of an instant, by ordinary writes. So the target may have any size. */
import { createHash, randomUUID } from "node:crypto";
import {
  type Bytes,
  type Catalogue,
  type FollowedNamespace,
  type Replayed,
  type SlotRange,
  type Version,
  groupsOf,
  keyOfRecordKey,
  liveValues,
  namespaceOfRecordKey,
  readCatalogue,
  replay,
} from "@kvorum/core";
import { withSpill } from "../archive/host.ts";
import { type OpenArchive, mustBeReadable } from "../archive/open-archive.ts";
import {
  ALL_SLOTS,
  chosenNamespaces,
  latestInstant,
  mustBeComplete,
  refuseForeign,
} from "../archive/periods.ts";
import type { RegionLink } from "../client/region-link.ts";
import { awaited, bufferOf, promised } from "../client/tasks.ts";
import { exactText } from "../output/printable.ts";
import { durationText } from "@kvorum/server/findings/units";
import { EXIT, type ExitCode, usage } from "../shell/failure.ts";
import { type Terminal, printJson } from "../shell/terminal.ts";
import { type KeyState, KeyWriter, type Value, refusalsOf } from "./key-writer.ts";
import { type Namespace, anyKeyIn, notEmpty, readNote, replaceNote } from "./target.ts";
import { withProgress } from "./with-progress.ts";

export interface RestoreOptions {
  readonly namespace?: string;
  readonly into?: string;
  readonly prefix?: string;
  readonly slots?: SlotRange;
  readonly incomplete?: boolean;
  readonly json?: boolean;
}

interface Target {
  readonly source: FollowedNamespace;
  readonly name: string;
}

/** A restore, as all processes that share it know it. `run` tells it from an earlier one whose keys have been deleted again. */
interface Job {
  readonly name: string;
  readonly atMs: number;
  readonly run: string;
}

const NOTE_EVERY_MS = 3_000;

export async function restore(
  link: RegionLink,
  archive: OpenArchive,
  at: number | "latest",
  options: RestoreOptions,
  terminal: Terminal,
): Promise<ExitCode> {
  mustBeReadable(archive);
  const catalogue = await promised(readCatalogue(archive));
  refuseForeign(catalogue);
  const sources = chosenNamespaces(
    catalogue,
    options.namespace ?? (options.into === undefined ? undefined : "default"),
  );
  const targets = sources.map((source) => ({ source, name: options.into ?? source.name }));
  const instantOf = (wanted: number | "latest"): number => {
    const lastMs = Math.max(...catalogue.lanes.map(({ chains }) => chains[0]?.head.coverage.looked.ms ?? 0));
    const atMs =
      wanted !== "latest" ? wanted : options.incomplete === true ? lastMs : latestInstant(catalogue, sources);
    if (options.incomplete !== true) mustBeComplete(catalogue, sources, { fromMs: atMs, toMs: atMs });
    return atMs;
  };
  const job = await claim(link, archive, targets, options.prefix ?? "", at, instantOf);
  const restorer = new Restorer(link, archive, catalogue, job, options);
  for (const target of targets) {
    restorer.add(target.source, await namespaceFor(link, target));
    await restoreSettings(link, target, terminal);
  }
  const age = `${exactText(job.atMs)}, ${durationText(Math.max(0, link.nowMs() - job.atMs))} ago`;
  terminal.err(
    `restoring ${targets.map(({ source, name }) => (name === source.name ? name : `${source.name} into ${name}`)).join(", ")} as of ${age}\n`,
  );
  await withProgress(terminal, (show) => restorer.run(show));
  const { writers, written, expired, isResumed } = restorer;
  const refusals = refusalsOf(writers);
  if (options.json === true)
    printJson(terminal, {
      atMs: job.atMs,
      written,
      expired,
      isResumed,
      refused: writers.reduce((sum, { refused }) => sum + refused, 0),
    });
  else
    terminal.out(
      `restored ${written} keys${isResumed ? ", besides those of an earlier run" : ""}; ${expired} more have expired since\n`,
    );
  terminal.err(refusals);
  return refusals === "" ? EXIT.yes : EXIT.refused;
}

/** Begins a restore if its targets are empty, or joins the same restore if it has begun. */
async function claim(
  link: RegionLink,
  archive: OpenArchive,
  targets: readonly Target[],
  prefix: string,
  at: number | "latest",
  instantOf: (wanted: number | "latest") => number,
): Promise<Job> {
  const what = JSON.stringify([
    archive.manifest.id,
    prefix,
    targets.map(({ source, name }) => [source.id, name]),
  ]);
  const name = `restore ${createHash("sha256").update(what).digest("hex").slice(0, 24)}`;
  for (;;) {
    const before = await readNote(link, name);
    const [begunMs = NaN, run = ""] = before === "" ? [] : before.split(" ");
    const existing = new Set((await link.admin("NAMESPACES")).map((namespace) => namespace.name));
    let found: { readonly namespace: string; readonly key: Buffer } | null = null;
    for (const { name: namespace } of targets) {
      const key: Buffer | null =
        found === null && existing.has(namespace) ? await anyKeyIn(link, namespace, prefix) : null;
      if (key !== null) found = { namespace, key };
    }
    // Another process may have begun meanwhile, and has then written its note before any key.
    if ((await readNote(link, name)) !== before) continue;
    const isSame = before !== "" && (at === "latest" || at === Number(begunMs));
    if (found !== null && isSame) return { name, atMs: instantOf(Number(begunMs)), run };
    // Processes that start together on an empty target must agree on what "latest" is.
    const isJustBegun = isSame && link.nowMs() - Number(run.split("-")[0]) < JOINING_MS;
    const atMs = instantOf(isJustBegun ? Number(begunMs) : at);
    if (found !== null)
      throw notEmpty(
        found.namespace,
        prefix,
        found.key,
        "restore beside it with --namespace NAME --into OTHER, or take changes back in place with --undo",
      );
    const job = { name, atMs, run: `${link.nowMs()}-${randomUUID()}` };
    const note = `${job.atMs} ${job.run}`;
    if ((await replaceNote(link, name, before, note)) === note) return job;
  }
}

/** Reading the log comes before the first key is written, and may take this long. */
const JOINING_MS = 3_600_000;

/** Creates the target namespace like its source, if it does not exist. */
async function namespaceFor(link: RegionLink, { source, name }: Target): Promise<Namespace> {
  const existing = await link.admin("NAMESPACES");
  const found = existing.find((namespace) => namespace.name === name);
  if (found !== undefined) return found;
  if (source.isBound && (await link.admin("REGIONS")).length > 1)
    throw usage(
      `namespace ${source.name} was restricted to some regions; nothing was written`,
      `choose them with: kvorum namespace create ${name} --policy ${source.policy} --regions NAMES`,
    );
  // A cluster has only the numbers of replicas that it was formed with.
  const n = existing.some((namespace) => namespace.n === source.n) ? ["N", String(source.n)] : [];
  return link.persist(() => link.admin("CREATE-NAMESPACE", name, "POLICY", source.policy, ...n));
}

/**
 * Gives the target the settings of its source, unless it has some of its own. That includes `default`, which a new cluster has
 * already. A copy under another name does not get the database number: clients that select it mean the original.
 */
async function restoreSettings(
  link: RegionLink,
  { source, name }: Target,
  terminal: Terminal,
): Promise<void> {
  const { allowsBatches } = source;
  const database = name === source.name ? source.database : 0;
  if (!allowsBatches && database === 0) return;
  const existing = await link.admin("NAMESPACES");
  const target = existing.find((namespace) => namespace.name === name);
  if (target?.severalKeys !== "refuse" || target.database !== null) return;
  const holder = existing.find((namespace) => namespace.database === database);
  if (holder !== undefined)
    terminal.err(
      `${name} was database ${database}, which is ${holder.name} here; give it a number with: kvorum namespace set ${name} --database NUMBER\n`,
    );
  const number = database === 0 || holder !== undefined ? "none" : String(database);
  const severalKeys = allowsBatches ? "batch" : "refuse";
  await link.persist(() =>
    link.admin("SET-NAMESPACE", name, "SEVERAL-KEYS", severalKeys, "DATABASE", number),
  );
}

export function valueOf({ type = "string", value, expiryMs }: Version): Value {
  return { type, value: bufferOf(value), expiryMs };
}

/** Selects the storage keys whose key begins with `prefix`. */
export function hasPrefix(prefix = ""): (storageKey: Bytes) => boolean {
  const bytes = Buffer.from(prefix);
  return bytes.length === 0
    ? () => true
    : (storageKey) => bytes.equals(keyOfRecordKey(storageKey).subarray(0, bytes.length));
}

class Restorer {
  readonly #link: RegionLink;
  readonly #archive: OpenArchive;
  readonly #catalogue: Catalogue;
  readonly #job: Job;
  readonly #options: RestoreOptions;
  readonly #targets = new Map<number, { readonly source: FollowedNamespace; readonly writer: KeyWriter }>();
  expired = 0;
  isResumed = false;

  constructor(
    link: RegionLink,
    archive: OpenArchive,
    catalogue: Catalogue,
    job: Job,
    options: RestoreOptions,
  ) {
    this.#link = link;
    this.#archive = archive;
    this.#catalogue = catalogue;
    this.#job = job;
    this.#options = options;
  }

  get writers(): KeyWriter[] {
    return [...this.#targets.values()].map(({ writer }) => writer);
  }

  get written(): number {
    return this.writers.reduce((sum, { written }) => sum + written, 0);
  }

  add(source: FollowedNamespace, target: Namespace): void {
    this.#targets.set(source.id, { source, writer: new KeyWriter(this.#link, target) });
  }

  async run(show: (share: number, text: string) => void): Promise<void> {
    const { atMs } = this.#job;
    const groups = groupsOf(this.#catalogue, [...this.#targets.keys()], { fromMs: atMs, toMs: atMs });
    for (const [at, namespaces] of groups.entries())
      await this.#runGroup(namespaces, (share) => show((at + share) / groups.length, `${this.written} keys`));
  }

  async #runGroup(namespaces: readonly number[], show: (share: number) => void): Promise<void> {
    const { slots: { first, last } = ALL_SLOTS, prefix } = this.#options;
    const name = `${this.#job.name} ${namespaces[0]} ${first}-${last}`;
    const run = `${this.#job.run}/${createHash("sha256").update(namespaces.join()).digest("hex").slice(0, 8)}`;
    let note = await readNote(this.#link, name);
    const from = note.startsWith(`${run} `) ? Number(note.slice(run.length + 1)) : first;
    this.isResumed ||= from > first;
    let notedMs = performance.now();
    const visit = async ({ keys, slotEnd }: Replayed): Promise<boolean> => {
      await this.#write(keys);
      show((slotEnd - first) / (last + 1 - first));
      if (slotEnd <= last && performance.now() - notedMs < NOTE_EVERY_MS) return true;
      for (const writer of this.writers) await writer.flush();
      // Keys that were refused are tried again by the next run, for example after a limit has been raised.
      if (this.writers.every(({ refused }) => refused === 0))
        note = await replaceNote(this.#link, name, note, `${run} ${slotEnd}`);
      notedMs = performance.now();
      return true;
    };
    const wish = {
      namespaces,
      slots: { first: from, last },
      instants: [this.#job.atMs],
      accepts: hasPrefix(prefix),
    };
    if (from <= last)
      await withSpill((spill) =>
        promised(replay(this.#archive, this.#catalogue, wish, spill, (replayed) => awaited(visit(replayed)))),
      );
  }

  async #write(keys: Replayed["keys"]): Promise<void> {
    const nowMs = this.#link.nowMs();
    const states = new Map<KeyWriter, KeyState[]>(this.writers.map((writer) => [writer, []]));
    for (const { key, records } of keys) {
      const target = this.#targets.get(namespaceOfRecordKey(key));
      if (target === undefined) continue;
      const then = liveValues(records[0] ?? null, target.source.policy, this.#job.atMs);
      const values = then.filter(({ expiryMs }) => expiryMs === 0 || expiryMs > nowMs).map(valueOf);
      if (values.length > 0) states.get(target.writer)?.push({ key: bufferOf(keyOfRecordKey(key)), values });
      else if (then.length > 0) this.expired++;
    }
    for (const [writer, own] of states) await writer.add(own, true);
  }
}
