import { expect, test } from "vitest";
import { assert } from "../base/assert.ts";
import { latin1Decode } from "../base/utf8.ts";
import { Harness, REQUEST } from "../fixtures/changes/journal-server.fixture.ts";
import { START_MS, callerWith } from "../fixtures/repair/one-replica.fixture.ts";
import { SLOTS } from "../algorithms/ring/slot.ts";
import { bucketStart, isWithin } from "../storage/keyspace.ts";
import { FIRST_POSITION, type JournalCursor, type JournalRequest, readChanges } from "./journal-call.ts";
import { PAGE_BYTES } from "./shared-pages.ts";

/** Workers that follow the journal of a `Harness`, each with an equal part of the slots. */
class Workers extends Harness {
  readonly count: number;
  readonly positions = new Map<number, JournalCursor>();
  /** The size of all entries that the member has parsed, and of those that it has sent. */
  parsedBytes = 0;
  sentBytes = 0;
  reads = 0;
  #writes = 0;

  constructor(count: number) {
    super();
    this.count = count;
    const { tail } = this.storage;
    const read = tail.read.bind(tail);
    tail.read = (from, bytesMax, visitor, ended) => {
      const onEntry = (key: Uint8Array, value: Uint8Array | null): void => {
        this.parsedBytes += key.length + (value?.length ?? 0);
        visitor.onEntry(key, value);
      };
      this.reads++;
      read(from, bytesMax, { ...visitor, onEntry }, ended);
    };
    for (let number = 1; number <= count; number++) this.positions.set(number, { ...tail.end, directory: 7 });
  }

