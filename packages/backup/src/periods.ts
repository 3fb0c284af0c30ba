/** Set operations on periods of time. Times are whole ms since 1970. */
import { NEVER } from "@kvorum/core/for-backup";

/** From `fromMs` to `toMs`, both included. */
export interface Period {
  readonly fromMs: number;
  readonly toMs: number;
}

export function contains({ fromMs, toMs }: Period, ms: number): boolean {
  return fromMs <= ms && ms <= toMs;
}

/** Sorts periods, joins those that overlap or touch, and drops those that are empty. */
export function united(periods: readonly Period[]): Period[] {
  const result: Period[] = [];
  for (const { fromMs, toMs } of periods.toSorted((a, b) => a.fromMs - b.fromMs)) {
    const last = result.at(-1);
    if (fromMs > toMs) continue;
    if (last === undefined || last.toMs + 1 < fromMs) result.push({ fromMs, toMs });
    else result[result.length - 1] = { ...last, toMs: Math.max(last.toMs, toMs) };
  }
  return result;
}

export function outside(periods: readonly Period[]): Period[] {
  const inside = united(periods);
  const starts = [0, ...inside.map(({ toMs }) => toMs + 1)];
  return united(starts.map((fromMs, at) => ({ fromMs, toMs: (inside[at]?.fromMs ?? NEVER + 1) - 1 })));
}

export function without(periods: readonly Period[], others: readonly Period[]): Period[] {
  return periods.length === 0 ? [] : outside([...outside(periods), ...others]);
}

export function intersected(periods: readonly Period[], others: readonly Period[]): Period[] {
  return without(periods, outside(others));
}

/** Divides all time into the periods that begin at 0 and at each of `starts`. */
export function dividedAt(starts: readonly number[]): Period[] {
  const sorted = [...new Set([0, ...starts])].filter((ms) => ms <= NEVER).sort((a, b) => a - b);
  return sorted.map((fromMs, at) => ({ fromMs, toMs: (sorted[at + 1] ?? NEVER + 1) - 1 }));
}
