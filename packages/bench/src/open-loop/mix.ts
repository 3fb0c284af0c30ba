/** Request mixes: those of YCSB, one with deletes, and one with every kind of command. */
import type { Random } from "@kvorum/core";

/** `modify` reads a key and then writes it. `discard` writes a key and then deletes it. Their latency covers both requests. */
export type RequestKind =
  | "read"
  | "write"
  | "delete"
  | "modify"
  | "discard"
  | "expire"
  | "increment"
  | "create"
  | "serial-read"
  | "scan";

/** The TTL that an `expire` request sets. Longer than any run, so no key expires. */
export const TTL_SECONDS = 86_400;
/** Number of keys that a `scan` requests. */
export const SCAN_COUNT = 10;

/** For two-step request kinds, the request that is sent when the first has succeeded. */
export const SECOND: Readonly<Partial<Record<RequestKind, RequestKind>>> = {
  modify: "write",
  discard: "delete",
};

export interface Mix {
  readonly name: MixName;
  /** Percentage of reads. The remaining requests are split evenly among the entries of `rest`. */
  readonly reads: number;
  readonly rest: readonly RequestKind[];
}

/** The mixes that correspond to YCSB workloads A, B and F. */
export const MIX_NAMES = ["50/50", "95/5", "modify"] as const;

export type MixName = (typeof MIX_NAMES)[number] | "reads" | "writes" | "discard" | "commands";

export const MIXES: Readonly<Record<MixName, Mix>> = {
  "50/50": { name: "50/50", reads: 50, rest: ["write"] },
  "95/5": { name: "95/5", reads: 95, rest: ["write"] },
  modify: { name: "modify", reads: 50, rest: ["modify"] },
  reads: { name: "reads", reads: 100, rest: [] },
  writes: { name: "writes", reads: 0, rest: ["write"] },
  discard: { name: "discard", reads: 50, rest: ["discard"] },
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
