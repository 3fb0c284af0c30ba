/**
 * HTTP clients are subject to the same users, permissions, limits and budgets as RESP clients.
 * tests/processes/clients/http-keys.process.test.ts has real members.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import { untilTrue } from "@kvorum/testkit";
import { Validator } from "@seriousme/openapi-schema-validator";
import { expect, onTestFinished, test, vi } from "vitest";
import { ReplyReader } from "@kvorum/client/reply-reader";
import { ReplyWriter } from "../protocol/reply-writer.ts";
import { TestClient, settle } from "../fixtures/resp/resp-server.fixture.ts";
import { answerTo, get, head, problemOf, raw, startHttp } from "../fixtures/http/http-server.fixture.ts";
import { HttpInputThrottle } from "./input-throttle.ts";

const KEY = "/v1/kv/default/a";
const MIB = 1024 * 1024;

function batch(port: number, body: unknown): Promise<Response> {
  const text = typeof body === "string" ? body : JSON.stringify({ operations: body });
  return get(port, "/v1/kv/default", {
    method: "POST",
    body: text,
    headers: { "content-type": "application/json" },
  });
}

test("a large value is copied only once on its way from a reply to an HTTP response", () => {
  const value = Buffer.alloc(MIB, "v");
  const writer = new ReplyWriter().begin(3);
  writer.value({ value, context: "after the value" });
  const reply = Buffer.from(writer.bytes.buffer, writer.from, writer.end - writer.from);
  expect(reply.buffer.byteLength).toBeLessThan(1.1 * MIB);
  const replies: unknown[] = [];
  const reader = new ReplyReader((each) => replies.push(each));
  const pieces = [reply.subarray(0, 1_000), reply.subarray(1_000, MIB), reply.subarray(MIB)];
  for (const piece of pieces) reader.push(piece);
  const [read] = replies as { value: Buffer }[];
  expect(read?.value.equals(value)).toBe(true);
  expect(read?.value.buffer === reply.buffer).toBe(true);
});

test("each request on a connection is checked as its own user", async () => {
  const { port, resp } = await startHttp({}, { initialPassword: "secret" });
  const admin = await TestClient.connect(resp.port);
  const setUser = (rules: string): Promise<string> => admin.ask(`ACL SETUSER ann ${rules}\r\n`, "+OK\r\n");
  await admin.ask("AUTH secret\r\n", "+OK\r\n");
  expect(await setUser("on >pw %R~a* +@all")).toBe("+OK\r\n");
  // All requests share one connection, as behind a proxy.
  const { socket, text } = await raw(port, "");
  const statusOf = async (method: string, path: string, login?: string): Promise<string> => {
    const from = text().length;
    socket.write(head(method, path, ...(login === undefined ? [] : [`Authorization: Basic ${btoa(login)}`])));
    await expect.poll(() => text().slice(from), { interval: 2, timeout: 60_000 }).toMatch(/\}\n$/);
    return /"status":(\d+).*"code":"(\w+)"/.exec(text().slice(from))?.slice(1).join(" ") ?? "";
  };
  expect(await statusOf("GET", KEY)).toBe("401 NOAUTH");
  expect(await statusOf("GET", KEY, "ann:pw")).toBe("404 NOTFOUND");
  expect(await statusOf("GET", KEY)).toBe("401 NOAUTH");
  expect(await statusOf("DELETE", KEY, "ann:pw")).toBe("403 NOPERM");
  expect(await statusOf("DELETE", KEY, ":secret")).toBe("404 NOTFOUND");
  expect(await statusOf("GET", "/v1/kv/default/b", "ann:pw")).toBe("403 NOPERM");
  expect(await statusOf("GET", KEY, "ann:wrong")).toBe("401 WRONGPASS");
  expect(resp.accessLog.entries.map(({ reason }) => reason)).toEqual(expect.arrayContaining(["auth", "key"]));
});

test("an unknown Host is rejected once passwords are disabled, even on an existing connection", async () => {
  const { port, resp } = await startHttp();
  const admin = await TestClient.connect(resp.port);
  await admin.ask("ACL SETUSER default >secret\r\n", "+OK\r\n");
  await admin.ask("AUTH secret\r\n", "+OK\r\n");
  const read = head("GET", KEY, `Authorization: Basic ${btoa(":secret")}`).replace(
    "localhost",
    "evil.example",
  );
  const { socket, text, all } = await raw(port, read);
  await expect.poll(text, { interval: 2, timeout: 60_000 }).toMatch(/\}\n$/);
  expect(await admin.ask("ACL SETUSER default nopass\r\n", "+OK\r\n")).toBe("+OK\r\n");
  socket.end(read);
  expect((await all).match(/(?<=HTTP\/1\.1 )\d+/g)).toEqual(["404", "421"]);
});

test("a write to a rejected namespace never reaches the previously used namespace", async () => {
  const { port, member } = await startHttp();
  const puts = [KEY, "/v1/kv/nosuch/b", "/v1/kv/nosuch/c", "/v1/kv/default/d"].map((path) =>
    head("PUT", path),
  );
  const answer = await answerTo(port, puts.join("") + head("GET", "/healthz", "Connection: close"));
  const found = answer.match(/(?<=HTTP\/1\.1 )\d+|no namespace/g);
  expect(found).toEqual(["204", "400", "no namespace", "400", "no namespace", "204", "200"]);
  expect(member.requestLog).toEqual(["put a", "put d"]);
});

test("an open connection reaches a namespace that was deleted and created again", async () => {
  const { port, member } = await startHttp();
  member.addNamespace("carts");
  const { socket, text, all } = await raw(port, head("PUT", "/v1/kv/carts/a"));
  await untilTrue(() => text().includes("\r\n\r\n"));
  const namespaces = member.topology.namespaces.map((each) => (each.id === 2 ? { ...each, id: 3 } : each));
  member.topology = { ...member.topology, namespaces, lastNamespaceId: 3 };
  socket.write(head("PUT", "/v1/kv/carts/a", "Connection: close"));
  await all;
  expect(member.puts.map(({ namespace }) => namespace)).toEqual([2, 3]);
});

test("only a write that may have happened has an unknown outcome", async () => {
  const { port, member, resp } = await startHttp();
  member.failures.set("a", { code: "TIMEOUT", text: "late" }).set("b", { code: "QUORUM", text: "few" });
  expect(await problemOf(get(port, KEY, { method: "PUT" }))).toBe("504 TIMEOUT unknown: late");
  expect(await problemOf(get(port, KEY))).toBe("504 TIMEOUT not-written: late");
  expect(await problemOf(get(port, "/v1/kv/default/b", { method: "PUT" }))).toBe(
    "503 QUORUM not-written: few",
  );
  member.answering = "held";
  member.failures.clear();
  const killed = problemOf(get(port, "/v1/kv/default/c", { method: "PUT" }));
  await expect.poll(() => member.requestLog).toContain("put c");
  (await TestClient.connect(resp.port)).send("CLIENT KILL TYPE normal\r\n");
  expect(await killed).toMatch(/^504 UNKNOWN unknown/);
});

test("a write whose deadline passed while the process was paused is rejected", async () => {
  const { port, member } = await startHttp();
  member.late = 6_000;
  const { socket, all } = await raw(
    port,
    head("PUT", KEY, "Content-Length: 1", "Expect: 100-continue", "Connection: close"),
  );
  await new Promise((resolve) => socket.once("data", resolve));
  member.late = 0;
  socket.write("v");
  expect(await all).toMatch(/503 .*was paused/s);
  expect(member.requestLog).toEqual([]);
});

test("writes behind a slow request keep the deadlines of their arrival, and none ends in 408", async () => {
  let nowMs = 0;
  const { port, member } = await startHttp({ headersMs: 200 }, { answering: "held", nowMs: () => nowMs });
  const sweep = vi.spyOn(HttpInputThrottle.prototype, "sweep");
  onTestFinished(() => sweep.mockRestore());
  // The padding makes the first slice of input end within these headers.
  const late = head("PUT", KEY, `Padding: ${"x".repeat(600)}`);
  const { socket, all } = await raw(
    port,
    head("GET", KEY) + late + head("PUT", "/v1/kv/default/patient?timeoutMs=9000"),
  );
  await untilTrue(() => member.held === 1 && sweep.mock.calls.length > 20);
  nowMs += 6_000;
  socket.write(head("PUT", "/v1/kv/default/newer", "Connection: close"));
  member.releaseAll("inside");
  expect((await all).match(/(?<=HTTP\/1\.1 )\d+/g)).toEqual(["404", "503", "204", "204"]);
  expect(member.puts.map(({ timeoutMs }) => timeoutMs)).toEqual([3_000, 5_000]);
});

test.each<[string, RequestInit, RegExp]>([
  [`${KEY}?ttl=5`, { method: "PUT" }, /^400 .*Unrecognized key: "ttl"/],
  [`${KEY}?ttlMs=soon`, { method: "PUT" }, /^400 .*ttlMs: must be a number/],
  [`${KEY}?r=9`, {}, /^400 .*a number from 1 to 3/],
  [
    `${KEY}?durability=os`,
    { method: "PUT", headers: { "if-match": "*" } },
    /^400 .*durability cannot be combined with a precondition/,
  ],
  [KEY, { method: "PUT", headers: { "if-match": "bare" } }, /^400 .*if-match: must be \*, or entity tags/],
  [
    KEY,
    { method: "PUT", headers: { "kvorum-expires-ms": "5" } },
    /^400 .*kvorum-expires-ms is not supported/,
  ],
  [KEY, { method: "DELETE", headers: { "kvorum-contxt": "a" } }, /^400 .*kvorum-contxt is not supported/],
  [
    "/v1/kv/default",
    {
      method: "POST",
      body: '{"operations":[{"op":"delete","key":"a"}]}',
      headers: { "content-type": "application/json", "if-match": '"a"' },
    },
    /^400 .*if-match is not supported/,
  ],
  [KEY, { method: "PUT", body: "v", headers: { "content-encoding": "gzip" } }, /^415 /],
  [KEY, { method: "PUT", body: "v", headers: { "content-range": "bytes 0-0/2" } }, /^400 .*partial writes/],
  [
    KEY,
    { method: "PUT", body: Buffer.alloc(8 * MIB) },
    /^413 TOOLARGE .*the limit is 1048576 \(maxValueBytes\)/,
  ],
  [KEY, { method: "PUT", headers: { origin: "https://evil.example" } }, /^403 .*cross-origin requests/],
  [KEY, { method: "POST" }, /^405 .*GET, HEAD, PUT, DELETE/],
  [`${KEY}%zz`, {}, /^400 .*%25/],
  [KEY + "%ff".repeat(4_096), {}, /^413 TOOLARGE .*keyBytesMax/],
  ["/v1/kv/default/", { method: "PUT" }, /^400 .*key: is empty/],
  ["/v1/kv/default", { method: "POST", body: "{}" }, /^415 .*application\/json/],
])("%s with %j is rejected", async (path, init, wanted) => {
  const { port, member, events } = await startHttp();
  const problem = await problemOf(get(port, path, init));
  expect(problem).toMatch(wanted);
  expect(problem).toContain("not-written");
  expect([member.requestLog, events]).toEqual([[], []]);
});

test.each<[unknown, RegExp]>([
  ["{", /^400 .*not valid UTF-8 JSON/],
  [`{"operations":[${"{},".repeat(100_000)}{}]}`, /^413 .*256 operations/],
  [
    [
      { op: "put", key: "a", value: "v" },
      { op: "put", key: "b" },
    ],
    /^400 .*operations\.1: needs either value/,
  ],
  [[{ op: "get", key: "\ud800" }], /^400 .*operations\.0\.key: .*base64/],
  [
    [
      { op: "delete", key: "a" },
      { op: "delete", key: "b", durability: "os", ifMatch: "*" },
    ],
    /^400 .*precondition with any of durability/,
  ],
  [[{ op: "delete", key: "a", ttlMs: 1 }], /^400 .*ttlMs/],
  [[{ op: "put", key: "a", value: "v", ttlMs: true }], /^400 .*ttlMs: must be a number/],
  [[{ op: "increment", key: "a", ttlMs: [5] }], /^400 .*ttlMs: must be a number/],
  [[{ op: "changeHash", key: "a", delete: [{ field: "f" }], ttlMs: "5" }], /^400 .*ttlMs: must be a number/],
  [[{ op: "get", key: "a", timeoutMs: true }], /^400 .*timeoutMs: must be a number/],
])("a bad batch runs none of its operations (%#)", async (body, wanted) => {
  const { port, member } = await startHttp();
  expect(await problemOf(batch(port, body))).toMatch(wanted);
  expect(member.requestLog).toEqual([]);
});

test("the size of a batch response is limited", async () => {
  const { port } = await startHttp();
  await get(port, KEY, { method: "PUT", body: "v".repeat(MIB) });
  const response = await batch(
    port,
    [1, 2, 3].map(() => ({ op: "get", key: "a" })),
  );
  expect(await response.json()).toMatchObject({
    results: [{ status: 200 }, { status: 200 }, { code: "TOOLARGE" }],
  });
});

test("a body in tiny chunks is rejected", async () => {
  const { port, member } = await startHttp();
  const answer = await answerTo(
    port,
    head("PUT", KEY, "Transfer-Encoding: chunked") + "1\r\nv\r\n".repeat(2_000),
  );
  expect(answer).toMatch(/^HTTP\/1\.1 400 .*send larger chunks/s);
  expect(member.requestLog).toEqual([]);
});

test("a body that does not arrive in time is rejected, and its memory is freed", async () => {
  const { port, resp } = await startHttp({ requestMs: 100 });
  expect(await answerTo(port, `${head("PUT", KEY, "Content-Length: 9")}half`)).toMatch(/^HTTP\/1\.1 408 /);
  await expect
    .poll(() => [resp.budgets.unfinished.bytes, resp.stats.connections], { timeout: 60_000 })
    .toEqual([0, 0]);
});

test("incomplete bodies count against the shared budget, and the largest is evicted", async () => {
  const { port, resp } = await startHttp(
    {},
    { resp: { unfinishedTotalBytesMax: 2 * MIB, commandBytesMax: 2 * MIB } },
  );
  const light = await TestClient.connect(resp.port);
  light.send("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2\r\nv");
  const half = head("PUT", KEY, `Content-Length: ${MIB}`) + "v".repeat(MIB - 1);
  const heavy = [await raw(port, half), await raw(port, half)];
  expect(await Promise.race(heavy.map(({ all }) => all))).toMatch(
    /^HTTP\/1\.1 503 .*input share of memoryBytes/s,
  );
  expect(await light.ask("v\r\n", "+OK\r\n")).toBe("+OK\r\n");
});

test("a client that pipelines without reading holds only one response, which counts against the budget", async () => {
  const { port, resp, member } = await startHttp();
  await get(port, KEY, { method: "PUT", body: "v".repeat(MIB) });
  const { socket, all } = await raw(port, "");
  socket.pause().end(head("GET", KEY).repeat(200));
  const isStuck = async (): Promise<boolean> => {
    const before = member.gets.length;
    await settle();
    return member.gets.length === before && resp.budgets.output.bytes === MIB;
  };
  await expect.poll(isStuck, { timeout: 60_000 }).toBe(true);
  expect(member.gets.length).toBeLessThan(60);
  await get(port, KEY, { method: "PUT", body: "v" });
  socket.resume();
  expect((await all).match(/HTTP\/1\.1 \d+/g)).toEqual(Array<string>(200).fill("HTTP/1.1 200"));
  await expect.poll(() => resp.budgets.output.bytes).toBe(0);
});

test("a flood of unauthenticated pipelined requests gets one response per iteration", async () => {
  const { port, auth } = await startHttp({}, { initialPassword: "secret" });
  const [admitted, parsed] = [vi.spyOn(auth, "admit"), vi.spyOn(HttpInputThrottle.prototype, "add")];
  onTestFinished(() => parsed.mockRestore());
  const { all } = await raw(port, head("GET", KEY).repeat(300) + "no request");
  const most = { inTurn: 0, ahead: 0 };
  for (let before = 0; before < 300; before = admitted.mock.calls.length) {
    await nextTurn();
    most.inTurn = Math.max(most.inTurn, admitted.mock.calls.length - before);
    most.ahead = Math.max(most.ahead, parsed.mock.calls.length - admitted.mock.calls.length);
  }
  // The test's own iteration may fall between two of the server's, and a new slice may begin there.
  expect(most.inTurn).toBeLessThanOrEqual(2);
  expect(most.ahead).toBeLessThanOrEqual(32);
  expect((await all).match(/(?<=HTTP\/1\.1 )\d+/g)).toEqual([...Array<string>(300).fill("401"), "400"]);
});

test.each([
  ["a half-close", head("PUT", KEY), ["204"]],
  ["garbage", `${head("PUT", KEY)}\0\0`, ["204"]],
  ["a request after the last", head("PUT", KEY, "Connection: close") + head("DELETE", KEY), ["204"]],
])("a completed write gets its response even if %s follows", async (_what, text, statuses) => {
  const { port, member } = await startHttp();
  member.answering = "later";
  const { socket, all } = await raw(port, text);
  socket.end();
  expect((await all).match(/(?<=^HTTP\/1\.1 )\d+/gm)).toEqual(statuses);
  expect(member.requestLog).toEqual(["put a"]);
});

test.each([
  "/v1/kv/default/",
  "/v1/%6bv/default/",
  "/%761/kv/d%65fault/",
  "http://localhost/v1/kv/default/",
  "HTTP://localhost:1/v1/%6Bv/default/",
])("%s names the same keys in every request of a connection", async (prefix) => {
  const { port } = await startHttp();
  const keys = ["A", "%2541", "a/b", "%FF", "v1/kv/default/A"];
  for (const key of keys) await get(port, `/v1/kv/default/${key}`, { method: "PUT", body: `<${key}>` });
  const { socket, text } = await raw(port, "");
  for (const key of keys)
    for (const path of [prefix + key, prefix + key, `/v1/kv/default/${key}`]) {
      const from = text().length;
      socket.write(head("GET", path));
      await expect.poll(() => text().slice(from), { interval: 2, timeout: 60_000 }).toMatch(/(>|\}\n)$/);
      expect([path, text().slice(from).split("\r\n\r\n")[1]]).toEqual([path, `<${key}>`]);
    }
});

test.each([
  ["Content-Length", (body: string) => [`Content-Length: ${body.length}`, body]],
  ["Transfer-Encoding", () => ["Transfer-Encoding: chunked", "0\r\n\r\n"]],
  ["If-Match", (body: string) => ['If-Match: "other"', body]],
])(
  "a request is rejected, and its connection closed, if %s comes after the header limit",
  async (_name, last) => {
    const { port, member } = await startHttp();
    const [header = "", body = ""] = last(head("DELETE", "/v1/kv/default/b"));
    for (const count of [99, 127, 128, 3_000]) {
      const filler = Array.from({ length: count }, (_, i) => `X-${i}: y`);
      const { socket, all } = await raw(port, head("PUT", KEY, ...filler, header) + body);
      socket.end();
      expect((await all).match(/(?<=HTTP\/1\.1 )\d+/g)).toEqual(["431"]);
    }
    expect(member.requestLog).toEqual([]);
    const allowed = Array.from({ length: 98 }, (_, i) => `X-${i}: y`);
    expect(await answerTo(port, head("PUT", KEY, ...allowed, "Connection: close"))).toMatch(
      /^HTTP\/1\.1 204/,
    );
  },
);

test("a body that looks like a request is not run as one", async () => {
  const { port, member } = await startHttp();
  const smuggled = head("GET", "/v1/kv/default/b");
  const { socket, text, all } = await raw(
    port,
    head("GET", KEY) + head("PUT", KEY, `Content-Length: ${smuggled.length}`),
  );
  await expect.poll(text, { interval: 2, timeout: 60_000 }).toMatch(/\}\n$/);
  socket.end(smuggled);
  await all;
  expect(member.requestLog).toEqual(["get a", "put a"]);
});

test("the body is not requested if the request is already rejected by its headers", async () => {
  const { port } = await startHttp();
  const answer = await answerTo(port, head("PUT", KEY, `Content-Length: ${2 * MIB}`, "Expect: 100-continue"));
  expect(answer).toMatch(/^HTTP\/1\.1 413 /);
});

test("a key listing matches arbitrary bytes, and returns keys with control characters as base64", async () => {
  const { port } = await startHttp();
  for (const key of ["%FFk", "%25FFk", "%01k"]) await get(port, `/v1/kv/default/${key}`, { method: "PUT" });
  const listed = async (match: string): Promise<unknown> =>
    (await get(port, `/v1/kv/default?match=${match}`)).json();
  expect(await listed("%FF*")).toMatchObject({ keys: [{ keyBase64: "/2s=" }] });
  expect(await listed("%01*")).toMatchObject({ keys: [{ keyBase64: "AWs=" }] });
});

test("HTTP and RESP connections share maxConnections, and monitoring still works at the limit", async () => {
  const { port, resp } = await startHttp({}, { resp: { maxConnections: 1 } });
  await (await TestClient.connect(resp.port)).ask("PING\r\n", "+PONG\r\n");
  expect(await problemOf(get(port, KEY))).toMatch(/^503 OVERLOADED not-written: .*maxConnections/);
  expect((await get(port, "/metrics")).status).toBe(200);
});

test("a planned stop completes the request in flight and directs new clients to another member", async () => {
  const { port, auth, resp } = await startHttp();
  const { socket, all } = await raw(port, `${head("PUT", KEY, "Content-Length: 2")}v`);
  await expect.poll(() => resp.stats.connections).toBe(1);
  const left = Promise.all([auth.leave(60_000), resp.leave(60_000)]);
  expect(await problemOf(get(port, KEY))).toMatch(/^503 LOADING not-written/);
  socket.write("v");
  expect(await all).toMatch(/^HTTP\/1\.1 204 .*connection: close/is);
  await left;
});

test("/openapi.json is valid and lists the parameters that are validated", async () => {
  const { port } = await startHttp();
  const document = (await (await get(port, "/openapi.json")).json()) as {
    paths: Record<string, Record<string, { parameters: { name: string }[] }>>;
  };
  expect(await new Validator().validate(document)).toEqual({ valid: true });
  const { "/v1/kv/{namespace}/{key}": key = {}, "/v1/kv/{namespace}": several = {} } = document.paths;
  expect([Object.keys(key), Object.keys(several)]).toEqual([
    ["get", "head", "put", "delete"],
    ["get", "post"],
  ]);
  const body = "post.requestBody.content.application/json.schema.properties";
  expect(document.paths["/v1/counters/{namespace}/{key}"]).toHaveProperty(`${body}.by`);
  expect(document.paths["/v1/hashes/{namespace}/{key}"]).toHaveProperty(`${body}.set`);
  expect(key["put"]?.parameters.map(({ name }) => name)).toEqual(
    expect.arrayContaining(["w", "ttlMs", "if-match"]),
  );
});
