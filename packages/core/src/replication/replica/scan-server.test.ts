import { expect, test } from "vitest";
import type { Bytes } from "../../base/bytes.ts";
import { latin1Decode } from "../../base/utf8.ts";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import { OneReplica, RECORD } from "../../fixtures/repair/one-replica.fixture.ts";
import { bucketStart, recordKey, slotOfRecordKey, slotStart } from "../../storage/keyspace.ts";
import { Caller } from "../../fixtures/storage/record-store.fixture.ts";
import { readScanRows } from "../../wire/scan-rows.ts";
import { ScanServer } from "./scan-server.ts";

const SLOTS = Array.from({ length: 10 }, (_, i) => 100 * (i + 1));
const REQUEST = { namespace: 1 as number | null, from: bucketStart(0, 0, 0), to: slotStart(2_000), rows: 99 };
const USUAL = { ...REQUEST, keyBytes: 1, scanPageBytesMax: 1e6, engineRowsMax: 99, knowsSlots: true };

/**
 * Reads one page from a replica with a record in each of `SLOTS`, while other requests load the same keys.
 */
function page({ keyBytes, scanPageBytesMax, engineRowsMax, knowsSlots, ...request }: typeof USUAL): string {
  const { storage, store } = new OneReplica(null);
  const keys = SLOTS.map((slot) => recordKey(slot, 1, new Uint8Array(keyBytes)));
  for (const key of keys) storage.rows.set(latin1Decode(key), RECORD);
  const range = storage.range.bind(storage);
  storage.range = (from, to, rows, ...rest) => range(from, to, Math.min(rows, engineRowsMax), ...rest);
  const has = (slot: number): boolean => !knowsSlots || SLOTS.includes(slot);
  const limits = { ...DEFAULT_LIMITS, scanPageBytesMax };
  const onScanPage = (_tag: number, _code: string, next: Bytes, rows: Bytes): void => {
    result = `${readScanRows(rows, 99)?.length} rows, next ${next.length > 0 ? slotOfRecordKey(next) : "none"}`;
  };
  const scans = new ScanServer(storage, store, limits, { mayHoldIn: has, mayLive: has, othersIn: () => 0 });
  let result: string = scans.read(request, { onScanPage }, 0);
  for (const key of keys) store.withEntry(key, false, new Caller(), 0);
  while (storage.pump());
  return result;
}

test.each<[string, Partial<typeof USUAL>, string]>([
  ["must begin at a record key", { from: slotStart(0) }, "INVALID"],
  ["must begin before its end", { to: REQUEST.from }, "INVALID"],
  ["may cover all namespaces and slots", { namespace: null, knowsSlots: false }, "10 rows, next none"],
  ["ends after eight reads", {}, "8 rows, next 900"],
  ["ends at the reply size limit", { keyBytes: 10_000 }, "5 rows, next 600"],
  ["ends when enough bytes were read", { scanPageBytesMax: 1 }, "1 rows, next 200"],
  ["ends where the engine stops", { rows: 999, engineRowsMax: 2, knowsSlots: false }, "2 rows, next 200"],
  ["of zero rows reports where live keys begin", { rows: 0 }, "0 rows, next 100"],
  ["of zero rows ignores keys beyond its range", { rows: 0, to: slotStart(100) }, "0 rows, next none"],
  ["of zero rows ends after the last key", { rows: 0, from: bucketStart(1_001, 0, 0) }, "0 rows, next none"],
])("a page %s", (_, changes, expected) => {
  expect(page({ ...USUAL, ...changes })).toBe(expected);
});
