/**
 * Lets the workers of a backup share one parsing of the journal (design/backup.md#reading-journals). A page
 * is read once for all slots, and cached under the position at which it begins. Synced commit groups never
 * change, so a cached page never becomes wrong.
 *
 * Each worker needs only its own slots, but they are scattered over the whole journal. If the member parsed
 * the journal for each worker, its cost per write would grow with their number.
 *
 * - A page that reached the end of the journal counts as the last one for 200 ms, so that not every poll
 *   reads the file. The reply claims completeness only up to the moment at which that page was read.
 * - A page is freed once all running workers have passed it, and the cache holds at most 32 MiB. A worker
 *   that is further behind costs a parsing of its own, but never holds up the others.
 */
import { assert } from "../base/assert.ts";
import { ByteReader } from "../base/byte-reader.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import { type Task, wait } from "../base/task.ts";
import type { SlotRange } from "../algorithms/ring/placement.ts";
import { slotOfRecordKey } from "../storage/keyspace.ts";
import { type JournalCursor, type JournalPage, readChange } from "./journal-call.ts";

export interface SharedPagesDeps {
  /** Monotonic. */
  readonly nowMs: () => number;
  /** Reads about `bytesMax` of the journal, for all slots. The page is null if the journal is busy. */
  readonly read: (from: JournalCursor, bytesMax: number, ended: (page: JournalPage | null) => void) => void;
}

export const PAGE_BYTES = 512 * 1024;
const CACHE_BYTES_MAX = 32 * 1024 * 1024;
/** Each page counts as this much larger, which also limits the number of small pages. */
const PAGE_OVERHEAD_BYTES = 4_096;
/** Limits the duration of a request, and how far one worker gets ahead of the others with it. */
const READS_PER_REQUEST_MAX = 8;
/** A page at the journal's end stays the last for this long, so that not every request reads the file. */
const FRESH_MS = 200;

/** A page with the slot of each change, so that a worker's changes are copied without parsing others. */
class IndexedPage {
  readonly from: JournalCursor;
  readonly page: JournalPage;
  /** When the read began, in monotonic ms. */
  readonly readMs: number;
  readonly #slots: number[] = [];
  /** The offset at which each change begins, followed by the end of the last one. */
  readonly #offsets = [0];

  constructor(from: JournalCursor, page: JournalPage, readMs: number) {
    [this.from, this.page, this.readMs] = [from, page, readMs];
    for (const reader = new ByteReader(page.changes); reader.left > 0;) {
      this.#slots.push(slotOfRecordKey(readChange(reader).storageKey));
      assert(!reader.failed, "a page consists of whole changes");
      this.#offsets.push(page.changes.length - reader.left);
    }
  }

  get bytes(): number {
    return this.page.changes.buffer.byteLength + 16 * this.#slots.length + PAGE_OVERHEAD_BYTES;
  }

  copyTo(out: ByteWriter, { first, last }: SlotRange): void {
    const offsets = this.#offsets;
    this.#slots.forEach((slot, at) => {
      if (slot >= first && slot <= last) out.bytes(this.page.changes.subarray(offsets[at], offsets[at + 1]));
    });
  }
}

export class SharedPages {
  readonly #deps: SharedPagesDeps;
  /** By `keyOf` their beginning, in the order in which they were read. */
  readonly #pages = new Map<string, IndexedPage>();
  /** The requests that wait for each read in progress. */
  readonly #waiting = new Map<string, ((page: IndexedPage | null) => void)[]>();
  #bytes = 0;

  constructor(deps: SharedPagesDeps) {
    this.#deps = deps;
  }

  /** The changes in `slots` from consecutive pages, joined into one page. Null if the journal is busy. */
  *read(from: JournalCursor, slots: SlotRange): Task<JournalPage | null> {
    const out = new ByteWriter();
    let last: JournalPage | null = null;
    let isAtEnd = false;
    for (let reads = 0; out.length < PAGE_BYTES;) {
      const position: JournalCursor = last?.next ?? from;
      let found: IndexedPage | null = this.#pages.get(keyOf(position)) ?? null;
      if (found === null && !isAtEnd && reads++ < READS_PER_REQUEST_MAX)
        found = yield* wait<IndexedPage | null>((resume) => this.#load(position, resume));
      if (found === null) break;
      // A hole must be an empty page, so after other changes it is left to the next request.
      if (found.page.isHole && last !== null) break;
      if (found.page.isHole) return found.page;
      found.copyTo(out, slots);
      last = found.page;
      isAtEnd = !last.isMore && this.#deps.nowMs() - found.readMs <= FRESH_MS;
    }
    return last && { ...last, changes: out.view(), isMore: !isAtEnd, isRetired: last.isRetired && isAtEnd };
  }

  /** Frees the pages that have no commit group after `commit`. */
  release(commit: number): void {
    for (const [key, cached] of this.#pages) if (cached.page.next.commit <= commit) this.#remove(key, cached);
    assert(this.#pages.size > 0 || this.#bytes === 0, "an empty cache counts no bytes");
  }

  #load(from: JournalCursor, ended: (page: IndexedPage | null) => void): void {
    const key = keyOf(from);
    if (this.#waiting.get(key)?.push(ended) !== undefined) return;
    const waiting = [ended];
    const readMs = this.#deps.nowMs();
    this.#waiting.set(key, waiting);
    this.#deps.read(from, this.#bytesToBoundary(from), (page) => {
      this.#waiting.delete(key);
      const loaded = page && new IndexedPage(from, page, readMs);
      // The entries after the end of the journal are not known yet.
      if (loaded !== null && !loaded.page.isHole && loaded.page.next.commit > from.commit)
        this.#add(key, loaded);
      for (const resume of waiting) resume(loaded);
    });
  }

  /** A worker inside a cached page reads only the rest of it, so that it shares the following pages. */
  #bytesToBoundary({ commit, segment, offset }: JournalCursor): number {
    for (const { from, page } of this.#pages.values())
      if (from.commit < commit && commit < page.next.commit && page.next.segment === segment)
        return Math.min(PAGE_BYTES, Math.max(1, page.next.offset - offset));
    return PAGE_BYTES;
  }

  #add(key: string, added: IndexedPage): void {
    assert(!this.#pages.has(key), "a page is read only while it is not cached");
    this.#pages.set(key, added);
    this.#bytes += added.bytes;
    for (const [oldest, cached] of this.#pages) {
      if (this.#bytes <= CACHE_BYTES_MAX) return;
      this.#remove(oldest, cached);
    }
  }

  #remove(key: string, { bytes }: IndexedPage): void {
    this.#pages.delete(key);
    this.#bytes -= bytes;
  }
}

function keyOf({ directory, commit, segment, offset }: JournalCursor): string {
  return `${directory} ${commit} ${segment} ${offset}`;
}
