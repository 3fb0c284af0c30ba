/**
 * Tests that the work that a burst of writes leaves behind is spread out (design/repair.md#pacing). The check
 * counts the rows that members read and write, whichever part of them does so. It therefore covers a new pass
 * too.
 *
 * No second may have more than 2.5 times the average reads, scans, or writes of the busiest period, and
 * replicas must not scan the same rows in the same second.
 */
import type { MemberId } from "@kvorum/core";
import type { SimConfig } from "../environment/config.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { Operation } from "../history/history.ts";
import { patch } from "../mutants/mutant.ts";
import { CALM_NETWORK, Script } from "../scenarios/script.ts";
import { FAST_GC } from "../scenarios/tombstone-gc.ts";
import { testPlanted } from "./planted.fixture.ts";

const PERIOD_SECONDS = 15;
const LIMITS = {
  ...FAST_GC,
  recordAgeMsMax: 3_000 * PERIOD_SECONDS,
  scrubIntervalMs: 0,
  repairIntervalMs: 10_000,
  regionRepairIntervalMs: 20_000,
  // Reads must reach the disk, and rare pings make the simulation faster.
  valueCacheBytesMax: 1_000,
  contextCacheEntriesMax: 10,
  acceptorCacheBytesMax: 1_000,
  pingEveryMs: 1_000,
  suspectAfterMs: 5_000,
};
const WATCHED_SECONDS = 7 * PERIOD_SECONDS;
/**
 * No second may have more than this multiple of the average of the busiest period, unless it has only a few
 * rows.
 */
const PEAK_MAX = 2.5;
const FEW_ROWS = 150;
/** The largest share of the scanned rows that two replicas may scan in the same second. */
const TOGETHER_MAX = 0.05;
/** Pages are this small, so that a few thousand keys make as many pages as a large store. */
const PAGE_ROWS = 32;

/** Counts the rows of each member and each kind of access, by second. */
class DiskWatch {
  readonly #rows = new Map<string, number[]>();
  /** The members that have scanned a row, by second and key. */
  readonly #scanners = new Map<string, Set<MemberId>>();
  /** The current second, or null while the burst lasts. */
  second: number | null = null;

  around(code: CoreCode): CoreCode {
    const bootMember: CoreCode["bootMember"] = (deps, booted) => {
      const { self, storage } = deps;
      const [get, append, range] = [
        storage.get.bind(storage),
        storage.append.bind(storage),
        storage.range.bind(storage),
      ];
      storage.get = (...call) => {
        this.#count(`member ${self} read`);
        get(...call);
      };
      storage.append = (...call) => {
        this.#count(`member ${self} wrote`);
        return append(...call);
      };
      storage.range = (from, to, rows, bytes, handler, tag) => {
        const onRows: typeof handler.onRows = (...page) => {
          for (const key of page[2]) this.#onScanned(self, key);
          handler.onRows(...page);
        };
        range(from, to, Math.min(rows, PAGE_ROWS), bytes, { onRows, onStored: () => undefined }, tag);
      };
      code.bootMember(deps, booted);
    };
    return { ...code, bootMember };
  }

