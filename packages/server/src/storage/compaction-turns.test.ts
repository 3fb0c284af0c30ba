import { expect, test } from "vitest";
import { isTurnToCompact } from "./compaction-turns.ts";

test.each([
  ["three zones", (index: number) => ({ zone: `zone-${index % 3}`, host: `host-${index}` })],
  ["three hosts in one zone", (index: number) => ({ zone: "", host: `host-${index % 3}` })],
])("with %s, one of them compacts at a time, and each gets a turn", (_what, placeOf) => {
  const members = Array.from({ length: 6 }, (_, index) => ({ id: index + 1, ...placeOf(index) }));
  const compacting = Array.from({ length: 36 }, (_, at) =>
    members.flatMap(({ id }) => (isTurnToCompact(members, id, 10_000 * at) ? id : [])).join(),
  );
  const changes = compacting.filter((ids, at) => ids !== compacting[at - 1]);
  expect(changes).toEqual(["1,4", "", "2,5", "", "3,6", ""]);
});
