/**
 * `kvorum import redis://…`: counts the unsupported keys, copies the others, and with `--follow` copies each
 * changed key again. The result relies on none of these steps: it comes from a final comparison of both
 * sides, which `--compare` runs alone (design/backup.md#imports).
 *
 * An import that has crashed resumes without asking. After a cutover, that would bring back the keys that
 * clients have deleted since. So the first Ctrl-C withdraws the right to resume, before any other step can
 * fail or be skipped. Only an import that ends by telling the user not to cut over restores it.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Omissions } from "@kvorum/backup";
import type { RegionLink } from "../client/region-link.ts";
import { StopSignal } from "../shell/stop-signal.ts";
import { keyCount } from "../output/key-count.ts";
import { shownBytes } from "../output/printable.ts";
import { type ConfirmationOptions, confirm } from "../client/confirmation.ts";
import { EXIT, type ExitCode, Failure, refusal } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import { ChangedKeys } from "./changed-keys.ts";
import { CLOCK_TOLERANCE_MS, Comparison, type ImportTarget } from "./comparison.ts";
import { conclude, omissionLines, partialFailure } from "./conclude.ts";
import {
  RedisNode,
  type RedisAddress,
  infoField,
  isUnstable,
  layoutOf,
  sizeOf,
  unstable,
} from "./redis-source.ts";
import { readKeys } from "./source-keys.ts";
import { type Lineage, SourceMasters } from "./source-masters.ts";
import {
  type ImportEffects,
  effectsText,
  importPreview,
  isEmpty,
  namespaceNamed,
  readNote,
  replaceNote,
} from "./target.ts";
import type { Mode } from "./verdict.ts";
import { withProgress } from "./with-progress.ts";
import { WrittenValues } from "./written-values.ts";

export interface ImportOptions extends ConfirmationOptions {
  readonly namespace?: string;
  readonly follow?: boolean;
  readonly compare?: boolean;
  readonly skipUnsupported?: boolean;
  readonly json?: boolean;
}

/** An import has caught up when fewer changed keys than this are waiting. */
const CAUGHT_UP_KEYS = 1_000;
const POLL_INTERVAL_MS = 20;
const PING_EVERY_MS = 1_000;
/** Retries of an unstable source, with doubling pauses. An import that follows never gives up. */
const RETRIES_MAX = 4;
const RETRY_PAUSE_MS = 1_000;
const RECOVERY_ADVICE =
  "The namespace keeps the keys that were copied so far, and may have their only copy: cut over to it, or save it with kvorum export.";
const LIMITED = { keyBytesMax: "key", maxValueBytes: "value", maxCollectionBytes: "collection" };

export async function importRedis(
  link: RegionLink,
  address: RedisAddress,
  options: ImportOptions,
  terminal: Terminal,
): Promise<ExitCode> {
  const namespace = await namespaceNamed(link, options.namespace);
  // A wrong address or a disconnected replica is reported at once. Later failures are retried.
  await withNodes(address, terminal, (nodes) => Promise.all(nodes.map((node) => node.replication())));
  const run = new RedisImport({ link, namespace, written: null, changes: null }, address, options, terminal);
  const last = await run.complete();
  // Only an import that follows can resume. Any other finds a namespace that is no longer empty.
  const again = `run the same command again${(options.follow ?? options.compare) === true ? "" : " with --yes"}`;
  await run.finish(!(last instanceof Failure) && last.counts.repaired === 0);
  if (last instanceof Failure) {
    const omissions = new Omissions();
    omissions.addWarning(
      `the namespace could not be compared with Redis: ${last.message}; when Redis is stable, ${again}`,
    );
    return conclude(
      terminal,
      options,
      { text: "", json: { written: run.writes, compared: null } },
      omissions,
    );
  }
  const { counts, omissions } = last;
  if (counts.repaired > 0)
    omissions.addWarning(
      `Redis is still receiving writes: ${keyCount(counts.repaired)} changed during the last comparison; stop all writes to Redis, then ${again}`,
    );
  const { effects } = run;
  const imported = options.compare === true ? "" : `imported ${keyCount(counts.equal + counts.repaired)}\n`;
  const text = `${imported}${effects === null ? "" : effectsText(effects)}${comparedText(last)}`;
  const { replaced = 0, deleted = 0 } = effects ?? {};
  return conclude(
    terminal,
    options,
    { text, json: { written: run.writes, replaced, deleted, compared: counts } },
    omissions,
  );
}

