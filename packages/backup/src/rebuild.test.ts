import { expect, test } from "vitest";
import { NAMESPACE, topologyOf, twoRegions } from "@kvorum/core/testing";
import { servingRegion } from "./rebuild.ts";

const BEING_FILLED = { change: { kind: "syncing", other: 1, since: 2, ready: [] } } as const;

test.each([
  ["the preferred region if that stores the namespace", [1, 2], {}, "far"],
  ["another region if only that stores the namespace", [1], {}, "local"],
  ["another region while the preferred one is being filled", [1, 2], BEING_FILLED, "local"],
])("a restore writes in %s", (_, regions, far, expected) => {
  const topology = { ...topologyOf([1]), ...twoRegions(far) };
  expect(servingRegion(topology, { ...NAMESPACE, regions }, "far")).toBe(expected);
});
