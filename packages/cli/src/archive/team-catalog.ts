/** Lists an archive with several workers. Each lists some streams, and the parent assesses them all. */
import {
  type BackupCatalog,
  type BackupStream,
  type StreamListing,
  catalogOf,
  listStreams,
  shareOf,
  streamsIn,
} from "@kvorum/backup";
import { promised } from "../client/tasks.ts";
import type { OpenArchive } from "./open-archive.ts";

interface Lister {
  call(name: "list", streams: readonly BackupStream[]): Promise<StreamListing[]>;
}

/** The step that a worker needs for `readCatalogWith`. */
export function listingStep(archive: OpenArchive) {
  return { list: (streams: readonly BackupStream[]) => promised(listStreams(archive, streams)) };
}

export async function readCatalogWith(
  workers: readonly Lister[],
  archive: OpenArchive,
): Promise<BackupCatalog> {
  const streams = await promised(streamsIn(archive));
  const listings = await Promise.all(
    workers.map((worker, at) =>
      worker.call("list", shareOf(streams, { number: at + 1, count: workers.length })),
    ),
  );
  return promised(catalogOf(archive, listings.flat()));
}
