/**
 * What an upgrade from 1.0.0-rc.3 needs, in which another region could serve a `merge` key that had no local
 * majority.
 *
 * This release treats what a member of 1.0.0-rc.3 sends or has stored as follows:
 *
 * - A write or serial read that is marked as a failover is refused with `QUORUM`.
 * - A request to keep a key for the region that it has served adds the key to the ordinary backlog.
 * - The references of its second backlog on disk move to the ordinary backlog at the next start.
 * - A report of the members that it reaches is acknowledged and ignored.
 */
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import type { Storage, StorageHandler } from "../../ports/storage.ts";
import { defineCall } from "../../replication/calls/call.ts";
import { hintKey, hintSpace, parseHintKey, successorOf } from "../../storage/keyspace.ts";
import { bool, fields, list, u16, u32 } from "../../wire/codec.ts";
import { STORED } from "./spilled-references.ts";

/** Added to the ID of a region, this is the target of the references that a failover has left for it. */
export const FAILOVER_TARGET = 2 ** 24;

const PAGE_ROWS = 1_024;
const PAGE_BYTES = 1024 * 1024;

/** The report is ignored, but acknowledged, because its sender would repeat it at every heartbeat. */
export const reportForFailover = defineCall({
  number: 38,
  name: "ReportForFailover",
  isForClient: true,
  request: fields({
    reached: list(u32, DEFAULT_LIMITS.membersMax),
    undelivered: list(u16, DEFAULT_LIMITS.partitionsMax),
  }),
  reply: bool,
  serve(_deps: unknown, _report, caller) {
    caller.reply(true);
  },
});

/**
 * Moves the references that failovers have left on disk to the ordinary backlog. A row is deleted after
 * `enqueue` has appended its replacement, so a crash in between loses nothing.
 */
export function moveFailoverReferences(
  storage: Storage,
  enqueue: (storageKey: Bytes) => void,
  ended: () => void,
): void {
  const { to } = hintSpace("region");
  const onRows: StorageHandler["onRows"] = (_tag, _error, keys, _values, more) => {
    for (const key of keys) {
      // The row that summarizes a backlog names no record.
      const reference = parseHintKey(key);
      if (reference !== null) enqueue(reference.storageKey);
      storage.append(key, null, "os", STORED, 0);
    }
    const last = keys.at(-1);
    if (more && last !== undefined) readFrom(successorOf(last));
    else ended();
  };
  const readFrom = (from: Bytes): void =>
    storage.range(from, to, PAGE_ROWS, PAGE_BYTES, { ...STORED, onRows }, 0);
  readFrom(hintKey("region", FAILOVER_TARGET, EMPTY_BYTES));
}
