/**
 * Compares keys in Redis with those in a namespace, and repairs the differences. An import copies, follows and verifies with this one
 * operation (design/backup.md#imports).
 */
import { ITEMS_PER_FIELD, Omissions, decodeItems, encodeItems } from "@kvorum/core";
import type { RegionLink } from "../client/region-link.ts";
import { ReplyMap } from "../client/reply-map.ts";
import { bufferOf } from "../client/tasks.ts";
import type { Progress } from "../output/progress.ts";
import { Failure } from "../shell/failure.ts";
import { type KeyState, KeyWriter, type Value, inNamespace } from "./key-writer.ts";
import { type RedisNode, sizeOf } from "./redis-source.ts";
import { type SourceKey, readKeys, withShortScores } from "./source-keys.ts";
import { type Namespace, keysIn } from "./target.ts";
import { type WrittenValues, fingerprint } from "./written-values.ts";

/** The clocks of Redis and the cluster may differ by this much, so a key that is about to expire may be gone on one side only. */
export const CLOCK_TOLERANCE_MS = 5_000;
const PAGE_KEYS = 1_000;
const READ_KEYS = 64;
const READS_AT_ONCE = 4;

export interface ImportTarget {
  readonly link: RegionLink;
  readonly namespace: Namespace;
  /** The values that may be replaced or deleted. If null, differences are only reported. */
  readonly written: WrittenValues | null;
}

/** A value whose content is reduced to a fingerprint. */
interface Summary extends Omit<Value, "value"> {
  readonly content: bigint;
}

export class Comparison {
  readonly counts = {
    /** The keys that were found on each side. */
    sourceKeys: 0,
    targetKeys: 0,
    /** The keys that were equal, that were made equal, and that were left different. Keys that cannot be imported are in none. */
    equal: 0,
    repaired: 0,
    different: 0,
  };
  readonly omissions = new Omissions();
  readonly #nodes: readonly RedisNode[];
  readonly #target: ImportTarget;
  readonly #writer: KeyWriter;
  /** The keys of the current batch that count as repaired unless the cluster rejects them. */
  readonly #repairs = new Set<Uint8Array>();

