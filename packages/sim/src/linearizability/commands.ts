/** The commands that clients draw, and their replies as the model expects them. */
import type { Prng } from "@kvorum/core";
import { pick } from "../environment/draws.ts";
import type { Command } from "./history.ts";

/**
 * Times to live are multiples of this many seconds, which is longer than any run. So no value expires, and a
 * reply of TTL, rounded to a multiple, tells which command set the expiry.
 */
const TTL_UNIT = 2_000_000;

/**
 * In these templates, `#` becomes a number that is unique within the key, `@` a unique time to live, and `?`
 * one of a few fields.
 */
const ANY_TYPE = ["DEL", "EXPIRE @", "EXPIRE @", "EXPIRE @ NX", "PERSIST", "TTL"] as const;
const OVERWRITES = [
  "SET #",
  "SET #",
  "SET # EX @",
  "SET # NX",
  "SET # XX",
  "SET # KEEPTTL",
  "GETSET #",
] as const;
const STRINGS = [...ANY_TYPE, ...OVERWRITES, "GET", "GET", "GETDEL", "GETEX EX @", "GETEX PERSIST"] as const;
const HASHES = ["HSET ? #", "HSET ? #", "HINCRBY ? #", "HINCRBY ? #", "HDEL ?", "HGETALL"] as const;
const SETS = ["SADD #", "SADD #", "SADD #", "SPOP", "SPOP", "SMEMBERS"] as const;

/** The commands for each kind of key, weighted by repetition. */
const MIXES = {
  string: [...STRINGS, "APPEND ,#", "APPEND ,#", "APPEND ,#", "APPEND ,#"],
  counter: [...STRINGS, ...Array.from({ length: 12 }, () => "INCRBY #")],
  hash: [...ANY_TYPE, ...HASHES, ...HASHES],
  set: [...ANY_TYPE, ...SETS, ...SETS],
  mixed: [...STRINGS, ...HASHES, ...SETS, "DEL", "DEL", "INCRBY #", "APPEND ,#"],
} as const;

export type Mix = keyof typeof MIXES;

/** Together, these commands read all that a key of any type holds. */
export const READ_ALL: readonly [Command, ...Command[]] = [["GET"], ["HGETALL"], ["SMEMBERS"], ["TTL"]];

export function drawMix(random: Prng): Mix {
  return pick(random, ["string", "counter", "hash", "set", "mixed"]);
}

/**
 * Draws a command whose arguments are made from `unique`, so that a reply shows which writes came before it.
 */
export function drawCommand(random: Prng, mix: Mix, unique: number): Command {
  return commandOf(pick<string>(random, MIXES[mix]), random, unique);
}

export function commandOf(template: string, random: Prng, unique: number): Command {
  const [name = "", ...args] = template
    .replace("#", String(unique * 1_001))
    .replace("@", String(unique * TTL_UNIT))
    .replace("?", pick(random, ["a", "b", "c"]))
    .split(" ");
  return [name, ...args];
}

/** Whether a key of this kind gets SETs. */
export function hasOverwrites(mix: Mix): boolean {
  return MIXES[mix].some((template) => template === "SET #");
}

/** Draws a read that suits the key. */
export function drawRead(random: Prng, mix: Mix): Command {
  return [pick(random, [mix === "hash" ? "HGETALL" : mix === "set" ? "SMEMBERS" : "GET", "TTL"])];
}

/**
 * Whether an error is a command's normal reply to the key's type or value, rather than a failure of the
 * request.
 */
export function isReply({ message }: Error): boolean {
  return message.startsWith("WRONGTYPE") || message.startsWith("ERR value is not an integer");
}

export function replyText([name]: Command, reply: unknown): string {
  if (reply === null) return "nil";
  if (reply instanceof Error) return reply.message.split(" ", 1)[0] ?? "";
  if (name === "TTL" && Number(reply) >= 0) return String(Math.round(Number(reply) / TTL_UNIT) * TTL_UNIT);
  if (!Array.isArray(reply)) return Buffer.isBuffer(reply) ? reply.toString() : JSON.stringify(reply);
  const items = reply.map(String);
  const fields = items.flatMap((item, at) => (at % 2 === 0 ? [`${item}=${items[at + 1]}`] : []));
  return (name === "HGETALL" ? fields : items).toSorted().join(" ");
}
