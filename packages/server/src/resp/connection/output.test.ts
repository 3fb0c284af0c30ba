import { expect, test, vi } from "vitest";
import { BLOCK_BYTES, BlockPool } from "../../admission/block-pool.ts";
import { WRITE_BATCH_BYTES, Output } from "./output.ts";

/** A fake socket that records its writes, and completes them only when the test says so. */
class SlowSink {
  readonly written: Uint8Array[] = [];
  readonly calls: string[] = [];
  readonly #taken: (() => void)[] = [];

  cork(): void {
    this.calls.push("cork");
  }

  uncork(): void {
    this.calls.push("uncork");
  }

  write(bytes: Uint8Array, taken: () => void): boolean {
    this.calls.push("write");
    this.written.push(bytes);
    this.#taken.push(taken);
    return false;
  }

  take(): void {
    this.#taken.shift()?.();
  }

  get text(): string {
    return Buffer.concat(this.written).toString("latin1");
  }
}

/** `direct` bypasses the sink, as a direct write to the socket's descriptor does. */
function setUp(direct?: { write: () => number }) {
  const [sink, pool, clock] = [new SlowSink(), new BlockPool(), { nowMs: 0 }];
  const onTaken = vi.fn<() => void>();
  const output = new Output(pool, sink, () => clock.nowMs, onTaken, direct);
  return { sink, pool, clock, output, drained: () => onTaken.mock.calls.length };
}

test("output appended during one iteration is sent in one write", () => {
  const { sink, output, drained } = setUp();
  for (const word of ["+OK\r\n", ":1\r\n", "x".repeat(100)])
    output.append(Buffer.from(`..${word}`), 2, word.length + 2);
  output.flush();
  expect(sink.calls).toEqual(["write"]);
  expect(sink.text).toBe(`+OK\r\n:1\r\n${"x".repeat(100)}`);
  expect(output.unsent).toBe(109);
  sink.take();
  expect([output.unsent, drained()]).toEqual([0, 1]);
});

test("an empty buffer causes no write", () => {
  const { sink, output } = setUp();
  output.flush();
  expect(sink.calls).toEqual([]);
});

test("output that spans blocks and zero-copy output are sent together, in order", () => {
  const { sink, output, drained } = setUp();
  const long = "y".repeat(2 * BLOCK_BYTES + 10);
  const own = Buffer.from("z".repeat(1000));
  output.append(Buffer.from("head"), 0, 4);
  output.append(Buffer.from(long), 0, long.length);
  output.adopt(own);
  output.append(Buffer.from("tail"), 0, 4);
  output.flush();
  expect(sink.text).toBe(`head${long}${own.toString()}tail`);
  expect(sink.calls).toEqual(["cork", "write", "write", "write", "write", "write", "uncork"]);
  expect(sink.written[3]?.buffer).toBe(own.buffer);
  for (let i = 0; i < 4; i++) sink.take();
  expect(drained()).toBe(0);
  sink.take();
  expect([output.unsent, drained()]).toEqual([0, 1]);
});

test("a block is reused only after its write has completed", () => {
  const { sink, output } = setUp();
  const say = (text: string): void => {
    output.append(Buffer.from(text), 0, text.length);
    output.flush();
  };
  say("one");
  const first = sink.written[0]?.buffer;
  say("two");
  expect(sink.text).toBe("one");
  sink.take();
  const second = sink.written[1]?.buffer;
  expect(second === first).toBe(false);
  sink.take();
  say("three");
  expect(sink.written[2]?.buffer === second).toBe(true);
});

test("small replies to a client that does not read share blocks", () => {
  const { sink, output } = setUp();
  for (let iteration = 0; iteration < 1000; iteration++) {
    output.append(Buffer.from("+PONG\r\n"), 0, 7);
    output.flush();
  }
  expect([sink.calls.length, output.unsent]).toEqual([1, 7000]);
  sink.take();
  expect(sink.text).toBe("+PONG\r\n".repeat(1000));
  expect(sink.written).toHaveLength(2);
});

test("output is written in bounded batches, and each batch counts as progress", () => {
  const { sink, output, clock, drained } = setUp();
  clock.nowMs = 5;
  output.adopt(Buffer.alloc(2 * WRITE_BATCH_BYTES + 1));
  output.flush();
  expect([sink.written.length, output.takenMs, output.isHandedOver]).toEqual([1, 5, false]);
  clock.nowMs = 10;
  sink.take();
  expect([sink.written.length, output.takenMs, drained()]).toEqual([2, 10, 1]);
  sink.take();
  expect([sink.written.length, output.isHandedOver]).toEqual([3, true]);
  sink.take();
  expect([output.unsent, drained()]).toEqual([0, 3]);
});

test("a partly sent reply counts in full, because its whole buffer stays in memory", () => {
  const { sink, output } = setUp();
  output.adopt(Buffer.alloc(WRITE_BATCH_BYTES + 1));
  output.flush();
  sink.take();
  expect(output.unsent).toBe(WRITE_BATCH_BYTES + 1);
  sink.take();
  expect(output.unsent).toBe(0);
});

test("a closed connection returns its blocks to the pool", () => {
  const { sink, output, pool } = setUp();
  output.append(Buffer.from("never sent"), 0, 10);
  output.discard();
  output.flush();
  expect(sink.calls).toEqual([]);
  const block = pool.take();
  expect(block.subarray(0, 10).toString()).toBe("never sent");
});

test.each([0, 3, 5])("the socket stream receives the remainder after a direct write of %d bytes", (taken) => {
  const { sink, output } = setUp({ write: () => taken });
  output.append(Buffer.from("+OK\r\n"), 0, 5);
  output.flush();
  expect([sink.text, output.unsent]).toEqual(["+OK\r\n".slice(taken), 5 - taken]);
});
