/**
 * Tests the gate of one-way features (design/upgrades.md#one-way-features) in a cluster with two releases:
 * this one, and a copy of it with the next protocol version. In that copy, pausing moves stands for a one-way
 * feature. Another copy stands for the release before global keys.
 */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { type Patch, loadPatchedCore, patchedSources } from "../mutants/patched-core.ts";
import { Script } from "../scenarios/script.ts";
import { addMember, change } from "../scenarios/topology-steps.ts";
import { decide } from "./regions.fixture.ts";

const NEXT = core.PROTOCOL_MAX + 1;
const NEXT_RELEASE = [
  patch("model/protocol.ts", `const PROTOCOL_MAX = ${core.PROTOCOL_MAX};`, `const PROTOCOL_MAX = ${NEXT};`),
  patch(
    "model/protocol.ts",
    "OneWayFeature[] = [",
    `OneWayFeature[] = [{ protocol: ${NEXT}, isUsedBy: (t) => t.isPaused },`,
  ),
];

/**
 * Upgrades three members one by one, uses the feature, and then tries to go back. Returns the problems found.
 */
function upgrade(newer: CoreCode): string[] {
  const upgraded = new Set<number>();
  const codeOf = (id: number): CoreCode => (upgraded.has(id) ? newer : core);
  const script = new Script({ members: 4, code: core, codeOf, change: { spares: 1, replicas: 3 } });
  const { sim } = script;
  const restart = (id: number, release: "older" | "newer"): void => {
    sim.member(id).kill();
    if (release === "newer") upgraded.add(id);
    else upgraded.delete(id);
    sim.member(id).boot();
    sim.pass(5_000);
  };
  const useFeature = (): string => {
    let outcome = "";
    const ended = (code: string, text: string): string => (outcome = `${code} ${text}`.trim());
    sim.member(1).process?.api?.changeMembers({ kind: "pause", isPaused: true }, 2_000, ended);
    sim.passUntil(5_000, () => outcome !== "");
    return outcome;
  };
  sim.boot();
  sim.passUntil(20_000, () => sim.isFullyUp(sim.memberIds));

  for (const id of [1, 2, 3]) restart(id, "newer");
  restart(3, "older");
  script.ok(script.put(3, "key", { replicas: 3 }));
  if (!/^INVALID .*: member-3; nothing was changed/.test(useFeature()))
    return ["the feature was used beside an older member"];
  restart(3, "newer");
  sim.member(3).kill();
  sim.pass(2_000);
  if (!useFeature().startsWith("INVALID")) return ["the feature was used while a member was down"];
  restart(3, "newer");
  expect(useFeature()).toBe("OK");
  change(script, 1, { kind: "pause", isPaused: false });
  if (sim.latestTopology.protocol !== NEXT) return ["the protocol version fell again"];

  upgraded.add(4);
  addMember(script, 4);
  for (const id of [3, 4]) {
    restart(id, "older");
    if (sim.member(id).fatals.at(-1) !== "NEWER_FORMAT")
      return [`an older release opened the directory of member ${id}`];
    restart(id, "newer");
    script.ok(script.get(id, "key", { replicas: 3 }));
  }

  sim.member(3).restore(null);
  restart(3, "older");
  const { reason = "" } =
    sim
      .member(1)
      .process?.api?.status()
      .peers.find(({ id }) => id === 3) ?? {};
  if (!reason.includes("upgrade the member"))
    return ["an older release passed the check of protocol versions"];
  restart(3, "newer");
  script.awaitFullyUp();
  return [];
}

test("a one-way feature waits for the upgrade of all members, and then keeps older releases out", async () => {
  expect(upgrade(await loadPatchedCore(NEXT_RELEASE))).toEqual([]);
});

test.each<[RegExp, ...Patch[]]>([
  [/beside an older member/, patch("membership/moves/proposal.ts", "older.length === 0", "true")],
  [/fell again/, patch("model/protocol.ts", "Math.max(topology.protocol,", "Math.max(PROTOCOL_MIN,")],
  [
    /directory of member 3/,
    patch("membership/moves/topology-changes.ts", "requireFormat(next.protocol,", "requireFormat(0,"),
  ],
  [
    /passed the check/,
    patch("cluster/peers/hello-check.ts", "hello.protocolMax < topology.protocol", "false"),
    patch("cluster/peers/hello-check.ts", "Math.max(this.#deps.topology.protocol,", "Math.max(1,"),
  ],
])("planted: %s", async (problem, ...bug) => {
  const patches = [...NEXT_RELEASE, ...bug];
  expect(() => patchedSources(patches)).not.toThrow();
  if (IS_NIGHTLY) expect(upgrade(await loadPatchedCore(patches))).toEqual([expect.stringMatching(problem)]);
});

const BEFORE_GLOBAL_KEYS = [
  patch("model/protocol.ts", `const PROTOCOL_MAX = ${core.PROTOCOL_MAX};`, "const PROTOCOL_MAX = 20;"),
  patch("cluster/topology/global-keys.ts", "!topology.namespaces.some(isDue)", "true"),
];

test("three regions get global keys when the last member is upgraded, and keep their deciding region", async () => {
  const older = await loadPatchedCore(BEFORE_GLOBAL_KEYS);
  const upgraded = new Set<number>();
  const codeOf = (id: number): CoreCode => (upgraded.has(id) ? core : older);
  const shape = { regions: 3, replicas: 3, policy: "siblings" } as const;
  const script = new Script({ members: 9, code: older, codeOf, change: shape });
  const { sim } = script;
  const stateOf = () => {
    const { protocol, namespaces } = sim.latestTopology;
    return [protocol, namespaces[0]?.hasGlobalKeys, namespaces[0]?.decision.regions];
  };
  script.form();
  decide(script, 4, "lock", "held");
  // The first member loses its disk too, and so has only its configuration to recognize the cluster by.
  sim.member(1).loseDisk();
  for (const id of sim.ids) {
    expect(stateOf()).toEqual([19, undefined, [1]]);
    sim.member(id).kill();
    upgraded.add(id);
    sim.member(id).bootEvenIfWiped();
    expect(sim.passUntil(120_000, () => sim.isFullyUp(sim.ids))).toBe(true);
    sim.pass(2_000);
  }
  expect(stateOf()).toEqual([21, true, [1]]);

  sim.isolate([7, 8, 9]);
  sim.pass(4_000);
  expect(script.ended(script.remove(7, "lock")).code).toBe("QUORUM");
  sim.healAll();
  change(script, 1, { kind: "decide", namespace: 1, regions: null });
  expect(sim.passUntil(60_000, () => sim.isSettled(sim.ids))).toBe(true);
  sim.isolate([1, 2, 3]);
  sim.pass(4_000);
  script.ok(script.remove(7, "lock"));
});
