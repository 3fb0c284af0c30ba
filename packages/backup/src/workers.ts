/**
 * Divides the slots among the workers of a backup, restore or verification (design/backup.md#workers).
 *
 * A backup worker that dies is restarted, and resumes from its last chunk. Each worker reports its latest
 * restorable period, and a member shows the latest instant that has been in all of them, because the end of
 * the slowest worker may lie in a gap of another. Likewise, the gap in `status` is made of each worker's
 * latest one.
 */
import { type Share, type SlotRange, assert } from "@kvorum/core/for-backup";
import { shardsIn, slotsOfShard } from "./archive.ts";

/** The consecutive items of one share. Each item is in one share, and sizes differ by at most one. */
export function shareOf<Item>(items: readonly Item[], { number, count }: Share): Item[] {
  assert(number >= 1 && number <= count, "a share is numbered from 1 to the count");
  const boundOf = (shares: number): number => Math.floor((shares * items.length) / count);
  return items.slice(boundOf(number - 1), boundOf(number));
}

/** The workers that run on one machine, out of `count` in total. */
export function workersOn(machine: Share, count: number): Share[] {
  return shareOf(
    Array.from({ length: count }, (_, at) => ({ number: at + 1, count })),
    machine,
  );
}

/** A worker's part of `slots`. Workers never share a shard, so they must not outnumber the shards. */
export function slotsOfWorker(worker: Share, slots: SlotRange, shards: number): SlotRange {
  const own = shareOf(shardsIn(slots, shards), worker);
  const [first, last] = [own[0], own.at(-1)];
  assert(first !== undefined && last !== undefined, "every worker has a shard");
  return {
    first: Math.max(slots.first, slotsOfShard(first, shards).first),
    last: Math.min(slots.last, slotsOfShard(last, shards).last),
  };
}
