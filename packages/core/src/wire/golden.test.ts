/**
 * Checks messages and frames against golden bytes, which other releases rely on. `protocol.test.ts` checks that every
 * message has a vector, and that no vector changes without a new protocol number.
 */
import { expect, test } from "vitest";
import { hex } from "../base/utf8.ts";
import { flipBit } from "../fixtures/storage/journal-crash.fixture.ts";
import { encoded, golden, type GoldenFrame } from "../fixtures/wire/fingerprint.fixture.ts";
import { FrameParser } from "./frame-parser.ts";
import type { FrameHeader } from "./frame.ts";
import { MessageDecoder } from "./message-decoder.ts";
import { type PlainMessage, newRecorder, frameOf } from "../fixtures/wire/wire.fixture.ts";
import { unhex } from "../fixtures/wire/hex.fixture.ts";

function decodeOne(bytes: Uint8Array): PlainMessage[] | null {
  const recorder = newRecorder();
  const good = new MessageDecoder(recorder).decode(bytes, 0, bytes.length, recorder);
  return good ? recorder.messages : null;
}

function parse(bytes: Uint8Array): { frames: GoldenFrame[]; failure: string } {
  const frames: GoldenFrame[] = [];
  const onFrame = (chunk: Uint8Array, from: number, to: number, header: FrameHeader): boolean => {
    const { epoch, clock, round, wallMs, judgedMs } = header;
    const payload = hex(chunk.subarray(from, to));
    frames.push({ epoch, clock, round, wallMs, judgedMs, payload, hex: hex(bytes) });
    return true;
  };
  const parser = new FrameParser({ onFrame }, 1 << 20);
  parser.push(bytes);
  return { frames, failure: parser.failure };
}

/** The vectors of a released protocol never change, so they lack the flags that were added later. */
function decoded({ name, fields }: PlainMessage): PlainMessage {
  return {
    name,
    fields: name === "ping" ? { isDiskFull: false, startState: "confirmed", ...fields } : fields,
  };
}

test.each(golden.messages.map((message, index) => ({ message, title: `${index} ${message.name}` })))(
  "message $title encodes to and decodes from its golden bytes",
  ({ message }) => {
    expect(encoded(message)).toBe(message.hex);
    expect(decodeOne(unhex(message.hex))).toEqual([decoded(message)]);
  },
);

test("a message with any byte changed is rejected or decodes differently", () => {
  for (const message of golden.messages) {
    const bytes = unhex(message.hex);
    for (let at = 0; at < bytes.length; at++) {
      expect(decodeOne(flipBit(bytes, 8 * at))).not.toEqual([decoded(message)]);
    }
  }
});

test.each(golden.frames)("the frame of epoch $epoch encodes to and parses from its golden bytes", (frame) => {
  const { epoch, clock, round, wallMs, judgedMs } = frame;
  expect(hex(frameOf(unhex(frame.payload), epoch, clock, round, wallMs, judgedMs))).toBe(frame.hex);
  expect(parse(unhex(frame.hex))).toEqual({ frames: [frame], failure: "" });
});

test("a flipped bit anywhere in a frame is detected", () => {
  for (const frame of golden.frames) {
    const bytes = unhex(frame.hex);
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const { frames, failure } = parse(flipBit(bytes, bit));
      expect(frames).toEqual([]);
      expect(failure).not.toBe("");
    }
  }
});
