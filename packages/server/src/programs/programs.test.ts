/**
 * Limits of programs. Their behavior is compared with Redis in
 * `tests/processes/commands/redis-comparison.process.test.ts`.
 */
import { type ProgramResult, DEFAULT_LIMITS, type LiveValue } from "@kvorum/core";
import { describe, expect, test, vi } from "vitest";
import { latin1 } from "../protocol/arguments.ts";
import { SCRIPT_FUEL_MAX } from "./lua/allowance.ts";
import { FUEL_PER_US } from "./lua/engine.ts";
import { decodeAnswer, encodeProgram } from "./program.ts";
import { RedisPrograms } from "./programs.ts";

const programs = new RedisPrograms(DEFAULT_LIMITS);
const ONE: LiveValue = { type: "string", value: Buffer.from("1"), expiryMs: 0 };
let users = 0;

interface Run {
  readonly before?: LiveValue | null;
  /** Defaults to a new user with a full allowance. */
  readonly user?: string;
  readonly nowMs?: number;
}

function run(
  commands: readonly (readonly string[])[],
  { before = ONE, user = `user ${users++}`, nowMs = 1_000 }: Run = {},
): ProgramResult & { commandLine: string } {
  const program = encodeProgram({
    protocol: 2,
    caller: { user, denied: ["del"] },
    commands: commands.map((words) => words.map((word) => Buffer.from(word))),
  });
  const applied = programs.run(program, Buffer.from("k"), before, nowMs);
  const { replies, notes } = decodeAnswer(applied.reply, commands.length);
  return {
    ...applied,
    commandLine: typeof replies === "string" ? replies : [...replies, ...notes].map(latin1).join(""),
  };
}

function script(text: string, how?: Run): ReturnType<typeof run> {
  return run([["eval", text, "1", "k"]], how);
}

const WRITE = "redis.call('incr', KEYS[1])";
const STEPS = /^LIMIT the script took more than 1500000 steps.*nothing was written$/;

describe("a script that is stopped", () => {
  test.each([
    ["an endless loop", "while true do end", STEPS],
    ["a loop around pcall", "while true do pcall(function() while true do end end) end", STEPS],
    ["a loop of errors", "while true do pcall(error) end", STEPS],
    ["a loop of commands", "while true do redis.pcall('setrange', KEYS[1], 1000000, 'x') end", STEPS],
    ["a bad pattern", "return string.find(string.rep('a', 200), string.rep('a*', 12) .. 'b')", STEPS],
    ["a memory bomb", "local s = 'x' for i = 1, 40 do s = s .. s end", /^LIMIT/],
    ["a bomb of tables", "local t = {} for i = 1, 1e9 do t[i] = {1, 2, 3, 4, 5, 6, 7, 8} end", /^LIMIT/],
    ["a reply that doubles with each level", "local t = {} for i = 1, 23 do t = {t, t} end return t", STEPS],
    [
      "a deep recursion in C",
      "return cjson.decode(string.rep('[', 999))",
      /^LIMIT the script exceeded the maximum stack depth/,
    ],
    ["another key", "pcall(redis.pcall, 'get', 'other')", /^UNSUPPORTED a script can use only one key/],
    [
      "an unsupported command",
      "redis.call('xadd', KEYS[1], 1, 1)",
      /^UNSUPPORTED a script cannot call 'xadd'/,
    ],
  ])("for %s writes nothing, costs little, and leaves Lua intact", (_, text, error) => {
    const { commandLine, after, costUs } = script(`${WRITE} ${text}`);
    expect({ said: commandLine, after }).toEqual({
      said: expect.stringMatching(error) as string,
      after: "same",
    });
    expect(costUs).toBeLessThan(SCRIPT_FUEL_MAX / FUEL_PER_US + 10);
    expect(script(`return ${WRITE}`).commandLine).toBe(":2\r\n");
  });

  test("keeps its changes if that bug is planted", () => {
    const original = programs.scripts.run.bind(programs.scripts);
    vi.spyOn(programs.scripts, "run").mockImplementationOnce((...args) => {
      expect(() => original(...args)).toThrow(STEPS);
      return { error: "LIMIT" };
    });
    expect(script(`${WRITE} while true do end`).after).not.toBe("same");
  });

  test("aborts the rest of its transaction", () => {
    expect(
      run([
        ["incr", "k"],
        ["eval", "while true do end", "1", "k"],
      ]).after,
    ).toBe("same");
  });
});

