/** A closed loop in this process, for a system whose client is a library. */
import type { Throughput } from "./redis-benchmark.ts";

/** Keeps so many requests under way until all are answered. The first failure ends it. */
export async function keepInFlight(
  inFlight: number,
  operations: number,
  request: (index: number) => Promise<void>,
): Promise<Throughput> {
  const latenciesMs = new Float64Array(operations);
  const startMs = performance.now();
  let begun = 0;
  let answered = 0;
  let perSecond = 0;
  const loop = async (): Promise<void> => {
    while (begun < operations) {
      const index = begun++;
      const atMs = performance.now();
      await request(index);
      latenciesMs[index] = performance.now() - atMs;
      answered++;
      // The rate is that under full load: the wait for a last slow request would distort it.
      if (begun === operations && perSecond === 0)
        perSecond = (1000 * answered) / (performance.now() - startMs);
    }
  };
  try {
    await Promise.all(Array.from({ length: inFlight }, loop));
  } finally {
    begun = operations;
  }
  latenciesMs.sort();
  const at = (part: number): number => latenciesMs[Math.floor(part * operations)] ?? 0;
  return { operations, perSecond, p50Ms: at(0.5), p99Ms: at(0.99) };
}
