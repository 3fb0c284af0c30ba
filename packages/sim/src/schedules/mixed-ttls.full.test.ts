/**
 * Tests that values are purged soon after they expire, and found without much reading, although their slot
 * has many keys with long TTLs (`core/src/repair/hashtree/expiry-times.ts`).
 */
import { isRecordKey, keyOfRecordKey, versionsOf } from "@kvorum/core";
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { type FormedCluster, formed } from "../scenarios/script.ts";
import { FAST_GC } from "../scenarios/tombstone-gc.ts";
import { keyText } from "../workloads/key-bytes.ts";
import { testSlowPlanted } from "./planted.fixture.ts";

const DAY_MS = 86_400_000;
/** The sessions do not fit in one page, and outnumber the pages too much for a read of the whole slot. */
const SESSIONS = 600;
const PAGE_TTL_MS = 5_000;
const PAGE_BYTES = 1_000;
const PURGED_MS = 3 * FAST_GC.recordAgeMsMax;
const AGE_MS = 5_000;

/** A cluster with sessions that expire within a year, all in the slot of `key`. */
function withSessions(code: CoreCode): FormedCluster {
  const at = formed(code, { limits: { ...FAST_GC, expiredAgeMsMax: AGE_MS, scrubIntervalMs: 0 } });
  for (let i = 1; i <= SESSIONS; i++)
    at.script.ok(at.script.put(1, `{${at.key}}session-${i}`, { ttlMs: DAY_MS + (i * DAY_MS) / 2 }));
  return at;
}

function writePage({ script, key }: FormedCluster, ttlMs = PAGE_TTL_MS): void {
  script.ok(script.put(1, `{${key}}page`, { replicas: 3, ttlMs, valueBytes: PAGE_BYTES }));
}

/** The page's records on the disks of these members. */
function pagesOn({ sim }: FormedCluster, members = [1, 2, 3]): Uint8Array[] {
  return members
    .flatMap((member) => sim.member(member).disk.rows())
    .filter(([key]) => isRecordKey(key) && keyText(keyOfRecordKey(key)).endsWith("page"))
    .map(([, record]) => record);
}

function problemsAfter(at: FormedCluster, ms: number): string[] {
  at.sim.pass(ms);
  let counted = -1;
  at.sim.member(2).process?.api?.count(1, 2_000, { onCounted: (_tag, _code, keys) => (counted = keys) }, 0);
  at.sim.passUntil(2_000, () => counted >= 0);
  return [
    ...(pagesOn(at).length > 0 ? ["the expired page remains"] : []),
    ...(counted === SESSIONS ? [] : [`${counted} keys are counted`]),
  ];
}

function scannedDuring({ sim }: FormedCluster, run: () => void): number {
  const scanned = (): number => sim.members.reduce((sum, { disk }) => sum + disk.recordsScanned, 0);
  const before = scanned();
  run();
  return scanned() - before;
}

function purged(code: CoreCode): readonly string[] {
  const at = withSessions(code);
  const problems: string[] = [];
  writePage(at);
  const finding = scannedDuring(at, () => problems.push(...problemsAfter(at, PAGE_TTL_MS + PURGED_MS)));
  if (finding > SESSIONS / 4) problems.push(`${finding} rows were read to find one page`);
  const idle = scannedDuring(at, () => at.sim.pass(2 * PURGED_MS));
  return idle > 0 ? [...problems, `idle members read ${idle} rows`] : problems;
}

/** The page has been found, but its round fails, because the second replica is down for too long. */
function interrupted(code: CoreCode): readonly string[] {
  const at = withSessions(code);
  writePage(at);
  at.sim.pass(PAGE_TTL_MS + 8_000);
  at.sim.member(2).kill();
  at.sim.pass(FAST_GC.recordAgeMsMax);
  at.sim.member(2).boot();
  at.script.awaitFullyUp();
  return problemsAfter(at, PURGED_MS);
}

function restarted(code: CoreCode): readonly string[] {
  const at = withSessions(code);
  writePage(at);
  for (const member of at.sim.members) member.kill();
  at.sim.pass(PAGE_TTL_MS);
  at.script.form();
  return problemsAfter(at, PURGED_MS);
}

/** All clocks leap ahead for long enough to find the page, but not to purge it. */
function leapt(code: CoreCode): readonly string[] {
  const at = withSessions(code);
  writePage(at, 60_000);
  for (const member of at.sim.members) member.stepClock(3_600_000);
  at.sim.pass(8_000);
  for (const member of at.sim.members) member.stepClock(0);
  return problemsAfter(at, 70_000 + PURGED_MS);
}

/** While a replica is down, the others free the page's bytes, and then stop reading. */
function freed(code: CoreCode): readonly string[] {
  const at = withSessions(code);
  writePage(at);
  at.sim.member(3).kill();
  at.sim.pass(PURGED_MS);
  const left = pagesOn(at, [1, 2]).flatMap((record) => versionsOf(record));
  const idle = scannedDuring(at, () => at.sim.pass(PURGED_MS));
  return [
    ...(left.some(({ value }) => value.length > 0) ? ["the expired page is not freed"] : []),
    ...(idle > 0 ? [`idle members read ${idle} rows`] : []),
  ];
}

const GC = "repair/tombstone-gc/tombstone-gc.ts";

testSlowPlanted([
  {
    bug: "the count of live keys decides whether a slot is read",
    problem: /the expired page remains/,
    patches: [patch(GC, "return dueHashes(", "return dead === 0 ? [] : dueHashes(")],
    run: restarted,
  },
  {
    bug: "a range stays due after it has been read",
    problem: /idle members read/,
    patches: [patch(GC, "expiries?.endRead(tree.records);", "")],
    run: purged,
  },
  {
    bug: "an expired record is forgotten as soon as it is queued",
    problem: /the expired page remains/,
    patches: [patch(GC, "expiries?.postpone(", "void (")],
    run: interrupted,
  },
  {
    bug: "a record that a wrong clock has postponed stays postponed",
    problem: /the expired page remains/,
    patches: [patch("repair/hashtree/hash-trees.ts", "expiries?.checkClock(atMs)", "expiries")],
    run: leapt,
  },
  {
    bug: "freed values are looked for again and again",
    problem: /idle members read/,
    patches: [patch("repair/tombstone-gc/expired-values.ts", "this.#leftMs[slot] = leftMs;", "")],
    run: freed,
  },
]);
