/**
 * The two formats of `kvorum export` and `import`. NDJSON has a key in each line, with its newest value, and older ones under
 * `siblings`. RESP is a series of commands, as `redis-cli --pipe` takes them, and has only the newest values: `SET` for a string, and
 * `RESTORE` for a collection, which replaces a key and its expiry in one step.
 */
import { VALUE_TYPES, encodeItems } from "@kvorum/core";
import { VALUE_BYTES_CEILING } from "@kvorum/core/terms";
import { decodePayload, encodePayload } from "@kvorum/server/dump-payload";
import * as z from "zod";
import { jsonKey, jsonValue } from "../output/printable.ts";
import { usage, errorMessageOf } from "../shell/failure.ts";
import { type KeyState, type Value, setCommand } from "./key-writer.ts";

function shown({ type, value, expiryMs }: Value): object {
  return { ...jsonValue(value, type), ...(expiryMs === 0 ? {} : { expiryMs }) };
}

export function lineOf({ key, values }: KeyState): string {
  const [newest, ...older] = values.toReversed();
  const rest =
    newest === undefined
      ? { deleted: true }
      : { ...shown(newest), ...(older.length === 0 ? {} : { siblings: older.map(shown) }) };
  return `${JSON.stringify({ ...jsonKey(key), ...rest })}\n`;
}

export function respOf(key: Buffer, value: Value): Buffer[] {
  const command =
    value.type === "string"
      ? setCommand(key, value)
      : ["RESTORE", key, String(value.expiryMs), encodePayload(value), "REPLACE", "ABSTTL"];
  return respCommand(command);
}

export function respCommand(command: readonly (string | Uint8Array)[]): Buffer[] {
  const words = command.map((word) => Buffer.from(word));
  return [
    Buffer.from(`*${words.length}\r\n`),
    ...words.flatMap((word) => [Buffer.from(`$${word.length}\r\n`), word, CRLF]),
  ];
}

const CRLF = Buffer.from("\r\n");
/** A line has at most a record, in Base64 or escaped, and a command at most a value. */
const ITEM_BYTES_MAX = 64 * 1024 * 1024;

/** UTF-8 cannot encode half of a surrogate pair, so other bytes would be stored, and different keys could become one. */
const unicode = z.string().refine((text) => !/\p{Cs}/u.test(text), "contains an unpaired surrogate");
const valueFields = {
  type: z.enum(VALUE_TYPES).optional(),
  value: z.union([unicode, z.array(unicode)]).optional(),
  valueBase64: z.union([z.base64(), z.array(z.base64())]).optional(),
  expiryMs: z.int().min(0).optional(),
};
const line = z.strictObject({
  key: unicode.optional(),
  keyBase64: z.base64().optional(),
  ...valueFields,
  siblings: z.array(z.strictObject(valueFields)).optional(),
  deleted: z.literal(true).optional(),
});

/** Takes one item from `bytes` at `at`. Returns null if it is not complete yet, and the reason if it is malformed. */
type Parser = (
  bytes: Buffer,
  at: number,
) => { readonly end: number; readonly state: KeyState | null } | string | null;

/** Parses either format, detected from the first byte. Throws at the first malformed item, after yielding those before it. */
export async function* readStates(chunks: AsyncIterable<unknown>): AsyncGenerator<KeyState[]> {
  let [held, count]: [Buffer, number] = [Buffer.alloc(0), 0];
  let parse: Parser | null = null;
  const refusal = (text: string) =>
    usage(
      `${parse === parseCommand ? "command" : "line"} ${count + 1} ${text}; all preceding entries were imported`,
      "fix the entry and import the file again",
    );
  async function* ended(): AsyncGenerator<Buffer> {
    for await (const chunk of chunks) yield chunk as Buffer;
    if (parse === parseLine) yield Buffer.from("\n");
  }
  for await (const chunk of ended()) {
    held = Buffer.concat([held, chunk]);
    if (held.length === 0) continue;
    parse ??= held[0] === 0x2a ? parseCommand : parseLine;
    const states: KeyState[] = [];
    let item = parse(held, 0);
    let at = 0;
    for (; item !== null && typeof item !== "string"; item = parse(held, at)) {
      if (item.state !== null) states.push(item.state);
      at = item.end;
      count = count + 1;
    }
    yield states;
    held = held.subarray(at);
    if (item !== null) throw refusal(item);
    if (held.length > ITEM_BYTES_MAX) throw refusal(`is longer than ${ITEM_BYTES_MAX} bytes`);
  }
  if (held.length > 0) throw refusal("is truncated");
}

