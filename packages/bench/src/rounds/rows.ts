/** Defines the rows of the comparison: each is a combination of system, operation, value size, pipeline depth and route. */
import { CQL_OPERATIONS, type CqlLoad } from "../closed-loop/cql-client.ts";
import type { RespLoad, RespOperation } from "../closed-loop/redis-benchmark.ts";
import { isChosen } from "./chosen.ts";
import { SYSTEM_NAMES, type SystemName } from "../systems/system.ts";

export type RowLoad =
  | ({ readonly kind: "resp" } & RespLoad)
  | ({ readonly kind: "cql" } & CqlLoad)
  | {
      readonly kind: "etcd";
      readonly connections: number;
      readonly valueBytes: number;
      readonly keys: number;
    }
  | { readonly kind: "engine"; readonly depth: number; readonly valueBytes: number; readonly keys: number };

export interface Row {
  /** System, operation, value bytes, pipeline depth and route, such as `kvorum/set/256/1/spread`. */
  readonly id: string;
  readonly system: SystemName;
  readonly load: RowLoad;
  /** The guarantee that a reply gives, such as "2 of 3, fsynced". Printed next to the row's figures. */
  readonly promise: string;
  /** Whether `--quick` includes this row. */
  readonly isQuick: boolean;
}

export interface RowSizes {
  readonly connections: number;
  readonly keys: number;
}

export const DEFAULT_SIZES: RowSizes = { connections: 60, keys: 100_000 };
export const QUICK_SIZES: RowSizes = { connections: 60, keys: 20_000 };

const SHORT = 256;
const LONG = 1024;
const DEEP = 16;

type Promises = Readonly<Partial<Record<RespOperation | "put" | "append", string>>>;

const KVORUM_PROMISES: Promises = {
  set: "2 of 3, fsynced",
  "set-os": "2 of 3, not synced",
  "set-if": "2 of 3, fsynced, conditional",
  "set-hot": "2 of 3, fsynced, one key",
  get: "2 of 3 read",
  "get-http": "2 of 3 read",
  "get-serial": "2 of 3 read, linearizable",
  incr: "2 of 3, fsynced, one key, conditional",
  hset: "2 of 3, fsynced, conditional",
  limiter: "2 of 3, fsynced, one key, conditional",
};

const PROMISES: Readonly<Record<SystemName, Promises>> = {
  echo: { set: "nothing" },
  kvorum: KVORUM_PROMISES,
  baseline: KVORUM_PROMISES,
  "kvorum-tls": { set: "2 of 3, fsynced", get: "2 of 3 read" },
  "redis-cluster": { set: "1 in memory, synced every second", get: "1 read" },
  etcd: { put: "majority of 3, fsynced, linearizable" },
  cassandra: { set: "2 of 3, fsynced", "set-if": "2 of 3, fsynced, conditional", get: "2 of 3 read" },
  engine: { append: "1 disk, fsynced" },
};

type Route = RespLoad["route"];
type Shape = readonly [RespOperation, valueBytes: number, depth: number, Route];

