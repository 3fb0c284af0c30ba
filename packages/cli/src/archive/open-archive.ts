/**
 * Core's `Archive` on top of `Blobs`: compresses objects, encrypts their bodies, and checks them when they are read.
 *
 * Layout of an object: "kvorumbk", then the label (the archive's id, a space and the object's name), the manifest, the header and
 * the body, each after its length as a u32, then the SHA-256 of all that. Header and body are deflated. The body is then encrypted
 * with age, if the archive has recipients. Every object has a copy of the manifest, so the archive survives the loss of
 * `archive.json`.
 */
import { createHash } from "node:crypto";
import { readFile } from "node:fs/promises";
import { promisify } from "node:util";
import { deflateRaw, inflateRaw } from "node:zlib";
import type { Archive, Task } from "@kvorum/core";
import { olderFormatText } from "@kvorum/core/terms";
import { Decrypter, Encrypter, identityToRecipient } from "age-encryption";
import { z } from "zod";
import { awaited, bufferOf, plainBytes } from "../client/tasks.ts";
import { EXIT, Failure, usage, errorMessageOf } from "../shell/failure.ts";
import type { Blobs } from "./blobs.ts";

/** The object that describes an archive. It is written first. */
const MANIFEST = "archive.json";
/** The number of objects that are searched for a copy of a manifest that is missing. */
const COPIES_TRIED = 8;
const FORMAT = 2;
const SHARDS = 256;
const MAGIC = Buffer.from("kvorumbk");
const CHECKSUM_BYTES = 32;
/** The fastest level keeps up with many members, and is only a few percent worse. Large chunks save calls of the thread pool. */
const DEFLATE = { level: 1, chunkSize: 256 * 1024 };

const manifestSchema = z.object({
  format: z.number(),
  /** Also the backup's name in `kvorum status`. */
  id: z.string().regex(/^[\w-]{1,48}$/),
  cluster: z.string(),
  clusterId: z.number(),
  shards: z.literal(SHARDS),
  recipients: z.array(z.string()),
});

export type Manifest = z.output<typeof manifestSchema>;

export interface OpenArchive extends Archive {
  readonly url: string;
  readonly manifest: Manifest;
  /** Whether `body` can be used: the archive is not encrypted, or its key was given. */
  readonly isReadable: boolean;
  /** Writes `archive.json` again if it is missing. */
  repair(): Task;
}

/** Opens an archive. `identityFile` has age identities, one in each line. Rejects with a `Failure`. */
export async function openArchive(blobs: Blobs, identityFile: string | undefined): Promise<OpenArchive> {
  const manifest = await readManifest(blobs);
  if (manifest === null)
    throw new Failure(
      EXIT.refused,
      "MISSING",
      `${blobs.url} is not an archive: it contains no backup objects`,
    );
  const { recipients } = manifest;
  const decrypter =
    identityFile === undefined || recipients.length === 0
      ? null
      : await decrypterOf(identityFile, recipients, blobs.url);
  const objects = new Objects(blobs, manifest, decrypter);
  return {
    url: blobs.url,
    manifest,
    isReadable: recipients.length === 0 || decrypter !== null,
    shards: manifest.shards,
    put: (name, header, body) => awaited(objects.put(name, header, body)),
    header: (name) => awaited(objects.get(name, "header")),
    body: (name) => awaited(objects.get(name, "body")),
    list: (prefix) => awaited(blobs.list(prefix).then((names) => names.filter((name) => name !== MANIFEST))),
    remove: (name) => awaited(blobs.remove(name)),
    *repair() {
      if ((yield* awaited(blobs.get(MANIFEST))) === null)
        yield* awaited(blobs.put(MANIFEST, bytesOf(manifest)));
    },
  };
}

