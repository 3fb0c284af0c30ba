/**
 * The files in the subfolders of `tests/releases` are frozen: they are added once, and never changed.
 *
 * `npm run release` adds a folder that is named after the version, with what that release wrote:
 * - `one-region.tar.gz`, `three-regions.tar.gz`: a cluster's data directories, archives and exports, and what
 *   its clients knew (`recording.fixture.ts`).
 * - `protocol.json`: its protocol version, and its messages.
 * - `disk.tar.gz`, in the first releases only: a smaller cluster, after `kill -9` of all its members.
 *
 * `formats` has a file for each protocol version, which describes every stored and sent format. `unsupported`
 * has a cluster's directories and its archive as 1.0.0-rc.1 wrote them, and its export.
 */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { root } from "../conventions/sources.ts";

export interface ReleasedProtocol {
  readonly protocol: number;
  readonly lines: readonly string[];
}

export const folderOf = (release: string): string => join(root, "tests", "releases", release);

export const releases = readdirSync(folderOf("")).filter((name) => /^\d/.test(name));

/** The releases that can share a cluster with this one. */
export const rollingReleases = releases.filter((release) => release !== "1.0.0-rc.2");
