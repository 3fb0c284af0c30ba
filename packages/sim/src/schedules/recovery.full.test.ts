/**
 * Tests members that have lost all or part of their disk, or run on a copy. By the time such a member counts
 * in quorums again, every write that it acknowledged must be on as many replicas as was promised.
 */
import * as core from "@kvorum/core";
import { isRecordKey } from "@kvorum/core";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { SimMember } from "../environment/sim-member.ts";
import type { Operation } from "../history/history.ts";
import { keyBytes } from "../workloads/key-bytes.ts";
import { isServing } from "./is-serving.fixture.ts";
import { type PlantedSchedule, testPlanted } from "./planted.fixture.ts";
import { type FormedCluster, formed } from "../scenarios/script.ts";

/** Marks the member's directory as a copy, so that its next process suspects data loss. */
function copied({ disk }: SimMember): void {
  disk.suspectedLoss = { text: "a copy", resolve: () => void (disk.suspectedLoss = null) };
}

/** Reports a problem if both operations succeeded and `read` did not return `write`. */
function missing(read: Operation, write: Operation): string[] {
  if (write.ending !== "ok" || read.ending !== "ok" || read.values.includes(write.id)) return [];
  return [`read ${read.id} does not return write ${write.id}`];
}

interface Lock {
  readonly code: string;
}

/** Takes a lock by creating the key if it is absent. */
function take({ script, key }: FormedCluster, member: number, value: string, timeoutMs: number): Lock {
  const lock = { code: "" };
  const creation = { condition: "absent", change: "put", value: keyBytes(value) } as const;
  const spec = { ...creation, want: "before", timeoutMs } as const;
  script.conditional(member, key, spec, ({ code }) => void (lock.code = code));
  return lock;
}

