/**
 * Keeps replicas from reclaiming space at the same time (design/storage.md#compaction). They delete the same
 * data, so they would all start together, and a quorum hides only one slow replica. The turns follow the wall
 * clock and need no messages. A wrong clock only shifts a member's turn.
 *
 * A member does not wait for its turn if its disk is low, or its engine is smaller than 256 MiB. RocksDB's
 * own compactions cannot take turns, because its Node.js library cannot pause them.
 */
import type { MemberInfo } from "@kvorum/core";

/** An engine of up to this size is compacted too quickly to be worth waiting for a turn. */
export const SMALL_ENGINE_BYTES = 256 * 1024 * 1024;

const GROUPS = 3;
const TURN_MS = 120_000;
/** No compaction begins in the last part of a turn, so that the one in progress can end. */
const MARGIN_MS = 30_000;

/**
 * Whether `self` may begin a compaction at the wall-clock time `nowMs`. `members` are those of its region.
 * Replicas are in different zones if there are enough, and otherwise on different hosts. With more than three
 * of those, every third one shares a turn.
 */
export function isTurnToCompact(
  members: readonly Pick<MemberInfo, "id" | "zone" | "host">[],
  self: number,
  nowMs: number,
): boolean {
  const domain = new Set(members.map(({ zone }) => zone)).size >= GROUPS ? "zone" : "host";
  const names = [...new Set(members.map((member) => member[domain]))].toSorted();
  const own = members.find(({ id }) => id === self)?.[domain] ?? "";
  const group = Math.max(0, names.indexOf(own)) % GROUPS;
  return Math.floor(nowMs / TURN_MS) % GROUPS === group && nowMs % TURN_MS < TURN_MS - MARGIN_MS;
}
