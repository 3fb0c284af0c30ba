/** Formats bytes, numbers, and findings. Keys and values are only ever rendered as text nodes. */
import { shortText } from "@kvorum/server/findings/units";

export function base64Of(bytes: Uint8Array): string {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
}

export function bytesOf(base64: string): Uint8Array {
  return Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));
}

const escaped = (bytes: Uint8Array): string =>
  Array.from(bytes, (byte) => `\\x${byte.toString(16).padStart(2, "0")}`).join("");

const isPlain = (byte: number): boolean => byte > 0x20 && byte < 0x7f && byte !== 0x5c;

/** Invisible characters that are part of a script or an emoji, such as the non-joiner of Persian. */
const JOINERS =
  /(?<=[^\p{ASCII}\p{C}])[\u200c\u200d](?=[^\p{ASCII}\p{C}])|\u{1f3f4}[\u{e0061}-\u{e007a}]+\u{e007f}/u;
const INVISIBLE = /[\p{C}\p{Zl}\p{Zp}]|\\(?=x[0-9a-fA-F]{2})/u;
/** The spaces that make two keys look alike: all but a single ordinary one between other characters. */
const UNCLEAR_SPACE = /^ | $| (?= )|(?<= ) |(?! )\p{Zs}/u;

const IN_KEYS = new RegExp(`(${JOINERS.source})|${INVISIBLE.source}|${UNCLEAR_SPACE.source}`, "gu");
const IN_VALUES = new RegExp(`(${JOINERS.source}|\\r?\\n|\\t)|${INVISIBLE.source}`, "gu");

/**
 * Formats a key as text that `parseBytes` can parse. Invalid UTF-8, control characters, and invisible
 * characters such as bidirectional overrides are escaped as `\xNN`.
 */
export function printable(base64: string): string {
  return textOf(bytesOf(base64), IN_KEYS);
}

/** Like `printable`, for a value, which keeps its spaces and line breaks. */
export function valueText(base64: string): string {
  return textOf(bytesOf(base64), IN_VALUES);
}

/** Escapes what `pattern` matches, except for its first group. */
function textOf(bytes: Uint8Array, pattern: RegExp): string {
  const encoder = new TextEncoder();
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true })
      .decode(bytes)
      .replaceAll(pattern, (match, kept?: string) => kept ?? escaped(encoder.encode(match)));
  } catch {
    return Array.from(bytes, (byte) =>
      isPlain(byte) ? String.fromCharCode(byte) : escaped(Uint8Array.of(byte)),
    ).join("");
  }
}

/** Encodes user input as UTF-8, replacing each `\xNN` escape with its byte. */
export function parseBytes(text: string): Uint8Array {
  const parts = text.split(/\\x([0-9a-fA-F]{2})/);
  return Uint8Array.from(
    parts.flatMap((part, at) => (at % 2 === 1 ? [parseInt(part, 16)] : [...new TextEncoder().encode(part)])),
  );
}

/** A command ends at punctuation, or at a word that continues the surrounding sentence. */
const COMMAND = /kvorum(?: (?!(?:with|at|in|on|for|to|is)\b)[\w:/=,-]+(?:\.[\w:/=,-]+)*)+(?<!,)/;

const RUNBOOK = /docs\/runbooks\/[\w-]+\.md/;

/** Splits a finding into prose, and at the odd indexes its commands and the paths of its runbooks. */
export function splitCommands(finding: string): string[] {
  return finding.split(new RegExp(`(${RUNBOOK.source}|${COMMAND.source})`));
}

export function countText(count: number): string {
  return count >= 10 || Number.isInteger(count) ? Math.round(count).toLocaleString("en") : count.toFixed(1);
}

export function pluralize(count: number, noun: string): string {
  return `${countText(count)} ${noun}${count === 1 ? "" : "s"}`;
}

export function latencyText(ms: number): string {
  return ms >= 1_000 ? `${shortText(ms / 1_000)} s` : `${shortText(ms)} ms`;
}

export interface KeyAddress {
  readonly namespace: string;
  readonly keyBase64: string;
}

/** Links to a key. It is in the URL fragment, so the link can be shared and needs no server route. */
export function keyLink({ namespace, keyBase64 }: KeyAddress): string {
  return `#/key/${encodeURIComponent(namespace)}/${encodeURIComponent(keyBase64)}`;
}

/** Returns null if the fragment is not a valid `keyLink`. */
export function parseKeyLink(fragment: string): KeyAddress | null {
  const [, namespace, key] = /^#\/key\/([^/]+)\/([^/]*)$/.exec(fragment) ?? [];
  if (namespace === undefined || key === undefined) return null;
  try {
    return {
      namespace: decodeURIComponent(namespace),
      keyBase64: base64Of(bytesOf(decodeURIComponent(key))),
    };
  } catch {
    return null;
  }
}

export function keysLink(namespace: string): string {
  return `#/keys?${new URLSearchParams({ namespace })}`;
}

/** The namespace whose key or keys the page shows, if its link names one. */
export function namespaceOfLink(fragment: string): string | undefined {
  return (
    parseKeyLink(fragment)?.namespace ??
    new URLSearchParams(fragment.split("?")[1]).get("namespace") ??
    undefined
  );
}

export function memberLink(name: string): string {
  return `#/member?${new URLSearchParams({ name })}`;
}

/** Returns the member's name, or null if the fragment is not a `memberLink`. */
export function parseMemberLink(fragment: string): string | null {
  const [page, query] = fragment.split("?");
  return page === "#/member" ? new URLSearchParams(query).get("name") : null;
}

/** A percent-encoded glob pattern for the keys that start with `prefix`, whose wildcards are escaped. */
export function prefixPattern(prefix: string): string {
  const encoded = escaped(parseBytes(prefix)).replaceAll("\\x", "%");
  return `${encoded.replaceAll(/%(?:2a|3f|5b|5c)/g, "%5c$&")}*`;
}

/** Formats a local time as `YYYY-MM-DD hh:mm:ss`, which is the Swedish locale's format. */
export function timeText(ms: number): string {
  return new Date(ms).toLocaleString("sv");
}

/** Like `timeText`, with milliseconds, because concurrent writes are often that close. */
export function preciseTimeText(ms: number): string {
  return `${timeText(ms)}.${String(new Date(ms).getMilliseconds()).padStart(3, "0")}`;
}

export const TYPE_NAMES: Readonly<Record<string, string>> = {
  string: "string",
  hash: "hash",
  list: "list",
  set: "set",
  zset: "sorted set",
};
