import { beforeEach, describe, expect, test } from "vitest";
import { DEFAULT_LIMITS, msOfHlc } from "@kvorum/core";
import {
  array,
  expectConversation,
  int,
  map,
  OK,
  repliesTo,
} from "../../fixtures/resp/conversation.fixture.ts";
import { NOW_MS } from "../../fixtures/resp/memory-member.fixture.ts";
import { bulk, startFrontend, type TestFrontend } from "../../fixtures/resp/resp-server.fixture.ts";

describe.each([2, 3])("RESP%d", (protocol) => {
  const fields = (values: Record<string, string>): string => map(values, protocol);
  let frontend: TestFrontend;
  beforeEach(async () => {
    frontend = await startFrontend();
  });
  const expectReply = (words: string, reply: string) =>
    expectConversation(frontend, [[words, reply]], protocol);

  /** The reply to KV.GET. */
  function found(context: string, tombstones: number, ...versions: Record<string, string>[]): string {
    return fields({
      versions: array(...versions.map(fields)),
      tombstones: int(tombstones),
      context: bulk(context),
      receipt: fields({ r: int(2), answered: array(int(1), int(2)), epoch: int(1) }),
    });
  }

  test("KV.GET shows all live versions, a context and the responding replicas", async () => {
    frontend.member.addSibling("k", "one");
    frontend.member.addSibling("k", "two");
    const older = { value: bulk("one"), dot: bulk("1.1.1") };
    const newer = { value: bulk("two"), dot: bulk("1.1.2") };
    await expectReply("kv.get k", found("token-k-2", 0, newer, older));
    await expectReply("kv.get nothing", found("token-nothing-0", 0));
  });

  test("KV.GET omits expired versions and counts tombstones", async () => {
    await repliesTo(frontend, "set k v px 500", "set l v", "del l");
    const version = { value: bulk("v"), dot: bulk("1.1.1"), expires_ms: int(NOW_MS + 500) };
    await expectReply("kv.get k", found("token-k-1", 0, version));
    await expectReply("kv.get l", found("token-l-1", 1));
    frontend.member.now += 500;
    await expectReply("kv.get k", found("token-k-1", 0));
  });

  test("KV.PUT and KV.DEL answer with a receipt", async () => {
    const receipt = (clock: number, w: number, fsynced: number): string =>
      fields({
        context: bulk("token-k-1"),
        dot: bulk(`1.1.${clock}`),
        coordinator: int(1),
        w: int(w),
        replicas: array(...[1, 2, 3].slice(0, w).map(int)),
        fallbacks: array(),
        fsynced: int(fsynced),
        zones: array(bulk("zone-a"), bulk("zone-b")),
        regions: array(bulk("region")),
        epoch: int(1),
      });
    const none = protocol === 3 ? "_\r\n" : "$-1\r\n";
    await expectReply("kv.put k v", receipt(1, 2, 2));
    await expectReply("kv.put k v w all durability os", receipt(2, 3, 0));
    await expectReply("kv.del k w 1", fields({ existed: int(1), receipt: receipt(3, 1, 1) }));
    await expectReply("kv.del nothing", fields({ existed: int(0), receipt: none }));
  });

  test("KV.EXPLAIN shows a key's placement and the contents of each replica", async () => {
    await expectReply("set k v px 7", OK);
    frontend.member.unreachable.add(3);
    const write = { dot: bulk("1.1.1"), writer: bulk("member-1"), written_ms: int(msOfHlc(1)) };
    const versions = array(fields({ ...write, kind: bulk("value"), expires_ms: int(NOW_MS + 7) }));
    const vector = array(fields({ actor: bulk("member-1"), written_ms: int(msOfHlc(1)) }));
    const region = bulk(frontend.member.topology.members[0]?.region ?? "");
    const view = (member: number): string =>
      fields({ member: int(member), region, code: bulk("OK"), versions, vector });
    const absent = fields({
      member: int(3),
      region,
      code: bulk("QUORUM"),
      versions: array(),
      vector: array(),
    });
    const expected = fields({
      slot: int(7629),
      partition: int(7),
      replicas: array(int(2), int(3), int(1)),
      fallbacks: array(),
      epoch: int(1),
      equal: protocol === 3 ? "#f\r\n" : ":0\r\n",
      views: array(view(2), absent, view(1)),
    });
    await expectReply("kv.explain k", expected);
  });
});