  constructor(nodes: readonly RedisNode[], target: ImportTarget) {
    this.#nodes = nodes;
    this.#target = target;
    this.#writer = new KeyWriter(target.link, target.namespace, {
      addKey: (reason, _namespace, key) => {
        this.#repairs.delete(key);
        this.#omit(reason, key);
      },
    });
  }

  get writes(): number {
    return this.#writer.written;
  }

  /** Compares every key that Redis has. With `overwrites`, each is written regardless of what the namespace holds. */
  async scanSource(show: Progress["show"], overwrites = false): Promise<void> {
    const { counts } = this;
    const total = await sizeOf(this.#nodes);
    for (const node of this.#nodes)
      for await (const keys of node.keys()) {
        await this.#compareAt(node, keys, overwrites);
        counts.sourceKeys += keys.length;
        show(Math.min(1, counts.sourceKeys / total), `${counts.sourceKeys} keys read from Redis`);
      }
  }

  /** Compares every key that only the namespace has. */
  async scanTarget(show: Progress["show"]): Promise<void> {
    const { counts } = this;
    for await (const keys of keysIn(this.#target.link, this.#target.namespace.name, "")) {
      for (const node of this.#nodes) {
        const types = await node.types(keys.filter((key) => node.holds(key)));
        await this.#compareAt(
          node,
          types.filter(({ type }) => type === "none").map(({ key }) => key),
        );
      }
      counts.targetKeys += keys.length;
      show(
        Math.min(1, counts.targetKeys / counts.sourceKeys),
        `${counts.targetKeys} keys of the namespace checked`,
      );
    }
  }

  async compareKeys(keys: readonly Buffer[]): Promise<void> {
    for (const node of this.#nodes) {
      const own = keys.filter((key) => node.holds(key));
      while (own.length > 0) await this.#compareAt(node, own.splice(-PAGE_KEYS));
    }
  }

  async #compareAt(node: RedisNode, keys: readonly Buffer[], overwrites = false): Promise<void> {
    const { link, written } = this.#target;
    const options = { limits: link.cluster, readsStrings: true, nowMs: () => link.nowMs() };
    const toleranceMs = node.hasExpireTime ? 0 : CLOCK_TOLERANCE_MS;
    for await (const batch of readKeys(node, keys, options)) {
      for (const each of batch) this.#reportLosses(each);
      const known = batch.filter(
        ({ key, obstacle }) => obstacle !== "memory" && key.length <= link.cluster.keyBytesMax,
      );
      const held = await this.#readTarget(overwrites ? [] : known.map(({ key }) => key));
      const writes = known.flatMap((each) => this.#decide(each, held.get(each.key) ?? [], toleranceMs) ?? []);
      await this.#writer.add(writes, true);
      await this.#writer.flush();
      for (const { key, values } of writes) if (values.length === 0) written?.forget(key);
      this.counts.repaired += this.#repairs.size;
      this.#repairs.clear();
      // An unread key may still have an earlier value of the import, so only a read can show that the record is obsolete.
      for (const { key, value } of known)
        if (value === undefined && held.get(key)?.length === 0) written?.forget(key);
    }
  }

  #reportLosses({ key, obstacle, hasExpiringFields }: SourceKey): void {
    if (obstacle === "memory") {
      this.counts.different++;
      this.#omit("are too large to read while Redis is this close to its memory limit; raise maxmemory", key);
    } else if (obstacle !== undefined) this.#omit("have an unsupported type or exceed a size limit", key);
    else if (hasExpiringFields === true)
      this.#omit("have hash fields that expire in Redis (HEXPIRE), but will not expire in kvorum", key);
  }

  /** Returns the write that makes a key equal to its source, if one is needed and allowed. `held` has the key's siblings. */
  #decide(
    { key, value, obstacle }: SourceKey,
    held: readonly Summary[],
    toleranceMs: number,
  ): KeyState | null {
    const { link, written } = this.#target;
    const wanted = value === undefined ? [] : [summaryOf(value)];
    const difference = differenceOf(wanted[0], held, toleranceMs);
    if (difference === null) {
      this.counts.equal += wanted.length;
      // Recording an equal value lets an import resume on a machine that lacks the earlier record.
      written?.add(key, held.map(identityOf));
      return null;
    }
    const isExpiring =
      (wanted.length === 0 || held.length === 0) &&
      [...wanted, ...held].every(
        ({ expiryMs }) => expiryMs > 0 && expiryMs <= link.nowMs() + CLOCK_TOLERANCE_MS,
      );
    if (written?.has(key, held.map(identityOf)) === true) {
      written.add(key, [...wanted, ...held].map(identityOf));
      if (!isExpiring) this.#repairs.add(key);
      return { key, values: value === undefined ? [] : [value] };
    }
    if (isExpiring || obstacle !== undefined) return null;
    this.counts.different++;
    this.#omit(
      written === null
        ? difference
        : `${difference}, and were kept because this import did not write them (if an earlier import did, delete them and run the command again)`,
      key,
    );
    return null;
  }

  async #readTarget(keys: Buffer[]): Promise<Map<Buffer, Summary[]>> {
    const { link, namespace } = this.#target;
    const held = new Map<Buffer, Summary[]>();
    const readMissing = async (batch: readonly Buffer[]): Promise<void> => {
      const due = batch.filter((key) => !held.has(key));
      const replies = await link.atAny((connection) =>
        inNamespace(
          connection,
          namespace.name,
          due.map((key) => ["KV.GET", key]),
        ),
      );
      for (const [at, key] of due.entries()) {
        const reply = replies[at];
        if (!(reply instanceof Failure))
          held.set(key, new ReplyMap(reply, "the key").maps("versions").map(summaryOfVersion));
      }
      const failure = replies.find((reply) => reply instanceof Failure);
      if (failure !== undefined) throw failure;
    };
    const work = async (): Promise<void> => {
      while (keys.length > 0) {
        const batch = keys.splice(-READ_KEYS);
        await link.withRetries(() => readMissing(batch));
      }
    };
    await Promise.all(Array.from({ length: READS_AT_ONCE }, work));
    return held;
  }

  #omit(reason: string, key: Uint8Array): void {
    this.omissions.addKey(reason, this.#target.namespace.name, key);
  }
}

/** Completes the phrase "keys that …". Returns null if both sides are equal. */
function differenceOf(
  wanted: Summary | undefined,
  held: readonly Summary[],
  toleranceMs: number,
): string | null {
  if (wanted === undefined) return held.length === 0 ? null : "exist only in kvorum";
  if (held.length === 0) return "exist only in Redis";
  if (held.some(({ type }) => type !== wanted.type)) return "have a different type";
  if (held.some(({ content }) => content !== wanted.content)) return "have a different value";
  if (held.some(({ expiryMs }) => Math.abs(expiryMs - wanted.expiryMs) > toleranceMs))
    return "have a different expiration time";
  return null;
}

function summaryOfVersion(version: ReplyMap): Summary {
  return summaryOf({
    type: version.valueType(),
    value: version.bytes("value"),
    expiryMs: version.optionalNumber("expires_ms"),
  });
}

/** The fingerprint ignores the notation of scores, and the order of entries except in a list. */
function summaryOf({ type, value, expiryMs }: Value): Summary {
  if (type === "string" || type === "list") return { type, expiryMs, content: fingerprint(value) };
  const stored = (decodeItems(value) ?? []).map(bufferOf);
  const items = type === "zset" ? withShortScores(stored) : stored;
  const width = ITEMS_PER_FIELD[type];
  const entries = items.flatMap((name, at) => (at % width === 0 ? [{ name, at }] : []));
  entries.sort((one, other) => one.name.compare(other.name));
  return {
    type,
    expiryMs,
    content: fingerprint(encodeItems(entries.flatMap(({ at }) => items.slice(at, at + width)))),
  };
}

function identityOf({ type, content, expiryMs }: Summary): bigint {
  return fingerprint(`${type} ${content} ${expiryMs}`);
}
