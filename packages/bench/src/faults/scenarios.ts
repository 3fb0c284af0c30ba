/** Fault scenarios: each injects a fault into a cluster under load, and then undoes it. */
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { without } from "../open-loop/plan.ts";
import { runProgram } from "../processes/run-program.ts";
import { yieldCpu } from "../processes/yield-cpu.ts";
import { untilDelivered, untilEqual } from "./in-sync.ts";
import { overloadScenario } from "./overload.ts";
import { FAULTY_MEMBER, type FaultScenario } from "./scenario.ts";
import { SilentConnections } from "./silent-connections.ts";

const MISSED_KEYS = 100_000;

const abusersScript = fileURLToPath(new URL("./abusers-main.js", import.meta.url));
const silent = new SilentConnections();

export const SCENARIOS: readonly FaultScenario[] = [
  // A scenario without a fault shows how much the phases differ by chance.
  { name: "nothing", what: "no fault is injected" },
  {
    name: "busy core",
    what: "no fault is injected, but another process keeps one core busy",
    inject: async ({ seconds }) => {
      await runProgram(process.execPath, ["--eval", `while (performance.now() < ${seconds * 1000});`]);
    },
  },
  {
    name: "kill",
    what: "one of three members is killed (SIGKILL), and restarted in the last phase",
    inject: ({ cluster }) => cluster.member(FAULTY_MEMBER).kill(),
    heal: ({ cluster }) => cluster.startAgain(FAULTY_MEMBER),
  },
  {
    name: "return",
    what: `one member is down while ${MISSED_KEYS.toLocaleString("en")} additional keys are written; the last phase restarts it and lasts until all its hints are delivered; then all replicas of all keys are compared`,
    inject: async ({ cluster, loader, target, load }) => {
      await cluster.member(FAULTY_MEMBER).kill();
      await loader.fill(without(target, FAULTY_MEMBER), { ...load, keys: MISSED_KEYS });
    },
    heal: async ({ cluster }) => {
      await cluster.startAgain(FAULTY_MEMBER);
      await untilDelivered(cluster);
    },
    check: async ({ cluster, note }, healedMs) => {
      const seconds = await untilEqual(cluster, healedMs);
      note(`The member was in sync ${seconds.toFixed(1)} s after its restart.`);
    },
  },
  {
    name: "pause",
    what: "one member is paused (SIGSTOP), and resumed in the last phase",
    inject: async ({ cluster }) => cluster.member(FAULTY_MEMBER).signal("SIGSTOP"),
    heal: async ({ cluster }) => cluster.member(FAULTY_MEMBER).signal("SIGCONT"),
  },
  {
    name: "restart",
    what: "one member is shut down gracefully and restarted",
    inject: async ({ cluster }) => {
      await cluster.member(FAULTY_MEMBER).stop();
      await cluster.startAgain(FAULTY_MEMBER);
    },
  },
  {
    name: "silent connections",
    what: "each port of one member gets 2,000 connections that send nothing, and 500 that only begin a TLS handshake",
    inject: ({ cluster: { ports, peerPorts, httpPorts } }) =>
      silent.open([ports, peerPorts, httpPorts].map((list) => list[FAULTY_MEMBER] ?? 0)),
    heal: async () => silent.close(),
  },
  {
    name: "abusive clients",
    what: "one member gets 1,000 idle clients and 200 that flood it with pipelines, large replies that they never read, and garbage",
    inject: async ({ resources, cluster, seconds }) => {
      const abusers = resources.node("abusers", [abusersScript, String(cluster.port(FAULTY_MEMBER))]);
      yieldCpu(abusers.pid);
      await abusers.nextMessage("ready");
      await pause(seconds * 1000);
      await abusers.stop();
    },
  },
  overloadScenario(),
];
