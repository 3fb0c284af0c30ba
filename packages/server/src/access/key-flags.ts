/**
 * Describes how each command uses its keys, with the flags of Redis's key specifications. The flags decide whether a
 * user needs read permission for a key (`%R~`) to run the command.
 */
import type { Bytes } from "@kvorum/core";

/** Flags by command. `access` means that the reply reveals the value; `insert`, `update` and `delete` mean that it is written. */
const KEY_FLAGS: ReadonlyMap<string, readonly string[]> = new Map([
  ["append", ["RW", "insert"]],
  ["getdel", ["RW", "access", "delete"]],
  ...each("del unlink", ["RM", "delete"]),
  ...each("exists memory|usage strlen touch type", ["RO"]),
  ...each("expire expireat persist pexpire pexpireat setrange", ["RW", "update"]),
  ...each("msetnx setnx", ["OW", "insert"]),
  ...each("mset psetex set setex", ["OW", "update"]),
]);

/**
 * Defaults for commands not in `KEY_FLAGS`. They demand the most rights, because replies such as `KV.PUT`'s may show
 * other versions.
 */
const READS = ["RO", "access"];
const READS_AND_WRITES = ["RW", "access", "update"];

/** Options of `SET` that return the old value or compare with it. */
const READING_OPTION = /^(get|ifd?(eq|ne))$/i;
const OPTION_BYTES_MAX = 5;

/** Returns the key flags of one call. `args` is the whole command, including its name. */
export function keyFlags(
  command: { readonly name: string; readonly effect: string },
  args: readonly Bytes[],
): readonly string[] {
  if (command.name === "set" && args.length > 3 && args.slice(3).some(isReadingOption))
    return READS_AND_WRITES;
  return KEY_FLAGS.get(command.name) ?? (command.effect === "write" ? READS_AND_WRITES : READS);
}

function isReadingOption(word: Bytes): boolean {
  return word.length <= OPTION_BYTES_MAX && READING_OPTION.test(String.fromCharCode(...word));
}

function each(names: string, flags: readonly string[]): [string, readonly string[]][] {
  return names.split(" ").map((name) => [name, flags]);
}
