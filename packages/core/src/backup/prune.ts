/** Removes what a lane no longer needs. Nothing else deletes from an archive. */
import type { Task } from "../base/task.ts";
import { type Archive, type Base, chunkName, partName } from "./archive.ts";
import type { LaneContents } from "./catalogue.ts";

/** The latest chunks stay even if they are empty, because a restore may have just listed them. */
const CHUNKS_KEPT = 16;

/** Keeps what restores to `sinceMs` and later need. Returns the bases that are left, newest first. Throws `TaskError`. */
export function* prune(archive: Archive, lane: LaneContents, sinceMs: number): Task<Base[]> {
  const [kept, reached]: [Base[], Set<number>] = [[], new Set()];
  for (const base of lane.bases) {
    if (!reached.has(base.stripe)) kept.push(base);
    if (base.endedMs <= sinceMs) reached.add(base.stripe);
  }
  const keptIds = new Set(kept.map(({ stripe, startMs, id }) => `${stripe} ${startMs} ${id}`));
  const newestMs = new Map(kept.toReversed().map(({ stripe, startMs }) => [stripe, startMs]));
  // A base without its last part may still be in the making, unless a later one is whole. The last part goes first, so that no
  // base ever lacks an earlier one.
  for (const part of lane.parts.toSorted((a, b) => b.part - a.part)) {
    const { stripe, startMs, id } = part;
    const isSuperseded = "bytes" in part || startMs < (newestMs.get(stripe) ?? 0);
    if (isSuperseded && !keptIds.has(`${stripe} ${startMs} ${id}`))
      yield* archive.remove(partName(lane, part));
  }
  const neededFrom = kept.length === 0 ? 0 : Math.min(...kept.map(({ logFrom }) => logFrom));
  for (const chunk of lane.chunks.slice(0, -CHUNKS_KEPT)) {
    if (Math.max(chunk.priorStamp, chunk.highStamp) >= neededFrom) break;
    yield* archive.remove(chunkName(lane, chunk));
  }
  return kept;
}
