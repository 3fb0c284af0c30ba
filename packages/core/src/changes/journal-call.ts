/** The call by which backups and feeds read a member's journal (design/backup.md#reading-journals). */
import { ByteReader } from "../base/byte-reader.ts";
import type { ByteWriter } from "../base/byte-writer.ts";
import type { Bytes } from "../base/bytes.ts";
import { type Caller, defineCall } from "../replication/calls/call.ts";
import { bool, bytes, checked, fields, nullable, text, u16, u32, u64 } from "../wire/codec.ts";
import type { NamespaceId } from "../model/namespace.ts";
import { type Share, WORKERS_MAX } from "../model/share.ts";
import type { Epoch } from "../model/topology.ts";
import type { JournalPosition, JournalTime } from "../ports/journal-tail.ts";
import type { SlotRange } from "../algorithms/ring/placement.ts";
import { SLOTS } from "../algorithms/ring/slot.ts";

/** A position in the journal of one data directory. `directory` is the ID from `JournalIdentity`. */
export interface JournalCursor extends JournalPosition {
  readonly directory: number;
}

/** The beginning of the journal of a member that has never lost data. */
export const FIRST_POSITION: JournalCursor = { directory: 0, commit: 0, segment: 0, offset: 0 };

export const position = fields<JournalCursor>({ directory: u64, commit: u64, segment: u64, offset: u32 });
export const moment = fields<JournalTime>({ stamp: u64, ms: u64 });
export const slotRange = checked(
  fields<SlotRange>({ first: u16, last: u16 }),
  ({ first, last }) => first <= last && last < SLOTS,
);
const worker = checked(
  fields<Share>({ number: u16, count: u16 }),
  ({ number, count }) => number >= 1 && number <= count && count <= WORKERS_MAX,
);

/** A reader's progress, which members show in their status, in ms since 1970. 0 means never. */
export interface ReaderReport {
  /** The reader has saved all changes up to this time. */
  readonly completeMs: number;
  /** A backup can restore every instant from this one to `completeMs`. */
  readonly completeFromMs: number;
  /** When a restore test of the backup last succeeded. */
  readonly restoreTestedMs: number;
  /** The latest period to which the backup cannot be restored. */
  readonly gapFromMs: number;
  readonly gapToMs: number;
}

export const NO_GAP = { gapFromMs: 0, gapToMs: 0 };
export const NO_REPORT: ReaderReport = { completeFromMs: 0, completeMs: 0, restoreTestedMs: 0, ...NO_GAP };

export interface JournalRequest extends ReaderReport {
  /** The name under which the topology lists the reader. */
  readonly reader: string;
  /** Each worker of a reader has its own positions and report. A feed has one worker. */
  readonly worker: Share;
  /** Null to skip everything so far. */
  readonly from: JournalCursor | null;
  /** The reader has saved everything up to here, so the member need not keep it. Null for nothing. */
  readonly saved: JournalCursor | null;
  readonly slots: SlotRange;
  /** A feed names its namespace, and gets only keys. 0 asks for the records of all namespaces. */
  readonly keysOf: NamespaceId;
}

export interface JournalPage {
  /** See `readChanges`. */
  readonly changes: Bytes;
  readonly next: JournalCursor;
  /** True if entries after `from` were lost or skipped. The page is empty, and `next` is the end. */
  readonly isHole: boolean;
  /** Everything that the member had synced at this moment lies before `next`. */
  readonly through: JournalTime;
  /** False if the page reaches the end of the journal. */
  readonly isMore: boolean;
  /** True if the member is leaving and counts in no quorum, so the rest of its journal is not needed. */
  readonly isRetired: boolean;
  readonly now: JournalTime;
  readonly epoch: Epoch;
  /** See `marginMsOf`. */
  readonly marginMs: number;
}

export interface JournalCallDeps {
  readonly journalServer: { serve(request: JournalRequest, caller: Caller<JournalPage>): void };
}

export const readJournal = defineCall({
  number: 19,
  name: "ReadJournal",
  request: fields<JournalRequest>({
    reader: text,
    worker,
    from: nullable(position),
    saved: nullable(position),
    slots: slotRange,
    keysOf: u16,
    completeFromMs: u64,
    completeMs: u64,
    restoreTestedMs: u64,
    gapFromMs: u64,
    gapToMs: u64,
  }),
  reply: fields<JournalPage>({
    changes: bytes,
    next: position,
    isHole: bool,
    through: moment,
    isMore: bool,
    isRetired: bool,
    now: moment,
    epoch: u32,
    marginMs: u32,
  }),
  serve: ({ journalServer }: JournalCallDeps, request, caller) => journalServer.serve(request, caller),
});

/** A record as a member stored it at a moment. `record` is empty if only keys were asked for. */
export interface JournalChange extends JournalTime {
  readonly storageKey: Bytes;
  readonly record: Bytes;
}

/** Layout: stamp u64, ms u64, length of the key u16, length of the record u32, storage key, record. */
export function writeChange(
  out: ByteWriter,
  { stamp, ms }: JournalTime,
  storageKey: Bytes,
  record: Bytes,
): void {
  out.u64(stamp);
  out.u64(ms);
  out.u16(storageKey.length);
  out.u32(record.length);
  out.bytes(storageKey);
  out.bytes(record);
}

export function readChange(reader: ByteReader): JournalChange {
  const stamp = reader.u64();
  const ms = reader.u64();
  const keyLength = reader.u16();
  const recordLength = reader.u32();
  return { stamp, ms, storageKey: reader.bytes(keyLength), record: reader.bytes(recordLength) };
}

/** Iterates over changes that `writeChange` has written one after the other. Keys and records are views. */
export function* readChanges(changes: Bytes): Generator<JournalChange, void, undefined> {
  for (const reader = new ByteReader(changes); reader.left > 0;) {
    const change = readChange(reader);
    if (!reader.failed) yield change;
  }
}
