/** Commands on hashes, with Redis's rules and error texts. */
import { type Bytes, addDecimals } from "@kvorum/core";
import { argument } from "../../protocol/arguments.ts";
import { OK, type Reply } from "../../protocol/reply.ts";
import { listed, namesOf, randomEntries, removeAll, scan } from "./collections.ts";
import { type KeyCommand, bigIntegerAt, fail, keyCommands, wrongArity } from "./key-command.ts";
import type { KeyState } from "./key-state.ts";
import { decimalSum, integerSum } from "./strings.ts";

export const HASH_COMMANDS: readonly KeyCommand[] = keyCommands("hash", {
  "hget 3 2.0.0 readonly fast": {
    summary: "Get the value of a field",
    carriesValues: true,
    apply: (key, args) => valueOf(key, argument(args, 2)),
  },
  "hmget -3 2.0.0 readonly fast": {
    summary: "Get the values of the given fields",
    carriesValues: true,
    apply: (key, args) => valuesOf(key, args.slice(2)),
  },
  "hgetall 2 2.0.0 readonly": {
    summary: "Get all fields and values",
    carriesValues: true,
    apply: (key) => ({ map: key.entries("hash").items() }),
  },
  "hkeys 2 2.0.0 readonly": {
    summary: "Get all fields",
    carriesValues: true,
    apply: (key) => namesOf(listed(key, "hash")),
  },
  "hvals 2 2.0.0 readonly": {
    summary: "Get all values",
    carriesValues: true,
    apply: (key) => listed(key, "hash").map((entry) => argument(entry, 1)),
  },
  "hlen 2 2.0.0 readonly fast": {
    summary: "Count the fields",
    apply: (key) => key.entries("hash").size,
    acl: { keyFlags: ["RO"] },
  },
  "hexists 3 2.0.0 readonly fast": {
    summary: "Check whether a field exists",
    apply: (key, args) => Number(valueOf(key, argument(args, 2)) !== null),
    acl: { keyFlags: ["RO"] },
  },
  "hstrlen 3 3.2.0 readonly fast": {
    summary: "Get the length of a field's value",
    apply: (key, args) => valueOf(key, argument(args, 2))?.length ?? 0,
    acl: { keyFlags: ["RO"] },
  },
  "hrandfield -2 6.2.0 readonly": {
    summary: "Get random fields",
    carriesValues: true,
    apply: (key, args) => randomEntries(key, "hash", args, "withvalues", (entry) => entry),
  },
  "hscan -3 2.8.0 readonly": {
    summary: "Get the fields that match a pattern, in one page",
    carriesValues: true,
    apply: (key, args) => scan(key, "hash", args),
  },
  "hset -4 2.0.0 write denyoom fast": {
    summary: "Set fields and return the number added",
    apply: (key, args) => setAll(key, args.slice(2), "hset"),
    acl: { keyFlags: ["RW", "update"] },
  },
  "hmset -4 2.0.0 write denyoom fast": {
    summary: "Set fields",
    apply(key, args) {
      setAll(key, args.slice(2), "hmset");
      return OK;
    },
    acl: { keyFlags: ["RW", "update"] },
  },
  "hsetnx 4 2.0.0 write denyoom fast": {
    summary: "Set a field if it does not exist",
    apply: (key, args) => (valueOf(key, argument(args, 2)) === null ? setAll(key, args.slice(2)) : 0),
    acl: { keyFlags: ["RW", "insert"] },
  },
  "hdel -3 2.0.0 write fast": {
    summary: "Delete fields; deletes the key if no fields remain",
    apply: (key, args) => removeAll(key, "hash", args.slice(2)),
    acl: { keyFlags: ["RW", "delete"] },
  },
  "hincrby 4 2.0.0 write denyoom fast": {
    summary: "Increment the integer value of a field",
    apply(key, args) {
      const field = argument(args, 2);
      const step = bigIntegerAt(args, 3);
      const sum = integerSum(valueOf(key, field), step, "ERR hash value is not an integer");
      key.put("hash", [field, Buffer.from(sum.toString())], argument(args, 3));
      return sum;
    },
  },
  "hincrbyfloat 4 2.6.0 write denyoom fast": {
    summary: "Increment the value of a field by a floating-point number",
    apply(key, args) {
      const field = argument(args, 2);
      const step = argument(args, 3);
      const checked = addDecimals(step, step);
      if (checked === "invalid") fail("ERR value is not a valid float");
      if (checked === "infinite") fail("ERR value is NaN or Infinity");
      const { sum, amount } = decimalSum(key, valueOf(key, field), step, "ERR hash value is not a float");
      key.put("hash", [field, sum], amount);
      return sum;
    },
  },
});

function valueOf(key: KeyState, field: Bytes): Bytes | null {
  return key.entries("hash").get(field)?.[1] ?? null;
}

function valuesOf(key: KeyState, fields: readonly Bytes[]): Reply {
  const values = fields.map((field) => valueOf(key, field));
  // A field may be named many times, so the reply can be far larger than the hash.
  key.charge(values.reduce((sum, value) => sum + (value?.length ?? 0), 0) / 200);
  return values;
}

/** Sets fields from alternating names and values. Returns the number of new fields. */
function setAll(key: KeyState, pairs: readonly Bytes[], command = "hset"): number {
  if (pairs.length % 2 !== 0) fail(wrongArity(command));
  let added = 0;
  for (let i = 0; i < pairs.length; i += 2) if (key.put("hash", pairs.slice(i, i + 2))) added++;
  return added;
}
