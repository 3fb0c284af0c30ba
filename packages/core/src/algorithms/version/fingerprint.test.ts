import { expect, test } from "vitest";
import { EMPTY_BYTES } from "../../base/bytes.ts";
import { type Version, sharedDot } from "./dot.ts";
import { fingerprintOf } from "./fingerprint.ts";

test("two members that change the expiry at the same clock give the key different fingerprints", () => {
  const withTtlUpdateFrom = (member: number): Version => ({
    dot: sharedDot(0, 1, 10),
    kind: "value",
    value: EMPTY_BYTES,
    expiryMs: 1_000 * member,
    ttlOrigin: { setBy: { clock: 10, member: 1 }, ttlUpdate: { clock: 20, member } },
  });
  expect(fingerprintOf([withTtlUpdateFrom(2)], 0)).toEqual(fingerprintOf([withTtlUpdateFrom(2)], 0));
  expect(fingerprintOf([withTtlUpdateFrom(2)], 0)).not.toEqual(fingerprintOf([withTtlUpdateFrom(3)], 0));
});
