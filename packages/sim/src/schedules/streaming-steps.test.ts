/**
 * Each step of streaming, interleaved at random with everything else that uses the same keys, and a planted
 * bug for each rule.
 */
import { streamingProblems } from "@kvorum/core/testing";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { type Patch, loadPatched, patchedSources } from "../mutants/patched-core.ts";

const SEEDS = IS_NIGHTLY ? 1_200 : 48;
const PIECE = "repair/streaming/piece.ts";
const SENDER = "repair/streaming/stream-sender.ts";
const RECEIVER = "repair/streaming/stream-receiver.ts";
const STORE = "storage/records/record-store.ts";
const STORAGE = "storage/journal/journaled-storage.ts";
const TREES = "repair/hashtree/hash-trees.ts";

const BUGS: readonly (readonly [bug: string, problem: RegExp, ...patches: Patch[]])[] = [
  [
    "hash trees are not stored as unknown",
    /wrong after a power cut/,
    patch("repair/hashtree/tree-store.ts", "trees.isComparable(slot)", "trees.exact[slot] === 1"),
  ],
  [
    "the unknown hash trees are not synced first",
    /wrong after a power cut/,
    patch(PIECE, "issuer.saveNow(resume)", "resume()"),
  ],
  [
    "a key in use is overwritten",
    /hash tree|by a write|read misses/,
    patch(PIECE, "store.isUntouched(key, own.watch)", "own.watch.isUnchanged(key)"),
  ],
  [
    "a key that was just written is overwritten",
    /hash tree|by a write/,
    patch(PIECE, "store.isUntouched(key, own.watch)", "store.inUse(key) === null"),
  ],
  [
    "rows that are not ingested are dropped",
    /by the end of the stream/,
    patch(PIECE, "sorted.merged.push({ key, value, stored });", "continue;"),
  ],
  [
    "ingested rows are not added to the hash trees",
    /hash tree/,
    patch(PIECE, "hashTrees.trees.apply(change);", ""),
  ],
  [
    "a recent record bypasses the backup",
    /backup needs/,
    patch(PIECE, "covered - limits.recordAgeMsMax * HLC_TICKS", "covered"),
  ],
  [
    "a record from another region bypasses the backup",
    /backup needs/,
    patch(PIECE, "from === here || isGap", "true"),
  ],
  [
    "the receiver ignores its disk reserve",
    /into the disk reserve/,
    patch(PIECE, "admitted = copyable(rows.length)", 'admitted = "OK"'),
  ],
  [
    "a partition is loaded after it has left",
    /removed partition/,
    patch(PIECE, 'if (!exchange.isWanted(share)) return "EPOCH";', ""),
  ],
  [
    "the engine is not flushed",
    /missing after a power cut/,
    patch(RECEIVER, "pieces.some(({ rows }) => rows > 0)", "false"),
  ],
  [
    "the journal is replayed over a flushed piece",
    /after a power cut/,
    patch(
      RECEIVER,
      "flush(storage)",
      "(function* () { yield (onEngine) => storage.engine.flush({ onEngine }, 0); })()",
    ),
    patch(STORAGE, "this.#engine = deps.engine;", "this.engine = this.#engine = deps.engine;"),
  ],
  [
    "a failed piece stays open",
    /stays open/,
    patch(RECEIVER, "this.#unflushed.push(piece);", 'if (code === "OK") this.#unflushed.push(piece);'),
  ],
  [
    "a read or tombstone GC relies on an unflushed record",
    /by a read/,
    patch(STORE, "this.unflushed.has(entry.key)", "false"),
  ],
  [
    "an exchange relies on an unflushed record",
    /by a page/,
    patch("storage/records/record-store.ts", "overlaps(each, range)", "false"),
  ],
  [
    "a slot's digest includes unflushed records",
    /by a digest/,
    patch("repair/antientropy/digest-calls.ts", "trees.isComparable(slot)", "trees.exact[slot] === 1"),
  ],
  [
    "a partition's digest includes unflushed records",
    /by a digest/,
    patch("repair/hashtree/slot-trees.ts", "&& !isLoading", ""),
  ],
  [
    "the cache still knows a key as absent",
    /read misses/,
    patch(
      STORE,
      "this.#cache.evictSlots({ first: slotOfRecordKey(first), last: slotOfRecordKey(last) });",
      "",
    ),
  ],
  ["the Bloom filter calls ingested keys absent", /read misses/, patch(STORAGE, "this.#stored = null;", "")],
  [
    "a read overtakes an ingestion",
    /read misses|hash tree/,
    patch(STORAGE, "overlapping === undefined", "true"),
  ],
  [
    "two streams ingest the same key",
    /hash tree/,
    patch("storage/range-watch.ts", "watch !== own &&", "false &&"),
  ],
  [
    "the scrub replaces the tree of a loading slot",
    /hash tree/,
    patch(TREES, "|| trees.loading[slot] !== 0", ""),
  ],
  [
    "the scrub keeps a tree from before the piece",
    /hash tree/,
    patch(TREES, "this.#invalidate({ first: slot, last: slot });", ""),
  ],
  [
    "the sender does not flush before a checkpoint",
    /purged key/,
    patch(SENDER, "flush(storage)", "(function* () {})()"),
  ],
  ["a checkpoint predates the stream", /purged key/, patch(SENDER, "Math.max(since,", "Math.max(0,")],
  [
    "a checkpoint is never renewed",
    /purged key/,
    patch(SENDER, "LIFETIME_FRACTION = 1 / 6", "LIFETIME_FRACTION = 1_000"),
  ],
  [
    "a checkpoint outlives its directory",
    /purged key/,
    patch(SENDER, "checkpoint.directoryId === directoryId()", "true"),
  ],
  [
    "a checkpoint is never released",
    /never released/,
    patch(SENDER, "this.#deps.bulkWorker?.releaseCheckpoint();", ""),
  ],
  [
    "a checkpoint pins files on a full disk",
    /on a full disk/,
    patch(SENDER, 'this.#deps.copyable(0) !== "DISKFULL"', "true"),
  ],
  ["all namespaces are sent", /not shared/, patch(SENDER, "share.has(id)", "true")],
];

test("streaming keeps every promise, whatever happens between its steps", () => {
  for (let seed = 0; seed < SEEDS; seed++) expect(streamingProblems(seed), `seed ${seed}`).toEqual([]);
});

test("the planted bugs apply to the current source of core", () => {
  for (const [, , ...patches] of BUGS) expect(() => patchedSources(patches)).not.toThrow();
});

if (IS_NIGHTLY)
  test.for(BUGS)("planted: %s", async ([, problem, ...patches]) => {
    const entry = `export * from "./fixtures/repair/interleavings.fixture.ts";`;
    const planted = await loadPatched<{ streamingProblems: typeof streamingProblems }>(entry, patches);
    const seeds = Array.from({ length: SEEDS }, (_, seed) => seed);
    expect(seeds.some((seed) => planted.streamingProblems(seed).some((text) => problem.test(text)))).toBe(
      true,
    );
  });