const schedules: readonly PlantedSchedule[] = [
  {
    // Member 1 accepts a value that reaches no other member, and members 2 and 3 choose a different one.
    // Member 2 then loses its disk, and with the bug learns only of the first value.
    bug: "a recovery skips acceptor rows whose value was cleared",
    problem: /the lock was granted twice/,
    patches: [
      patch("repair/antientropy/acceptor-fetch.ts", "isBallot(state.accepted)", "state.record.length > 0"),
    ],
    run: (code) => {
      const all = formed(code);
      const { script, sim } = all;
      const second = sim.member(2);
      sim.pass(1_000);
      for (const other of [2, 3]) sim.network.hold(1, other, (chunk) => Buffer.from(chunk).includes("first"));
      const first = take(all, 1, "first", 30_000);
      sim.pass(20);
      for (const other of [2, 3]) sim.cut(1, other);
      sim.pass(1_000);
      const other = take(all, 2, "second", 10_000);
      sim.passUntil(10_000, () => other.code !== "");
      expect(other.code).toBe("OK");
      // Member 3 drops its accepted value when it commits the record.
      sim.pass(200);
      second.loseDisk();
      second.bootEvenIfWiped();
      sim.network.hold(1, 2, null);
      sim.network.heal(1, 2);
      sim.network.heal(2, 1);
      sim.passUntil(20_000, () => first.code !== "");
      expect(script.reported("recovered")).toBe(1);
      return first.code === "OK" ? ["the lock was granted twice"] : [];
    },
  },
  {
    // Member 3 acknowledges a write, loses its disk, and recovers from members that have not received the
    // write yet.
    bug: "an acknowledgment still counts after its member has lost its disk",
    problem: /read \d+ does not return write \d+/,
    patches: [patch("member/member.ts", "operation.onPeerLostData(peer)", "void operation")],
    run: (code) => {
      const { script, sim, key } = formed(code, { members: 4 });
      const third = sim.member(3);
      script.ok(script.put(1, script.keyAt(1, 3, 2), { replicas: 3 }));
      for (const id of [1, 2]) sim.network.hold(4, id, (chunk) => Buffer.from(chunk).includes(key));
      const write = script.put(4, key, { timeoutMs: 5_000 });
      sim.pass(20);
      third.loseDisk();
      third.bootEvenIfWiped();
      expect(sim.passUntil(4_000, () => third.events.get("recovered") === 1)).toBe(true);
      sim.network.hold(4, 1, null);
      sim.pass(20);
      for (const id of [1, 4]) sim.member(id).kill();
      sim.passUntil(5_000, () => sim.member(2).process?.api?.reachable(3) === true);
      return missing(script.ended(script.get(2, key)), write);
    },
  },
  {
    // Recovering member 3 compares itself with member 2 before that has the write. Member 1, unaware of the
    // loss, then counts the old acknowledgment of 3 and the new one of 2 as a quorum.
    bug: "a recovery relies on an exchange that began before all members learned of the loss",
    problem: /read \d+ does not return write \d+/,
    patches: [patch("membership/recovery/recovery.ts", "const unmet = links.unmet();", "const unmet = [];")],
    run: (code) => {
      const { script, sim, key } = formed(code);
      const [first, second, third] = [sim.member(1), sim.member(2), sim.member(3)];
      script.ok(script.put(1, script.keyAt(1, 3, 2), { replicas: 3 }));
      sim.pass(100);
      first.disk.holdSyncs(true);
      // Hold the record back on its way to member 2, but not the clock round before it.
      sim.network.hold(1, 2, (chunk) => Buffer.from(chunk).includes(key));
      const write = script.put(1, key, { timeoutMs: 20_000 });
      sim.pass(20);
      third.loseDisk();
      sim.cut(1, 3);
      third.bootEvenIfWiped();
      // Wait until member 3 has compared its data with member 2.
      sim.pass(2_000);
      sim.cut(2, 3);
      sim.network.hold(1, 2, null);
      script.ok(write);
      for (const [a, b] of [
        [1, 3],
        [3, 1],
      ] as const)
        sim.network.heal(a, b);
      sim.passUntil(5_000, () => isServing(third));
      second.kill();
      first.powerCut("everything");
      first.disk.heal();
      first.boot();
      sim.passUntil(5_000, () => first.process?.api?.reachable(3) === true);
      return missing(script.ended(script.get(1, key)), write);
    },
  },
  {
    // The volumes of two members are reverted to snapshots. Unlike an empty disk, they cannot notice that
    // themselves. Only the third member knows of their later state, and it is itself recovering, on a copy of
    // its directory.
    bug: "a recovering peer's record of a member's directory is ignored",
    problem: /read \d+ does not return write \d+/,
    patches: [
      patch(
        "cluster/peers/hello-check.ts",
        "return this.#checkDirectoryId(hello) ??",
        'return (hello.isRecovering ? { outcome: "agreed" } : null) ?? this.#checkDirectoryId(hello) ??',
      ),
    ],
    run: (code) => {
      const { script, sim, key } = formed(code);
      const reverted = [1, 2].map((id) => ({
        disk: sim.member(id).disk,
        old: sim.member(id).disk.copy(),
      }));
      const write = script.ok(script.put(1, key, { replicas: 3 }));
      sim.pass(10_000);
      for (const member of sim.members) member.kill();
      for (const { disk, old } of reverted) disk.restoreSnapshot(old);
      copied(sim.member(3));
      sim.member(3).boot();
      sim.pass(1_000);
      for (const id of [1, 2]) sim.member(id).bootEvenIfWiped();
      sim.passUntil(
        10_000,
        () => sim.member(1).process?.api?.reachable(2) === true && isServing(sim.member(1)),
      );
      return missing(script.ended(script.get(1, key)), write);
    },
  },
  {
    // Members 2 and 5 share no partition, so neither needs the other to recover. Each recovers while the
    // other is down.
    bug: "only the newest directory ID of a peer is recognized",
    problem: /two members refuse each other/,
    patches: [
      patch("cluster/peers/hello-check.ts", "if (memory.formerDirectoryIds.includes(known))", "if (false)"),
      patch("cluster/peers/hello-check.ts", " && !formerDirectoryIds.includes(knownAs)", ""),
    ],
    run: (code) => {
      const { sim } = formed(code, { members: 5 });
      const [second, fifth] = [sim.member(2), sim.member(5)];
      expect(
        sim.topology.preferenceLists.some(({ replicas }) => replicas.includes(2) && replicas.includes(5)),
      ).toBe(false);
      sim.pass(5_000);
      second.kill();
      for (const [one, other] of [
        [fifth, second],
        [second, fifth],
      ] as const) {
        one.kill();
        copied(one);
        one.boot();
        expect(sim.passUntil(90_000, () => isServing(one))).toBe(true);
        sim.pass(5_000);
        if (other === second) one.kill();
      }
      fifth.boot();
      return sim.passUntil(60_000, () => sim.isFullyUp(sim.ids)) ? [] : ["two members refuse each other"];
    },
  },
  {
    // The journal has dropped the commit groups that the engine had flushed, and then the engine's files are
    // reverted to an older state.
    bug: "an engine that is older than its journal is treated as complete",
    problem: /read \d+ does not return write \d+/,
    patches: [patch("storage/journal/recovery.ts", "markedThrough < flushedThrough", "false")],
    run: (code) => {
      const { script, sim, key } = formed(code);
      const third = sim.member(3);
      const old = third.disk.copy();
      sim.member(2).kill();
      const write = script.ok(script.put(1, key, { replicas: 2 }));
      // Restart twice: each start flushes the engine and begins a new journal segment.
      for (let i = 0; i < 2; i++) {
        third.kill();
        third.boot();
        sim.passUntil(10_000, () => isServing(third));
      }
      sim.member(1).kill();
      third.kill();
      third.disk.restoreEngine(old);
      for (const id of [2, 3]) sim.member(id).boot();
      sim.passUntil(10_000, () => isServing(third) && third.process?.api?.reachable(2) === true);
      return missing(script.ended(script.get(3, key)), write);
    },
  },
  {
    // Simulates a copy of a directory that lacks a file. The saved hash trees still describe the missing
    // records.
    bug: "stored digests are trusted although the directory has lost records",
    problem: /read \d+ does not return write \d+/,
    patches: [
      patch("member/boot.ts", "suspectedLoss !== null && suspectedLoss.onlyIn === undefined", "false"),
    ],
    run: (code) => {
      const { script, sim, key } = formed(code);
      const write = script.ok(script.put(1, key, { replicas: 3 }));
      const third = sim.member(3);
      // A restart empties the journal, which would bring the record back.
      third.kill();
      third.boot();
      script.awaitFullyUp();
      third.kill();
      const { files, rows } = third.disk.copy();
      third.disk.restoreSnapshot({ files, rows: rows.filter(([stored]) => !isRecordKey(stored)) });
      copied(third);
      third.boot();
      script.awaitFullyUp();
      return missing(script.ok(script.get(3, key, { replicas: 1 })), write);
    },
  },
  {
    // With the bug, a deadlock: member 1 needs recovering member 3 to replace its corrupt record, and member
    // 3 waits until that record matches at member 1.
    bug: "a corrupt record is not fetched from a recovering member",
    problem: /the recovery did not finish/,
    patches: [
      patch(
        "coordinator/read/corrupt-record-repair.ts",
        "this.deps.peers.linked(replica)",
        "this.deps.peers.reachable(replica)",
      ),
    ],
    run: (code) => {
      const { script, sim, key } = formed(code);
      script.ok(script.put(1, key, { replicas: 3 }));
      sim.pass(2_000);
      const first = sim.member(1);
      // Restart the member, which replays the journal into the engine.
      first.kill();
      first.boot();
      script.awaitFullyUp();
      first.kill();
      const [row] = first.disk.rows().filter(([stored]) => isRecordKey(stored));
      if (row === undefined) return ["nothing was written"];
      first.disk.corruptValue(row[0], row[1].length - 1);
      first.boot();
      sim.member(3).loseDisk();
      sim.member(3).bootEvenIfWiped();
      return sim.passUntil(60_000, () => sim.isFullyUp(sim.ids)) ? [] : ["the recovery did not finish"];
    },
  },
];

