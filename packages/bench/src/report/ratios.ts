/** The figures that a release is held to: ratios of two rows of one run, never absolute numbers. */
import type { RowSummary } from "./summary.ts";

export interface RatioGoal {
  readonly name: string;
  readonly over: string;
  readonly under: string;
  /** What is compared, if not the throughput. */
  readonly of?: "cpuUsPerOperation";
  /** Below this something is wrong. A ratio without goals is only shown. */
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
  },
  {
    name: "CPU of SET ÷ the baseline's",
    over: "kvorum/set/256/1/spread",
    under: "baseline/set/256/1/spread",
    of: "cpuUsPerOperation",
  },
  {
    name: "CPU of SET by slot ÷ the baseline's",
    over: "kvorum/set/256/1/slots",
    under: "baseline/set/256/1/slots",
    of: "cpuUsPerOperation",
  },
  {
    name: "CPU of GET ÷ the baseline's",
    over: "kvorum/get/256/1/spread",
    under: "baseline/get/256/1/spread",
    of: "cpuUsPerOperation",
  },
];

export interface Ratio extends RatioGoal {
  readonly value: number;
}

/** Those whose two rows were measured. */
export function ratiosOf(rows: readonly RowSummary[]): Ratio[] {
  const byId = new Map(rows.map((row) => [row.id, row]));
  return RATIO_GOALS.flatMap((goal) => {
    const over = byId.get(goal.over)?.[goal.of ?? "perSecond"];
    const under = byId.get(goal.under)?.[goal.of ?? "perSecond"];
    return over === undefined || under === undefined ? [] : [{ ...goal, value: over / under }];
  });
}
