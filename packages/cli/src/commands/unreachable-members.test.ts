/** Checks what the commands report while the member that answers them cannot reach another. */
import { expect, test } from "vitest";
import { fake } from "../fixtures/fake-member.fixture.ts";
import { memberRow } from "../fixtures/member-row.fixture.ts";
import { pipe } from "../fixtures/terminal.fixture.ts";
import { run } from "../program.ts";

type Value = string | number | Value[];

function encode(value: Value): string {
  if (Array.isArray(value)) return `*${value.length}\r\n${value.map(encode).join("")}`;
  return typeof value === "number" ? `:${value}\r\n` : `$${value.length}\r\n${value}\r\n`;
}

const json = (value: unknown): string => encode(JSON.stringify(value));

/**
 * Runs a command against a member that sends the `replies` in order. `replies` gets that member's address.
 */
async function kvorum(command: string, replies: (server: string) => string[]) {
  const queue: string[] = [];
  const server = await fake((name) => (name === "ping" ? "+PONG\r\n" : (queue.shift() ?? null)));
  queue.push(...replies(server));
  let text = "";
  const print = (part: string | Uint8Array): void => void (text += String(part));
  const code = await run([...command.split(" "), "--server", server], pipe({ out: print, err: print }));
  return { code, text };
}

function conflict(member: number, dot: string, value: string): Value {
  const version = { dot, version: "value", type: "string", expires_ms: 0, bytes: value.length, value };
  const place = { at_ms: member, member, namespace: "default", key: "cart" };
  return Object.entries({ ...place, ...version, kind: "concurrent", winner: "9.9.9" }).flat();
}

const ledger = (conflicts: Value[], unavailable: number[]): string =>
  encode(["conflicts", conflicts, "unavailable", unavailable, "cursor", ""]);

test("conflicts lists a value once, however many replicas have logged it", async () => {
  const entries = [
    conflict(3, "1.1.1", "pear"),
    conflict(2, "1.1.2", "pear"),
    conflict(2, "1.1.1", "plum"),
    conflict(1, "1.1.1", "pear"),
  ];
  const { code, text } = await kvorum("conflicts", () => [ledger(entries, [])]);
  expect([code, text.match(/pear|plum/g)]).toEqual([0, ["pear", "pear", "plum"]]);
});

test.each([
  ["conflicts", json([memberRow(3)]), "The list is incomplete: m3 did not respond."],
  ["conflicts --json", json([memberRow(3)]), '"m3"'],
  ["conflicts", "-NOPERM no\r\n", "The list is incomplete: member 3 did not respond."],
])("%s names a member whose ledger is missing, and exits with 6", async (command, members, expected) => {
  const { code, text } = await kvorum(command, () => [ledger([], [3]), members]);
  expect([code, text]).toEqual([6, expect.stringContaining(expected)]);
});

test("exchanges does not show an unreachable peer as in sync", async () => {
  const totals = { exchanges: 1, different: 0, repaired: 0, bytes: 0 };
  const verified = { ...totals, partitions: 8, inSync: 8, verifiedAgeMs: 5_000, lastCode: "OK" };
  const exchanges = [2, 3].map((peer) => ({ peer, name: `m${peer}`, ...verified }));
  const counts = { slotsUnknown: 0, treeRecordsRead: 0, repairIntervalMs: 1, streamedKeys: 0 };
  const lists = { goals: [], hints: [], regions: [], exchanges, unreachable: [3] };
  const { text } = await kvorum("exchanges", (resp) => [
    json([memberRow(1, { resp })]),
    json({ id: 1, name: "m1", exchangeTotals: totals, ...counts, ...lists }),
  ]);
  expect(text).toMatch(/\nm1 +m2 +8 of 8 +5s .* OK\nm1 +m3 +unknown +5s .* unreachable\n/);
});

test.each([
  ["get cart", true],
  ["get cart --r all", true],
  ["get cart --r one", false],
  ["get cart --serial", false],
  ["put cart pear", false],
])("%s without a quorum suggests --r one: %s", async (command, isSuggested) => {
  const { code, text } = await kvorum(command, () => ["-QUORUM too few replicas\r\n"]);
  expect([code, text.includes("--r one"), text.includes("kvorum status")]).toEqual([4, isSuggested, true]);
});
