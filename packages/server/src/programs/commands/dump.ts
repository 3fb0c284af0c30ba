/** DUMP and RESTORE, with payloads that Redis reads and writes too. */
import type { Bytes } from "@kvorum/core";
import { argument } from "../../protocol/arguments.ts";
import { isWord } from "../../protocol/command-table.ts";
import { OK } from "../../protocol/reply.ts";
import { decodePayload, encodePayload } from "./dump-payload.ts";
import { expiryTime } from "./expiry-time.ts";
import { type KeyCommand, SYNTAX_ERROR, fail, integerAt, keyCommands } from "./key-command.ts";

export const DUMP_COMMANDS: readonly KeyCommand[] = keyCommands("generic", {
  "dump 2 2.6.0 readonly": {
    summary: "Serialize a key's value for RESTORE, in kvorum or Redis",
    carriesValues: true,
    apply(key) {
      const { held } = key;
      return held === null ? null : encodePayload(held, (us) => key.charge(us));
    },
  },
  "restore -4 2.6.0 write denyoom": {
    summary: "Create a key from a DUMP payload",
    apply(key, args) {
      const { replaces, isAbsolute } = optionsOf(args);
      if (key.exists && !replaces) fail("BUSYKEY Target key name already exists.");
      const ttl = integerAt(args, 2);
      if (ttl < 0) fail("ERR Invalid TTL value, must be >= 0");
      const { error, expiryMs } = expiryTime(
        key,
        isAbsolute ? "pxat" : "px",
        argument(args, 2),
        "restore",
        "allowed",
      );
      if (error !== "") fail(error);
      const { type, value } = decodePayload(argument(args, 3), key.limits, (us) => key.charge(us));
      key.replace(value, ttl === 0 ? 0 : expiryMs, type);
      return OK;
    },
    acl: { keyFlags: ["OW", "update"], categories: ["dangerous"] },
  },
});

/** Parses the options of RESTORE. `IDLETIME` and `FREQ` have no effect, because nothing is evicted. */
function optionsOf(args: readonly Bytes[]): { replaces: boolean; isAbsolute: boolean } {
  const seen = new Set<string>();
  for (let i = 4; i < args.length; i++) {
    const option = ["replace", "absttl", "idletime", "freq"].find((each) => isWord(argument(args, i), each));
    seen.add(option ?? fail(SYNTAX_ERROR));
    if (option === "replace" || option === "absttl") continue;
    if (++i === args.length || (seen.has("idletime") && seen.has("freq"))) fail(SYNTAX_ERROR);
    const amount = integerAt(args, i);
    if (option === "idletime" && amount < 0) fail("ERR Invalid IDLETIME value, must be >= 0");
    if (option === "freq" && (amount < 0 || amount > 255))
      fail("ERR Invalid FREQ value, must be >= 0 and <= 255");
  }
  return { replaces: seen.has("replace"), isAbsolute: seen.has("absttl") };
}
