/** `kvorum tour`: runs the steps on temporary clusters, and removes these however the tour ends. */
import { createInterface } from "node:readline";
import { accessOf, useAccess } from "../client/access.ts";
import { COMMAND } from "../dev/supervisor.ts";
import { StopSignal } from "../shell/stop-signal.ts";
import { wrapped } from "../output/wrap.ts";
import { EXIT } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import { claimPorts } from "./port-claim.ts";
import { type RunCommand, Stage, type StageDeps } from "./stage.ts";
import { PARTS } from "./steps.ts";
import { TemporaryCluster } from "./temporary-cluster.ts";

const INTRODUCTION = [
  "This tour shows how kvorum works in nine steps, on real members that it starts on this machine.",
  'A line with "$" is a shell command, and one with "member-1>" is a Redis command for that member.',
  'Replies show only the fields and rows that matter. "✓" marks a claim that was just checked against the cluster.',
].join(" ");

const CONCLUSION = [
  "All claims held. The members have stopped, and their files are gone.",
  `To try the same commands yourself, start a cluster with: ${COMMAND} dev`,
].join("\n");

/** Rejects with `Failure` if a claim is false or the tour cannot go on. Exits when interrupted. */
export async function runTour(pauses: boolean, terminal: Terminal, run: RunCommand): Promise<void> {
  const advice = pauses ? "" : " With --pause, the tour waits for you after each step.";
  await terminal.drain(`${wrapped("", INTRODUCTION + advice)}\n`);
  // The user's certificates and password are for another cluster.
  useAccess(accessOf({}, {}));
  const ports = await claimPorts();
  const stopSignal = new StopSignal();
  const reader = pauses ? createInterface({ input: process.stdin }) : null;
  const lines = reader?.[Symbol.asyncIterator]();
  const awaitReader = lines === undefined ? null : () => lines.next();
  try {
    for (const part of PARTS) {
      const cluster = new TemporaryCluster(part.shape, ports.base);
      try {
        await Promise.race([stopSignal.requested, runPart(part, { cluster, terminal, run, awaitReader })]);
      } finally {
        await cluster.close();
        // An interrupted step is still waiting for the members, and would keep the process alive.
        if (stopSignal.isRequested) exitInterrupted(terminal);
      }
    }
  } finally {
    reader?.close();
    ports.release();
  }
  await terminal.drain(`\n\n${CONCLUSION}\n`);
}

async function runPart(part: (typeof PARTS)[number], deps: Omit<StageDeps, "observer">): Promise<void> {
  const stage = new Stage({ ...deps, observer: part.observer });
  for (const [at, step] of part.steps.entries()) {
    const title = `${PARTS.flatMap(({ steps }) => steps).indexOf(step) + 1}. ${step.title}`;
    await stage.heading(title);
    if (at === 0) {
      await stage.say(part.description);
      await deps.cluster.start();
    }
    await step.run(stage);
    await stage.pause();
  }
}

function exitInterrupted(terminal: Terminal): never {
  terminal.err("\nkvorum: the tour was interrupted; its members have stopped, and their files are gone\n");
  process.exit(EXIT.incomplete);
}
