/**
 * Tests that deleted and expired keys leave all disks, and that live keys stay. The scenarios are in
 * `tombstone-purge.full.test.ts`.
 */
import * as core from "@kvorum/core";
import { type MemberId, isRecordKey, keyOfRecordKey } from "@kvorum/core";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { FAST_GC } from "../scenarios/tombstone-gc.ts";
import { keyText } from "../workloads/key-bytes.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { SimMember } from "../environment/sim-member.ts";
import { Script, formed } from "../scenarios/script.ts";
import { testPlanted } from "./planted.fixture.ts";

/**
 * Time for a dead record to be purged: the wait for its slot to be visited, plus one round of asking all
 * members.
 */
const PURGED_MS = 3 * FAST_GC.recordAgeMsMax;

/** The keys that have a record on the disk of any of these members. */
function keysOnDisk({ members }: { readonly members: readonly SimMember[] }): Set<string> {
  const keys = members.flatMap(({ disk }) => disk.rows().map(([key]) => key));
  return new Set(keys.filter(isRecordKey).map((key) => keyText(keyOfRecordKey(key))));
}

function isKey(storageKey: Uint8Array, key: string): boolean {
  return isRecordKey(storageKey) && keyText(keyOfRecordKey(storageKey)) === key;
}

test("deleted and expired keys are purged from all disks, and live keys remain", () => {
  const { script, sim } = formed(core, { limits: FAST_GC });
  for (const key of ["key-0", "key-1"]) script.ok(script.put(1, key));
  script.ok(script.put(2, "key-2", { ttlMs: 1_000 }));
  script.ok(script.remove(3, "key-0"));
  sim.pass(PURGED_MS);
  const keys = keysOnDisk(sim);
  expect(["key-0", "key-1", "key-2"].filter((key) => keys.has(key))).toEqual(["key-1"]);
});

test("expired values are freed while a member is down, and the other replicas stay identical", () => {
  const limits = { ...FAST_GC, expiredAgeMsMax: 3_000 };
  const { script, sim, key } = formed(core, { limits });
  script.ok(script.put(1, key, { replicas: 3, ttlMs: 1_000, valueBytes: 1_000 }));
  sim.member(3).kill();
  sim.pass((2 / 3) * PURGED_MS);
  const records = sim.members.map(({ disk }) => disk.rows().find(([each]) => isKey(each, key))?.[1]);
  expect(records[1]).toEqual(records[0]);
  expect(records.map((record = new Uint8Array(0)) => record.length < 200)).toEqual([true, true, false]);
  expect(sim.member(1).process?.api?.status().tombstoneGc).toMatchObject({ waiting: 1, freedBytes: 1_000 });
});

/** Restarts a member at intervals that are shorter than a round. */
function keepRestarting({ sim }: Script, id: MemberId, times = 10): void {
  for (let i = 0; i < times; i++) {
    sim.member(id).kill();
    sim.pass(1_000);
    sim.member(id).boot();
    sim.pass(0.8 * FAST_GC.recordAgeMsMax);
  }
}

/** Member 3 keeps restarting. It is the last replica of one deleted key, and the first replica of another. */
function restartingReplica(code: CoreCode): readonly string[] {
  const { script, sim } = formed(code, { limits: FAST_GC });
  const keys = { last: script.keyAt(1, 2, 3), first: script.keyAt(3, 1, 2) };
  for (const key of Object.values(keys)) {
    script.ok(script.put(1, key, { replicas: 3 }));
    script.ok(script.remove(1, key, { replicas: 3 }));
  }
  keepRestarting(script, 3);
  const left = Object.entries(keys).filter(([, key]) => keysOnDisk(sim).has(key));
  return left.map(([position]) => `a tombstone remains if its ${position} replica restarts`);
}

