import { expect, test } from "vitest";
import { refusedTexts } from "./refused.ts";

test("the refusals of 1,000 members make one text for each reason", () => {
  const names = ["zadd", "lpush", "publish", "xadd", "client|tracking", "sort", ""];
  const ofOne = [
    { reason: "watch", subject: "", count: 1 },
    { reason: "several-keys", subject: "cache", count: 2 },
    ...names.map((subject, at) => ({ reason: "unknown", subject, count: 7 - at }) as const),
  ] as const;
  expect(refusedTexts(Array.from({ length: 1_000 }, () => ofOne).flat())).toEqual([
    "MULTI, RENAME or COPY on several keys, 2000 times in 10 minutes (in cache: 2000); if they need not be atomic together, as in a cache: kvorum namespace set cache --several-keys batch",
    "commands that are not offered, 28000 times in 10 minutes (ZADD: 7000, LPUSH: 6000, PUBLISH: 5000, XADD: 4000, CLIENT TRACKING: 3000, others: 3000); turn off the feature that sends them, or give it a Redis",
    "WATCH of several keys, or of another key than the transaction's, 1000 times in 10 minutes; keep what must change together in one key, such as a hash",
  ]);
  expect(refusedTexts([])).toEqual([]);
});
