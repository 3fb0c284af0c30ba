/**
 * The key files of an archive (design/backup.md#authentication). A private key is an age identity. Its writer
 * key consists of the age recipient and an authentication key that is derived from the identity, so it can
 * write and verify an archive, but cannot decrypt it.
 */
import { createHash, hkdfSync } from "node:crypto";
import { readText } from "@kvorum/server/text-files";
import { generateX25519Identity, identityToRecipient } from "age-encryption";
import { errorMessageOf, usage } from "../shell/failure.ts";

const AGE_PREFIX = "AGE-SECRET-KEY-";
/** Key files have their own prefixes, so that an age key for another purpose is not accepted. */
const PRIVATE_PREFIX = "KVORUM-PRIVATE-KEY-";
const WRITER_PREFIX = "KVORUM-WRITER-KEY-";
const SECRET_BYTES = 32;

interface WriterKey {
  /** The age public key that encrypts the archive. */
  readonly recipient: string;
  /** The key that authenticates the archive. */
  readonly secret: Buffer;
}

export interface KeyFile extends WriterKey {
  readonly path: string;
  /** The age identity that decrypts the archive. Null for a writer key. */
  readonly identity: string | null;
}

export async function generateKeys(): Promise<{ privateKey: string; writerKey: string }> {
  const identity = await generateX25519Identity();
  const { recipient, secret } = await writerKeyOf(identity);
  const encoded = Buffer.concat([secret, Buffer.from(recipient)]).toString("base64url");
  return {
    privateKey: `${identity.replace(AGE_PREFIX, PRIVATE_PREFIX)}\n`,
    writerKey: `${WRITER_PREFIX}${encoded}.${checksumOf(encoded)}\n`,
  };
}

/** Resolves to null if no path is given. Rejects with a `Failure`. */
export async function readKeyFile(path = ""): Promise<KeyFile | null> {
  if (path === "") return null;
  let text: string;
  try {
    text = readText(path);
  } catch (error) {
    throw usage(`cannot read ${path} (--identity): ${errorMessageOf(error)}`);
  }
  // The parser's error is dropped, because it may quote the key.
  const keys = await parseKeys(text).catch(() => null);
  if (keys === null)
    throw usage(`${path} contains no valid backup key`, "specify a file that kvorum backup key generated");
  return { path, ...keys };
}

async function parseKeys(text: string): Promise<Omit<KeyFile, "path"> | null> {
  const after = (prefix: string): string | undefined =>
    new RegExp(`^\\s*${prefix}(\\S+)`, "m").exec(text)?.[1];
  const privateKey = after(PRIVATE_PREFIX);
  if (privateKey !== undefined)
    return { identity: AGE_PREFIX + privateKey, ...(await writerKeyOf(AGE_PREFIX + privateKey)) };
  const [encoded = "", checksum] = after(WRITER_PREFIX)?.split(".") ?? [];
  if (checksum !== checksumOf(encoded)) return null;
  const bytes = Buffer.from(encoded, "base64url");
  const recipient = bytes.subarray(SECRET_BYTES).toString();
  return { identity: null, recipient, secret: bytes.subarray(0, SECRET_BYTES) };
}

/** A writer key has a checksum, because a mistyped one would write an archive that nobody can read. */
function checksumOf(encoded: string): string {
  return createHash("sha256").update(encoded).digest("hex").slice(0, 8);
}

async function writerKeyOf(identity: string): Promise<WriterKey> {
  return {
    recipient: await identityToRecipient(identity),
    secret: Buffer.from(hkdfSync("sha256", identity, "", "kvorum archive authentication", SECRET_BYTES)),
  };
}
