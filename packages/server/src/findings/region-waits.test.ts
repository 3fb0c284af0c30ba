import { expect, test } from "vitest";
import { namespaceRow, placementOf, regionRow } from "./placement.fixture.ts";
import { regionWaits } from "./region-waits.ts";

const ALL = ["eu", "us", "asia"];
const carts = namespaceRow("carts", "strong", ["us"]);

test("nothing is said of regions that serve and decide", () => {
  const regions = [regionRow("us"), regionRow("asia", "announced")];
  expect(regionWaits({ ...placementOf([], carts), regions }, [])).toEqual({ wrong: [], look: [] });
});

test("takeovers are wrong, and a command to cancel one is named only where it exists", () => {
  const placement = placementOf(
    ALL,
    { ...carts, before: ALL },
    { ...carts, before: ["eu", "us", null] },
    { ...carts, decides: ALL, before: ALL },
  );
  const deciders = { voters: [], system: { decides: ALL, before: ["eu"] } };
  const refused = "reads and writes in namespace carts are refused until";
  expect(regionWaits({ ...placement, deciders }, []).wrong).toEqual([
    `${refused} us has taken over from a majority of eu, us, asia; to cancel that: kvorum namespace decides carts eu,us,asia`,
    `${refused} us has taken over from a majority of eu, us, a lost region`,
    `${refused} a majority of eu, us, asia has restored the votes of lost members`,
    "changes of users and reads of feeds are refused until a majority of eu, us, asia has taken over from eu",
  ]);
});

test("regions that come or go are worth a look, but are not said to copy while they are stuck", () => {
  const placement = {
    ...placementOf(
      [],
      { ...carts, name: "users", change: { region: "us", state: "fills", other: "eu" } },
      { ...carts, name: "logs", change: { region: "us", state: "leaves", other: "eu" } },
      { ...carts, name: "visits", change: { region: "us", state: "clears", other: "" } },
    ),
    regions: [regionRow("eu", "leaves", "us"), regionRow("asia", "fills", "us")],
  };
  const { look } = regionWaits(placement, []);
  const stuck = [
    { kind: "handover-waits", subject: "region", name: "asia", awaited: ["m4"] },
    { kind: "handover-waits", subject: "namespace", name: "users", awaited: ["m4"] },
  ] as const;
  expect(regionWaits(placement, stuck).look).toEqual(look.toSpliced(1, 2));
  expect(look).toEqual([
    "eu hands its data to us, and serves no clients any more",
    "asia gets its data from us, and serves no clients yet",
    "us gets the data of users from eu, and does not serve it yet",
    "us hands the data of logs to eu, and does not serve it any more",
    "us removes the data of visits, which takes a few minutes and waits for each of its members",
  ]);
});
