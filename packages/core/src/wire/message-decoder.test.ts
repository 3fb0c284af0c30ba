import { expect, test } from "vitest";
import { OUTCOMES } from "../base/outcome.ts";
import { EACH_QUORUM } from "../algorithms/quorum/needed.ts";
import { encodeHello, encodePing, encodeRefuse, encodeTopology } from "./link-messages.ts";
import {
  encodeCount,
  encodeCounted,
  encodeRead,
  encodeReplicated,
  encodeScanned,
  encodeWrite,
  encodeWritten,
} from "./data-messages.ts";
import { MessageDecoder } from "./message-decoder.ts";
import { TOPOLOGY_TEXT_BYTES_MAX } from "./messages.ts";
import { HEALTHY, helloWith, newRecorder, putRawMessage, TestWriter } from "../fixtures/wire/wire.fixture.ts";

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
  encodePing(writer, 1, 2, HEALTHY);
  encodeRead(writer, 1, 2, false, false, key);
  const recorder = newRecorder();
  recorder.up = false;
  expect(decode(writer, recorder)).toBe("a message of type 18 is malformed, unknown or unexpected");
  expect(recorder.messages).toEqual([{ name: "ping", fields: { echo: 1, issued: 2, status: HEALTHY } }]);
});

test("nothing more is dispatched once the link is being closed", () => {
  const writer = new TestWriter();
  encodePing(writer, 1, 0, HEALTHY);
  encodePing(writer, 2, 0, HEALTHY);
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
  putRawMessage(writer, type);
  expect(decode(writer)).toContain(`type ${type} `);
});

test("an empty message, or one longer than its frame, is rejected", () => {
  const writer = new TestWriter();
  encodePing(writer, 1, 0, HEALTHY);
  for (const length of [0, writer.view.getUint32(0) + 1, 2 ** 32 - 1]) {
    writer.view.setUint32(0, length);
    expect(decode(writer)).toBe("a message extends past the end of its frame");
  }
});

const receipt = { dot: { member: 1, start: 2, clock: 3 }, w: 1, fsynced: 1, replicas: [1, 2], fallbacks: [] };
const unknownCode = Object.keys(OUTCOMES).length;

/** Well-formed messages, for tests that damage one field. */
const VALID = {
  hello: (writer) => encodeHello(writer, helloWith({})),
  ping: (writer) => encodePing(writer, 0, 0, HEALTHY),
  read: (writer) => encodeRead(writer, 1, 2, false, false, key),
  replicated: (writer) => encodeReplicated(writer, 1, "OK", false, false, new Uint8Array(0)),
  write: (writer) => encodeWrite(writer, 1, 2, { ...write, w: EACH_QUORUM }),
  written: (writer) => encodeWritten(writer, 1, "OK", true, "", { ...receipt, token: key }),
  count: (writer) => encodeCount(writer, 1, 2, 1, [7]),
  counted: (writer) => encodeCounted(writer, 1, "OK", 5),
  scanned: (writer) => encodeScanned(writer, 1, "OK", key, key),
} satisfies Record<string, (writer: TestWriter) => void>;

// An offset counts from the start of the message's body, or from its end if it is negative.
test.each<[message: keyof typeof VALID, fault: string, offset: number, bytes: number[]]>([
  ["counted", "the first unknown outcome", 4, [unknownCode]],
  ["counted", "the last unknown outcome", 4, [255]],
  ["read", "an unknown flag", 4 + 8, [4]],
  ["replicated", "an unknown flag", 4 + 1, [4]],
  ["ping", "a clock beyond a safe integer", 0, [0, 0x20]],
  ["hello", "no directory", -30, [0]],
  ["count", "an overstated partition count", 4 + 8 + 2, [255, 255]],
  ["scanned", "an overstated row count", 4 + 1 + 2 + key.length, [255, 255, 255, 255]],
  ["write", "an unknown kind", 4 + 8, [2]],
  ["written", "an overstated replica count", 4 + 1 + 1 + 2 + 1 + 20 + 2, [0, 255]],
])("the message %s with %s is rejected", (message, _fault, offset, bytes) => {
  const writer = new TestWriter();
  VALID[message](writer);
  expect(decode(writer)).toBe("");
  writer.bytes.set(bytes, offset < 0 ? writer.end + offset : 5 + offset);
  const recorder = newRecorder();
  expect(decode(writer, recorder)).toContain(`type ${writer.bytes[4]} `);
  expect(recorder.messages).toEqual([]);
});

test("oversized text is truncated, so that a client's token cannot make a message too large", () => {
  const writer = new TestWriter();
  encodeRefuse(writer, "TOPOLOGY", "x".repeat(5_000));
  encodeWritten(writer, 1, "OK", false, "y".repeat(70_000), null);
  encodeWrite(writer, 1, 2, { ...write, context: "z".repeat(70_000) });
  const recorder = newRecorder();
  expect(decode(writer, recorder)).toBe("");
  expect(recorder.messages).toMatchObject([
    { name: "refuse", fields: { text: "x".repeat(4_096) } },
    { name: "written", fields: { text: "y".repeat(65_535) } },
    { name: "write", fields: { write: { context: "z".repeat(65_535) } } },
  ]);
});

test.each([
  [4_096, true],
  [4_097, false],
])("whether a rejection text of %i bytes is accepted from any sender: %s", (length, isAccepted) => {
  const writer = new TestWriter();
  putRawMessage(writer, encodeRefuse.type, [0, 0, length >> 8, length & 0xff, ...new Uint8Array(length)]);
  expect(decode(writer) === "").toBe(isAccepted);
});

test("the topology text limit is enforced", () => {
  const failures = [0, 1].map((over) => {
    const writer = new TestWriter();
    encodeTopology(writer, new Uint8Array(TOPOLOGY_TEXT_BYTES_MAX + over));
    return decode(writer);
  });
  expect(failures).toEqual(["", expect.stringContaining(`type ${encodeTopology.type} `)]);
});

test("a HELLO of another protocol is recognized, whatever follows its two protocol numbers", () => {
  const writer = new TestWriter();
  putRawMessage(writer, encodeHello.type, [0xff, 0, 0xff, 0, 0xaa, 0xbb]);
  const recorder = newRecorder();
  recorder.up = false;
  expect(decode(writer, recorder)).toBe("");
  expect(recorder.messages).toEqual([{ name: "otherProtocol", fields: { protocol: 0xff00 } }]);
});
