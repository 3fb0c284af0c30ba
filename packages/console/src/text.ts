/** Turns bytes, numbers and findings into text. Keys and values reach the page only as text nodes. */
import { shortText } from "@kvorum/server/findings/units";

export function base64Of(bytes: Uint8Array): string {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
}

function bytesOf(base64: string): Uint8Array {
  return Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));
}

const escaped = (bytes: Uint8Array): string =>
  Array.from(bytes, (byte) => `\\x${byte.toString(16).padStart(2, "0")}`).join("");

const isPlain = (byte: number): boolean => byte >= 0x20 && byte < 0x7f && byte !== 0x5c;

/**
 * Shows any bytes so that `typedBytes` gives them back. Invalid UTF-8, control characters and invisible ones, such as those that
 * reverse the direction of text, become `\xNN`.
 */
export function printable(base64: string): string {
  const bytes = bytesOf(base64);
  const encoder = new TextEncoder();
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true })
      .decode(bytes)
      .replaceAll(/[\p{C}\p{Zl}\p{Zp}]|\\(?=x[0-9a-fA-F]{2})/gu, (char) => escaped(encoder.encode(char)));
  } catch {
    return Array.from(bytes, (byte) =>
      isPlain(byte) ? String.fromCharCode(byte) : escaped(Uint8Array.of(byte)),
    ).join("");
  }
}

/** The bytes of what a user has typed: UTF-8, with `\xNN` for any byte. */
export function typedBytes(text: string): Uint8Array {
  const parts = text.split(/\\x([0-9a-fA-F]{2})/);
  return Uint8Array.from(
    parts.flatMap((part, at) => (at % 2 === 1 ? [parseInt(part, 16)] : [...new TextEncoder().encode(part)])),
  );
}

/** A command ends at punctuation, or at one of the words with which findings go on after a command. */
const COMMAND = /(kvorum(?: (?!(?:with|prints|at)\b)[\w:/=,-]+(?:\.[\w:/=,-]+)*)+(?<!,))/;

/** Splits a finding into prose and commands. The commands are at the odd indexes. */
export function withCommands(finding: string): string[] {
  return finding.split(COMMAND);
}

export function countText(count: number): string {
  return count >= 10 || Number.isInteger(count) ? Math.round(count).toLocaleString("en") : count.toFixed(1);
}

export function counted(count: number, noun: string): string {
  return `${countText(count)} ${noun}${count === 1 ? "" : "s"}`;
}

export function latencyText(ms: number): string {
  return ms >= 1_000 ? `${shortText(ms / 1_000)} s` : `${shortText(ms)} ms`;
}

export interface KeyAddress {
  readonly namespace: string;
  readonly keyBase64: string;
}

/** The key is in the fragment, so that the address can be shared and the member needs no route for it. */
export function keyLink({ namespace, keyBase64 }: KeyAddress): string {
  return `#/key/${encodeURIComponent(namespace)}/${encodeURIComponent(keyBase64)}`;
}

/** Null if the fragment is not a valid `keyLink`. */
export function linkedKey(fragment: string): KeyAddress | null {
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
