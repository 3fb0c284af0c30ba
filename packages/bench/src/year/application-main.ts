/**
 * The application of one region. It has a client for each workload, and sends requests at a constant rate,
 * whether or not earlier ones were answered. The arguments are its region and the rate of `GET` and `SET`.
 */
import { readFileSync } from "node:fs";
import { pathToFileURL } from "node:url";
import type { Cluster } from "ioredis";
import { GIVE_UP_MS } from "../open-loop/recorder.ts";
import { ArrivalSchedule } from "../open-loop/schedule.ts";
import { messageOf } from "../processes/failure.ts";
import { nowMs, WORKLOADS, type Outcome, type Workload } from "./outcomes.ts";

/** Each key is used once in a minute or so. A client therefore never waits for its own earlier request. */
const KEYS = 499;
const VALUE = "v".repeat(256);
const SEND_EVERY_MS = 10;
/** Increments are sent at this share of the rate, because each keeps the members of all regions busy. */
const INCR_SHARE = 0.4;

const [region = "", rate = ""] = process.argv.slice(2);
const { connect } = (await import(pathToFileURL(`${region}-client.mjs`).href)) as {
  connect: (username: string, password: string) => Cluster;
};

function run(workload: Workload): void {
  const isIncrement = workload === "INCR";
  const user = isIncrement ? "siblings" : workload;
  const client = connect(user, readFileSync(`${user}.password`, "utf8").trim());
  // The errors that matter reject a request.
  client.on("error", () => undefined);
  const schedule = new ArrivalSchedule(nowMs(), Number(rate) * (isIncrement ? INCR_SHARE : 1), Infinity);
  let sent = 0;
  setInterval(() => {
    for (let dueMs = schedule.take(nowMs()); dueMs !== null; dueMs = schedule.take(nowMs())) {
      const key = `${region}:${++sent % KEYS}`;
      // Every other increment is of one counter for which all regions compete.
      if (isIncrement) void report(workload, dueMs, client.incr(sent % 2 === 0 ? "shared" : `count:${key}`));
      else void report(workload, dueMs, sent % 2 === 0 ? client.set(key, VALUE) : client.get(key));
    }
  }, SEND_EVERY_MS);
}

async function report(workload: Workload, dueMs: number, request: Promise<unknown>): Promise<void> {
  const failure = await new Promise<string>((resolve) => {
    const timer = setTimeout(resolve, dueMs + GIVE_UP_MS - nowMs(), "slow");
    void request
      .then(() => (nowMs() - dueMs > GIVE_UP_MS ? "slow" : ""), messageOf)
      .then(resolve)
      .finally(() => clearTimeout(timer));
  });
  outcomes.push({ region, workload, dueMs, failure });
}

const outcomes: Outcome[] = [];
process.on("message", () => process.send?.({ kind: "outcomes", result: outcomes.splice(0) }));
process.on("disconnect", () => process.exit());
for (const workload of WORKLOADS) run(workload);
process.send?.({ kind: "started" });
