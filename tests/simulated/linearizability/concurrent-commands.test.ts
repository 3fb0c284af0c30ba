/**
 * Checks the main guarantee (docs/concepts/guarantees.md): while a majority answers, Redis commands on a key
 * create no siblings, and their effects are linearizable. This is the quick check;
 * `concurrent-commands.full.test.ts` covers all pairs of commands and several kinds of cluster.
 */
import { describe, expect, test } from "vitest";
import type { CommandOperation } from "./plan-runner.fixture.ts";
import {
  FAMILIES,
  KEY_COMMANDS,
  SAMPLES,
  SIBLINGS,
  type Sample,
  WATCH,
  WATCHED_TRANSACTIONS,
  sample,
} from "../../fixtures/samples.fixture.ts";
import { CHECKER, expectNone, violationsOf } from "./virtual-trial.fixture.ts";

test("every command on keys has a sample", () => {
  const lacking = KEY_COMMANDS.filter((command) => !SAMPLES.some((each) => each.command === command));
  expect(
    lacking.map(({ name }) => name),
    "add a call of each to tests/fixtures/samples.fixture.ts",
  ).toEqual([]);
});

test("every write command is linearizable with each kind of concurrent write at another member", () => {
  const kinds = ["SET $key $value", "DEL $key", "EXPIRE $key $s", "INCR $key"].map(named);
  const violations = FAMILIES.flatMap((family) =>
    violationsOf({ seed: 1, skewMs: 50, family }, (planner) =>
      family.samples
        .filter(({ isWrite }) => isWrite)
        .flatMap((write) => kinds.map((kind) => planner.race([write, kind]))),
    ),
  );
  expectNone(violations);
});

function named(text: string): Sample {
  return (
    [...SAMPLES, WATCH, ...WATCHED_TRANSACTIONS].find(({ words }) => words.join(" ") === text) ?? sample(text)
  );
}

describe("the checker", () => {
  /**
   * Checks a history that follows `SET k 1`. Each line is `from-to command -> reply`. Lines that start with
   * `|` form one pipeline. A transaction belongs to the client of the `WATCH` before it.
   */
  function isLinearizable(lines: readonly string[], manner?: "strict"): boolean {
    const operations = ['0-1 SET $key 1 -> "OK"', ...lines].map((line, index): CommandOperation => {
      const [, pipe, from, to, text = "", reply = ""] = /^(\|?)(\d+)-(\d+) (.*) -> (.*)$/.exec(line) ?? [];
      const call = { sample: text === "siblings" ? SIBLINGS : named(text), number: 7 };
      const batch = pipe === "" ? index : -1;
      return { call, member: 1, client: 0, batch, invokedUs: Number(from), endedUs: Number(to), reply };
    });
    return CHECKER.violations([{ key: "k", operations }], manner).length === 0;
  }

  const INCR_DURING_SET = ["2-5 INCR $key -> 2", '2-5 SET $key $value -> "OK"'];
  const SLOW_SET = '2-9 SET $key $value -> "OK"';

  test("accepts either order of commands that overlap", () => {
    expect(isLinearizable([...INCR_DURING_SET, '6-7 GET $key -> "700"'])).toBe(true);
    expect(
      isLinearizable(["2-5 INCR $key -> 701", '2-5 SET $key $value -> "OK"', '6-7 GET $key -> "701"']),
    ).toBe(true);
  });

  test.each([
    ["a lost write", [...INCR_DURING_SET, '6-7 GET $key -> "2"']],
    ["siblings", [...INCR_DURING_SET, '6-7 siblings -> {"siblings":["2","700"],"tombstones":0}']],
    ["a lost increment", ["2-5 INCR $key -> 2", "2-5 INCR $key -> 2"]],
    ["a lost time to live", ["2-5 INCR $key -> 2", "2-5 EXPIRE $key $s -> 1", "6-7 PTTL $key -> -1"]],
    ["two DELs that both answer 1", ["2-5 DEL $key -> 1", "2-5 DEL $key -> 1"]],
    ["a lost delete", ["2-5 APPEND $key 1 -> 2", "2-5 DEL $key -> 1", '6-7 GET $key -> "11"']],
    [
      "an error, even for a command whose reply is exempt",
      ["2-5 INCR $key -> 2", "2-5 KV.DEL $key -> error: CONFLICT"],
    ],
    ["a wrong answer of DEL that overlaps no write", ['2-5 GET $key -> "1"', "2-5 DEL $key -> 0"]],
    [
      "a stale read during a later write",
      ["2-3 INCR $key -> 2", "4-9 INCR $key -> 3", '5-6 GET $key -> "1"'],
    ],
    ["a random choice that differs from its reply", ["2-3 EVAL $draw 1 $key -> 3", '4-5 GET $key -> "4"']],
    [
      "a transaction that succeeds although the watched key has changed",
      ['2-3 WATCH $key -> "OK"', "4-5 EXPIRE $key $s -> 1", "6-7 MULTI ; INCR $key ; EXEC -> [2]"],
    ],
    ["a pipeline out of order", ["|2-5 INCR $key -> 3", "|2-5 INCR $key -> 2"]],
    [
      "a serial read that goes back in time",
      [SLOW_SET, '3-4 KV.GET $key SERIAL -> ["700"]', '5-6 KV.GET $key SERIAL -> ["1"]'],
    ],
  ])("refuses %s", (_, lines) => {
    expect(isLinearizable(lines)).toBe(false);
  });

  test.each([
    ["two KV.DELs that both find the value", ["2-5 KV.DEL $key -> 1", "2-5 KV.DEL $key -> 1"]],
    [
      "plain reads that go back in time during a write",
      [SLOW_SET, '3-4 GET $key -> "700"', '5-6 GET $key -> "1"'],
    ],
  ])("allows %s, except in strict mode", (_, lines) => {
    expect([isLinearizable(lines), isLinearizable(lines, "strict")]).toEqual([true, false]);
  });
});
