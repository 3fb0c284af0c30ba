/** Performance goals for a release. Each is a ratio of two rows of the same run, never an absolute number. */
import type { Measured } from "../rounds/interleave.ts";
import { pairedRatio, type Estimate } from "../rounds/statistics.ts";

export interface RatioGoal {
  readonly name: string;
  readonly over: string;
  readonly under: string;
  /** The figure to compare. Default: throughput. */
  readonly of?: "cpuUsPerOperation";
  /** Hard limit for the ratio: a minimum for throughput, a maximum for CPU. A ratio without limits is only displayed. */
  readonly must?: number;
  readonly aim?: number;
}

export const RATIO_GOALS: readonly RatioGoal[] = [
  {
    name: "fsynced SET ÷ etcd put",
    over: "kvorum/set/256/1/spread",
    under: "etcd/put/256/1/spread",
    must: 1.5,
    aim: 3,
  },
  {
    name: "SET os ÷ Redis Cluster's SET",
    over: "kvorum/set-os/256/1/slots",
    under: "redis-cluster/set/256/1/slots",
    must: 0.25,
    aim: 0.4,
  },
  {
    name: "conditional SET ÷ plain SET",
    over: "kvorum/set-if/256/1/spread",
    under: "kvorum/set/256/1/spread",
    must: 0.3,
    aim: 0.45,
  },
  {
    name: "conditional SET ÷ etcd put, which is linearizable too",
    over: "kvorum/set-if/256/1/spread",
    under: "etcd/put/256/1/spread",
    must: 0.3,
    aim: 1,
  },
  {
    name: "HSET of a small hash ÷ conditional SET",
    over: "kvorum/hset/256/1/spread",
    under: "kvorum/set-if/256/1/spread",
    must: 0.8,
  },
  {
    name: "a limiter's script ÷ INCR, on one key",
    over: "kvorum/limiter/256/1/spread",
    under: "kvorum/incr/256/1/spread",
    must: 0.5,
  },
  {
    name: "GET over HTTP ÷ GET over RESP",
    over: "kvorum/get-http/256/1/spread",
    under: "kvorum/get/256/1/spread",
    must: 0.4,
  },
  {
    name: "serial read ÷ quorum read",
    over: "kvorum/get-serial/256/1/spread",
    under: "kvorum/get/256/1/spread",
    must: 0.5,
    aim: 0.8,
  },
  {
    name: "fsynced SET ÷ Cassandra's write",
    over: "kvorum/set/256/1/spread",
    under: "cassandra/set/256/1/spread",
  },
  {
    name: "GET ÷ Cassandra's read",
    over: "kvorum/get/256/1/spread",
    under: "cassandra/get/256/1/spread",
  },
  {
    name: "conditional SET ÷ Cassandra's LWT",
    over: "kvorum/set-if/256/1/spread",
    under: "cassandra/set-if/256/1/spread",
  },
  {
    name: "SET in pipelines of 16 ÷ one at a time",
    over: "kvorum/set/256/16/spread",
    under: "kvorum/set/256/1/spread",
    must: 3,
  },
  {
    name: "GET in pipelines of 16 ÷ one at a time",
    over: "kvorum/get/256/16/spread",
    under: "kvorum/get/256/1/spread",
    must: 3,
  },
  {
    name: "CPU of SET os ÷ fsynced SET",
    over: "kvorum/set-os/256/1/spread",
    under: "kvorum/set/256/1/spread",
    of: "cpuUsPerOperation",
    must: 0.6,
  },
  {
    name: "CPU of SET ÷ the baseline's",
    over: "kvorum/set/256/1/spread",
    under: "baseline/set/256/1/spread",
    of: "cpuUsPerOperation",
    must: 1,
  },
  {
    name: "CPU of SET by slot ÷ the baseline's",
    over: "kvorum/set/256/1/slots",
    under: "baseline/set/256/1/slots",
    of: "cpuUsPerOperation",
    must: 1.25,
  },
  {
    name: "CPU of GET ÷ the baseline's",
    over: "kvorum/get/256/1/spread",
    under: "baseline/get/256/1/spread",
    of: "cpuUsPerOperation",
    must: 1.05,
  },
  {
    name: "INCR of one key ÷ the baseline's",
    over: "kvorum/incr/256/1/spread",
    under: "baseline/incr/256/1/spread",
    must: 0.9,
  },
  {
    name: "SET of one key ÷ the baseline's",
    over: "kvorum/set-hot/256/1/spread",
    under: "baseline/set-hot/256/1/spread",
    must: 0.9,
  },
];

export interface Ratio extends RatioGoal {
  readonly estimate: Estimate;
}

/** Computes the ratio for each goal whose two rows were both measured. */
export function ratiosOf(measured: readonly Measured[]): Ratio[] {
  const byId = new Map(measured.map(({ row, windows }) => [row.id, windows]));
  return RATIO_GOALS.flatMap((goal) => {
    const figure = goal.of ?? "perSecond";
    const [over = [], under = []] = [goal.over, goal.under].map((id) =>
      byId.get(id)?.map((one) => one[figure]),
    );
    return over.length === 0 || under.length === 0 ? [] : [{ ...goal, estimate: pairedRatio(over, under) }];
  });
}