test("the status names the fallback that blocks tombstone GC, even if that member returns intermittently", () => {
  const { script, sim, key } = formed(core, { members: 4, replicas: 3, limits: FAST_GC });
  script.ok(script.put(1, key, { replicas: 3 }));
  script.ok(script.remove(1, key, { replicas: 3 }));
  keepRestarting(script, 4);
  const status = (): unknown => sim.member(1).process?.api?.status().tombstoneGc;
  expect(status()).toMatchObject({ waiting: 1, awaited: [sim.topology.members[3]?.name] });
  expect(status()).toHaveProperty(
    "blockedMs",
    expect.toSatisfy((ms: number) => ms > 60_000),
  );
  sim.pass(2 * PURGED_MS);
  expect(status()).toMatchObject({ waiting: 0, blockedMs: 0, awaited: [] });
});

test("a replica that keeps restarting is not reported as blocking tombstone GC, because purges continue", () => {
  const { script, sim, key } = formed(core, { limits: FAST_GC });
  let longestMs = 0;
  for (let i = 0; i < 12; i++) {
    script.ok(script.remove(1, `{${key}}-${i}`, { contextOf: script.ok(script.put(1, `{${key}}-${i}`)) }));
    keepRestarting(script, 3, 1);
    longestMs = Math.max(longestMs, sim.member(1).process?.api?.status().tombstoneGc.blockedMs ?? Infinity);
  }
  expect(sim.member(1).process?.api?.status().tombstoneGc.purged).toBeGreaterThan(6);
  expect(longestMs).toBeLessThan(PURGED_MS);
});

test("keys are purged while fallbacks hold copies of other keys", () => {
  const { script, sim, key } = formed(core, { members: 4, replicas: 3, limits: FAST_GC });
  const other = script.keyAt(1, 3, 2);
  script.ok(script.put(1, key, { replicas: 3 }));
  script.ok(script.remove(1, key, { replicas: 3 }));
  for (let i = 0; i < 12; i++) {
    // Pause member 3 long enough for member 4 to stand in for it, but too briefly for the others to give it
    // up.
    sim.member(3).pause();
    script.ok(script.put(1, other, { replicas: 3, fallbacks: "allow" }));
    sim.member(3).resume();
    sim.pass(FAST_GC.recordAgeMsMax / 3);
  }
  expect(sim.member(4).process?.api?.status().hints.written).toBeGreaterThan(10);
  expect([...keysOnDisk(sim)]).toEqual([other]);
});

/**
 * Restores the members `ids` to their state before a key was deleted and purged. `between` runs while they
 * start. Returns how many values each member finally reads, first for the deleted key, then for a key that
 * was never deleted.
 */
function restore(script: Script, ids: readonly MemberId[], between: () => void): readonly number[][] {
  const { sim } = script;
  for (const key of ["deleted", "kept"]) script.ok(script.put(1, key, { replicas: sim.options.replicas }));
  sim.pass(2 * FAST_GC.regionRepairIntervalMs);
  const restored = ids.map((id) => ({ member: sim.member(id), copy: sim.member(id).disk.copy() }));
  script.ok(script.remove(1, "deleted", { replicas: sim.options.replicas }));
  sim.pass(PURGED_MS);
  expect([...keysOnDisk(sim)]).toEqual(["kept"]);
  for (const { member, copy } of restored) {
    member.kill();
    member.disk.restoreSnapshot(copy);
    member.disk.suspectedLoss = { text: "a copy", resolve: () => void (member.disk.suspectedLoss = null) };
  }
  for (const { member } of restored) member.boot();
  between();
  script.awaitFullyUp();
  sim.pass(PURGED_MS);
  return ["deleted", "kept"].map((key) => sim.ids.map((id) => script.valuesAt(id, key).length));
}

test("two restored members resurrect no key while one of them cannot reach the third", () => {
  const { script, sim } = formed(core, { limits: FAST_GC });
  const found = restore(script, [1, 2], () => {
    sim.cut(1, 3);
    sim.pass(2_000);
    sim.healLinks(sim.ids);
  });
  expect(found).toEqual([
    [0, 0, 0],
    [1, 1, 1],
  ]);
});

