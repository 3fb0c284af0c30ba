/** `npm run bench -- micro`: runs the micro-benchmarks of hot functions with mitata. */
import { do_not_optimize, measure } from "mitata";
import { recordSubjects } from "../micro/record-subjects.ts";
import { ringSubjects } from "../micro/ring-subjects.ts";
import type { Subject } from "../micro/subject.ts";
import { wireSubjects } from "../micro/wire-subjects.ts";
import type { Ground } from "../systems/system.ts";
import { describeMachine, type Run } from "../rounds/machine.ts";
import { isChosen } from "../rounds/chosen.ts";

export interface MicroOptions {
  /** Minimum measuring time for each function. */
  readonly seconds: number;
  /** Measure only the functions whose name contains one of these strings. If empty, all functions. */
  readonly only: readonly string[];
  readonly onProgress: (text: string) => void;
}

export interface MicroRow {
  readonly name: string;
  readonly on: string;
  /** Time per call. The percentiles are taken over batches of calls. */
  readonly p50Ns: number;
  readonly p99Ns: number;
  readonly minNs: number;
}

export interface Micro extends Run {
  readonly kind: "micro";
  readonly rows: readonly MicroRow[];
}

const NS_OF_SECOND = 1e9;

export function allSubjects(): Subject[] {
  return [...wireSubjects(), ...recordSubjects(), ...ringSubjects()];
}

export async function runMicro({ work }: Ground, options: MicroOptions): Promise<Micro> {
  const rows: MicroRow[] = [];
  for (const { name, on, run } of allSubjects().filter((subject) => isChosen(subject.name, options.only))) {
    options.onProgress(`${name}: ${on}`);
    const found = await measure(() => do_not_optimize(run()), {
      min_cpu_time: options.seconds * NS_OF_SECOND,
    });
    rows.push({ name, on, p50Ns: found.p50, p99Ns: found.p99, minNs: found.min });
  }
  return {
    kind: "micro",
    at: new Date().toISOString(),
    machine: describeMachine(work),
    rows,
  };
}