  #onScanned(member: MemberId, key: Uint8Array): void {
    if (this.second === null) return;
    this.#count(`member ${member} scanned`);
    const name = `${this.second} ${key.join()}`;
    this.#scanners.set(name, (this.#scanners.get(name) ?? new Set<MemberId>()).add(member));
  }

  #count(what: string): void {
    if (this.second === null) return;
    const rows = this.#rows.get(what) ?? Array.from({ length: WATCHED_SECONDS }, () => 0);
    rows[this.second] = (rows[this.second] ?? 0) + 1;
    this.#rows.set(what, rows);
  }

  problems(): string[] {
    const peaks = [...this.#rows].flatMap(([what, rows]) => {
      const peak = Math.max(...rows);
      const periods = rows.map((_, at) => sum(rows.slice(at, at + PERIOD_SECONDS)));
      const average = Math.round(Math.max(...periods) / PERIOD_SECONDS);
      const isSteady = peak <= Math.max(FEW_ROWS, PEAK_MAX * average);
      return isSteady ? [] : `${what} ${peak} rows in one second, but ${average} on average`;
    });
    const scanners = [...this.#scanners.values()].map(({ size }) => size);
    const together = sum(scanners.filter((size) => size > 1)) / Math.max(FEW_ROWS, sum(scanners));
    const total = sum([...this.#rows.values()].flat());
    return [
      ...peaks,
      ...(together <= TOGETHER_MAX
        ? []
        : [`${together} of the rows were scanned at several replicas together`]),
      ...(total > 10 * FEW_ROWS ? [] : ["the burst has left too little work to judge"]),
    ];
  }
}

function sum(counts: readonly number[]): number {
  return counts.reduce((total, count) => total + count, 0);
}

/**
 * Returns a schedule that calls `write` for each of `keys` keys, ten times in a millisecond, and then watches
 * the disks.
 */
function afterBurst(
  keys: number,
  write: (script: Script, at: number) => void,
  change: Partial<SimConfig> = {},
) {
  return (code: CoreCode): string[] => {
    const watch = new DiskWatch();
    const network = { ...CALM_NETWORK, farUs: 30_000 };
    const shape = { replicas: 3, partitions: 16, segmentBytes: 1 << 20, network, limits: LIMITS, ...change };
    const script = new Script({ members: change.members ?? 3, code: watch.around(code), change: shape });
    const { sim } = script;
    script.form();
    sim.pass(8_000 * PERIOD_SECONDS);
    for (let at = 0; at < keys; at++) {
      write(script, at);
      if (at % 10 === 9) sim.pass(1);
    }
    // Replication to another region is part of the burst, and takes longer because it starts slowly.
    sim.pass(change.regions === undefined ? 500 : 1_500);
    for (let second = 0; second < WATCHED_SECONDS; second++) {
      watch.second = second;
      sim.pass(1_000);
    }
    return watch.problems();
  };
}

const PUT = { change: "put", value: new Uint8Array(100) } as const;

/** Each key is written many times, so that the log of the hash trees outgrows their snapshots. */
const overwrites = afterBurst(14_000, (script, at) => script.put(1, `key-${at % 800}`), {
  policy: "lww",
  limits: { ...LIMITS, treeLogBytes: 1, scrubIntervalMs: 1_000 * PERIOD_SECONDS },
});
/** A hundred slots outgrow their hash trees at about the same time. */
const growth = afterBurst(4_000, (script, at) => script.put(1, `{${at % 100}}${at}`), {
  limits: { ...LIMITS, leafKeysMax: 2 },
});
/** With two replicas there is no spare, so each has a row for every key, as the trimmer's pace assumes. */
const conditionalWrites = afterBurst(
  2_000,
  (script, at) => script.conditional(1, `key-${at}`, PUT, () => undefined),
  { members: 2, replicas: 2 },
);
function deletes(code: CoreCode): string[] {
  const keys = 9_000;
  const puts: Operation[] = [];
  return afterBurst(2 * keys, (script, at) => {
    const contextOf = puts[at - keys];
    if (contextOf === undefined) puts.push(script.put(1, `key-${at}`));
    else script.remove(1, contextOf.key, { contextOf });
  })(code);
}
const expiringWrites = afterBurst(9_000, (script, at) => script.put(1, `key-${at}`, { ttlMs: 5_000 }));
const concurrentWrites = afterBurst(
  1_500,
  (script, at) => {
    for (const member of [1, 2]) script.conditional(member, `key-${at}`, PUT, () => undefined);
  },
  { policy: "merge", regions: 2, replicas: 1, members: 2 },
);

/** The pass in `file` does not tell its pacer how much work it has done, so only the budget limits it. */
function unpaced(file: string) {
  return [patch(file, "new Pacer(", "((...args) => Object.assign(new Pacer(...args), { charge() {} }))(")];
}

testPlanted([
  {
    bug: "acceptor rows are trimmed as fast as the budget allows",
    problem: /scanned \d+ rows in one second/,
    patches: unpaced("repair/trimming/acceptor-trimmer.ts"),
    run: conditionalWrites,
  },
  {
    bug: "all members have the same phase",
    problem: /at several replicas together/,
    patches: [patch("control/pacer.ts", "member * GOLDEN_RATIO", "0.5")],
    run: conditionalWrites,
  },
  {
    bug: "the rounds of tombstone GC begin as soon as their batches are full",
    problem: /wrote \d+ rows in one second/,
    patches: unpaced("repair/tombstone-gc/gc-queue.ts"),
    run: deletes,
  },
  {
    bug: "slots with expired keys are read as soon as they are found",
    problem: /scanned \d+ rows in one second/,
    patches: unpaced("repair/tombstone-gc/slot-sweep.ts"),
    run: expiringWrites,
    isNightly: true,
  },
  {
    bug: "a checkpoint of the hash trees is written at once",
    problem: /wrote \d+ rows in one second/,
    patches: unpaced("repair/hashtree/tree-store.ts"),
    run: overwrites,
    isNightly: true,
  },
  {
    bug: "hash trees are deepened as fast as the budget allows",
    problem: /scanned \d+ rows in one second/,
    patches: unpaced("repair/hashtree/hash-trees.ts"),
    run: growth,
    isNightly: true,
  },
  {
    bug: "the scrub reads as fast as the budget allows",
    problem: /scanned \d+ rows in one second/,
    patches: unpaced("repair/hashtree/scrub.ts"),
    run: overwrites,
    isNightly: true,
  },
  {
    bug: "siblings are joined as fast as the budget allows",
    problem: /wrote \d+ rows in one second/,
    patches: unpaced("coordinator/cas/background-joins.ts"),
    run: concurrentWrites,
    isNightly: true,
  },
]);
