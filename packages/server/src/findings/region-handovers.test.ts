import { expect, test } from "vitest";
import { namespaceRow, placementOf, regionRow } from "../fixtures/findings/placement.fixture.ts";
import { handoverFindings } from "./region-handovers.ts";

const ALL = ["eu", "us", "asia"];
const carts = namespaceRow("carts", "strong", ["us"]);

test("regions with no change in progress produce no findings", () => {
  const regions = [regionRow("us"), regionRow("asia", "announced")];
  expect(handoverFindings({ ...placementOf([], carts), regions }, [])).toEqual({
    errors: [],
    warnings: [],
    progress: [],
  });
});

test("a takeover is an error only if it suspends requests, and has a cancel command only if it can be canceled", () => {
  const placement = placementOf(
    ALL,
    { ...carts, policy: "lww", before: ["eu"] },
    { ...carts, policy: "lww", hasGlobalKeys: true, before: ["eu"] },
    { ...carts, before: ALL },
    { ...carts, before: ["eu", "us", null] },
    { ...carts, decides: ALL, before: ALL },
  );
  const deciders = { voters: [], system: { decides: ALL, before: ["eu"] } };
  const { errors, warnings } = handoverFindings({ ...placement, deciders }, []);
  expect(errors).toEqual([
    expect.stringContaining("in namespace carts are rejected until us has taken over from eu; to cancel"),
  ]);
  const moving =
    "reads and writes in namespace carts are moving to us; until the data is copied, they also need 2 of";
  expect(warnings).toEqual([
    expect.stringMatching(
      /^conditional writes .* are moving to us; until the data is copied, they also need eu;/,
    ),
    `${moving} eu, us, asia; to cancel the takeover: kvorum namespace deciders carts eu,us,asia`,
    `${moving} eu, us`,
    "reads and writes in namespace carts need the regions that lost no data until the consensus state of the lost members has been rebuilt",
    "user changes and feed reads are moving to a majority of eu, us, asia; until the data is copied, they also need eu",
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
  const { progress } = handoverFindings(placement, []);
  const stuck = [
    { kind: "handover-blocked", subject: "region", name: "asia", awaited: ["m4"] },
    { kind: "handover-blocked", subject: "namespace", name: "users", awaited: ["m4"] },
  ] as const;
  expect(handoverFindings(placement, stuck).progress).toEqual(progress.toSpliced(1, 2));
  expect(progress).toEqual([
    "eu is handing its data over to us and no longer serves clients",
    "asia is receiving data from us and is not serving clients yet",
    "us is receiving namespace users from eu and does not serve it yet",
    "us is handing namespace logs over to eu and no longer serves it",
    "us is deleting its copy of visits, which takes a few minutes and requires all members in the region to be up",
  ]);
});
