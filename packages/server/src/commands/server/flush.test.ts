import { untilTrue } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { expectConversation, OK, repliesTo } from "../../fixtures/resp/conversation.fixture.ts";
import {
  bulk,
  request,
  startFrontend,
  TestClient,
  type TestFrontend,
} from "../../fixtures/resp/resp-server.fixture.ts";

async function filled(count: number, deps: Parameters<typeof startFrontend>[0] = {}): Promise<TestFrontend> {
  const frontend = await startFrontend({ allowFlush: true, ...deps });
  for (let index = 0; index < count; index++) frontend.member.overwriteConcurrently(`key-${index}`, "v");
  return frontend;
}

function left({ member }: TestFrontend, count: number): number {
  return Array.from({ length: count }, (_, index) => member.valueOf(`key-${index}`)).filter(
    (value) => value !== null,
  ).length;
}

async function withDatabases(deps: Parameters<typeof startFrontend>[0] = {}): Promise<TestFrontend> {
  const frontend = await startFrontend(deps);
  frontend.member.changeNamespaces({ database: 3 });
  for (const database of [1, 15, 16]) frontend.member.addNamespace(`db${database}`, { database });
  frontend.member.addNamespace("locks", { database: 2, policy: "strong" });
  return frontend;
}

test.each([
  "select 1; flushdb",
  "select 15; flushdb async",
  "acl setuser app on nopass ~* +@application +flushdb resetnamespaces namespace:db1; auth app x; select 1; flushdb",
])("%s needs no setting", async (line) => {
  const commands = line.split("; ");
  expect(await repliesTo(await withDatabases(), ...commands)).toBe(OK.repeat(commands.length));
});

test.each([
  ["flushdb", "only FLUSHDB in databases 1 to 15"],
  ["select 1; flushall", "only FLUSHDB in databases 1 to 15"],
  ["select 16; flushdb", "only FLUSHDB in databases 1 to 15"],
  ["select 1; reset; flushdb", "only FLUSHDB in databases 1 to 15"],
  ["select 1; kv.use default; flushdb", "only FLUSHDB in databases 1 to 15"],
  ["set a 1; flushdb; select 1", "only FLUSHDB in databases 1 to 15"],
  ["select 1; select 17; flushdb", "last SELECT failed"],
  ["select 2; flushdb", "in strong namespaces"],
  ["select 3; flushdb", "the same keys as database 0"],
  ["acl setuser app on nopass ~* +@application allnamespaces; auth app x; select 1; flushdb", "NOPERM"],
  ["acl setuser app on nopass ~app:* +@all allnamespaces; auth app x; select 1; flushdb", "NOPERM"],
])("%s deletes nothing by default", async (line, reason) => {
  const frontend = await withDatabases();
  frontend.member.answering = "later";
  expect(await repliesTo(frontend, ...line.split("; "))).toContain(reason);
  expect(frontend.member.requestLog.filter((each) => each.startsWith("flush"))).toEqual([]);
});

test("allowFlush: false protects every database", async () => {
  const frontend = await withDatabases({ allowFlush: false });
  expect(await repliesTo(frontend, "select 1", "flushdb")).toContain("disabled by allowFlush: false");
});

test("a namespace that loses its number is protected from the connections that have selected it", async () => {
  const frontend = await withDatabases();
  const client = await TestClient.connect(frontend.port);
  await client.ask("SELECT 1\r\n", OK);
  frontend.member.changeNamespaces({ database: 100 });
  expect(await client.ask("FLUSHDB\r\n", "-")).toMatch(/^-UNSUPPORTED/);
});

test("replies when the member has deleted all keys", async () => {
  const frontend = await filled(10);
  frontend.member.answering = "later";
  expect(await repliesTo(frontend, "FLUSHALL")).toBe(OK);
  expect(left(frontend, 10)).toBe(0);
  expect(frontend.events).toContain("flush: a client is deleting all keys in namespace default");
});

test("uses the connection's W and durability, and deletes nothing after a syntax error", async () => {
  const frontend = await filled(1);
  await expectConversation(frontend, [
    ["flushall now", "-ERR syntax error\r\n"],
    ["kv.defaults w all durability os timeout 700", OK],
    ["flushall", OK],
  ]);
  expect(frontend.member.flushes).toMatchObject([{ deletes: { w: -1, durability: "os", timeoutMs: 700 } }]);
});

test("blocks later commands on the same connection", async () => {
  const frontend = await filled(10);
  frontend.member.answering = "later";
  expect(await repliesTo(frontend, "FLUSHALL", "SET key-1 new", "GET key-1")).toBe(OK + OK + bulk("new"));
});

test("passes on the member's error", async () => {
  const frontend = await filled(1);
  frontend.member.failures.set("*", { code: "QUORUM", text: "too few" });
  expect(await repliesTo(frontend, "FLUSHALL")).toBe("-QUORUM too few\r\n");
});

test.each([
  ["reset", "resetAndDestroy"],
  ["closed", "end"],
] as const)("tells the member when its client has %s the connection", async (_, disconnect) => {
  const frontend = await filled(1);
  frontend.member.answering = "held";
  const client = await TestClient.connect(frontend.port);
  client.send(request("FLUSHALL"));
  while (frontend.member.held === 0) await new Promise((resolve) => setImmediate(resolve));
  const [flush] = frontend.member.flushes;
  expect(flush?.isAwaited()).toBe(true);
  client.socket[disconnect]();
  await untilTrue(() => flush?.isAwaited() === false);
  frontend.member.release();
});