/** Initializes an archive for this cluster, or checks that the existing archive matches the cluster and any given recipients. */
export async function prepareArchive(
  blobs: Blobs,
  cluster: Pick<Manifest, "cluster" | "clusterId">,
  wanted: readonly string[],
): Promise<void> {
  const recipients = [...new Set(wanted)].toSorted();
  encrypterOf(recipients);
  // Listed first: another process that starts now writes the manifest before anything else.
  const [other] = (await readManifest(blobs)) === null ? await blobs.list("") : [];
  const found = await readManifest(blobs);
  if (found === null) {
    if (other !== undefined)
      throw new Failure(
        EXIT.refused,
        "FOREIGN",
        `${blobs.url} is not an archive and is not empty: it contains ${other}`,
        "specify an empty directory or prefix",
      );
    // The id is not random, so that processes that start concurrently write the same manifest.
    const sum = createHash("sha256").update(`${cluster.clusterId} ${blobs.url}`).digest("hex").slice(0, 8);
    const id = `${(blobs.url.split("/").at(-1) ?? "").replaceAll(/[^\w-]/g, "_").slice(0, 32)}-${sum}`;
    const manifest: Manifest = { format: FORMAT, id, ...cluster, shards: SHARDS, recipients };
    await blobs.put(MANIFEST, bytesOf(manifest));
  } else if (found.clusterId !== cluster.clusterId)
    throw new Failure(
      EXIT.refused,
      "FOREIGN",
      `${blobs.url} belongs to another cluster, named ${found.cluster}; nothing was written`,
      "use a separate archive for each cluster; a cluster that you restored from this archive also needs its own",
    );
  else if (recipients.length > 0 && recipients.join() !== found.recipients.join())
    throw new Failure(
      EXIT.refused,
      "KEY",
      `${blobs.url} is ${found.recipients.length === 0 ? "not encrypted" : `encrypted for ${found.recipients.join(", ")}`}; nothing was written`,
      "to change the encryption settings, start a new archive",
    );
}

/** Throws unless the archive's keys and values can be read. */
export function mustBeReadable({ isReadable, url, manifest }: OpenArchive): void {
  if (!isReadable)
    throw new Failure(
      EXIT.refused,
      "KEY",
      `${url} is encrypted for ${manifest.recipients.join(", ")}`,
      "specify the private key with --identity FILE",
    );
}

function bytesOf(manifest: Manifest): Buffer {
  return Buffer.from(`${JSON.stringify(manifest, null, 2)}\n`);
}

/** Reads the manifest from another object. Prefers the newest log chunks, which an expiry rule removes last. */
async function copyOfManifest(blobs: Blobs): Promise<Buffer | null> {
  const listed = (await blobs.list("")).toSorted();
  const names = ["snapshots", "log"].flatMap((folder) =>
    listed.filter((name) => name.split("/")[1] === folder),
  );
  for (const name of names.slice(-COPIES_TRIED).toReversed()) {
    const bytes = await blobs.get(name);
    const [, copy] = bytes !== null && hasValidChecksum(bytes) ? fieldsOf(bytes) : [];
    if (copy !== undefined) return copy;
  }
  return null;
}

async function readManifest(blobs: Blobs): Promise<Manifest | null> {
  const bytes = (await blobs.get(MANIFEST)) ?? (await copyOfManifest(blobs));
  if (bytes === null) return null;
  let format: number;
  try {
    const json: unknown = JSON.parse(bytes.toString());
    ({ format } = manifestSchema.pick({ format: true }).parse(json));
    if (format === FORMAT) return manifestSchema.parse(json);
  } catch {
    throw new Failure(
      EXIT.refused,
      "DAMAGED",
      `${blobs.url}/${MANIFEST} is damaged`,
      "delete this file; that is safe because each of the archive's other files contains the same metadata",
    );
  }
  if (format < FORMAT)
    throw new Failure(EXIT.refused, "FORMAT", olderFormatText(blobs.url, "restore the archive"));
  throw new Failure(
    EXIT.refused,
    "FORMAT",
    `${blobs.url} was written by a newer release`,
    "use the kvorum release that wrote the archive",
  );
}

function encrypterOf(recipients: readonly string[]): Encrypter {
  const encrypter = new Encrypter();
  for (const recipient of recipients) {
    try {
      encrypter.addRecipient(recipient);
    } catch {
      // The text is not repeated, because it may be a private key.
      throw usage(
        "invalid recipient: expected an age public key that begins with age1",
        "generate a key pair with: kvorum backup key FILE",
      );
    }
  }
  return encrypter;
}

