/** The IPC messages that tell the driver process which load to run. */
import type { Distribution } from "./key-chooser.ts";
import type { MixName } from "./mix.ts";

/** A range of slots, and the port of the server that receives the requests for its keys. */
export interface SlotRange {
  readonly from: number;
  /** Last slot of the range, inclusive. */
  readonly to: number;
  readonly port: number;
}

export interface DriverTarget {
  readonly ports: readonly number[];
  /** Routing table by slot. If empty, any port serves any key. */
  readonly slots: readonly SlotRange[];
  readonly connectionsOfEach: number;
  /** For Cassandra only: the addresses of the nodes to use. They all listen on `ports[0]`. */
  readonly cqlHosts?: readonly string[];
  /** For Cassandra only: the table to use instead of `bench.pairs`. */
  readonly cqlTable?: string;
  /** True if the servers speak etcd's gRPC API instead of RESP. */
  readonly isEtcd?: boolean;
}

export interface DriverLoad {
  readonly keys: number;
  readonly valueBytes: number;
  readonly distribution: Distribution;
  readonly mix: MixName;
}

export type DriverMode =
  | { readonly kind: "open"; readonly perSecond: number; readonly seconds: number; readonly phase: string }
  | { readonly kind: "closed"; readonly seconds: number; readonly outstanding: number }
  /** Writes every key once. */
  | { readonly kind: "fill"; readonly outstanding: number };

/** A type alias, not an interface, so that it is assignable to the `Record` type of IPC messages. */
export type DriverPlan = {
  readonly kind: "run";
  readonly target: DriverTarget;
  readonly load: DriverLoad;
  readonly mode: DriverMode;
  /** A request fails if it gets no reply within this time. */
  readonly timeoutMs: number;
  readonly seed: number;
};

export function isDriverPlan(message: unknown): message is DriverPlan {
  return typeof message === "object" && message !== null && "kind" in message && message.kind === "run";
}

/** A message to a running open loop: `phase` begins a new phase, and `finish` stops scheduling requests. */
export type DriverMark = { readonly kind: "phase"; readonly name: string } | { readonly kind: "finish" };

export function isDriverMark(message: unknown): message is DriverMark {
  if (typeof message !== "object" || message === null || !("kind" in message)) return false;
  return message.kind === "finish" || (message.kind === "phase" && "name" in message);
}
