/** Counters and hashes over HTTP, and with them KV.INCR and KV.FIELDS. */
import { expect, test } from "vitest";
import { NOW_MS } from "../fixtures/resp/memory-member.fixture.ts";
import { type FrontendDeps, TestClient } from "../fixtures/resp/resp-server.fixture.ts";
import { get, problemOf, startHttp } from "../fixtures/http/http-server.fixture.ts";

const [COUNTER, HASH, BATCH] = ["counters/default/a", "hashes/default/a", "kv/default"];
const NAME = { field: "name", value: "ann" };
const fields = (count: number) => Array.from({ length: count }, (_, at) => ({ field: `${at}`, value: "" }));

async function start(deps: FrontendDeps = {}) {
  const http = await startHttp({}, deps);
  const ask = (path: string, body?: object, headers: Record<string, string> = {}): Promise<Response> =>
    get(http.port, `/v1/${path}`, {
      headers: { "content-type": "application/json", ...headers },
      ...(body === undefined ? {} : { method: "POST", body: JSON.stringify(body) }),
    });
  return { ...http, ask, json: async (path: string, body?: object) => (await ask(path, body)).json() };
}

test("a counter is exact up to 64 bits, and keeps its first expiry", async () => {
  const { ask, json } = await start();
  expect(await problemOf(ask(COUNTER))).toMatch(/^404 NOTFOUND/);
  expect(await json(COUNTER, { by: -1, ttlMs: 1_000 })).toEqual({ value: "-1" });
  expect(await json(COUNTER, { by: "9223372036854775807", ttlMs: 9_000 })).toEqual({
    value: "9223372036854775806",
  });
  await json(COUNTER, {});
  expect(await problemOf(ask(COUNTER, {}))).toMatch(/^400 ERR not-written: .*overflow/);
  expect(await json(`${COUNTER}?serial=true`)).toEqual({
    value: "9223372036854775807",
    expiresMs: NOW_MS + 1_000,
  });
});

test("a hash accepts arbitrary fields, keeps or renews its expiry, and is deleted with its last field", async () => {
  const { ask, json } = await start();
  const odd = [
    { fieldBase64: "/w==", valueBase64: "AP4=" },
    { field: "__proto__", value: "TTL" },
  ];
  await json(HASH, { set: [NAME], ttlMs: 1_000 });
  expect(await json(HASH, { set: odd, delete: [{ field: "name" }] })).toEqual({ added: 2, deleted: 1 });
  expect(await json(HASH)).toEqual({ fields: odd, expiresMs: NOW_MS + 1_000 });
  expect(await json(COUNTER, { field: "", by: 7 })).toEqual({ value: "7" });
  const gone = [{ fieldBase64: "/w==" }, { field: "__proto__" }];
  expect(await json(HASH, { delete: gone, ttlMs: 2_000 })).toEqual({ added: 0, deleted: 2 });
  expect(await json(HASH)).toEqual({ fields: [{ field: "", value: "7" }], expiresMs: NOW_MS + 2_000 });
  await json(HASH, { delete: [{ field: "" }] });
  expect(await problemOf(ask(HASH))).toMatch(/^404 NOTFOUND/);
});

test("a failed update leaves the value and its expiry unchanged", async () => {
  const { ask, json, port } = await start({ limits: { maxCollectionBytes: 1_024 } });
  await json(HASH, { set: [NAME] });
  expect(await problemOf(ask(COUNTER, { ttlMs: 5 }))).toMatch(/^409 WRONGTYPE not-written/);
  expect(await problemOf(ask(COUNTER))).toMatch(/^409 WRONGTYPE/);
  expect(await problemOf(ask(COUNTER, { field: "name", ttlMs: 5 }))).toMatch(/^400 .*not an integer/);
  expect(await problemOf(ask(HASH, { set: fields(1_000), ttlMs: 5 }))).toMatch(/^413 .*maxCollectionBytes/);
  expect(await json(HASH)).toEqual({ fields: [NAME] });
  await get(port, "/v1/kv/default/a", { method: "PUT", body: "text" });
  expect(await problemOf(ask(HASH, { set: [NAME], ttlMs: 5 }))).toMatch(/^409 WRONGTYPE/);
  expect(await problemOf(ask(HASH))).toMatch(/^409 WRONGTYPE/);
  expect(await problemOf(ask(COUNTER))).toMatch(/^400 .*not an integer/);
  expect((await ask("kv/default/a")).headers.has("kvorum-expires-ms")).toBe(false);
});

