/** A page of stored rows: the reply of the calls that copy records and Paxos state. */
import { type Bytes, EMPTY_BYTES, compareBytes } from "../base/bytes.ts";
import type { Caller } from "../calls/call.ts";
import { bytes, fields, list } from "../calls/codec.ts";
import type { Storage, StorageHandler } from "../ports/storage.ts";
import { type KeySpace, successorOf } from "../storage/keyspace.ts";

const PAGE_ROWS_MAX = 512;
const PAGE_BYTES_MAX = 256 * 1024;

export interface RowPage {
  readonly rows: readonly { readonly key: Bytes; readonly value: Bytes }[];
  /** The storage key at which the next page begins. Empty after the last page. */
  readonly next: Bytes;
}

export const rowPage = fields<RowPage>({
  rows: list(fields({ key: bytes, value: bytes }), PAGE_ROWS_MAX),
  next: bytes,
});

/**
 * Reads the page of `range` that begins at `from`, and replies with it. `choose` returns the value to send for a stored row, or
 * null to leave the row out.
 */
export function replyWithPage(
  storage: Storage,
  caller: Pick<Caller<RowPage>, "reply" | "refuse">,
  range: KeySpace,
  from: Bytes,
  choose: (key: Bytes, stored: Bytes) => Bytes | null,
): void {
  if (compareBytes(from, range.from) < 0 || compareBytes(from, range.to) >= 0) {
    caller.refuse("INVALID");
    return;
  }
  const onRows: StorageHandler["onRows"] = (_tag, error, keys, values, more) => {
    const rows: RowPage["rows"][number][] = [];
    for (const [i, key] of keys.entries()) {
      const value = choose(key, values[i] ?? EMPTY_BYTES);
      if (value !== null) rows.push({ key, value });
    }
    const last = keys.at(-1);
    if (error !== null) caller.refuse("CORRUPT");
    else caller.reply({ rows, next: more && last !== undefined ? successorOf(last) : EMPTY_BYTES });
  };
  storage.range(from, range.to, PAGE_ROWS_MAX, PAGE_BYTES_MAX, { onRows, onStored: () => undefined }, 0);
}
