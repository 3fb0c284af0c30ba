/** Tests connections between members that break and are re-established under load. */
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import { Script, formed } from "../scenarios/script.ts";

test("requests of any size may follow the handshake in the same event-loop iteration", () => {
  const script = new Script({ members: 2, code: core, change: { iterationUsMax: 3_000 } });
  script.form();
  const key = script.keyAt(1, 2);
  for (let round = 0; round < 20; round++) {
    script.sim.network.reset(1, 2);
    for (let i = 0; i < 300; i++) {
      script.put(1, key, { valueBytes: 20_000 });
      script.sim.pass(0.5);
    }
    script.awaitFullyUp();
  }
  expect(script.reported("peer-up")).toBeGreaterThan(20);
  expect(script.reported("protocol-violation")).toBe(0);
});

test("a one-way partition is detected as quickly as a two-way partition", () => {
  const { script } = formed(core);
  const key = script.keyAt(2, 3, 1);
  script.sim.network.cut(1, 2);
  script.sim.pass(1_000);
  expect(script.sim.member(1).process?.api?.reachable(2)).toBe(false);
  const write = script.ok(script.put(1, key));
  expect(write.endedUs - write.invokedUs).toBeLessThan(100_000);
  expect(write.holders.toSorted((a, b) => a - b)).toEqual([1, 3]);
  script.sim.network.heal(1, 2);
  script.awaitFullyUp();
});

// A TCP connection to a dead process looks alive until something is sent on it, and those bytes are lost.
test("large requests are not sent to a dead process once its successor has connected", () => {
  const { script, key } = formed(core);
  const large = { valueBytes: 200_000, replicas: 3, timeoutMs: 5_000 };
  for (let round = 0; round < 5; round++) {
    script.sim.member(3).powerCut("everything");
    script.sim.member(3).boot();
    script.awaitFullyUp();
    const write = script.ok(script.put(1, key, large));
    const read = script.ok(script.get(2, key, large));
    expect(read.values).toEqual([write.id]);
    for (const { invokedUs, endedUs } of [write, read]) expect(endedUs - invokedUs).toBeLessThan(1_000_000);
  }
});

test("reads and writes succeed with one of three replicas down or paused, and fail immediately with two down", () => {
  const { script, key } = formed(core);
  script.sim.member(1).kill();
  script.sim.pass(1_000);
  script.ok(script.put(2, key));
  script.sim.member(1).boot();
  script.awaitFullyUp();
  script.sim.member(1).pause();
  script.sim.pass(1_000);
  const last = script.ok(script.put(3, key));
  expect(script.ok(script.get(2, key)).values).toEqual([last.id]);
  script.sim.member(2).kill();
  script.sim.pass(1_000);
  const refused = script.ended(script.put(3, key));
  expect(refused.code).toBe("QUORUM");
  expect(refused.endedUs - refused.invokedUs).toBeLessThan(1_000);
  script.sim.healAll();
  script.awaitFullyUp();
  expect(script.valuesAt(1, key)).toEqual([last.id]);
});