test("a malformed update is rejected before any key is accessed", async () => {
  const { ask, member, resp } = await start();
  const cases: [string, object, string][] = [
    [COUNTER, { by: 2 ** 53 }, "as a string"],
    [COUNTER, { by: 0.5 }, "must be an integer"],
    [COUNTER, { field: "a", fieldBase64: "" }, "both"],
    [COUNTER, { ttlMs: 2 ** 50 }, "ttlMsMax"],
    [`${COUNTER}?by=2`, {}, "Unrecognized key"],
    [HASH, { set: [] }, "at least one field"],
    [HASH, { set: [{ field: "a" }] }, "either value"],
    [HASH, { set: fields(1_001) }, "1000"],
    [HASH, { set: fields(3_000) }, "1000 fields"],
    [
      BATCH,
      {
        operations: [
          { op: "increment", key: "a" },
          { op: "changeHash", key: "a" },
        ],
      },
      "at least one field",
    ],
  ];
  for (const [path, body, text] of cases) expect(await problemOf(ask(path, body))).toContain(text);
  expect(await problemOf(ask(COUNTER, {}, { "if-match": "*" }))).toMatch(/^400 .*if-match/);
  for (const line of ["KV.FIELDS a SET f", "KV.FIELDS a TTL 5", "KV.FIELDS a DEL f DEL", "KV.INCR a 1 FIELD"])
    expect(await (await TestClient.connect(resp.port)).ask(`${line}\r\n`, "-ERR")).toMatch(/^-ERR/);
  expect(member.requestLog).toEqual([]);
});

test("each operation of a batch has its own outcome, and none is repeated", async () => {
  const { json, member } = await start({ answering: "later" });
  member.failures.set("late", { code: "TIMEOUT", text: "" }).set("few", { code: "QUORUM", text: "" });
  const cases = [
    [{ op: "put", key: "a", value: "4" }, { status: 204 }],
    [
      { op: "increment", key: "a" },
      { status: 200, value: "5" },
    ],
    [
      { op: "increment", key: "late" },
      { status: 504, outcome: "unknown" },
    ],
    [
      { op: "changeHash", key: "late", set: [NAME] },
      { status: 504, outcome: "unknown" },
    ],
    [
      { op: "increment", key: "few" },
      { status: 503, outcome: "not-written" },
    ],
    [{ op: "changeHash", key: "b", set: [NAME] }, { added: 1 }],
    [{ op: "getHash", key: "b" }, { fields: [NAME] }],
    [{ op: "getCounter", key: "a" }, { value: "5" }],
  ];
  expect(await json(BATCH, { operations: cases.map(([operation]) => operation) })).toMatchObject({
    results: cases.map(([, result]) => result),
  });
  expect(member.requestLog.filter((each) => each.endsWith("late"))).toHaveLength(2);
});

test("the size of hash fields in a batch response is limited", async () => {
  const { json } = await start();
  await json(HASH, { set: fields(1_000) });
  const answer = await json(BATCH, { operations: fields(30).map(() => ({ op: "getHash", key: "a" })) });
  expect(answer).toHaveProperty("results.0.status", 200);
  expect(answer).toHaveProperty("results.29.code", "TOOLARGE");
});

test("ACL rules written for Redis also apply to these updates", async () => {
  const { ask, resp } = await start();
  const admin = await TestClient.connect(resp.port);
  const login = { authorization: `Basic ${btoa("ann:pw")}` };
  for (const [rules, ...statuses] of [
    ["~a +kv.incr +kv.fields", 200, 200],
    ["~b +@all", 403, 403],
    ["%R~a +@all", 403, 403],
    ["%W~a +@all", 403, 403],
    ["~a +@read", 403, 403],
    ["~a +@all -@hash", 403, 403],
    ["~a +@all -incrby", 403, 200],
    ["~a +@all -hdel", 200, 403],
  ]) {
    await admin.ask(`ACL SETUSER ann on >pw resetkeys -@all ${rules}\r\n`, "+OK\r\n");
    const answers = [await ask(COUNTER, { field: "n" }, login), await ask(HASH, { set: [NAME] }, login)];
    expect([rules, ...answers.map(({ status }) => status)]).toEqual([rules, ...statuses]);
  }
});
