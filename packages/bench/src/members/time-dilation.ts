/**
 * A hook that is preloaded into a member (`node --import`) to slow its clocks and timers by a factor, so that
 * a share of a core appears to it as a whole one. D. Gupta et al. describe this in "DieCast: Testing
 * Distributed Systems with an Accurate Scale Model" (NSDI 2008).
 *
 * The query of the hook's URL has the `factor`, and in `sinceMs` the real time from which the wall clocks of
 * all members run slowly.
 */
const { searchParams } = new URL(import.meta.url);
const factor = Number(searchParams.get("factor"));
const sinceMs = Number(searchParams.get("sinceMs"));

const [wallMs, monoMs] = [Date.now.bind(Date), performance.now.bind(performance)];
Date.now = () => Math.floor(sinceMs + (wallMs() - sinceMs) / factor);
performance.now = () => monoMs() / factor;

/** Node runs a timer with a longer delay at once. */
const DELAY_MS_MAX = 2 ** 31 - 1;

for (const name of ["setTimeout", "setInterval"] as const) {
  const real = globalThis[name];
  const slowed = (callback: () => void, ms = 0, ...args: []) =>
    real(callback, Math.min(ms * factor, DELAY_MS_MAX), ...args);
  Object.assign(globalThis, { [name]: slowed });
}
