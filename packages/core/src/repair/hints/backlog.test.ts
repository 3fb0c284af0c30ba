import { describe, expect, test, vi } from "vitest";
import { unreachable } from "../../base/assert.ts";
import { ByteReader } from "../../base/byte-reader.ts";
import { EMPTY_BYTES, bytesEqual } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { latin1Decode, latin1Encode } from "../../base/utf8.ts";
import type { BudgetWaiter } from "../../control/budget.ts";
import { OneReplica, RECORD } from "../tombstone-gc/one-replica.fixture.ts";
import { PAGE_BYTES_MAX } from "../pages/record-page.ts";
import { keyText } from "../../scenarios/message-text.fixture.ts";
import { bucketStart, hintKey } from "../../storage/keyspace.ts";
import { Caller, over } from "../../storage/records/record-store.fixture.ts";
import { Backlog } from "./backlog.ts";
import type { Delivered, HintPage } from "./hint-delivery.ts";
import { HintIndex } from "./hint-index.ts";
import { referenceRow } from "./hint-row.ts";
import { findTargets } from "./spilled-references.ts";

const LARGE = over(null, "v".repeat(PAGE_BYTES_MAX));
/** All keys share a bucket, so that they are read back in alphabetical order. */
const keyOf = (name: string) => Uint8Array.of(...bucketStart(7, 0, 1), ...latin1Encode(name));
const referenceOf = (name: string, target = 2) => hintKey("region", target, keyOf(name));
const names = (count: number) => Array.from({ length: count }, (_, i) => String(i));

/**
 * A backlog without jitter, whose old pages have two rows. Some keys are special: the record of `L` fills a page, a client waits
 * for `w`, and the target no longer needs `x` and `y`.
 */
class Harness extends OneReplica {
  readonly index = new HintIndex();
  readonly backlog: Backlog;
  /** The pages that have no answer yet. */
  readonly pages: (HintPage & { readonly ended: (delivered: Delivered) => void })[] = [];
  readonly arrivals: string[] = [];
  readonly event = vi.fn<() => void>();
  readonly charge = vi.fn<() => void>();
  readonly #sent: string[] = [];
  readonly #waiters: BudgetWaiter[] = [];
  #isOpen = true;
  #hasBudget = true;

  constructor({ windowMax = 4_096, sendsFresh = false }) {
    super(null);
    const { index, event, charge, store } = this;
    const request = (_: string, waiter: BudgetWaiter) => this.#waiters.push(waiter);
    const budget = { request, charge, operationsOfPage: () => 1 / 4 };
    const sources = { region: { store, repairer: { repair: () => undefined } } };
    const stubs = { index, budget, sources, events: { event }, random: { u32: () => 2 ** 31 } };
    this.backlog = new Backlog(this.depsWith(stubs), {
      kind: "region",
      target: 2,
      workClass: "regions",
      windowMax,
      sendsFresh,
      isOpen: () => this.#isOpen,
      isNeeded: ({ storageKey }) => !"xy".includes(keyText(storageKey)),
      isAwaited: ({ storageKey }) => keyText(storageKey) === "w",
      receiversOf: ({ storageKey }) => (keyText(storageKey) === "w" ? [4, 5] : [4]),
      send: (_receiver, page, ended) => {
        this.pages.push({ ...page, ended });
        this.#sent.push(page.rows.map(({ key }) => keyText(key)).join(""));
      },
      onArrived: (_hint, _revision, atMajority) => this.arrivals.push(atMajority ? "majority" : "alone"),
      onDelivered: (hint) => this.backlog.drop(hint),
      onLoaded: () => undefined,
    });
  }

  /** Returns for each key whether its reference is in the window. */
  write(keys: Iterable<string>): boolean[] {
    return [...keys].map((name) => {
      this.storage.rows.set(latin1Decode(keyOf(name)), name === "L" ? LARGE : RECORD);
      this.store.withEntry(keyOf(name), true, new Caller(), 0);
      return this.backlog.refer(keyOf(name)) !== null;
    });
  }

  /** Starts with references on disk. */
  restore(keys: Iterable<string>): void {
    for (const name of keys) this.storage.rows.set(latin1Decode(referenceOf(name)), referenceRow(0));
    this.backlog.restore(null);
  }

