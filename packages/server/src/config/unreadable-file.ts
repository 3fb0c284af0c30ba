/** Explains why a file that the configuration names cannot be read, with the next step for that cause. */
import { accessSync, constants } from "node:fs";
import { userInfo } from "node:os";
import { dirname } from "node:path";
import { shellWord } from "../files/shell-word.ts";
import { TextError } from "../files/text.ts";

/**
 * Returns one sentence for the operator. `path` is absolute, `error` is the read error, and `ifMissing` is
 * the advice for a file that does not exist. An existing file never gets that advice, because recreating it
 * would replace a good key or password.
 */
export function unreadableFile(path: string, error: unknown, ifMissing: string): string {
  if (error instanceof TextError) return error.message;
  const code = error instanceof Error && "code" in error ? String(error.code) : String(error);
  if (code === "ENOENT") return `${path} does not exist; ${ifMissing}`;
  if (code !== "EACCES") return `${path} cannot be read (${code}); check the path in the configuration`;
  const user = userName();
  const closed = inaccessibleDirectory(path);
  const word = shellWord(closed ?? path);
  const command =
    closed === null ? `chown ${shellWord(user)} ${word} && chmod u+r ${word}` : `chmod a+x ${word}`;
  return `user ${user} cannot read ${path} (EACCES); grant access with: ${command}`;
}

/** The outermost directory above `path` that this process cannot access, or null if all are accessible. */
function inaccessibleDirectory(path: string): string | null {
  const parent = dirname(path);
  if (parent === path) return null;
  try {
    accessSync(parent, constants.X_OK);
    return null;
  } catch {
    return inaccessibleDirectory(parent) ?? parent;
  }
}

function userName(): string {
  try {
    return userInfo().username;
  } catch {
    // Containers often run under a user ID that has no name.
    return String(process.getuid?.());
  }
}
