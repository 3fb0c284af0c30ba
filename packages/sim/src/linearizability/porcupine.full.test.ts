/**
 * Gives the checker pairs of small histories with known results: a correct history and a falsified variant.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { needs } from "@kvorum/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Command, RecordedRequest } from "./history.ts";
import { buildChecker, check, type CheckOptions } from "./porcupine.ts";

const FORMS: Readonly<Record<string, RecordedRequest["form"]>> = {
  MULTI: "transaction",
  EVAL: "script",
  WATCH: "watch",
};

/**
 * Parses a request such as `3-8 MULTI SET 1; GET -> OK; 1`, which lasts from time 3 to time 8. `3-? SET 1`
 * has an unknown outcome. Without times, a request follows the one before it. A `*` marks the requests of a
 * connection that watches the key, and a `~` those that may be stale.
 */
function requestOf(line: string, at: number): RecordedRequest {
  const [, call, end, mark, form = "", commands = "", replies] =
    /^(?:(\d+)-(\d+|\?) )?([*~])?(MULTI|EVAL|WATCH)? ?(.*?)(?: -> (.*))?$/.exec(line) ?? [];
  const commandOf = (text: string): Command => [text.split(" ", 1)[0] ?? "", ...text.split(" ").slice(1)];
  return {
    client: at,
    member: 1,
    form: FORMS[form] ?? "command",
    commands: form === "WATCH" ? [] : commands.split("; ").map(commandOf),
    replies: end === "?" ? null : (replies?.split("; ") ?? []),
    watch: Number(mark === "*"),
    mayBeStale: mark === "~",
    callUs: Number(call ?? 10 * at + 1),
    returnUs: end === "?" ? null : Number(end ?? 10 * at + 2),
  };
}

/** In each history, `{right|wrong}` is what a correct store does, and what a faulty one does. */
const FALSIFIED: Readonly<Record<string, readonly string[]>> = {
  "a lost increment": ["1-5 INCRBY 1 -> 1", "2-6 INCRBY 2 -> {3|2}"],
  "a lock that is granted twice": ["1-5 SET a NX -> OK", "2-6 SET b NX -> {nil|OK}"],
  "a value that two GETDELs return": ["SET a -> OK", "5-9 GETDEL -> a", "5-9 GETDEL -> {nil|a}"],
  "a lost field": ["HSET a 1 -> 1", "EVAL HINCRBY b 2 -> 2", "HGETALL -> {a=1 b=2|b=2}"],
  "a SPOP that returns one member and removes another": [
    "MULTI SADD a; SADD b -> 1; 1",
    "SPOP -> a",
    "SMEMBERS -> {b|a}",
  ],
  "a partially visible transaction": ["1-9 MULTI SET 1; INCRBY 1 -> OK; 2", "2-3 GET -> {2|1}"],
  "an expiry that INCRBY drops": ["SET 1 EX 100 -> OK", "INCRBY 1 -> 2", "TTL -> {100|-1}"],
  "an expiry that is lost during a watched transaction": [
    "SET a -> OK",
    "*WATCH",
    "20-30 *MULTI SET b -> OK",
    "20-30 EXPIRE 100 -> 1",
    "TTL -> {100|-1}",
  ],
  "an EXEC that succeeds after a write that its client has read": [
    "*WATCH",
    "5-50 SET 100 -> OK",
    "*GET -> {nil|100}",
    "*MULTI SET 101 -> OK",
  ],
  "two PERSISTs that remove one expiry": ["SET a EX 100 -> OK", "5-9 PERSIST -> 1", "5-9 PERSIST -> {0|1}"],
  "two concurrent DELs that both return 1": ["SET a -> OK", "5-9 DEL -> 1", "5-9 DEL -> {0|1}"],
  "a deleted value that returns": ["SET a -> OK", "DEL -> 1", "GET -> {nil|a}"],
  "a DEL that misses a value": ["SET a -> OK", "DEL -> 1", "DEL -> {0|1}"],
  "a stale read while a write is in flight": ["1-? SET a", "SET b -> OK", "SET c -> OK", "GET -> {c|b}"],
  "a read of a write that has not been sent yet": ["1-? SET a", "GET -> {a|b}", "SET b -> OK"],
  "a write with an unknown outcome that takes effect twice": [
    "1-? INCRBY 1",
    "INCRBY 2 -> 3",
    "INCRBY 2 -> {5|6}",
  ],
  "a write with an unknown outcome that is undone": ["1-? SET a", "MULTI GET -> a", "MULTI GET -> {a|nil}"],
  "a SPOP with an unknown outcome that removes two members": [
    "MULTI SADD a; SADD b; SADD c -> 1; 1; 1",
    "5-? SPOP",
    "SMEMBERS -> {a c|a}",
  ],
};

/** Histories that are not linearizable, but that docs/concepts/guarantees.md allows. */
const EXCEPTIONS: Readonly<Record<string, readonly string[]>> = {
  "a plain read returns a write in flight, and the next does not": [
    "1-50 SET a -> OK",
    "GET -> a",
    "GET -> nil",
  ],
};

describe("porcupine with the model of Redis", needs("go"), () => {
  let folder = "";
  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), "kvorum-history-"));
    await buildChecker();
  });
  afterAll(() => rmSync(folder, { recursive: true }));

  async function verdictOf(
    lines: readonly string[],
    options: CheckOptions = {},
  ): Promise<string | undefined> {
    const [only] = await check([{ key: "k", requests: lines.map(requestOf) }], folder, options);
    return only?.verdict;
  }

  test.each(Object.entries(FALSIFIED))("rejects %s", async (_, lines) => {
    const choose = (choice: string): string[] => lines.map((line) => line.replace(/\{(.*)\|(.*)\}/, choice));
    expect(await verdictOf(choose("$1"))).toBe("linearizable");
    expect(await verdictOf(choose("$2"))).toBe("not linearizable");
  });

  test.each(Object.entries(EXCEPTIONS))(
    "accepts from kvorum, but not from Redis, a history in which %s",
    async (_, lines) => {
      expect(await verdictOf(lines)).toBe("linearizable");
      expect(await verdictOf(lines, { isStrict: true })).toBe("not linearizable");
    },
  );

  test.each([
    [["SET a NX -> OK", "GETSET b -> a", "~GET -> a", "~DEL -> 0", "MULTI GET -> b"], "linearizable"],
    [["SET a NX -> OK", "~GET -> b", "GETSET b -> a"], "not linearizable"],
    [["SET a NX -> OK", "~DEL -> 0", "SET b NX -> OK"], "not linearizable"],
  ])("lets a stale request see an earlier state, but change nothing: %j is %s", async (lines, verdict) => {
    expect(await verdictOf(lines, { isStrict: true })).toBe(verdict);
  });

  test("lets a write with an unknown outcome take effect late, or never", async () => {
    expect(await verdictOf(["1-? SET a", "SET b -> OK", "GETDEL -> a"])).toBe("linearizable");
    expect(await verdictOf(["1-? SET a", "GETDEL -> nil"])).toBe("linearizable");
  });

  test("reports a timed-out search as inconclusive, and writes its visualization", async () => {
    // No order of these writes explains the read, and no machine can try all 30! orders.
    const writes = Array.from({ length: 30 }, (_, at) => `1-? APPEND ,${at}`);
    expect(await verdictOf([...writes, "GETDEL -> x"], { timeoutMs: 100 })).toBe("inconclusive");
    expect(readFileSync(join(folder, "k.html"), "utf8")).toContain("APPEND ,29");
  });
});
