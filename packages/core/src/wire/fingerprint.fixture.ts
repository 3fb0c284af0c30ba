/** Computes a fingerprint of every format that members of two releases must agree on. See `protocol.test.ts`. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { OUTCOMES } from "../base/outcome.ts";
import { hex } from "../base/utf8.ts";
import { CALLS } from "../member/call-list.ts";
import { VALUE_TYPES } from "../model/value-type.ts";
import { CHANGES, CONDITIONS, WANTED } from "./conditional.ts";
import { dataReplies, payloadSamples } from "./payloads.fixture.ts";
import { encodePlain, frameOf, type PlainMessage, TestWriter } from "./wire.fixture.ts";

export const read = (path: string): string => readFileSync(new URL(path, import.meta.url), "utf8");

export const golden = JSON.parse(read("golden-vectors.json")) as {
  messages: (PlainMessage & { hex: string })[];
};

/** Parses the numeric constants of a source file, from the constant `first` to the next empty line, as [name, value] pairs. */
function numbersIn(path: string, first: string): [string, number][] {
  const source = read(path);
  const [block = ""] = source.slice(source.indexOf(`export const ${first} =`)).split("\n\n");
  return [...block.matchAll(/^export const (\w+) = (\d+);/gm)].map(([, name = "", value]) => [
    name,
    Number(value),
  ]);
}

export const types = numbersIn("messages.ts", "HELLO");

export function encoded(message: PlainMessage): string {
  const writer = new TestWriter();
  encodePlain(writer, message);
  return hex(writer.written());
}

/** Returns a hexadecimal SHA-256 of the current encoders' output. The bytes stored in the golden vectors are not used. */
export function fingerprint(): string {
  const facts = [
    golden.messages.map(encoded),
    hex(frameOf(Uint8Array.of(1), 2, 3, 4, 5, 6)),
    [types, CONDITIONS, CHANGES, VALUE_TYPES, WANTED],
    Object.entries(OUTCOMES).map(([code, { wire }]) => [code, wire]),
    payloadSamples(),
    CALLS.map(({ number, request, reply }) => [number, request.layout, reply.layout]),
    dataReplies(),
  ];
  return createHash("sha256").update(JSON.stringify(facts)).digest("hex");
}