async function withNodes<Result>(
  address: RedisAddress,
  terminal: Terminal,
  use: (nodes: readonly RedisNode[]) => Promise<Result>,
): Promise<Result> {
  const nodes = await RedisNode.allAt(address, (text) => terminal.err(text));
  try {
    return await use(nodes);
  } finally {
    for (const node of nodes) node.close();
  }
}

function comparedText({
  counts: { sourceKeys, targetKeys, equal, repaired, different },
}: Comparison): string {
  return `compared the types, values, and expiration times of ${keyCount(sourceKeys)} in Redis and ${keyCount(targetKeys)} in kvorum: ${equal} equal, ${repaired} repaired, ${different} different\n`;
}

class RedisImport {
  writes = 0;
  /** The changes to keys that existed before the import. Null unless the user has confirmed them. */
  effects: ImportEffects | null = null;
  #target: ImportTarget;
  readonly #address: RedisAddress;
  readonly #options: ImportOptions;
  readonly #terminal: Terminal;
  readonly #masters = new SourceMasters();
  #stop: StopSignal | null = null;
  /** The source's first address. It identifies this import, both in its local record and in the cluster. */
  #source: string;
  /** Whether this run has passed `#admit`. */
  #hasBegun = false;
  /** The mode of the pending copy; null once it is complete. */
  #copyMode: Mode | null = "repair";
  /** Whether the last comparison may have been made with an outdated server. */
  #isInDoubt = false;
  /** The servers of the current attempt, and their `layoutOf` when it began. */
  #nodes: readonly RedisNode[] = [];
  #layout = "";

  constructor(target: ImportTarget, address: RedisAddress, options: ImportOptions, terminal: Terminal) {
    this.#target = target;
    this.#address = address;
    this.#options = options;
    this.#terminal = terminal;
    this.#source = `${address.host}:${address.port}/${address.db}`;
  }

