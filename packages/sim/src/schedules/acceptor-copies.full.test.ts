/**
 * Tests that acceptor rows are copied in pages, and that the copy loses no promise and no accepted value
 * (`core/src/repair/antientropy/acceptor-fetch.ts`).
 */
import * as core from "@kvorum/core";
import {
  type Bytes,
  type MemberId,
  decodeAcceptorRow,
  isAcceptorKey,
  isRecordKey,
  keyOfRecordKey,
} from "@kvorum/core";
import { toyChange } from "@kvorum/core/for-simulator";
import { expect, test } from "vitest";
import { trimNow } from "../checkers/size-at-rest.ts";
import type { SimConfig } from "../environment/config.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { keyText } from "../workloads/key-bytes.ts";
import { lockBy } from "./chosen-write.fixture.ts";
import { LIMITS, MajorityFixture } from "./majority.fixture.ts";
import { linesOf } from "./one-key.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";
import { addMember } from "./regions.fixture.ts";

type Problems = readonly string[];

const FETCH = "repair/antientropy/acceptor-fetch.ts";
const STORE = "storage/acceptor-store.ts";
const INCREMENT = toyChange("increment");
const VALUE_BYTES = 1_000;
const PUT = { change: "put", value: new Uint8Array(VALUE_BYTES) } as const;
/**
 * A move reads three pages from each of three replicas, reads them from one of these twice, and begins each
 * time with one call.
 */
const CALLS_MAX = 16;
const ROW_BY_ROW = { streamLimits: { streamPageBytes: 1 } };
const SMALL_PAGES = { streamLimits: { streamKeysMin: 1, streamPageBytes: 4 * VALUE_BYTES } };

class Copies extends MajorityFixture {
  /** Three members, and a fourth that may join. */
  constructor(code: CoreCode, options: Partial<SimConfig> = {}) {
    const limits = { ...LIMITS, hintsMax: 0, requestTimeoutMs: 1_000 };
    super(code, { members: 4, regions: 1, spares: 1, policy: "siblings", limits, ...options });
  }

  /** Writes other keys than `key` conditionally. They share eight slots. */
  fill(keys: number): this {
    const { key } = this;
    for (let first = 0; first < keys; first += 50) {
      const replies = Array.from({ length: Math.min(50, keys - first) }, (_, i) => {
        this.key = `{${i % 8}}key-${first + i}`;
        return this.ask(1, PUT);
      });
      if (replies.some((reply) => this.ended(reply).code !== "OK")) throw new Error("a write fails");
    }
    this.key = key;
    this.sim.pass(100);
    return this;
  }

  /** Sets the key to 1. With another key and `ROW_BY_ROW`, the rows need more than one page. */
  withCounter(): this {
    this.ended(this.ask(1, lockBy("1")));
    return this.fill(1);
  }

  /** A machine can lose its disk only once, but can be emptied any number of times. */
  override wipe(member: MemberId): void {
    this.sim.member(member).restore(null);
    this.sim.member(member).bootEvenIfWiped();
  }

  recover(member: MemberId): void {
    this.wipe(member);
    this.awaitAll();
  }

  awaitAll(): void {
    this.sim.pass(100);
    if (!this.sim.passUntil(20_000, () => this.sim.isFullyUp(this.sim.memberIds)))
      throw new Error("the cluster did not become healthy");
  }

  /** The counter must be 2 for a proposer that reaches only this majority. */
  checkCounter(majority: readonly MemberId[]): Problems {
    this.isolate(majority);
    this.sim.pass(2_000);
    const { code, value } = this.ended(this.ask(majority[0] ?? 0));
    return value === "2" ? [] : [`the chosen increment of 1 gives ${value ?? code}`];
  }

  /** The member's acceptor rows on disk, by key. */
  rowsOf(member: MemberId) {
    const all = this.sim.member(member).disk.rows();
    const nameOf = (key: Bytes): string => keyText(keyOfRecordKey(key));
    const records = new Set(all.filter(([key]) => isRecordKey(key)).map(([key]) => nameOf(key)));
    return new Map(
      all.flatMap(([key, row]) => {
        const state = isAcceptorKey(key) ? decodeAcceptorRow(row) : null;
        return state === null
          ? []
          : [[nameOf(key), { ...state, hasRecord: records.has(nameOf(key)) }] as const];
      }),
    );
  }

  /** Counts the calls for acceptor rows that `member` sends from now on, and the bytes that it receives. */
  meter(member: MemberId): { calls: number; bytes: number } {
    const meter = { calls: 0, bytes: 0 };
    this.sim.network.onChunk = (from, to, chunk) => {
      if (to === member) meter.bytes += chunk.length;
      if (from === member)
        meter.calls += linesOf(chunk).filter((line) => /FetchAcceptors purpose/.test(line)).length;
    };
    return meter;
  }
}

/**
 * Every way in which a member gets 1,200 keys, whose rows fill three pages until they are trimmed, and two
 * afterwards.
 */
