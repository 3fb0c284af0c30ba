/** The application of one region, which is its argument. It answers each `Plan` with its cells. */
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import type { Cluster } from "ioredis";
import { Latencies } from "../open-loop/latencies.ts";
import { POLICIES, commandsOf, type Cell, type Plan } from "./plan.ts";
import { sendAtRate } from "./send-at-rate.ts";

/** The keys are used in turn, and reads are half a turn ahead of writes, so no request waits for another. */
const KEYS = 200;
const VALUE = randomBytes(128).toString("hex");
/** The command timeout of the guide's client, which ioredis does not apply while it has no connection. */
const FAILED_MS = 6_000;

const [region = ""] = process.argv.slice(2);
const { connect } = (await import(pathToFileURL(`${region}-client.mjs`).href)) as {
  connect: (username: string, password: string) => Cluster;
};

const SENDERS: Record<Cell["command"], (client: Cluster, index: number) => Promise<unknown>> = {
  GET: (client, index) => client.get(`${region}:${(index + KEYS / 2) % KEYS}`),
  SET: (client, index) => client.set(`${region}:${index % KEYS}`, VALUE),
  INCR: (client, index) => client.incr(`count:${region}:${index % KEYS}`),
};

// Each command has its own client, because a reply would have to wait for slower ones on its connection.
const streams = POLICIES.flatMap((policy) =>
  commandsOf(policy).map((command) => {
    const client = connect(policy, readFileSync(`${policy}.password`, "utf8").trim());
    // The errors that matter reject a request.
    client.on("error", () => undefined);
    return { policy, command, client };
  }),
);

function run({ policy, perSecond, seconds, delayMs }: Plan): Promise<Cell[]> {
  const own = streams.filter((stream) => stream.policy === policy);
  const cells = own.map(async ({ command, client }, at) => {
    const latencies = new Latencies();
    let failed = 0;
    // The clients take turns, instead of all sending at the same moment.
    await pause(delayMs + (1000 * at) / own.length / perSecond);
    await sendAtRate(perSecond, seconds, async (index, dueMs) => {
      const answer = SENDERS[command](client, index).then(
        () => true,
        () => false,
      );
      const isAnswered = await Promise.race([answer, pause(FAILED_MS, false)]);
      if (!isAnswered) failed++;
      latencies.record(isAnswered ? performance.now() - dueMs : FAILED_MS);
    });
    return { region, policy, command, failed, ...latencies.summary() };
  });
  return Promise.all(cells);
}

process.on(
  "message",
  (plan: Plan) => void run(plan).then((result) => process.send?.({ kind: "cells", result })),
);
process.on("disconnect", () => process.exit());
process.send?.({ kind: "started" });
