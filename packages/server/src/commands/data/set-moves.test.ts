import { expect, test } from "vitest";
import { OK, expectConversation } from "../../fixtures/resp/conversation.fixture.ts";
import {
  TestClient,
  type TestFrontend,
  request,
  settle,
  startFrontend,
} from "../../fixtures/resp/resp-server.fixture.ts";

const WRONG = "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n";

/** Like `expectConversation`, with numbers for integer replies. */
function expectSteps(
  frontend: TestFrontend,
  ...steps: (readonly [string, number | string])[]
): Promise<unknown> {
  return expectConversation(
    frontend,
    steps.map(([commandLine, reply]) => [commandLine, typeof reply === "number" ? `:${reply}\r\n` : reply]),
  );
}

async function withSets(): Promise<TestFrontend> {
  const frontend = await startFrontend({ limits: { maxCollectionBytes: 20 } });
  frontend.member.changeNamespaces({ multiKey: "batch" });
  await expectSteps(frontend, ["sadd a 1 2", 2], ["sadd b 2 3", 2], ["set text v ex 9", OK]);
  return frontend;
}

/** Returns the reply to `commandLine`, and calls `meanwhile` after the command's first step. */
async function disturbed(
  { member, port }: TestFrontend,
  commandLine: string,
  meanwhile: () => unknown,
): Promise<string> {
  const client = await TestClient.connect(port);
  member.answering = "held";
  client.send(request(...commandLine.split(" ")));
  while (member.held === 0) await settle();
  member.answering = "inside";
  await meanwhile();
  member.release();
  return client.until((text) => text.endsWith("\n"));
}

test.each(["smove a b 1", "sdiffstore a b", "lmove a b left left", "zmpop 2 a b min"])(
  "%s is rejected by default",
  async (commandLine) => {
    const client = await TestClient.connect((await startFrontend()).port);
    client.send(request(...commandLine.split(" ")));
    expect(await client.until((text) => text.endsWith("\n"))).toMatch(/^-UNSUPPORTED .*atomic only per key/);
  },
);

test("a result replaces the destination and its expiry, and an empty one deletes it", async () => {
  await expectSteps(
    await withSets(),
    ["sunionstore c a text", WRONG],
    ["sunionstore text a b", 3],
    ["ttl text", -1],
    ["sdiffstore text text a", 1],
    ["sismember text 3", 1],
    ["sinterstore text a none", 0],
    ["exists text", 0],
    ["sadd b 4 5", 2],
    [
      "sunionstore c a b",
      "-TOOLARGE the set is 25 bytes, the limit is 20 (maxCollectionBytes); nothing was written\r\n",
    ],
  );
});

test("a destination that is also a source keeps a member that is added concurrently", async () => {
  const frontend = await withSets();
  expect(await disturbed(frontend, "sunionstore a a b", () => expectSteps(frontend, ["sadd a 4", 1]))).toBe(
    ":4\r\n",
  );
});

test("SMOVE moves only a member of the source, and only to a set", async () => {
  await expectSteps(
    await withSets(),
    ["smove a text 1", WRONG],
    ["smove a text 9", WRONG],
    ["smove none text 1", 0],
    ["smove a a 1", 1],
    ["smove a b 9", 0],
    ["smove a b 1", 1],
    ["smove a b 2", 1],
    ["exists a", 0],
    ["scard b", 3],
  );
});

test("a partially completed SMOVE reports its state", async () => {
  const frontend = await withSets();
  expect(await disturbed(frontend, "smove a c 1", () => expectSteps(frontend, ["srem a 1", 1]))).toMatch(
    /^-UNKNOWN .* no longer had the member/,
  );
  expect(
    await disturbed(frontend, "smove a c 2", () =>
      frontend.member.failures.set("a", { code: "QUORUM", text: "" }),
    ),
  ).toMatch(/^-UNKNOWN .* may still have/);
  await expectSteps(frontend, ["scard c", 2]);
});
