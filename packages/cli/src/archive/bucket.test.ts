/** Tests the S3 backend against a local server that follows Amazon's documentation. */
import { createHash } from "node:crypto";
import { once } from "node:events";
import { type ServerResponse, createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { expect, onTestFinished, test, vi } from "vitest";
import { bucketAt } from "./bucket.ts";

/** Pauses take no time, but advance this clock. */
const clock = vi.hoisted(() => ({ nowMs: 0 }));
vi.mock("node:timers/promises", () => ({
  setTimeout: (ms: number) => Promise.resolve(void (clock.nowMs += ms)),
}));

type Fault = (response: ServerResponse) => unknown;

const refusal =
  (status: number, code: string): Fault =>
  (response) =>
    response.writeHead(status).end(`<Error><Code>${code}</Code><Message>refused</Message></Error>`);

/** A bucket with Object Lock retention. It answers with `fault` for the first `outageMs`. */
async function startBucket(fault: Fault = () => undefined, outageMs = 0, env: Record<string, string> = {}) {
  const objects = new Map<string, Buffer>([["/vault/shop/old", Buffer.from("kept")]]);
  const seen = { requests: 0 };
  const server = createServer(({ method, url = "", headers }, response) => {
    const { pathname: path, searchParams: query } = new URL(url, "http://bucket");
    void buffer(response.req).then((body) => {
      seen.requests++;
      if (clock.nowMs < outageMs) return fault(response);
      if (method === "DELETE") return response.writeHead(objects.delete(path) ? 204 : 404).end();
      if (query.has("list-type")) {
        const keys = [...objects.keys()].map((key) => `<Contents><Key>${key.slice(7)}</Key></Contents>`);
        return response.end(`<ListBucketResult>${keys.join("")}</ListBucketResult>`);
      }
      if (method === "GET")
        return objects.has(path) ? response.end(objects.get(path)) : refusal(404, "NoSuchKey")(response);
      if (headers["content-md5"] === undefined) return refusal(400, "InvalidRequest")(response);
      if (headers["content-md5"] !== createHash("md5").update(body).digest("base64"))
        return refusal(400, "BadDigest")(response);
      objects.set(path, body);
      return response.end();
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  clock.nowMs = 0;
  const now = vi.spyOn(performance, "now").mockImplementation(() => clock.nowMs);
  vi.stubEnv("AWS_PROFILE", undefined);
  vi.stubEnv("AWS_ACCESS_KEY_ID", "test");
  vi.stubEnv("AWS_SECRET_ACCESS_KEY", "test");
  vi.stubEnv("AWS_EC2_METADATA_DISABLED", "true");
  onTestFinished(() => {
    now.mockRestore();
    vi.unstubAllEnvs();
    server.close().closeAllConnections();
  });
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { bucket: bucketAt("s3://vault/shop", { AWS_ENDPOINT_URL: endpoint, ...env }), seen };
}

test("objects can be stored in, and removed from, a bucket with Object Lock retention", async () => {
  const { bucket } = await startBucket();
  await bucket.put("new", Buffer.from("value"));
  await bucket.remove("old");
  expect([await bucket.topLevel(), await bucket.get("new"), await bucket.get("old")]).toEqual([
    ["new"],
    Buffer.from("value"),
    null,
  ]);
});

const OUTAGES: [string, Fault][] = [
  ["internal errors", refusal(500, "InternalError")],
  ["throttling", refusal(503, "SlowDown")],
  ["reset connections", (response) => response.destroy()],
  [
    "interrupted downloads",
    (response) => response.writeHead(200, { "content-length": 4 }).write("k", () => response.destroy()),
  ],
];

test.each(OUTAGES)("a download outlasts 30 seconds of %s", async (_, fault) => {
  const { bucket } = await startBucket(fault, 30_000);
  expect(await bucket.get("old")).toEqual(Buffer.from("kept"));
});

test.each(OUTAGES)("a download fails if %s go on", async (_, fault) => {
  const { bucket } = await startBucket(fault, Infinity);
  await expect(bucket.get("old")).rejects.toThrow(/S3 returned 50|socket hang up|aborted/);
  expect(clock.nowMs).toBeLessThan(33_000);
});

test("uploads, listings and deletes outlast an outage too", async () => {
  const { bucket } = await startBucket(refusal(500, "InternalError"), 30_000);
  await bucket.put("new", Buffer.from("value"));
  clock.nowMs = 0;
  await bucket.remove("old");
  clock.nowMs = 0;
  expect(await bucket.topLevel()).toEqual(["new"]);
});

test.each([
  [403, "AccessDenied", {}, 1],
  [500, "InternalError", { AWS_MAX_ATTEMPTS: "2" }, 2],
])("after %i %s with %j, a request has had %i attempts", async (status, code, env, attempts) => {
  const { bucket, seen } = await startBucket(refusal(status, code), Infinity, env);
  await expect(bucket.get("old")).rejects.toThrow(`S3 returned ${status} ${code}`);
  expect(seen.requests).toBe(attempts);
});
