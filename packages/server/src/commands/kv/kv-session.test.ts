import { expect, test } from "vitest";
import { ALL, DEFAULT_LIMITS, QUORUM } from "@kvorum/core";
import {
  array,
  expectConversation,
  expectReplies,
  NULL,
  OK,
  repliesTo,
} from "../../fixtures/resp/conversation.fixture.ts";
import { bulk, startFrontend } from "../../fixtures/resp/resp-server.fixture.ts";

function shown(r: string, w: string, durability: string, timeoutMs: number, fallbacks = "allow"): string {
  const pairs = [bulk("r"), bulk(r), bulk("w"), bulk(w), bulk("durability"), bulk(durability)];
  return array(...pairs, bulk("fallbacks"), bulk(fallbacks), bulk("timeout_ms"), `:${timeoutMs}\r\n`);
}

test("a connection's defaults apply to plain commands and to KV commands without explicit options", async () => {
  const frontend = await startFrontend({ nowMs: () => 0 });
  const first = shown("quorum", "quorum", "fsync", DEFAULT_LIMITS.requestTimeoutMs);
  await expectConversation(frontend, [
    ["kv.defaults", first],
    ["kv.defaults r one W all durability os fallbacks deny", OK],
    ["kv.defaults Timeout 250", OK],
    ["kv.defaults", shown("1", "all", "os", 250, "deny")],
    ["set k v", OK],
    ["get k", bulk("v")],
    ["mset a 1", OK],
    ["kv.del nosuch w 2", array(bulk("existed"), ":0\r\n", bulk("receipt"), NULL)],
    ["expire k 10", ":1\r\n"],
    ["kv.defaults reset", OK],
    ["kv.defaults", first],
    ["set k v", OK],
    ["kv.defaults r 3", OK],
    ["reset", "+RESET\r\n"],
    ["kv.defaults", first],
  ]);
  const loose = { w: ALL, durability: "os", fallbacks: "deny" };
  const plain = {
    w: QUORUM,
    durability: "fsync",
    fallbacks: "allow",
    timeoutMs: DEFAULT_LIMITS.requestTimeoutMs,
  };
  expect(frontend.member.puts).toMatchObject([
    { ...loose, timeoutMs: 250 },
    { ...loose, timeoutMs: 250 },
    { w: 2, durability: "os", timeoutMs: 250 },
    { ...loose, timeoutMs: 250 },
    plain,
  ]);
  expect(frontend.member.gets).toMatchObject([{ r: 1, timeoutMs: 250 }]);
});

test("invalid defaults change nothing", () =>
  expectReplies([
    [
      "kv.defaults r 0",
      "-ERR R must be 'one', 'quorum', 'local_quorum', 'each_quorum', 'all' or a number from 1 to 3 (the replication factor)\r\n",
    ],
    ["kv.defaults w 1 r", "-ERR option R needs a value\r\n"],
    [
      "kv.defaults ttl 5",
      "-ERR unknown option 'ttl'; expected one of R, W, DURABILITY, FALLBACKS, TIMEOUT\r\n",
    ],
    [
      "kv.defaults reset now",
      "-ERR unknown option 'reset'; expected one of R, W, DURABILITY, FALLBACKS, TIMEOUT\r\n",
    ],
    ["kv.defaults", shown("quorum", "quorum", "fsync", DEFAULT_LIMITS.requestTimeoutMs)],
  ]));

test("KV.USE selects and shows the connection's namespace", async () => {
  const frontend = await startFrontend();
  frontend.member.addNamespace("carts");
  await expectConversation(frontend, [
    ["kv.use", bulk("default")],
    ["set k plain", OK],
    ["kv.use carts", OK],
    ["kv.use", bulk("carts")],
    ["get k", NULL],
    ["set k cart", OK],
    ["kv.use nosuch", "-ERR no namespace 'nosuch'; this cluster has default, carts\r\n"],
    ["kv.use a b", "-ERR wrong number of arguments for 'kv.use' command\r\n"],
    ["kv.use carts", OK],
    ["select 0", OK],
    ["get k", bulk("cart")],
    ["expire k 10", ":1\r\n"],
    ["pttl k", ":10000\r\n"],
    ["reset", "+RESET\r\n"],
    ["kv.use", bulk("default")],
    ["get k", bulk("plain")],
    ["pttl k", ":-1\r\n"],
  ]);
});

test("INFO names the connection's namespace, whose keys it counts", async () => {
  const frontend = await startFrontend();
  frontend.member.addNamespace("carts");
  expect(await repliesTo(frontend, "KV.USE carts", "INFO kvorum")).toContain("\r\nnamespace:carts\r\n");
});

test("a connection cannot use a namespace with fewer replicas than its defaults require", async () => {
  const frontend = await startFrontend();
  frontend.member.addNamespace("single", { n: 1 });
  await expectConversation(frontend, [
    ["kv.defaults w 3", OK],
    [
      "kv.use single",
      "-ERR this connection's KV.DEFAULTS require more replicas than namespace 'single' has (1); lower R or W with KV.DEFAULTS first\r\n",
    ],
    ["kv.use", bulk("default")],
    ["kv.defaults w all", OK],
    ["kv.use single", OK],
    [
      "kv.defaults r 2",
      "-ERR R must be 'one', 'quorum', 'local_quorum', 'each_quorum', 'all' or a number from 1 to 1 (the replication factor)\r\n",
    ],
  ]);
});

test("one connection's settings do not affect another connection", async () => {
  const frontend = await startFrontend();
  frontend.member.addNamespace("carts");
  await expectConversation(frontend, [
    ["kv.use carts", OK],
    ["kv.defaults w all", OK],
  ]);
  await expectConversation(frontend, [
    ["kv.use", bulk("default")],
    ["kv.defaults", shown("quorum", "quorum", "fsync", DEFAULT_LIMITS.requestTimeoutMs)],
  ]);
});

test.each([
  ["expire k 10", ":1\r\n"],
  ["getex k ex 10", bulk("plain")],
  ["mget k k k k k k", array(...Array.from({ length: 6 }, () => bulk("plain")))],
  ["exists k k k k k k", ":6\r\n"],
  ["keys k", array(bulk("k"))],
  ["randomkey", bulk("k")],
])("settings changed after a command do not apply to it: %s", async (words, answer) => {
  const frontend = await startFrontend({ resp: { fanOutMax: 2 } });
  frontend.member.addNamespace("carts");
  await expectConversation(frontend, [["set k plain", OK]]);
  frontend.member.answering = "later";
  const choices = ["kv.use carts", "kv.defaults r all w all durability os"];
  expect(await repliesTo(frontend, words, ...choices)).toBe(answer + OK + OK);
  expect(
    new Set([...frontend.member.gets, ...frontend.member.puts].map(({ namespace }) => namespace)),
  ).toEqual(new Set([1]));
  expect(new Set(frontend.member.gets.map(({ r }) => r))).not.toContain(ALL);
  expect(new Set(frontend.member.puts.map(({ w, durability }) => `${w} ${durability}`))).toEqual(
    new Set([`${QUORUM} fsync`]),
  );
});
