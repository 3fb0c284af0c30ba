/** Tests the checker of the promise with regions on histories that are written out here. */
import { describe, expect, test } from "vitest";
import { ALL_COMMANDS, type Sample, sample } from "../../fixtures/samples.fixture.ts";
import { type RegionalOperation, brokenPromises } from "./promise-checker.fixture.ts";
import { COMMAND_THEMES, FLUSHES } from "./promise-samples.fixture.ts";
import { REFERENCE } from "./promise-trial.fixture.ts";

test("the random histories have every write command", () => {
  const namesIn = ({ words }: Sample): string[] =>
    words.filter((_, at) => at === 0 || words[at - 1] === ";").map((name) => name.toLowerCase());
  const covered = [...COMMAND_THEMES.flatMap(({ samples }) => samples), ...FLUSHES].flatMap(namesIn);
  const lacking = ALL_COMMANDS.filter(({ name, effect }) => effect === "write" && !covered.includes(name));
  expect(
    lacking.map(({ name }) => name),
    "add a call of each to samples.fixture.ts, or to SEVERAL_KEYS in promise-samples.fixture.ts",
  ).toEqual([]);
});

/**
 * Each line is `region command -> reply`, and the commands run one after the other. `!` after the region says
 * that it is isolated, and `~` that the reply took a round trip between regions. All writes before the line
 * `settle` reach every region.
 */
function problemOf(lines: readonly string[], kept: readonly string[] = []): string {
  let settledUs = 0;
  const operations = lines.flatMap((line, at): RegionalOperation[] => {
    const invokedUs = 1_000_000 * (at + 1);
    if (line === "settle") settledUs = invokedUs;
    const [, digit, mark, text, reply = ""] = /^(\d)([!~]?) (.*) -> (.*)$/.exec(line) ?? [];
    if (text === undefined) return [];
    const times = { invokedUs, endedUs: invokedUs + (mark === "~" ? 200_000 : 2_000), settledUs };
    const region = Number(digit);
    const situation = {
      reach: mark === "!" ? "no" : "yes",
      isHealthy: true,
      mayDecideAlone: false,
      mayBeAlone: false,
    } as const;
    const call = { sample: sample(text.replace(" k", " $key")), number: 7 };
    return [{ call, reply, region, member: region, client: 0, batch: at, ...times, ...situation }];
  });
  const [found = ""] = brokenPromises(REFERENCE, { key: "k", isLww: false, skewMs: 0, operations, kept });
  return found.split("\n")[0] ?? "";
}

const LOCKED = ['1~ SET k 1 NX -> "OK"', "settle"];
const CACHED = ['1 SET k 1 -> "OK"', "settle"];
const REFUSED = "error: QUORUM the key is global";
const HIDDEN = ["1~ INCR k -> 1", '2! SET k 9 -> "OK"', "settle", '2 GET k -> "1"'];

describe("the checker", () => {
  test.each([
    ["a stale read in another region", [...CACHED, '1 SET k 2 -> "OK"', '2 GET k -> "1"']],
    ["two regions that delete a plain key", [...CACHED, "1 DEL k -> 1", "2 DEL k -> 1"]],
    ["a first ordered write that misses another region", ['2 SET k 9 -> "OK"', "1~ INCR k -> 1"]],
    ["a refused write of a global key", [...LOCKED, `2! DEL k -> ${REFUSED}`, '2! GET k -> "1"']],
    ["a key that is plain after its delete", [...LOCKED, "2~ DEL k -> 1", '2 SET k 2 -> "OK"']],
    ["a hidden value that is kept", HIDDEN],
  ])("allows %s", (_, lines) => {
    expect(problemOf(lines, ["9"])).toBe("");
  });

  test.each([
    ["a local renewal of a lock", [...LOCKED, "2! PEXPIRE k $ms -> 1"]],
    ["a local SET of a global key", [...LOCKED, '2 SET k 2 -> "OK"']],
    ["a SET of a plain key that leaves its region", [...CACHED, '2~ SET k 2 -> "OK"']],
    ["a refused write of a plain key", [...CACHED, `2! DEL k -> ${REFUSED}`]],
    [
      "a late delete that frees a lock",
      [...CACHED, "1~ INCR k -> 2", "2! DEL k -> 1", "settle", "1 GET k -> null"],
    ],
    ["a token that is redeemed twice", [...CACHED, '1~ GETDEL k -> "1"', '2~ GETDEL k -> "1"']],
    ["an ordered write that misses its own region", ['2 SET k 9 -> "OK"', "2~ INCR k -> 1"]],
    ["a read that misses its own region", ["2~ INCR k -> 1", "2 GET k -> null"]],
    ["a write that never arrives", [...CACHED, "2 GET k -> null"]],
  ])("refuses %s", (_, lines) => {
    expect(problemOf(lines)).toBe("k: no order fits:");
  });

  test.each([
    ["an isolated region answered", ["2! INCR k -> 1"]],
    ["failed without a fault", [`1~ INCR k -> ${REFUSED}`]],
    ["a read was not answered in its region", ["1~ GET k -> null"]],
    [
      "the regions disagree",
      ['1 SET k 1 -> "OK"', '2 SET k 2 -> "OK"', "settle", '1 GET k -> "1"', '2 GET k -> "2"'],
    ],
    ["neither a sibling nor in a conflict ledger", HIDDEN],
  ])("reports that %s", (problem, lines) => {
    expect(problemOf(lines)).toContain(problem);
  });
});
