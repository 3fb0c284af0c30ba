import { test } from "vitest";
import {
  array,
  expectConversation,
  expectReplies,
  int,
  map,
  OK,
} from "../../fixtures/resp/conversation.fixture.ts";
import { bulk, startFrontend } from "../../fixtures/resp/resp-server.fixture.ts";

function row(key: string, perSecond: number): string {
  return map({ namespace: bulk("default"), key: bulk(key), per_second: int(perSecond) });
}

function answer(reads: readonly string[], writes: readonly string[]): string {
  return array(bulk("reads"), array(...reads), bulk("writes"), array(...writes));
}

async function started() {
  const frontend = await startFrontend();
  const hot = (name: string, perSecond: number) => ({ namespace: 1, key: Buffer.from(name), perSecond });
  frontend.member.hotKeys = {
    reads: Array.from({ length: 12 }, (_, i) => hot(`r${i}`, 100 - i)),
    writes: [hot("w", 0.4)],
  };
  return frontend;
}

test("KV.HOTKEYS lists the ten hottest keys for reads and for writes, or the requested number", async () => {
  const rows = Array.from({ length: 12 }, (_, i) => row(`r${i}`, 100 - i));
  await expectConversation(await started(), [
    ["KV.HOTKEYS", answer(rows.slice(0, 10), [row("w", 1)])],
    ["kv.hotkeys count 100", answer(rows, [row("w", 1)])],
  ]);
});

test("a user cannot see keys or namespaces that it may not access", async () => {
  const frontend = await started();
  frontend.member.addNamespace("carts");
  await expectConversation(frontend, [
    ["acl setuser ann on >pw +@all allkeys resetnamespaces namespace:carts", OK],
    ["acl setuser joe on >pw +@all ~app:* allnamespaces", OK],
    ["auth ann pw", OK],
    ["kv.use carts", OK],
    ["kv.hotkeys", answer([], [])],
    ["auth joe pw", OK],
    ["kv.use default", OK],
    ["kv.hotkeys", "-NOPERM No permissions to access a key\r\n"],
  ]);
});

test.each([
  ["kv.hotkeys 5", "ERR unknown option '5'; expected COUNT"],
  ["kv.hotkeys count", "ERR COUNT must be a number from 1 to 100"],
  ["kv.hotkeys count 101", "ERR COUNT must be a number from 1 to 100"],
  ["kv.hotkeys count 1 2", "ERR wrong number of arguments for 'kv.hotkeys' command"],
])("%s is rejected", (words, text) => expectReplies([[words, `-${text}\r\n`]]));
