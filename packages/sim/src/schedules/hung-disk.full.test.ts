/**
 * The disk of a key's first replica hangs while its process keeps running and answering pings. Clients of the
 * other members must see no failure, and the member's own clients must get a definite refusal. The member
 * must serve again when the disk does.
 */
import { toyChange } from "@kvorum/core/for-simulator";
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import { StallChecker } from "../checkers/stalls.ts";
import type { Operation } from "../history/history.ts";
import { patch } from "../mutants/mutant.ts";
import { formed } from "../scenarios/script.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { Hang } from "../environment/disk.ts";
import { testPlanted } from "./planted.fixture.ts";

const { diskTimeoutMs, requestTimeoutMs: timeoutMs } = core.DEFAULT_LIMITS;
const STEP_MS = 250;
/** Duration of the hang. It outlasts any request that began before the member noticed the hang. */
const HANG_MS = 2 * diskTimeoutMs + timeoutMs;

/** Runs the scenario with the given kind of disk calls hanging, and returns a description of each problem. */
function hang(code: CoreCode, calls: Hang): string[] {
  const { script, sim, key } = formed(code, {
    members: 5,
    limits: { ...core.DEFAULT_LIMITS, scrubIntervalMs: 0 },
  });
  // Write a key and restart the member: it reads its engine for unknown keys only if the engine held rows at
  // startup.
  script.ok(script.put(1, key, { replicas: 3 }));
  sim.member(1).kill();
  sim.member(1).boot();
  script.awaitFullyUp();
  const checker = new StallChecker(sim);
  const { disk, process } = sim.member(1);
  const asked: Operation[] = [];
  const conditionals: string[] = [];
  disk.hang(calls);
  // The member takes this write before it has noticed the hang.
  const early = script.put(1, `{${key}}early`, { timeoutMs });
  for (let step = 0; step < HANG_MS / STEP_MS; step++) {
    const member = 2 + (step % 4);
    // The hash tag gives all these keys the same replicas.
    asked.push(
      script.put(member, `{${key}}${step % 3}`, { timeoutMs }),
      script.get(member, key, { timeoutMs }),
    );
    const increment = { ...toyChange("increment"), timeoutMs };
    script.conditional(member, `{${key}}counter`, increment, ({ code: end }) => conditionals.push(end));
    sim.pass(STEP_MS);
    checker.poll();
  }
  const own = [script.put(1, key), script.get(1, key)].map((one) => script.ended(one).code);
  const seenAs = sim
    .member(2)
    .process?.api?.status()
    .peers.find(({ id }) => id === 1)?.state;
  const state = process?.api?.status().state;
  sim.pass(timeoutMs);
  disk.hang(null);
  const isBack = sim.passUntil(1_000, () => sim.isFullyUp(sim.ids));
  let count = "";
  const read = toyChange("increment");
  script.conditional(
    1,
    `{${key}}counter`,
    read,
    ({ bytes }) => (count = new TextDecoder().decode(bytes ?? undefined)),
  );
  sim.pass(1_000);
  return [
    ...checker.violations.map(({ text }) => text),
    ...asked
      .filter(({ ending }) => ending !== "ok")
      .map(({ kind, code: end }) => `a ${kind} ended in ${end}`),
    ...conditionals.filter((end) => end !== "OK").map((end) => `an increment ended in ${end}`),
    ...(early.ending === "ok" || early.code === "LOADING" ? [] : [`an early write ended in ${early.code}`]),
    ...own.filter((end) => end !== "LOADING").map((end) => `a request at the member itself ended in ${end}`),
    ...(state === "stalled" && seenAs === "stalled"
      ? []
      : [`the member's state is ${state}, and its peer reports it as ${seenAs}`]),
    ...(isBack ? [] : ["the member did not resume serving"]),
    ...(count === String(HANG_MS / STEP_MS + 1) ? [] : [`the counter is at ${count}`]),
  ];
}

test("a completely hung disk does not affect the clients of other members", () => {
  expect(hang(core, "all")).toEqual([]);
});

test("a process pause is not mistaken for a disk stall", () => {
  const { script, sim, key } = formed(core);
  const first = sim.member(1);
  script.reserveClocks(1);
  first.disk.hang("syncs");
  script.ok(script.put(1, key));
  sim.pass(500);
  first.pause();
  sim.pass(5 * diskTimeoutMs);
  first.resume();
  sim.pass(100);
  first.disk.hang(null);
  script.awaitFullyUp();
  expect(script.reported("disk-stalled")).toBe(0);
});

testPlanted([
  {
    bug: "a member does not monitor its disk",
    problem: /ms, and the member has not noticed/,
    patches: [patch("cluster/peers/links.ts", "this.#deps.disk.onBeat();", "")],
    run: (code) => hang(code, "syncs"),
  },
  {
    bug: "writes that wait for a stalled disk are left to time out",
    problem: /an early write ended in TIMEOUT/,
    patches: [patch("member/member.ts", "operation.onDiskStalled()", "operation")],
    run: (code) => hang(code, "reads"),
  },
]);
