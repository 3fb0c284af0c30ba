/**
 * `kvorum import redis://…`: counts the unsupported keys, then copies all strings and collections with their times to live. With
 * `--follow` it subscribes to changes before the copy starts, and copies each changed key again. Whenever it may have missed a change, it
 * starts over.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Omissions } from "@kvorum/core";
import type { RegionLink } from "../client/region-link.ts";
import { bufferOf } from "../client/tasks.ts";
import { StopSignal } from "../dev/stop-signal.ts";
import { shownBytes } from "../output/printable.ts";
import { EXIT, type ExitCode, Failure } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import { keyCount } from "../output/key-count.ts";
import { conclude } from "./conclude.ts";
import { KeyWriter } from "./key-writer.ts";
import { RedisNode, type RedisAddress, supportedType } from "./redis-source.ts";
import {
  type Namespace,
  anyKeyIn,
  keysIn,
  namespaceNamed,
  notEmpty,
  readNote,
  replaceNote,
} from "./target.ts";
import { withProgress } from "./with-progress.ts";

export interface ImportOptions {
  readonly namespace?: string;
  readonly follow?: boolean;
  readonly skipUnsupported?: boolean;
  readonly json?: boolean;
}

/** The read batch size, and the limits on tracked changed keys. Beyond these limits, a new full copy uses less memory. */
const READ_KEYS = 100;
const CHANGED_MAX = 2_000_000;
const CHANGED_BYTES_MAX = 500 * 1024 * 1024;
const POLL_INTERVAL_MS = 20;
const PING_EVERY_MS = 1_000;
const UNSUPPORTED = "have an unsupported type or exceed the collection size limit";

export async function importRedis(
  link: RegionLink,
  address: RedisAddress,
  options: ImportOptions,
  terminal: Terminal,
): Promise<ExitCode> {
  const namespace = await namespaceNamed(link, options.namespace);
  const copier = new Copier(link, namespace, terminal);
  await withNodes(address, async (nodes) => {
    const total = await survey(link, nodes, address.db, options, terminal);
    if (options.follow === true) return;
    await copier.copy(nodes, total, false);
    await copier.inspect(nodes, address);
  });
  if (options.follow === true) await copier.follow(address);
  const { written } = copier;
  const text =
    options.follow === true ? `stopped after ${written} writes\n` : `imported ${keyCount(written)}\n`;
  return conclude(terminal, options, { text, json: { written } }, copier.omissions());
}

async function withNodes<Result>(
  address: RedisAddress,
  use: (nodes: readonly RedisNode[]) => Promise<Result>,
): Promise<Result> {
  const nodes = await RedisNode.allAt(address);
  try {
    return await use(nodes);
  } finally {
    for (const node of nodes) node.close();
  }
}

/** Counts the keys, and throws if some cannot be imported and are not to be skipped. */
async function survey(
  link: RegionLink,
  nodes: readonly RedisNode[],
  db: number,
  options: ImportOptions,
  terminal: Terminal,
): Promise<number> {
  const { keyBytesMax, maxValueBytes, maxCollectionBytes } = link.cluster;
  const reasons = new Map<string, { count: number; readonly example: Buffer }>();
  const sizes = (await Promise.all(nodes.map((node) => node.info("keyspace")))).flatMap((text) => [
    ...text.matchAll(/^db(\d+):keys=(\d+)/gm),
  ]);
  const expected = sizes.reduce(
    (sum, [, number, keys]) => sum + (Number(number) === db ? Number(keys) : 0),
    0,
  );
  let total = 0;
  const note = (example: Buffer, reason: string): void =>
    void reasons.set(reason, { example, count: (reasons.get(reason)?.count ?? 0) + 1 });
  const surveyNode = async (node: RedisNode, show: (share: number, text: string) => void): Promise<void> => {
    for await (const keys of node.keys()) {
      const collections: Buffer[] = [];
      for (const [at, { type, length }] of (await node.describe(keys)).entries()) {
        const key = keys[at] as Buffer;
        if (type === "none") continue;
        if (supportedType(type) === undefined) note(key, `of type ${type}`);
        else if (type === "string" && length > maxValueBytes)
          note(key, `with a value larger than ${maxValueBytes} bytes (maxValueBytes)`);
        else if (key.length > keyBytesMax)
          note(key, `with a key longer than ${keyBytesMax} bytes (keyBytesMax)`);
        else if (type !== "string") collections.push(key);
      }
      // Redis does not report a collection's size in bytes, so each collection is read.
      while (collections.length > 0)
        for (const key of (await node.read(collections.splice(0, READ_KEYS), 0, maxCollectionBytes)).others)
          note(key, `with a collection larger than ${maxCollectionBytes} bytes (maxCollectionBytes)`);
      total += keys.length;
      show(Math.min(1, total / expected), `${total} keys counted`);
    }
  };
  await withProgress(terminal, (show) => Promise.all(nodes.map((node) => surveyNode(node, show))));
  const skipped = [...reasons.values()].reduce((sum, { count }) => sum + count, 0);
  const texts = [...reasons].map(
    ([reason, { count, example }]) => `${count} ${reason}, such as ${shownBytes(example, 60)}`,
  );
  if (skipped > 0 && options.skipUnsupported !== true)
    throw new Failure(
      EXIT.refused,
      "UNSUPPORTED",
      `${skipped} of ${total} keys cannot be imported: ${texts.join("; ")}; nothing was written`,
      "to import the remaining keys, add --skip-unsupported",
    );
  terminal.err(
    [
      `${keyCount(total)} at ${nodes.map(({ title }) => title).join(", ")}`,
      ...texts.map((text) => `skipping ${text}`),
    ]
      .map((text) => `${text}\n`)
      .join(""),
  );
  return total;
}

