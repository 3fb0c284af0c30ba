/** What requests do: the mixes of YCSB, one that deletes, and one with each kind of command. */
import type { Random } from "@kvorum/core";

/** `modify` reads a key, then writes it; `discard` writes one, then deletes it. Their latency is that of both requests. */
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

/** What an `expire` sets: longer than any run. */
export const TTL_SECONDS = 86_400;
/** Keys that a `scan` asks for. */
export const SCAN_COUNT = 10;

/** What follows when the first request of two has been answered. */
export const SECOND: Readonly<Partial<Record<RequestKind, RequestKind>>> = {
  modify: "write",
  discard: "delete",
};

export interface Mix {
  readonly name: MixName;
  /** Per cent; what is left is shared evenly by the entries of `rest`. */
  readonly reads: number;
  readonly rest: readonly RequestKind[];
}

/** YCSB A, B and F. */
export const MIX_NAMES = ["50/50", "95/5", "modify"] as const;

export type MixName = (typeof MIX_NAMES)[number] | "discard" | "commands";

export const MIXES: Readonly<Record<MixName, Mix>> = {
  "50/50": { name: "50/50", reads: 50, rest: ["write"] },
  "95/5": { name: "95/5", reads: 95, rest: ["write"] },
  modify: { name: "modify", reads: 50, rest: ["modify"] },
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