const { requestTimeoutMs, ttlMsMax } = DEFAULT_LIMITS;

test.each([
  ["KV.PUT k v", { kind: "put", expiryMs: 0, context: null, durability: "fsync", wantReceipt: true }],
  ["KV.PUT k v TTL 60000 W ALL context abc", { expiryMs: NOW_MS + 60_000, w: -1, context: "abc" }],
  ["KV.PUT k v Fallbacks DENY timeout 250", { fallbacks: "deny", timeoutMs: 250 }],
  ["KV.PUT k v DURABILITY OS w One", { w: 1, timeoutMs: requestTimeoutMs, durability: "os" }],
  [`KV.PUT k v TTL ${ttlMsMax}`, { expiryMs: NOW_MS + ttlMsMax }],
  [
    "KV.DEL k Context def W 3 durability FSYNC",
    { kind: "delete", context: "def", w: 3, durability: "fsync" },
  ],
  ["KV.GET k R all TIMEOUT 60000 REPAIR before", { r: -1, timeoutMs: 60_000, repair: "before" }],
  ["KV.GET k R 3", { r: 3, timeoutMs: requestTimeoutMs, metadataOnly: false, repair: "after" }],
])("the options of %s reach the member", async (words, asked) => {
  const frontend = await startFrontend();
  await repliesTo(frontend, words);
  expect([...frontend.member.puts, ...frontend.member.gets]).toMatchObject([asked]);
});

test("invalid options are rejected before any request is sent", async () => {
  const frontend = await startFrontend();
  const replicas =
    "must be 'one', 'quorum', 'local_quorum', 'each_quorum', 'all' or a number from 1 to 3 (the replication factor)";
  const cases: readonly (readonly [string, string])[] = [
    ["kv.get k r 0", `ERR R ${replicas}`],
    ["kv.put k v w 5", `ERR W ${replicas}`],
    ["kv.get k r 4", `ERR R ${replicas}`],
    ["kv.get k r -1", `ERR R ${replicas}`],
    ["kv.get k r two", `ERR R ${replicas}`],
    ["kv.get k r", "ERR option R needs a value"],
    ["kv.get k r 1 R 2", "ERR option R is given twice"],
    ["kv.get k w 1", "ERR unknown option 'w'; expected one of R, REPAIR, TIMEOUT, SERIAL"],
    ["kv.get k repair soon", "ERR REPAIR must be 'before', 'after' or 'none'"],
    ["kv.get k timeout 0", "ERR TIMEOUT must be between 1 and 60000 milliseconds (timeoutMsMax)"],
    ["kv.get k timeout 60001", "ERR TIMEOUT must be between 1 and 60000 milliseconds (timeoutMsMax)"],
    ["kv.get k fallbacks deny", "ERR unknown option 'fallbacks'; expected one of R, REPAIR, TIMEOUT, SERIAL"],
    ["kv.put k v fallbacks maybe", "ERR FALLBACKS must be 'allow' or 'deny'"],
    ["kv.put k v durability disk", "ERR DURABILITY must be 'fsync' or 'os'"],
    ["kv.put k v ttl 0", `ERR TTL must be between 1 and ${ttlMsMax} milliseconds (ttlMsMax)`],
    [`kv.put k v ttl ${ttlMsMax + 1}`, `ERR TTL must be between 1 and ${ttlMsMax} milliseconds (ttlMsMax)`],
    [
      "kv.put k v ifnothing",
      "ERR unknown option 'ifnothing'; expected one of CONTEXT, W, DURABILITY, FALLBACKS, TIMEOUT, IFCONTEXT, IFVALUE, TTL, PXAT, IFABSENT, IFPRESENT, TYPE, KEEPTTL",
    ],
    [
      "kv.del k ttl 1",
      "ERR unknown option 'ttl'; expected one of CONTEXT, W, DURABILITY, FALLBACKS, TIMEOUT, IFCONTEXT, IFVALUE, IFPRESENT",
    ],
    ["kv.put k v ifabsent ifpresent", "ERR a write can have only one condition, but got IFABSENT, IFPRESENT"],
    ["kv.put k v ifabsent ifabsent", "ERR option IFABSENT is given twice"],
    ["kv.put k v keepttl", "ERR KEEPTTL requires a condition, and cannot be combined with TTL, PXAT, TYPE"],
    [
      "kv.put k v ifpresent keepttl ttl 1",
      "ERR KEEPTTL requires a condition, and cannot be combined with TTL, PXAT, TYPE",
    ],
    ["kv.put k v ifvalue", "ERR option IFVALUE needs a value"],
    [
      "kv.put k v durability os ifabsent",
      "ERR DURABILITY cannot be combined with IFABSENT, which always needs a majority of the replicas and fsync",
    ],
    [
      "kv.get k serial r 1",
      "ERR R cannot be combined with SERIAL, which always needs a majority of the replicas and fsync",
    ],
    ["kv.put k", "ERR wrong number of arguments for 'kv.put' command"],
    ["kv.get", "ERR wrong number of arguments for 'kv.get' command"],
    ["kv.explain k r 1", "ERR unknown option 'r'; expected one of TIMEOUT"],
    ["kv.admin nosuch", "ERR unknown subcommand 'nosuch'. Try KV.ADMIN HELP."],
    ["kv.admin status k", "ERR wrong number of arguments for 'kv.admin|status' command"],
    ["kv.admin explain", "ERR wrong number of arguments for 'kv.admin|explain' command"],
    ["kv.admin ring k l", "ERR wrong number of arguments for 'kv.admin|ring' command"],
  ];
  for (const [words, text] of cases) await expectConversation(frontend, [[words, `-${text}\r\n`]]);
  expect(frontend.member.requestLog).toEqual([]);
});