test("restoring an entire region resurrects no deleted key", () => {
  const change = { replicas: 2, regions: 2, limits: FAST_GC };
  const script = new Script({ members: 4, code: core, change });
  script.form();
  expect(restore(script, [3, 4], () => undefined)).toEqual([
    [0, 0, 0, 0],
    [1, 1, 1, 1],
  ]);
});

test("a restored member acknowledges no write that it then discards with its outdated data", () => {
  const { script, sim, key } = formed(core, { members: 4, replicas: 3, limits: FAST_GC });
  const first = sim.member(1);
  script.ok(script.put(1, key, { replicas: 3 }));
  const copy = first.disk.copy();
  script.ok(script.remove(1, key, { replicas: 3 }));
  sim.pass(PURGED_MS);
  first.kill();
  // With member 2 down, the two acknowledgments must come from replicas 1 and 3 and fallback 4.
  sim.member(2).kill();
  sim.pass(2_000);
  first.disk.restoreSnapshot(copy);
  first.disk.suspectedLoss = { text: "a copy", resolve: () => void (first.disk.suspectedLoss = null) };
  first.boot();
  const copiesOf = (written: string): number =>
    sim.members.filter(({ disk }) => disk.rows().some(([row]) => keyText(row).endsWith(written))).length;
  const written: string[] = [];
  const single = new Set<string>();
  // Count the copies after every write: a later check would miss the loss, because the restored member copies
  // the records again.
  for (let i = 0; i < 30; i++) {
    written.push(`{${key}}-${i}`);
    script.ok(script.put(3, `{${key}}-${i}`, { replicas: 2, fallbacks: "allow" }));
    sim.pass(1);
    for (const each of written) if (copiesOf(each) < 2) single.add(each);
  }
  expect([...single]).toEqual([]);
});

/**
 * A purge request reaches only member 3. That member then misses a write, and all directories are copied to
 * other machines. The write must survive.
 */
function moveAll(code: CoreCode): readonly string[] {
  const { script, sim } = formed(code, { limits: FAST_GC });
  const third = sim.member(3);
  const deleted = script.keyAt(3, 1, 2);
  // A purge request outdates a directory only in its own partition, so the write must be in the same.
  const key = `{${deleted}}-next`;
  script.ok(script.put(3, deleted, { replicas: 3 }));
  script.ok(script.remove(3, deleted, { replicas: 3 }));
  for (const other of [1, 2]) sim.network.slow(3, other, 400);
  const keeps = (member: SimMember): boolean => keysOnDisk({ members: [member] }).has(deleted);
  for (let ms = 0; ms < PURGED_MS && keeps(third); ms++) sim.pass(1);
  for (const other of [1, 2]) sim.cut(3, other);
  sim.pass(3_000);
  expect(sim.members.map(keeps)).toEqual([true, true, false]);
  const write = script.ok(script.put(1, key));
  for (const member of sim.members) {
    member.kill();
    const { disk } = member;
    disk.suspectedLoss = { text: "a copy", resolve: () => void (disk.suspectedLoss = null) };
  }
  sim.healLinks(sim.ids);
  sim.boot();
  script.awaitFullyUp();
  return script.valuesAt(1, key).includes(write.id) ? [] : [`write ${write.id} is lost`];
}

testPlanted([
  {
    bug: "every restart cancels the running rounds",
    problem: /its last replica/,
    patches: [patch("repair/tombstone-gc/gc-server.ts", "isCoordinatedHere &&", "false &&")],
    run: restartingReplica,
  },
  {
    bug: "only the first replica runs rounds, although it keeps restarting",
    problem: /its first replica/,
    patches: [patch("repair/tombstone-gc/tombstone-gc.ts", "!flapping.includes(id)", "true")],
    run: restartingReplica,
  },
  {
    bug: "members that missed a purge request discard all their data",
    problem: /write 3 is lost/,
    patches: [patch("repair/tombstone-gc/gc-server.ts", "history.noteAnswered(partition, clock);", ";")],
    run: moveAll,
  },
]);
