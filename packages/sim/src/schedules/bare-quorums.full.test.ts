/** Tests that a replica which hangs delays only the first of the writes that rely on it, and only briefly. */
import * as core from "@kvorum/core";
import type { CoreCode } from "../environment/core-code.ts";
import type { SimMember } from "../environment/sim-member.ts";
import { patch } from "../mutants/mutant.ts";
import { formed } from "../scenarios/script.ts";
import { testPlanted } from "./planted.fixture.ts";

const PROPOSAL = "coordinator/cas/proposal-operation.ts";
/** A write takes about a millisecond here. It may lose one hedge delay, of 2 to 3 ms. */
const PROMPT_MS = 2;
const HEDGED_MS = 5;

/** Stalls each peer of the coordinator in turn, too briefly to be suspected, after a series of writes. */
function stalling(stall: (member: SimMember) => void, isConditional: boolean) {
  return (code: CoreCode): readonly string[] => {
    const disk = { writeUs: 10, syncUs: 20, readUs: 10 };
    const { script, sim, key } = formed(code, { limits: core.DEFAULT_LIMITS, disk });
    const tookMs = (): number => {
      let isDone = false;
      let passedMs = 0;
      const write = isConditional ? null : script.put(1, key);
      const value = Uint8Array.of(1);
      if (isConditional) script.conditional(1, key, { change: "put", value }, () => (isDone = true));
      for (; passedMs < 100 && !isDone && write?.ending !== "ok"; passedMs++) sim.pass(1);
      return passedMs;
    };
    return [2, 3].flatMap((id) => {
      for (let count = 0; count < 400; count++) tookMs();
      stall(sim.member(id));
      const late = Array.from({ length: 20 }, tookMs).filter((ms) => ms > PROMPT_MS);
      sim.member(id).resume();
      sim.member(id).disk.hang(null);
      if (late.some((ms) => ms > HEDGED_MS)) return [`a write waits for member ${id}`];
      return late.length > 1 ? [`${late.length} writes rely on member ${id}`] : [];
    });
  };
}

const pause = (member: SimMember): void => member.pause();
const syncsHang = stalling(({ disk }) => disk.hang("syncs"), true);

testPlanted([
  {
    bug: "a clock round never probes its spare",
    problem: /a write waits/,
    patches: [patch("coordinator/write/clock-round.ts", "timers.nowMs() + spares.nextDelayMs()", "Infinity")],
    run: stalling(pause, false),
  },
  {
    bug: "a proposer never asks its spare",
    problem: /a write waits/,
    patches: [patch(PROPOSAL, "this.#watch(spares.nextDelayMs());", "")],
    run: stalling(pause, true),
  },
  {
    bug: "a replica that was late is still relied on",
    problem: /a write waits|writes rely on/,
    patches: [patch("coordinator/operation/spares.ts", "this.#reliedOnUntilMs.delete(replica);", ";")],
    run: syncsHang,
  },
]);