  /** Resolves to the final comparison, or to the failure of the source that prevented it. */
  async complete(): Promise<Comparison | Failure> {
    for (let retries = 0; ;) {
      try {
        return await withNodes(this.#address, this.#terminal, (nodes) => this.#attempt(nodes));
      } catch (error) {
        if (error instanceof Failure && error.code === "UNCONFIRMED") throw error;
        if (!isUnstable(error)) throw this.#hasBegun ? partialFailure(error) : error;
        if (retries === RETRIES_MAX) return error;
        this.#terminal.err(`starting over: ${error.message}\n`);
        await sleep(RETRY_PAUSE_MS * 2 ** retries);
        if (this.#options.follow !== true || this.#stop?.isRequested === true) retries++;
      }
    }
  }

  /** Only an import that has told the user not to cut over can be resumed. */
  async finish(isEqual: boolean): Promise<void> {
    if (isEqual && !this.#isInDoubt) this.#target.written?.discard();
    else if (this.#hasBegun) await this.#allowResuming(true);
  }

  /** After a cutover, a repeated import must ask first, because it would bring back deleted keys. */
  async #allowResuming(isAllowed: boolean): Promise<void> {
    const [before, after] = isAllowed ? ["", this.#source] : [this.#source, ""];
    if (this.#options.follow === true) await replaceNote(this.#target.link, this.#note, before, after);
  }

  get #note(): string {
    return `import ${this.#target.namespace.id}`;
  }

  async #attempt(nodes: readonly RedisNode[]): Promise<Comparison> {
    this.#nodes = nodes;
    this.#layout = await layoutOf(nodes);
    if (this.#options.compare === true) return this.#compareAll("report");
    if (!this.#hasBegun) await this.#survey();
    this.#target = { ...this.#target, changes: null };
    await this.#admit();
    const changes = this.#options.follow === true ? await ChangedKeys.track(nodes) : null;
    this.#target = { ...this.#target, changes };
    if (changes === null) await this.#copy();
    else await this.#follow(changes);
    const first = await this.#compareFinally();
    if (first.counts.repaired === 0) return first;
    // Only a comparison that had nothing to repair proves that both sides are equal.
    this.#terminal.err(`${comparedText(first)}comparing again to verify the repairs\n`);
    return this.#compareFinally();
  }

  /**
   * Asks for a confirmation, unless the namespace is empty or holds a copy of the very data that Redis has
   * now. `--yes` applies only to the start of a run, because it cannot mean a loss that happens days later.
   */
  async #admit(): Promise<void> {
    const { link, namespace } = this.#target;
    const { follow, yes } = this.#options;
    const lineages = await Promise.all(this.#nodes.map((node) => this.#masters.lineageOf(node)));
    const isStart = !this.#hasBegun;
    const note = isStart && follow === true ? await readNote(link, this.#note) : "";
    const written = this.#target.written ?? this.#recordOf(note, lineages);
    this.#target = { ...this.#target, written };
    const isResumed = !isStart || note === this.#source;
    const isConfirmed = isStart && yes === true;
    const hasKeys = !(await isEmpty(link, namespace.name));
    if (hasKeys && !(isResumed && continues(lineages, written))) {
      await confirm({ ...this.#options, yes: isConfirmed }, async () => {
        const { effects } = await this.#pass("report", (comparison) => this.#scanBothSides(comparison));
        if (!isResumed) return importPreview(link, namespace.name, effects);
        // A key that would be added may be one that was deleted after a snapshot.
        if (Object.values(effects).every((count) => count === 0)) return null;
        const reason =
          "Redis has restarted or failed over, and may have lost writes that the import had copied.";
        return importPreview(link, namespace.name, effects, reason, RECOVERY_ADVICE);
      });
      if (isConfirmed) this.#copyMode = "overwrite";
    }
    if (isStart && follow === true) await replaceNote(link, this.#note, note, this.#source);
    for (const lineage of lineages) lineage.addTo(written);
    this.#hasBegun = true;
    if (isConfirmed && hasKeys)
      this.effects = { added: 0, replaced: 0, deleted: await this.#deleteSurplus(Infinity) };
  }

  /** After a failover, the import that `note` names continues from another address, with its record. */
  #recordOf(note: string, lineages: readonly Lineage[]): WrittenValues {
    const { link, namespace } = this.#target;
    const open = (source: string) => new WrittenValues(`${link.cluster.clusterId} ${namespace.id} ${source}`);
    if (note.endsWith(`/${this.#address.db}`) && descendFrom(lineages, open(note))) this.#source = note;
    return open(this.#source);
  }

  /** Counts the keys, and throws if some cannot be imported and are not to be skipped. */
  async #survey(): Promise<void> {
    const limits = this.#target.link.cluster;
    const reasons = new Map<string, { count: number; readonly example: Buffer }>();
    const expected = await sizeOf(this.#nodes);
    let total = 0;
    await withProgress(this.#terminal, async (show) => {
      for (const node of this.#nodes)
        for await (const keys of node.keys()) {
          for await (const batch of readKeys(node, keys, { limits, readsStrings: false, nowMs: Date.now }))
            for (const { key, type, obstacle } of batch) {
              if (obstacle === undefined || obstacle === "memory") continue;
              const reason =
                obstacle === "type"
                  ? `of type ${type}`
                  : `with a ${LIMITED[obstacle]} larger than ${limits[obstacle]} bytes (${obstacle})`;
              reasons.set(reason, { example: key, count: (reasons.get(reason)?.count ?? 0) + 1 });
            }
          total += keys.length;
          show(Math.min(1, total / expected), `${total} keys counted`);
        }
    });
    const skipped = [...reasons.values()].reduce((sum, { count }) => sum + count, 0);
    const texts = [...reasons].map(
      ([reason, { count, example }]) => `${count} ${reason}, such as ${shownBytes(example, 60)}`,
    );
    if (skipped > 0 && this.#options.skipUnsupported !== true)
      throw refusal(
        "UNSUPPORTED",
        `${skipped} of ${total} keys cannot be imported: ${texts.join("; ")}; nothing was written`,
        "to import the remaining keys, add --skip-unsupported",
      );
    this.#terminal.err(`${keyCount(total)} at ${this.#nodes.map(({ title }) => title).join(", ")}\n`);
    for (const text of texts) this.#terminal.err(`skipping ${text}\n`);
  }

  /** Makes the initial copy. Later attempts skip it, because the comparison repairs what is missing. */
  async #copy(): Promise<void> {
    const mode = this.#copyMode;
    if (mode === null) return;
    await this.#pass(mode, (copy) =>
      withProgress(this.#terminal, (show) => copy.scanSource(show)).finally(() => {
        if (this.effects !== null) this.effects.replaced += copy.effects.replaced;
      }),
    );
    await this.#mustBeStable();
    this.#copyMode = null;
  }

  /** Copies and compares all keys, and then copies changes until a signal comes. */
  async #follow(changes: ChangedKeys): Promise<void> {
    const stop = (this.#stop ??= this.#listenForCutover());
    await this.#copy();
    await this.#copyChanges(changes);
    if (stop.isRequested) return this.#allowResuming(false);
    const startMs = performance.now();
    let announcement = readinessText(await this.#compareAll("repair"), performance.now() - startMs);
    for (let pingedMs = 0; !stop.isRequested;) {
      if (performance.now() - pingedMs > PING_EVERY_MS) {
        await changes.catchUp();
        await this.#mustBeStable();
        pingedMs = performance.now();
      }
      const count = changes.size;
      await this.#copyChanges(changes);
      if (announcement !== "" && count < CAUGHT_UP_KEYS) {
        this.#terminal.err(announcement);
        announcement = "";
      }
      if (count === 0) await sleep(POLL_INTERVAL_MS);
    }
    for (const node of this.#nodes) await this.#masters.awaitLatest(node);
    await changes.catchUp();
    await this.#copyChanges(changes);
    await this.#allowResuming(false);
    this.#terminal.err(
      "copied the last changes; running the final comparison. To exit without verifying the copy, press Ctrl-C again.\n",
    );
  }

  /** The user may cut over at any time after the first signal, however the import then ends. */
  #listenForCutover(): StopSignal {
    const stop = new StopSignal();
    // If this fails, `#follow` tries again and reports the error.
    stop.requested.then(() => this.#allowResuming(false)).catch(() => undefined);
    stop.onRepeat = () => {
      // The cluster may be unreachable, but an import cannot resume without its local record either.
      this.#target.written?.discard();
      this.#terminal.err("exiting without the final comparison; the copy may be incomplete\n");
      process.exit(EXIT.unknown);
    };
    return stop;
  }

  #copyChanges(changes: ChangedKeys): Promise<Comparison> {
    return this.#pass("repair", (comparison) => comparison.compareKeys(changes.take()));
  }

  /** Like `#compareAll`, but a key that is written after its turn counts as repaired too. */
  async #compareFinally(): Promise<Comparison> {
    const comparison = await this.#compareAll("repair");
    const { changes } = this.#target;
    if (changes === null) return comparison;
    await changes.catchUp();
    comparison.counts.repaired += (await this.#copyChanges(changes)).counts.repaired;
    return comparison;
  }

  /** Compares in both directions. Keys that Redis lacks are not deleted if there are many. */
  #compareAll(mode: Mode): Promise<Comparison> {
    const { link, namespace } = this.#target;
    return this.#pass(mode, async (comparison) => {
      const { counts, effects, omissions } = comparison;
      this.#isInDoubt = false;
      for (const node of this.#nodes) await this.#inspect(node, omissions);
      await this.#scanBothSides(comparison);
      await this.#mustBeStable();
      const { replaced, deleted } = effects;
      if (deleted === 0) return;
      if (isTooMany(deleted, deleted + replaced + counts.equal)) {
        const reason = `The import has stopped, because ${keyCount(deleted)} that it had copied are no longer in Redis.`;
        const left = { added: 0, replaced: 0, deleted };
        await confirm({ ...this.#options, yes: false }, () =>
          importPreview(link, namespace.name, left, reason, RECOVERY_ADVICE),
        );
      }
      await this.#deleteSurplus(deleted);
      counts.repaired += deleted;
    });
  }

  async #scanBothSides(comparison: Comparison): Promise<void> {
    await withProgress(this.#terminal, (show) => comparison.scanSource(show));
    await withProgress(this.#terminal, (show) => comparison.scanTarget(show));
  }

  /** Deletes up to `deletesMax` imported keys that Redis no longer has, and resolves to their number. */
  async #deleteSurplus(deletesMax: number): Promise<number> {
    const { counts } = await this.#pass("repair", (comparison) =>
      withProgress(this.#terminal, (show) => comparison.scanTarget(show, deletesMax)),
    );
    return counts.repaired;
  }

  async #pass(mode: Mode, work: (comparison: Comparison) => Promise<void>): Promise<Comparison> {
    const comparison = new Comparison(this.#nodes, this.#target, mode);
    await work(comparison).finally(() => (this.writes += comparison.writes));
    return comparison;
  }

  /** A scan misses keys that move to a server that it has visited, so it counts only if no slot moved. */
  async #mustBeStable(): Promise<void> {
    if ((await layoutOf(this.#nodes)) !== this.#layout)
      throw unstable("Redis has moved slots or changed its replication setup");
    for (const node of this.#nodes) await this.#masters.observe(node);
  }

  /** Reports what comparing keys cannot show: an outdated server, a wrong clock, and other databases. */
  async #inspect(node: RedisNode, omissions: Omissions): Promise<void> {
    const { link } = this.#target;
    const { db, isDbNamed } = this.#address;
    const warning = await this.#masters.awaitLatest(node);
    this.#isInDoubt ||= warning !== null;
    if (warning !== null) omissions.addWarning(warning);
    const beforeMs = link.nowMs();
    const clockMs = Number(infoField(await node.info("server"), "server_time_usec")) / 1_000;
    const skewMs = Math.max(beforeMs - clockMs, clockMs - link.nowMs());
    for (const [line, number, keys] of (await node.info("keyspace")).matchAll(/^db(\d+):keys=(\d+).*/gm)) {
      if (
        Number(number) === db &&
        node.hasExpireTime &&
        skewMs > CLOCK_TOLERANCE_MS &&
        /expires=[1-9]/.test(line)
      )
        omissions.addWarning(
          `the clocks of ${node.title} and kvorum differ by ${Math.round(skewMs / 1_000)} s, so imported keys expire too early or too late; synchronize the clocks`,
        );
      if (Number(number) !== db && !isDbNamed)
        omissions.addWarning(
          `database ${number} has ${keyCount(Number(keys))}, which must be imported separately; if you need only database ${db}, append /${db} to the URL`,
        );
    }
  }
}

function descendFrom(lineages: readonly Lineage[], record: WrittenValues): boolean {
  return lineages.every((lineage) => lineage.relationTo(record) !== "unrelated");
}

function continues(lineages: readonly Lineage[], record: WrittenValues): boolean {
  return lineages.every((lineage) => lineage.relationTo(record) === "complete");
}

/**
 * The limit is a tenth of the `total` keys that the import had copied. In a small namespace, a few keys that
 * clients have deleted during an interruption may be up to half of them.
 */
function isTooMany(deleted: number, total: number): boolean {
  return deleted > total / (deleted < 10 ? 2 : 10);
}

/** Says whether one may cut over after `comparison`, which took `elapsedMs`. */
function readinessText(comparison: Comparison, elapsedMs: number): string {
  const { omissions, counts } = comparison;
  const state =
    counts.different > 0 ? "following changes, but some keys differ" : "caught up and following changes";
  const lines = [
    ...omissionLines(omissions, false),
    omissions.isEmpty
      ? `${state}.`
      : `${state}. The copy is incomplete: do not cut over unless you accept the problems above.`,
    `To cut over, stop all writes to Redis, then press Ctrl-C here. The final comparison will take about ${Math.ceil(elapsedMs / 1_000)} s. Do not write to this namespace before the import has exited.`,
  ];
  return `${comparedText(comparison)}${lines.join("\n")}\n`;
}
