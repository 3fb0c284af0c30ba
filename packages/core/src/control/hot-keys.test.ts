import { expect, test } from "vitest";
import { keyHash } from "../base/byte-map.ts";
import { HotKeys } from "./hot-keys.ts";

function add(hot: HotKeys, name: string, ms: number): void {
  const key = Buffer.from(name);
  hot.add(key, keyHash(key), ms);
}

function ask(hot: HotKeys, name: string, perSecond: number, fromMs: number, toMs: number): void {
  for (let ms = fromMs; ms < toMs; ms += 1_000 / perSecond) add(hot, name, ms);
}

function shown(hot: HotKeys, nowMs: number): string[] {
  return hot.hottest(10, nowMs).map(({ key, perSecond }) => `${key.toString()} ${Math.round(perSecond)}`);
}

test("a hot key shows its full rate after one second, and disappears one second after its last request", () => {
  const hot = new HotKeys(0);
  expect(shown(hot, 100_000)).toEqual([]);
  ask(hot, "cart", 200, 100_300, 101_300);
  expect(shown(hot, 101_300)).toEqual(["cart 200"]);
  expect(shown(hot, 102_300)).toEqual([]);
});

test("keys are listed hottest first, up to the requested count", () => {
  const hot = new HotKeys(0);
  for (let ms = 0; ms < 1_000; ms++)
    for (let i = 0; i < 12; i++) if (ms % (i + 2) === 0) add(hot, `key-${i}`, ms);
  const found = hot.hottest(10, 1_000);
  expect(found.map(({ key }) => key.toString())).toEqual(Array.from({ length: 10 }, (_, i) => `key-${i}`));
});

test.each([1, 2])("%i requests in all never show as a higher rate", (count) => {
  const hot = new HotKeys(0);
  for (let i = 0; i < count; i++) add(hot, "cart", 5_000);
  const rates = [0, 100, 499, 500, 900].map((ms) => hot.hottest(1, 5_000 + ms)[0]?.perSecond ?? 0);
  expect(Math.max(...rates)).toBe(count);
});
