import type { Redis } from "ioredis";

/** Keys with their values and expiration times, all as Latin-1 text. */
export type Contents = Record<string, string>;

/**
 * Reads all keys with commands that Redis has too, so that the code under test has no part in the comparison.
 */
export async function contentsOf(client: Redis): Promise<Contents> {
  const entryOf = async (key: Buffer): Promise<[string, string][]> => {
    const [value, expiryMs] = await Promise.all([valueText(client, key), client.pexpiretime(key)]);
    return value === null ? [] : [[key.toString("latin1"), `${value} until ${expiryMs}`]];
  };
  const keys = await keysOf(client);
  // A scan is in the order of slots. A client that reads in that order is treated as a cluster client, and
  // gets MOVED.
  keys.sort((one, other) => one.compare(other));
  const entries: [string, string][] = [];
  for (let at = 0; at < keys.length; at += 200)
    entries.push(...(await Promise.all(keys.slice(at, at + 200).map(entryOf))).flat());
  return Object.fromEntries(entries);
}

/** Reads page by page, because on a busy machine, KEYS and a burst of reads exceed their time limits. */
async function keysOf(client: Redis): Promise<Buffer[]> {
  const keys: Buffer[] = [];
  for (let cursor: string | null = "0"; cursor !== null;) {
    try {
      const [next, page]: [Buffer, Buffer[]] = await client.scanBuffer(cursor, "COUNT", 200);
      keys.push(...page);
      cursor = String(next) === "0" ? null : String(next);
    } catch (error) {
      // A page can time out too, and its error advises this retry.
      if (!String(error).includes("retry with the same cursor")) throw error;
    }
  }
  return keys;
}

/** A string as it is, and a collection as its type and its sorted entries. Null if the key has gone. */
async function valueText(client: Redis, key: Buffer): Promise<string | null> {
  const type = await client.type(key);
  if (type === "list")
    return `list ${(await client.lrangeBuffer(key, 0, -1)).map((each) => each.toString("latin1")).join()}`;
  if (type === "zset") {
    // Redis before 7.2 prints scores with more digits.
    const items = ((await client.call("ZRANGE", key, 0, -1, "WITHSCORES")) as unknown[]).flat().map(String);
    return `zset ${items.map((item, at) => (at % 2 === 0 ? item : Number(item.replace("inf", "Infinity")))).join()}`;
  }
  if (type !== "hash" && type !== "set") return (await client.getBuffer(key))?.toString("latin1") ?? null;
  const entries =
    type === "set"
      ? (await client.smembersBuffer(key)).map((member) => member.toString("latin1"))
      : Object.entries(await client.hgetallBuffer(key)).map(
          ([field, value]) => `${field}=${value.toString("latin1")}`,
        );
  return entries.length === 0 ? null : `${type} ${entries.toSorted().join()}`;
}
