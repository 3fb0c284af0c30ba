/**
 * After the final healing, reads every key of the serial clients at every member, and increments each counter
 * once more.
 */
import type { GetResult, MemberId, OutcomeCode } from "@kvorum/core";
import type { RegisterAction } from "../history/register-model.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { NAMESPACE, keyBytes } from "../workloads/key-bytes.ts";
import type { HistoryRecorder } from "../workloads/recorder.ts";
import { beginSerial } from "../workloads/serial-stage.ts";
import { isDecidable, localReplicasOf } from "./keys.ts";

const TIMEOUT_MS = 10_000;
/**
 * Codes after which a request is retried. For example, a read that meets a corrupt copy may fail while the
 * copy is being replaced.
 */
const EXCUSED = ["CORRUPT", "CLOCK"];
const TRIES = 5;
const BETWEEN_TRIES_MS = 500;

export function readSerially(sim: SimCluster, recorder: HistoryRecorder): void {
  const keys = [...new Set(recorder.serial.map(({ key }) => key))].toSorted();
  for (const key of keys) {
    if (!isDecidable(sim, key)) continue;
    const first = sim.lasting.filter((member) => {
      const local = sim.regionOf(member).filter((other) => sim.lasting.includes(other));
      return local[0] === member;
    });
    for (const member of first) {
      const there = localReplicasOf(sim, member)(key);
      heal(sim, key, member, there.filter((replica) => sim.lasting.includes(replica)).length);
    }
    for (const member of sim.lasting) {
      ask(sim, recorder, key, member, { kind: "read", result: null });
      if (key.includes("count")) ask(sim, recorder, key, member, { kind: "increment", by: 1, result: null });
    }
  }
}

/**
 * Reads `key` from all local replicas, so that corrupt copies are replaced. A serial read asks only a
 * majority.
 */
function heal(sim: SimCluster, key: string, member: MemberId, replicas: number): void {
  if (replicas === 0) return;
  for (let tries = 1; tries <= TRIES; tries++) {
    const api = sim.member(member).process?.api ?? null;
    const answer: { code: OutcomeCode; isOver: boolean } = { code: "OK", isOver: api === null };
    const handler = {
      onGet: (_tag: number, result: GetResult): void => {
        answer.code = result.code;
        answer.isOver = true;
      },
    };
    const request = { namespace: NAMESPACE, key: keyBytes(key), r: replicas, metadataOnly: false } as const;
    api?.get({ ...request, repair: "before", timeoutMs: TIMEOUT_MS }, handler, 0);
    sim.passUntil(2 * TIMEOUT_MS, () => answer.isOver);
    if (answer.code !== "CORRUPT") return;
    sim.pass(BETWEEN_TRIES_MS);
  }
}

function ask(
  sim: SimCluster,
  recorder: HistoryRecorder,
  key: string,
  member: number,
  action: RegisterAction,
): void {
  for (let tries = 1; tries <= TRIES; tries++) {
    const operation = beginSerial(recorder, 0, key, action, tries === TRIES);
    let isOver = false;
    recorder.askSerial({ operation, member, timeoutMs: TIMEOUT_MS, onEnded: () => (isOver = true) });
    sim.passUntil(2 * TIMEOUT_MS, () => isOver);
    if (!EXCUSED.includes(operation.code)) {
      operation.isAfterHealing = true;
      return;
    }
    sim.pass(BETWEEN_TRIES_MS);
  }
}
