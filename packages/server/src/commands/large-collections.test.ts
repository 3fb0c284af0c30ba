/** Follows a collection near its limit from the write to the status and the metric. */
import { expect, test } from "vitest";
import { largeCollectionTexts } from "../findings/large-collections.ts";
import { collectionFillRatio } from "../metrics/client-metrics.ts";
import { statusOf } from "../admin/admin.ts";
import { repliesTo } from "../fixtures/resp/conversation.fixture.ts";
import { type TestFrontend, startFrontend } from "../fixtures/resp/resp-server.fixture.ts";

const LONG = "x".repeat(210_000);

function warning({ server }: TestFrontend, user = "default"): string {
  return largeCollectionTexts(statusOf(server, server.users.find(user)).largeCollections).join();
}

test.each([
  ["SADD", [`sadd index ${LONG}`], ":1\r\n"],
  ["a transaction", ["multi", `hset index f ${LONG}`, "exec"], "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n"],
  ["a script", [`eval return(redis.call('sadd',KEYS[1],ARGV[1])) 1 index ${LONG}`], ":1\r\n"],
])("a collection filled by %s is reported", async (_, commands, replies) => {
  const frontend = await startFrontend();
  expect(await repliesTo(frontend, ...commands)).toBe(replies);
  expect(warning(frontend)).toContain('hour: "index" in default (80%);');
  expect(collectionFillRatio({ member: frontend.member, resp: frontend.server }).samples).toEqual([
    { labels: { namespace_name: "default" }, value: 0.8 },
  ]);
});

test("the warning omits strings and keys that the user may not read, and eventually clears", async () => {
  let nowMs = 0;
  const frontend = await startFrontend({ nowMs: () => nowMs });
  await repliesTo(frontend, `sadd a ${LONG}`, `sadd b m ${LONG}`, `append c ${LONG}`, `srem b ${LONG}`);
  await repliesTo(frontend, "acl setuser monitor on nopass +@all ~b");
  expect(warning(frontend)).toContain('hour: "a" in default (80%);');
  expect(warning(frontend, "monitor")).toContain("hour: a key in default (80%);");
  nowMs = 3_600_001;
  expect(warning(frontend)).toBe("");
});
