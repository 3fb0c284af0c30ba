/** Canned parts of the answers of `MemoryMember`. */
import type { FoundConflict, MemberStatus, PeerStatus } from "@kvorum/core";

/** Canned anti-entropy statistics for member 2, which `status` reports. */
const TEST_EXCHANGE: MemberStatus["maintenance"]["exchanges"][number] = {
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

const TEST_HINTS: MemberStatus["maintenance"]["hints"][number] = {
  target: 2,
  references: 7,
  copies: 1,
  bytes: 900,
  oldestMs: 4_000,
  written: 12,
  delivered: 4,
  refused: 0,
  lastCode: "QUORUM",
};

const TEST_REGION: MemberStatus["maintenance"]["regions"][number] = {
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

export const TEST_MAINTENANCE: MemberStatus["maintenance"] = {
  slotsUnknown: 3,
  treeRecordsRead: 0,
  repairIntervalMs: 10_000,
  streamedKeys: 3,
  goals: [
    {
      name: "move",
      partitions: 4,
      verified: 1,
      keys: 900,
      bytes: 90_000,
      bytesPerSecond: 9_000,
      remainingBytes: 270_000,
      remainingMs: 30_000,
      awaited: ["member-2"],
      absent: [],
    },
  ],
  exchanges: [TEST_EXCHANGE],
  hints: [TEST_HINTS],
  regions: [TEST_REGION],
};

export function testConflict(atMs: number): FoundConflict {
  return {
    instant: (atMs - Date.UTC(2020, 0, 1)) * 4096 + 5,
    namespace: 1,
    key: Buffer.from("greeting"),
    kind: "concurrent",
    dot: { member: 2, start: 3, clock: 4 },
    versionKind: "value",
    expiryMs: 0,
    valueBytes: 5,
    value: Buffer.from("hello"),
    digest: null,
    winner: { member: 1, start: 5, clock: 6 },
    member: 3,
    number: 7,
  };
}

export function testPeer(id: number, change: Partial<PeerStatus> = {}): PeerStatus {
  return { id, name: `member-${id}`, state: "up", reason: "", roundTripMs: 1, clockOffsetMs: 0, ...change };
}
