import { describe, expect, test } from "vitest";
import { SendPattern } from "./send-pattern.ts";

const GET = "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n";

const SURPLUS_MS_MAX = 500;

/** A simulated connection whose requests start at once, and are answered when the test says so. */
class Talk {
  readonly pattern = new SendPattern(SURPLUS_MS_MAX);
  nowMs = 1_000;
  #begun = 0;
  #answered = 0;
  #startedMs: number[] = [];

  /** Sends `count` requests in one chunk. */
  send(count: number, bytes = GET.repeat(count), isDrained = true): void {
    const oldestMs = this.#startedMs[this.#answered] ?? this.nowMs;
    const backlog = { isDrained, begun: this.#begun, answered: this.#answered, oldestMs, isStalled: false };
    this.pattern.onRead(this.nowMs, Buffer.from(bytes), backlog);
    for (let i = 0; i < count; i++) this.#startedMs.push(this.nowMs);
    this.#begun += count;
  }

  answer(count: number): void {
    this.#answered += count;
  }

  get unanswered(): number {
    return this.#begun - this.#answered;
  }
}

/**
 * Simulates two seconds in which, every 10 ms, `sent` requests are sent and `answered` are answered. `first` is the
 * size of an initial burst.
 */
function talk(sent: number, answered: number, first = 0): Talk {
  const one = new Talk();
  if (first > 0) one.send(first);
  for (let i = 0; i < 200; i++) {
    one.nowMs += 10;
    one.answer(Math.min(answered, one.unanswered));
    if (sent > 0) one.send(sent);
  }
  return one;
}

describe("an open loop", () => {
  test.each([
    [2, 1],
    [10, 5],
    [12, 10],
  ])("sends %d requests while %d are answered", (sent, answered) => {
    expect(talk(sent, answered).pattern.isOpenLoop).toBe(true);
  });

  test("is none any more when nothing has been refused for half a second, and one again as soon as it has to wait", () => {
    const { pattern, nowMs } = talk(2, 1);
    const none = { isDrained: true, begun: 0, answered: 0, oldestMs: nowMs, isStalled: false };
    pattern.onRefused(nowMs);
    pattern.onRead(nowMs + 500, Buffer.from(GET), none);
    expect(pattern.isOpenLoop).toBe(true);
    pattern.onRead(nowMs + 501, Buffer.from(GET), none);
    expect(pattern.isOpenLoop).toBe(false);
    pattern.onRead(nowMs + 502, Buffer.from(GET), { ...none, begun: 1 });
    expect(pattern.isOpenLoop).toBe(true);
  });
});

describe("no open loop", () => {
  test("sends more than is answered for a while, and then waits", () => {
    const one = new Talk();
    one.send(1);
    for (const untilMs = one.nowMs + SURPLUS_MS_MAX; one.nowMs < untilMs; one.nowMs += 10) one.send(10);
    expect(one.pattern.isOpenLoop).toBe(false);
  });

  test("sends as much as is answered, however long that takes", () => {
    const { pattern, unanswered } = talk(5, 5, 1_000);
    expect([unanswered, pattern.isOpenLoop]).toEqual([1_000, false]);
  });

  test("sends the next batch when the last one has been answered", () => {
    const one = new Talk();
    for (let size = 1; size < 10_000; size *= 2) {
      one.send(size);
      one.nowMs += 1_000;
      one.answer(size);
    }
    expect(one.pattern.isOpenLoop).toBe(false);
  });

  test("sends one large value after the other", () => {
    const one = new Talk();
    for (let i = 0; i < 100; i++) {
      one.send(1, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1000000\r\n");
      for (let part = 0; part < 16; part++) one.send(0, "x".repeat(60_000), false);
      one.nowMs += 60;
      if (i > 3) one.answer(1);
    }
    expect(one.pattern.isOpenLoop).toBe(false);
  });
});

test("an open loop is found out if its commands wait from one read to the next", () => {
  const one = new Talk();
  one.send(10);
  for (let i = 0; i < 100; i++) {
    one.nowMs += 10;
    one.answer(5);
    one.send(10, GET.repeat(10), false);
  }
  expect(one.pattern.isOpenLoop).toBe(true);
});
