/** Waits until a member that was away is in sync again. */
import { BenchFailure } from "../processes/failure.ts";
import { askJson } from "../systems/ask.ts";
import type { KvorumCluster } from "../systems/kvorum.ts";
import { pause } from "../processes/pause.ts";

const LEVEL_SECONDS_MAX = 300;
const POLL_MS = 250;

/** Waits until no member holds hints for another. Returns the seconds elapsed since `sinceMs`. */
export function untilDelivered({ ports }: KvorumCluster, sinceMs: number): Promise<number> {
  return until(sinceMs, async () => {
    const kept = await Promise.all(ports.map((port) => keptForOthers(port)));
    return kept.every((count) => count === 0);
  });
}

/**
 * Waits until the replicas of all keys are equal. Returns the seconds from `sinceMs` to the start of the comparison that found them
 * equal. A full comparison is slow, so it starts only after anti-entropy has verified every member since `sinceMs`.
 */
export async function untilEqual({ ports }: KvorumCluster, sinceMs: number): Promise<number> {
  await until(sinceMs, async () => {
    const inSync = await Promise.all(ports.map((port) => verifiedSince(port, sinceMs)));
    return inSync.every(Boolean);
  });
  return until(sinceMs, async () => (await different(ports[0] ?? 0)) === 0);
}

async function until(sinceMs: number, isReached: () => Promise<boolean>): Promise<number> {
  while (performance.now() - sinceMs < LEVEL_SECONDS_MAX * 1000) {
    const atMs = performance.now();
    if (await isReached()) return (atMs - sinceMs) / 1000;
    await pause(POLL_MS);
  }
  throw new BenchFailure(
    "FAULT",
    `the member was not level ${LEVEL_SECONDS_MAX} s after it was started again`,
  );
}

async function keptForOthers(port: number): Promise<number> {
  const status = objectOf(await askJson(port, "KV.ADMIN", "STATUS"));
  const hints = objectOf(status["hints"]);
  return numberOf(hints["copies"]) + numberOf(hints["references"]);
}

async function verifiedSince(port: number, sinceMs: number): Promise<boolean> {
  const { exchanges } = objectOf(await askJson(port, "KV.ADMIN", "EXCHANGES"));
  const agoMs = performance.now() - sinceMs;
  return (
    Array.isArray(exchanges) &&
    exchanges.map(objectOf).every((exchange) => {
      const isWhole = numberOf(exchange["inSync"]) === numberOf(exchange["partitions"]);
      return isWhole && numberOf(exchange["verifiedAgeMs"]) < agoMs;
    })
  );
}

/** Counts the keys in namespace `default` whose replicas differ. NaN if a replica could not be asked. */
async function different(port: number): Promise<number> {
  let count = 0;
  for (let words: string[] | null = []; words !== null;) {
    const page = objectOf(await askJson(port, "KV.ADMIN", "VERIFY", ...words));
    if (Array.isArray(page["unasked"]) && page["unasked"].length > 0) return Number.NaN;
    count += numberOf(page["different"]);
    const cursor = page["cursor"];
    words = typeof cursor === "string" ? [cursor] : null;
  }
  return count;
}

/** Treats a missing reply as an empty object, whose fields `numberOf` then reads as NaN. */
function objectOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null ? { ...value } : {};
}

function numberOf(value: unknown): number {
  return typeof value === "number" ? value : Number.NaN;
}
