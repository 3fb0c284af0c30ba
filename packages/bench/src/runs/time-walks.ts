/** Times the commands that may have to look at all keys of a database. */
import { Redis } from "ioredis";

export const WALKS = ["KEYS", "SCAN", "RANDOMKEY", "DBSIZE", "FLUSHALL"] as const;

/** Median duration of each command, in ms. For `SCAN`, that of a complete iteration. */
export type WalkTimes = Readonly<Record<(typeof WALKS)[number], number>>;

const ROUNDS = 5;

async function median(walk: () => Promise<unknown>): Promise<number> {
  const times: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const startMs = performance.now();
    await walk();
    times.push(performance.now() - startMs);
  }
  return times.toSorted((a, b) => a - b)[Math.floor(ROUNDS / 2)] ?? 0;
}

export async function timeWalks(port: number): Promise<WalkTimes> {
  const redis = new Redis(port, "127.0.0.1");
  const scan = async (): Promise<void> => {
    let cursor = "0";
    do [cursor] = await redis.scan(cursor);
    while (cursor !== "0");
  };
  try {
    return {
      KEYS: await median(() => redis.keys("*")),
      SCAN: await median(scan),
      RANDOMKEY: await median(() => redis.randomkey()),
      DBSIZE: await median(() => redis.dbsize()),
      FLUSHALL: await median(() => redis.flushall()),
    };
  } finally {
    redis.disconnect();
  }
}
