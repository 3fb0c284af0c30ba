/** The places where an archive can be: a directory, or a bucket of an S3 server. */
import { randomBytes } from "node:crypto";
import { mkdir, open, readFile, readdir, rename, rm, stat } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { S3mini } from "s3mini";
import { EXIT, Failure, systemCodeOf, usage, wordsOf } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";

/** Named objects. Names have slashes. Every method rejects with a `Failure`. */
export interface Blobs {
  /** The place, as messages name it. */
  readonly url: string;
  /** Stores an object atomically and durably. */
  put(name: string, bytes: Buffer): Promise<void>;
  /** Null if there is no such object. */
  get(name: string): Promise<Buffer | null>;
  /** `prefix` is empty or ends in a slash. */
  list(prefix: string): Promise<string[]>;
  remove(name: string): Promise<void>;
}

export function blobsAt(place: string, env: Terminal["env"]): Blobs {
  if (place === "" || (/^[a-z][a-z0-9+.-]*:\/\//i.test(place) && !place.startsWith("s3://")))
    throw usage(`an archive is a directory or s3://BUCKET/PREFIX, not '${place}'`);
  const blobs = place.startsWith("s3://") ? bucketAt(place, env) : directoryAt(resolve(place));
  const guarded = async <Result>(promise: Promise<Result>): Promise<Result> => {
    try {
      return await promise;
    } catch (error) {
      const cause = error instanceof Error && error.cause !== undefined ? ` (${wordsOf(error.cause)})` : "";
      throw new Failure(
        EXIT.unreachable,
        "ARCHIVE",
        `${blobs.url} cannot be used: ${wordsOf(error)}${cause}`,
      );
    }
  };
  return {
    url: blobs.url,
    put: (name, bytes) => guarded(blobs.put(name, bytes)),
    get: (name) => guarded(blobs.get(name)),
    list: (prefix) => guarded(blobs.list(prefix)),
    remove: (name) => guarded(blobs.remove(name)),
  };
}

const DRAFT = ".draft-";
/** A draft this old was left by a process that was killed. */
const DRAFT_AGE_MS_MAX = 3_600_000;

function directoryAt(root: string): Blobs {
  /** Only a process that writes to the archive removes old drafts. */
  let isWriter = false;
  const list = async (prefix: string): Promise<string[]> => {
    const names: string[] = [];
    for (const entry of (await unlessAbsent(readdir(join(root, prefix), { withFileTypes: true }))) ?? []) {
      const path = join(root, prefix, entry.name);
      if (
        isWriter &&
        entry.name.startsWith(DRAFT) &&
        Date.now() - ((await unlessAbsent(stat(path)))?.mtimeMs ?? Infinity) > DRAFT_AGE_MS_MAX
      )
        await rm(path, { force: true });
      if (entry.name.startsWith(".") || entry.name === "lost+found") continue;
      for (const name of entry.isDirectory() ? await list(`${prefix}${entry.name}/`) : [prefix + entry.name])
        names.push(name);
    }
    return names;
  };
  return {
    url: root,
    async put(name, bytes) {
      const path = join(root, name);
      // Without this check, an archive whose disk is not mounted would be continued in the empty mount point.
      if (name.includes("/")) await stat(join(root, MANIFEST));
      const made = await mkdir(dirname(path), { recursive: true, mode: 0o700 });
      const draft = join(dirname(path), DRAFT + randomBytes(8).toString("hex"));
      try {
        await synced(draft, bytes);
        await rename(draft, path);
      } finally {
        await rm(draft, { force: true });
      }
      for (let folder = dirname(path); ; folder = dirname(folder)) {
        await synced(folder, null);
        if (made === undefined || folder === dirname(made)) break;
      }
      isWriter = true;
    },
    get: (name) => unlessAbsent(readFile(join(root, name))),
    async list(prefix) {
      // An archive whose disk is not mounted must not look empty.
      if (prefix !== "") await stat(join(root, MANIFEST));
      return list(prefix);
    },
    remove: (name) => rm(join(root, name), { force: true }),
  };
}

/** The object that makes a place an archive. It is written first. */
export const MANIFEST = "archive.json";

/** Writes a new file and syncs it, or with null syncs a directory. */
async function synced(path: string, bytes: Buffer | null): Promise<void> {
  const file = await open(path, bytes === null ? "r" : "wx", 0o600);
  try {
    if (bytes !== null) await file.writeFile(bytes);
    await file.sync();
  } finally {
    await file.close();
  }
}

async function unlessAbsent<Value>(promise: Promise<Value>): Promise<Value | null> {
  try {
    return await promise;
  } catch (error) {
    if (systemCodeOf(error) === "ENOENT") return null;
    throw error;
  }
}

const REQUEST_MS = 120_000;

/** Takes its settings from the variables that AWS's own tools use. */
function bucketAt(place: string, env: Terminal["env"]): Blobs {
  const [, bucket, path = ""] = /^s3:\/\/([a-z0-9][a-z0-9.-]{1,62})(?:\/([\w./-]*))?$/.exec(place) ?? [];
  const { AWS_ACCESS_KEY_ID: accessKeyId = "", AWS_SECRET_ACCESS_KEY: secretAccessKey = "" } = env;
  if (bucket === undefined)
    throw usage(`${place} is not s3://BUCKET/PREFIX, with a prefix of letters, digits and . _ - /`);
  if (accessKeyId === "" || secretAccessKey === "")
    throw usage(`${place} needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY`);
  if ((env["AWS_SESSION_TOKEN"] ?? "") !== "")
    throw usage("temporary credentials (AWS_SESSION_TOKEN) are not supported; use an access key");
  const region = env["AWS_REGION"] ?? env["AWS_DEFAULT_REGION"] ?? "us-east-1";
  const server =
    env["AWS_ENDPOINT_URL_S3"] ?? env["AWS_ENDPOINT_URL"] ?? `https://s3.${region}.amazonaws.com`;
  if (!/^https?:\/\/[^/]/.test(server) || !URL.canParse(server))
    throw usage(`AWS_ENDPOINT_URL must begin with http:// or https://, and is ${server}`);
  const endpoint = `${server.replace(/\/+$/, "")}/${bucket}`;
  const s3 = new S3mini({ accessKeyId, secretAccessKey, region, endpoint, requestAbortTimeout: REQUEST_MS });
  const root = path
    .split("/")
    .flatMap((word) => (word === "" ? [] : [`${word}/`]))
    .join("");
  return {
    url: `s3://${bucket}/${root}`.slice(0, -1),
    put: async (name, bytes) => void (await (await s3.putObject(root + name, bytes)).arrayBuffer()),
    async get(name) {
      const bytes = await s3.getObjectArrayBuffer(root + name);
      return bytes === null ? null : Buffer.from(bytes);
    },
    async list(prefix) {
      const objects = await s3.listObjects("/", root + prefix);
      if (objects === null) throw new Error(`there is no bucket ${bucket}`);
      // Consoles of S3 make an empty object for each folder.
      return objects.flatMap(({ Key }) => (Key.endsWith("/") ? [] : [Key.slice(root.length)]));
    },
    remove: async (name) => void (await s3.deleteObject(root + name)),
  };
}
