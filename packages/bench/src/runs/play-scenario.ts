/** Runs one fault scenario under open-loop load, in three phases: "before", "during" and "after". */
import type { Scenario } from "../faults/scenarios.ts";
import type { DriverProcess } from "../open-loop/driver-process.ts";
import type { DriverLoad, DriverTarget } from "../open-loop/plan.ts";
import type { DriverReport } from "../open-loop/recorder.ts";
import { pause } from "../processes/pause.ts";

export interface PlayParts {
  readonly driver: DriverProcess;
  readonly target: DriverTarget;
  readonly load: DriverLoad;
  readonly perSecond: number;
  /** Minimum duration of the phase "during". */
  readonly phaseSeconds: number;
  /** Minimum duration of the phases "before" and "after". Default: `phaseSeconds`. */
  readonly calmSeconds?: number;
  /** Minimum duration of the phase "after", if it differs from that of "before". */
  readonly afterSeconds?: number;
}

/** Delay between the end of the phase "before" and the fault, so that the fault hits few requests that count as "before". */
const GAP_MS = 250;
/** Nominal length of the load, longer than any scenario. `driver.finish()` ends it earlier. */
const RUN_SECONDS_MAX = 3600;

export async function playScenario<Stage>(
  { prepare, before, strike, mend, check, share = 1 }: Scenario<Stage>,
  stage: Stage,
  {
    driver,
    target,
    load,
    perSecond,
    phaseSeconds,
    calmSeconds = phaseSeconds,
    afterSeconds = calmSeconds,
  }: PlayParts,
): Promise<DriverReport> {
  await prepare?.(stage);
  const mode = {
    kind: "open",
    perSecond: share * perSecond,
    seconds: RUN_SECONDS_MAX,
    phase: "before",
  } as const;
  const report = driver.open(target, load, mode);
  // Avoid an unhandled rejection until the report is awaited below.
  report.catch(() => undefined);
  await driver.hasBegun();
  let mendedMs = 0;
  try {
    await Promise.all([before?.(stage), pause(calmSeconds * 1000)]);
    driver.mark("during");
    await pause(GAP_MS);
    await Promise.all([strike(stage), pause(phaseSeconds * 1000)]);
    driver.mark("after");
    mendedMs = performance.now();
    await Promise.all([mend(stage), pause(afterSeconds * 1000)]);
  } finally {
    driver.finish();
    await report;
  }
  await check?.(stage, mendedMs);
  return report;
}
