/** Counters and hashes for HTTP requests. Each function resolves to the body of a response, or rejects with `HttpProblem`. */
import { type Bytes, type ValueType, decodeItems, parseInt64 } from "@kvorum/core";
import type { z } from "zod";
import { bytesJson, bytesOf } from "./json-bytes.ts";
import * as schemas from "./key-schemas.ts";
import { type KeyReadResult, NO_VALUE, type KeyTarget, read, wordsOf } from "./keys.ts";
import { HttpProblem } from "./problem.ts";

/** The overhead of each field or value, counted against a batch's response limit. It bounds the time that encoding takes. */
const ITEM_BYTES = 32;

export async function getCounter(target: KeyTarget, options: schemas.ReadOptions): Promise<object> {
  const { value, expires_ms: expiresMs } = await newest(target, options, "string");
  const count = parseInt64(value);
  if (count === null) throw HttpProblem.of("ERR value is not an integer or out of range");
  return { value: String(count), expiresMs };
}

/** `charge` is called with the size of the response, in parts, and may throw to refuse it. */
export async function getHash(
  target: KeyTarget,
  options: schemas.ReadOptions,
  charge?: (bytes: number) => void,
): Promise<object> {
  const { value, expires_ms: expiresMs } = await newest(target, options, "hash");
  charge?.(value.length);
  const items = decodeItems(value) ?? [];
  charge?.(items.length * ITEM_BYTES);
  const item = (name: string, at: number): object => bytesJson(name, Buffer.from(items[at] ?? []));
  const fields = Array.from({ length: items.length / 2 }, (_, at) => ({
    ...item("field", 2 * at),
    ...item("value", 2 * at + 1),
  }));
  return { fields, expiresMs };
}

export async function increment(
  target: KeyTarget,
  body: z.output<typeof schemas.INCREMENT>,
): Promise<object> {
  const { by = 1, field, fieldBase64 } = body;
  const fieldArgs = (field ?? fieldBase64) === undefined ? [] : ["FIELD", bytesOf(field, fieldBase64)];
  return { value: String(await change(target, "KV.INCR", [String(by), ...fieldArgs], body)) };
}

export async function changeHash(
  target: KeyTarget,
  body: z.output<typeof schemas.HASH_CHANGE>,
): Promise<object> {
  const { set = [], delete: deleted = [] } = body;
  const words = [
    ...set.flatMap((each) => [
      "SET",
      bytesOf(each.field, each.fieldBase64),
      bytesOf(each.value, each.valueBase64),
    ]),
    ...deleted.flatMap((each) => ["DEL", bytesOf(each.field, each.fieldBase64)]),
  ];
  return schemas.HASH_CHANGED.parse(await change(target, "KV.FIELDS", words, body));
}

function change(
  { client, namespace, key }: KeyTarget,
  name: string,
  words: readonly (Bytes | string)[],
  { ttlMs, timeoutMs }: Pick<schemas.WriteOptions, "ttlMs" | "timeoutMs">,
): Promise<unknown> {
  const options = wordsOf({ ttl: ttlMs, timeout: timeoutMs });
  return client.call(namespace, [name, key, ...words, ...options]);
}

/** Reads the newest of a key's siblings, because updates are applied to that sibling. */
async function newest(
  target: KeyTarget,
  options: schemas.ReadOptions,
  wanted: ValueType,
): Promise<KeyReadResult["versions"][number]> {
  const [version] = (await read(target, options)).versions;
  if (version === undefined) throw NO_VALUE;
  const type = version.type?.toString() ?? "string";
  if (type !== wanted) throw HttpProblem.of(`WRONGTYPE the key holds a ${type}`);
  return version;
}
