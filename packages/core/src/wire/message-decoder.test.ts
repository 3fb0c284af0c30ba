import { expect, test } from "vitest";
import { OUTCOMES } from "../base/outcome.ts";
import { EACH_QUORUM } from "../algorithms/quorum/needed.ts";
import { encodeHello, encodePing, encodeRefuse, encodeTopology } from "./encode-link.ts";
import { beginMessage, putBytes, putU16, putU8 } from "./encode-pieces.ts";
import {
  encodeCount,
  encodeCounted,
  encodeRead,
  encodeReplicated,
  encodeScanned,
  encodeWrite,
  encodeWritten,
} from "./encode.ts";
import { MessageDecoder } from "./message-decoder.ts";
import { REFUSE_TEXT_BYTES_MAX, TOPOLOGY, TOPOLOGY_TEXT_BYTES_MAX } from "./messages.ts";
import { helloWith, newRecorder, TestWriter } from "../fixtures/wire/wire.fixture.ts";

function decode(writer: TestWriter, recorder = newRecorder()): string {
  const decoder = new MessageDecoder(recorder);
  decoder.decode(writer.written(), 0, writer.end, recorder);
  return decoder.failure;
}

const key = new Uint8Array([1, 2, 3]);
const write = {
  kind: "put",
  namespace: 1,
  key,
  value: key,
  context: null,
  expiryMs: 0,
  w: 1,
  durability: "os",
  fallbacks: "deny",
  wantReceipt: false,
} as const;

test("requests and replies require an established link", () => {
  const writer = new TestWriter();
  encodePing(writer, 1, 2);
  encodeRead(writer, 1, 2, false, key);
  const recorder = newRecorder();
  recorder.up = false;
  expect(decode(writer, recorder)).toBe("a message of type 18 is malformed, unknown or unexpected");
  expect(recorder.messages).toEqual([
    {
      name: "ping",
      fields: {
        echo: 1,
        issued: 2,
        isStalled: false,
        isWarmingUp: false,
        isDiskFull: false,
        startState: "confirmed",
      },
    },
  ]);
});

test("nothing more is dispatched once the link is being closed", () => {
  const writer = new TestWriter();
  encodePing(writer, 1, 0);
  encodePing(writer, 2, 0);
  const recorder = newRecorder();
  recorder.onPing = () => {
    recorder.messages.push({ name: "ping", fields: {} });
    recorder.open = false;
  };
  expect(decode(writer, recorder)).toBe("");
  expect(recorder.messages).toHaveLength(1);
});

test.each([0, 9, 15, 26, 255])("type %i is unknown", (type) => {
  const writer = new TestWriter();
  beginMessage(writer, type, 0);
  expect(decode(writer)).toContain(`type ${type} `);
});

test("an empty message, or one longer than its frame, is rejected", () => {
  for (const length of [0, 19, 2 ** 32 - 1]) {
    const writer = new TestWriter();
    encodePing(writer, 1, 0);
    writer.view.setUint32(0, length);
    expect(decode(writer)).toBe("a message extends past the end of its frame");
  }
});

const receipt = { dot: { member: 1, start: 2, clock: 3 }, w: 1, fsynced: 1, replicas: [1, 2], fallbacks: [] };
const unknownCode = Object.keys(OUTCOMES).length;

/** Well-formed messages, for tests that damage one field. */
const VALID = {
  hello: (writer) => encodeHello(writer, helloWith({})),
  ping: (writer) => encodePing(writer, 0, 0),
  read: (writer) => encodeRead(writer, 1, 2, false, key),
  replicated: (writer) => encodeReplicated(writer, 1, 0, false, false, new Uint8Array(0)),
  write: (writer) => encodeWrite(writer, 1, 2, { ...write, w: EACH_QUORUM }),
  written: (writer) => encodeWritten(writer, 1, 0, true, "", { ...receipt, token: key }),
  count: (writer) => encodeCount(writer, 1, 2, 1, [7]),
  counted: (writer) => encodeCounted(writer, 1, 0, 5),
  scanned: (writer) => encodeScanned(writer, 1, 0, key, key),
} satisfies Record<string, (writer: TestWriter) => void>;