function costs(policy: SimConfig["policy"]): (code: CoreCode) => Problems {
  const keys = 1_200;
  return (code) => {
    const c = new Copies(code, { policy, members: 5, spares: 2 }).fill(keys);
    const replace = (member: MemberId, by: MemberId, state: "leaving" | "lost"): void => {
      c.change({ kind: "pause", isPaused: true });
      addMember(c.script, by);
      if (state === "lost") c.sim.member(member).loseDisk();
      c.sim.pass(100);
      c.change({ kind: "remove", member, state });
      c.change({ kind: "pause", isPaused: false });
      c.awaitRemoval(member);
    };
    const trim = (): void => {
      for (const member of c.sim.members) trimNow(member);
      c.sim.pass(3_000);
    };
    const steps: readonly [name: string, receiver: MemberId, step: () => void][] = [
      ["in a recovery", 3, () => c.recover(3)],
      ["in a move", 4, () => replace(3, 4, "leaving")],
      ["in a recovery of trimmed rows", 4, () => [trim(), c.recover(4)]],
      ["in the replacement of a lost member", 5, () => replace(4, 5, "lost")],
    ];
    return steps.flatMap(([name, receiver, step]) => {
      const meter = c.meter(receiver);
      step();
      const rows = [...c.rowsOf(receiver).keys()].filter((key) => key.includes("key-")).length;
      const copies = meter.bytes / keys / VALUE_BYTES;
      return [
        ...(rows === keys ? [] : [`${name}, ${rows} rows arrive`]),
        ...(meter.calls <= CALLS_MAX ? [] : [`${name}, the rows take ${meter.calls} calls`]),
        ...(copies < 2 ? [] : [`${name}, each value is received ${copies.toFixed(1)} times`]),
      ];
    });
  };
}

/** The exchange that should bring the records times out, while the links stay up. */
function failedExchange(code: CoreCode): Problems {
  const c = new Copies(code, ROW_BY_ROW).fill(20);
  const digests = c.hold(3, [1, 2], /PartitionDigests/);
  c.wipe(3);
  c.until("the exchange", () => digests.isHeld);
  // The first exchange begins before the fence, and copies no rows. The second one has to time out too.
  c.sim.pass(65_000);
  digests.release();
  c.until("the first row", () => c.rowsOf(3).size > 0);
  const areFirst = [...c.rowsOf(3).values()].some(({ hasRecord }) => !hasRecord);
  c.awaitRecovery(3);
  return areFirst ? ["values arrive in their rows"] : [];
}

/**
 * An increment is chosen, and only acceptor rows have it. Two of the three acceptors then copy their rows in
 * turn.
 */
function uncommittedValue(code: CoreCode): Problems {
  const c = new Copies(code, ROW_BY_ROW).withCounter();
  c.choose(INCREMENT);
  c.loseCommit();
  // After a restart, the records are no longer cached.
  for (const member of [1, 3]) {
    c.sim.member(member).kill();
    c.sim.member(member).bootEvenIfWiped();
    c.awaitAll();
  }
  c.recover(2);
  return c.checkCounter([1, 2]);
}

/**
 * Members 1 and 3 accept an increment that nobody commits. Member 3 loses its disk, and copies the older row
 * of member 2 first.
 */
function rowsThatDiffer(code: CoreCode): Problems {
  const c = new Copies(code, ROW_BY_ROW).withCounter();
  c.isolate([1, 3]);
  const answer = c.hold(3, [1], /ACCEPTED OK/);
  c.ended(c.ask(1, { ...INCREMENT, timeoutMs: 50 }));
  if (!answer.isHeld) throw new Error("the increment is not chosen");
  c.isolate([1]);
  answer.release();
  c.connect([1, 2, 3]);
  c.wipe(3);
  c.until("a row", () => c.rowsOf(3).has(c.key));
  const [copied, older] = [3, 2].map((member) => c.rowsOf(member).get(c.key)?.accepted.clock);
  if (copied !== older) throw new Error("the newer row arrives first");
  c.awaitRecovery(3);
  return c.checkCounter([2, 3]);
}

/**
 * Member 4 finds no row of its own, and asks a replica for a page. Before that arrives, member 4 accepts an
 * increment that the replica misses. The increment is on member 4's disk by then, or is still being written.
 */
