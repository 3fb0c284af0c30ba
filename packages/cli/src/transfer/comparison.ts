/**
 * Compares keys in Redis with those in a namespace, and repairs the differences. An import copies, follows
 * and verifies with this one operation (design/backup.md#imports).
 *
 * The import separately checks what a comparison cannot show: that no slot has moved, that a replica has
 * caught up with its master, and that the clocks agree. A repair replaces only values that the import itself
 * has written, so that it does not overwrite clients that have already switched.
 */
import { Omissions } from "@kvorum/backup";
import { assert } from "@kvorum/core";
import type { RegionLink } from "../client/region-link.ts";
import type { Progress } from "../output/progress.ts";
import type { ChangedKeys } from "./changed-keys.ts";
import { type Summary, identityOf, readHeld, summaryOf } from "./held-values.ts";
import { type KeyState, KeyWriter } from "./key-writer.ts";
import { type RedisNode, sizeOf } from "./redis-source.ts";
import { type SourceKey, readKeys } from "./source-keys.ts";
import { recordOffset } from "./source-masters.ts";
import { type ImportEffects, type Namespace, keysIn } from "./target.ts";
import { type Mode, verdictOn } from "./verdict.ts";
import type { WrittenValues } from "./written-values.ts";

/** The clocks of Redis and the cluster may differ by this much, so a key may expire earlier in one. */
export const CLOCK_TOLERANCE_MS = 5_000;
const PAGE_KEYS = 1_000;
const KEPT =
  ", and were kept because this import did not write them (if an earlier import did, delete them and run the command again)";

export interface ImportTarget {
  readonly link: RegionLink;
  readonly namespace: Namespace;
  /** The values that the import has written. Null for `--compare`. */
  readonly written: WrittenValues | null;
  /** Null unless the import follows Redis. */
  readonly changes: ChangedKeys | null;
}

export class Comparison {
  readonly counts = {
    sourceKeys: 0,
    targetKeys: 0,
    /** The importable keys that were equal, that were made equal, and that were left different. */
    equal: 0,
    repaired: 0,
    different: 0,
  };
  readonly omissions = new Omissions();
  /** The keys that were (or in a `report`, would be) added or replaced, and those still to be `deleted`. */
  readonly effects: ImportEffects = { added: 0, replaced: 0, deleted: 0 };
  readonly #mode: Mode;
  /** The number of keys that may still be deleted; 0 or less if none may. */
  #deletesLeft = 0;
  readonly #nodes: readonly RedisNode[];
  readonly #target: ImportTarget;
  readonly #writer: KeyWriter;
  /** The keys of the current batch that count as repaired unless the cluster rejects them. */
  readonly #repairs = new Set<Uint8Array>();

  constructor(nodes: readonly RedisNode[], target: ImportTarget, mode: Mode) {
    this.#mode = mode;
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

  async scanSource(show: Progress["show"]): Promise<void> {
    const { counts } = this;
    const total = await sizeOf(this.#nodes);
    for (const node of this.#nodes)
      for await (const keys of node.keys()) {
        await this.#compareAt(node, keys);
        counts.sourceKeys += keys.length;
        show(Math.min(1, counts.sourceKeys / total), `${counts.sourceKeys} keys read from Redis`);
      }
  }

  /** Compares every key that only the namespace has, and deletes at most `deletesMax` of them. */
  async scanTarget(show: Progress["show"], deletesMax = 0): Promise<void> {
    const { counts } = this;
    this.#deletesLeft = deletesMax;
    for await (const keys of keysIn(this.#target.link, this.#target.namespace.name)) {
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

  /** Compares keys that Redis reported as changed. They may be deleted, because a client asked for it. */
  async compareKeys(keys: readonly Buffer[]): Promise<void> {
    this.#deletesLeft = Infinity;
    for (const node of this.#nodes) {
      const own = keys.filter((key) => node.holds(key));
      while (own.length > 0) await this.#compareAt(node, own.splice(-PAGE_KEYS));
    }
  }

  async #compareAt(node: RedisNode, keys: readonly Buffer[]): Promise<void> {
    const { link, namespace, changes } = this.#target;
    const written = this.#mode === "report" ? null : this.#target.written;
    const options = { limits: link.cluster, readsStrings: true, nowMs: () => link.nowMs() };
    const toleranceMs = node.hasExpireTime ? 0 : CLOCK_TOLERANCE_MS;
    for await (const batch of readKeys(node, keys, options)) {
      for (const each of batch) this.#reportLosses(each);
      const known = batch.filter(
        ({ key, obstacle }) => obstacle !== "memory" && key.length <= link.cluster.keyBytesMax,
      );
      const held = await readHeld(
        link,
        namespace.name,
        known.map(({ key }) => key),
      );
      // The keys may be missing because Redis was flushed just now.
      if (known.some(({ type }) => type === "none")) await changes?.catchUp();
      const writes = known.flatMap((each) => this.#decide(each, held.get(each.key) ?? [], toleranceMs) ?? []);
      if (written !== null && writes.length > 0) await recordOffset(node, written);
      await this.#writer.add(writes, true);
      await this.#writer.flush();
      for (const { key, values } of writes) if (values.length === 0) written?.forget(key);
      this.counts.repaired += this.#repairs.size;
      this.#repairs.clear();
      // An unread key may still have an imported value, so only a read shows that the record is obsolete.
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

  /** The write that makes a key equal to its source, if needed and allowed. `held` has its siblings. */
  #decide(
    { key, value, obstacle }: SourceKey,
    held: readonly Summary[],
    toleranceMs: number,
  ): KeyState | null {
    const { link, written } = this.#target;
    const isReport = this.#mode === "report";
    const wanted = value === undefined ? [] : [summaryOf(value)];
    const sides = [...wanted, ...held];
    const difference = differenceOf(wanted[0], held, toleranceMs);
    const soonMs = link.nowMs() + CLOCK_TOLERANCE_MS;
    const isExpiring =
      (wanted.length === 0 || held.length === 0) &&
      sides.every(({ expiryMs }) => expiryMs > 0 && expiryMs <= soonMs);
    const verdict = verdictOn(this.#mode, {
      source: value !== undefined ? "value" : obstacle === undefined ? "nothing" : "unsupported",
      isEqual: difference === null,
      isOwn: difference !== null && written?.has(key, held.map(identityOf)) === true,
      isExpiring,
    });
    if (value !== undefined && difference !== null && (isReport || verdict === "write"))
      this.effects[held.length === 0 ? "added" : "replaced"]++;
    if (verdict === "equal") {
      this.counts.equal += wanted.length;
      // Recording an equal value lets an import resume on a machine that lacks the earlier record.
      if (!isReport) written?.add(key, held.map(identityOf));
    } else if (verdict === "different") {
      this.counts.different++;
      this.#omit(`${difference}${isReport ? "" : KEPT}`, key);
    } else if (verdict === "write" || (verdict === "surplus" && this.#mayDelete(key))) {
      assert(!isReport, "a report writes nothing");
      written?.add(key, sides.map(identityOf));
      if (!isExpiring) this.#repairs.add(key);
      return { key, values: value === undefined ? [] : [value] };
    }
    return null;
  }

  /** Uses up one of the permitted deletes, or else counts the key as still to be deleted. */
  #mayDelete(key: Buffer): boolean {
    if (this.#deletesLeft-- > 0) return true;
    // A tracked delete is copied with the other changes, and does not count toward the limit on repairs.
    if (this.#target.changes?.has(key) !== true) this.effects.deleted++;
    return false;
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