testPlanted(schedules);

test("a member whose engine was rolled back recovers only once, even if it is killed afterward", () => {
  const { script, sim, key } = formed(core);
  const third = sim.member(3);
  const old = third.disk.copy();
  script.ok(script.put(1, key, { replicas: 3 }));
  for (let i = 0; i < 2; i++) {
    third.kill();
    third.boot();
    script.awaitFullyUp();
  }
  third.kill();
  third.disk.restoreEngine(old);
  for (let i = 0; i < 2; i++) {
    third.boot();
    script.awaitFullyUp();
    third.kill();
  }
  expect(script.reported("recovered")).toBe(1);
});

test.each(["copied", "stopped during recovery"])(
  "a member that is %s counts toward no quorum, even before its first disk write",
  (how) => {
    const { script, sim, key } = formed(core);
    const [first, second, third] = [sim.member(1), sim.member(2), sim.member(3)];
    const old = script.ok(script.put(1, key, { replicas: 3 }));
    sim.pass(2_000);
    const copy = third.disk.copy();
    second.kill();
    sim.pass(100);
    const latest = script.ok(script.put(1, key, { contextOf: script.ok(script.get(1, key)) }));
    first.kill();
    third.kill();
    third.disk.restoreSnapshot(copy);
    copied(third);
    second.boot();
    third.boot();
    if (how !== "copied") {
      sim.pass(1_000);
      third.kill();
      third.disk.suspectedLoss = null;
      third.boot();
    }
    while ((third.process?.api ?? null) === null) sim.pass(0.02);
    third.disk.holdSyncs(true);
    sim.pass(500);
    for (const member of [2, 3]) {
      const read = script.ended(script.get(member, key));
      expect([read.ending, read.values], `${old.id} is old, ${latest.id} is not`).toEqual(["failed", []]);
    }
  },
);

