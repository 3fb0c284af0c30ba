/** Loads the secret that all members of a cluster share, or creates it at the first start. */
import { randomBytes } from "node:crypto";
import { linkSync, readFileSync, unlinkSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { syncDirectory } from "../files/durable.ts";
import { shellWord } from "../files/shell-word.ts";
import { exactTextOf, TextError } from "../files/text.ts";
import { unreadableFile } from "./unreadable-file.ts";

const SECRET_BYTES = 32;
const SECRET_CHARS_MIN = 32;
/** Members up to 1.0.0-rc.3 replace invalid bytes when they read the secret, and so does this command. */
const CONVERT = `node -e 'f = process.argv[1]; fs.writeFileSync(f, fs.readFileSync(f, "utf8"))'`;

/** Reads the cluster secret, creating the file if it is missing. Throws an `Error` with advice. */
export function readClusterSecret(path: string): Buffer {
  const secret = (readIfExists(path) ?? createSecret(path)).trim();
  if (secret.length >= SECRET_CHARS_MIN) return Buffer.from(secret);
  throw new Error(
    `the cluster secret in ${path} has ${secret.length} characters, but at least ${SECRET_CHARS_MIN} are required; copy the file from a running member or, for a new cluster, generate it with: openssl rand -hex 32 > ${shellWord(path)}`,
  );
}

/** Line endings inside the secret are kept, because all members must derive the same key from one file. */
function readSecret(path: string): string {
  return exactTextOf(readFileSync(path), path);
}

function readIfExists(path: string): string | null {
  try {
    return readSecret(path);
  } catch (error) {
    if (codeOf(error) === "ENOENT") return null;
    if (error instanceof TextError)
      throw new Error(
        `${error.message}. If running members use this file, convert it in a way that keeps their secret: ${CONVERT} ${shellWord(path)}`,
        { cause: error },
      );
    throw new Error(unreadableFile(path, error, "copy it from another member"), { cause: error });
  }
}

/**
 * Creates the secret file and returns its content. Members that start at the same time end up with the same
 * secret, because `link` fails if the name exists.
 */
function createSecret(path: string): string {
  const temporary = `${path}.${process.pid}.tmp`;
  try {
    writeFileSync(temporary, `${randomBytes(SECRET_BYTES).toString("hex")}\n`, { mode: 0o600, flush: true });
    try {
      linkSync(temporary, path);
    } catch (error) {
      if (codeOf(error) !== "EEXIST") throw error;
    } finally {
      unlinkSync(temporary);
    }
    syncDirectory(dirname(path));
    return readSecret(path);
  } catch (error) {
    throw new Error(
      `the cluster secret cannot be written to ${path} (${codeOf(error)}); create the file manually with: openssl rand -hex 32 > ${shellWord(path)}`,
      { cause: error },
    );
  }
}

function codeOf(error: unknown): string {
  return error instanceof Error && "code" in error ? String(error.code) : String(error);
}
