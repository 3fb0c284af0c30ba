/**
 * Tests that the cost of restarts, repairs, copies and backlogs depends on the amount of changed data, not of
 * stored data (design/repair.md#merkle-trees, design/repair.md#hinted-handoff). The limits are the defaults,
 * and all costs are counts, bytes or virtual time. A hash tag puts many keys into one slot, as in a large
 * cluster.
 */
import {
  type Bytes,
  DEFAULT_LIMITS,
  type Limits,
  type MemberStatus,
  isRecordKey,
  slotOf,
  slotOfRecordKey,
} from "@kvorum/core";
import { checkConvergence } from "../checkers/convergence.ts";
import { patch } from "../mutants/mutant.ts";
import { replicasOfSlot } from "../phases/keys.ts";
import { join } from "../scenarios/operator.ts";
import { CALM_NETWORK, type OperationOptions, Script } from "../scenarios/script.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { SimConfig } from "../environment/config.ts";
import { testSlowPlanted } from "./planted.fixture.ts";

/** With this limit every request counts as slow, so the background budget stays at its floor. */
const BUSY = { targetP99Ms: 0.01 };
const NEVER_MS = 1e9;

class Bench {
  readonly script: Script;
  /** Descriptions of the bounds that were broken. */
  readonly problems: string[] = [];

  constructor(code: CoreCode, limits: Partial<Limits> = {}, change: Partial<SimConfig> = {}) {
    const options = {
      replicas: 3,
      partitions: 16,
      segmentBytes: 4_000_000,
      limits: { ...DEFAULT_LIMITS, ...limits },
      ...change,
    };
    this.script = new Script({ members: change.members ?? 3, code, change: options });
    if (change.spares === undefined) this.script.form();
    else {
      this.sim.boot();
      this.time(() => this.sim.isFullyUp(this.sim.memberIds));
    }
  }

  get sim() {
    return this.script.sim;
  }

  /**
   * Writes the keys with the numbers from 0 to `count` through member 1, `perMs` in each millisecond, without
   * waiting for answers.
   */
  write(count: number, nameOf: (i: number) => string, perMs = 50, manner: OperationOptions = {}): void {
    for (let i = 0; i < count; i++) {
      this.script.put(1, nameOf(i), { valueBytes: 256, ...manner });
      if ((i + 1) % Math.ceil(perMs) === 0) this.sim.pass(Math.ceil(perMs) / perMs);
    }
  }

  status(member: number): MemberStatus | undefined {
    return this.sim.member(member).process?.api?.status();
  }

  /** The total of a counter of exchanges, over all members that run. */
  exchanged(counter: "bytes" | "repaired" | "different"): number {
    const all = this.sim.ids.flatMap((id) => this.status(id)?.maintenance.exchanges ?? []);
    return all.reduce((sum, each) => sum + each[counter], 0);
  }

  /** Returns the ms until `isMet`, or Infinity after 20 s. */
  time(isMet: () => boolean): number {
    const { scheduler } = this.sim;
    const startUs = scheduler.nowUs;
    return this.sim.passUntil(20_000, isMet) ? (scheduler.nowUs - startUs) / 1000 : Infinity;
  }

  loseDisk(member: number): void {
    const machine = this.sim.member(member);
    machine.kill();
    machine.disk.lose();
    machine.bootEvenIfWiped();
  }

  atMost(what: string, found: number, most: number): void {
    if (!(found <= most)) this.problems.push(`${what}: ${found}, and at most ${most} are allowed`);
  }

  /**
   * Waits for `ms`, and returns all problems, including replicas that differ and digests that the scrub has
   * found wrong.
   */
  end(ms = 0): string[] {
    const { sim } = this;
    sim.pass(ms);
    this.atMost("slots with incorrect digests", this.script.reported("digest-mismatch"), 0);
    const disks = new Map(sim.ids.map((id) => [id, sim.member(id).disk.rows()]));
    return [
      ...this.problems,
      ...checkConvergence(disks, replicasOfSlot(sim))
        .map(({ text }) => text)
        .slice(0, 3),
    ];
  }
}