  /** Writes records to slots all over the ring, and returns their total size. */
  write(count: number, record = new Uint8Array(1_000)): number {
    const before = this.storage.tail.end.offset;
    for (let at = 0; at < count; at++)
      this.storage.tail.add(latin1Decode(bucketStart((this.#writes++ * 4_099) % SLOTS, 1, 1)), record);
    return this.storage.tail.end.offset - before;
  }

  requestOf(number: number): Pick<JournalRequest, "worker" | "from" | "slots"> {
    const { count } = this;
    const own = { first: ((number - 1) * SLOTS) / count, last: (number * SLOTS) / count - 1 };
    return { worker: { number, count }, slots: own, from: this.positions.get(number) ?? null };
  }

  ask(number: number): ReturnType<Harness["read"]> {
    const request = this.requestOf(number);
    const page = this.read(request);
    for (const { storageKey, record } of readChanges(page.changes ?? new Uint8Array(0))) {
      assert(isWithin(storageKey, request.slots), "a worker gets only its own slots");
      this.sentBytes += storageKey.length + record.length;
    }
    if (page.next !== undefined) this.positions.set(number, page.next);
    return page;
  }

  catchUp(...numbers: readonly number[]): void {
    for (const number of numbers) while (this.ask(number).isMore === true);
  }

  /** The bytes that the member parses for a worker that returns to `position`. */
  costOfReturn(number: number, position: JournalCursor | undefined): number {
    const before = this.parsedBytes;
    this.positions.set(number, position ?? FIRST_POSITION);
    this.catchUp(number);
    return this.parsedBytes - before;
  }
}

test.each([1, 32, 256])(
  "each write is parsed once and sent once, if the number of workers is %i",
  (count) => {
    const workers = new Workers(count);
    const numbers = [...workers.positions.keys()];
    let written = 0;
    for (const writes of [2_000, 0, 1, 300]) {
      written += workers.write(writes);
      for (const number of numbers) {
        written += workers.write(1);
        workers.wall.pass(400 / count);
        workers.catchUp(number);
      }
      workers.pass(1);
    }
    workers.catchUp(...numbers);
    expect([workers.parsedBytes, workers.sentBytes]).toEqual([written, written]);
  },
);

test("a recent last page saves a read, and is complete only up to the time at which it was read", () => {
  const workers = new Workers(4);
  workers.write(4);
  workers.ask(1);
  workers.write(4);
  workers.wall.pass(200);
  const [now, end] = [{ ms: START_MS + 200 }, workers.storage.tail.end];
  expect(workers.ask(2)).toMatchObject({
    isMore: false,
    next: { commit: end.commit - 4 },
    through: { ms: START_MS },
    now,
  });
  workers.wall.pass(1);
  expect(workers.ask(3)).toMatchObject({ isMore: false, next: end, through: { ms: START_MS + 201 } });
  expect(workers.reads).toBe(2);
});

test("workers that wait for the same page share one read", () => {
  const workers = new Workers(32);
  const { tail } = workers.storage;
  const [read, held, codes] = [tail.read.bind(tail), new Array<() => void>(), new Array<string>()];
  tail.read = (...words) => void held.push(() => read(...words));
  workers.write(32);
  for (const number of workers.positions.keys())
    workers.journal.serve({ ...REQUEST, ...workers.requestOf(number) }, callerWith(codes));
  expect([held.length, codes]).toEqual([1, []]);
  held[0]?.();
  expect(codes).toEqual(new Array(32).fill("OK"));
});

test("a worker inside a cached page parses only the rest of that page", () => {
  const workers = new Workers(2);
  workers.write(100);
  const inside = { ...workers.storage.tail.end, directory: 7 };
  workers.write(2_000);
  workers.catchUp(1);
  expect(workers.costOfReturn(2, inside)).toBeLessThan(PAGE_BYTES - 100_000);
});

test("one request reads at most eight pages", () => {
  const workers = new Workers(32);
  workers.write(9, new Uint8Array(PAGE_BYTES));
  expect([workers.ask(32).isMore, workers.reads]).toEqual([true, 8]);
});

test.each([
  ["lost", { code: "OK", isHole: true, changes: new Uint8Array(0) }],
  ["busy", { code: "OVERLOADED" }],
] as const)("a worker gets the cached pages before it learns that the journal is %s", (outcome, answer) => {
  const workers = new Workers(2);
  workers.mark("leaving", 1);
  workers.place({ replicas: [2, 3] });
  const written = workers.write(10);
  expect(workers.ask(1).isRetired).toBe(true);
  workers.wall.pass(300);
  workers.endReadsWith(outcome);
  expect(workers.ask(2)).toMatchObject({ isHole: false, isMore: true, isRetired: false });
  expect([workers.sentBytes, workers.ask(2)]).toMatchObject([written, answer]);
});

test("a worker that asks for the keys of one namespace gets no records from the cache", () => {
  const workers = new Workers(2);
  workers.write(10);
  workers.ask(1);
  expect(workers.read({ ...workers.requestOf(2), keysOf: 2 }).changes).toHaveLength(0);
});

test("a cached page is not served for a position in another directory", () => {
  const workers = new Workers(2);
  workers.write(10);
  workers.ask(1);
  workers.positions.set(2, { ...(workers.positions.get(2) ?? FIRST_POSITION), directory: 6 });
  expect(workers.ask(2).isHole).toBe(true);
});

test.each<[string, boolean, number, (workers: Workers) => void]>([
  ["a running worker has yet to read it", true, 2, (workers) => workers.pass(59)],
  ["all workers have passed it", false, 2, (workers) => (workers.catchUp(1, 2, 2), workers.pass(1))],
  [
    "the worker that lacks it has stopped",
    false,
    2,
    (workers) => (workers.pass(60).catchUp(1), workers.pass(2)),
  ],
  [
    "32 MiB have been read since",
    false,
    2,
    (workers) => (workers.write(64, new Uint8Array(PAGE_BYTES)), workers.catchUp(1)),
  ],
  ["there is only one worker", false, 1, () => undefined],
])("if %s, a page is cached: %s", (_, isCached, count, act) => {
  const workers = new Workers(count);
  workers.catchUp(...workers.positions.keys());
  const start = workers.positions.get(1);
  workers.write(10);
  workers.catchUp(1);
  act(workers);
  expect(workers.costOfReturn(1, start) === 0).toBe(isCached);
});
