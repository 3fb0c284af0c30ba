import { expect, test } from "vitest";
import { fragileDecisions } from "./deciders.ts";
import { namespaceRow, placementOf } from "./placement.fixture.ts";

const [TWO, THREE] = [
  ["eu", "us"],
  ["eu", "us", "asia"],
];
const one = namespaceRow("locks", "strong", ["us"]);
const short = { ...one, decides: ["us", null, "eu"] };

test.each([
  ["one of two regions decides", TWO, one, /^$/],
  [
    "one of three decides",
    THREE,
    one,
    /only deciding region, us, .*: kvorum namespace deciders locks us,eu,asia$/,
  ],
  ["only two store the namespace", THREE, { ...one, regions: TWO }, /^$/],
  ["the policy allows no majority", THREE, { ...one, policy: "lww" }, /^$/],
  ["a majority decides", THREE, { ...one, decides: THREE }, /^$/],
  [
    "one of three is lost",
    TWO,
    short,
    /need a response from all of the remaining regions \(us, eu\); .*kvorum region add NAME.*deciders locks us$/,
  ],
  [
    "a lost region has a replacement",
    THREE,
    short,
    /to remove the lost region from the list, run: kvorum namespace deciders locks us,eu,asia$/,
  ],
  [
    "the successor lacks the namespace",
    THREE,
    { ...short, regions: TWO },
    /kvorum namespace regions locks us,eu,asia/,
  ],
])("the warning when %s", (_, regions, namespace, expected) => {
  expect(fragileDecisions(placementOf(regions, namespace)).join()).toMatch(expected);
});
