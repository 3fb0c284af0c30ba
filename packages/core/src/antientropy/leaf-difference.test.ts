import { expect, test } from "vitest";
import { latin1Encode } from "../base/utf8.ts";
import { contextWith } from "../version/causal-context.ts";
import { encodeSingle, headOf } from "../version/record.ts";
import { differingKeys } from "./leaf-difference.ts";

const key = latin1Encode("key");

/** The head of a value that member 1 wrote at `clock`, superseding all its earlier writes. */
function written(clock: number): Uint8Array {
  const context = contextWith(new Uint8Array(0), 1, 1, clock);
  return headOf(encodeSingle(context, 1, 1, clock, false, 0, latin1Encode("v")));
}

test.each([
  ["older than here", 2, 1, false],
  ["newer than here", 1, 2, true],
])("what is %s is fetched from the other: %i, %i, %s", (_what, own, theirs, peerMayBeNewer) => {
  const row = (clock: number) => [{ storageKey: key, head: written(clock) }];
  expect(differingKeys(row(own), row(theirs), null)).toEqual([{ key, peerMayBeNewer, isCorrupt: false }]);
});

test("a record that one of the two cannot read is fetched whatever is here", () => {
  const found = differingKeys(
    [{ storageKey: key, head: written(2) }],
    [{ storageKey: key, head: null }],
    null,
  );
  expect(found).toEqual([{ key, peerMayBeNewer: true, isCorrupt: true }]);
});
