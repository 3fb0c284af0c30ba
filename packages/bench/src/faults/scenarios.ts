/** Fault scenarios: each injects a fault into a cluster under load, and then undoes it. */
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { without } from "../open-loop/plan.ts";
import { BenchFailure } from "../processes/failure.ts";
import { runProgram } from "../processes/run-program.ts";
import { yieldCpu } from "../processes/yield-cpu.ts";
import { untilDelivered, untilEqual } from "./level.ts";
import { overloadScenario } from "./overload.ts";
import { STRUCK, type Scenario } from "./scenario.ts";
import { SilentConnections } from "./silent-connections.ts";

const MISSED_KEYS = 100_000;

const abusersScript = fileURLToPath(new URL("./abusers-main.js", import.meta.url));
const silent = new SilentConnections();

function compaction(name: string, what: string, members: readonly number[]): Scenario {
  return {
    name,
    what,
    strike: async ({ cluster }) => {
      for (const index of members) cluster.member(index).notify({ kind: "compact", isOn: true });
    },
    mend: async ({ cluster }) => {
      for (const index of members) cluster.member(index).notify({ kind: "compact", isOn: false });
      const counts = await Promise.all(members.map((index) => cluster.member(index).hears("compacted")));
      if (counts.includes(0)) throw new BenchFailure("FAULT", "a member compacted nothing");
    },
  };
}

export const SCENARIOS: readonly Scenario[] = [
  // A scenario without a fault shows how much the phases differ by chance.
  { name: "nothing", what: "nothing is done" },
  {
    name: "busy core",
    what: "nothing is done to the cluster, but another process keeps one core busy",
    strike: async ({ seconds }) => {
      await runProgram(process.execPath, ["--eval", `while (performance.now() < ${seconds * 1000});`]);
    },
  },
  {
    name: "kill",
    what: "one of three members is killed (-9); it is started again in the phase after",
    strike: ({ cluster }) => cluster.member(STRUCK).kill(),
    mend: ({ cluster }) => cluster.startAgain(STRUCK),
  },
  {
    name: "return",
    what: `one member is dead while ${MISSED_KEYS.toLocaleString("en")} keys are written beside the load; in the phase after it is started again, and the phase lasts until no hints are left for it; then all replicas of all keys are compared`,
    strike: async ({ cluster, loader, target, load }) => {
      await cluster.member(STRUCK).kill();
      await loader.fill(without(target, STRUCK), { ...load, keys: MISSED_KEYS });
    },
    mend: async ({ cluster }) => {
      await cluster.startAgain(STRUCK);
      await untilDelivered(cluster);
    },
    check: async ({ cluster, note }, mendedMs) => {
      const seconds = await untilEqual(cluster, mendedMs);
      note(`The member that came back was in sync ${seconds.toFixed(1)} s after its start.`);
    },
  },
  {
    name: "pause",
    what: "one member is stopped (SIGSTOP), and goes on in the phase after",
    strike: async ({ cluster }) => cluster.member(STRUCK).signal("SIGSTOP"),
    mend: async ({ cluster }) => cluster.member(STRUCK).signal("SIGCONT"),
  },
  {
    name: "restart",
    what: "one member is stopped in order and started again",
    strike: async ({ cluster }) => {
      await cluster.member(STRUCK).stop();
      await cluster.startAgain(STRUCK);
    },
  },
  compaction("compaction of one", "one member compacts all its data, again and again", [STRUCK]),
  compaction("compaction of all", "all members compact all their data, again and again", [0, 1, STRUCK]),
  {
    name: "silent connections",
    what: "each port of one member gets 2,000 connections that send nothing, and 500 that only begin a TLS handshake",
    strike: ({ cluster: { ports, peerPorts, httpPorts } }) =>
      silent.open([ports, peerPorts, httpPorts].map((list) => list[STRUCK] ?? 0)),
    mend: async () => silent.close(),
  },
  {
    name: "abusive clients",
    what: "one member gets 1,000 idle clients and 200 that flood it with pipelines, large replies that they never read, and garbage",
    strike: async ({ ground, cluster, seconds }) => {
      const abusers = ground.node("abusers", [abusersScript, String(cluster.port(STRUCK))]);
      yieldCpu(abusers.pid);
      await abusers.hears("ready");
      await pause(seconds * 1000);
      await abusers.stop();
    },
  },
  overloadScenario(),
];