/** Member 1 is killed or loses its power in the middle of writes and checkpoints. */
function restart(code: CoreCode): string[] {
  const bench = new Bench(code, { treeLogBytes: 1, scrubIntervalMs: 1_000, repairIntervalMs: 500 });
  const first = bench.sim.member(1);
  for (let round = 0; round < 6; round++) {
    // Checkpoints are paced, so the writes must last a few hundred milliseconds to overlap one.
    bench.write(600 + 7 * round, (i) => `{tag-${i % 2}}${i}`, 2, {
      durability: round % 3 === 0 ? "os" : "fsync",
    });
    if (round % 2 === 0) first.kill();
    else first.powerCut();
    first.boot();
    bench.script.awaitFullyUp();
    bench.atMost("records read at startup", bench.status(1)?.maintenance.treeRecordsRead ?? NaN, 0);
    bench.sim.pass(2_500);
  }
  return bench.end();
}

/**
 * Member 3 has lost the records of two ranges of slots to corrupt blocks. Its disk is slow, so timers fire
 * while it reads them.
 */
function corruptBlocks(code: CoreCode): string[] {
  const bench = new Bench(code, {}, { disk: { writeUs: 20, syncUs: 200, readUs: 150_000 } });
  const third = bench.sim.member(3);
  const onlyIn = [4_000, 8_000].map((first) => ({ first, last: first + 99 }));
  const isLost = (key: Bytes): boolean =>
    isRecordKey(key) &&
    onlyIn.some(({ first, last }) => first <= slotOfRecordKey(key) && slotOfRecordKey(key) <= last);
  const keysAt = (id: number) =>
    bench.sim
      .member(id)
      .process?.api?.partitions(0, 16)
      .reduce((sum, { keys }) => sum + keys, 0) ?? NaN;
  bench.write(1_000, (i) => `key-${i}`, 1, { timeoutMs: 10_000 });
  bench.sim.pass(10_000);
  // A restart empties the journal, which would bring the records back.
  third.kill();
  third.boot();
  bench.script.awaitFullyUp();
  third.kill();
  const { files, rows } = third.disk.copy();
  third.disk.restoreSnapshot({ files, rows: rows.filter(([key]) => !isLost(key)) });
  third.disk.suspectedLoss = {
    text: "corrupt blocks",
    onlyIn,
    resolve: () => void (third.disk.suspectedLoss = null),
  };
  third.boot();
  try {
    bench.script.awaitFullyUp();
  } catch (error) {
    return [String(error)];
  }
  bench.atMost("records read", bench.status(3)?.maintenance.treeRecordsRead ?? NaN, 0);
  bench.atMost("missing or extra keys in the hash trees", Math.abs(keysAt(3) - keysAt(1)), 0);
  return bench.end();
}

/**
 * Member 3 lacks one key of a large slot. With 16 keys to a leaf, that slot is as deep as one of 2.5 million
 * keys.
 */
function oneDifference(code: CoreCode): string[] {
  const bench = new Bench(code, { leafKeysMax: 16, hintsMax: 0, repairIntervalMs: 1_000 });
  bench.write(10_000, (i) => `{tag}${i}`, 50, { valueBytes: 16, replicas: 3 });
  bench.sim.pass(5_000);
  bench.sim.member(3).kill();
  bench.script.ok(bench.script.put(1, "{tag}missing"));
  const bytesOfPairs = (): number[] =>
    bench.sim.ids.flatMap((id) => bench.status(id)?.maintenance.exchanges.map(({ bytes }) => bytes) ?? []);
  const [before, repaired] = [bytesOfPairs(), bench.exchanged("repaired")];
  bench.sim.member(3).boot();
  bench.time(() => bench.exchanged("repaired") > repaired);
  // Only the busiest pair counts, because other members may have a routine exchange at the same time.
  const bytes = Math.max(...bytesOfPairs().map((after, pair) => after - (before[pair] ?? 0)));
  // The digests of a partition's 1,024 slots take 27 kB. One leaf of an undeepened tree takes over 3 kB more.
  bench.atMost("bytes to find one key", bytes, 29_000);
  return bench.end(100);
}

/** Member 3 gets each write some milliseconds after the others, and no write is lost. */
function writesInFlight(code: CoreCode): string[] {
  const bench = new Bench(code, { leafKeysMax: 4, repairIntervalMs: 100 });
  bench.write(4_000, (i) => `{tag}${i}`, 50, { replicas: 3 });
  bench.sim.pass(3_000);
  bench.sim.network.slow(1, 3, 100);
  bench.write(3_000, (i) => `{tag}${i}`, 1);
  bench.atMost("keys that seemed to differ", bench.exchanged("different"), 60);
  return bench.end(1_000);
}

