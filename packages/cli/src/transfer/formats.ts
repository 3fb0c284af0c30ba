/**
 * The two formats of `kvorum export` and `import`. NDJSON has a key in each line, with its newest value, and
 * older ones under `siblings`. RESP is a series of commands, as `redis-cli --pipe` takes them, and has only
 * the newest values: `SET` for a string, and `RESTORE` for a collection, which replaces a key and its expiry
 * in one step. An export begins and ends with a marker, so that an import can tell whether it is complete.
 * Other input, such as the output of a feed, has no markers.
 *
 * Input that names no version has version 1. An export in a later format must name its `version` in the
 * first marker. Unknown fields are refused, so that no release imports only a part of what a line means.
 */
import { VALUE_TYPES, encodeItems } from "@kvorum/core";
import { VALUE_BYTES_CEILING } from "@kvorum/core/for-clients";
import { decodePayload, encodePayload } from "@kvorum/server/dump-payload";
import { TextError, textOf } from "@kvorum/server/text-files";
import * as z from "zod";
import { encodeCommands } from "@kvorum/client/resp-connection";
import { keyCount } from "../output/key-count.ts";
import { jsonKey, jsonValue, shownText } from "../output/printable.ts";
import { EXIT, Failure, usage, errorMessageOf } from "../shell/failure.ts";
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

/** Exports do not name this version, so that the releases that know no versions can import them. */
const VERSION = 1;
const marker = z.union([
  z.strictObject({ export: z.literal("begin"), version: z.literal(VERSION).optional() }),
  z.object({ export: z.literal("begin"), version: z.int().gt(VERSION) }),
  z.strictObject({ export: z.literal("end"), keys: z.int().min(0) }),
]);
type Marker = z.infer<typeof marker>;

/** The first entry of an export or, with `keys`, the last. In RESP it is an `ECHO`, which Redis accepts. */
export function markerOf(format: string, keys?: number): Buffer {
  const text = JSON.stringify(keys === undefined ? { export: "begin" } : { export: "end", keys });
  return format === "resp" ? encodeCommands([["ECHO", text]]) : Buffer.from(`${text}\n`);
}

export function respOf(key: Buffer, value: Value): Buffer {
  const command =
    value.type === "string"
      ? setCommand(key, value)
      : ["RESTORE", key, String(value.expiryMs), encodePayload(value), "REPLACE", "ABSTTL"];
  return encodeCommands([command]);
}

const CRLF = Buffer.from("\r\n");
/** A line has at most a record, in Base64 or escaped, and a command at most a value. */
const ITEM_BYTES_MAX = 64 * 1024 * 1024;

/** UTF-8 cannot encode half of a surrogate pair, so different keys could become one. */
const unicode = z
  .string("must be a string, in double quotes")
  .refine((text) => !/\p{Cs}/u.test(text), "contains an unpaired surrogate");
const valueFields = {
  type: z.enum(VALUE_TYPES).optional(),
  // A number is not converted, because parsing it may already have changed it, as with 1.10 or a long ID.
  value: z
    .union([unicode, z.array(unicode)], 'must be a string or a list of strings; write a number as "42"')
    .optional(),
  valueBase64: z
    .union([z.base64(), z.array(z.base64())], "must be a Base64 string or a list of them")
    .optional(),
  expiryMs: z.int("must be a Unix time in milliseconds, without quotes").min(0).optional(),
};
const line = z.strictObject({
  key: unicode.optional(),
  keyBase64: z.base64().optional(),
  ...valueFields,
  siblings: z.array(z.strictObject(valueFields)).optional(),
  deleted: z.literal(true).optional(),
});

/** Parses one item at `at`. Returns null if it is not complete yet, and the reason if it is malformed. */
type Parser = (
  bytes: Buffer,
  at: number,
) => { readonly end: number; readonly entry: KeyState | Marker | null } | string | null;

/**
 * Parses either format, detected from the first byte. Throws a `Failure` at the first malformed item or at
 * the end of a truncated export, after yielding the items before it. `outcome` tells the user what has become
 * of those.
 */
export async function* readStates(
  chunks: AsyncIterable<unknown>,
  outcome: string,
): AsyncGenerator<KeyState[]> {
  let [held, count]: [Buffer, number] = [Buffer.alloc(0), 0];
  let parse: Parser | null = null;
  let hasKeys = false;
  const outcomeNow = (): string => (hasKeys ? outcome : "nothing was written");
  const markers = new ExportMarkers(outcomeNow);
  const refusal = (text: string) =>
    usage(
      `${parse === parseCommand ? "command" : "line"} ${count + 1} ${text}; ${outcomeNow()}`,
      "fix the entry and import the file again",
    );
  const lastNewline = Buffer.from("\n");
  async function* ended(): AsyncGenerator<Buffer> {
    for await (const chunk of chunks) yield chunk as Buffer;
    if (parse === parseLine) yield lastNewline;
  }
  for await (const chunk of ended()) {
    held = Buffer.concat([held, chunk]);
    if (held.length === 0) continue;
    parse ??= held[0] === 0x2a ? parseCommand : parseLine;
    const states: KeyState[] = [];
    let item = parse(held, 0);
    let at = 0;
    for (; item !== null && typeof item !== "string"; item = parse(held, at)) {
      const { entry } = item;
      if (entry !== null && "export" in entry) {
        yield states.splice(0);
        markers.pass(entry);
      } else if (entry !== null) {
        states.push(entry);
        markers.keys++;
        hasKeys = true;
      }
      at = item.end;
      if (entry !== null || parse === parseLine) count++;
    }
    yield states;
    held = held.subarray(at);
    if (chunk === lastNewline) markers.mustHaveEnded();
    if (item !== null) throw refusal(item);
    if (held.length > ITEM_BYTES_MAX) throw refusal(`is longer than ${ITEM_BYTES_MAX} bytes`);
  }
  markers.mustHaveEnded();
  if (held.length > 0) throw refusal("is truncated");
  if (parse === null)
    throw new Failure(
      EXIT.incomplete,
      "TRUNCATED",
      "the input is empty, which even an export of no keys is not",
      AGAIN,
    );
}

