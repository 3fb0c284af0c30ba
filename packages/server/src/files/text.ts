/** Reads the text files that users write, for members and for the `kvorum` command. */
import { readFileSync } from "node:fs";

/** A file that could be read, but whose contents are unusable. */
export class TextError extends Error {
  readonly code = "TEXT";
  /** The message without the name of the file. */
  readonly problem: string;

  constructor(name: string, problem: string) {
    super(`${name} ${problem}`);
    this.problem = problem;
  }
}

const UTF8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const NOT_UTF8 = "is not UTF-8 text; save it as UTF-8, not as UTF-16 or Latin-1";

/** Decodes every character, which matters for secrets. `name` is for the `TextError`. */
export function exactTextOf(bytes: Uint8Array, name: string): string {
  try {
    return UTF8.decode(bytes);
  } catch {
    throw new TextError(name, NOT_UTF8);
  }
}

/** Decodes text, drops its byte order mark, and makes each line ending a LF. Throws `TextError`. */
export function textOf(bytes: Uint8Array, name: string): string {
  const text = exactTextOf(bytes, name);
  if (text.includes("\0")) throw new TextError(name, NOT_UTF8);
  return text.replace(/^\ufeff/, "").replaceAll(/\r\n?/g, "\n");
}

/** Throws `TextError`, or the error of the file system. */
export function readText(path: string): string {
  return textOf(readFileSync(path), path);
}

const HIDDEN_IN_PASSWORD: readonly (readonly [pattern: RegExp, problem: string])[] = [
  [/^\ufeff/, "begins with a byte order mark; save it as UTF-8 without one"],
  [/^\s*\n|\n\s*$/, "has a blank line; remove it"],
  [/[\r\n]./, "has more than one line; keep only the password"],
  [/^[\s\p{Cf}]|[\s\p{Cf}]$/u, "has a space or an invisible character around the password; remove it"],
];

/**
 * The password in a file: its only line. Invisible characters around it are refused instead of dropped,
 * because applications read the same file, and would send them. Throws `TextError`.
 */
export function passwordIn(bytes: Uint8Array, name: string): string {
  const password = exactTextOf(bytes, name).replace(/\r?\n$/, "");
  if (password.includes("\0")) throw new TextError(name, NOT_UTF8);
  for (const [pattern, problem] of HIDDEN_IN_PASSWORD)
    if (pattern.test(password)) throw new TextError(name, problem);
  return password;
}

/** Throws `TextError`, or the error of the file system. */
export function readPassword(path: string): string {
  return passwordIn(readFileSync(path), path);
}
