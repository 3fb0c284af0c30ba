/**
 * Members come, go and get other shares of the data, and partitions are split, while members are killed, lose power and are cut
 * off, and clients write. What was acknowledged is there at the end, at the replicas of today.
 */
import {
  Prng,
  readTopology,
  topologyText,
  type MemberChange,
  type MemberId,
  type Topology,
} from "@kvorum/core";
import { checkReads } from "../checkers/quorum-reads.ts";
import type { Operation } from "../history/history.ts";
import { Script, batchesOf } from "./script.ts";
import type { CoreCode } from "../world/core-code.ts";
import type { SimMember } from "../world/sim-member.ts";
import { infoOf } from "../world/topology.ts";
import type { World } from "../world/world.ts";

const MACHINES = 7;
/** Of these as many members form the cluster, by seed. With few of them keys get more replicas when others join. */
const FIRST = [4, 4, 1, 2];
const KEYS = 12;
const STEPS = 60;
const PARTITIONS_MAX = 128;
export const SETTLING_MS_MAX = 600_000;

class Storm {
  readonly #random: Prng;
  readonly #script: Script;
  readonly #writes: Operation[] = [];

  constructor(seed: number, code: CoreCode) {
    this.#random = new Prng(seed);
    const change = { ...batchesOf(seed), replicas: 3, spares: MACHINES - (FIRST[seed % FIRST.length] ?? 0) };
    this.#script = new Script({ members: MACHINES, code, change });
  }

  /** What is wrong, in words. */
  run(): readonly string[] {
    const { world } = this.#script;
    world.boot();
    if (!world.passUntil(60_000, () => world.isWhole(world.memberIds))) return ["the cluster did not form"];
    for (let step = 0; step < STEPS; step++) {
      for (let i = this.#random.below(4); i > 0; i--) this.#write();
      for (let i = this.#random.below(8); i > 0; i--) this.#read();
      world.pass(1 + this.#random.below(this.#random.below(3) === 0 ? 1_500 : 30));
      this.#strike();
    }
    world.healWays(world.ids);
    for (const member of world.members) member.boot();
    const isOver = (): boolean => {
      // A machine whose joining was decided without an answer starts now, as its operator would have it.
      for (const { id } of world.latestTopology.members) start(world, world.member(id), world.latestTopology);
      return world.isSettled(world.memberIds) && world.isWhole(world.memberIds);
    };
    for (let epoch = 0; epoch !== world.latestTopology.epoch;) {
      ({ epoch } = world.latestTopology);
      if (!world.passUntil(SETTLING_MS_MAX, isOver)) return ["partitions do not arrive"];
      world.pass(5_000);
    }
    return [...this.#lost(), ...checkReads(this.#script.recorder).map(({ text }) => text)];
  }

  #write(): void {
    const key = `key-${this.#random.below(KEYS)}`;
    const member = this.#anyone();
    if (this.#script.world.member(member).process?.api?.status().state !== "serving") return;
    this.#writes.push(this.#script.put(member, key, { timeoutMs: 3_000 }));
  }

  #read(): void {
    const member = this.#anyone();
    if (this.#script.world.member(member).process?.api?.status().state !== "serving") return;
    this.#script.get(member, `key-${this.#random.below(KEYS)}`, { timeoutMs: 3_000 });
  }

  #strike(): void {
    const { world } = this.#script;
    const member = world.member(this.#anyone());
    const api = member.process?.api ?? null;
    const what = this.#random.below(14);
    const change = (one: MemberChange): void => api?.changeMembers(one, 3_000, () => undefined);
    if (what < 4) change({ kind: "weigh", member: this.#anyone(), weight: 1 + this.#random.below(4) });
    else if (what === 4) join(world, member);
    else if (what === 5) change({ kind: "remove", member: this.#anyone(), state: "leaves" });
    else if (what === 11) change({ kind: "keep", member: this.#anyone() });
    else if (what === 6) member.kill();
    else if (what === 7) member.powerCut("everything");
    else if (what === 10) {
      const { length } = world.latestTopology.preferenceLists;
      if (length < PARTITIONS_MAX) change({ kind: "split", partitions: 2 * length });
    } else if (what === 8) world.network.cut(this.#anyone(), this.#anyone());
    else if (what === 9) world.healWays(world.ids);
    else for (const each of world.members) each.boot();
  }

  /** Each key shows a write that was acknowledged last, or one that began later, at all members. */
  #lost(): readonly string[] {
    const { world } = this.#script;
    const problems: string[] = [];
    for (let i = 0; i < KEYS; i++) {
      const writes = this.#writes.filter(({ key }) => key === `key-${i}`);
      const last = writes.filter(({ ending }) => ending === "ok").at(-1);
      if (last === undefined) continue;
      const rightful = new Set(
        writes
          .filter(({ endedUs, ending }) => ending !== "ok" || endedUs >= last.invokedUs)
          .map(({ id }) => id),
      );
      for (const member of world.memberIds) {
        const read = this.#script.ended(this.#script.get(member, `key-${i}`, { timeoutMs: 10_000 }));
        if (read.ending === "ok" && read.values.some((id) => rightful.has(id))) continue;
        problems.push(`key-${i} at ${member}: ${read.code} ${read.values.join()}, not ${last.id}`);
      }
    }
    return problems;
  }

  #anyone(): number {
    const ids = this.#script.world.memberIds;
    return ids[this.#random.below(ids.length)] ?? 1;
  }
}

/** One machine more, told by a member that has decided it. `replaces`: a member that is lost. */
export function join(world: World, teller: SimMember, replaces: MemberId | null = null): void {
  const machine = world.members.find((member) => member.isSpare && member.joined === null);
  const api = teller.process?.api ?? null;
  if (machine === undefined || api === null) return;
  const { id: _, ...wish } = infoOf(world.options, machine.id);
  api.changeMembers({ kind: "add", wish, replaces }, 3_000, (code) => {
    if (code === "OK") start(world, machine, api.topology);
  });
}

/** Gives a spare machine the topology, in words, as its operator does. */
function start(world: World, machine: SimMember, topology: Topology): void {
  if (!machine.isSpare || machine.joined !== null) return;
  machine.joined = readTopology(topologyText(topology), (id) => infoOf(world.options, id));
  machine.boot();
}

/** What is wrong, in words. */
export function memberStorm(seed: number, code: CoreCode): readonly string[] {
  return new Storm(seed, code).run();
}
