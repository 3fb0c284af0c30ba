/**
 * Runs stress scenarios in which replicas remove tombstones as early as they may, and schedules that once
 * brought a deleted value back.
 */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { loadPatchedCore } from "../mutants/patched-core.ts";
import {
  CATCHING_UP_MS,
  FAST_GC,
  SETTLING_MS_MAX,
  SHAPES,
  TWO_REGIONS,
  tombstoneGcScenario,
} from "../scenarios/tombstone-gc.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { SimConfig } from "../environment/config.ts";
import { testPlanted } from "./planted.fixture.ts";
import { formed } from "../scenarios/script.ts";

const SEEDS = IS_NIGHTLY ? 8 : 1;

function search(
  code: CoreCode,
  shapes: readonly Partial<SimConfig>[],
  from = 1,
  isIncomplete = false,
): readonly string[] {
  for (const shape of shapes) {
    for (let seed = from; seed < from + SEEDS; seed++) {
      const problems = tombstoneGcScenario(seed, code, shape, isIncomplete);
      if (problems.length > 0) return [`seed ${seed}`, ...problems];
    }
  }
  return [];
}

test.each(SHAPES)("no deleted value reappears: %j", (shape) => {
  expect(search(core, [shape])).toEqual([]);
});

test.each(SHAPES)(
  "no deleted value reappears and no value is removed early while a member is down: %j",
  (shape) => {
    expect(search(core, [shape], 1, true)).toEqual([]);
  },
);

if (IS_NIGHTLY)
  test.each([
    {
      bug: "GC prepare is sent only once",
      patches: [
        patch("repair/tombstone-gc/gc-round.ts", "while (this.#waitLeftMs(first) >= 0)", "if (false)"),
        patch("repair/tombstone-gc/gc-round.ts", "yield* this.#prepare(first);", ""),
      ],
    },
    {
      bug: "GC prepare is sent to only one region",
      shapes: [TWO_REGIONS],
      patches: [
        patch(
          "repair/tombstone-gc/gc-scope.ts",
          "isAskedIn(info, id))",
          "isAskedIn(info, id) && id === topology.regions[0].id)",
        ),
      ],
    },
    {
      bug: "a restored member replicates records that the others have purged",
      patches: [
        patch(
          "membership/recovery/restore-check.ts",
          "if (outdated.length + namespaces.size === 0)",
          "if (true)",
        ),
      ],
    },
    {
      bug: "a restored member keeps partitions that others took over",
      shapes: [{ replicas: 3 }],
      from: 10,
      patches: [patch("membership/moves/moves.ts", "this.#held.delete(partition)", "known !== undefined")],
    },
  ])("planted: $bug", async ({ patches, shapes = SHAPES, from }) => {
    expect(search(await loadPatchedCore(patches), shapes, from)).not.toEqual([]);
  });

/**
 * Fallback 4 holds a copy of a value for replica 3. The key is deleted, and the copy is delivered long after
 * that. The value must not return.
 */
function lateCopy(code: CoreCode): readonly string[] {
  const { script, sim, key } = formed(code, { members: 4, limits: FAST_GC });
  sim.member(3).kill();
  script.ok(script.put(1, key, { replicas: 3, fallbacks: "allow", timeoutMs: 5_000 }));
  sim.cut(3, 4);
  sim.member(3).boot();
  const deleted = (): boolean => script.ended(script.remove(1, key, { replicas: 3 })).ending === "ok";
  if (!sim.passUntil(SETTLING_MS_MAX, deleted)) return ["the key could not be deleted"];
  sim.pass(4 * FAST_GC.recordAgeMsMax);
  sim.healLinks(sim.ids);
  script.awaitFullyUp();
  sim.pass(CATCHING_UP_MS);
  return script.valuesAt(3, key).map((id) => `write ${id} reappeared`);
}

/**
 * Fallback 4 has delivered its copy of a value, and the key was then deleted and purged. Member 4 is then
 * restored from a disk that still has the copy.
 */
function restoredCopy(code: CoreCode): readonly string[] {
  const { script, sim, key } = formed(code, { members: 4, limits: FAST_GC });
  const { disk } = sim.member(4);
  sim.member(3).kill();
  script.ok(script.put(1, key, { replicas: 3, fallbacks: "allow", timeoutMs: 5_000 }));
  const copy = disk.copy();
  sim.member(3).boot();
  script.awaitFullyUp();
  sim.pass(CATCHING_UP_MS);
  script.ok(script.remove(1, key, { replicas: 3 }));
  sim.pass(4 * FAST_GC.recordAgeMsMax);
  sim.member(4).kill();
  disk.restoreSnapshot(copy);
  disk.suspectedLoss = { text: "a copy", resolve: () => void (disk.suspectedLoss = null) };
  // Let the restored member reach the copy's target before it has learned from all members what they have
  // purged.
  sim.cut(2, 4);
  sim.member(4).boot();
  sim.pass(5_000);
  sim.healLinks(sim.ids);
  script.awaitFullyUp();
  sim.pass(CATCHING_UP_MS);
  return script.valuesAt(3, key).map((id) => `write ${id} reappeared`);
}

