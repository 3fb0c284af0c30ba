/**
 * Decides whether an archive has followed this cluster, or another one with the same cluster ID: its
 * original, or a copy of it.
 *
 * If both wrote to one archive, a restore would merge their writes. A backup therefore asks the members about
 * their journals before it writes, and again whenever a journal has an unexpected ID.
 *
 * If one member still has the journal that the archive has read, the archive is this cluster's. Otherwise, it
 * is refused if half of the members show one of these signs. Members that have joined since, and show none,
 * do not count.
 *
 * - The archive has read another journal of the member since its present one began. A member has only one
 *   journal at a time.
 * - The archive has read the member's former journal beyond its end, so another process went on writing that
 *   journal.
 * - The archive has seen the member leave. A member never returns.
 * - After the stream began, the member started from copied files, away from all its peers, and with new
 *   credentials. A cluster that moves keeps its credentials.
 *
 * The first three signs appear only if the original's backup has run since the copy was made. The last one
 * also stops a copy whose backup comes first, or covers another region. Without any sign, a copy cannot be
 * told from a cluster that has moved. It then takes the archive over, and the first sign stops the original's
 * backup, so the two are still not mixed.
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
