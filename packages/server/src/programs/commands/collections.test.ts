import { DEFAULT_LIMITS, type LiveValue, encodeItems, errorCodeOf } from "@kvorum/core";
import { expect, test } from "vitest";
import { decodeAnswer } from "../program.ts";
import { RedisPrograms } from "../programs.ts";

const programs = new RedisPrograms(DEFAULT_LIMITS);
const bytesOf = (text: string): Buffer => Buffer.from(text);

function filled(type: LiveValue["type"], length: number, entry: (at: string) => string[]): LiveValue {
  const items = Array.from({ length }, (_, at) => entry(String(at))).flat();
  return { type, expiryMs: 0, value: Buffer.from(encodeItems(items.map(bytesOf))) };
}

/** The code with which the commands are refused, or whether they have changed the value. */
function outcome(held: LiveValue, ...commandLine: string[]): string {
  const commands = commandLine.map((text) => text.split(" ").map(bytesOf));
  const { reply, after } = programs.apply({ protocol: 2, caller: null, commands }, bytesOf("k"), held, 1);
  const { replies } = decodeAnswer(reply, commands.length);
  if (typeof replies === "string") return errorCodeOf(replies);
  return after === "same" ? "same" : "changed";
}

test("a sorted set holds 4,599 UUIDs with times in milliseconds", () => {
  const held = filled("zset", 4_598, (at) => [at.padStart(36), "1800000000000"]);
  const [first = "", second = ""] = ["a", "b"].map((name) => `zadd k 1800000000001 ${name.repeat(36)}`);
  expect([outcome(held, first), outcome(held, first, second)]).toEqual(["changed", "TOOLARGE"]);
});

test("a full list accepts a push if the same transaction trims it", () => {
  const held = filled("list", 32_768, () => ["four"]);
  expect([outcome(held, "lpush k a"), outcome(held, "lpush k a", "ltrim k 0 -2")]).toEqual([
    "TOOLARGE",
    "changed",
  ]);
});

test("a list holds its latest 1,000 entries of 200 bytes", () => {
  const held = filled("list", 1_000, (at) => [at.padStart(200)]);
  expect(outcome(held, `lpush k ${"a".repeat(200)}`, "ltrim k 0 999")).toBe("changed");
});

test("a sorted set that a join has made very large can be listed and shrunk, but not repeatedly in one transaction", () => {
  const held = filled("zset", 25_000, (at) => [at, at]);
  for (const read of ["zrange k 0 -1 withscores", "zscan k 0"]) expect(outcome(held, read)).toBe("same");
  expect(outcome(held, "zpopmin k 20000")).toBe("changed");
  expect(outcome(held, "zrange k 0 -1", "zrange k 0 -1", "zrange k 0 -1")).toBe("LIMIT");
});

test("setting a score to its current value changes nothing, regardless of notation", () => {
  const held = filled("zset", 1, () => ["m", "0.10000000000000001"]);
  expect(outcome(held, "zadd k 0.1 m", "zincrby k 0 m")).toBe("same");
});
