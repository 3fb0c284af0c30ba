/**
 * Decides whether an archive has followed this cluster, or another one with the same cluster ID: its
 * original, or a copy of it (design/backup.md#copies).
 */
import {
  type JournalOrigin,
  type MemberId,
  type Task,
  TaskError,
  all,
  localMembers,
} from "@kvorum/core/for-backup";
import { type Archive, type BackupStream, type ChunkHeader, overlaps } from "./archive.ts";
import { type BackupCatalog, catalogOf, contentsOf, listStreams } from "./catalog.ts";
import { streamsIn } from "./listing.ts";
import type { BackedUpRegion } from "./ports.ts";

/** How far a stream has followed its cluster. */
export interface Followed extends Pick<ChunkHeader, "coverage" | "beganMs"> {
  /** False for a stream of another region, which has read none of this region's journals. */
  readonly isLocal: boolean;
}

type Region = Pick<BackedUpRegion, "topology" | "origin">;
type Evidence = "same" | "other" | "none" | "silent";

/**
 * Throws `TaskError`: with the code `FOREIGN` if the stream has followed another cluster, and with another
 * code if too few members have answered to tell.
 */
export function* mustHaveFollowed(region: Region, followed: Followed): Task {
  const members = localMembers(yield* region.topology()).filter(({ state }) => state !== "lost");
  const origins = yield* all(members.map(({ id }) => region.origin(id)));
  const evidence = members.map(({ id }, at) => evidenceOf(id, origins[at] ?? null, followed));
  if (evidence.includes("same")) return;
  // Members that have joined since know nothing. Of the rest, one may have a wrong clock or an old disk.
  const isNew = (id: MemberId): boolean => followed.isLocal && id > followed.coverage.lastId;
  const votes = evidence.filter((each, at) => each === "other" || !isNew(members[at]?.id ?? 0));
  const areHalf = (...kinds: Evidence[]): boolean =>
    2 * votes.filter((each) => kinds.includes(each)).length >= Math.max(1, votes.length);
  if (areHalf("other"))
    throw new TaskError(
      "FOREIGN",
      "the archive belongs to another cluster with the same identity: one of the two was started from copies of the other's data directories. Back up this cluster to a new archive",
    );
  if (areHalf("other", "silent"))
    throw new TaskError("QUORUM", "too few members answer to confirm that the archive is this cluster's");
}

function evidenceOf(
  member: MemberId,
  origin: JournalOrigin | TaskError | null,
  { coverage, beganMs, isLocal }: Followed,
): Evidence {
  if (origin instanceof TaskError) return "silent";
  if (origin === null) return "none";
  const cursor = coverage.cursors.find((each) => each.member === member);
  const { directory: id = 0, commit = 0 } = cursor?.position ?? {};
  if (id === origin.id) return "same";
  if (beganMs < origin.copiedMs) return "other";
  // A member that the stream has seen leave never returns. One whose region was still being added may.
  const hasRead = isLocal && coverage.cursors.some(({ position }) => position !== null);
  if (cursor === undefined) return hasRead && member <= coverage.lastId ? "other" : "none";
  // The stream has read what this member has never written, or another journal while this one existed.
  const former = origin.former.find((each) => each.id === id);
  const isForked = former === undefined ? cursor.through.stamp > origin.sinceStamp : commit > former.commit;
  return id !== 0 && isForked ? "other" : "none";
}

/**
 * What the archive knows about the cluster: the last chunk of the stream `own`, or else that of the most
 * similar stream. Null if the archive has no chunk. `listed` saves listings. Throws `TaskError`.
 */
export function* lastFollowed(
  archive: Archive,
  own: BackupStream,
  listed: BackupCatalog,
): Task<Followed | null> {
  const distance = (stream: BackupStream): number =>
    2 * Number(stream.region !== own.region) + Number(!overlaps(stream.slots, own.slots));
  for (const stream of (yield* streamsIn(archive)).sort((a, b) => distance(a) - distance(b))) {
    const contents =
      contentsOf(listed, stream) ??
      (yield* catalogOf(archive, yield* listStreams(archive, [stream]))).streams[0];
    const header = contents?.chains[0]?.header;
    if (header !== undefined) return { ...header, isLocal: stream.region === own.region };
  }
  return null;
}