/** Member 3 recovers while clients overwrite the keys that it copies, and keep the budget at its floor. */
function lostDisk(code: CoreCode): string[] {
  const bench = new Bench(code, { ...BUSY, scrubIntervalMs: 8_000 });
  const nameOf = (i: number): string => `{tag-${i % 4}}${(7 * i) % 12_000}`;
  bench.write(12_000, nameOf, 20, { valueBytes: 1_000 });
  bench.sim.pass(1_000);
  bench.loseDisk(3);
  let ms = 0;
  for (; ms < 10_000 && !bench.sim.isFullyUp(bench.sim.ids); ms += 20)
    bench.write(40, (i) => nameOf(2 * ms + i), 2);
  bench.atMost("ms to recover 13 MB", ms, 1_500);
  return bench.end(25_000);
}

/**
 * Two engines hold back writes, as RocksDB does while its compactions are behind. Clients use keys that are
 * not cached.
 */
function stalledEngines(code: CoreCode): string[] {
  const bench = new Bench(code, { valueCacheBytesMax: 4_096, contextCacheEntriesMax: 4 });
  const { script, sim } = bench;
  bench.write(200, (i) => `key-${i}`, 1);
  for (const id of [2, 3]) sim.member(id).disk.hang("engine-writes");
  let failed = 0;
  for (let i = 0; i < 200; i++) {
    // Member 1 would tell the others of each record, so that they need not read it.
    const request = i < 100 ? script.put(2, `key-${i}`) : script.get(2, `key-${2 * (i - 100)}`);
    if (script.ended(request).code !== "OK") failed++;
  }
  bench.atMost("requests that failed", failed, 0);
  for (const id of [2, 3]) sim.member(id).disk.hang(null);
  return bench.end(1_000);
}

/**
 * Member 1 is taking over 20 MB from member 4 when its engine begins to hold back writes. Then a client's
 * write needs it.
 */
function stalledCopy(code: CoreCode): string[] {
  const bench = new Bench(code, { repairIntervalMs: NEVER_MS }, { members: 4 });
  const { script, sim } = bench;
  const first = sim.member(1);
  const tags = Array.from({ length: 50 }, (_, i) => `tag-${i}`);
  const [moving, staying = ""] = [1, 4].map((id) =>
    tags.find((tag) => !replicasOfSlot(sim)(slotOf(Buffer.from(tag))).includes(id)),
  );
  bench.write(400, (i) => `{${moving}}${i}`, 0.5, { valueBytes: 50_000 });
  first.process?.api?.changeMembers({ kind: "remove", member: 4, state: "leaving" }, 5_000, () => undefined);
  bench.atMost(
    "ms until the copy begins",
    bench.time(() => bench.exchanged("repaired") > 0),
    5_000,
  );
  first.disk.hang("engine-writes");
  // The budget of a move starts low, and needs about 5 s to let enough through to block the journal.
  sim.pass(8_000);
  const { code: outcome } = script.ended(script.put(2, staying, { replicas: 3 }));
  if (outcome !== "OK") bench.problems.push(`a write during the copy ended in ${outcome}`);
  return bench.problems;
}

/**
 * A fourth member joins while clients overwrite the keys, so each needless exchange finds new differences.
 */
function joinUnderWrites(code: CoreCode): string[] {
  const limits = { maxBackgroundBytesPerSec: 700_000, repairIntervalMs: 500 };
  const bench = new Bench(code, limits, { members: 4, spares: 1, partitions: 64 });
  const { sim } = bench;
  bench.write(500, (i) => `key-${i}`, 10);
  sim.pass(500);
  const { epoch } = sim.latestTopology;
  join(sim, sim.member(1));
  const lists = () => sim.latestTopology.preferenceLists;
  const isDone = (): boolean =>
    lists().some(({ replicas }) => replicas.includes(4)) && lists().every(({ move }) => move === undefined);
  let [copies, isVerifying] = [0, false];
  for (let i = 0; i < 6_000 && !isDone(); i++) {
    bench.write(1, () => `key-${i % 500}`, 0.1);
    isVerifying ||= lists().some(({ move }) => move?.stage === "joint");
    if (!isVerifying)
      copies = (bench.status(4)?.maintenance.exchanges ?? []).filter(({ exchanges }) => exchanges > 0).length;
  }
  bench.atMost("replicas that the newcomer copied from", copies, 1);
  bench.atMost("epochs of the join", isDone() ? sim.latestTopology.epoch - epoch : Infinity, 14);
  return bench.end(1_000);
}

