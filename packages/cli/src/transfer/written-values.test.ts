import { randomUUID } from "node:crypto";
import { expect, onTestFinished, test } from "vitest";
import { WrittenValues } from "./written-values.ts";

function open(identity: string): WrittenValues {
  const written = new WrittenValues(identity);
  onTestFinished(() => written.discard());
  return written;
}

test("a second run finds the recorded values, also beyond the first table", () => {
  const identity = randomUUID();
  const keys = Array.from({ length: 10_000 }, (_, at) => Buffer.from(`key:${at}`));
  const first = open(identity);
  for (const [at, key] of keys.entries()) first.add(key, [BigInt(at + 1)]);
  for (const key of keys.slice(0, 100)) first.forget(key);
  const second = open(identity);
  expect(keys.filter((key, at) => !second.has(key, [BigInt(at + 1)]))).toEqual(keys.slice(0, 100));
});

test("a key belongs to the import only if each sibling is one of its last three values", () => {
  const written = open(randomUUID());
  const key = Buffer.from("key");
  for (const value of [1n, 2n, 3n, 4n]) written.add(key, [value]);
  expect(written.has(key, [2n, 3n, 4n])).toBe(true);
  expect(written.has(key, [4n, 1n])).toBe(false);
  expect(written.has(Buffer.from("other"), [4n])).toBe(false);
  expect(open(randomUUID()).has(key, [4n])).toBe(false);
});
