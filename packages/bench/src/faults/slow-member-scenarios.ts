/** Faults that make one member slow. They work on any store, and the measured clients use only the other members. */
import { pause } from "../processes/pause.ts";
import type { Cluster } from "../systems/system.ts";
import type { DiskHang } from "./disk-hang.ts";
import { nothing, STRUCK, type Scenario } from "./scenarios.ts";
import { cutOff, endCut } from "./silent-cut.ts";

export interface SlowStage {
  readonly cluster: Cluster;
  /** Duration of each fault. */
  readonly seconds: number;
  /** Null if the library that blocks fsyncs was not built. The scenario "disk hangs" is then skipped. */
  readonly disk: DiskHang | null;
}

export const STEADY = "steady";
export const CUT = "cut off";
export const DISK = "disk hangs";
export const RESTART = "restarted";

/** The firewall rules of a cut expire this long after its phase should end, in case the machine is busy. */
const CUT_SPARE_SECONDS = 60;

function stutter(stoppedMs: number, everyMs: number): Scenario<SlowStage> {
  return {
    name: `stutters ${stoppedMs}/${everyMs}`,
    what: `the member is stopped (SIGSTOP) for ${stoppedMs} ms of every ${everyMs}`,
    strike: async ({ cluster, seconds }) => {
      for (let passedMs = 0; passedMs < seconds * 1000; passedMs += everyMs) {
        cluster.member(STRUCK).signal("SIGSTOP");
        await pause(stoppedMs);
        cluster.member(STRUCK).signal("SIGCONT");
        await pause(everyMs - stoppedMs);
      }
    },
    mend: nothing,
  };
}

export const SLOW_SCENARIOS: readonly Scenario<SlowStage>[] = [
  { name: STEADY, what: "nothing is done", strike: nothing, mend: nothing },
  stutter(50, 500),
  stutter(200, 1000),
  {
    name: "hangs",
    what: "the member is stopped (SIGSTOP) throughout",
    strike: async ({ cluster }) => cluster.member(STRUCK).signal("SIGSTOP"),
    mend: async ({ cluster }) => {
      cluster.member(STRUCK).signal("SIGCONT");
      await cluster.isWhole();
    },
  },
  {
    name: CUT,
    what: "the member runs, but all packets to and from it are dropped",
    strike: ({ cluster, seconds }) =>
      cutOff(cluster.member(STRUCK).pid, cluster.peerPorts, seconds + CUT_SPARE_SECONDS),
    mend: async ({ cluster }) => {
      await endCut();
      await cluster.isWhole();
    },
  },
  {
    name: DISK,
    what: "the member runs, but none of its fsyncs returns",
    strike: async ({ disk }) => disk?.begin(),
    mend: async ({ cluster, disk }) => {
      disk?.end();
      await cluster.isWhole();
    },
  },
  {
    name: RESTART,
    what: "the member is killed (-9) and started again; latencies count from when it serves, and it shares the cores",
    before: async ({ cluster }) => {
      await cluster.member(STRUCK).kill();
      await cluster.startAgain(STRUCK);
    },
    strike: nothing,
    mend: nothing,
  },
];
