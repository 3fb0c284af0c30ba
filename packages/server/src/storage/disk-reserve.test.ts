import { spareBytesOf } from "@kvorum/core";
import { expect, test } from "vitest";
import { freeBytesAfter } from "./disk-reserve.ts";

const MIB = 1024 * 1024;

test.each([
  { engine: 0, disk: 5_000, hasBallast: false, free: 5_000 - 2 * 100 - 142 },
  { engine: 9_000, disk: 5_000, hasBallast: false, free: 5_000 - 100 - 1_742 },
  { engine: 0, disk: 1_500, hasBallast: false, free: 1_500 - 2 * 100 - 142 - 256 },
  { engine: 0, disk: 1_500, hasBallast: true, free: 1_500 - 2 * 100 - 142 },
])(
  "the forecast for 100 MiB of records includes compaction and ballast: %j",
  ({ engine, disk, hasBallast, free }) => {
    const usage = { engineBytes: engine * MIB, hasBallast };
    expect(freeBytesAfter(100 * MIB, disk * MIB, usage, { diskReserveBytes: 256 * MIB })).toBe(free * MIB);
  },
);

test("adding exactly the missing space is enough, even if the ballast then takes a part of it", () => {
  for (const reserve of [16, 64, 256, 2_048])
    for (const growth of [10, 100, 130, 1_000, 5_000])
      for (const disk of [100, 400, 700, 1_500]) {
        const limits = { diskReserveBytes: reserve * MIB };
        const spareOn = (diskBytes: number): number =>
          spareBytesOf(
            freeBytesAfter(growth * MIB, diskBytes, { engineBytes: 0, hasBallast: false }, limits),
            limits,
          );
        const missingBytes = Math.max(0, -spareOn(disk * MIB));
        expect(spareOn(disk * MIB + missingBytes), `${reserve} ${growth} ${disk}`).toBeGreaterThanOrEqual(0);
      }
});
