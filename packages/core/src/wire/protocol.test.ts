/**
 * Members of different releases must either understand each other or refuse each other, so every change of a message needs a new
 * protocol number. `protocols.json` has a fingerprint of the messages for each number. Entries are never changed, and `-u` does not
 * touch them. `npm run protocol` runs this file in order to encode the vectors anew, raise the number and add its entry.
 */
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { hex } from "../base/utf8.ts";
import { unhex } from "./hex.fixture.ts";
import { MessageDecoder } from "./message-decoder.ts";
import { CHANGES, CONDITIONS, EXPIRY_RULES, PROTOCOL_MAX, WANTED } from "./messages.ts";
import { OUTCOMES } from "../base/outcome.ts";
import { encodePlain, frameOf, newRecorder, type PlainMessage, TestWriter } from "./wire.fixture.ts";

/** Messages carry the output of these files as plain bytes, which the vectors cannot look into. */
const PAYLOAD_CODECS = [
  "../antientropy/forget-clocks.ts",
  "../antientropy/forget-server.ts",
  "../antientropy/row-pages.ts",
  "../antientropy/tree-parts.ts",
  "../replica/corrupt-bytes.ts",
  "../topology/address-book.ts",
  "scan-rows.ts",
];

const read = (path: string): string => readFileSync(new URL(path, import.meta.url), "utf8");
const write = (path: string, text: string): void => writeFileSync(new URL(path, import.meta.url), text);

const golden = JSON.parse(read("golden-vectors.json")) as { messages: (PlainMessage & { hex: string })[] };
const recorded = JSON.parse(read("protocols.json")) as string[];

/** The numbered constants of a source file from one name up to the next empty line, as name and number. */
function numbersIn(path: string, first: string): [string, number][] {
  const source = read(path);
  const [block = ""] = source.slice(source.indexOf(`export const ${first} =`)).split("\n\n");
  return [...block.matchAll(/^export const (\w+) = (\d+);/gm)].map(([, name = "", value]) => [
    name,
    Number(value),
  ]);
}

const types = numbersIn("messages.ts", "HELLO");
const levels = numbersIn("../antientropy/tree-parts.ts", "ROOTS");

function encoded(message: PlainMessage): string {
  const writer = new TestWriter();
  encodePlain(writer, message);
  return hex(writer.written());
}

/** Of what the encoders write today, not of the bytes in the file of vectors. */
function fingerprint(): string {
  const facts = [
    golden.messages.map(encoded),
    hex(frameOf(Uint8Array.of(1), 2, 3, 4, 5, 6)),
    [types, levels, CONDITIONS, CHANGES, EXPIRY_RULES, WANTED],
    Object.entries(OUTCOMES).map(([code, { wire }]) => [code, wire]),
    // The widths of the fields that each codec writes and reads, in order.
    PAYLOAD_CODECS.map((path) => read(path).match(/(?<=\.|put)(u8|u16|u32|u64|bytes)(?=\()/gi)),
  ];
  return createHash("sha256").update(JSON.stringify(facts)).digest("hex");
}

test("every type of message has a vector, and so has every request within TREE", () => {
  expect([types.length > 25, levels.length > 9]).toEqual([true, true]);
  const hasType = new Set(golden.messages.map((message) => unhex(encoded(message))[4]));
  expect(types.filter(([, type]) => !hasType.has(type))).toEqual([]);
  const hasLevel = new Set(
    golden.messages.map(({ name, fields }) => (name === "tree" ? fields["level"] : null)),
  );
  expect(levels.filter(([, level]) => !hasLevel.has(level))).toEqual([]);
});

test("the messages are those recorded for this protocol number; if not, run: npm run protocol", () => {
  if (process.env["KVORUM_RECORD_PROTOCOL"] === "1" && recorded.at(-1) !== fingerprint()) {
    for (const message of golden.messages) message.hex = encoded(message);
    write("golden-vectors.json", `${JSON.stringify(golden, null, 2)}\n`);
    write("protocols.json", `${JSON.stringify([...recorded, fingerprint()], null, 2)}\n`);
    write(
      "messages.ts",
      read("messages.ts").replaceAll(/(?<=const PROTOCOL_M(IN|AX) = )\d+/g, String(recorded.length + 1)),
    );
    return;
  }
  expect([recorded.length, recorded.at(-1)]).toEqual([PROTOCOL_MAX, fingerprint()]);
});

test("a HELLO of another protocol is recognized, whatever follows its two protocol numbers", () => {
  const told: number[] = [];
  const link = {
    ...newRecorder(),
    up: false,
    onOtherProtocol: (protocol: number) => void told.push(protocol),
  };
  const hello = unhex("0000000801ff00ff00aabbcc");
  expect(new MessageDecoder(link).decode(hello, 0, hello.length, link)).toBe(true);
  expect(told).toEqual([0xff00]);
});
