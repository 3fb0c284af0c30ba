/** `kvorum backup lost`: exports the keys with writes that only a lost region had. */
import { Omissions, discardedKeys } from "@kvorum/backup";
import { withSpill } from "../archive/host.ts";
import { readableCatalog } from "../archive/inspect-archive.ts";
import type { OpenArchive } from "../archive/open-archive.ts";
import { chosenNamespaces } from "../archive/periods.ts";
import { promised, awaited, bufferOf } from "../client/tasks.ts";
import { keyCount } from "../output/key-count.ts";
import type { ExitCode } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import { conclude } from "./conclude.ts";
import { lineOf, markerOf } from "./formats.ts";
import { valueOf } from "./key-writer.ts";

export async function printLostWrites(
  archive: OpenArchive,
  region: string,
  options: { readonly namespace?: string },
  terminal: Terminal,
): Promise<ExitCode> {
  const catalog = await readableCatalog(archive);
  const { namespace: name = "default" } = options;
  const omissions = new Omissions();
  let count = 0;
  // An unknown name is refused before anything is printed.
  chosenNamespaces(catalog, name);
  await terminal.drain(markerOf("ndjson"));
  await withSpill((spill) =>
    promised(
      discardedKeys({ archive, catalog, spill, omissions }, region, name, (keys) => {
        count += keys.length;
        const lines = keys.map(({ key, values }) =>
          lineOf({ key: bufferOf(key), values: values.map(valueOf) }),
        );
        return awaited(terminal.drain(lines.join("")));
      }),
    ),
  );
  await terminal.drain(markerOf("ndjson", count));
  const text = `found ${keyCount(count)} in namespace ${name} with writes that only the backup of ${region} has\n`;
  return conclude(terminal, {}, { text, json: null }, omissions);
}