// An offset counts from the start of the message's body, or from its end if it is negative.
test.each<[message: keyof typeof VALID, fault: string, offset: number, bytes: number[]]>([
  ["counted", "the first unknown outcome", 4, [unknownCode]],
  ["counted", "the last unknown outcome", 4, [255]],
  ["read", "an unknown flag", 4 + 8, [4]],
  ["replicated", "an unknown flag", 4 + 1, [4]],
  ["ping", "a clock beyond a safe integer", 0, [0, 0x20]],
  ["hello", "no directory", -29, [0]],
  ["count", "an overstated partition count", 4 + 8 + 2, [255, 255]],
  ["scanned", "an overstated row count", 4 + 1 + 2 + key.length, [255, 255, 255, 255]],
  ["write", "an invalid quorum", 4 + 8 + 1 + 2, [255, EACH_QUORUM - 1]],
  ["written", "an overstated replica count", 4 + 1 + 1 + 2 + 20 + 2, [255]],
])("the message %s with %s is rejected", (message, _fault, offset, bytes) => {
  const writer = new TestWriter();
  VALID[message](writer);
  expect(decode(writer)).toBe("");
  writer.bytes.set(bytes, offset < 0 ? writer.end + offset : 5 + offset);
  const recorder = newRecorder();
  expect(decode(writer, recorder)).toContain(`type ${writer.bytes[4]} `);
  expect(recorder.messages).toEqual([]);
});

test("an oversized or non-Latin-1 client token is encoded as one that will still be rejected", () => {
  const writer = new TestWriter();
  encodeWrite(writer, 1, 2, { ...write, context: `ŵ${"a".repeat(70_000)}` });
  const recorder = newRecorder();
  expect(decode(writer, recorder)).toBe("");
  expect(recorder.messages).toMatchObject([{ fields: { write: { context: `?${"a".repeat(65_534)}` } } }]);
});

test("oversized text is truncated", () => {
  const writer = new TestWriter();
  encodeRefuse(writer, "TOPOLOGY", "x".repeat(REFUSE_TEXT_BYTES_MAX + 5));
  encodeWritten(writer, 1, 0, false, "y".repeat(70_000), null);
  const recorder = newRecorder();
  expect(decode(writer, recorder)).toBe("");
  expect(recorder.messages).toMatchObject([
    { name: "refuse", fields: { text: "x".repeat(REFUSE_TEXT_BYTES_MAX) } },
    { name: "written", fields: { text: "y".repeat(65_535) } },
  ]);
});

test("the rejection text limit is enforced regardless of the sender", () => {
  const writer = new TestWriter();
  beginMessage(writer, 3, 1 + 2 + REFUSE_TEXT_BYTES_MAX + 1);
  putU8(writer, 0);
  putU16(writer, REFUSE_TEXT_BYTES_MAX + 1);
  putBytes(writer, new Uint8Array(REFUSE_TEXT_BYTES_MAX + 1));
  expect(decode(writer)).toContain("type 3 ");
});

test("the topology text limit is enforced", () => {
  for (const over of [-1, 0]) {
    const writer = new TestWriter();
    encodeTopology(writer, new Uint8Array(TOPOLOGY_TEXT_BYTES_MAX + over));
    expect(decode(writer)).toBe("");
  }
  const writer = new TestWriter();
  beginMessage(writer, TOPOLOGY, TOPOLOGY_TEXT_BYTES_MAX + 1);
  putBytes(writer, new Uint8Array(TOPOLOGY_TEXT_BYTES_MAX + 1));
  expect(decode(writer)).toContain(`type ${TOPOLOGY} `);
});