function voteDuringCopy(isOnDisk: boolean): (code: CoreCode) => Problems {
  return (code) => {
    const c = new Copies(code);
    const { disk } = c.sim.member(4);
    c.change({ kind: "pause", isPaused: true });
    addMember(c.script, 4);
    c.change({ kind: "remove", member: 3, state: "leaving" });
    const isJoint = (): boolean =>
      c.topologyAt(4).preferenceLists.every(({ move }) => move?.stage === "joint");
    const requests = [2, 3].map((id) =>
      c.holdWhen(4, [id], (lines) => /FetchAcceptors/.test(lines) && isJoint()),
    );
    c.change({ kind: "pause", isPaused: false });
    c.until("the joint stage", () => requests.some(({ isHeld }) => isHeld));
    const source = requests[0]?.isHeld === true ? 2 : 3;
    c.hold(4, [1], /FetchAcceptors/);
    disk.holdSyncs(!isOnDisk);
    c.ended(c.ask(1, lockBy("1")));
    c.hold(1, [source], /PREPARE /);
    const increment = c.ask(1, INCREMENT);
    c.sim.pass(20);
    c.sim.network.hold(4, source, null);
    c.sim.pass(20);
    disk.holdSyncs(false);
    if (c.ended(increment).code !== "OK") throw new Error(`the increment ends in ${increment.code}`);
    c.sim.pass(20);
    const [proposed, accepted] = [1, 4].map((id) => c.rowsOf(id).get(c.key)?.accepted.clock);
    return accepted === proposed ? [] : ["member 4 forgets a value that it has accepted"];
  };
}

/** Events in the middle of member 3's recovery. Each returns when it has happened. */
const DISTURBANCES: Readonly<Record<string, (c: Copies) => void>> = {
  "writes that member 3 misses": (c) => {
    const writes = c.hold(1, [3], /REPLICATE /);
    c.fill(20);
    c.until("the end of the copy", () => c.rowsOf(3).size >= c.rowsOf(1).size);
    writes.release();
  },
  "trimming at the sources": (c) => [1, 2].forEach((id) => trimNow(c.sim.member(id))),
  "a power failure of both sources": (c) => {
    for (const id of [1, 2]) c.sim.member(id).powerCut();
    for (const id of [1, 2]) c.sim.member(id).boot();
  },
  "a power failure of member 3": (c) => {
    c.sim.member(3).powerCut();
    c.sim.member(3).boot();
  },
  "the loss of a source's disk": (c) => c.wipe(2),
  "a shortage of disk space": (c) => {
    const third = c.sim.member(3);
    const { capacityBytes } = third;
    third.capacityBytes = third.usedBytes;
    c.sim.pass(5_000);
    third.capacityBytes = capacityBytes;
  },
};

/**
 * Whatever happens during a copy, all ballots arrive, and no row is stored without its value or its record.
 */
function disturbedCopies(code: CoreCode): Problems {
  const c = new Copies(code, { ...SMALL_PAGES, policy: "merge" });
  return Object.entries(DISTURBANCES).flatMap(([name, disturb]) => {
    const before = c.fill(40).rowsOf(1);
    c.wipe(3);
    c.until("the first rows", () => c.rowsOf(3).size > 0);
    if (c.rowsOf(3).size >= before.size) throw new Error(`the copy has ended before ${name}`);
    disturb(c);
    c.awaitAll();
    const after = c.rowsOf(3);
    return [...before].flatMap(([key, { accepted }]) => {
      const row = after.get(key);
      if (row === undefined || row.accepted.clock < accepted.clock)
        return [`after ${name}, ${key} lacks a ballot`];
      return row.record.length > 0 || row.hasRecord ? [] : [`after ${name}, ${key} lacks its value`];
    });
  });
}

const siblings = costs("siblings");

test("a chosen value that only acceptor rows hold survives their copies", () => {
  expect(uncommittedValue(core)).toEqual([]);
});

testPlanted([
  {
    bug: "a row is left out because the receiver has an older one",
    problem: /the chosen increment of 1 gives 1/,
    patches: [patch(FETCH, "writeBallot(new ByteWriter(ballot), state.accepted);", "")],
    run: rowsThatDiffer,
  },
  {
    bug: "a copied row replaces a vote that was stored since the receiver read its rows",
    problem: /member 4 forgets a value/,
    patches: [patch(STORE, "!watch.isUnchanged(key)", "false")],
    run: voteDuringCopy(true),
  },
  {
    bug: "a copied row replaces a vote that is being stored",
    problem: /member 4 forgets a value/,
    patches: [patch(STORE, "isInUse ||", "")],
    run: voteDuringCopy(false),
  },
  {
    bug: "a copy succeeds although one of its ranges has failed",
    problem: /lacks a ballot/,
    patches: [patch(FETCH, "this.#failure ??= outcome;", "")],
    run: disturbedCopies,
  },
  {
    bug: "the rows are copied although the exchange for their records has failed",
    problem: /values arrive in their rows/,
    patches: [patch("repair/antientropy/sync-scheduler.ts", "OF_ONE_RECORD.has(code)", "true")],
    run: failedExchange,
  },
  {
    bug: "a recovery copies all rows before any record",
    problem: /each value is received/,
    patches: [patch(FETCH, "copyRecords === null", "true")],
    run: siblings,
  },
  {
    bug: "each page has one row",
    problem: /the rows take \d+ calls/,
    patches: [patch(FETCH, "withValues ? ROWS_MAX : PAGE_ROWS_MAX", "1")],
    isNightly: true,
    run: costs("merge"),
  },
]);
