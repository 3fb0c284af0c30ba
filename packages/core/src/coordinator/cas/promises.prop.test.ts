import fc from "fast-check";
import { expect, test } from "vitest";
import { EMPTY_BYTES } from "../../base/bytes.ts";
import { type Ballot, compareBallots } from "../../algorithms/paxos/ballot.ts";
import { Promises } from "./promises.ts";

const small = fc.integer({ min: 1, max: 2 });
const reply = fc.record({
  accepted: fc.record({ epoch: small, clock: small, member: small }),
  hasValue: fc.boolean(),
  same: fc.boolean(),
  actorFloor: fc.nat(5),
});
const valueAt = ({ epoch, clock, member }: Ballot): Uint8Array => Uint8Array.of(epoch, clock, member);

test("in any order of replies, the value and the outcomes are those of the highest ballot", () => {
  fc.assert(
    fc.property(fc.array(reply, { minLength: 1, maxLength: 5 }), (replies) => {
      const promises = new Promises(null);
      for (const { accepted, hasValue, same, actorFloor } of replies) {
        // The bytes of a reply are borrowed from its frame.
        const bytes = valueAt(accepted);
        const unfinished = hasValue ? bytes : EMPTY_BYTES;
        promises.add({
          accepted,
          promised: accepted,
          outcomes: bytes,
          unfinished,
          same,
          committed: EMPTY_BYTES,
          actorFloor,
        });
        bytes.fill(0);
      }
      const highest = replies
        .map(({ accepted }) => accepted)
        .reduce((a, b) => (compareBallots(a, b) > 0 ? a : b));
      const isKnown = replies.some(
        ({ accepted, hasValue }) => hasValue && compareBallots(accepted, highest) === 0,
      );
      expect(promises.base()).toEqual(isKnown ? valueAt(highest) : null);
      expect(promises.outcomes).toEqual(valueAt(highest));
      expect(promises.isClean).toBe(replies.every(({ same, hasValue }) => same && !hasValue));
      expect(promises.actorFloor).toBe(Math.max(...replies.map(({ actorFloor }) => actorFloor)));
    }),
  );
});
