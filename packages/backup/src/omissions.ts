/**
 * Reports omissions of restores, undos, imports, exports and feeds (design/backup.md#completeness). Data that
 * is in the source but is, or may be, missing from the result is counted and named here. A command has
 * succeeded only if its `Omissions` are empty.
 */
import { type Bytes, assert, copyBytes } from "@kvorum/core/for-backup";

export interface OmittedKey {
  readonly namespace: string;
  readonly key: Bytes;
}

export interface Omission {
  /** Completes the phrase "keys that …". */
  readonly reason: string;
  readonly count: number;
  /** The first `NAMED_MAX` of the keys. */
  readonly keys: readonly OmittedKey[];
}

const NAMED_MAX = 1_000;

export class Omissions {
  readonly #byReason = new Map<string, { count: number; readonly keys: OmittedKey[] }>();
  readonly #warnings = new Set<string>();

  addKey(reason: string, namespace: string, key: Bytes): void {
    assert(reason !== "", "an omission has a reason");
    const omission = this.#byReason.get(reason) ?? { count: 0, keys: [] };
    this.#byReason.set(reason, omission);
    if (++omission.count <= NAMED_MAX) omission.keys.push({ namespace, key: copyBytes(key) });
  }

  /** Records something that may be missing, and whose keys are unknown. Equal texts count once. */
  addWarning(text: string): void {
    assert(text !== "", "a warning has a text");
    this.#warnings.add(text);
  }

  addAll({ keys, warnings }: Pick<Omissions, "keys" | "warnings">): void {
    for (const text of warnings) this.addWarning(text);
    for (const { reason, count, keys: named } of keys) {
      const own = this.#byReason.get(reason) ?? { count: 0, keys: [] };
      this.#byReason.set(reason, {
        count: own.count + count,
        keys: [...own.keys, ...named].slice(0, NAMED_MAX),
      });
    }
  }

  get keys(): Omission[] {
    return [...this.#byReason].map(([reason, { count, keys }]) => ({ reason, count, keys }));
  }

  get warnings(): string[] {
    return [...this.#warnings];
  }

  get isEmpty(): boolean {
    return this.#byReason.size === 0 && this.#warnings.size === 0;
  }
}
