import { encodeItems } from "@kvorum/core";
import { expect, test } from "vitest";
import { previewOf } from "./key-page.ts";

const preview = (type: string, items: string[]): string[] =>
  previewOf(Buffer.from(encodeItems(items.map((item) => Buffer.from(item)))), type).parts.map(atob);

test("a sorted set is ordered by score and then by member before it is truncated", () => {
  const filler = Array.from({ length: 60 }, (_, at) => [`m${at}`, "10"]).flat();
  const parts = preview("zset", [...filler, "c", "9", "b", "-inf", "a", "-inf"]);
  expect(parts.slice(0, 6)).toEqual(["a", "-inf", "b", "-inf", "c", "9"]);
  expect(parts).toHaveLength(100);
});

test("a list keeps its order", () => {
  expect(preview("list", ["b", "2", "a", "1"])).toEqual(["b", "2", "a", "1"]);
});

test("the previews of all items together stay within 2 KiB", () => {
  for (let length = 1; length <= 16; length++) {
    const items = Array.from({ length }, () => "x".repeat(3_000));
    expect(preview("list", items).join("").length).toBeLessThanOrEqual(2_048);
  }
});
