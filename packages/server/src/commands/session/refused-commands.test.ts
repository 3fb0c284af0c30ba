import { expect, test } from "vitest";
import { repliesTo } from "../../fixtures/resp/conversation.fixture.ts";
import { type TestFrontend, startFrontend } from "../../fixtures/resp/resp-server.fixture.ts";

/** Sends the commands on a new connection, and returns the member's recent refusals. */
async function refusedAfter(frontend: TestFrontend, ...said: (string | string[])[]): Promise<string[]> {
  await repliesTo(frontend, ...said);
  return frontend.server.refused
    .recent(frontend.member.topology)
    .map(({ reason, subject, count }) => `${reason} ${subject} ${count}`);
}

test("each kind of refusal is counted once, by a name and never by an argument", async () => {
  const xadd = ["eval", "return redis.call('xadd', KEYS[1], 1, 'm')", "1", "a"];
  const said = [
    ["pfadd l v", "PFADD l v", "client tracking on", "my-password"],
    ["multi", "incr a", "incr b", "exec"],
    ["multi", "dbsize", "exec"],
    ["watch a b", "multi", "exec", "watch a", "multi", "set b 1", "exec"],
    [
      ["eval", "return redis.call('get', KEYS[2])", "2", "a", "b"],
      ["eval", "return redis.call('get', 'b')", "1", "a"],
    ],
    [xadd, "multi", xadd, "exec"],
    ["select 30", "get a"],
  ];
  expect(await refusedAfter(await startFrontend(), ...said.flat())).toEqual([
    "multi-key default 1",
    "database 30 1",
    "unknown pfadd 2",
    "unknown client|tracking 1",
    "unknown  1",
    "transaction dbsize 1",
    "watch  2",
    "script-keys  2",
    "script-command xadd 2",
  ]);
});

test("probes, ordinary errors and clients that have not logged in are not counted", async () => {
  const probes = ["role", "client capa redirect", "sentinel masters", "module list", "cluster links"];
  const others = ["subscribe __Booksleeve_MasterChanged", "config set save 1", "get", "select x"];
  expect(await refusedAfter(await startFrontend(), ...probes, ...others)).toEqual([]);
  expect(
    await refusedAfter(await startFrontend({ initialPassword: "secret" }), "pfadd l v", "select 16"),
  ).toEqual([]);
});

test("the number of tracked names is limited, and a name expires a minute after its last refusal while the total is kept", async () => {
  let nowMs = 0;
  const frontend = await startFrontend({ nowMs: () => nowMs });
  const refused = await refusedAfter(frontend, ...Array.from({ length: 100 }, (_, at) => `json.x${at}`));
  expect([refused.length, refused.at(-1)]).toEqual([17, "unknown  84"]);
  nowMs = 59_000;
  expect(await refusedAfter(frontend, "json.x0")).toHaveLength(17);
  nowMs = 60_000;
  expect(await refusedAfter(frontend, "xadd z 1 m")).toEqual(["unknown json.x0 2", "unknown xadd 1"]);
  expect(frontend.server.refused.total("unknown")).toBe(102);
});

test("a refusal is no longer reported once a setting has removed its cause", async () => {
  const frontend = await startFrontend();
  expect(await refusedAfter(frontend, "multi", "incr a", "incr b", "exec", "select 16")).toHaveLength(2);
  frontend.member.changeNamespaces({ multiKey: "batch", database: 16 });
  expect(await refusedAfter(frontend, "select 16", "multi", "incr a", "incr b", "exec")).toEqual([]);
});

test.each([
  ["flushdb", "flush flushdb"],
  ["msetnx a 1 b 1", "form msetnx on several keys"],
  ["rpoplpush a b", "form rpoplpush on several keys"],
  ["copy a b db 1", "form copy to another database"],
])("%s is counted, although kvorum has that command", async (command, counted) => {
  expect(await refusedAfter(await startFrontend(), command)).toEqual([`${counted} 1`]);
});
