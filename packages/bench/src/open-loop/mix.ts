/** Request mixes: reads, writes, two ratios of them, and every kind of command. */
import type { Random } from "@kvorum/core";

export type RequestKind =
  | "read"
  | "write"
  | "delete"
  | "expire"
  | "increment"
  | "create"
  | "serial-read"
  | "scan";

/** The TTL that an `expire` request sets. Longer than any run, so no key expires. */
export const TTL_SECONDS = 86_400;
/** The fields of a session, as in a record of YCSB. */
export const SESSION_FIELDS = Array.from({ length: 10 }, (_, index) => `field${index}`);
/** Number of keys that a `scan` requests. */
export const SCAN_COUNT = 10;

/** Each entry of a mix is equally likely. */
const MIXES = {
  "50/50": ["read", "write"],
  "95/5": [...Array.from({ length: 19 }, () => "read" as const), "write"],
  reads: ["read"],
  writes: ["write"],
  commands: [
    "read",
    "read",
    "write",
    "write",
    "delete",
    "expire",
    "increment",
    "create",
    "serial-read",
    "scan",
  ],
} as const;

export type MixName = keyof typeof MIXES;

export function drawKind(mix: MixName, random: Random): RequestKind {
  return MIXES[mix][random.u32() % MIXES[mix].length] ?? "read";
}
