/** Examines the types and sizes of the keys in one database of one Redis server. */
import { ITEM_EXTRA_BYTES } from "@kvorum/core";
import { CEILINGS, type CompatibilityFinding, sizeFindings } from "@kvorum/server/compatibility";
import { shownBytes } from "../output/printable.ts";
import { COUNT, type RedisNode, supportedType } from "../transfer/redis-source.ts";
import type { CompatibilityReport } from "./report.ts";

/** A collection that uses more Redis memory than this exceeds every limit and is not read. Also limits the size of one read batch. */
const MEMORY_BYTES_MAX = 32 * CEILINGS.maxCollectionBytes;

/** Examines one page of a scan. */
export async function examineKeys(
  node: RedisNode,
  database: number,
  keys: readonly Buffer[],
  report: CompatibilityReport,
): Promise<void> {
  const add = (key: Buffer, findings: readonly CompatibilityFinding[]): void => {
    for (const each of findings) report.add(each, `key ${shownBytes(key, 60)} in database ${database}`);
  };
  const addSize = (key: Buffer, type: string, bytes: number): void =>
    add(key, sizeFindings(`a ${type}`, type === "string" ? "maxValueBytes" : "maxCollectionBytes", bytes));
  const collections: { key: Buffer; type: string }[] = [];
  for (const [at, { type, length }] of (await node.describe(keys)).entries()) {
    const key = keys[at] as Buffer;
    if (type === "none") continue;
    report.keys++;
    add(key, sizeFindings("a key", "keyBytesMax", key.length));
    if (supportedType(type) === undefined)
      add(key, [{ level: "problem", text: `the type ${type} is not supported` }]);
    else if (type === "string") addSize(key, type, length);
    else if (length * ITEM_EXTRA_BYTES > CEILINGS.maxCollectionBytes) addSize(key, type, Infinity);
    else collections.push({ key, type });
  }
  const memory = await Promise.all(
    collections.map(({ key }) => node.ask(COUNT, "MEMORY", "USAGE", key, "SAMPLES", "0")),
  );
  const groups: Buffer[][] = [];
  let capacity = -1;
  for (const [at, { key, type }] of collections.entries()) {
    // Where MEMORY is refused, each collection is read by itself.
    const bytes = memory[at] ?? MEMORY_BYTES_MAX;
    if (bytes > MEMORY_BYTES_MAX) addSize(key, type, Infinity);
    else if (bytes > capacity) {
      groups.push([key]);
      capacity = MEMORY_BYTES_MAX - bytes;
    } else {
      groups.at(-1)?.push(key);
      capacity -= bytes;
    }
  }
  for (const group of groups)
    for (const { key, values } of (await node.read(group, 0, Infinity)).states)
      for (const { type, value } of values) addSize(key, type, value.length);
}
