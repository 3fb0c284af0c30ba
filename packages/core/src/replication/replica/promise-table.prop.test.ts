import fc from "fast-check";
import { expect, test } from "vitest";
import { NEW_ACCEPTOR } from "../../algorithms/paxos/acceptor-row.ts";
import { type Ballot, compareBallots } from "../../algorithms/paxos/ballot.ts";
import { PromiseTable } from "./promise-table.ts";

const CEILING = 100;
const promises = fc.array(
  fc.record({ key: fc.nat(9), ahead: fc.integer({ min: 1, max: 5 }), member: fc.nat(3) }),
  {
    maxLength: 60,
    size: "max",
  },
);

test("no promise is ever lowered, and none is raised while the keys fit into half of the table", () => {
  fc.assert(
    fc.property(fc.constantFrom(2, 4, 8), promises, (size, steps) => {
      const table = new PromiseTable(size, CEILING);
      const promisedOf = (key: number): Ballot => table.applyTo(NEW_ACCEPTOR, Uint8Array.of(key), 1).promised;
      const model = new Map<number, Ballot>();
      for (const { key, ahead, member } of steps) {
        const ballot = { epoch: 1, clock: promisedOf(key).clock + ahead, member };
        expect(ballot.clock).toBeGreaterThan(CEILING);
        table.promise(Uint8Array.of(key), ballot);
        model.set(key, ballot);
        for (const [each, promised] of model)
          expect(compareBallots(promisedOf(each), promised)).toBeGreaterThanOrEqual(0);
        if (model.size <= size / 2)
          for (const [each, promised] of model) expect(promisedOf(each)).toEqual(promised);
      }
    }),
  );
});

test("a stored promise counts if it is the higher one", () => {
  const table = new PromiseTable(4, CEILING);
  const key = Uint8Array.of(1);
  table.promise(key, { epoch: 1, clock: 200, member: 1 });
  const clocks = [150, 250].map(
    (clock) =>
      table.applyTo({ ...NEW_ACCEPTOR, promised: { epoch: 1, clock, member: 1 } }, key, 1).promised.clock,
  );
  expect(clocks).toEqual([200, 250]);
});
