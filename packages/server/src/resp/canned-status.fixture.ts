/** Parts of the status that `MemoryMember` reports. */
import type { MemberStatus } from "@kvorum/core";

/** Canned anti-entropy statistics for member 2, which `status` reports. */
export const TEST_EXCHANGE: MemberStatus["maintenance"]["exchanges"][number] = {
  peer: 2,
  name: "member-2",
  partitions: 16,
  inSync: 15,
  verifiedAgeMs: 90_000,
  exchanges: 9,
  different: 5,
  repaired: 4,
  bytes: 2_000,
  lastCode: "OK",
};

export const TEST_HINTS: MemberStatus["maintenance"]["hints"][number] = {
  target: 2,
  references: 7,
  copies: 1,
  bytes: 900,
  oldestMs: 4_000,
  noted: 12,
  delivered: 4,
  refused: 0,
  lastCode: "QUORUM",
};

export const TEST_REGION: MemberStatus["maintenance"]["regions"][number] = {
  name: "us",
  keys: 3,
  bytes: 90,
  oldestMs: 2_000,
  delivered: 5,
  lastCode: "OK",
  exchanges: 2,
  different: 1,
  repaired: 1,
  exchangedBytes: 700,
};