const AGAIN = "export the keys again, and check that kvorum export exits with 0";

/** Checks that each export in the input is complete. Concatenated parts of `--slots` make several. */
class ExportMarkers {
  /** The number of keys since the last marker. */
  keys = 0;
  #isOpen = false;
  readonly #outcome: () => string;

  constructor(outcome: () => string) {
    this.#outcome = outcome;
  }

  pass(next: Marker): void {
    if (next.export === "begin" && (next.version ?? VERSION) > VERSION)
      throw new Failure(
        EXIT.refused,
        "FORMAT",
        `the export has format version ${next.version}, but this release reads only version ${VERSION}; ${this.#outcome()}`,
        "import it with the kvorum release that wrote it, or a later one",
      );
    if (next.export === "begin") this.mustHaveEnded();
    else if (next.keys !== this.keys)
      throw this.#failure(
        `the export had ${next.keys} keys, but the input has ${this.keys}`,
        `if you have edited the export, remove its first and last lines; otherwise, ${AGAIN}`,
      );
    this.#isOpen = next.export === "begin";
    this.keys = 0;
  }

  mustHaveEnded(): void {
    if (this.#isOpen) throw this.#failure(`the export is truncated after ${keyCount(this.keys)}`, AGAIN);
  }

  #failure(text: string, next: string): Failure {
    return new Failure(EXIT.incomplete, "TRUNCATED", `${text}; ${this.#outcome()}`, next);
  }
}

/** Returns undefined if `text` is not JSON. */
function jsonOf(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

const parseLine: Parser = (bytes, at) => {
  const end = bytes.indexOf(0x0a, at) + 1;
  if (end === 0) return null;
  if (bytes.toString("latin1", at, at + "REDIS".length) === "REDIS")
    return "looks like an RDB file; load it into redis-server and import from redis://";
  let text: string;
  try {
    text = textOf(bytes.subarray(at, end), "the line");
  } catch (error) {
    if (!(error instanceof TextError)) throw error;
    return `${error.problem}, and use valueBase64 for binary data`;
  }
  if (text.trim() === "") return { end, entry: null };
  const json = jsonOf(text);
  if (json === undefined)
    return /^\*\d+\n$/.test(text)
      ? EDITED_RESP
      : "is not valid JSON; each line must be one complete object, as jq -c prints it";
  const { data, error } = line.safeParse(json);
  if (data === undefined) {
    const entry = marker.safeParse(json).data;
    if (entry !== undefined) return { end, entry };
    return `is invalid: ${error.issues.map(({ path, message }) => shownText([...path, message].join(": "))).join("; ")}`;
  }
  const key = bytesOf(data.key, data.keyBase64);
  if (key === null) return "needs either a 'key' or a 'keyBase64' field";
  const values = [data, ...(data.siblings ?? [])].toReversed().map(valueOf);
  if (data.deleted === true)
    return (data.value ?? data.valueBase64 ?? data.siblings) === undefined
      ? { end, entry: { key, values: [] } }
      : "is marked as deleted but has a value";
  return (
    values.find((each) => typeof each === "string") ?? {
      end,
      entry: { key, values: values.filter((each) => typeof each !== "string") },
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
  // Redis also skips blank lines between commands.
  if (CRLF.includes(bytes[from] ?? 0)) return { end: from + 1, entry: null };
  let at = from;
  const lengthAfter = (mark: string): number | null => {
    const end = bytes.indexOf(0x0a, at);
    if (end < 0) return null;
    const text = bytes.toString("latin1", at, end);
    at = end + 1;
    return text.startsWith(mark) && /^.\d{1,9}\r$/.test(text) ? Number(text.slice(1)) : NaN;
  };
  const words: Buffer[] = [];
  const count = lengthAfter("*");
  if (count === null) return null;
  if (Number.isNaN(count)) return EDITED_RESP;
  while (words.length < count) {
    const length = lengthAfter("$");
    if (length === null || at + length + CRLF.length > bytes.length) return null;
    if (!CRLF.equals(bytes.subarray(at + length, at + length + CRLF.length))) return "is not valid RESP";
    words.push(bytes.subarray(at, at + length));
    at += length + CRLF.length;
  }
  const [name, key, ...rest] = words;
  if (key === undefined) return OTHER_COMMAND;
  const entry = String(name) === "ECHO" ? marker.safeParse(jsonOf(String(key))).data : undefined;
  if (entry !== undefined) return { end: at, entry };
  const value = VALUE_READERS.get(String(name).toUpperCase())?.(rest) ?? OTHER_COMMAND;
  return typeof value === "string" ? value : { end: at, entry: { key, values: [value] } };
};

const EDITED_RESP = "is not valid RESP, which needs CRLF line endings and no byte order mark";
const OTHER_COMMAND =
  "is not supported: expected 'SET key value [PXAT ms]' or 'RESTORE key ms payload REPLACE ABSTTL'; send other commands with redis-cli --pipe";
/** Only bounds the memory of this process. The cluster applies its own limits to each key. */
const PAYLOAD_LIMITS = { maxValueBytes: VALUE_BYTES_CEILING, maxCollectionBytes: VALUE_BYTES_CEILING };

/** For each command, derives the value from the words after its key, or says why it is refused. */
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
