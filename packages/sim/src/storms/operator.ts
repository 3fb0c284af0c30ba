/**
 * An operator who knows nothing but what `kvorum status` advises. Following the advice must lead from every state to a cluster that
 * serves, in which no partition moves and nothing more is advised.
 */
import {
  type Advice,
  type MemberApi,
  type MemberChange,
  type MemberId,
  type Topology,
  readTopology,
  topologyText,
} from "@kvorum/core";
import type { SimMember } from "../world/sim-member.ts";
import { infoOf } from "../world/topology.ts";
import type { World } from "../world/world.ts";

export const SETTLING_MS_MAX = 600_000;

/** Long enough for a member that was started to be linked, and for a command to end. */
const LOOK_EVERY_MS = 5_000;
const COMMAND_MS = 3_000;

/**
 * Returns what is wrong at the end, in words. Where the advice leaves a choice, `replaces` makes it: a new member takes the place
 * of a lost one, or the others go on without it.
 */
export function followAdvice(world: World, replaces: boolean): readonly string[] {
  let advice: readonly Advice[] = [];
  for (let waitedMs = 0; waitedMs < SETTLING_MS_MAX; waitedMs += LOOK_EVERY_MS) {
    const { epoch } = world.latestTopology;
    world.pass(LOOK_EVERY_MS);
    const running = world.members.flatMap(({ process }) => process?.api ?? []);
    advice = running.flatMap((api) => api.advice());
    if (advice.length === 0 && epoch === world.latestTopology.epoch && isFinished(world)) return [];
    // Each look asks another member, as commands with several addresses do.
    const asked = running[(waitedMs / LOOK_EVERY_MS) % running.length];
    const [first] = advice;
    if (asked !== undefined && first !== undefined) follow(world, asked, first, replaces);
  }
  return [`following the advice leads nowhere; the last was ${JSON.stringify(advice)}`];
}

function isFinished(world: World): boolean {
  const ids = world.memberIds;
  const plan = world.member(ids[0] ?? 1).process?.api?.planMoves(null);
  return world.isSettled(ids) && world.isWhole(ids) && typeof plan === "object" && plan.replicas === 0;
}

function follow(world: World, api: MemberApi, advice: Advice, replaces: boolean): void {
  const command = (change: MemberChange): void => api.changeMembers(change, COMMAND_MS, () => undefined);
  switch (advice.kind) {
    case "remove-lost": {
      const [member] = lostAfterStarting(world, advice.members);
      if (member !== undefined && replaces) join(world, world.member(api.id), member);
      else if (member !== undefined) command({ kind: "remove", member, state: "lost" });
      return;
    }
    case "abandon": {
      const members = lostAfterStarting(world, advice.members);
      if (members.length > 0) command({ kind: "abandon", members });
      return;
    }
    case "add-members":
      return join(world, world.member(api.id));
    case "resume-moves":
      return command({ kind: "pause", isPaused: false });
    case "keep-copy":
      for (const { process } of world.members)
        if (process?.admits({ onDue: () => undefined }, 0) === true) process.api?.keepCopy();
      return;
    case "free-disk":
      machineOf(world, advice.member).isAtReserve = false;
      return;
    case "await-repair":
    case "step-refused":
      return;
  }
}

/** Starts these members. Returns them if all are lost for ever; if one is not, the advice may be another once it runs. */
function lostAfterStarting(world: World, names: readonly string[]): readonly MemberId[] {
  const machines = names.map((name) => machineOf(world, name));
  for (const machine of machines) {
    start(world, machine, world.latestTopology);
    machine.boot();
  }
  return machines.every(({ diskLostUs }) => diskLostUs < Infinity) ? machines.map(({ id }) => id) : [];
}

function machineOf(world: World, name: string): SimMember {
  return world.member(world.ids.find((id) => infoOf(world.options, id).name === name) ?? 0);
}

/** One machine more, told by a member that has decided it. `replaces`: a member that is lost. */
export function join(world: World, teller: SimMember, replaces: MemberId | null = null): void {
  const api = teller.process?.api ?? null;
  // The id of a machine is that of its member, and ids are given in order.
  const machine = world.members.find(({ id }) => id > (api?.topology.lastId ?? 0));
  if (machine === undefined || api === null) return;
  const { id: _, ...wish } = infoOf(world.options, machine.id);
  api.changeMembers({ kind: "add", wish, replaces }, COMMAND_MS, (code) => {
    if (code === "OK") start(world, machine, api.topology);
  });
}

/** Gives a spare machine the topology, in words, as its operator does. */
export function start(world: World, machine: SimMember, topology: Topology): void {
  if (!machine.isSpare || machine.joined !== null) return;
  machine.joined = readTopology(topologyText(topology), (id) => infoOf(world.options, id));
  machine.boot();
}
