import { expect, test } from "vitest";
import { crc32c } from "../base/crc32c.ts";
import { FRAME_HEADER_BYTES, FRAME_HEADER_CHECKSUMMED, type FrameHeader } from "./frame.ts";
import { FRAME_BYTES_FULL, FrameBuilder } from "./frame-builder.ts";
import { FrameParser, type FrameHandler } from "./frame-parser.ts";
import { TestWriter, frameOf } from "../fixtures/wire/wire.fixture.ts";

const MAX = 1 << 20;

class Frames implements FrameHandler {
  readonly payloads: Uint8Array[] = [];
  readonly seen: { bytes: Uint8Array; from: number; epoch: number; clock: number }[] = [];
  more = true;

  onFrame(bytes: Uint8Array, from: number, to: number, { epoch, clock }: FrameHeader): boolean {
    this.payloads.push(bytes.slice(from, to));
    this.seen.push({ bytes, from, epoch, clock });
    return this.more;
  }
}

/** Recomputes the header checksum of a frame that a test has modified. */
function reseal(frame: Uint8Array): Uint8Array {
  new DataView(frame.buffer).setUint32(FRAME_HEADER_CHECKSUMMED, crc32c(frame, 0, FRAME_HEADER_CHECKSUMMED));
  return frame;
}

function failureOf(frame: Uint8Array, max = MAX): string {
  const frames = new Frames();
  const parser = new FrameParser(frames, max);
  expect(parser.push(frame)).toBe(parser.failure === "");
  return parser.failure;
}

test("a frame within one chunk is delivered without copying", () => {
  const frames = new Frames();
  const chunk = frameOf(new Uint8Array([7, 8, 9]), 3, 2 ** 40 + 1);
  new FrameParser(frames, MAX).push(chunk);
  expect(frames.seen).toEqual([{ bytes: chunk, from: FRAME_HEADER_BYTES, epoch: 3, clock: 2 ** 40 + 1 }]);
  expect(frames.seen[0]?.bytes).toBe(chunk);
});

test("lengths up to the limit are accepted, and the limit can be raised between frames", () => {
  expect(failureOf(frameOf(new Uint8Array(9)), 10)).toBe("");
  expect(failureOf(frameOf(new Uint8Array(10)), 10)).toBe("");
  expect(failureOf(frameOf(new Uint8Array(11)), 10)).toBe(
    "a frame declares 11 bytes, but at most 10 are allowed",
  );

  const parser = new FrameParser(
    {
      onFrame: () => {
        parser.payloadBytesMax = 11;
        return true;
      },
    },
    10,
  );
  expect(parser.push(new Uint8Array([...frameOf(new Uint8Array(1)), ...frameOf(new Uint8Array(11))]))).toBe(
    true,
  );
});

test("each kind of invalid header has its own error message", () => {
  const good = frameOf(new Uint8Array([1]));
  const change = (at: number, value: number): Uint8Array => {
    const frame = good.slice();
    frame[at] = value;
    return frame;
  };
  expect(failureOf(change(0, 0x47))).toBe("the received data is not a kvorum peer protocol frame");
  expect(failureOf(change(4, 2))).toBe("frame version 2 is not supported");
  expect(failureOf(change(23, 9))).toBe("frame header checksum mismatch");
  expect(failureOf(reseal(change(5, 1)))).toBe("a frame header has reserved bits set");
  expect(failureOf(reseal(change(13, 0x20)))).toBe("a frame's clock is out of range");
  expect(failureOf(reseal(change(47, 0)))).toBe("a frame is empty");
  expect(failureOf(change(FRAME_HEADER_BYTES, 2))).toBe("frame payload checksum mismatch");
});

test("memory grows with the bytes received, not with the declared length", () => {
  const frame = frameOf(new Uint8Array(MAX - 1));
  const parser = new FrameParser(new Frames(), MAX);
  parser.push(frame.subarray(0, FRAME_HEADER_BYTES));
  expect(parser.heldBytes).toBeLessThanOrEqual(4096);
  parser.push(frame.subarray(FRAME_HEADER_BYTES, 10_000));
  expect(parser.heldBytes).toBeLessThanOrEqual(20_000);
});

test("the buffer for a large frame is released after the frame is delivered", () => {
  const frames = new Frames();
  const parser = new FrameParser(frames, MAX);
  const frame = frameOf(new Uint8Array(MAX - 1).fill(3));
  for (let at = 0; at < frame.length; at += 50_000) parser.push(frame.subarray(at, at + 50_000));
  expect(frames.payloads.map((payload) => payload.length)).toEqual([MAX - 1]);
  expect(parser.heldBytes).toBe(0);
});

test("parsing stops after a failure or when the handler returns false", () => {
  const bad = frameOf(new Uint8Array([1]));
  bad[FRAME_HEADER_BYTES] = 9;
  const frames = new Frames();
  const failed = new FrameParser(frames, MAX);
  expect(failed.push(bad)).toBe(false);
  expect(failed.push(frameOf(new Uint8Array([1])))).toBe(false);
  expect(frames.payloads).toEqual([]);

  frames.more = false;
  const stopped = new FrameParser(frames, MAX);
  const two = new Uint8Array([...frameOf(new Uint8Array([1])), ...frameOf(new Uint8Array([2]))]);
  expect(stopped.push(two)).toBe(false);
  expect(stopped.push(two)).toBe(false);
  expect(stopped.failure).toBe("");
  expect(frames.payloads).toHaveLength(1);
});

test("a builder writes no frame without messages", () => {
  const writer = new TestWriter();
  const builder = new FrameBuilder();
  builder.finish(writer, 1, 1);
  expect(writer.end).toBe(0);
  builder.begin(writer);
  builder.begin(writer);
  expect(writer.end).toBe(FRAME_HEADER_BYTES);
  builder.finish(writer, 1, 1);
  expect(writer.end).toBe(0);
  expect(builder.open).toBe(false);
});

test("a frame is full once it exceeds the size threshold", () => {
  const writer = new TestWriter();
  const builder = new FrameBuilder();
  expect(builder.full(writer)).toBe(false);
  builder.begin(writer);
  writer.put(new Uint8Array(FRAME_BYTES_FULL - FRAME_HEADER_BYTES));
  expect(builder.full(writer)).toBe(false);
  writer.put(new Uint8Array(1));
  expect(builder.full(writer)).toBe(true);
});

test("an abandoned frame is discarded", () => {
  const writer = new TestWriter();
  const builder = new FrameBuilder();
  builder.begin(writer);
  builder.abandon();
  expect(builder.open).toBe(false);
});
