import { msOfHlc } from "@kvorum/core";
import { expect, test } from "vitest";
import { testConflict } from "../../fixtures/resp/canned-status.fixture.ts";
import {
  array,
  expectConversation,
  int,
  map,
  OK,
  repliesTo,
} from "../../fixtures/resp/conversation.fixture.ts";
import { NOW_MS } from "../../fixtures/resp/memory-member.fixture.ts";
import { bulk, startFrontend } from "../../fixtures/resp/resp-server.fixture.ts";

const NONE = map({ conflicts: array(), unavailable: array(), cursor: bulk("") });

test("KV.CONFLICTS returns the entries, the unreachable members and the next cursor", async () => {
  const frontend = await startFrontend();
  const entry = testConflict(NOW_MS);
  const large = { ...entry, namespace: 9, value: null, digest: new Uint8Array([1, 255]), valueBytes: 70_000 };
  frontend.member.conflictsPage = {
    code: "OK",
    entries: [entry, { ...large, kind: "overwritten", expiryMs: NOW_MS }],
    unavailable: [2],
    next: { instant: entry.instant, member: 3, number: 7 },
  };
  const shown = (namespace: string, kind: string, content: Record<string, string>): string =>
    map({
      at_ms: int(NOW_MS),
      member: int(3),
      namespace: bulk(namespace),
      key: bulk("greeting"),
      kind: bulk(kind),
      dot: bulk("2.3.4"),
      writer: bulk("member-2"),
      written_ms: int(msOfHlc(4)),
      version: bulk("value"),
      ...content,
      winner: bulk("1.5.6"),
      winner_writer: bulk("member-1"),
      winner_written_ms: int(msOfHlc(6)),
    });
  const conflicts = array(
    shown("default", "concurrent", { expires_ms: int(0), bytes: int(5), value: bulk("hello") }),
    shown("", "overwritten", { expires_ms: int(NOW_MS), bytes: int(70_000), digest: bulk("01ff") }),
  );
  const page = map({ conflicts, unavailable: array(int(2)), cursor: bulk(`${entry.instant}.3.7`) });
  expect(await repliesTo(frontend, "kv.conflicts")).toBe(page);
});

test.each([
  ["kv.conflicts", "conflicts 0 * 20 -"],
  ["kv.conflicts cursor 909940000000005.3.7 KEY a count 100 timeout 50", "conflicts 1 a 100 909940000000005"],
  ["kv.conflicts namespace carts", "conflicts 2 * 20 -"],
  ["kv.conflicts key a namespace carts", "conflicts 2 a 20 -"],
])("%s asks the member for %s", async (words, asked) => {
  const frontend = await startFrontend();
  frontend.member.addNamespace("carts");
  expect(await repliesTo(frontend, words)).toBe(NONE);
  expect(frontend.member.requestLog).toEqual([asked]);
});

test.each([
  [
    "kv.conflicts what 1",
    "ERR unknown option 'what'; expected one of NAMESPACE, KEY, COUNT, CURSOR, TIMEOUT",
  ],
  ["kv.conflicts namespace nosuch", "ERR no namespace 'nosuch'; this cluster has default"],
  ["kv.conflicts key", "ERR option KEY needs a value"],
  ["kv.conflicts key a key b", "ERR option KEY is given twice"],
  ["kv.conflicts count 101", "ERR COUNT must be a number from 1 to 100 (conflictPageMax)"],
  ["kv.conflicts count 0", "ERR COUNT must be a number from 1 to 100 (conflictPageMax)"],
  ["kv.conflicts timeout 0", "ERR TIMEOUT must be between 1 and 60000 milliseconds (timeoutMsMax)"],
  ["kv.conflicts cursor 1.2", "ERR CURSOR must come from an earlier reply"],
  ["kv.conflicts cursor 1.4294967296.1", "ERR CURSOR must come from an earlier reply"],
  ["kv.conflicts cursor 9999999999999999.1.1", "ERR CURSOR must come from an earlier reply"],
  [`kv.conflicts key ${"k".repeat(4_097)}`, "TOOLARGE key is 4097 bytes, the limit is 4096 (keyBytesMax)"],
])("%s is rejected", async (words, text) => {
  const frontend = await startFrontend();
  expect(await repliesTo(frontend, words)).toBe(`-${text}\r\n`);
  expect(frontend.member.requestLog).toEqual([]);
});

test("a user sees the conflicts of its own namespaces only", async () => {
  const frontend = await startFrontend();
  frontend.member.addNamespace("carts");
  await expectConversation(frontend, [
    ["acl setuser ann on >pw +@all allkeys resetnamespaces namespace:carts", OK],
    ["auth ann pw", OK],
    ["kv.conflicts", NONE],
    [
      "kv.conflicts namespace default",
      "-NOPERM User ann has no permissions to access namespace 'default'\r\n",
    ],
  ]);
  expect(frontend.member.requestLog).toEqual(["conflicts 2 * 20 -"]);
});
