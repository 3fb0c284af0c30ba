/**
 * Finds the most requested keys with Space-Saving (Metwally, Agrawal and El Abbadi, "Efficient computation of
 * frequent and top-k elements in data streams", 2005): a key without a counter takes over the lowest counter.
 * The counters are set-associative, like a CPU cache, so a key is only looked for in its own set. Rates are
 * never overestimated, and a key with more than one in `WAYS` requests is always found; in practice one in a
 * few hundred is enough.
 */
import { type Bytes, bytesEqual, compareBytes } from "../base/bytes.ts";
import { latin1Decode } from "../base/utf8.ts";

const SETS = 64;
const WAYS = 8;
/** Length of a counting window. Rates cover the current and the previous one, so a second under load. */
const WINDOW_MS = 500;
const EXTRAPOLATED_MIN = 10;

interface HotKey {
  readonly key: Bytes;
  readonly perSecond: number;
}

class Sketch {
  readonly #keys: (Bytes | null)[] = new Array<Bytes | null>(SETS * WAYS).fill(null);
  readonly #hashes = new Int32Array(SETS * WAYS);
  readonly #counts = new Int32Array(SETS * WAYS);
  /** The part of each count that stems from the counter's previous keys: the largest possible error. */
  readonly #inherited = new Int32Array(SETS * WAYS);
  #isEmpty = true;

  add(key: Bytes, hash: number): void {
    const first = (hash % SETS) * WAYS;
    let lowest = first;
    for (let at = first; at < first + WAYS; at++) {
      if (this.#hashes[at] === hash && this.#hasKeyAt(at, key)) {
        this.#counts[at] = (this.#counts[at] ?? 0) + 1;
        return;
      }
      if ((this.#counts[at] ?? 0) < (this.#counts[lowest] ?? 0)) lowest = at;
    }
    const count = this.#counts[lowest] ?? 0;
    this.#keys[lowest] = key;
    this.#hashes[lowest] = hash;
    this.#inherited[lowest] = count;
    this.#counts[lowest] = count + 1;
    this.#isEmpty = false;
  }

  clear(): void {
    if (this.#isEmpty) return;
    this.#keys.fill(null);
    this.#counts.fill(0);
    this.#isEmpty = true;
  }

  /** Adds each key's guaranteed count (its count minus the inherited part) to `sums`. */
  addTo(sums: Map<string, { key: Bytes; count: number }>): void {
    for (const [at, key] of this.#keys.entries()) {
      if (key === null) continue;
      const name = latin1Decode(key);
      const count = (this.#counts[at] ?? 0) - (this.#inherited[at] ?? 0);
      sums.set(name, { key, count: count + (sums.get(name)?.count ?? 0) });
    }
  }

  #hasKeyAt(at: number, key: Bytes): boolean {
    const held = this.#keys[at] ?? null;
    return held !== null && bytesEqual(held, key);
  }
}

/** A few requests are no rate to extrapolate from, or one in half a second would count as two per second. */
function rateOf(count: number, seconds: number): number {
  return count / (count < EXTRAPOLATED_MIN ? Math.max(1, seconds) : seconds);
}

export class HotKeys {
  #current = new Sketch();
  #before = new Sketch();
  #beganMs: number;
  #beforeMs = WINDOW_MS;

  constructor(nowMs: number) {
    this.#beganMs = nowMs;
  }

  /** Counts one request, and keeps `key` without copying. `hash` is a non-negative integer hash of it. */
  add(key: Bytes, hash: number, nowMs: number): void {
    if (nowMs - this.#beganMs >= WINDOW_MS) this.#rotateWindow(nowMs);
    this.#current.add(key, hash);
  }

  hottest(most: number, nowMs: number): HotKey[] {
    if (nowMs - this.#beganMs >= WINDOW_MS) this.#rotateWindow(nowMs);
    const seconds = (this.#beforeMs + nowMs - this.#beganMs) / 1_000;
    const sums = new Map<string, { key: Bytes; count: number }>();
    this.#before.addTo(sums);
    this.#current.addTo(sums);
    return [...sums.values()]
      .toSorted((a, b) => b.count - a.count || compareBytes(a.key, b.key))
      .slice(0, most)
      .map(({ key, count }) => ({ key, perSecond: rateOf(count, seconds) }));
  }

  #rotateWindow(nowMs: number): void {
    const lengthMs = nowMs - this.#beganMs;
    const spare = this.#before;
    spare.clear();
    this.#before = this.#current;
    this.#current = spare;
    this.#beforeMs = lengthMs;
    this.#beganMs = nowMs;
    // If the window ended more than its length ago, its counts are stale, so use an empty one instead.
    if (lengthMs < 2 * WINDOW_MS) return;
    this.#before.clear();
    this.#beforeMs = WINDOW_MS;
  }
}