test("long scripts are limited to a fifth of the time, regardless of frequency or text, while short scripts keep running", () => {
  const limiter = `return ${WRITE}`;
  let costUs = script(limiter, { user: "joe" }).costUs;
  for (let ms = 0; ms < 1_000; ms++) {
    const how = { user: "joe", nowMs: 1_000 + ms };
    for (let i = 0; i < 3; i++) {
      const stopped = script(`while true do end -- ${ms} ${i}`, how);
      expect(stopped.commandLine).toMatch(/^(LIMIT|BUSY) .*nothing was written/);
      costUs += stopped.costUs;
    }
    if (ms % 100 === 0) expect(script(limiter, how).commandLine).toBe(":2\r\n");
  }
  expect(costUs / 1_000).toBeLessThan(45 + 200 + 10);
  const long = "for i = 1, 100000 do end return 1";
  expect(script(long, { user: "ann", nowMs: 2_000 }).commandLine).toBe(":1\r\n");
  expect(script(long, { user: "joe", nowMs: 2_100 }).commandLine).toBe(":1\r\n");
});

test("a script leaves no state behind for the next script", () => {
  script("cjson.encode_number_precision(1) collectgarbage('stop') math.randomseed(1)");
  expect(script("return cjson.encode(123)").commandLine).toBe("$3\r\n123\r\n");
  expect(new Set([1, 2, 3].map(() => script("return math.random(1e9)").commandLine)).size).toBeGreaterThan(1);
});

test("a script cannot run commands denied to its user, and its writes before an ordinary error are kept", () => {
  const { commandLine, after } = script(`${WRITE} redis.call('DEL', KEYS[1])`);
  expect(commandLine).toMatch(/^-ERR The user executing the script can't run this command/);
  expect(after).toMatchObject({ value: Buffer.from("2") });
});

test("a hash cannot grow beyond its limit, and one that is too large can shrink", () => {
  const grow = ["hset", "k", "f", "v".repeat(270_000), "g", "1"];
  expect(run([grow], { before: null })).toMatchObject({
    after: "same",
    commandLine:
      "TOOLARGE the hash would be 270019 bytes, the limit is 262144 (maxCollectionBytes); nothing was written; split it across several keys",
  });
  const roomy = new RedisPrograms({ ...DEFAULT_LIMITS, maxCollectionBytes: 300_000 });
  const { after } = roomy.apply(
    { protocol: 2, caller: null, commands: [grow.map((word) => Buffer.from(word))] },
    ONE.value,
    null,
    0,
  );
  expect(run([["hdel", "k", "g"]], { before: after === "same" ? null : after }).commandLine).toBe(
    ":1\r\nfull 103",
  );
});

test.each([
  [["srandmember", "k", "-9223372036854775807"], /^LIMIT/],
  [["srandmember", "k", "-1000"], /^TOOLARGE/],
  [["sscan", "k", "0", "match", `*${"m".repeat(1_000)}x`], /^LIMIT/],
])("%j on a set with one long member is rejected before it is run", (words, error) => {
  expect(run([["sadd", "k", "m".repeat(60_000)], words], { before: null }).commandLine).toMatch(error);
});

test.each([
  ["incr k", { keepsTtl: true }],
  ["set k 2 xx", { keepsTtl: false }],
  ["set k 2 keepttl", { keepsTtl: true }],
  ["pttl k; set k 2", { keepsTtl: true }],
  ["del k; hset k f 1; ttl k", { keepsTtl: false }],
  ["get k; expire k 100 nx", { keepsTtl: true, isExpiryOnly: true }],
  ["expire k 100; incr k", { keepsTtl: true, isExpiryOnly: false }],
])("%s reports whether it preserves a concurrent TTL update", (text, relation) => {
  expect(run(text.split("; ").map((each) => each.split(" ")))).toMatchObject(relation);
});
