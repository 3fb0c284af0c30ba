/**
 * The namespace that a restore or `import --follow` fills. It has to be empty at first. A note in the cluster says what is filling
 * it, so that the same command can resume after an interruption, and several processes can share the work.
 */
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import type { RegionLink } from "../client/region-link.ts";
import { shownBytes } from "../output/printable.ts";
import { EXIT, Failure, usage } from "../shell/failure.ts";
import { callIn } from "./key-writer.ts";

export type Namespace = Pick<AdminAnswers["NAMESPACES"][number], "id" | "name" | "policy" | "n">;

/** The namespace of this name, or `default`. */
export async function namespaceNamed(link: RegionLink, name = "default"): Promise<Namespace> {
  const all = await link.admin("NAMESPACES");
  const found = all.find((namespace) => namespace.name === name);
  if (found === undefined)
    throw usage(`the cluster has no namespace ${name}`, `create it with: kvorum namespace create ${name}`);
  return found;
}

/** Iterates over the keys of a namespace that begin with `prefix`, page by page. */
export async function* keysIn(link: RegionLink, namespace: string, prefix: string): AsyncGenerator<Buffer[]> {
  const pattern = `${prefix.replaceAll(/[*?[\]\\]/g, "\\$&")}*`;
  for (let cursor: string | null = null; cursor !== "0";) {
    const [next, keys] = (await callIn(link, namespace, [
      "SCAN",
      cursor ?? "0",
      "MATCH",
      pattern,
      "COUNT",
      "1000",
    ])) as [Buffer, Buffer[]];
    cursor = next.toString();
    if (keys.length > 0) yield keys;
  }
}

export async function anyKeyIn(link: RegionLink, namespace: string, prefix: string): Promise<Buffer | null> {
  for await (const [key] of keysIn(link, namespace, prefix)) return key ?? null;
  return null;
}

export function notEmpty(namespace: string, prefix: string, key: Buffer, next: string): Failure {
  const where = `namespace ${namespace}${prefix === "" ? "" : ` under the prefix ${prefix}`}`;
  return new Failure(
    EXIT.refused,
    "NOTEMPTY",
    `${where} is not empty: it contains the key ${shownBytes(key, 60)}; nothing was written`,
    next,
  );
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
