/** Commands on keys of any type: existence, deletion and expiry. */
import type { Bytes } from "@kvorum/core";
import { argument, latin1 } from "../../protocol/arguments.ts";
import { isWord } from "../../protocol/command-table.ts";
import type { Reply } from "../../protocol/reply.ts";
import { type ExpiryUnit, expiryTime } from "./expiry-time.ts";
import { type Definition, type KeyCommand, fail, keyCommands } from "./key-command.ts";
import type { KeyState } from "./key-state.ts";

const ABSENT = -2;
const WITHOUT_TTL = -1;

const DELETE = {
  lastKey: -1,
  eachKey: "sum",
  apply: remove,
  acl: { keyFlags: ["RM", "delete"] },
  plainWrite: "del",
} as const;
const COUNT = {
  lastKey: -1,
  eachKey: "sum",
  isMetadataOnly: true,
  apply: (key: KeyState) => Number(key.exists),
  acl: { keyFlags: ["RO"] },
} as const;

/** The unit of the time in each variant of EXPIRE. */
const EXPIRE_UNITS = { expire: "ex", pexpire: "px", expireat: "exat", pexpireat: "pxat" } as const;

export const GENERIC_COMMANDS: readonly KeyCommand[] = keyCommands("generic", {
  "del -2 1.0.0 write": { ...DELETE, summary: "Delete keys; not atomic across keys" },
  "unlink -2 4.0.0 write fast": { ...DELETE, summary: "Delete keys; same as DEL" },
  "exists -2 1.0.0 readonly fast": { ...COUNT, summary: "Count the given keys that exist" },
  "touch -2 3.2.1 readonly fast": {
    ...COUNT,
    summary: "Count the given keys that exist; kvorum does not track access times",
  },
  "type 2 1.0.0 readonly fast": {
    summary: "Get the type of a key: string, hash, set, zset, list, or none",
    isMetadataOnly: true,
    apply: (key) => ({ status: key.type ?? "none" }),
    acl: { keyFlags: ["RO"] },
  },
  "expire -3 1.0.0 write fast": expiring("expire", "Set the time to live of a key in seconds"),
  "pexpire -3 2.6.0 write fast": expiring("pexpire", "Set the time to live of a key in milliseconds"),
  "expireat -3 1.2.0 write fast": expiring(
    "expireat",
    "Set the expiration time of a key as a Unix timestamp in seconds",
  ),
  "pexpireat -3 2.6.0 write fast": expiring(
    "pexpireat",
    "Set the expiration time of a key as a Unix timestamp in milliseconds",
  ),
  "ttl 2 1.0.0 readonly fast": expiryQuery("ex", "Get the time to live of a key in seconds"),
  "pttl 2 2.6.0 readonly fast": expiryQuery("px", "Get the time to live of a key in milliseconds"),
  "expiretime 2 7.0.0 readonly fast": expiryQuery(
    "exat",
    "Get the expiration time of a key as a Unix timestamp in seconds",
  ),
  "pexpiretime 2 7.0.0 readonly fast": expiryQuery(
    "pxat",
    "Get the expiration time of a key as a Unix timestamp in milliseconds",
  ),
  "persist 2 2.2.0 write fast": {
    summary: "Remove the expiration time of a key",
    apply(key) {
      if (key.expiryMs === 0) return 0;
      key.persist();
      return 1;
    },
    acl: { keyFlags: ["RW", "update"] },
    plainWrite: "persist",
  },
});

function remove(key: KeyState): Reply {
  const { exists } = key;
  key.delete();
  return Number(exists);
}

/** Defines a command that reports a key's expiry in `unit`. Seconds are rounded, as in Redis. */
function expiryQuery(unit: ExpiryUnit, summary: string): Definition {
  return {
    summary,
    isMetadataOnly: true,
    apply({ exists, expiryMs, nowMs }) {
      if (expiryMs === 0) return exists ? WITHOUT_TTL : ABSENT;
      const ms = unit.endsWith("at") ? expiryMs : Math.max(0, expiryMs - nowMs);
      return unit.startsWith("p") ? ms : Math.floor((ms + 500) / 1000);
    },
  };
}

function expiring(name: keyof typeof EXPIRE_UNITS, summary: string): Definition {
  return {
    summary,
    apply(key, args) {
      const { nx, xx, gt, lt } = conditionsOf(args);
      const { error, expiryMs } = expiryTime(key, EXPIRE_UNITS[name], argument(args, 2), name, "allowed");
      if (error !== "") fail(error);
      if (!key.exists) return 0;
      if (args.length > 3) {
        // A key without an expiry counts as expiring later than any time.
        const before = key.expiryMs === 0 ? Infinity : key.expiryMs;
        if (
          (nx && before < Infinity) ||
          (xx && before === Infinity) ||
          (gt && expiryMs <= before) ||
          (lt && expiryMs >= before)
        )
          return 0;
      }
      key.expire(expiryMs);
      return 1;
    },
    acl: { keyFlags: ["RW", "update"] },
    plainWrite: { expireIn: EXPIRE_UNITS[name] },
  };
}

function conditionsOf(args: readonly Bytes[]): Record<"nx" | "xx" | "gt" | "lt", boolean> {
  const found = { nx: false, xx: false, gt: false, lt: false };
  for (const word of args.slice(3)) {
    const option = (["nx", "xx", "gt", "lt"] as const).find((each) => isWord(word, each));
    found[option ?? fail(`ERR Unsupported option ${latin1(word.subarray(0, 128))}`)] = true;
  }
  if (found.nx && (found.xx || found.gt || found.lt))
    fail("ERR NX and XX, GT or LT options at the same time are not compatible");
  if (found.gt && found.lt) fail("ERR GT and LT options at the same time are not compatible");
  return found;
}
