/**
 * Cache from byte keys to byte values that the garbage collector does not have to trace: items are stored in
 * a ring buffer of large segments, and found through a hash index in typed arrays. The oldest item is
 * overwritten first; callers keep an old item that they read by putting it again (see `isOld`). An item costs
 * 32 bytes beyond key and value, where objects would cost 700. After Rumble, Kejriwal, Ousterhout,
 * "Log-structured Memory for DRAM-based Storage" (FAST 2014), without the cleaner.
 *
 * Doubling the hash index of a cache would hold the event loop, for 117 ms at four million items. The index
 * therefore grows to its final size as soon as the cache has a few hundred items. It does not start at that
 * size, because the simulator creates thousands of caches that stay nearly empty.
 */
import { assert } from "./assert.ts";
import type { Bytes } from "./bytes.ts";

/** Callback for an item that is evicted to make room. `key` and `value` are valid only during the call. */
export interface EvictionHandler {
  onEvicted(key: Bytes, hash: number, value: Bytes): void;
}

/** Size of a segment of the ring. Items never span segments, so this is also the largest item. */
const SEGMENT_BYTES = 4 * 1024 * 1024;
/** Initial allocation of a segment. It doubles as the segment fills, so a nearly empty cache stays small. */
const SEGMENT_BYTES_MIN = 16 * 1024;
/** Size of an item's header, three 32-bit words: hash, key length, value length. */
const HEADER_BYTES = 12;
/** Marker stored in the hash word of a header: the rest of the segment is unused. */
const SKIP = -1;
const SKIP_BYTES = 4;
const NOWHERE = -1;
/**
 * The index has only two sizes, because growing a large one holds the event loop: for 117 ms at four million
 * items. It starts with this many slots, so that a nearly empty cache stays small, and then grows once, to at
 * least a slot for every `BYTES_PER_SLOT` of the ring.
 */
const SLOTS_MIN = 1_024;
const BYTES_PER_SLOT = 84;
/** Probes get long in a fuller index, so a cache of tiny items evicts before its ring is full. */
const LOAD_MAX = 3 / 4;

interface Segment {
  readonly bytes: Bytes;
  readonly words: Int32Array;
}

/** Bytes that an item counts against `bytesMax`: header, key and value, rounded up to a multiple of 4. */
export function cachedBytes(keyBytes: number, valueBytes: number): number {
  return (HEADER_BYTES + keyBytes + valueBytes + 3) & ~3;
}

export class ByteCache {
  readonly #segmentBytes: number;
  readonly #capacity: number;
  readonly #evicted: EvictionHandler | null;
  readonly #segments: Segment[] = [];
  /** Ring offsets: the next item goes to `#head`, the oldest is at `#tail`, and `#taken` lie between. */
  #head = 0;
  #tail = 0;
  #taken = 0;
  #size = 0;
  #valueBytes = 0;
  /** Hash index with linear probing: `#marks` holds hash + 1, or 0 if free, and `#ringOffsets` the item. */
  #marks = new Int32Array(SLOTS_MIN);
  #ringOffsets = new Float64Array(SLOTS_MIN);

  /** `bytesMax` bounds the items, as `cachedBytes` counts them, plus the gaps at the ends of segments. */
  constructor(bytesMax: number, evicted: EvictionHandler | null) {
    this.#segmentBytes = Math.min(SEGMENT_BYTES, Math.floor(bytesMax / 4) * 4);
    const segments = this.#segmentBytes === 0 ? 0 : Math.floor(bytesMax / this.#segmentBytes);
    this.#capacity = segments * this.#segmentBytes;
    this.#evicted = evicted;
  }

  get size(): number {
    return this.#size;
  }

  /** Total bytes of the cached values, without keys and headers. */
  get valueBytes(): number {
    return this.#valueBytes;
  }