/**
 * A conditionally written value is deleted and purged. A second write with the condition "absent" must then
 * succeed.
 */
function firstAgain(code: CoreCode): readonly string[] {
  const { script, sim, key } = formed(code, { limits: FAST_GC });
  const codes: string[] = [];
  const write = (): void => {
    const spec = { condition: "absent", change: "put", value: new Uint8Array(1) } as const;
    script.conditional(1, key, spec, (result) => codes.push(result.code));
    sim.pass(5_000);
  };
  write();
  script.ok(script.remove(1, key, { replicas: 3 }));
  sim.pass(4 * FAST_GC.recordAgeMsMax);
  write();
  return codes.flatMap((said, i) => (said === "OK" ? [] : [`write ${i} ended ${said}`]));
}

/**
 * Member 1 misses the purge request for a deleted conditional write, and then its record becomes corrupt. The
 * other replicas have no record to replace it with. The deleted value must not return.
 */
function missedPurgeRequest(code: CoreCode): readonly string[] {
  const limits = { ...FAST_GC, repairIntervalMs: 1e9 };
  const { script, sim } = formed(code, { limits });
  const key = script.keyAt(3, 1, 2);
  const spec = { condition: "absent", change: "put", value: new Uint8Array(1) } as const;
  script.conditional(3, key, spec, () => undefined);
  sim.pass(3_000);
  script.ok(script.remove(3, key, { replicas: 3 }));
  sim.network.slow(3, 1, 400);
  const recordsOf = (id: number): readonly core.Bytes[] =>
    sim
      .member(id)
      .disk.rows()
      .flatMap(([each]) => (core.isRecordKey(each) ? [each] : []));
  const isPurged = (): boolean => recordsOf(2).length + recordsOf(3).length === 0;
  for (let ms = 0; ms < 5 * limits.recordAgeMsMax && !isPurged(); ms++) sim.pass(1);
  sim.cut(3, 1);
  sim.pass(3_000);
  const first = sim.member(1);
  // Restart the member, which replays the journal into the engine and empties the caches.
  first.kill();
  first.boot();
  sim.passUntil(5_000, () => first.hasRecovered && recordsOf(1).length > 0);
  for (const each of recordsOf(1)) first.disk.corruptValue(each, 7);
  sim.healLinks(sim.ids);
  script.awaitFullyUp();
  script.ended(script.get(1, key, { replicas: 3 }));
  sim.pass(5_000);
  expect([first.events.get("record-repaired"), isPurged()]).toEqual([1, true]);
  // With member 3 down, every majority includes member 1.
  sim.member(3).kill();
  sim.pass(2_000);
  const found: string[] = [];
  script.conditional(1, key, { want: "before" }, ({ bytes }) => {
    if (bytes !== null) found.push("the deleted value reappeared");
  });
  sim.pass(3_000);
  return found;
}

/** Trimming also removes accepted values, and would hide the bugs in which tombstone GC keeps them. */
const NO_TRIMMING = [
  patch("repair/trimming/acceptor-trimmer.ts", "<= TICKS) return;", "> 0) return;"),
  patch("storage/acceptor-store.ts", "!supersedes(record, state.record)", "true"),
];

testPlanted([
  {
    bug: "tombstone GC ignores the copies that fallbacks hold",
    problem: /write 1 reappeared/,
    patches: [
      patch("repair/tombstone-gc/gc-server.ts", "if (hints.keepsCopy(storageKey))", "if (false)"),
      // Also disable the check for recent repair: members 3 and 4 cannot repair each other, which blocks
      // tombstone GC too and would hide this bug.
      patch(
        "repair/tombstone-gc/gc-server.ts",
        "!this.#deps.isRepairedWithin(waitedMs, partitions, members)",
        "false",
      ),
    ],
    run: lateCopy,
  },
  {
    bug: "a restored member delivers hints before it checks what the others have purged",
    problem: /write 1 reappeared/,
    patches: [
      patch("repair/hints/hints.ts", "!isRecovering() && peers.reachable(target)", "peers.reachable(target)"),
    ],
    run: restoredCopy,
  },
  {
    bug: "a restored member keeps its outdated fallback copies",
    problem: /write 1 reappeared/,
    patches: [patch("repair/hints/hints.ts", "!isKept(copy.storageKey)", "false")],
    run: restoredCopy,
  },
  {
    bug: "acceptors keep their accepted values after a purge",
    problem: /write 1 ended CONDITION/,
    patches: [
      patch("repair/tombstone-gc/gc-server.ts", "state.record.length > 0)", "false)"),
      patch("repair/tombstone-gc/gc-server.ts", "if (hasRow &&", "if (false &&"),
      ...NO_TRIMMING,
    ],
    run: firstAgain,
  },
  {
    bug: "acceptors keep their accepted values until the purge request arrives",
    problem: /the deleted value reappeared/,
    patches: [
      patch("repair/tombstone-gc/gc-server.ts", "state.record.length > 0)", "false)"),
      ...NO_TRIMMING,
    ],
    run: missedPurgeRequest,
  },
]);