/** The copy is interrupted by a crash of `crashing`, and continues with what is still missing. */
function interruptedCopy(code: CoreCode, crashing: readonly number[]): string[] {
  const bench = new Bench(code, { maxBackgroundBytesPerSec: 1_000_000, repairIntervalMs: NEVER_MS });
  const goal = () => bench.status(3)?.maintenance.goals[0];
  bench.write(8_000, (i) => `key-${i}`, 50, { replicas: 3 });
  bench.sim.pass(1_000);
  bench.loseDisk(3);
  bench.time(() => (goal()?.keys ?? 0) > 6_000);
  const inSync = (): number =>
    Math.max(...(bench.status(3)?.maintenance.exchanges ?? []).map((each) => each.inSync));
  const before = crashing.includes(3) ? 0 : bench.exchanged("bytes");
  for (const id of crashing) bench.sim.member(id).kill();
  bench.sim.pass(1_000);
  if (!crashing.includes(3)) bench.atMost("unverified partitions after the failure", 16 - inSync(), 6);
  for (const id of crashing) bench.sim.member(id).boot();
  bench.script.awaitFullyUp();
  bench.atMost(
    "bytes of the 2.7 MB that are sent after the crash",
    bench.exchanged("bytes") - before,
    1_100_000,
  );
  return bench.end();
}

/** Member 3 has missed far more keys than the others keep in memory. */
function catchUp(code: CoreCode): string[] {
  const bench = new Bench(code, { hintWindowMax: 2_048, repairIntervalMs: 200 });
  const hinted = (counter: "references" | "delivered"): number =>
    [1, 2].reduce((sum, id) => sum + (bench.status(id)?.hints[counter] ?? 0), 0);
  bench.sim.member(3).kill();
  bench.write(12_000, (i) => `key-${i}`, 50, { valueBytes: 16 });
  bench.sim.pass(6_000);
  const repaired = bench.exchanged("repaired");
  bench.sim.member(3).boot();
  bench.atMost(
    "ms to deliver 12,000 keys",
    bench.time(() => hinted("references") === 0),
    4_000,
  );
  bench.atMost(
    "times that a key was sent",
    (hinted("delivered") + bench.exchanged("repaired") - repaired) / 12_000,
    1.05,
  );
  return bench.end(1_000);
}

function regions(code: CoreCode, limits: Partial<Limits>): { bench: Bench; owed: () => number } {
  const change = { members: 6, regions: 2, network: { ...CALM_NETWORK, farUs: 40_000 } };
  const bench = new Bench(code, { ...limits, regionRepairIntervalMs: NEVER_MS }, change);
  return {
    bench,
    owed: () => [1, 2, 3].reduce((sum, id) => sum + (bench.status(id)?.maintenance.regions[0]?.keys ?? 0), 0),
  };
}

/** An idle link has a small congestion window, so a backlog forms at first. It must be gone in 2.5 s. */
function busyRegion(code: CoreCode): string[] {
  const { bench, owed } = regions(code, BUSY);
  bench.write(37_500, (i) => `key-${i}`, 15);
  bench.atMost("keys pending at 15,000 writes per second", owed(), 3_000);
  return bench.end(2_000);
}

function regionOutage(code: CoreCode): string[] {
  const { bench, owed } = regions(code, { regionWindowMax: 16_384 });
  const { sim } = bench;
  for (const a of [1, 2, 3]) for (const b of [4, 5, 6]) sim.cut(a, b);
  bench.write(30_000, (i) => `key-${i}`, 50, { valueBytes: 16 });
  sim.pass(6_000);
  sim.healLinks(sim.ids);
  bench.time(() => owed() < 20_000);
  bench.atMost(
    "ms to deliver 20,000 keys",
    bench.time(() => owed() === 0),
    1_000,
  );
  return bench.end(1_000);
}

