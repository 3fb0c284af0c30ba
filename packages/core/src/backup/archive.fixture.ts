/** In-memory archives with contents that a test specifies. */
import { ByteWriter } from "../base/byte-writer.ts";
import { EMPTY_BYTES } from "../base/bytes.ts";
import { type Task, TaskError, runTask, wait } from "../base/task.ts";
import { latin1Encode } from "../base/utf8.ts";
import { encode } from "../replication/calls/codec.ts";
import { type FollowedNamespace, NEVER, NOTHING_COVERED } from "./changes/coverage.ts";
import { type JournalChange, writeChange } from "./changes/journal-call.ts";
import type { Row } from "../ports/storage.ts";
import { SLOTS, slotOf } from "../algorithms/ring/slot.ts";
import { bucketStart, recordKey } from "../storage/keyspace.ts";
import { contextWith } from "../algorithms/version/causal-context.ts";
import type { Version } from "../algorithms/version/dot.ts";
import { HLC_TICKS } from "../algorithms/version/hlc.ts";
import { encodeRecord } from "../algorithms/version/record.ts";
import { type Archive, snapshotPages, chunkHeader, chunkName, partName, usersName } from "./archive.ts";

export const STREAM = { region: "a", slots: { first: 0, last: SLOTS - 1 } };
const USERS =
  '{"format":1,"users":[{"name":"alice","isOn":true,"needsNoPassword":true,"passwords":[],"commands":[],"keys":[],"namespaces":[]}]}';
export const momentAt = (ms: number) => ({ stamp: ms * HLC_TICKS, ms });
export const atOnce = <Value>(value: Value): Task<Value> => wait((resume) => resume(value));

/** Runs a task that never has to wait. */
export function finish<Result>(task: Task<Result>): Result {
  const outcomes: (Result | TaskError)[] = [];
  runTask(task, (outcome) => outcomes.push(outcome));
  if (outcomes.length === 0) throw new Error("the task must complete synchronously");
  if (outcomes[0] instanceof TaskError) throw outcomes[0];
  return outcomes[0] as Result;
}

/** A write that replaces all earlier ones. `a|b` are siblings, and "" is a delete. A key that ends in 2 is in the second namespace. */
export function written(
  ms: number,
  name: string,
  values: string,
  more: Partial<Version> = {},
): JournalChange {
  const versions = values.split("|").map((value, at): Version => {
    const dot = { member: at + 1, start: 1, clock: ms };
    const kind = value === "" ? "tombstone" : "value";
    return { dot, kind, expiryMs: 0, value: latin1Encode(value), ...more };
  });
  const context = [1, 2].reduce((vector, member) => contextWith(vector, member, 1, ms), EMPTY_BYTES);
  const storageKey = recordKey(slotOf(latin1Encode(name)), name.endsWith("2") ? 2 : 1, latin1Encode(name));
  return { ...momentAt(ms), storageKey, record: encodeRecord(context, versions) };
}

/**
 * An archive that is complete from 1,000 to 9,000 ms, for the namespaces `default` and `second`. Earlier changes are in its snapshot,
 * which is declared to be so large that a restore divides it into four buckets. `settings` are those of `second`.
 */
export function archiveOf(
  changes: readonly JournalChange[],
  settings: Partial<FollowedNamespace> = {},
): Archive {
  const [log, { stamp }] = [new ByteWriter(), momentAt(1_000)];
  const rows: Row[] = [];
  for (const { storageKey: key, record: value, ...at } of changes)
    if (at.ms < 1_000) rows.push({ key, value });
    else writeChange(log, at, key, value);
  const pages = encode(snapshotPages, [{ from: bucketStart(0, 0, 0), logFrom: stamp, rows }]);
  const stamps = { beganStamp: stamp, logFrom: stamp, endedStamp: stamp, endedMs: 1_000 };
  const snapshot = { shard: 0, startMs: 1_000, id: 1, part: 0, ...stamps, bytes: 60e6, loggedBytes: 0 };
  const plain = { n: 3, allowsBatches: false, database: 0, isBound: false, absentMs: NEVER };
  const first = { id: 1, name: "default", policy: "siblings", ...plain } as const;
  const namespaces = [first, { ...first, id: 2, name: "second", ...settings }];
  const coverage = { ...NOTHING_COVERED, lastChecked: momentAt(9_000), namespaces };
  const header = { coverage, gaps: [], loggedBytes: 0, beganMs: 0, regions: ["a"], steps: [], usersStamp: 0 };
  const chunk = { sequence: 1, id: 1, parent: 0, priorStamp: 0, highStamp: 9 * stamp, lowMs: 1_000 };
  const objects = new Map<string, Uint8Array[]>([
    [partName(STREAM, snapshot), [EMPTY_BYTES, pages]],
    [chunkName(STREAM, chunk), [encode(chunkHeader, header), log.view()]],
    [usersName(STREAM, { ...momentAt(500), prior: 0 }), [EMPTY_BYTES, latin1Encode(USERS)]],
  ]);
  return {
    shards: 1,
    put: (name, ...sections) => atOnce(void objects.set(name, sections)),
    header: (name) => atOnce(objects.get(name)?.[0] ?? EMPTY_BYTES),
    body: (name) => atOnce(objects.get(name)?.[1] ?? EMPTY_BYTES),
    list: (prefix) => atOnce([...objects.keys()].filter((name) => name.startsWith(prefix))),
    remove: (name) => atOnce(void objects.delete(name)),
  };
}
