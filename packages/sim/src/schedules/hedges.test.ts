/** A slow replica delays few reads, and hedges add little load when all are slow. */
import { DEFAULT_LIMITS } from "@kvorum/core";
import { patch } from "../mutants/mutant.ts";
import { formed } from "../storms/script.ts";
import type { CoreCode } from "../world/core-code.ts";
import { testPlanted } from "./planted.fixture.ts";

const HEDGES = "control/read-hedges.js";

function reading(code: CoreCode) {
  const { script, world } = formed(code, { limits: DEFAULT_LIMITS });
  return {
    script,
    world,
    read: (count: number) => Array.from({ length: count }, (_, i) => script.get(1, `key-${i}`)),
    hedged: () => world.member(1).process?.api?.status().counters.hedgedReads ?? Number.NaN,
  };
}

/** After many fast reads, each of the other replicas stalls in turn, for less time than it takes to suspect it. */
function oneStalls(code: CoreCode): readonly string[] {
  const { script, world, read, hedged } = reading(code);
  for (let i = 0; i < 20; i++) for (const each of read(100)) script.ok(each);
  return [2, 3].flatMap((stalled) => {
    const before = hedged();
    world.member(stalled).pause();
    const endings = Array.from({ length: 10 }, () => {
      const [one] = read(1);
      world.pass(15);
      return one?.ending;
    });
    world.member(stalled).resume();
    if (endings.some((ending) => ending !== "ok")) return ["a read waits for 15 ms"];
    return hedged() - before > 1 ? ["the replica that stalls is asked first again"] : [];
  });
}

/** 1,000 reads are under way while both other replicas stall. */
function allStall(code: CoreCode): readonly string[] {
  const { world, read, hedged } = reading(code);
  for (const id of [2, 3]) world.member(id).pause();
  read(1_000);
  world.pass(90);
  if (hedged() > 100) return [`${hedged()} hedges at once`];
  world.pass(20);
  return hedged() < 1_000 ? ["overdue reads have not asked all replicas"] : [];
}

testPlanted([
  {
    bug: "hedges wait for the longest delay",
    patches: [patch(HEDGES, "LATE_SHARE = 0.03", "LATE_SHARE = 0")],
    run: oneStalls,
  },
  {
    bug: "a slow replica is not passed over",
    patches: [patch(HEDGES, "nowMs + PASS_OVER_MS", "nowMs")],
    run: oneStalls,
  },
  {
    bug: "every slow read hedges",
    patches: [patch(HEDGES, "this.#credit -= READS_PER_HEDGE;", "")],
    run: allStall,
  },
  {
    bug: "a read without a hedge waits for one replica for ever",
    patches: [patch("coordinator/read/get-operation.js", "OVERDUE_HEDGES = 4", "OVERDUE_HEDGES = 1e9")],
    run: allStall,
  },
]);
