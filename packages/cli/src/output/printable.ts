/** Makes stored bytes safe for a terminal. */
import { isUtf8 } from "node:buffer";
import { ITEMS_PER_FIELD, type ValueType, decodeItems } from "@kvorum/core/for-clients";

/** Decodes UTF-8. Null if the bytes are not valid UTF-8. */
function utf8Of(bytes: Uint8Array): string | null {
  return isUtf8(bytes) ? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString() : null;
}

/** Formats bytes as one line, with control characters escaped, cut after `charsMax` characters. */
export function shownBytes(bytes: Uint8Array, charsMax: number): string {
  const text = utf8Of(bytes);
  if (text === null) return `(${bytes.length} bytes of binary data)`;
  const shown = text.replaceAll(/[\p{Cc}\p{Cf}]/gu, escaped);
  return shown.length <= charsMax ? shown : `${shown.slice(0, charsMax)}... (${bytes.length} bytes)`;
}

/** Like `shownBytes`, for text that must be shown in full, such as a key from the command line. */
export function shownText(text: string): string {
  return shownBytes(Buffer.from(text), Infinity);
}

/** Like `shownBytes`, for a value of any type: `hash {"name": "ann"}`, `set {"a", "b"}`. */
export function shownValue(bytes: Uint8Array, type: ValueType, charsMax: number): string {
  const items = type === "string" ? null : decodeItems(bytes);
  if (items === null) return shownBytes(bytes, charsMax);
  const separator = (at: number): string =>
    at === 0 ? "" : ITEMS_PER_FIELD[type] === 2 && at % 2 === 1 ? ": " : ", ";
  const shown = items.map((item, at) => separator(at) + quoted(item)).join("");
  return shown.length <= charsMax
    ? `${type} {${shown}}`
    : `${type} {${shown.slice(0, charsMax)}... (${bytes.length} bytes)`;
}

function quoted(bytes: Uint8Array): string {
  const text = utf8Of(bytes);
  return text === null ? shownBytes(bytes, 0) : shownBytes(Buffer.from(JSON.stringify(text)), Infinity);
}

/** Escapes a character as JSON does, or else as `\u{…}`, such as a mark that reverses text direction. */
function escaped(char: string): string {
  const short = JSON.stringify(char).slice(1, -1);
  return short === char ? `\\u{${(char.codePointAt(0) ?? 0).toString(16)}}` : short;
}

/**
 * JSON fields for a value: `{ "value": text }`, or `{ "valueBase64": … }` if it is not valid UTF-8. A
 * collection has its `type`, and a list of its items instead of the text.
 */
export function jsonValue(bytes: Buffer, type: ValueType = "string"): object {
  const items = type === "string" ? null : decodeItems(bytes);
  if (items === null) {
    const text = utf8Of(bytes);
    return text === null ? { valueBase64: bytes.toString("base64") } : { value: text };
  }
  const texts = items.map(utf8Of);
  return texts.includes(null)
    ? { type, valueBase64: items.map((item) => Buffer.from(item).toString("base64")) }
    : { type, value: texts };
}

/** JSON field for a key: `{ "key": text }`, or `{ "keyBase64": … }` if it is not valid UTF-8. */
export function jsonKey(bytes: Buffer): { key: string } | { keyBase64: string } {
  const text = utf8Of(bytes);
  return text === null ? { keyBase64: bytes.toString("base64") } : { key: text };
}

/** Formats an expiry time in ms since 1970; 0 means never. */
export function expiryText(expiryMs: number): string {
  return expiryMs === 0 ? "never" : instantText(expiryMs);
}

/** Formats a time in ms since 1970 to the second, such as `2026-03-01T12:00:00Z`. */
export function instantText(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, -".000Z".length)}Z`;
}

/** Describes a failed request to one replica: common outcomes in words, rare ones by their code. */
export function outcomeText(code: string): string {
  if (code === "QUORUM") return "no response";
  return code === "TIMEOUT" ? "timed out" : code;
}

/** Formats a time in ms since 1970 with its ms, such as `2026-03-01T12:00:00.250Z`. */
export function exactText(ms: number): string {
  return new Date(ms).toISOString();
}
