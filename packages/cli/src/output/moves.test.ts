import { expect, test } from "vitest";
import { movesLine, movesText } from "./moves.ts";

const members = [
  { name: "apple", partitions: 256, goal: 192 },
  { name: "quince", partitions: 0, goal: 192 },
];
const moves = {
  isPaused: false,
  replicas: 192,
  bytes: 3 * 1024 ** 3,
  leastMs: 61_000,
  moving: 8,
  awaited: [],
  members,
};

test("what is to move, for how long at least, and what it waits for", () => {
  expect(movesText(moves).split("\n")).toEqual([
    "member  partitions  will have",
    "apple          256        192",
    "quince           0        192",
    "192 replicas of partitions are to be copied, about 3.0 GiB, in 1m 1s or more.",
    "",
  ]);
  const waiting = { ...moves, awaited: ["pear"] };
  expect(movesText(waiting, [{ kind: "abandon", members: ["pear", "plum"] }])).toMatch(
    /They wait for pear, not reached yet.\nStart pear, plum.*kvorum member abandon pear plum\n$/,
  );
  expect(movesLine(waiting)).toBe("3.0 GiB to copy; waits for pear");
  expect(movesText({ ...moves, isPaused: true })).toContain("kvorum moves resume");
});

test("the end, and what comes just before it", () => {
  const copied = { ...moves, replicas: 0, bytes: 0, leastMs: 0 };
  expect(movesText(copied)).toContain("All is copied; former replicas hand over what is left.");
  expect(movesText({ ...copied, moving: 0 })).toBe("Every member has its share of the data.\n");
});

test.each([
  [
    1,
    2,
    "too few hosts: keys have as few as 1 of their 3 replicas, so requests that need a quorum fail. Add members on 2 other hosts",
  ],
  [2, 1, "too few hosts: keys have as few as 2 of their 3 replicas. Add a member on another host"],
  [3, 1, "too few hosts. Add a member on another host"],
])("nothing moves, with %i replicas left and %i hosts missing", (left, count, text) => {
  const lack = { kind: "add-members", region: "eu", count, replicas: 3, left } as const;
  expect(movesText({ ...moves, replicas: 0, moving: 0 }, [lack])).toContain(
    `The cluster is not whole, and no move can change that yet.\nRegion eu has ${text}`,
  );
});