testSlowPlanted([
  {
    bug: "stored trees are not loaded",
    problem: /records read at startup/,
    patches: [
      patch("repair/hashtree/hash-trees.ts", "this.#disk.load(stored);", "this.#disk.load(stored.slice(1));"),
    ],
    run: restart,
  },
  {
    bug: "a snapshot hides the changes that are in flight",
    problem: /slots with incorrect digests/,
    patches: [patch("repair/hashtree/tree-store.ts", "trees.pending[slot] !== 0", "false")],
    run: restart,
  },
  {
    bug: "two rebuilds share one read position",
    problem: /a builder does not seek during/,
    patches: [patch("repair/hashtree/hash-trees.ts", "if (this.#isBusy)\n            return;", "")],
    run: corruptBlocks,
  },
  {
    bug: "the hash trees of slots that lost records are trusted",
    problem: /differs between its replicas/,
    patches: [patch("member/member.ts", "this.#background.hashTrees.distrust(slots);", ";")],
    run: corruptBlocks,
  },
  {
    bug: "leaves do not grow with the data",
    isNightly: true,
    problem: /bytes to find one key/,
    patches: [patch("repair/hashtree/hash-trees.ts", "depth < DEPTH_MAX &&", "false &&")],
    run: oneDifference,
  },
  {
    bug: "a leaf is read as soon as it first appears to differ",
    isNightly: true,
    problem: /keys that seemed to differ/,
    patches: [patch("repair/antientropy/exchange.ts", "differing.length > 0 &&", "false &&")],
    run: writesInFlight,
  },
  {
    bug: "a page is merged into a record that was read before a client's write",
    problem: /slots with incorrect digests/,
    patches: [patch("storage/records/record-store.ts", " && watch.isUnchanged(key)", "")],
    run: lostDisk,
  },
  {
    bug: "recovery has no minimum rate",
    problem: /ms to recover \d+ MB/,
    patches: [patch("repair/antientropy/shared-partitions.ts", '? "recovery"', '? "exchange"')],
    run: lostDisk,
  },
  {
    bug: "point reads wait for the engine's writes",
    problem: /requests that failed/,
    patches: [
      patch(
        "storage/journal/journaled-storage.ts",
        "this.#points.send();",
        "if (this.#feed.lag === 0) this.#points.send();",
      ),
    ],
    run: stalledEngines,
  },
  {
    bug: "copying continues while the engine is behind",
    isNightly: true,
    problem: /during the copy ended in/,
    patches: [patch("repair/pages/merge-queue.ts", "this.#storage.isEngineBehind === true", "false")],
    run: stalledCopy,
  },
  {
    bug: "a newcomer copies a moving partition from every replica",
    problem: /replicas that the newcomer copied from/,
    patches: [patch("membership/moves/moves.ts", ".some(isCopied)", ".every(isCopied)")],
    run: joinUnderWrites,
  },
  {
    bug: "routine exchanges repeat the copy of a moving partition",
    problem: /replicas that the newcomer copied from/,
    patches: [
      patch(
        "repair/antientropy/routine-exchanges.ts",
        'move.stage === "copying") return true',
        'move.stage === "copying") return false',
      ),
    ],
    run: joinUnderWrites,
  },
  {
    bug: "each moving partition advances in an epoch of its own",
    problem: /epochs of the join/,
    patches: [patch("membership/moves/moves.ts", "REPORT_DELAY_MS = 2_000", "REPORT_DELAY_MS = 0")],
    run: joinUnderWrites,
  },
  {
    bug: "partitions are reported only when the whole exchange has ended",
    isNightly: true,
    problem: /unverified partitions after the failure/,
    patches: [
      patch(
        "repair/antientropy/exchange.ts",
        "if (this.#inSync.length > 0)",
        'if (this.#inSync.length > 0 && this.#open.size === 0 && this.#code === "OK")',
      ),
    ],
    run: (code) => interruptedCopy(code, [1, 2]),
  },
  {
    bug: "an interrupted copy starts over",
    isNightly: true,
    problem: /MB that are sent after the crash/,
    patches: [
      patch(
        "repair/antientropy/exchange.ts",
        "return !sameDigest(own, theirs);",
        "return !sameDigest(own, theirs) || !isZero(own);",
      ),
      patch("repair/antientropy/exchange.ts", "isZero(own) || isZero(theirs.digest)", "true"),
      patch("repair/antientropy/range-sync.ts", "theirs.size === 0 ||", "true ||"),
    ],
    run: (code) => interruptedCopy(code, [3]),
  },
  {
    bug: "exchanges continue while a member catches up",
    problem: /times that a key was sent/,
    patches: [patch("repair/hints/backlog.ts", "> CATCHING_UP_KEYS", "> Infinity")],
    run: catchUp,
  },
  {
    bug: "cross-region replication of new writes is limited by the background budget",
    isNightly: true,
    problem: /keys pending at/,
    patches: [patch("repair/hints/region-backlog.ts", "sendsFresh: true", "sendsFresh: false")],
    run: busyRegion,
  },
  {
    bug: "only one page at a time is sent to another region",
    isNightly: true,
    problem: /ms to deliver/,
    patches: [patch("repair/hints/hint-sender.ts", "old: 8", "old: 1")],
    run: regionOutage,
  },
]);