test("a recovered member does not restart its recovery when an unavailable peer returns", () => {
  const { sim } = formed(core, { members: 5 });
  const [second, fifth] = [sim.member(2), sim.member(5)];
  sim.pass(5_000);
  second.kill();
  fifth.kill();
  fifth.disk.lose();
  fifth.boot();
  // Member 2 shares no partition with member 5, but may still be coordinating writes, so the recovery waits a
  // minute for it.
  const hasRecovered = (): boolean => fifth.events.get("recovered") === 1;
  expect(sim.passUntil(50_000, hasRecovered)).toBe(false);
  expect(sim.passUntil(20_000, hasRecovered)).toBe(true);
  fifth.kill();
  fifth.boot();
  sim.pass(1_000);
  second.boot();
  expect(sim.passUntil(10_000, () => sim.isFullyUp(sim.ids))).toBe(true);
  expect(fifth.events.get("recovering")).toBe(1);
});

test("a member recovers from a volume snapshot taken before every disk was replaced", () => {
  const { script, sim, key } = formed(core);
  script.ok(script.put(1, key, { replicas: 3 }));
  sim.pass(2_000);
  const third = sim.member(3);
  const copy = third.disk.copy();
  for (const member of sim.members) {
    member.kill();
    member.disk.lose();
    member.boot();
    expect(sim.passUntil(60_000, () => sim.isFullyUp(sim.ids))).toBe(true);
    sim.pass(5_000);
  }
  third.kill();
  third.disk.restoreSnapshot(copy);
  third.boot();
  expect(sim.passUntil(60_000, () => sim.isFullyUp(sim.ids))).toBe(true);
  expect(script.ok(script.get(3, key, { replicas: 1 })).values).toHaveLength(1);
});

test.each(["moved", "copied"])(
  "a directory from another cluster with the same name contributes no data when it is %s",
  (how) => {
    const other = formed(core);
    // Wipe and bootstrap the other cluster again, so that its directory IDs differ from those generated at a
    // first start.
    for (const member of other.sim.members) member.kill();
    for (const member of other.sim.members) member.disk.lose();
    other.sim.bootstrap();
    other.script.form();
    other.script.ok(other.script.put(1, other.key, { replicas: 3 }));
    other.sim.pass(5_000);
    const { script, sim } = formed(core);
    sim.pass(5_000);
    const third = sim.member(3);
    third.kill();
    third.disk.restoreSnapshot(other.sim.member(3).disk.copy());
    if (how === "copied") copied(third);
    third.boot();
    sim.pass(20_000);
    expect(script.reported("peer-refused")).toBeGreaterThan(0);
    for (const id of [1, 2])
      expect(
        sim
          .member(id)
          .disk.rows()
          .filter(([key]) => isRecordKey(key)),
      ).toEqual([]);
  },
);

/** A reverted snapshot of a volume leaves no trace in the directory: only the peers can tell. */
function snapshotIsReverted(code: CoreCode): readonly string[] {
  const { script, sim, key } = formed(code);
  const second = sim.member(2);
  const snapshot = second.disk.copy();
  sim.member(3).kill();
  const write = script.ok(script.put(1, key));
  sim.pass(20_000);
  second.kill();
  second.disk.restoreSnapshot(snapshot);
  second.boot();
  sim.pass(200);
  sim.member(1).kill();
  sim.member(3).boot();
  sim.pass(2_000);
  return missing(script.ended(script.get(2, key)), write);
}

testPlanted([
  {
    bug: "a rolled-back directory is not detected",
    problem: /read \d+ does not return write \d+/,
    patches: [patch("cluster/peers/hello-check.ts", "seenCommit > startCommit", "false")],
    run: snapshotIsReverted,
  },
]);
