import { deflateRawSync } from "node:zlib";
import fc from "fast-check";
import { expect, test } from "vitest";
import { compress, decompress } from "./compression.ts";

test("a body is read back whether this release has compressed it, or an earlier one has deflated it", async () => {
  await fc.assert(
    fc.asyncProperty(fc.uint8Array(), fc.integer({ min: 1, max: 1_000 }), async (bytes, copies) => {
      const body = Buffer.concat(Array.from({ length: copies }, () => bytes));
      for (const stored of [await compress(body), deflateRawSync(body, { level: 1 })])
        expect((await decompress(stored)).equals(body)).toBe(true);
    }),
  );
});
