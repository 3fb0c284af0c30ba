/**
 * Members of different releases must either understand each other or reject each other, so every change of a message needs a new
 * protocol number. `protocols.json` has a fingerprint of the messages for each number. Entries are never changed, and `-u` does not
 * touch them. `npm run protocol` runs this file in order to re-encode the vectors, raise the number and add its entry. The
 * oldest number that a member speaks stays as it is: see docs/guides/upgrade.md.
 */
import { writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { encoded, fingerprint, golden, read, types } from "../fixtures/wire/fingerprint.fixture.ts";
import { unhex } from "../fixtures/wire/hex.fixture.ts";
import { MessageDecoder } from "./message-decoder.ts";
import { PROTOCOL_MAX } from "./messages.ts";
import { dataReplies } from "../fixtures/wire/payloads.fixture.ts";
import { newRecorder } from "../fixtures/wire/wire.fixture.ts";

const write = (path: string, text: string): void => writeFileSync(new URL(path, import.meta.url), text);

const recorded = JSON.parse(read("protocols.json")) as string[];

test("every message type has a golden vector", () => {
  expect(types.length).toBeGreaterThan(25);
  const hasType = new Set(golden.messages.map((message) => unhex(encoded(message))[4]));
  expect(types.filter(([, type]) => !hasType.has(type))).toEqual([]);
});

test("a member accepts the sample calls, so their replies show its data", () => {
  expect(dataReplies()).not.toContain(null);
});

test("the messages match those recorded for this protocol number; if not, run: npm run protocol", () => {
  if (process.env["KVORUM_RECORD_PROTOCOL"] === "1" && recorded.at(-1) !== fingerprint()) {
    for (const message of golden.messages) message.hex = encoded(message);
    write("golden-vectors.json", `${JSON.stringify(golden, null, 2)}\n`);
    write("protocols.json", `${JSON.stringify([...recorded, fingerprint()], null, 2)}\n`);
    write(
      "messages.ts",
      read("messages.ts").replace(/(?<=const PROTOCOL_MAX = )\d+/, String(recorded.length + 1)),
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
