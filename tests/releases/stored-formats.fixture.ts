/**
 * Describes the formats that are stored but never sent; `payloads.fixture.ts` has the others. Each sample
 * is written by the real encoder from fixed values, so it changes exactly when the format does.
 */
import { versionWithContext } from "../../packages/core/src/algorithms/merge/siblings.ts";
import { contextWith } from "../../packages/core/src/algorithms/version/causal-context.ts";
import { encodeSingle } from "../../packages/core/src/algorithms/version/record.ts";
import { seenOf } from "../../packages/core/src/algorithms/version/seen-context.ts";
import * as archive from "../../packages/backup/src/archive.ts";
import { feedState } from "../../packages/core/src/changes/feed-reader.ts";
import { writeChange } from "../../packages/core/src/changes/journal-call.ts";
import { storedIdentity } from "../../packages/core/src/changes/journal-identity.ts";
import { ByteWriter } from "../../packages/core/src/base/byte-writer.ts";
import { EMPTY_BYTES } from "../../packages/core/src/base/bytes.ts";
import { encodeItems } from "../../packages/core/src/base/items.ts";
import { hex, latin1Decode, latin1Encode } from "../../packages/core/src/base/utf8.ts";
import { abandonedList } from "../../packages/core/src/cluster/peers/split-watch.ts";
import { storedBook } from "../../packages/core/src/cluster/topology/address-book.ts";
import { flushesRow } from "../../packages/core/src/coordinator/scan/flushes.ts";
import { clearedRow } from "../../packages/core/src/membership/moves/namespace-cleanup.ts";
import { scrubPosition } from "../../packages/core/src/repair/hashtree/scrub.ts";
import { SlotTree } from "../../packages/core/src/repair/hashtree/slot-tree.ts";
import { TreeChange } from "../../packages/core/src/repair/hashtree/tree-change.ts";
import { DEPTH_MIN } from "../../packages/core/src/repair/hashtree/tree-digests.ts";
import { referenceRow } from "../../packages/core/src/repair/hints/hint-row.ts";
import { backlogSummary } from "../../packages/core/src/repair/hints/spilled-references.ts";
import { GcHistory } from "../../packages/core/src/repair/tombstone-gc/gc-history.ts";
import {
  GROUP_HEADER_BYTES,
  encodeCommitGroup,
  entryBytes,
} from "../../packages/core/src/storage/journal/commit-group-codec.ts";
import {
  appliedKey,
  closedKey,
  encodeMark,
  flushedKey,
} from "../../packages/core/src/storage/journal/engine-marks.ts";
import { encodeIdentity } from "../../packages/core/src/storage/journal/identity.ts";
import {
  encodeSegmentHeader,
  segmentName,
  spareName,
} from "../../packages/core/src/storage/journal/segment-header.ts";
import * as keyspace from "../../packages/core/src/storage/keyspace.ts";
import { directoryState } from "../../packages/core/src/storage/metadata-store.ts";

/** The codecs of stored rows and archive objects, by the name under which their modules use them. */
export const STORED_CODECS = {
  abandonedList,
  backlogSummary,
  chunkHeader: archive.chunkHeader,
  clearedRow,
  directoryState,
  feedState,
  flushesRow,
  "GcHistory.codec": GcHistory.codec,
  scrubPosition,
  snapshotPages: archive.snapshotPages,
  storedBook,
  storedIdentity,
};

const [KEY, VALUE] = [keyspace.recordKey(1, 2, latin1Encode("key")), latin1Encode("value")];

function written(write: (out: ByteWriter) => void): string {
  const out = new ByteWriter();
  write(out);
  return hex(out.view());
}

function commitGroup(): string {
  const [keys, values] = [
    [KEY, KEY, KEY, KEY],
    [VALUE, null, VALUE, VALUE],
  ];
  const bytes = values.reduce((sum, value) => sum + entryBytes(KEY, value), GROUP_HEADER_BYTES);
  const group = { sequence: 3, count: 4, keys, values, ranges: [2], copies: [3], bytes };
  const stamp = { syncedThrough: 2, flushedThrough: 1, seed: 5, moment: { stamp: 6, ms: 7 } };
  return written((out) => encodeCommitGroup(group, stamp, out));
}

/** The entry table of two values that were written with a context. */
function siblings(): string {
  const write = (clock: number) => ({
    dot: { member: 1, start: 2, clock },
    nowMs: 0,
    context: seenOf(null),
    after: { type: "string", value: VALUE, expiryMs: 0 } as const,
  });
  return hex(versionWithContext(versionWithContext(null, write(3)), write(4)).merge.entryTable);
}

/** A log entry and a snapshot of the hash tree of a slot with one expiring record. */
function trees(): string[] {
  const record = encodeSingle(contextWith(EMPTY_BYTES, 1, 2, 3), 1, 2, 3, "string", 1_800_000_000_000, VALUE);
  const change = new TreeChange().set(5, KEY, null, record);
  const tree = new SlotTree(DEPTH_MIN);
  tree.apply(0, change);
  return [written((out) => change.write(out)), written((out) => tree.write(out, { labelOf: () => 6 }))];
}

function archiveNames(): string[] {
  const stream = { region: "eu", slots: { first: 1, last: 2 } };
  const part = { shard: 1, startMs: 2, id: 3, part: 4 };
  const sizes = { bytes: 9, loggedBytes: 10 };
  return [
    archive.chunkName(stream, { sequence: 1, id: 2, parent: 3, priorStamp: 4, highStamp: 5, lowMs: 6 }),
    archive.partName(stream, part),
    archive.partName(stream, { ...part, beganStamp: 5, logFrom: 6, endedStamp: 7, endedMs: 8, ...sizes }),
    archive.usersName(stream, { stamp: 1, ms: 2, prior: 3 }),
    archive.retentionName({ version: 1, keepMs: 2 }),
    archive.restoreTestPrefix(stream),
    archive.DAMAGED,
  ];
}

export function storedSamples(): Record<string, unknown> {
  const segment = {
    cluster: "lab",
    member: 1,
    number: 2,
    firstSequence: 5,
    flushedThrough: 3,
    previousSequence: 4,
  };
  const keys = [
    keyspace.metadataKey("name"),
    keyspace.acceptorKey(KEY),
    keyspace.conflictKey({ instant: 1, number: 2 }),
    keyspace.treeSnapshotKey(1),
    keyspace.treeLogKey(1),
    ...(["reference", "region", "record"] as const).map((kind) => keyspace.hintKey(kind, 1, KEY)),
  ];
  return {
    ...Object.fromEntries(Object.entries(STORED_CODECS).map(([name, { layout }]) => [name, layout])),
    identity: latin1Decode(encodeIdentity({ format: 1, cluster: "lab", member: 2, createdBy: "kvorum" })),
    segment: [segmentName(1), spareName(1), hex(encodeSegmentHeader(segment))],
    commitGroup: commitGroup(),
    marks: [flushedKey(), appliedKey(), closedKey(), encodeMark(1, 2)].map(hex),
    keys: keys.map(hex),
    unfinishedKey: hex(keyspace.unfinishedKey(KEY)),
    items: hex(encodeItems([KEY, VALUE])),
    siblings: siblings(),
    hint: hex(referenceRow(1)),
    trees: trees(),
    change: written((out) => writeChange(out, { stamp: 1, ms: 2 }, KEY, VALUE)),
    archiveNames: archiveNames(),
  };
}