/** The rows of each system that speaks RESP, in the order in which they are measured and shown. */
const RESP_ROWS: Readonly<Partial<Record<SystemName, readonly Shape[]>>> = {
  echo: [
    ["set", SHORT, 1, "spread"],
    ["set", SHORT, DEEP, "spread"],
  ],
  kvorum: [
    ["set", SHORT, 1, "spread"],
    ["set", SHORT, 1, "slots"],
    ["set", SHORT, DEEP, "spread"],
    ["set", SHORT, DEEP, "slots"],
    ["set", LONG, 1, "spread"],
    ["set-os", SHORT, 1, "spread"],
    ["set-os", SHORT, 1, "slots"],
    ["set-if", SHORT, 1, "spread"],
    ["hset", SHORT, 1, "spread"],
    ["set-hot", SHORT, 1, "spread"],
    ["incr", SHORT, 1, "spread"],
    ["limiter", SHORT, 1, "spread"],
    ["get", SHORT, 1, "spread"],
    ["get", SHORT, 1, "slots"],
    ["get", SHORT, DEEP, "spread"],
    ["get-http", SHORT, 1, "spread"],
    ["get-serial", SHORT, 1, "spread"],
  ],
  baseline: [
    ["set", SHORT, 1, "slots"],
    ["set-os", SHORT, 1, "spread"],
    ["set", SHORT, 1, "spread"],
    ["set", SHORT, DEEP, "spread"],
    ["set-hot", SHORT, 1, "spread"],
    ["incr", SHORT, 1, "spread"],
    ["get", SHORT, 1, "spread"],
    ["get", SHORT, DEEP, "spread"],
  ],
  "kvorum-tls": [
    ["set", SHORT, 1, "spread"],
    ["get", SHORT, 1, "spread"],
  ],
  "redis-cluster": [
    ["set", SHORT, 1, "slots"],
    ["set", SHORT, DEEP, "slots"],
    ["set", LONG, 1, "slots"],
    ["get", SHORT, 1, "slots"],
    ["get", SHORT, DEEP, "slots"],
  ],
};

const QUICK = new Set([
  "echo/set/256/1/spread",
  "kvorum/set/256/1/spread",
  "kvorum/set/256/1/slots",
  "kvorum/set-os/256/1/slots",
  "kvorum/get/256/1/spread",
  "kvorum-tls/set/256/1/spread",
  "redis-cluster/set/256/1/slots",
  "redis-cluster/get/256/1/slots",
  "etcd/put/256/1/spread",
  "engine/append/256/60/direct",
]);

function make(
  system: SystemName,
  operation: keyof Promises,
  [valueBytes, depth, route]: readonly [number, number, string],
  load: RowLoad,
): Row {
  const id = `${system}/${operation}/${valueBytes}/${depth}/${route}`;
  return { id, system, load, promise: PROMISES[system][operation] ?? "", isQuick: QUICK.has(id) };
}

/** Returns every row, grouped by system. */
export function allRows({ connections, keys }: RowSizes): Row[] {
  return SYSTEM_NAMES.flatMap((system) => {
    if (system === "etcd") {
      const load = { kind: "etcd", connections, valueBytes: SHORT, keys } as const;
      return [make(system, "put", [SHORT, 1, "spread"], load)];
    }
    if (system === "cassandra") {
      const load = { kind: "cql", inFlight: connections, valueBytes: SHORT, keys } as const;
      return CQL_OPERATIONS.map((operation) =>
        make(system, operation, [SHORT, 1, "spread"], { ...load, operation }),
      );
    }
    if (system === "engine") {
      const load = { kind: "engine", depth: connections, valueBytes: SHORT, keys } as const;
      return [make(system, "append", [SHORT, connections, "direct"], load)];
    }
    return (RESP_ROWS[system] ?? []).map(([operation, valueBytes, depth, route]) =>
      make(system, operation, [valueBytes, depth, route], {
        kind: "resp",
        operation,
        valueBytes,
        depth,
        route,
        connections,
        keys,
      }),
    );
  });
}

/**
 * Returns the rows for `--baseline`: each kvorum row followed by its baseline counterpart. Both
 * clusters thus get the same load history, and the machine's speed has little time to change within a pair.
 */
export function pairedRows(rows: readonly Row[]): Row[] {
  const withId = (wanted: string): Row[] => rows.filter(({ id }) => id === wanted);
  return rows
    .filter(({ system }) => system === "baseline")
    .flatMap((row) => withId(row.id.replace("baseline", "kvorum")).concat(row));
}

/** Returns the rows whose id contains one of `words`. Without words, returns all rows, or all quick ones. */
export function chosenRows(rows: readonly Row[], words: readonly string[], quickOnly: boolean): Row[] {
  const offered = rows.filter(({ isQuick }) => isQuick || !quickOnly);
  if (words.length === 0) return offered;
  // A row that is named explicitly is measured even if it is not a quick row.
  return rows.filter(({ id }) => isChosen(id, words));
}
