import { expect, test } from "vitest";
import { ByteReader } from "../base/byte-reader.ts";
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import { Prng } from "../base/prng.ts";
import { SlotTable } from "../base/slot-table.ts";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import { DEFAULT_LIMITS } from "../config/limits.ts";
import { Budget } from "../control/budget.ts";
import { Timers } from "../control/timers.ts";
import type { AnyOperation } from "../replica/operation.ts";
import type { Peers } from "../replica/peers.ts";
import { HeldStorage } from "../storage/held-storage.fixture.ts";
import { hintKey, keyOfRecordKey, recordKey } from "../storage/keyspace.ts";
import { RecordStore } from "../storage/records/record-store.ts";
import { contextWith } from "../version/causal-context.ts";
import { HybridClock } from "../version/hlc.ts";
import { ManualClock } from "../version/manual-clock.fixture.ts";
import { contextOf, encodeSingle } from "../version/record.ts";
import { TestWriter } from "../wire/wire.fixture.ts";
import { HintIndex } from "./hint-index.ts";
import { HintSender } from "./hint-sender.ts";

const TARGET = 2;

class Bench {
  readonly index = new HintIndex();
  readonly hints = this.index.targetOf(TARGET);
  readonly refused: number[] = [];
  readonly #operations = new SlotTable<AnyOperation>();
  readonly sender: HintSender;
  readonly #writer = new TestWriter();
  isLinked = true;
  readonly #storage = new HeldStorage();
  readonly #timers: Timers;
  #nowMs = 0;

  constructor() {
    const timers = new Timers({ monoMs: () => this.#nowMs, wallMs: () => 0 }, { wakeAt: () => undefined });
    this.#timers = timers;
    const records = {
      store: new RecordStore(this.#storage, DEFAULT_LIMITS),
      repairer: { repair: () => undefined },
    };
    const peers: Peers = {
      reachable: () => true,
      linked: () => true,
      writer: () => (this.isLinked ? this.#writer : null),
      roundTripMs: () => 0,
      session: () => 1,
      frameEpoch: 1,
    };
    const limits = DEFAULT_LIMITS;
    const parts = {
      limits,
      timers,
      peers,
      clock: new HybridClock(new ManualClock(Date.UTC(2026, 0, 1)), 1_000, 0),
      operations: this.#operations,
      random: new Prng(1),
      budget: new Budget({ timers, limits, lateMs: () => 0, isRecovering: () => false }),
      sources: { record: records, reference: records, region: records },
    };
    const route = {
      backlogClass: "hints" as const,
      inFlightMax: 8,
      pauseMs: 1,
      isOpen: () => true,
      isNeeded: () => true,
      receiversOf: () => [TARGET],
      onArrived: () => undefined,
      onRefused: (receiver: number) => this.refused.push(receiver),
    };
    this.sender = new HintSender(parts, this.hints, route, (hint) => this.index.forget(hint.key));
  }

  /** Stores a record called `name` and a hint for it. Returns the hint's key. */
  write(name: string): Bytes {
    const storageKey = recordKey(7, 1, latin1Encode(name));
    const record = encodeSingle(
      contextWith(contextOf(null), 1, 1, 10),
      1,
      1,
      10,
      false,
      0,
      latin1Encode("v"),
    );
    this.#storage.rows.set(latin1Decode(storageKey), record);
    const key = hintKey("reference", TARGET, storageKey);
    this.index.note(key, 10, 0);
    this.sender.wake(true);
    return key;
  }

  pass(ms: number): void {
    this.#nowMs += ms;
    this.#timers.onAlarm();
  }

  pump(): void {
    this.#storage.pump();
  }

  /**
   * Runs for one second, and returns the names of the keys sent. The target refuses the key `refused` with `code`, and
   * accepts all others.
   */
  deliver(refused: string, code: OutcomeCode): string[] {
    const sent: string[] = [];
    for (let i = 0; i < 100; i++) {
      this.pass(10);
      this.pump();
      const reader = new ByteReader(this.#writer.take());
      while (reader.left > 0) {
        const end = reader.u32() + reader.at;
        reader.u8();
        const id = reader.u32();
        // Skip the deadline, the flags and the target.
        reader.bytes(13);
        const name = latin1Decode(keyOfRecordKey(reader.bytes(reader.u16())));
        reader.bytes(end - reader.at);
        sent.push(name);
        const answer = name === refused ? code : "OK";
        this.#operations.get(id)?.onReplicated(TARGET, answer, true, false, EMPTY_BYTES);
      }
    }
    return sent;
  }
}

test("a hint that was forgotten while it was on its way does not come back", () => {
  const bench = new Bench();
  bench.isLinked = false;
  const key = bench.write("key");
  bench.pass(10);
  // Remove the hint while its record is being read, as when it is moved to another replica.
  bench.index.forget(key);
  bench.pump();
  expect([bench.refused, bench.hints.queue.oldest]).toEqual([[TARGET], null]);
});

test.each(["CLOCK", "INVALID"] as const)("a record that is refused with %s holds up no others", (code) => {
  const bench = new Bench();
  bench.write("bad");
  for (let i = 0; i < 50; i++) {
    bench.write(`good ${i}`);
    expect(bench.deliver("bad", code)).toEqual(i === 0 ? ["bad", "good 0"] : [`good ${i}`]);
  }
  expect([bench.hints.size, bench.refused]).toEqual([1, []]);
  // The refused hint is retried after a minute, and again on the next write of its key.
  bench.pass(60_000);
  bench.sender.look();
  expect(bench.deliver("bad", code)).toEqual(["bad"]);
  bench.write("bad");
  expect(bench.deliver("", code)).toEqual(["bad"]);
  expect(bench.hints.size).toBe(0);
});

test("a target that cannot take anything is left alone for longer and longer", () => {
  const bench = new Bench();
  bench.write("bad");
  const sent = Array.from({ length: 60 }, () => bench.deliver("bad", "DISKFULL").length);
  expect(sent.reduce((a, b) => a + b)).toBeLessThan(12);
  expect(bench.refused.length).toBeGreaterThan(4);
});
