import { expect, test } from "vitest";
import { regionWaits } from "./region-waits.ts";

const carts = {
  id: 2,
  name: "carts",
  policy: "strong",
  n: 3,
  severalKeys: "refuse" as const,
  database: null,
  regions: null,
  decides: "us",
  before: "",
  change: null,
};
const eu = { name: "eu", state: "serves", other: "", ready: 0, members: 3, hosts: 3, hostsNeeded: 3 };

test("nothing is said of regions that serve and decide", () => {
  expect(regionWaits([carts], [eu, { ...eu, name: "asia", state: "announced" }])).toEqual({
    wrong: [],
    look: [],
  });
});

test("refused requests are wrong, and regions that come or go are worth a look", () => {
  const { wrong, look } = regionWaits(
    [
      { ...carts, before: "eu" },
      { ...carts, name: "users", change: { region: "us", state: "fills", other: "eu" } },
      { ...carts, name: "logs", change: { region: "us", state: "leaves", other: "eu" } },
      { ...carts, name: "visits", change: { region: "us", state: "clears", other: "" } },
    ],
    [
      { ...eu, state: "leaves", other: "us" },
      { ...eu, name: "asia", state: "fills", other: "us" },
    ],
  );
  expect(wrong).toEqual([
    "conditional writes of carts are refused until us has what eu acknowledged; if eu is away for long: kvorum namespace decides carts eu",
  ]);
  expect(look).toEqual([
    "eu hands its data to us, and serves no clients any more",
    "asia gets its data from us, and serves no clients yet",
    "us gets the data of users from eu, and does not serve it yet",
    "us hands the data of logs to eu, and does not serve it any more",
    "us removes the data of visits, which takes a few minutes and waits for each of its members",
  ]);
});
