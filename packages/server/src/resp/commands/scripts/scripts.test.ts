import { expect, test } from "vitest";
import { array, expectConversation } from "../../conversation.fixture.ts";
import { TestClient, bulk, request, startFrontend } from "../../resp-server.fixture.ts";
import { digestOf } from "./known-scripts.ts";
import { formOf } from "./script-form.ts";

const RELEASE = `-- the holder's token is ARGV[1]
  local value = redis.call('GET', KEYS[1]);
  if (value == ARGV[1]) then return redis.pcall("DEL", KEYS[1]) else return 0 end`;
const OTHER = "return redis.call('incr', KEYS[1])";

test("scripts that differ in spaces, quotes, comments and names only have one form", () => {
  const plain =
    'local v = redis.call("get", KEYS[1]) if v == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end';
  expect(formOf(RELEASE)).toBe(formOf(plain));
  for (const [was, is] of [
    ["==", "~="],
    ["KEYS[1])", "KEYS[2])"],
    ['"del"', '"get"'],
    ["ARGV[1]", "'ARGV[1]'"],
    ["return 0", "return 1"],
    ["v ==", "w =="],
    ["0 end", "0 end --[[ why ]] more()"],
  ] as const)
    expect(formOf(plain.replace(was, is))).not.toBe(formOf(plain));
});

test("a known script is one conditional write, by its text and then by its SHA1", async () => {
  const frontend = await startFrontend();
  frontend.member.failures.set("*", { code: "CONDITION", text: "" });
  const digest = digestOf(RELEASE);
  await expectConversation(frontend, [
    [["evalsha", digest, "1", "lock", "me"], "-NOSCRIPT No matching script. Please use EVAL.\r\n"],
    [["script", "exists", digest], array(":0\r\n")],
    [["eval", RELEASE, "1", "lock", "me"], ":0\r\n"],
    [["evalsha", digest.toUpperCase(), "1", "lock", "me"], ":0\r\n"],
    ["script flush", "+OK\r\n"],
    [["script", "exists", digest], array(":0\r\n")],
    [["script", "load", RELEASE], bulk(digest)],
    [["script", "exists", digest, "0"], array(":1\r\n", ":0\r\n")],
    ["script flush now", "-ERR SCRIPT FLUSH only support SYNC|ASYNC option\r\n"],
  ]);
  expect(frontend.member.asked).toEqual(["conditional value delete lock", "conditional value delete lock"]);
});

test("what is not run is refused before anything is written", async () => {
  const frontend = await startFrontend();
  const client = await TestClient.connect(frontend.port);
  const refusals: readonly (readonly [words: readonly string[], error: RegExp])[] = [
    [["EVAL", OTHER, "1", "k"], /^-ERR this script is not run here, and nothing was written/],
    [["SCRIPT", "LOAD", OTHER], /^-ERR this script is not run here/],
    [["EVAL", RELEASE, "2", "k", "l", "me"], /^-ERR this script takes one key .* was given 2/],
    [["EVAL", RELEASE, "0", "k", "me"], /^-ERR this script takes one key .* was given 0/],
    [["EVAL", RELEASE, "1", "k"], /^-ERR this script needs 1 arguments/],
    [["EVAL", RELEASE, "x", "k"], /^-ERR value is not an integer/],
    [["EVAL", RELEASE, "9", "k"], /^-ERR Number of keys can't be greater than number of args/],
    [["EVAL", RELEASE, "-1", "k"], /^-ERR Number of keys can't be negative/],
    [
      [
        "EVAL",
        RELEASE.replaceAll(/del/gi, "pexpire").replace(/1\]\) else/, "1], ARGV[2]) else"),
        "1",
        "k",
        "me",
        "x",
      ],
      /^-ERR value is not an integer/,
    ],
  ];
  let replies = "";
  for (const [words, error] of refusals) {
    client.send(request(...words));
    const before = replies.length;
    replies = await client.until((text) => text.length > before && text.endsWith("\r\n"));
    expect(replies.slice(before)).toMatch(error);
  }
  expect(frontend.member.asked).toEqual([]);
});
