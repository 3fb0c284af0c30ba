/** The console's public files, and the runbooks that it links to. Members and `kvorum dev` serve them. */
import { createHash } from "node:crypto";
import { readFile, readdir } from "node:fs/promises";
import type { IncomingHttpHeaders } from "node:http";
import { createRequire } from "node:module";
import { extname } from "node:path";
import { pathToFileURL } from "node:url";
import { gunzipSync } from "node:zlib";

export const PAGE_PATHS = ["/", "/console.js", "/console.css", "/icon.svg"];

/** Directory of the built console files. The path resolves both from `src` and from the CLI bundle. */
const FOLDER = new URL(
  "./dist/console/",
  pathToFileURL(createRequire(import.meta.url).resolve("@kvorum/server/package.json")),
);

const TYPES: Readonly<Record<string, string>> = {
  ".html": "text/html",
  ".js": "text/javascript",
  ".css": "text/css",
  ".svg": "image/svg+xml",
  ".md": "text/plain",
};

/** The page may load only its own files. Trusted Types keep any string from being read as markup. */
const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; " +
  "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

interface StoredFile {
  readonly type: string;
  readonly compressed: Buffer;
  readonly plain: Buffer;
  readonly etag: string;
}

interface FileResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Buffer;
}

export class ConsoleFiles {
  /** The files by the paths of their URLs. They are read at the first request. */
  #files: Map<string, StoredFile> | undefined;

  /** The response to a GET of `url`, or null if it names no file. */
  async respond(url: string, asked: IncomingHttpHeaders): Promise<FileResponse | null> {
    const file = (this.#files ??= await loadAll()).get(url.split("?")[0] ?? "");
    if (file === undefined) return null;
    const { type, compressed, plain, etag } = file;
    const headers = {
      etag,
      "cache-control": "no-cache",
      vary: "accept-encoding",
      "content-security-policy": POLICY,
    };
    if (asked["if-none-match"] === etag) return { status: 304, headers };
    const typed = { ...headers, "content-type": `${type}; charset=utf-8` };
    return /\bgzip\b(?!;\s*q=0(?![.\d]*[1-9]))/.test(asked["accept-encoding"] ?? "")
      ? { status: 200, headers: { ...typed, "content-encoding": "gzip" }, body: compressed }
      : { status: 200, headers: typed, body: plain };
  }
}

async function loadAll(): Promise<Map<string, StoredFile>> {
  const files = new Map<string, StoredFile>();
  for (const stored of (await readdir(FOLDER)).filter((each) => each.endsWith(".gz"))) {
    const name = stored.slice(0, -".gz".length);
    const compressed = await readFile(new URL(stored, FOLDER));
    const path = name === "index.html" ? "/" : name.endsWith(".md") ? `/runbooks/${name}` : `/${name}`;
    // The ETag is weak, because it covers both encodings.
    const etag = `W/"${createHash("sha256").update(compressed).digest("base64url")}"`;
    files.set(path, { type: TYPES[extname(name)] ?? "", compressed, plain: gunzipSync(compressed), etag });
  }
  return files;
}
