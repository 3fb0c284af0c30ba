/** Request mixes: reads, writes, half of each, and every kind of command. */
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
/** Number of keys that a `scan` requests. */
export const SCAN_COUNT = 10;

export interface Mix {
  readonly name: MixName;
  /** Percentage of reads. The remaining requests are split evenly among the entries of `rest`. */
  readonly reads: number;
  readonly rest: readonly RequestKind[];
}

export type MixName = "50/50" | "reads" | "writes" | "commands";

export const MIXES: Readonly<Record<MixName, Mix>> = {
  "50/50": { name: "50/50", reads: 50, rest: ["write"] },
  reads: { name: "reads", reads: 100, rest: [] },
  writes: { name: "writes", reads: 0, rest: ["write"] },
  commands: {
    name: "commands",
    reads: 20,
    rest: ["write", "write", "delete", "expire", "increment", "create", "serial-read", "scan"],
  },
};

export function drawKind({ reads, rest }: Mix, random: Random): RequestKind {
  const drawn = random.u32() % 100;
  return drawn < reads ? "read" : (rest[drawn % rest.length] ?? "read");
}
