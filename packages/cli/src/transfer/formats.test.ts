import { Readable } from "node:stream";
import { encodeItems } from "@kvorum/core";
import { expect, test } from "vitest";
import { encodeCommands } from "@kvorum/client/resp-connection";
import { lineOf, markerOf, readStates, respOf } from "./formats.ts";
import type { KeyState, Value } from "./key-writer.ts";

const EVERY_BYTE = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
const valueOf = (value: string | Buffer, expiryMs = 0): Value => ({
  type: "string",
  value: Buffer.from(value),
  expiryMs,
});
const collection = (type: Value["type"], items: readonly (string | Buffer)[], expiryMs = 0): Value => ({
  type,
  value: Buffer.from(encodeItems(items.map((item) => Buffer.from(item)))),
  expiryMs,
});
const PAIRS = [
  [EVERY_BYTE, valueOf(EVERY_BYTE, 1_800_000_000_000)],
  [Buffer.from("\ufeffkä\n\u2028"), valueOf("\r\n$3\r\n\ufffd\0")],
  [Buffer.alloc(0), valueOf("")],
  [Buffer.from("zset"), collection("zset", ["b", "0.1", "a", "-inf"])],
  [Buffer.from("list"), collection("list", ["a", "", "a"])],
  [Buffer.from("hash"), collection("hash", ["__proto__", "ä", "", ""], 1_800_000_000_000)],
  [Buffer.from("set"), collection("set", ["1", EVERY_BYTE])],
] as const;
const PLAIN = PAIRS.map(([key, value]) => ({ key, values: [value] }));

/** Parses `bytes` in chunks of `size`, and adds the states to `states`. */
async function parsed(bytes: Buffer, size = bytes.length, states: KeyState[] = []): Promise<KeyState[]> {
  const chunks = Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) =>
    bytes.subarray(i * size, (i + 1) * size),
  );
  for await (const some of readStates(Readable.from(chunks), "that is all")) states.push(...some);
  return states;
}

test.each([1, 7, 10_000])("exported data is imported unchanged, in chunks of %i bytes", async (size) => {
  const states = [
    ...PLAIN,
    {
      key: Buffer.from("siblings"),
      values: [valueOf("oldest", 5), valueOf(EVERY_BYTE), collection("set", ["a"]), valueOf("newest", 9)],
    },
    { key: Buffer.from("deleted"), values: [] },
  ];
  expect(await parsed(Buffer.from(states.map(lineOf).join("")), size)).toEqual(states);
  expect(await parsed(Buffer.concat(PAIRS.flatMap(([key, value]) => respOf(key, value))), size)).toEqual(
    PLAIN,
  );
});

test.each([
  ["ndjson", PLAIN.map((state) => Buffer.from(lineOf(state)))],
  ["resp", PAIRS.map(([key, value]) => respOf(key, value))],
])("an export as %s is rejected if any part of it is missing", async (format, entries) => {
  const [begin, end] = [markerOf(format), markerOf(format, entries.length)];
  const whole = Buffer.concat([begin, ...entries, end]);
  expect(await parsed(Buffer.concat([whole, whole]), 100)).toEqual([...PLAIN, ...PLAIN]);
  expect(await parsed(Buffer.concat([begin, markerOf(format, 0)]))).toEqual([]);
  // Only the last newline of NDJSON is optional.
  for (let length = 0; length < whole.length - (format === "ndjson" ? 1 : 0); length++)
    await expect(parsed(whole.subarray(0, length), 500)).rejects.toMatchObject({
      exitCode: length > 0 && length < begin.length - (format === "ndjson" ? 1 : 0) ? 2 : 6,
    });
  for (const parts of [
    [begin, ...entries.slice(1), end],
    [...entries.slice(1), end],
    [begin, ...entries, whole],
  ])
    await expect(parsed(Buffer.concat(parts))).rejects.toMatchObject({ code: "TRUNCATED" });
});

test("a line has the newest value, and older ones as siblings", () => {
  expect(lineOf({ key: Buffer.from([0xff]), values: [valueOf("old"), valueOf("new", 9)] })).toBe(
    '{"keyBase64":"/w==","value":"new","expiryMs":9,"siblings":[{"value":"old"}]}\n',
  );
});

test("blank lines, CRLF and a last line without a newline are accepted", async () => {
  const states = await parsed(Buffer.from('\n{"key":"a","value":"1"}\r\n\r\n{"key":"b","value":"2"}'));
  expect(states.map(({ key }) => key.toString())).toEqual(["a", "b"]);
});

const LINE = '{"key":"ä","value":"1"}';
const COMMAND = "*3\r\n$3\r\nSET\r\n$2\r\nä\r\n$1\r\n1\r\n";

test.each([
  ["joined files with byte order marks", `\ufeff${LINE} \r\n\ufeff${LINE}\r\n \r\n`],
  ["commands with blank lines", `${COMMAND}\r\n${COMMAND}\n`],
  [
    "an export that names version 1",
    `{"export":"begin","version":1}\n${LINE}\n${LINE}\n{"export":"end","keys":2}`,
  ],
])("%s can be imported", async (_, text) => {
  const state = { key: Buffer.from("ä"), values: [valueOf("1")] };
  expect(await parsed(Buffer.from(text), 1)).toEqual([state, state]);
});

