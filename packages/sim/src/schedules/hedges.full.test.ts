/**
 * Tests hedged reads: a slow replica delays few reads, and hedges add little load when all replicas are slow.
 */
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { formed } from "../scenarios/script.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { SimMember } from "../environment/sim-member.ts";
import { testPlanted } from "./planted.fixture.ts";

const HEDGES = "control/read-hedges.ts";

/** Stalls a member, and returns a function that ends the stall. */
type Stall = (member: SimMember) => () => void;

/** Pauses the whole process. Probes notice this kind of stall. */
const pause: Stall = (member) => {
  member.pause();
  return () => member.resume();
};

/** Hangs only the disk's reads. The member still answers probes, so only hedges help. */
const hangReads: Stall = ({ disk }) => {
  disk.hang("reads");
  return () => disk.hang(null);
};

/**
 * Sets up a cluster whose reads cycle through `keys` stored keys. Only the coordinator has caches, so it has
 * no disk read to share, and every read goes to the disk of a peer.
 */
function reading(code: CoreCode, keys: number) {
  const limits = { ...core.DEFAULT_LIMITS, valueCacheBytesMax: 0, contextCacheEntriesMax: 1 };
  const bootMember: CoreCode["bootMember"] = (deps, booted) =>
    code.bootMember(deps.self === 1 ? { ...deps, limits: core.DEFAULT_LIMITS } : deps, booted);
  const { script, sim } = formed({ ...code, bootMember }, { limits });
  let asked = 0;
  const nextKey = (): string => `key-${asked++ % keys}`;
  for (const write of Array.from({ length: keys }, () => script.put(1, nextKey()))) script.ok(write);
  sim.pass(1_000);
  return {
    script,
    sim,
    read: (count: number) => Array.from({ length: count }, () => script.get(1, nextKey())),
    hedged: () => sim.member(1).process?.api?.status().counters.hedgedReads ?? Number.NaN,
  };
}

/**
 * After many fast reads, each of the other two replicas stalls in turn, too briefly to be suspected. No read
 * may wait for it.
 */
function oneStalls(code: CoreCode, stall: Stall): readonly string[] {
  const { script, sim, read, hedged } = reading(code, 100);
  for (let i = 0; i < 20; i++) for (const each of read(100)) script.ok(each);
  return [2, 3].flatMap((stalled) => {
    const before = hedged();
    const end = stall(sim.member(stalled));
    const endings = Array.from({ length: 10 }, () => {
      const [one] = read(1);
      sim.pass(15);
      return one?.ending;
    });
    end();
    if (endings.some((ending) => ending !== "ok")) return ["a read waits for 15 ms"];
    return hedged() - before > 1 ? ["the replica that stalls is asked first again"] : [];
  });
}

/**
 * Both other replicas stall, shortly after an earlier stall, while 1,000 reads are in flight. Only a few
 * reads may hedge early, but all must once they are overdue.
 */
function allStall(code: CoreCode, stall: Stall): readonly string[] {
  const { sim, read, hedged } = reading(code, 1_010);
  const stallBoth = () => [2, 3].map((id) => stall(sim.member(id)));
  const ends = stallBoth();
  read(1);
  sim.pass(60);
  for (const end of ends) end();
  sim.pass(5);
  const before = hedged();
  stallBoth();
  read(1_000);
  sim.pass(90);
  if (hedged() - before > 100) return [`${hedged() - before} hedges at once`];
  sim.pass(20);
  return hedged() - before < 1_000 ? ["overdue reads have not asked all replicas"] : [];
}

test("no read waits for a replica that is paused", () => {
  expect(oneStalls(core, pause)).toEqual([]);
});

testPlanted([
  {
    bug: "reads switch from one slow replica to another slow replica",
    problem: /hedges at once/,
    patches: [patch("coordinator/read/retrying-read.ts", "!probes.isSlow(member)", "true")],
    run: (code) => allStall(code, pause),
  },
  {
    bug: "hedges wait for the longest delay",
    problem: /a read waits for/,
    patches: [patch(HEDGES, "LATE_SHARE = 0.03", "LATE_SHARE = 0")],
    run: (code) => oneStalls(code, hangReads),
  },
  {
    bug: "a slow replica is not avoided",
    problem: /the replica that stalls is asked first again/,
    patches: [patch(HEDGES, "nowMs + PASS_OVER_MS", "nowMs")],
    run: (code) => oneStalls(code, hangReads),
  },
  {
    bug: "every slow read hedges",
    problem: /hedges at once/,
    patches: [patch(HEDGES, "this.#credit -= READS_PER_HEDGE;", "")],
    run: (code) => allStall(code, hangReads),
  },
  {
    bug: "an unhedged read waits indefinitely for one replica",
    problem: /overdue reads have not asked all replicas/,
    patches: [patch("coordinator/read/retrying-read.ts", "OVERDUE_HEDGES = 4", "OVERDUE_HEDGES = 1e9")],
    run: (code) => allStall(code, hangReads),
  },
]);