  /** The ring offset of the key's item, valid until the next `put`; -1 if absent. `hash` is its `keyHash`. */
  find(key: Bytes, hash: number): number {
    const at = this.#slotOf(key, hash);
    return at === NOWHERE ? NOWHERE : (this.#ringOffsets[at] ?? NOWHERE);
  }

  /** Returns a view of the value at `ringOffset`. The view is valid until the next `put`. */
  view(ringOffset: number): Bytes {
    const { bytes, words } = this.#segmentAt(ringOffset);
    const at = ringOffset % this.#segmentBytes;
    const from = at + HEADER_BYTES + (words[(at >> 2) + 1] ?? 0);
    return bytes.subarray(from, from + (words[(at >> 2) + 2] ?? 0));
  }

  /** Whether the item at `ringOffset` is close to eviction, that is, in the oldest quarter of the ring. */
  isOld(ringOffset: number): boolean {
    const age = this.#head > ringOffset ? this.#head - ringOffset : this.#head + this.#capacity - ringOffset;
    return age > this.#capacity * 0.75;
  }

  /**
   * Stores a copy of `value` and replaces the key's old item. `key` and `value` must not be views into this
   * cache. Returns false if the item is larger than a segment; the key is then absent.
   */
  put(key: Bytes, hash: number, value: Bytes): boolean {
    const size = cachedBytes(key.length, value.length);
    const there = this.#slotOf(key, hash);
    if (there !== NOWHERE) {
      if (this.#overwrite(this.#ringOffsets[there] ?? 0, key, value)) return true;
      this.#removeAt(there);
    }
    if (size > this.#segmentBytes) return false;
    if (this.#size >= LOAD_MAX * this.#marks.length) this.#makeRoomInIndex();
    const left = this.#segmentBytes - (this.#head % this.#segmentBytes);
    if (left < size) this.#skip(left);
    while (this.#capacity - this.#taken < size) this.#evictOldest();
    const ringOffset = this.#head;
    const { bytes, words } = this.#reserveAt(ringOffset, size);
    const at = ringOffset % this.#segmentBytes;
    words[at >> 2] = hash;
    words[(at >> 2) + 1] = key.length;
    words[(at >> 2) + 2] = value.length;
    bytes.set(key, at + HEADER_BYTES);
    bytes.set(value, at + HEADER_BYTES + key.length);
    this.#advanceHead(size);
    this.#enter(hash + 1, ringOffset);
    this.#size++;
    this.#valueBytes += value.length;
    return true;
  }

  remove(key: Bytes, hash: number): void {
    const slot = this.#slotOf(key, hash);
    if (slot !== NOWHERE) this.#removeAt(slot);
  }

  #overwrite(ringOffset: number, key: Bytes, value: Bytes): boolean {
    const { bytes, words } = this.#segmentAt(ringOffset);
    const at = ringOffset % this.#segmentBytes;
    if (words[(at >> 2) + 2] !== value.length || this.isOld(ringOffset)) return false;
    bytes.set(value, at + HEADER_BYTES + key.length);
    return true;
  }

  #removeAt(slot: number): void {
    const ringOffset = this.#ringOffsets[slot] ?? 0;
    const { words } = this.#segmentAt(ringOffset);
    this.#unindex(slot, words[((ringOffset % this.#segmentBytes) >> 2) + 2] ?? 0);
  }

  #unindex(slot: number, valueBytes: number): void {
    this.#closeGap(slot);
    this.#size--;
    this.#valueBytes -= valueBytes;
  }

  #segmentAt(ringOffset: number): Segment {
    const segment = this.#segments[Math.floor(ringOffset / this.#segmentBytes)];
    assert(segment !== undefined, "an item must be in an allocated segment");
    return segment;
  }

  /** Returns the segment at `ringOffset`, allocated or grown so that `size` bytes fit from there on. */
  #reserveAt(ringOffset: number, size: number): Segment {
    const number = Math.floor(ringOffset / this.#segmentBytes);
    const end = (ringOffset % this.#segmentBytes) + size;
    const there = this.#segments[number];
    if (there !== undefined && there.bytes.length >= end) return there;
    let length = SEGMENT_BYTES_MIN;
    while (length < end) length *= 2;
    const bytes = new Uint8Array(Math.min(length, this.#segmentBytes));
    if (there !== undefined) bytes.set(there.bytes);
    const segment = { bytes, words: new Int32Array(bytes.buffer) };
    // Segments are first used in order, so this leaves no holes in the array.
    this.#segments[number] = segment;
    return segment;
  }

  #advanceHead(count: number): void {
    this.#taken += count;
    this.#head += count;
    if (this.#head === this.#capacity) this.#head = 0;
  }

  /** Skips the `left` bytes that remain in the current segment, so that the next item starts a new one. */
  #skip(left: number): void {
    while (this.#capacity - this.#taken < left) this.#evictOldest();
    const at = this.#head % this.#segmentBytes;
    this.#reserveAt(this.#head, SKIP_BYTES).words[at >> 2] = SKIP;
    this.#advanceHead(left);
  }

  #evictOldest(): void {
    const ringOffset = this.#tail;
    const { bytes, words } = this.#segmentAt(ringOffset);
    const at = ringOffset % this.#segmentBytes;
    const hash = words[at >> 2] ?? SKIP;
    if (hash === SKIP) {
      this.#advanceTail(this.#segmentBytes - at);
      return;
    }
    const keyBytes = words[(at >> 2) + 1] ?? 0;
    const valueBytes = words[(at >> 2) + 2] ?? 0;
    const slot = this.#slotOfOffset(hash, ringOffset);
    if (slot !== NOWHERE) {
      this.#unindex(slot, valueBytes);
      const from = at + HEADER_BYTES;
      const key = bytes.subarray(from, from + keyBytes);
      this.#evicted?.onEvicted(key, hash, bytes.subarray(from + keyBytes, from + keyBytes + valueBytes));
    }
    this.#advanceTail(cachedBytes(keyBytes, valueBytes));
  }

  #advanceTail(count: number): void {
    this.#taken -= count;
    this.#tail += count;
    if (this.#tail === this.#capacity) this.#tail = 0;
  }

  #slotOf(key: Bytes, hash: number): number {
    const marks = this.#marks;
    const mask = marks.length - 1;
    const mark = hash + 1;
    for (let at = hash & mask; ; at = (at + 1) & mask) {
      const here = marks[at] ?? 0;
      if (here === 0) return NOWHERE;
      if (here === mark && this.#isOfKey(this.#ringOffsets[at] ?? 0, key)) return at;
    }
  }

  #slotOfOffset(hash: number, ringOffset: number): number {
    const marks = this.#marks;
    const mask = marks.length - 1;
    for (let at = hash & mask; ; at = (at + 1) & mask) {
      const here = marks[at] ?? 0;
      if (here === 0) return NOWHERE;
      if (here === hash + 1 && this.#ringOffsets[at] === ringOffset) return at;
    }
  }

  #isOfKey(ringOffset: number, key: Bytes): boolean {
    const { bytes, words } = this.#segmentAt(ringOffset);
    const at = ringOffset % this.#segmentBytes;
    if (words[(at >> 2) + 1] !== key.length) return false;
    const from = at + HEADER_BYTES;
    for (let i = 0; i < key.length; i++) if (bytes[from + i] !== key[i]) return false;
    return true;
  }

  #makeRoomInIndex(): void {
    let slots = this.#marks.length;
    while (slots * BYTES_PER_SLOT < this.#capacity) slots *= 2;
    if (slots > this.#marks.length) this.#growTo(slots);
    else while (this.#size >= LOAD_MAX * slots) this.#evictOldest();
  }

  #enter(mark: number, ringOffset: number): void {
    const mask = this.#marks.length - 1;
    let at = (mark - 1) & mask;
    while (this.#marks[at] !== 0) at = (at + 1) & mask;
    this.#marks[at] = mark;
    this.#ringOffsets[at] = ringOffset;
  }

  #growTo(slots: number): void {
    const marks = this.#marks;
    const ringOffsets = this.#ringOffsets;
    this.#marks = new Int32Array(slots);
    this.#ringOffsets = new Float64Array(slots);
    for (let at = 0; at < marks.length; at++) {
      const mark = marks[at] ?? 0;
      if (mark !== 0) this.#enter(mark, ringOffsets[at] ?? 0);
    }
  }

  /** Frees an index slot, and shifts back entries that probed past it (Knuth, volume 3, algorithm 6.4R). */
  #closeGap(slot: number): void {
    const marks = this.#marks;
    const mask = marks.length - 1;
    let gap = slot;
    for (let at = (slot + 1) & mask; marks[at] !== 0; at = (at + 1) & mask) {
      const mark = marks[at] ?? 0;
      const probeDistance = (at - ((mark - 1) & mask)) & mask;
      if (probeDistance < ((at - gap) & mask)) continue;
      marks[gap] = mark;
      this.#ringOffsets[gap] = this.#ringOffsets[at] ?? 0;
      gap = at;
    }
    marks[gap] = 0;
  }
}
