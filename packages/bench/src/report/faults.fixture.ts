/** Builders of fault-run results, for tests of the report tables. */
import type { DriverReport, PhaseReport } from "../open-loop/recorder.ts";
import { A_MACHINE } from "../rounds/machine.fixture.ts";
import { noFindings } from "../runs/fault-stage.ts";
import type { Faults } from "../runs/run-faults.ts";

export function phase(
  name: string,
  p99Ms: number,
  errors = 0,
  codes: PhaseReport["codes"] = {},
): PhaseReport {
  const latencies = { count: 100, p50Ms: 1, p99Ms, p999Ms: 2 * p99Ms, maxMs: 99 };
  return {
    name,
    seconds: 10,
    ...latencies,
    errors,
    codes,
    ofAll: { p50Ms: 1, p99Ms },
    refusedP99Ms: 0,
    p99MsByKind: {},
  };
}

export function report(...phases: PhaseReport[]): DriverReport {
  return { phases, seconds: [], lateness: { count: 0, p50Ms: 0, p99Ms: 0, p999Ms: 0, maxMs: 0 } };
}

export function faults(rows: Faults["rows"], levelSeconds: readonly number[] = []): Faults {
  return {
    kind: "faults",
    at: "2026-01-02T03:04:05.000Z",
    machine: A_MACHINE,
    perSecond: 12_000,
    keys: 100_000,
    massKeys: 0,
    rows,
    ...noFindings(),
    levelSeconds: [...levelSeconds],
    residentBytes: [],
  };
}
