/** In-memory index of hints by key and target, in order of delivery, without records. */
import { type ByteKeyed, ByteMap, keyHash } from "../base/byte-map.ts";
import type { Bytes } from "../base/bytes.ts";
import { LruList, type LruNode } from "../base/lru.ts";
import type { MemberId } from "../model/member.ts";
import { type HintKind, type HintPlace, placeOfHintKey } from "../storage/keyspace.ts";
import { HintAges } from "./hint-ages.ts";

export class Hint implements ByteKeyed, LruNode<Hint> {
  newer: Hint | null = null;
  older: Hint | null = null;
  readonly key: Bytes;
  readonly hash: number;
  readonly kind: HintKind;
  readonly target: MemberId;
  /** Of the record: a view. */
  readonly storageKey: Bytes;
  /** When the first write came that it is for, ms since 1970. */
  readonly sinceMs: number;
  /** On disk, its key included. */
  bytes: number;
  /** Grows with every write that it is for. */
  revision = 0;
  /** See `HintKeeper.actorOf`. */
  actorStart = 0;
  /** It is out of the index, though it may be on its way still. Its key may have another one. */
  isForgotten = false;

  constructor(key: Bytes, { kind, target, storageKey }: HintPlace, bytes: number, sinceMs: number) {
    this.key = key;
    this.hash = keyHash(key);
    this.kind = kind;
    this.target = target;
    this.storageKey = storageKey;
    this.bytes = bytes;
    this.sinceMs = sinceMs;
  }
}

/** The hints for one member, or for one region. */
export class TargetHints {
  readonly target: MemberId;
  /** Those that are not on their way; the oldest goes next. */
  readonly queue = new LruList<Hint>();
  /**
   * Those that nothing takes that can be reached, and those whose records are refused. They are not in the queue, and hold up no
   * others. The next write of the same key brings them back.
   */
  readonly stranded = new Set<Hint>();
  readonly counts: Record<HintKind, number> = { reference: 0, region: 0, record: 0 };
  readonly bytes: Record<HintKind, number> = { reference: 0, region: 0, record: 0 };
  readonly #ages = new HintAges();

  constructor(target: MemberId) {
    this.target = target;
  }

  get size(): number {
    return this.counts.reference + this.counts.region + this.counts.record;
  }

  /** When the first write came that one of them is for, ms since 1970; Infinity when there is none. */
  get oldestMs(): number {
    return this.#ages.oldestMs;
  }

  count({ kind, sinceMs }: Hint): void {
    this.counts[kind]++;
    this.#ages.add(sinceMs);
  }

  discount({ kind, bytes, sinceMs }: Hint): void {
    this.counts[kind]--;
    this.bytes[kind] -= bytes;
    this.#ages.remove(sinceMs);
  }

  /** Those that can be delivered, or are on their way. */
  get deliverable(): number {
    return this.size - this.stranded.size;
  }

  /** Something may take them now. */
  refloat(): void {
    for (const hint of this.stranded) this.queue.touch(hint);
    this.stranded.clear();
  }
}

export class HintIndex {
  readonly #hints = new ByteMap<Hint>();
  #bytes = 0;
  readonly #targets = new Map<MemberId, TargetHints>();

  targetOf(member: MemberId): TargetHints {
    let target = this.#targets.get(member);
    if (target === undefined) {
      target = new TargetHints(member);
      this.#targets.set(member, target);
    }
    return target;
  }

  /** Of all targets. */
  get size(): number {
    return this.#hints.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get targets(): Iterable<TargetHints> {
    return this.#targets.values();
  }

  get(key: Bytes): Hint | null {
    return this.#hints.get(key, keyHash(key));
  }

  /** Notes a hint, or that it has changed; null for a key that is none. */
  note(key: Bytes, bytes: number, sinceMs: number): Hint | null {
    const place = placeOfHintKey(key);
    if (place === null) return null;
    let hint = this.get(key);
    const target = this.targetOf(place.target);
    if (hint === null) {
      hint = new Hint(key, place, 0, sinceMs);
      this.#hints.set(hint);
      target.count(hint);
      target.queue.touch(hint);
    } else if (target.stranded.delete(hint)) target.queue.touch(hint);
    target.bytes[hint.kind] += bytes - hint.bytes;
    this.#bytes += bytes - hint.bytes;
    hint.bytes = bytes;
    hint.revision++;
    return hint;
  }

  forget(key: Bytes): void {
    const hint = this.#hints.delete(key, keyHash(key));
    if (hint === null) return;
    hint.isForgotten = true;
    const target = this.targetOf(hint.target);
    if (!target.stranded.delete(hint)) target.queue.remove(hint);
    target.discount(hint);
    this.#bytes -= hint.bytes;
  }

  /** All for one member. */
  of(member: MemberId): Hint[] {
    return [...this.#hints].filter(({ target }) => target === member);
  }
}
