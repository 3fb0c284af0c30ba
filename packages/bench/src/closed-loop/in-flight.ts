/** A closed-loop load generator that runs in this process, for a system whose client is a library. */
import type { Throughput } from "./redis-benchmark.ts";

/** Sends `operations` requests, keeping `inFlight` of them in flight at a time. Rejects on the first failure. */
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
      // Take the rate as soon as no request is left to start. Waiting for a last slow reply would understate the
      // throughput under full load.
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
