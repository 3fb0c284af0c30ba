/** An archive in an S3 bucket. The AWS SDK finds and renews the credentials. */
import { createHash } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import {
  DeleteObjectCommand,
  GetObjectCommand,
  NoSuchKey,
  PutObjectCommand,
  S3Client,
  S3ServiceException,
  paginateListObjectsV2,
} from "@aws-sdk/client-s3";
import { usage } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import type { Blobs } from "./blobs.ts";
import { parseS3Location } from "./s3-location.ts";

/** A request outlasts an outage of this length. */
const OUTAGE_MS = 30_000;
const PAUSE_MS_MIN = 50;
const PAUSE_MS_MAX = 2_000;
const CONNECT_MS = 10_000;
const SILENCE_MS = 60_000;

export function bucketAt(location: string, env: Terminal["env"]): Blobs {
  const { bucket, path } = parseS3Location(location);
  const attemptsMax = Number(env["AWS_MAX_ATTEMPTS"]) || Infinity;
  const client = clientOf(env, attemptsMax);
  const root = path
    .split("/")
    .flatMap((word) => (word === "" ? [] : [`${word}/`]))
    .join("");
  const objectOf = (name: string) => ({ Bucket: bucket, Key: root + name });
  const get = async (name: string, retries = new Retries(attemptsMax)): Promise<Buffer | null> => {
    const { Body: body } = await client.send(new GetObjectCommand(objectOf(name)));
    try {
      return Buffer.from((await body?.transformToByteArray()) ?? []);
    } catch (error) {
      // The SDK does not retry a download that is interrupted after its headers.
      return get(name, await retries.after(error));
    }
  };
  const list = async (folder: string, isRecursive: boolean, visit: (name: string) => void): Promise<void> => {
    const request = { Bucket: bucket, Prefix: root + folder, ...(isRecursive ? {} : { Delimiter: "/" }) };
    for await (const page of paginateListObjectsV2({ client }, request)) {
      for (const { Prefix: key = "" } of page.CommonPrefixes ?? []) visit(key.slice(root.length));
      for (const { Key: key = "/" } of page.Contents ?? [])
        // S3 web consoles create an empty object for each folder.
        if (!key.endsWith("/")) visit(key.slice(root.length));
    }
  };
  return {
    url: `s3://${bucket}/${root}`.slice(0, -1),
    async put(name, bytes) {
      // A bucket with Object Lock retention requires a checksum, and this is the one that all servers know.
      const md5 = createHash("md5").update(bytes).digest("base64");
      await explained(client.send(new PutObjectCommand({ ...objectOf(name), Body: bytes, ContentMD5: md5 })));
    },
    get: (name) =>
      explained(
        get(name).catch((error: unknown) => {
          if (error instanceof NoSuchKey) return null;
          throw error;
        }),
      ),
    async topLevel() {
      const names: string[] = [];
      await explained(list("", false, (name) => names.push(name)));
      return names;
    },
    walk: (folder, visit) => explained(list(folder, true, visit)),
    remove: async (name) => void (await explained(client.send(new DeleteObjectCommand(objectOf(name))))),
  };
}

/**
 * The retries of one request, as a retry token of the SDK. They are limited by time, because the SDK's own
 * strategy has random pauses and a quota for all requests, and so may give up within seconds.
 */
class Retries {
  readonly #attemptsMax: number;
  #count = 0;
  #firstFailureMs: number | null = null;

  constructor(attemptsMax: number) {
    this.#attemptsMax = attemptsMax;
  }

  /** Resolves when the next attempt is due. Rejects with `error` if there is none. */
  async after(error: unknown): Promise<this> {
    const nowMs = performance.now();
    this.#firstFailureMs ??= nowMs;
    if (++this.#count >= this.#attemptsMax || nowMs - this.#firstFailureMs > OUTAGE_MS) throw error;
    await sleep(Math.min(PAUSE_MS_MIN * 2 ** this.#count, PAUSE_MS_MAX) * (1 - Math.random() / 2));
    return this;
  }

  getRetryCount(): number {
    return this.#count;
  }

  /** `after` has already paused. */
  getRetryDelay(): number {
    return 0;
  }
}

function clientOf(env: Terminal["env"], attemptsMax: number): S3Client {
  const endpoint = env["AWS_ENDPOINT_URL_S3"] ?? env["AWS_ENDPOINT_URL"];
  if (endpoint !== undefined && (!/^https?:\/\/[^/]/.test(endpoint) || !URL.canParse(endpoint)))
    throw usage(`AWS_ENDPOINT_URL must begin with http:// or https://, but is '${endpoint}'`);
  // The bundled SDK supports all of kvorum's versions of Node.js, so its notice does not apply.
  process.env["AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED"] ??= "true";
  return new S3Client({
    region: env["AWS_REGION"] ?? env["AWS_DEFAULT_REGION"] ?? "us-east-1",
    ...(endpoint === undefined ? { followRegionRedirects: true } : { endpoint, forcePathStyle: true }),
    retryStrategy: {
      acquireInitialRetryToken: () => Promise.resolve(new Retries(attemptsMax)),
      refreshRetryTokenForRetry: (
        retries: Retries,
        { error, errorType }: { error?: Error; errorType: string },
      ) => (["TRANSIENT", "THROTTLING"].includes(errorType) ? retries.after(error) : Promise.reject(error)),
      recordSuccess: () => undefined,
    },
    // Some servers refuse the SDK's newer checksums.
    requestChecksumCalculation: "WHEN_REQUIRED",
    responseChecksumValidation: "WHEN_REQUIRED",
    requestHandler: { connectionTimeout: CONNECT_MS, socketTimeout: SILENCE_MS },
  });
}

/** Adds the HTTP status and the S3 error code, which the SDK's messages leave out. */
async function explained<Result>(request: Promise<Result>): Promise<Result> {
  try {
    return await request;
  } catch (error) {
    if (!(error instanceof S3ServiceException)) throw error;
    throw new Error(`S3 returned ${error.$metadata.httpStatusCode} ${error.name}`, { cause: error });
  }
}
