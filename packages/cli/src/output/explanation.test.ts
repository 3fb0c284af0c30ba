import { afterAll, expect, test, vi } from "vitest";
import { type Explanation, explanationText } from "./explanation.ts";

type View = Explanation["views"][number];

const NOON_MS = Date.UTC(2027, 0, 2, 12);
const DAY_MS = 86_400_000;
const VALUE = { dot: "2.1.7", writer: "member-2", writtenMs: NOON_MS + 7, kind: "value", expiryMs: 0 };
const HELD = { versions: [VALUE], vector: [{ actor: "region-1", writtenMs: VALUE.writtenMs }] };

vi.setSystemTime(NOON_MS + 1_000);
afterAll(() => vi.useRealTimers());

function textOf(equal: boolean, ...contents: Partial<View>[]): string {
  const empty = { region: "eu", code: "OK", versions: [], vector: [], acceptor: null };
  const views = contents.map((view, at) => ({ member: at + 1, name: `member-${at + 1}`, ...empty, ...view }));
  const place = { key: "cart", slot: 5, partition: 0, replicas: [1, 2, 3], fallbacks: [], epoch: 1 };
  return explanationText("cart", { ...place, equal, merged: false, views });
}

test("siblings and the version vector are shown by writer and time, once for equal replicas", () => {
  const deleted = { ...VALUE, dot: "3.9.8", writer: "member-3", writtenMs: NOON_MS + 8, kind: "tombstone" };
  const view = {
    versions: [deleted, { ...VALUE, type: "hash", expiryMs: NOON_MS + DAY_MS }],
    vector: [
      { actor: "member-3", writtenMs: deleted.writtenMs },
      { actor: "Paxos", writtenMs: NOON_MS - DAY_MS },
      ...HELD.vector,
    ],
  };
  expect(textOf(true, view, view, view)).toBe(`cart: slot 5, partition 0, epoch 1

member-1, member-2, member-3
  tombstone written by member-3 at 2027-01-02T12:00:00.008Z
  hash written by member-2 at 2027-01-02T12:00:00.007Z, expires 2027-01-03T12:00:00Z
  version vector: Paxos@2027-01-01T12:00:00.000Z, region-1@12:00:00.007Z,
                  member-3@12:00:00.008Z

All 3 replicas are in sync.
`);
});

test("a version whose TTL has passed is shown as expired", () => {
  const view = { ...HELD, versions: [{ ...VALUE, expiryMs: NOON_MS + 1_000 }] };
  expect(textOf(true, view)).toContain(", expired 2027-01-02T12:00:01Z\n");
});

test("a replica without the key is told apart from one that does not respond", () => {
  expect(textOf(false, HELD, {}, { code: "QUORUM" })).toContain(
    "member-2\n  not found\nmember-3\n  no response\n\n2 of 3 replicas responded.",
  );
});

test("replicas are listed apart if they hold different writes of the same millisecond", () => {
  const other = { ...HELD, versions: [{ ...VALUE, dot: "2.1.8" }] };
  expect(textOf(false, HELD, other, HELD)).toMatch(
    /\nmember-1, member-3\n[^]*\nmember-2\n[^]*replicas differ/,
  );
});

test("an unfinished conditional write is shown at the replica that has accepted it", () => {
  const acceptor = { accepted: "1.9.2", unfinished: true };
  expect(textOf(true, {}, { acceptor }, {})).toContain(
    "member-1, member-3\n  not found\nmember-2\n  not found\n  has accepted a conditional write",
  );
});

test("replicas in several regions are listed by region, and writes in flight are not a difference", () => {
  const later = { region: "us", ...HELD, versions: [{ ...VALUE, dot: "2.1.8" }] };
  expect(textOf(true, HELD, HELD, { ...HELD, region: "us" })).toMatch(
    /\neu: member-1, member-2\nus: member-3\n  value [^]*\nAll 3 replicas in 2 regions are in sync\.\n/,
  );
  expect(textOf(true, HELD, later)).toContain("are in sync, except for the newest writes.");
});

test("a key cannot add a line to the output", () => {
  const place = { key: "", slot: 5, partition: 0, replicas: [], fallbacks: [], epoch: 1 };
  const text = explanationText("a\nb", { ...place, equal: true, merged: false, views: [] });
  expect(text).toMatch(/^a\\nb: slot 5/);
});
