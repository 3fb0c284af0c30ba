/** Measures what each event of a year costs the applications of one cluster. */
import { writeFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { GIVE_UP_MS } from "../open-loop/recorder.ts";
import { BenchFailure } from "../processes/failure.ts";
import { progress } from "../processes/progress.ts";
import { RunResources } from "../processes/run-resources.ts";
import type { ServerProcess } from "../processes/server-process.ts";
import { describeRun, runLine } from "../rounds/machine.ts";
import type { YearEvent } from "./events.ts";
import { guideClientSource } from "./guide-client.ts";
import { applicationHostOf, FIRST_REGION, LabCluster, membersOf } from "./lab-cluster.ts";
import { costOf, isWithin, nowMs, WORKLOADS, type Outcome, type Period, type Workload } from "./outcomes.ts";
import type { YearRow } from "./results.ts";

export interface YearOptions {
  /** The time in which the fixed cost is measured. The running cost is measured for twice as long. */
  readonly seconds: number;
  readonly dir?: string;
}

/** `GET` and `SET` requests per second under each policy, from all regions together. */
const RATE = 15;
/** Nine members use one of two cores even while idle, so they get fewer requests. */
const RATE_IN_REGIONS = 6;
/** A fault that comes and goes could escape a single run of `kvorum status`. */
const STATUS_SAMPLES = 3;
/** An event is over when the cluster is healthy, and has served all requests for this long. */
const CALM_MS = 3_000;
const RECOVERY_SECONDS_MAX = 240;
const APPLICATION = fileURLToPath(new URL("application-main.js", import.meta.url));

/** Passes each row to `onRow`, and returns the errors of the events that could not be measured. */
export async function runYear(
  regions: number,
  events: readonly YearEvent[],
  options: YearOptions,
  onRow: (row: YearRow) => void,
): Promise<string[]> {
  const waiting = [...events];
  const errors: string[] = [];
  // After an error, the remaining events get a new cluster.
  while (waiting.length > 0)
    await RunResources.use(options.dir, async (resources) => {
      const run = runLine(describeRun(resources));
      const stage = await YearStage.start(resources, regions, options.seconds);
      for (let event = waiting.shift(); event !== undefined; event = waiting.shift())
        try {
          onRow({ regions, event: event.name, ...(await stage.measure(event)), run });
        } catch (error) {
          if (!(error instanceof BenchFailure)) throw error;
          errors.push(`${event.name} (${regions} × 3 members) was not measured: ${error.message}`);
          progress(errors.at(-1) ?? "");
          return;
        }
    });
  return errors;
}

class YearStage {
  readonly #cluster: LabCluster;
  readonly #applications: readonly ServerProcess[];
  readonly #seconds: number;
  #outcomes: Outcome[] = [];
  #measured = 0;

  static async start(resources: RunResources, regions: number, seconds: number): Promise<YearStage> {
    const cluster = await LabCluster.start(resources, regions);
    const rate = String(regions === 1 ? RATE : RATE_IN_REGIONS / regions);
    const applications = cluster.regions.map((region) => {
      writeFileSync(cluster.path(`${region}-client.mjs`), guideClientSource(region));
      const host = applicationHostOf(region);
      const [program = "", ...words] = cluster.nodeOn(host, APPLICATION, region, rate);
      return resources.spawn(host, program, words, { hasIpc: true });
    });
    await Promise.all(applications.map((application) => application.nextMessage("started")));
    const stage = new YearStage(cluster, applications, seconds);
    await stage.#untilCalm();
    return stage;
  }

  private constructor(cluster: LabCluster, applications: readonly ServerProcess[], seconds: number) {
    this.#cluster = cluster;
    this.#applications = applications;
    this.#seconds = seconds;
  }

  async measure(event: YearEvent): Promise<Pick<YearRow, "costs" | "statusCodes">> {
    const cluster = this.#cluster;
    // The members take turns, so that a series of different faults does not look like one member that flaps.
    const member = membersOf(FIRST_REGION)[this.#measured++ % 3] ?? "";
    // A fault also hits the requests that are in flight when it begins.
    const fromMs = nowMs() - GIVE_UP_MS;
    const start = pause(1000 * this.#seconds);
    let running: Period = { fromMs, toMs: fromMs };
    let statusCodes: number[] = [];
    if ("run" in event) await Promise.all([event.run(cluster, member), start]);
    else {
      const repair = await event.begin(cluster, member);
      await start;
      const runningFromMs = nowMs();
      statusCodes = await this.#sampleStatus(member);
      // Requests that are in flight at the repair belong to the fixed cost.
      running = { fromMs: runningFromMs, toMs: nowMs() - GIVE_UP_MS };
      await repair();
    }
    const whole = { fromMs, toMs: await this.#untilCalm() };
    if (event.isBetweenRegions === true) for (const name of cluster.members) cluster.lab.drop(name, []);
    // A region without a working uplink cannot serve what a majority decides, so its users must go elsewhere.
    const isExempt = ({ workload, region }: Outcome): boolean =>
      (workload === "strong" || workload === "INCR") &&
      region === FIRST_REGION &&
      event.isBetweenRegions === true &&
      "begin" in event;
    const counted = this.#outcomes.filter((outcome) => isWithin(whole, outcome) && !isExempt(outcome));
    this.#outcomes = this.#outcomes.filter(({ dueMs }) => dueMs >= whole.toMs);
    progress(`${event.name} (${cluster.regions.length} × 3 members): ${summaryOf(counted, whole)}`);
    const under = (workload: Workload) =>
      costOf(
        counted.filter((outcome) => outcome.workload === workload),
        whole,
        running,
      );
    return {
      costs: {
        siblings: under("siblings"),
        INCR: under("INCR"),
        merge: under("merge"),
        strong: under("strong"),
      },
      statusCodes,
    };
  }

  /** Returns the exit codes of `kvorum status`, and takes as long as the running cost is measured. */
  async #sampleStatus(faulty: string): Promise<number[]> {
    const codes: number[] = [];
    while (codes.length < STATUS_SAMPLES) {
      const interval = pause((2000 * this.#seconds) / STATUS_SAMPLES);
      codes.push((await this.#cluster.ask(["status"], faulty)).code);
      await interval;
    }
    return codes;
  }

  /** Waits until the cluster has recovered, and returns the time up to which all outcomes are known. */
  async #untilCalm(): Promise<number> {
    const deadlineMs = nowMs() + 1000 * RECOVERY_SECONDS_MAX;
    for (;;) {
      const { code, output } = await this.#cluster.ask(["status"]);
      const fromMs = nowMs();
      await pause(CALM_MS + GIVE_UP_MS);
      await this.#collectOutcomes();
      const calm = { fromMs, toMs: fromMs + CALM_MS };
      const bad = this.#outcomes.find((outcome) => isWithin(calm, outcome) && outcome.failure !== "");
      if (code === 0 && bad === undefined) return calm.toMs;
      if (nowMs() > deadlineMs) {
        const why =
          bad === undefined ? output : `a request of the workload ${bad.workload} got "${bad.failure}"`;
        throw new BenchFailure("WAIT", `the cluster is not healthy after ${RECOVERY_SECONDS_MAX} s: ${why}`);
      }
    }
  }

  async #collectOutcomes(): Promise<void> {
    for (const application of this.#applications) {
      application.checkRunning();
      const reply = application.nextMessage("outcomes");
      application.notify({ kind: "outcomes" });
      this.#outcomes.push(...((await reply) as Outcome[]));
    }
  }
}

/** Says which requests were bad, and in which seconds of the event. */
function summaryOf(outcomes: readonly Outcome[], { fromMs, toMs }: Period): string {
  const lines = WORKLOADS.flatMap((workload) => {
    const bad = outcomes.filter((outcome) => outcome.workload === workload && outcome.failure !== "");
    const seconds = new Set(bad.map(({ dueMs }) => Math.floor((dueMs - fromMs - GIVE_UP_MS) / 1000)));
    const failures = new Set(bad.map(({ failure }) => failure.slice(0, 60)));
    const when = [...seconds].toSorted((one, other) => one - other).join(" ");
    return bad.length === 0
      ? []
      : [`  ${workload}: ${bad.length} bad (${[...failures].join("; ")}) at ${when} s`];
  });
  return [`${outcomes.length} requests in ${Math.round((toMs - fromMs) / 1000)} s`, ...lines].join("\n");
}
