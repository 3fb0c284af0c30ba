/** The process of `StallProbe`. Each message begins or ends a measurement, and is answered. */
const TICK_MS = 2;
/** Node's timers may be this late on an idle machine. */
const LATE_MS_MAX = 1;

let timer: NodeJS.Timeout | undefined;
let startMs = 0;
let lastMs = 0;
let stalledMs = 0;
let longestMs = 0;

function tick(): void {
  const nowMs = performance.now();
  const lateMs = nowMs - lastMs - TICK_MS;
  lastMs = nowMs;
  longestMs = Math.max(longestMs, lateMs);
  stalledMs += Math.max(0, lateMs - LATE_MS_MAX);
}

process.on("disconnect", () => process.exit());
process.on("message", ({ kind }: { kind: "begin" | "end" }) => {
  clearInterval(timer);
  if (kind === "begin") {
    startMs = lastMs = performance.now();
    stalledMs = longestMs = 0;
    timer = setInterval(tick, TICK_MS);
    process.send?.({ kind });
  } else {
    tick();
    const stalledPercent = (100 * stalledMs) / (lastMs - startMs);
    process.send?.({ kind, result: { stallMs: longestMs, stalledPercent } });
  }
});
process.send?.({ kind: "ready" });
