/** Common uses of Redis, against any site. */
import type { Site } from "./site.fixture.ts";

export interface Limited {
  /** The replies to all increments, sorted by their numbers. */
  readonly counts: readonly string[];
  /** The reply to `TTL` in the end. */
  readonly ttl: string;
}

/** The usual rate limiter: `INCR`, and `EXPIRE` if that gave 1. Six clients, spread over the members, ask `each` times. */
export function limit(site: Site, key: string, each: number, done: (limited: Limited) => void): void {
  const counts: string[] = [];
  let running = 6;
  for (let client = 0; client < 6; client++) {
    const line = site.connect(1 + (client % site.members));
    const ask = (left: number): void => {
      if (left > 0) {
        line.send([["INCR", key]], (reply) => {
          counts.push(reply);
          if (reply === ":1\r\n") line.send([["EXPIRE", key, "6000"]], () => ask(left - 1));
          else ask(left - 1);
        });
      } else if (--running === 0) {
        counts.sort(byCount);
        line.send([["TTL", key]], (ttl) => done({ counts, ttl }));
      }
    };
    ask(each);
  }
}

/** Orders the replies to increments. */
export function byCount(a: string, b: string): number {
  return Number(a.slice(1)) - Number(b.slice(1));
}

/** The replies to so many increments of a new counter. */
export function counted(count: number): string[] {
  return Array.from({ length: count }, (_, index) => `:${index + 1}\r\n`);
}

/** The reply to `TTL` for the limiter's key, however slow the machine is. */
export const LIMITER_TTL = /^:[56]\d\d\d\r\n$/;
