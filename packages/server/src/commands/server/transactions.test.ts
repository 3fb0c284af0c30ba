/** Tests the differences from Redis, and failures. The rest is compared with Redis itself. */
import { expect, test } from "vitest";
import { array, expectConversation, OK, repliesTo } from "../../fixtures/resp/conversation.fixture.ts";
import {
  TestClient,
  type TestFrontend,
  bulk,
  startFrontend,
} from "../../fixtures/resp/resp-server.fixture.ts";

const QUEUED = "+QUEUED\r\n";

async function withBatches(): Promise<TestFrontend> {
  const frontend = await startFrontend({ resp: { fanOutMax: 2 } });
  frontend.member.changeNamespaces({ multiKey: "batch" });
  return frontend;
}

/** Sends the commands in one packet, and returns the reply of the last. It must be EXEC. */
async function execOf(frontend: TestFrontend, commands: string): Promise<string> {
  const text = await repliesTo(frontend, ...commands.split("; "));
  return text.slice(text.lastIndexOf(QUEUED) + QUEUED.length);
}

const REJECTED = /^-EXECABORT .*: UNSUPPORTED .* nothing was written; .* default --multi-key batch\r\n$/m;

test.each(["siblings", "lww", "merge"] as const)(
  "under %s, a transaction that only reads, sets, deletes and expires strings may use several keys",
  async (policy) => {
    const frontend = await startFrontend();
    frontend.member.changeNamespaces({ policy });
    // An earlier transaction of the connection does not count.
    const commands =
      "MULTI; INCR n; EXEC; MULTI; MSET a 1 b 2; EXPIRE a 9; SET nx nx EX 9; DEL b; GET a; EXEC";
    expect(await execOf(frontend, commands)).toBe(array(OK, ":1\r\n", OK, ":1\r\n", bulk("1")));
  },
);

test.each([
  "DECRBY a 1; INCRBY b 1",
  "HSET a f 1; HSET b f 1",
  "SADD index a; SET a 1",
  "SET a 1; SET b 1; INCR a",
  "SET a 1; SET b 1 EX 9 NX",
  "SET a 1; SET b 1 IFEQ 0",
  "SET a 1; SETNX b 1",
  "SET a 1; EVAL return(1) 1 b",
])("the transaction %s is rejected, and the error names the setting", async (commands) => {
  const frontend = await startFrontend();
  expect(await execOf(frontend, `MULTI; ${commands}; EXEC`)).toMatch(REJECTED);
  expect(frontend.member.requestLog).toEqual([]);
});

test("a strong namespace rejects every transaction on several keys, even one that was queued under its former policy", async () => {
  const frontend = await startFrontend();
  const client = await TestClient.connect(frontend.port);
  await client.ask("MULTI\r\nMSET a 1 b 1\r\n", OK + QUEUED);
  frontend.member.changeNamespaces({ policy: "strong" });
  expect(await client.ask("EXEC\r\n", "-EXECABORT")).toMatch(/^-EXECABORT/);
  expect(await execOf(frontend, "MULTI; GET a; GET b; EXEC")).toMatch(REJECTED);
  expect(frontend.member.requestLog).toEqual([]);
});

test("a batch runs the commands of each key together, and answers in the order of the transaction", async () => {
  const frontend = await withBatches();
  expect(
    await execOf(
      frontend,
      "MULTI; MSET a 1 b 2; PING; INCR a; MGET c b a; EXISTS a b c; DEL b c; GET d; EXEC",
    ),
  ).toBe(
    array(OK, "+PONG\r\n", ":2\r\n", array("$-1\r\n", bulk("2"), bulk("2")), ":2\r\n", ":1\r\n", "$-1\r\n"),
  );
  expect(frontend.member.requestLog).toEqual(
    ["a", "b", "c"].map((key) => `conditional none apply ${key}`).concat("conditional none none d"),
  );
});