async function decrypterOf(file: string, recipients: readonly string[], url: string): Promise<Decrypter> {
  const text = await readFile(file, "utf8").catch((error: unknown) => {
    throw usage(`cannot read ${file} (--identity): ${errorMessageOf(error)}`);
  });
  for (const identity of text.match(/^AGE-SECRET-KEY-\S+/gm) ?? []) {
    if (!recipients.includes(await identityToRecipient(identity).catch(() => ""))) continue;
    const decrypter = new Decrypter();
    decrypter.addIdentity(identity);
    return decrypter;
  }
  throw new Failure(
    EXIT.refused,
    "KEY",
    `${file} is the wrong key: ${url} is encrypted for ${recipients.join(", ")}`,
  );
}

class Objects {
  readonly #blobs: Blobs;
  readonly #manifest: Manifest;
  readonly #decrypter: Decrypter | null;

  constructor(blobs: Blobs, manifest: Manifest, decrypter: Decrypter | null) {
    this.#blobs = blobs;
    this.#manifest = manifest;
    this.#decrypter = decrypter;
  }

  async put(name: string, header: Uint8Array, body: Uint8Array): Promise<void> {
    const { id, recipients } = this.#manifest;
    const compressed = await promisify(deflateRaw)(body, DEFLATE);
    const sealed = recipients.length === 0 ? compressed : await encrypterOf(recipients).encrypt(compressed);
    const fields = [
      Buffer.from(`${id} ${name}`),
      bytesOf(this.#manifest),
      await promisify(deflateRaw)(header),
      sealed,
    ];
    const pieces = [MAGIC, ...fields.flatMap((field) => [lengthOf(field), field])];
    await this.#blobs.put(name, Buffer.concat([...pieces, checksumOf(pieces)]));
  }

  async get(name: string, wanted: "header" | "body"): Promise<Uint8Array> {
    const refusal = (code: string, text: string): Failure =>
      new Failure(
        EXIT.refused,
        code,
        `${this.#blobs.url}/${name} ${text}`,
        `replace the object with an intact copy${code === "MISSING" ? "" : ", or move it out of the archive"}; then run kvorum backup verify to list the restorable periods`,
      );
    const bytes = await this.#blobs.get(name);
    if (bytes === null) throw refusal("MISSING", "is missing");
    if (!bytes.subarray(0, MAGIC.length).equals(MAGIC.subarray(0, bytes.length)))
      throw refusal("FOREIGN", "is not a backup object");
    const [label, , header, body] = fieldsOf(bytes);
    if (label === undefined || header === undefined || body === undefined)
      throw refusal("DAMAGED", `is truncated: it ends after ${bytes.length} bytes`);
    if (!hasValidChecksum(bytes)) throw refusal("DAMAGED", "is damaged: checksum mismatch");
    if (label.toString() !== `${this.#manifest.id} ${name}`)
      throw refusal("FOREIGN", `was moved or renamed: its original name is ${label.toString()}`);
    try {
      const compressed = wanted === "header" ? header : ((await this.#decrypter?.decrypt(body)) ?? body);
      return plainBytes(await promisify(inflateRaw)(bufferOf(compressed), DEFLATE));
    } catch (error) {
      throw refusal("DAMAGED", `is damaged: ${errorMessageOf(error)}`);
    }
  }
}

function lengthOf(field: Uint8Array): Buffer {
  const length = Buffer.alloc(4);
  length.writeUInt32BE(field.length);
  return length;
}

/** The object's fields that are complete and followed by enough bytes for the checksum. */
function fieldsOf(bytes: Buffer): Buffer[] {
  const fields: Buffer[] = [];
  for (let at = MAGIC.length; fields.length < 4 && at + 4 <= bytes.length;) {
    const end = at + 4 + bytes.readUInt32BE(at);
    if (end + CHECKSUM_BYTES > bytes.length) break;
    fields.push(bytes.subarray(at + 4, end));
    at = end;
  }
  return fields;
}

function hasValidChecksum(bytes: Buffer): boolean {
  return checksumOf([bytes.subarray(0, -CHECKSUM_BYTES)]).equals(bytes.subarray(-CHECKSUM_BYTES));
}

function checksumOf(pieces: readonly Uint8Array[]): Buffer {
  return pieces.reduce((hash, piece) => hash.update(piece), createHash("sha256")).digest();
}