const parseLine: Parser = (bytes, at) => {
  const end = bytes.indexOf(0x0a, at) + 1;
  if (end === 0) return null;
  const text = bytes.toString("utf8", at, end);
  if (text.trim() === "") return { end, state: null };
  if (text.startsWith("REDIS"))
    return "looks like an RDB file; load it into redis-server and import from redis://";
  if (text.includes("\ufffd") && !Buffer.from(text).equals(bytes.subarray(at, end)))
    return "is not valid UTF-8; use valueBase64 for binary data";
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch {
    return "is not valid JSON";
  }
  const { data, error } = line.safeParse(json);
  if (data === undefined)
    return `is invalid: ${error.issues.map(({ path, message }) => [...path, message].join(": ")).join("; ")}`;
  const key = bytesOf(data.key, data.keyBase64);
  if (key === null) return "needs either a 'key' or a 'keyBase64' field";
  const values = [data, ...(data.siblings ?? [])].toReversed().map(valueOf);
  if (data.deleted === true)
    return (data.value ?? data.valueBase64 ?? data.siblings) === undefined
      ? { end, state: { key, values: [] } }
      : "is marked as deleted but has a value";
  return (
    values.find((each) => typeof each === "string") ?? {
      end,
      state: { key, values: values.filter((each) => typeof each !== "string") },
    }
  );
};

/** The value that a line or a sibling describes, or the reason why it is malformed. */
function valueOf({
  type = "string",
  value,
  valueBase64,
  expiryMs = 0,
}: z.infer<z.ZodObject<typeof valueFields>>): Value | string {
  const given = value ?? valueBase64;
  if (given === undefined || (value !== undefined && valueBase64 !== undefined))
    return "needs either a 'value' or a 'valueBase64' field";
  if (Array.isArray(given) === (type === "string"))
    return `needs ${type === "string" ? "a string" : "a list"} as the value of a ${type}`;
  const decoded = (text: string): Buffer => Buffer.from(text, value === undefined ? "base64" : "utf8");
  return {
    type,
    value: Array.isArray(given) ? Buffer.from(encodeItems(given.map(decoded))) : decoded(given),
    expiryMs,
  };
}

function bytesOf(text: string | undefined, base64: string | undefined): Buffer | null {
  if ((text === undefined) === (base64 === undefined)) return null;
  return text === undefined ? Buffer.from(base64 ?? "", "base64") : Buffer.from(text);
}

const parseCommand: Parser = (bytes, from) => {
  let at = from;
  const lengthAfter = (mark: string): number | null => {
    const end = bytes.indexOf(CRLF, at);
    if (end < 0) return null;
    const text = bytes.toString("latin1", at, end);
    at = end + CRLF.length;
    return text.startsWith(mark) && /^.\d{1,9}$/.test(text) ? Number(text.slice(1)) : NaN;
  };
  const words: Buffer[] = [];
  const count = lengthAfter("*");
  if (count === null) return null;
  while (words.length < count) {
    const length = lengthAfter("$");
    if (length === null || at + length + CRLF.length > bytes.length) return null;
    if (!CRLF.equals(bytes.subarray(at + length, at + length + CRLF.length))) return "is not valid RESP";
    words.push(bytes.subarray(at, at + length));
    at += length + CRLF.length;
  }
  const [name, key, ...rest] = words;
  if (key === undefined) return OTHER_COMMAND;
  const value = VALUE_READERS.get(String(name).toUpperCase())?.(rest) ?? OTHER_COMMAND;
  return typeof value === "string" ? value : { end: at, state: { key, values: [value] } };
};

const OTHER_COMMAND =
  "is not supported: expected 'SET key value [PXAT ms]' or 'RESTORE key ms payload REPLACE ABSTTL'; send other commands with redis-cli --pipe";
/** Only bounds the memory of this process. The cluster applies its own limits to each key. */
const PAYLOAD_LIMITS = { maxValueBytes: VALUE_BYTES_CEILING, maxCollectionBytes: VALUE_BYTES_CEILING };

/** For each command, a function from the words after its key to the value that it writes, or to the reason why it is refused. */
const VALUE_READERS = new Map<string, (words: readonly Buffer[]) => Value | string>([
  [
    "SET",
    ([value, ...options]) => {
      const expiry = options.length === 0 ? "0" : /^pxat ([1-9]\d{0,14})$/i.exec(options.join(" "))?.[1];
      return value === undefined || expiry === undefined
        ? OTHER_COMMAND
        : { type: "string", value, expiryMs: Number(expiry) };
    },
  ],
  [
    "RESTORE",
    ([expiry, payload, ...options]) => {
      if (payload === undefined || !/^\d{1,15} replace absttl$/i.test([expiry, ...options].join(" ")))
        return OTHER_COMMAND;
      try {
        const { type, value } = decodePayload(payload, PAYLOAD_LIMITS);
        return { type, value: Buffer.from(value), expiryMs: Number(String(expiry)) };
      } catch (error) {
        return `has an invalid or unsupported payload (${errorMessageOf(error)})`;
      }
    },
  ],
]);