test("only a read with an explicit R is a plain read in every namespace", async () => {
  const frontend = await startFrontend();
  await repliesTo(frontend, "KV.GET k R 1", "KV.GET k", "GET k");
  expect(frontend.member.gets.map(({ serial }) => serial)).toEqual([false, undefined, undefined]);
});

describe("types", () => {
  const stored = (...items: string[]): string =>
    items.map((item) => `\0\0\0${String.fromCharCode(item.length)}${item}`).join("");

  test.each([[[]], [["ifabsent"]], [["context", "c"]]])(
    "KV.PUT %j stores a hash, and other commands show its type",
    async (options) => {
      const frontend = await startFrontend();
      await repliesTo(frontend, ["kv.put", "k", stored("f", "v"), "type", "HASH", ...options]);
      await expectConversation(frontend, [["hget k f", bulk("v")]]);
      const type = bulk("type") + bulk("hash");
      expect(await repliesTo(frontend, ["kv.get", "k"])).toContain(bulk(stored("f", "v")) + type);
      expect(await repliesTo(frontend, ["kv.explain", "k"])).toContain(type);
      expect(await repliesTo(frontend, ["kv.admin", "explain", "k"])).toContain('"type":"hash"');
    },
  );

  test.each([
    ["stream", stored("a"), "ERR TYPE must be string, hash, set, zset or list"],
    ["list", "", "ERR the value is not a well-formed list"],
    ["zset", stored("m", "nan"), "ERR the value is not a well-formed zset"],
    ["zset", stored("m", ""), "ERR the value is not a well-formed zset"],
    ["zset", stored("m", "1", "m", "2"), "ERR the value is not a well-formed zset"],
    ["set", "", "ERR the value is not a well-formed set"],
    ["set", "text", "ERR the value is not a well-formed set"],
    ["set", stored("a", "a"), "ERR the value is not a well-formed set"],
    ["hash", stored("f", "v", "g"), "ERR the value is not a well-formed hash"],
    ["hash", stored("f", "v", "f", "w"), "ERR the value is not a well-formed hash"],
    ["set", stored("x".repeat(29)), "TOOLARGE the set is 33 bytes, the limit is 32 (maxCollectionBytes)"],
  ])("KV.PUT rejects the %s %j", async (type, value, error) => {
    const frontend = await startFrontend({ limits: { maxCollectionBytes: 32 } });
    expect(await repliesTo(frontend, ["kv.put", "k", value, "type", type])).toContain(`-${error}`);
    expect(frontend.member.requestLog).toEqual([]);
  });
});
