/**
 * `kvorum import redis://…`: counts the unsupported keys, copies the others, and with `--follow` copies each changed key again. The
 * result relies on none of these steps: it comes from a final comparison of both sides, which `--compare` runs alone
 * (design/backup.md#imports).
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Omissions } from "@kvorum/core";
import type { RegionLink } from "../client/region-link.ts";
import { StopSignal } from "../dev/stop-signal.ts";
import { keyCount } from "../output/key-count.ts";
import { shownBytes } from "../output/printable.ts";
import { EXIT, type ExitCode, Failure } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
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
import { anyKeyIn, namespaceNamed, notEmpty, readNote, replaceNote } from "./target.ts";
import { withProgress } from "./with-progress.ts";
import { WrittenValues } from "./written-values.ts";

export interface ImportOptions {
  readonly namespace?: string;
  readonly follow?: boolean;
  readonly compare?: boolean;
  readonly skipUnsupported?: boolean;
  readonly json?: boolean;
}

/** The limits on tracked changed keys. Beyond these limits, starting over uses less memory. */
const CHANGED_MAX = 2_000_000;
const CHANGED_BYTES_MAX = 500 * 1024 * 1024;
/** An import has caught up when fewer changed keys than this are waiting. */
const CAUGHT_UP_KEYS = 1_000;
const POLL_INTERVAL_MS = 20;
const PING_EVERY_MS = 1_000;
/** Unless it is following, an import gives up on an unstable source after this many retries. The pause doubles each time. */
const RETRIES_MAX = 4;
const RETRY_PAUSE_MS = 1_000;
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
  const source = `${address.host}:${address.port}/${address.db}`;
  const note = `import ${namespace.id}`;
  const claim = async (): Promise<WrittenValues> => {
    if (options.follow === true) {
      const before = await readNote(link, note);
      const key = before === source ? null : await anyKeyIn(link, namespace.name, "");
      if (key !== null) throw notEmpty(namespace.name, "", key, "specify an empty --namespace for --follow");
      await replaceNote(link, note, before, source);
    }
    return new WrittenValues(`${link.cluster.clusterId} ${namespace.id} ${source}`);
  };
  const run = new RedisImport({ link, namespace, written: null }, address, options, terminal);
  const last = await run.complete(claim);
  if (last instanceof Failure) {
    const omissions = new Omissions();
    omissions.addWarning(
      `the namespace could not be compared with Redis: ${last.message}; run the same command again when Redis is stable`,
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
      `Redis is still receiving writes: ${keyCount(counts.repaired)} changed during the last comparison; stop all writes to Redis, then run the same command again`,
    );
  else {
    // Clients write here from now on, so the same command must be refused if it is run again by mistake.
    if (options.follow === true) await replaceNote(link, note, source, "");
    run.target.written?.discard();
  }
  const imported = options.compare === true ? "" : `imported ${keyCount(counts.equal + counts.repaired)}\n`;
  return conclude(
    terminal,
    options,
    { text: imported + comparedText(last), json: { written: run.writes, compared: counts } },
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
  target: ImportTarget;
  writes = 0;
  readonly #address: RedisAddress;
  readonly #options: ImportOptions;
  readonly #terminal: Terminal;
  #stop: StopSignal | null = null;
  #isCopied = false;
  /** The servers of the current attempt, and their `layoutOf` when it began. */
  #nodes: readonly RedisNode[] = [];
  #layout = "";

  constructor(target: ImportTarget, address: RedisAddress, options: ImportOptions, terminal: Terminal) {
    this.target = target;
    this.#address = address;
    this.#options = options;
    this.#terminal = terminal;
  }

  /** Resolves to the final comparison, or to the failure of the source that prevented it. Calls `claim` before the first write. */
  async complete(claim: () => Promise<WrittenValues>): Promise<Comparison | Failure> {
    for (let retries = 0; ;) {
      try {
        return await withNodes(this.#address, this.#terminal, (nodes) => this.#attempt(nodes, claim));
      } catch (error) {
        if (!isUnstable(error)) throw this.target.written === null ? error : partialFailure(error);
        if (retries === RETRIES_MAX) return error;
        this.#terminal.err(`starting over: ${error.message}\n`);
        await sleep(RETRY_PAUSE_MS * 2 ** retries);
        if (this.#options.follow !== true || this.#stop?.isRequested === true) retries++;
      }
    }
  }

  async #attempt(nodes: readonly RedisNode[], claim: () => Promise<WrittenValues>): Promise<Comparison> {
    this.#nodes = nodes;
    this.#layout = await layoutOf(nodes);
    if (this.#options.compare === true) return this.#compareAll(null);
    if (this.target.written === null) {
      await this.#survey();
      this.target = { ...this.target, written: await claim() };
    }
    const changes = this.#options.follow === true ? await ChangedKeys.track(nodes) : null;
    if (changes === null) await this.#copy(true);
    else await this.#follow(changes);
    const first = await this.#compareAll(changes);
    if (first.counts.repaired === 0) return first;
    // Only a comparison that had nothing to repair proves that both sides are equal.
    this.#terminal.err(`${comparedText(first)}comparing again to verify the repairs\n`);
    return this.#compareAll(changes);
  }

  /** Counts the keys, and throws if some cannot be imported and are not to be skipped. */
  async #survey(): Promise<void> {
    const limits = this.target.link.cluster;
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
      throw new Failure(
        EXIT.refused,
        "UNSUPPORTED",
        `${skipped} of ${total} keys cannot be imported: ${texts.join("; ")}; nothing was written`,
        "to import the remaining keys, add --skip-unsupported",
      );
    this.#terminal.err(`${keyCount(total)} at ${this.#nodes.map(({ title }) => title).join(", ")}\n`);
    for (const text of texts) this.#terminal.err(`skipping ${text}\n`);
  }

  /** Makes the initial copy. A later attempt does not repeat it, because the comparison repairs what is missing. */
  async #copy(overwrites: boolean): Promise<void> {
    if (this.#isCopied) return;
    await withProgress(this.#terminal, (show) => this.#pass((copy) => copy.scanSource(show, overwrites)));
    await this.#mustBeStable();
    this.#isCopied = true;
  }

  /** Copies and compares all keys, and then copies changes until a signal comes. */
  async #follow(changes: ChangedKeys): Promise<void> {
    const stop = (this.#stop ??= new StopSignal());
    stop.onSignal((count) => count > 1 && process.exit(EXIT.unknown));
    await this.#copy(false);
    await this.#copyChanges(changes);
    if (stop.isRequested) return;
    const startMs = performance.now();
    let announcement = readinessText(await this.#compareAll(null), performance.now() - startMs);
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
    for (const node of this.#nodes) await node.awaitMaster();
    await changes.catchUp();
    await this.#copyChanges(changes);
    this.#terminal.err(
      "copied the last changes; running the final comparison. To exit without verifying the copy, press Ctrl-C again.\n",
    );
  }

  #copyChanges(changes: ChangedKeys): Promise<Comparison> {
    return this.#pass((comparison) => comparison.compareKeys(changes.take()));
  }

  /** Compares in both directions. With `changes`, a key that is written after its turn counts as repaired too. */
  #compareAll(changes: ChangedKeys | null): Promise<Comparison> {
    return this.#pass(async (comparison) => {
      for (const node of this.#nodes) await this.#inspect(node, comparison.omissions);
      await withProgress(this.#terminal, (show) => comparison.scanSource(show));
      await withProgress(this.#terminal, (show) => comparison.scanTarget(show));
      if (changes !== null) {
        await changes.catchUp();
        comparison.counts.repaired += (await this.#copyChanges(changes)).counts.repaired;
      }
      await this.#mustBeStable();
    });
  }

  async #pass(work: (comparison: Comparison) => Promise<void>): Promise<Comparison> {
    const comparison = new Comparison(this.#nodes, this.target);
    await work(comparison).finally(() => (this.writes += comparison.writes));
    return comparison;
  }

  /** A scan misses keys that move to a server that it has already visited, so it counts only if no slot has moved. */
  async #mustBeStable(): Promise<void> {
    if ((await layoutOf(this.#nodes)) !== this.#layout)
      throw unstable("Redis has moved slots or changed its replication setup");
  }

  /** Reports what a comparison of keys cannot show: an outdated replica, a wrong clock, and other databases. */
  async #inspect(node: RedisNode, omissions: Omissions): Promise<void> {
    const { link } = this.target;
    const { db, isDbNamed } = this.#address;
    const doubt = await node.awaitMaster();
    if (doubt !== null)
      omissions.addWarning(
        `${node.title} is a replica that may be out of date (${doubt}); import from its master`,
      );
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

/** The keys that Redis has reported as changed, and that have not been copied since. */
class ChangedKeys {
  readonly #nodes: readonly RedisNode[];
  /** The keys as Latin-1. */
  readonly #keys = new Set<string>();
  #bytes = 0;
  #isLost = false;

  static async track(nodes: readonly RedisNode[]): Promise<ChangedKeys> {
    const changes = new ChangedKeys(nodes);
    for (const node of nodes) await node.watch((keys) => changes.#add(keys));
    return changes;
  }

  private constructor(nodes: readonly RedisNode[]) {
    this.#nodes = nodes;
  }

  get size(): number {
    return this.#keys.size;
  }

  /** Resolves when every change before this call has been reported. */
  async catchUp(): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.catchUp()));
  }

  /** Removes and returns all keys. Throws if a change may have been missed. */
  take(): Buffer[] {
    if (this.#isLost)
      throw unstable(
        "change tracking was interrupted: Redis was flushed, a connection was closed, or keys changed faster than they could be copied",
      );
    const keys = [...this.#keys].map((key) => Buffer.from(key, "latin1"));
    this.#keys.clear();
    this.#bytes = 0;
    return keys;
  }

  #add(keys: readonly Buffer[] | null): void {
    this.#isLost ||= keys === null;
    for (const key of keys ?? []) {
      const { size } = this.#keys;
      this.#isLost ||= size >= CHANGED_MAX || this.#bytes + key.length > CHANGED_BYTES_MAX;
      if (this.#isLost) return;
      if (this.#keys.add(key.toString("latin1")).size > size) this.#bytes += key.length;
    }
  }
}
