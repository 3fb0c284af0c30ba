/**
 * The namespace that a restore or an import fills. It has to be empty at first, unless the user confirms an
 * import. A note in the cluster says what is filling it, so that the same command can resume after an
 * interruption, and several processes can share the work.
 */
import { shellWord } from "@kvorum/server/shell-word";
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import type { Words } from "../client/connection.ts";
import { backupOutlook, keysOfNamespace } from "../client/previews.ts";
import type { RegionLink } from "../client/region-link.ts";
import { keyCount } from "../output/key-count.ts";
import { shownText } from "../output/printable.ts";
import type { Preview } from "../client/confirmation.ts";
import { Failure, usage } from "../shell/failure.ts";
import { callIn } from "./key-writer.ts";

export type Namespace = Pick<AdminAnswers["NAMESPACES"][number], "id" | "name" | "policy" | "n">;

export async function namespaceNamed(link: RegionLink, name = "default"): Promise<Namespace> {
  const all = await link.admin("NAMESPACES");
  const found = all.find((namespace) => namespace.name === name);
  if (found === undefined)
    throw usage(
      `the cluster has no namespace ${shownText(name)}`,
      `create it with: kvorum namespace create ${shellWord(name)}`,
    );
  return found;
}

export async function* keysIn(link: RegionLink, namespace: string): AsyncGenerator<Buffer[]> {
  for (let cursor: string | null = null; cursor !== "0";) {
    const command: Words = ["SCAN", cursor ?? "0", "COUNT", "1000"];
    const [next, keys] = (await callIn(link, namespace, command)) as [Buffer, Buffer[]];
    cursor = next.toString();
    if (keys.length > 0) yield keys;
  }
}

export async function isEmpty(link: RegionLink, namespace: string): Promise<boolean> {
  return (await keysIn(link, namespace).next()).done === true;
}

/** The numbers of keys that an import changes, or would change. */
export interface ImportEffects {
  added: number;
  replaced: number;
  deleted: number;
}

/** The line that a confirmed import adds to its result. */
export function effectsText({ replaced, deleted }: ImportEffects): string {
  return `replaced the values of ${keyCount(replaced)} that existed before, and deleted ${deleted}\n`;
}

/** The preview of an import. `reasons` say why it needs a confirmation. */
export async function importPreview(
  link: RegionLink,
  namespace: string,
  { added, replaced, deleted }: ImportEffects,
  ...reasons: string[]
): Promise<Preview> {
  const count = await keysOfNamespace(link.servers(), namespace);
  const size = `Namespace ${namespace} is not empty${count === null ? "" : `: it has about ${keyCount(count)}`}.`;
  const effect = `The import would replace the values of ${keyCount(replaced)}, delete ${deleted}, and add ${added}.`;
  return { effects: [...reasons, size, effect], backup: await backupOutlook(link.servers(), namespace) };
}

/** Returns a note; empty if there is none. */
export async function readNote(link: RegionLink, name: string): Promise<string> {
  try {
    return (await link.withRetries(() => link.admin("NOTE", name))).text;
  } catch (error) {
    if (!(error instanceof Failure) || error.code !== "QUORUM") throw error;
    const text = `this command saves its progress in the cluster's metadata, which is unavailable (${error.message})`;
    throw new Failure(error.exitCode, error.code, text, error.next);
  }
}

/** Replaces a note if it is `before`, and returns what it is afterwards. */
export async function replaceNote(
  link: RegionLink,
  name: string,
  before: string,
  after: string,
): Promise<string> {
  const { text } = await link.withRetries(() => link.admin("NOTE", name, before, after));
  return text === before ? after : text;
}
