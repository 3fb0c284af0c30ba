/** Formats a reply on one line, in the notation of `redis-cli` for simple values. */
import type { Reply } from "../client/connection.ts";

/** The length from which a word is a context token, of which only the end is shown. */
const TOKEN_CHARS_MIN = 24;
const TOKEN_CHARS_SHOWN = 6;

export function shortened(word: string): string {
  return word.length < TOKEN_CHARS_MIN ? word : `…${word.slice(-TOKEN_CHARS_SHOWN)}`;
}

/** Of the maps in the reply of a `KV` command, only the fields with the names in `fields` are shown. */
export function replyText(reply: Reply, fields: readonly string[]): string {
  if (reply === null) return "(nil)";
  if (typeof reply === "number") return `(integer) ${reply}`;
  return Buffer.isBuffer(reply) && reply.toString() === "OK" ? "OK" : valueText(reply, fields);
}

function valueText(value: Reply, fields: readonly string[]): string {
  if (value === null || typeof value === "number") return String(value);
  if (Buffer.isBuffer(value)) return `"${shortened(value.toString())}"`;
  // RESP 2 sends a map as a list that alternates between names and values.
  if (!Buffer.isBuffer(value[0])) return `[${value.map((item) => valueText(item, fields)).join(", ")}]`;
  const entries = value.flatMap((name, at) =>
    at % 2 === 0 && Buffer.isBuffer(name) && fields.includes(name.toString())
      ? [`${name.toString()}: ${valueText(value[at + 1] ?? null, fields)}`]
      : [],
  );
  return `{${entries.join(", ")}}`;
}