test.each([
  ["UTF-16", Buffer.from(`\ufeff${LINE}\r\n`, "utf16le"), "is not UTF-8 text"],
  ["UTF-16 without a mark", Buffer.from('{"key":"a","value":"1"}\n', "utf16le"), "is not UTF-8 text"],
  ["Latin-1", Buffer.from(LINE, "latin1"), "is not UTF-8 text"],
  ["RESP with a byte order mark", Buffer.from(`\ufeff${COMMAND}`), "no byte order mark"],
  ["RESP with LF", Buffer.from(COMMAND.replaceAll("\r", "")), "needs CRLF"],
])("%s is refused with the cause", async (_, bytes, cause) => {
  await expect(parsed(bytes)).rejects.toThrow(new RegExp(`${cause}.*; nothing was written`));
});

const LATER = '{"export":"begin","version":2,"compressed":true}';

test.each([
  ["ndjson", `${LATER}\n${LINE}\n`],
  ["resp", encodeCommands([["ECHO", LATER]]).toString() + COMMAND],
])("an export as %s of a later version is refused before its first key", async (_, text) => {
  const states: KeyState[] = [];
  await expect(parsed(Buffer.from(text), 1_000, states)).rejects.toMatchObject({
    code: "FORMAT",
    message: "the export has format version 2, but this release reads only version 1; nothing was written",
  });
  expect(states).toEqual([]);
});

async function expectRefusal(first: string, second: string, text: string): Promise<void> {
  const states: KeyState[] = [];
  await expect(parsed(Buffer.from(first + second, "latin1"), 1_000, states)).rejects.toThrow(text);
  expect(states).toEqual([{ key: Buffer.from("a"), values: [valueOf("1")] }]);
}

test.each([
  ['{"key":"b","val', "is not valid JSON"],
  ["REDIS0011", "looks like an RDB file"],
  ['{"key":"b","value":"\xff"}', "is not UTF-8 text"],
  ['{"key":"b","value":"\\ud800"}', "is invalid: value: contains an unpaired surrogate"],
  ['{"key":"b","value":"2","ttl":5}', 'is invalid: Unrecognized key: "ttl"'],
  [
    '{"key":"b","value":2}',
    'is invalid: value: must be a string or a list of strings; write a number as "42"',
  ],
  ['{"key":"b","type":"zset","value":["a",1.5]}', "is invalid: value: must be a string or a list of strings"],
  ['{"key":7,"value":"2"}', "is invalid: key: must be a string, in double quotes"],
  ['{"key":"b","value":"2","expiryMs":"9"}', "is invalid: expiryMs: must be a Unix time in milliseconds"],
  ['{"export":"begin","compressed":true}', "is invalid: Unrecognized keys"],
  ['{"key":"b","value":"2","a\\nb":5}', 'is invalid: Unrecognized key: "a\\nb"'],
  ['{"key":"b","valueBase64":"?"}', "is invalid: valueBase64"],
  ['{"key":"b","value":"2","expiryMs":-1}', "is invalid: expiryMs"],
  ['{"key":"b","keyBase64":"Yg==","value":"2"}', "needs either a 'key' or a 'keyBase64' field"],
  ['{"key":"b","type":"stream","value":["a"]}', "is invalid: type"],
  ['{"key":"b","type":"set","value":"a"}', "needs a list as the value of a set"],
  ['{"key":"b","value":["a"]}', "needs a string as the value of a string"],
  ['{"key":"b"}', "needs either a 'value' or a 'valueBase64' field"],
  ['{"key":"b","value":"2","siblings":[{}]}', "needs either a 'value' or a 'valueBase64' field"],
  ['{"key":"b","value":"2","deleted":true}', "is marked as deleted but has a value"],
  ['{"key":"b","value":"2","valueBase64":"Mg==","deleted":true}', "is marked as deleted but has a value"],
])(
  "the line %j is rejected with its line number, after the preceding lines are imported",
  async (line, text) => {
    await expectRefusal('{"key":"a","value":"1"}\n', line, `line 2 ${text}`);
  },
);

test.each([
  ["*3 $3 SET $1 b $5 2", "is truncated"],
  ["*3 $3 SET $1 bb $1 2", "is not valid RESP"],
  ["*3 $3 SET :1 b $1 2", "is not valid RESP"],
  ["*4 $7 RESTORE $1 b $1 0 $1 x", "is not supported: expected 'SET key value"],
  ["*6 $7 RESTORE $1 b $1 0 $1 x $7 REPLACE $6 ABSTTL", "has an invalid or unsupported payload"],
  ["*2 $3 DEL $1 b", "is not supported: expected 'SET key value"],
  ["*5 $3 SET $1 b $1 2 $2 EX $1 9", "is not supported: expected 'SET key value"],
  ["*5 $3 SET $1 b $1 2 $4 PXAT $1 0", "is not supported: expected 'SET key value"],
])(
  "the command %j is rejected with its position, after the preceding commands are imported",
  async (words, text) => {
    const framed = (spaced: string): string => `${spaced} `.replaceAll(" ", "\r\n");
    await expectRefusal(framed("*3 $3 set $1 a $1 1"), framed(words), `command 2 ${text}`);
  },
);
