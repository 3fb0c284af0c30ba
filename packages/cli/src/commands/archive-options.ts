/**
 * Options and helpers shared by the backup and transfer commands. Their implementations load lazily, so that other commands start
 * faster.
 */
import type { Command } from "commander";
import type { OpenArchive } from "../archive/open-archive.ts";
import type { RegionLink } from "../client/region-link.ts";
import type { CommonOptions } from "../shell/options.ts";
import type { Terminal } from "../shell/terminal.ts";
import { serversToAsk } from "./servers.ts";

export interface ArchiveOptions {
  readonly from: string;
  readonly identity?: string;
}

export function withArchiveOptions(command: Command): Command {
  return command
    .requiredOption("--from <archive>", "archive location: a directory or s3://BUCKET/PREFIX")
    .option("--identity <file>", "private key file, if the archive is encrypted");
}

export async function archiveOf({ from, identity }: ArchiveOptions, { env }: Terminal): Promise<OpenArchive> {
  const [{ blobsAt }, { openArchive }] = await Promise.all([
    import("../archive/blobs.ts"),
    import("../archive/open-archive.ts"),
  ]);
  return openArchive(await blobsAt(from, env), identity);
}

export async function withLink<Result>(
  { server, dir }: CommonOptions,
  terminal: Terminal,
  use: (link: RegionLink) => Promise<Result>,
): Promise<Result> {
  const servers = serversToAsk({ server: server ?? null, dir, env: terminal.env });
  return (await import("../client/region-link.ts")).RegionLink.with(
    servers,
    (text) => terminal.err(text),
    use,
  );
}
