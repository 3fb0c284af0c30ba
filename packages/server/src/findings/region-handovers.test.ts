import { expect, test } from "vitest";
import { namespaceRow, placementOf, regionRow } from "./placement.fixture.ts";
import { handoverFindings } from "./region-handovers.ts";

const ALL = ["eu", "us", "asia"];
const carts = namespaceRow("carts", "strong", ["us"]);

test("regions with no change in progress produce no findings", () => {
  const regions = [regionRow("us"), regionRow("asia", "announced")];
  expect(handoverFindings({ ...placementOf([], carts), regions }, [])).toEqual({ errors: [], warnings: [] });
});

test("takeovers are errors, with a cancel command only if they can be canceled", () => {
  const placement = placementOf(
    ALL,
    { ...carts, before: ALL },
    { ...carts, before: ["eu", "us", null] },
    { ...carts, decides: ALL, before: ALL },
  );
  const deciders = { voters: [], system: { decides: ALL, before: ["eu"] } };
  const refused = "reads and writes in namespace carts are rejected until";
  expect(handoverFindings({ ...placement, deciders }, []).errors).toEqual([
    `${refused} us has taken over from a majority of eu, us, asia; to cancel the takeover: kvorum namespace deciders carts eu,us,asia`,
    `${refused} us has taken over from a majority of eu, us, a lost region`,
    `${refused} a majority of eu, us, asia has rebuilt the consensus state that was stored on the lost members`,
    "user changes and feed reads are rejected until a majority of eu, us, asia has taken over from eu",
  ]);
});

test("joining and leaving regions are warnings, but stalled transfers are not reported as in progress", () => {
  const placement = {
    ...placementOf(
      [],
      { ...carts, name: "users", change: { region: "us", state: "syncing", other: "eu" } },
      { ...carts, name: "logs", change: { region: "us", state: "leaving", other: "eu" } },
      { ...carts, name: "visits", change: { region: "us", state: "deleting", other: "" } },
    ),
    regions: [regionRow("eu", "leaving", "us"), regionRow("asia", "syncing", "us")],
  };
  const { warnings } = handoverFindings(placement, []);
  const stuck = [
    { kind: "handover-blocked", subject: "region", name: "asia", awaited: ["m4"] },
    { kind: "handover-blocked", subject: "namespace", name: "users", awaited: ["m4"] },
  ] as const;
  expect(handoverFindings(placement, stuck).warnings).toEqual(warnings.toSpliced(1, 2));
  expect(warnings).toEqual([
    "eu is handing its data over to us and no longer serves clients",
    "asia is receiving data from us and is not serving clients yet",
    "us is receiving namespace users from eu and does not serve it yet",
    "us is handing namespace logs over to eu and no longer serves it",
    "us is deleting its copy of visits, which takes a few minutes and requires all members in the region to be up",
  ]);
});
