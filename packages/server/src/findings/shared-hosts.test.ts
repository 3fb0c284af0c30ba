import { expect, test } from "vitest";
import { sharedHosts } from "./shared-hosts.ts";

const memberRow = (id: number, place: { host: string; region?: string; state?: string }) => ({
  name: `m${id}`,
  region: "eu",
  state: "active",
  ...place,
});
const on = (hosts: string) => hosts.split(" ").map((host, at) => memberRow(at + 1, { host }));

test.each([
  [
    "a a b",
    3,
    [
      "m1, m2 have the same host (a), so keys have 2 replicas instead of 3 (a host stores at most one replica of a key)",
    ],
  ],
  [
    "a a",
    3,
    [
      "m1, m2 have the same host (a), so keys have 1 replica instead of 3 (a host stores at most one replica of a key)",
    ],
  ],
  ["a b a b", 3, [expect.stringMatching(/^m1, m3 have the same host \(a\) and m2, m4 have/)]],
  ["a a b c", 5, [expect.stringContaining("3 replicas instead of 5")]],
  ["a b", 3, []],
  ["a a b c", 3, []],
  ["a a b", 2, []],
])("members on the hosts %s, with n = %i", (hosts, n, expected) => {
  expect(sharedHosts(on(hosts), [{ n: 1 }, { n }])).toEqual(expected);
});

test("regions are evaluated separately, and leaving members are ignored", () => {
  const us = [4, 5].map((id) => memberRow(id, { host: "d", region: "us" }));
  expect(sharedHosts([...on("a b c"), ...us], [{ n: 3 }])).toEqual([expect.stringMatching(/^m4, m5 /)]);
  expect(sharedHosts([...on("a b"), memberRow(3, { host: "a", state: "lost" })], [{ n: 3 }])).toEqual([]);
});
