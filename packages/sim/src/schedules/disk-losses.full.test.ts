/**
 * A counter is incremented through all members while one member after another gets an empty disk or an old
 * copy of its own. During each recovery, members are killed, isolated or slow. No counter value may be
 * returned by two increments.
 */
import * as core from "@kvorum/core";
import { Prng } from "@kvorum/core";
import { toyChange } from "@kvorum/core/for-simulator";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { loadPatchedCore } from "../mutants/patched-core.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { keyText } from "../workloads/key-bytes.ts";
import { Script } from "../scenarios/script.ts";

const SEEDS = IS_NIGHTLY ? 150 : 12;

class Scenario {
  readonly #random: Prng;
  readonly #script: Script;
  readonly #key: string;
  readonly #given = new Set<number>();
  #highest = 0;
  wrong = "";

  constructor(seed: number, code: CoreCode) {
    this.#random = new Prng(seed);
    const machines = [0, 1, 2].map(() => ({ clockOffsetMs: this.#below(3) * 1_500, clockDriftPpm: 0 }));
    this.#script = new Script({ members: 3, code, change: { machines } });
    this.#script.form();
    this.#key = this.#script.keyAt(1, 2, 3);
  }

  run(): void {
    const { sim } = this.#script;
    for (let i = 0; i < 5; i++) this.#askSome(300);
    const copies = sim.members.map(({ disk }) => disk.copy());
    for (let losses = 2 + this.#below(3); losses > 0 && this.wrong === ""; losses--) {
      for (let i = this.#below(8); i > 0; i--) this.#askSome(200);
      this.#disturb();
      const victim = sim.member(this.#anyone());
      victim.kill();
      const copy = copies[victim.id - 1];
      if (this.#below(2) === 0 || copy === undefined) victim.disk.lose();
      else {
        victim.disk.restoreSnapshot(copy);
        victim.disk.suspectedLoss = {
          text: "a copy",
          resolve: () => void (victim.disk.suspectedLoss = null),
        };
      }
      victim.boot();
      for (let i = this.#below(15); i > 0; i--) {
        this.#askSome(300);
        this.#interfere();
      }
      for (const { disk } of sim.members) disk.heal();
      sim.healLinks(sim.ids);
      for (const member of sim.members) member.boot();
      if (!sim.passUntil(120_000, () => sim.isFullyUp(sim.ids)))
        this.wrong ||= "the cluster did not become healthy";
      this.#ask(this.#anyone(), true);
      sim.pass(300);
    }
  }

  /** Randomly slows a disk, cuts a link and slows a link, then sends a few requests. */
  #disturb(): void {
    const { sim } = this.#script;
    if (this.#below(3) === 0) sim.member(this.#anyone()).disk.slowness = 1 + this.#below(200);
    if (this.#below(3) === 0) sim.cut(this.#anyone(), this.#anyone());
    if (this.#below(3) === 0) sim.network.slow(this.#anyone(), this.#anyone(), 1 + this.#below(2_000));
    this.#askSome(5);
  }

  #interfere(): void {
    const { sim } = this.#script;
    const any = sim.member(this.#anyone());
    const what = this.#below(12);
    if (what === 0) any.kill();
    else if (what === 1) any.powerCut("everything");
    else if (what === 2) sim.cut(this.#anyone(), this.#anyone());
    else if (what === 3) sim.healLinks(sim.ids);
    else if (what === 4) for (const member of sim.members) member.boot();
  }

  #askSome(msMax: number): void {
    for (let i = this.#below(4); i > 0; i--) this.#ask(this.#anyone(), this.#below(3) === 0);
    this.#script.sim.pass(this.#below(2) === 0 ? this.#below(30) / 10 : this.#below(msMax));
  }

  #ask(member: number, isRead: boolean): void {
    const least = this.#highest + (isRead ? 0 : 1);
    const increment = toyChange("increment");
    const spec = isRead ? ({ want: "before" } as const) : increment;
    const timeoutMs = 200 + this.#below(5_000);
    this.#script.conditional(member, this.#key, { ...spec, timeoutMs }, ({ code, bytes }) => {
      if (code === "OK") this.#judge(Number(bytes === null ? 0 : keyText(bytes)), least, isRead);
    });
  }

  #judge(value: number, least: number, isRead: boolean): void {
    if (value < least) this.wrong ||= `${value} was returned after ${least}`;
    if (isRead) return;
    if (this.#given.has(value)) this.wrong ||= `${value} was returned twice`;
    this.#given.add(value);
    this.#highest = Math.max(this.#highest, value);
  }

  #below(limit: number): number {
    return this.#random.u32() % limit;
  }

  #anyone(): number {
    return 1 + this.#below(3);
  }
}

/** Runs the scenario for all seeds and describes the first problem; "" if there is none. */
function search(code: CoreCode, seeds = SEEDS): string {
  for (let seed = 0; seed < seeds; seed++) {
    const scenario = new Scenario(seed, code);
    scenario.run();
    if (scenario.wrong !== "") return `seed ${seed}: ${scenario.wrong}`;
  }
  return "";
}

test("no counter value is returned twice", () => {
  expect(search(core)).toBe("");
});

if (IS_NIGHTLY)
  test("detects a member that counts toward quorums before its recovery is complete", async () => {
    const patched = await loadPatchedCore([
      patch("membership/recovery/recovery.ts", "this.#waitsFor().length > 0", "false"),
      patch("membership/recovery/recovery.ts", "peersIn(goal.awaited()).length === 0", "true"),
    ]);
    // Few scenarios expose this bug, and a change of core changes which. The search ends at the first one.
    expect(search(patched, 10 * SEEDS)).not.toBe("");
  });