class Copier {
  readonly #link: RegionLink;
  readonly #namespace: Namespace;
  readonly #terminal: Terminal;
  readonly #writer: KeyWriter;
  /**
   * The keys whose latest state is not in the namespace, as Latin-1, each with the reason. A key may come more than once, and may
   * become acceptable or be deleted later, so the omissions are known only in the end.
   */
  readonly #omitted = new Map<string, string>();
  readonly #warnings: string[] = [];

  constructor(link: RegionLink, namespace: Namespace, terminal: Terminal) {
    this.#link = link;
    this.#namespace = namespace;
    this.#terminal = terminal;
    this.#writer = new KeyWriter(link, namespace, {
      addKey: (reason, _namespace, key) => void this.#omitted.set(bufferOf(key).toString("latin1"), reason),
    });
  }

  get written(): number {
    return this.#writer.written;
  }

  omissions(): Omissions {
    const omissions = new Omissions();
    for (const [key, reason] of this.#omitted)
      omissions.addKey(reason, this.#namespace.name, Buffer.from(key, "latin1"));
    for (const warning of this.#warnings) omissions.addWarning(warning);
    return omissions;
  }

  /** Looks for what the server has besides the keys that were copied. */
  async inspect(nodes: readonly RedisNode[], { db, isDbNamed }: RedisAddress): Promise<void> {
    for (const node of nodes)
      for (const [line, number, keys] of (await node.info("keyspace")).matchAll(/^db(\d+):keys=(\d+).*/gm)) {
        const hashes = Number(/subexpiry=(\d+)/.exec(line)?.[1] ?? 0);
        if (Number(number) === db && hashes > 0)
          this.#warnings.push(
            `${node.title} has ${keyCount(hashes)} with hash fields that expire (HEXPIRE); these fields will not expire in kvorum`,
          );
        if (Number(number) !== db && !isDbNamed)
          this.#warnings.push(
            `database ${number} has ${keyCount(Number(keys))}, which must be imported separately; if you need only database ${db}, append /${db} to the URL`,
          );
      }
  }

  async copy(nodes: readonly RedisNode[], total: number, deletes: boolean): Promise<void> {
    let done = 0;
    await withProgress(this.#terminal, (show) =>
      allOf(nodes, async (node) => {
        for await (const keys of node.keys()) {
          await this.#copyKeys(node, keys, deletes);
          show(Math.min(1, (done += keys.length) / total), `${done} keys`);
        }
      }),
    );
    await this.#writer.flush();
  }

  /** Keeps the namespace equal to the source until a signal comes. The namespace must be empty, or have been filled from there. */
  async follow(address: RedisAddress): Promise<void> {
    const { id, name } = this.#namespace;
    const [note, source] = [`import ${id}`, `${address.host}:${address.port}/${address.db}`];
    const [before, key] = [await readNote(this.#link, note), await anyKeyIn(this.#link, name, "")];
    if (key !== null && before !== source)
      throw notEmpty(
        name,
        "",
        key,
        "--follow deletes keys that are not in the source, so specify an empty --namespace",
      );
    await replaceNote(this.#link, note, before, source);
    const stop = new StopSignal();
    stop.onSignal((count) => count > 1 && process.exit(EXIT.unknown));
    for (;;) {
      try {
        await withNodes(address, async (nodes) => {
          await this.#followNodes(nodes, stop);
          await this.inspect(nodes, address);
        });
        break;
      } catch (error) {
        if (!(error instanceof Failure) || error.code !== "SOURCE") throw error;
        if (stop.isRequested)
          throw new Failure(
            EXIT.unknown,
            "SOURCE",
            `the namespace is not in sync with the source: ${error.message}`,
            "run the same command again",
          );
        this.#terminal.err(`starting over: ${error.message}\n`);
        await sleep(PING_EVERY_MS);
      }
    }
    // Clients write here from now on, so the same command must not delete their keys if it is run again by mistake.
    await replaceNote(this.#link, note, source, "");
  }

  async #followNodes(nodes: readonly RedisNode[], stop: StopSignal): Promise<void> {
    const changed = new Map(nodes.map((node) => [node, new Set<string>()]));
    const state = { isLost: false, bytes: 0 };
    for (const [node, keys] of changed)
      await node.watch((some) => {
        if (some === null || keys.size > CHANGED_MAX) state.isLost = true;
        for (const key of some ?? []) {
          state.isLost ||= state.bytes + key.length > CHANGED_BYTES_MAX;
          if (state.isLost) return;
          const { size } = keys;
          if (keys.add(key.toString("latin1")).size > size) state.bytes += key.length;
        }
      });
    await this.#removeVanished(nodes);
    this.#omitted.clear();
    await this.copy(nodes, await sizeOf(nodes), true);
    for (let [pingedMs, isReported] = [0, false]; ;) {
      const isLast = stop.isRequested;
      if (isLast || performance.now() - pingedMs > PING_EVERY_MS) {
        await allOf(nodes, (node) => node.catchUp());
        pingedMs = performance.now();
      }
      const count = [...changed.values()].reduce((sum, { size }) => sum + size, 0);
      if (state.isLost)
        throw new Failure(
          EXIT.unreachable,
          "SOURCE",
          "change tracking was interrupted: Redis was flushed, a connection was closed, or keys changed faster than they could be copied",
        );
      state.bytes = 0;
      await allOf(nodes, (node) => {
        const keys = [...(changed.get(node) ?? [])].map((key) => Buffer.from(key, "latin1"));
        changed.get(node)?.clear();
        return this.#copyKeys(node, keys, true);
      });
      await this.#writer.flush();
      if (isLast) return;
      if (!isReported && count < 10 * READ_KEYS)
        this.#terminal.err(
          "caught up and following changes. To cut over, stop all writes to Redis, then press Ctrl-C here. Do not write to this namespace before the cutover.\n",
        );
      isReported ||= count < 10 * READ_KEYS;
      if (count === 0) await sleep(POLL_INTERVAL_MS);
    }
  }

  /** Deletes the keys that an earlier copy has written and that the source no longer has. */
  async #removeVanished(nodes: readonly RedisNode[]): Promise<void> {
    await this.#writer.flush();
    for await (const keys of keysIn(this.#link, this.#namespace.name, ""))
      await allOf(nodes, async (node) => {
        const own = keys.filter((key) => node.holds(key));
        const types = await node.describe(own);
        await this.#writer.add(
          own.filter((_, at) => types[at]?.type === "none").map((key) => ({ key, values: [] })),
        );
      });
  }

  /** Copies keys. With `deletes`, those that have gone or cannot be imported are deleted. */
  async #copyKeys(node: RedisNode, keys: readonly Buffer[], deletes: boolean): Promise<void> {
    for (let at = 0; at < keys.length; at += READ_KEYS) {
      const { states, others } = await node.read(
        keys.slice(at, at + READ_KEYS),
        this.#link.nowMs(),
        this.#link.cluster.maxCollectionBytes,
      );
      if (this.#omitted.size > 0) for (const { key } of states) this.#omitted.delete(key.toString("latin1"));
      for (const key of others) this.#omitted.set(key.toString("latin1"), UNSUPPORTED);
      await this.#writer.add(deletes ? states : states.filter(({ values }) => values.length > 0));
    }
  }
}

async function sizeOf(nodes: readonly RedisNode[]): Promise<number> {
  return (await Promise.all(nodes.map((node) => node.size()))).reduce((sum, size) => sum + size, 0);
}

/** Runs `work` for all nodes in parallel. Rejects only when all have ended, so that nothing of a failed copy is written later. */
async function allOf(nodes: readonly RedisNode[], work: (node: RedisNode) => Promise<void>): Promise<void> {
  const failed = (await Promise.allSettled(nodes.map(work))).find((outcome) => outcome.status === "rejected");
  if (failed !== undefined) throw failed.reason;
}
