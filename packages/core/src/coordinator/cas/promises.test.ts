import { expect, test } from "vitest";
import { EMPTY_BYTES } from "../../base/bytes.ts";
import { Promises } from "./promises.ts";

test("the value with the highest ballot is used, regardless of reply order", () => {
  const promises = new Promises(null);
  for (const clock of [1, 3, 2]) {
    const [ballot, bytes] = [{ epoch: 1, clock, member: 1 }, Uint8Array.of(clock)];
    const accepted = { accepted: ballot, outcomes: bytes, unfinished: bytes };
    promises.add({ ...accepted, promised: ballot, same: true, committed: EMPTY_BYTES, actorFloor: 0 });
  }
  expect([promises.outcomes[0], promises.base()?.[0]]).toEqual([3, 3]);
});

test.each([
  ["first", [EMPTY_BYTES, Uint8Array.of(7)]],
  ["last", [Uint8Array.of(7), EMPTY_BYTES]],
])("a reply without the accepted value does not hide that value if it comes %s", (_, values) => {
  const promises = new Promises(null);
  const ballot = { epoch: 1, clock: 1, member: 1 };
  for (const unfinished of values) {
    const accepted = { accepted: ballot, outcomes: EMPTY_BYTES, unfinished };
    promises.add({ ...accepted, promised: ballot, same: true, committed: EMPTY_BYTES, actorFloor: 0 });
  }
  expect(promises.base()?.[0]).toBe(7);
});