  /** Runs steps such as `write ab`, in which each letter is a key. `sent ab after 100` expects the next page in 100 ms. */
  play(script: string): void {
    for (const step of script.split(", ")) {
      const [verb = "", word = "", more] = step.split(" ");
      const hints = this.index.all.filter(({ storageKey }) => keyText(storageKey) === word);
      const steps: Record<string, () => unknown> = {
        write: () => this.write(word),
        expedite: () => this.backlog.deliverNow(hints),
        drop: () => hints.map((hint) => this.backlog.drop(hint)),
        answer: () => this.#answer(word as OutcomeCode, more === "majority"),
        wait: () => {
          this.wall.pass(Number(word));
          this.#work();
        },
        check: () => this.backlog.check(),
        hurry: () => this.backlog.expedite(),
        target: () => (this.#isOpen = word === "on"),
        budget: () => (this.#hasBudget = word === "on"),
        disk: () => (this.storage.silent = word === "off"),
        sent: () => expect(this.#nextPage()).toBe(step),
        arrived: () => expect(this.arrivals).toEqual([word]),
        owed: () =>
          expect([this.backlog.backlogSize.keys, this.backlog.isEmpty]).toEqual([+word, word === "0"]),
      };
      (steps[verb] ?? unreachable(step))();
    }
  }

  #answer(code: OutcomeCode, atMajority: boolean): void {
    const { rows, ended } = this.pages.shift() ?? unreachable("no page is in flight");
    ended({ codes: rows.map(() => code), atMajority: rows.map(() => atMajority) });
  }

  #nextPage(): string {
    for (let ms = 0; ms < 500; ms++, this.wall.pass(1)) {
      this.#work();
      if (this.#sent.length > 0) return `sent ${this.#sent.shift()} after ${ms}`;
    }
    return "sent nothing";
  }

  #work(): void {
    while (this.storage.pump());
    this.timers.onAlarm();
    if (!this.#hasBudget || this.#waiters.length === 0) return;
    this.#waiters.shift()?.onGranted("regions");
    this.#work();
  }
}

const TWO_IN_FLIGHT = "write abcdefgh, sent ab after 100, answer OK, sent cd after 0, sent ef after 0";
const retryOf = (keys: string) =>
  `write ${keys}, sent ${keys} after 100, answer CLOCK, wait 10000, check, sent nothing, ` +
  `wait 50000, check, sent ${keys} after 100`;

const OLD = {
  "an answer allows one more page in flight, even if it refuses the records":
    "write abcdefgh, sent ab after 100, sent nothing, answer CLOCK, sent cd after 0, sent ef after 0, sent nothing",
  "a failure halves the pages in flight": `${TWO_IN_FLIGHT}, answer TIMEOUT, sent nothing`,
  "a success does not cut a backoff short": `${TWO_IN_FLIGHT}, answer TIMEOUT, answer OK, sent gh after 100`,
  "a grant does not cut a backoff short": `${TWO_IN_FLIGHT}, budget off, answer OK, sent nothing, answer TIMEOUT, budget on, sent gh after 100`,
  "the budget is asked for one page at a time":
    "budget off, write a, sent nothing, write bc, sent nothing, budget on, sent ab after 0, sent nothing",
  "an idle sender begins with the shortest delay":
    "hurry, sent nothing, write a, owed 1, sent a after 100, answer OK, owed 0, write b, sent b after 100",
  "a page with nothing to send is followed by a backoff": "write xya, sent a after 300",
  "a record that does not fit waits for the next page":
    "write La, sent L after 100, sent nothing, answer OK, sent a after 0",
  "a record that does not fit is not sent if its hint was dropped in the meantime":
    "disk off, write La, wait 100, drop a, disk on, sent L after 0, answer OK, sent nothing",
  "a record that does not fit is not sent twice if it became urgent in the meantime":
    "disk off, write La, wait 100, expedite a, disk on, sent L after 0, sent a after 0, answer OK, sent nothing",
};
const FRESH = {
  "a key that is written in flight is sent again after the answer":
    "write a, sent a after 4, write a, sent nothing, answer OK, sent a after 4, write a, answer CLOCK, sent a after 100",
  "a failed hint backs off, and delays no new write":
    "write a, sent a after 4, answer TIMEOUT, write b, sent b after 4, sent a after 96",
  "a dropped hint is not retried": "write a, sent a after 4, drop a, answer TIMEOUT, sent nothing",
  "a rejected hint cannot be expedited": "write a, sent a after 4, answer CLOCK, expedite a, sent nothing",
  "no hint is expedited while the target is unavailable": "target off, write a, expedite a, sent nothing",
  "a write that reaches a majority twice is reported once":
    "write w, expedite w, wait 0, answer OK majority, answer OK majority, arrived majority",
  "a majority of former replicas does not count":
    "write w, expedite w, wait 0, answer EPOCH majority, answer OK, arrived alone",
  "a lone copy suffices if no client waits": "write a, sent a after 4, expedite a, answer OK, owed 0",
};
const SPILLED = {
  "a refused hint is retried after a minute": `wait 50000, check, ${retryOf("a")}`,
  "refused hints that went back to disk are retried after a minute": retryOf("ab"),
  "one refused hint stays in the window": "write a, sent a after 100, answer CLOCK, write a, owed 1",
  "a row that is in the window already does not count as read back":
    "target off, write abcdefgh, drop b, drop c, drop d, wait 0, owed 5",
  "a reference that is spilled behind the read position gets another pass":
    "target off, write bcdefgh, drop b, drop c, drop d, wait 0, write xya, drop x, drop y, target on, " +
    "sent ef after 100, answer OK, sent gh after 100, answer OK, sent a after 100",
};

describe.each([
  ["old hints", {}, OLD],
  ["fresh hints", { sendsFresh: true }, FRESH],
  ["a window of four", { windowMax: 4 }, SPILLED],
])("%s", (_, route, scripts) => {
  test.each<[string, string]>(Object.entries(scripts))("%s", (_title, script) => {
    expect.hasAssertions();
    new Harness(route).play(script);
  });
});

test("up to 32 fresh pages may be in flight, not counting urgent pages, and they bypass the budget", () => {
  const harness = new Harness({ sendsFresh: true });
  harness.write("a");
  const delivered = harness.index.all;
  harness.play("expedite a, sent a after 0, answer OK");
  harness.backlog.deliverNow(delivered);
  for (let i = 0; i < 40; i++) harness.play(`write ${String.fromCharCode(128 + i)}, wait 4`);
  expect([harness.pages.length, harness.charge.mock.calls]).toEqual([32, []]);
});

test("fresh writes share a page even right after a burst, and the rejection of a single row is reported", () => {
  const harness = new Harness({ sendsFresh: true });
  harness.write(names(1_025));
  harness.play("wait 4, wait 3, write a, wait 3, write b, wait 1");
  expect(harness.pages.map(({ rows }) => rows.length)).toEqual([1_024, 1, 2]);
  harness.pages[2]?.ended({ codes: ["CLOCK", "OK"], atMajority: [] });
  expect(harness.backlog.lastCode).toBe("CLOCK");
});

test.each([
  ["wait 0", true],
  ["answer OK, wait 0", true],
  ["target off", false],
  ["answer TIMEOUT, wait 999, answer TIMEOUT, wait 999, answer TIMEOUT, wait 999, answer TIMEOUT", false],
])("after %s, a large backlog reports catching up: %s; fresh pages never report it", (script, expected) => {
  const harness = new Harness({ windowMax: 4, sendsFresh: true });
  harness.write(names(600));
  harness.play("wait 4");
  expect(harness.pages).toMatchObject([{ isCatchingUp: false }]);
  harness.play(script);
  expect(harness.backlog.isCatchingUp).toBe(expected);
});

test("the summary is stored at the first spill, before a pass and every 1,024 changes, and is deleted at the end", () => {
  const harness = new Harness({ windowMax: 2 });
  const { calls } = vi.spyOn(harness.storage, "append").mock;
  expect(harness.write("abcad")).toEqual([true, true, false, true, false]);
  harness.play("wait 100, answer OK, owed 2, wait 0, drop c, wait 0, drop d, hurry, wait 0");
  expect([harness.storage.rangesRead, harness.event.mock.calls]).toEqual([2, []]);
  harness.write(names(1_024));
  const summaries = calls.filter(([key]) => bytesEqual(key, hintKey("region", 2, EMPTY_BYTES)));
  expect(summaries.map(([, row]) => row && new ByteReader(row).u64())).toEqual([3, 2, null, 3, 1_024]);
});

test.each([
  [0, 1_100],
  [8_800, 1_024],
])("with %i references for other targets, %i are read back", (others, expected) => {
  const harness = new Harness({ windowMax: 2_200 });
  for (const name of names(others)) harness.index.note(referenceOf(name, 3), 1, 0);
  harness.restore(names(1_100));
  harness.play("wait 0");
  expect([harness.backlog.hints.size, harness.write("a")]).toEqual([expected, [others === 0]]);
});

test("references without a summary are found, and their age is unknown until they are read", () => {
  const [harness, onTarget] = [new Harness({}), vi.fn<() => void>()];
  harness.restore("a");
  findTargets(harness.storage, "region", onTarget, () => undefined);
  harness.run(0);
  expect([onTarget.mock.calls, harness.backlog.backlogSize.sinceMs]).toEqual([[[2, null]], Infinity]);
});

test("a reference that was read back during its deletion is stored again by a write, and keeps its age", () => {
  const harness = new Harness({});
  harness.restore("a");
  harness.play("wait 0");
  harness.storage.rows.clear();
  harness.play("write a, wait 0");
  expect(harness.rowOf(referenceOf("a"))).toEqual(referenceRow(0));
});

test("a read in flight does not bring back references that were cleared", () => {
  const harness = new Harness({});
  harness.restore("a");
  harness.play("disk off, wait 0");
  harness.backlog.clear();
  harness.play("disk on, wait 0");
  expect(harness.backlog.isEmpty).toBe(true);
});
