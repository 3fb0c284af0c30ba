/** Collects what the console shows of a key, from KV.EXPLAIN, KV.GET and KV.CONFLICTS. */
import { type Bytes, EMPTY_BYTES, decodeItems } from "@kvorum/core";
import * as z from "zod";
import { decodeScore } from "../programs/commands/scores.ts";
import type { HttpSession } from "./http-session.ts";
import type { KeyAnswer, KeySummary, Ledger, LedgerEntry, ShownValue } from "./key-answer.ts";
import { read } from "./keys.ts";
import { HttpProblem } from "./problem.ts";

const SHOWN_BYTES_MAX = 2_048;
const SHOWN_ITEMS_MAX = 100;
/** Several replicas may log one conflict, so this many entries describe fewer conflicts. */
const CONFLICTS_MAX = 30;

const bytes = z.instanceof(Buffer);
const text = bytes.transform(String);
const number = z.number();

const PLACE = z.object({
  slot: number,
  partition: number,
  fallbacks: z.array(number),
  equal: z.boolean(),
  merged: z.boolean().default(false),
  views: z.array(
    z.object({
      member: number,
      code: text,
      versions: z.array(
        z
          .object({ dot: text, kind: text, writer: text, written_ms: number })
          .transform(({ written_ms: writtenMs, ...version }) => ({ ...version, writtenMs })),
      ),
      vector: z.array(
        z
          .object({ actor: text, written_ms: number })
          .transform(({ actor, written_ms: writtenMs }) => ({ actor, writtenMs })),
      ),
      acceptor: z.object({ unfinished: z.boolean() }).optional(),
    }),
  ),
});

const CONFLICTS = z.object({
  conflicts: z.array(
    z.object({
      at_ms: number,
      member: number,
      key: bytes.transform((key) => key.toString("base64")),
      kind: text,
      dot: text,
      writer: text,
      written_ms: number,
      winner: text,
      winner_writer: text,
      winner_written_ms: number,
      version: text,
      bytes: number,
      type: text.optional(),
      value: bytes.optional(),
    }),
  ),
  unavailable: z.array(number),
  cursor: text,
});

/**
 * Rejects with `HttpProblem` if the key cannot be explained. The other parts may fail independently, because
 * the replica view is most useful when there is no quorum.
 */
export async function keyAnswerOf(client: HttpSession, namespace: string, key: Bytes): Promise<KeyAnswer> {
  const place = PLACE.parse(await client.call(namespace, ["KV.EXPLAIN", key]));
  // No read repair: the page would remove the difference that it is about to show.
  const versions = await read({ client, namespace, key }, { repair: "none" }).then(
    (found) =>
      found.versions.map(({ value, type, dot, expires_ms: expiresMs = 0 }) => ({
        value: previewOf(value, type?.toString()),
        dot: dot.toString(),
        expiresMs,
      })),
    errorText,
  );
  const ledger = await client
    .call(namespace, ["KV.CONFLICTS", "KEY", key])
    .then((reply) => ledgerOf(CONFLICTS.parse(reply)), errorText);
  return { place, versions, ledger };
}

/** Reads a key without read repair, for the list of keys. Rejects with `HttpProblem` if it cannot be read. */
export async function keySummaryOf(
  client: HttpSession,
  namespace: string,
  key: Bytes,
): Promise<KeySummary | null> {
  const { versions } = await read({ client, namespace, key }, { repair: "none" });
  const [first] = versions;
  if (first === undefined) return null;
  return {
    type: first.type?.toString() ?? "string",
    bytes: first.value.length,
    expiresMs: first.expires_ms ?? 0,
    values: versions.length,
  };
}

/** The newest conflicts of a namespace. Rejects with `HttpProblem` if they cannot be listed. */
export async function recentConflictsOf(client: HttpSession, namespace: string): Promise<Ledger> {
  const words = ["KV.CONFLICTS", "NAMESPACE", namespace, "COUNT", String(CONFLICTS_MAX)] as const;
  return ledgerOf(CONFLICTS.parse(await client.call(null, words)));
}

function errorText(error: unknown): string {
  if (error instanceof HttpProblem) return `${error.code} ${error.message}`;
  throw error;
}

/** Several replicas log the same version, so their entries are merged. */
function ledgerOf({ conflicts, unavailable, cursor }: z.output<typeof CONFLICTS>): Ledger {
  const entries = new Map<string, LedgerEntry>();
  for (const conflict of conflicts) {
    const { at_ms: atMs, member, kind, dot, winner, version, bytes: size, type, value } = conflict;
    // Under `merge`, different parts of one version can lose in different joins.
    const id = `${conflict.key} ${dot} ${value?.toString("latin1")}`;
    const members = [...(entries.get(id)?.members ?? []), member].toSorted((a, b) => a - b);
    const dropped = version === "value" ? value && previewOf(value, type) : version;
    entries.set(id, {
      keyBase64: conflict.key,
      atMs,
      members,
      kind,
      dot,
      winner,
      discardedWrite: { writer: conflict.writer, writtenMs: conflict.written_ms },
      winningWrite: { writer: conflict.winner_writer, writtenMs: conflict.winner_written_ms },
      value: dropped ?? `${size} bytes (only a digest is stored)`,
    });
  }
  return { entries: [...entries.values()], unavailable, hasMore: cursor !== "" };
}

/** Sorted sets are stored in insertion order. Returns their members and scores in the order of ZRANGE. */
function sortedByScore(items: readonly Bytes[]): Bytes[] {
  return items
    .flatMap((score, at) =>
      at % 2 === 0 ? [] : [{ member: items[at - 1] ?? EMPTY_BYTES, score, order: decodeScore(score) }],
    )
    .toSorted((a, b) => a.order - b.order || Buffer.compare(a.member, b.member))
    .flatMap(({ member, score }) => [member, score]);
}

export function previewOf(value: Buffer, type = "string"): ShownValue {
  const items = (type === "string" ? null : decodeItems(value)) ?? [value];
  const first = (type === "zset" ? sortedByScore(items) : items).slice(0, SHOWN_ITEMS_MAX);
  const bytesMax = Math.max(128, Math.floor(SHOWN_BYTES_MAX / first.length));
  return {
    type,
    bytes: value.length,
    parts: first.map((item) => Buffer.from(beginningOf(item, bytesMax)).toString("base64")),
    isCut: first.length < items.length || first.some(({ length }) => length > bytesMax),
  };
}

/** Does not cut within a UTF-8 character, which would make text look like binary data. */
function beginningOf(item: Bytes, bytesMax: number): Bytes {
  let end = bytesMax;
  while (end > bytesMax - 3 && (item[end] ?? 0) >> 6 === 0b10) end--;
  return item.subarray(0, end);
}
