import { expect, test } from "vitest";
import { refusedTexts } from "./refused.ts";

test("rejections from 1,000 members produce one message per reason", () => {
  const names = ["zadd", "lpush", "publish", "xadd", "client|tracking", "sort", ""];
  const ofOne = [
    { reason: "watch", subject: "", count: 1, ageMs: 0 },
    { reason: "multi-key", subject: "cache", count: 2, ageMs: 5_000 },
    ...names.map(
      (subject, at) => ({ reason: "unknown", subject, count: 7 - at, ageMs: 9_000 - 1_000 * at }) as const,
    ),
  ] as const;
  expect(refusedTexts(Array.from({ length: 1_000 }, () => ofOne).flat())).toEqual([
    "MULTI, RENAME or COPY on several keys, 2000 times (in cache: 2000), most recently 5s ago; if you do not need atomicity across keys, allow non-atomic batches: kvorum namespace set cache --multi-key batch",
    "unsupported commands, 28000 times (ZADD: 7000, LPUSH: 6000, PUBLISH: 5000, XADD: 4000, CLIENT TRACKING: 3000, others: 3000), most recently 3s ago; disable the feature that sends them, or use Redis for that feature",
    "WATCH on several keys, or on a key that the transaction does not use, 1000 times, most recently 0s ago; store data that must change atomically in one key, such as a hash",
  ]);
  expect(refusedTexts([])).toEqual([]);
});

test("flushes and unsupported forms have their own advice, and a reason from a newer release is skipped", () => {
  const subjects = { flush: "flushdb", form: "msetnx on several keys", newer: "get" };
  expect(
    refusedTexts(
      Object.entries(subjects).map(([reason, subject]) => ({ reason, subject, count: 1, ageMs: 0 })),
    ),
  ).toEqual([
    expect.stringMatching(/\(FLUSHDB: 1\), 0s ago; .* its own database/),
    expect.stringContaining("(MSETNX on several keys: 1), 0s ago; use these commands on one key"),
  ]);
});