const PARTIAL = "-UNKNOWN 1 of 2 keys failed, and other keys may have been written; the first failure was:";

test.each([
  ["SET a 1; SET refused 2", `${PARTIAL} QUORUM no`],
  ["MSET a 1 refused 2", `${PARTIAL} QUORUM no`],
  ["DEL a refused", `${PARTIAL} QUORUM no`],
  ["SET a 1; GET refused", `${PARTIAL} QUORUM no`],
  ["SET a 1; SET late 2", `${PARTIAL} TIMEOUT late`],
  ["GET a; SET late 2", `${PARTIAL} TIMEOUT late`],
  ["SET a 1; SETRANGE b 100000000 x", `${PARTIAL} TOOLARGE`],
  ["SET a 1; EVAL redis.call('publish','c','m') 1 b", `${PARTIAL} UNSUPPORTED`],
  ["SET refused 1; SET late 2", "-UNKNOWN all 2 keys failed, but some may have been written; the first"],
  ["GET a; SET refused 2", "-QUORUM no"],
  ["GET late; SET refused 2", "-TIMEOUT late"],
  // Clients expect the errors that Redis gives too to be in the list.
  ["SET a x; INCR a; SET b 1", `*3\r\n${OK}-ERR value is not an integer or out of range\r\n${OK}`],
])("the batch %s ends with %j in RESP2 and RESP3", async (commands, reply) => {
  for (const protocol of [2, 3]) {
    const frontend = await withBatches();
    frontend.member.failures.set("refused", { code: "QUORUM", text: "no" });
    frontend.member.failures.set("late", { code: "TIMEOUT", text: "late" });
    const found = await execOf(frontend, `HELLO ${protocol}; MULTI; ${commands}; EXEC`);
    expect(found.slice(0, reply.length)).toBe(reply);
  }
});

test.each([
  "WATCH a b; MULTI; SET a 1",
  "WATCH a; WATCH b; MULTI; SET b 1",
  "WATCH a; MULTI; SET a 1; SET b 1",
])("%s is rejected even where batches are allowed", async (commands) => {
  const frontend = await withBatches();
  expect(await execOf(frontend, `${commands}; EXEC`)).toMatch(/^-EXECABORT .* only one key can be watched/m);
  expect(frontend.member.requestLog.filter((asked) => asked.includes("apply"))).toEqual([]);
});

test("EXEC fails after a failed WATCH, and after watching a missing key whose tombstone may have been purged since", async () => {
  const frontend = await startFrontend();
  const { member } = frontend;
  const client = await TestClient.connect(frontend.port);
  const transaction = (): Promise<string> =>
    client.ask("MULTI\r\nSET a 1\r\nEXEC\r\n", `${OK}${QUEUED}*-1\r\n`);
  member.failures.set("a", { code: "QUORUM", text: "no" });
  await client.ask("WATCH a\r\n", "-QUORUM no\r\n");
  member.failures.clear();
  expect(await transaction()).toBe(`${OK}${QUEUED}*-1\r\n`);
  await client.ask("WATCH a\r\n", OK);
  member.now += member.limits.recordAgeMsMax;
  expect(await transaction()).toBe(`${OK}${QUEUED}*-1\r\n`);
  expect(member.valueOf("a")).toBeNull();
});

test("a transaction that exceeds a limit runs none of its commands", async () => {
  const frontend = await startFrontend({ resp: { keysMax: 2 } });
  frontend.member.changeNamespaces({ multiKey: "batch" });
  await expectConversation(frontend, [
    ["multi", OK],
    ["mset a 1 b 1", QUEUED],
    ["set c 1", "-TOOLARGE the transaction exceeds the limit of 2 keys (keysMax)\r\n"],
    [
      "exec",
      "-EXECABORT Transaction discarded because of: TOOLARGE the transaction exceeds the limit of 2 keys (keysMax)\r\n",
    ],
    ["get a", "$-1\r\n"],
  ]);
});
