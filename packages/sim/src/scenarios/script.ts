/**
 * Support for scripted tests ("schedules"): a simulated cluster with no faults or requests except those that
 * the test issues.
 */
import {
  type ConditionalRequest,
  type ConditionalResult,
  DEFAULT_LIMITS,
  type Durability,
  type FallbackUse,
  type Limits,
  type MemberId,
  Prng,
  type Programs,
  replicasOf,
  partitionOfSlot,
  slotOf,
} from "@kvorum/core";
import { composeWith } from "../environment/compose.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { Tracer } from "../environment/event-log.ts";
import { type SimConfig, drawOptions, streamLimitsOf } from "../environment/config.ts";
import { SimCluster } from "../environment/sim-cluster.ts";
import type { Operation, OperationId } from "../history/history.ts";
import { keyBytes } from "../workloads/key-bytes.ts";
import { HistoryRecorder } from "../workloads/recorder.ts";
import { PLAIN } from "../workloads/serial-ask.ts";
import { type OperationSpec, plainRead } from "../workloads/workload-target.ts";

export interface ScriptOptions {
  readonly members: number;
  readonly code: CoreCode;
  /** Chooses the code for each start of a member, as in a rolling upgrade. Defaults to `code`. */
  readonly codeOf?: (member: MemberId) => CoreCode;
  /** Decides the delays of network and disks, and the limits that are not given. Defaults to `members`. */
  readonly seed?: number;
  readonly tracer?: Tracer;
  readonly change?: Partial<SimConfig>;
  /** Overrides individual limits, whereas `change.limits` replaces all of them. */
  readonly limits?: Partial<Limits>;
  /** Replaces the toy programs. */
  readonly programs?: Programs | undefined;
}

/** Options of a scripted operation. */
export interface OperationOptions {
  readonly namespace?: number;
  /** The quorum size, R or W. Defaults to a majority. */
  readonly replicas?: number;
  /** For a read: repair stale replicas before answering (`REPAIR before`). */
  readonly repairsFirst?: boolean;
  readonly durability?: Durability;
  readonly fallbacks?: FallbackUse;
  /** For a write: use the context token that this earlier operation returned. */
  readonly contextOf?: Operation;
  readonly isConditional?: boolean;
  readonly timeoutMs?: number;
  readonly ttlMs?: number;
  readonly valueBytes?: number;
}

export class Script {
  readonly sim: SimCluster;
  readonly recorder: HistoryRecorder;
  readonly codeOf: (member: MemberId) => CoreCode;
  readonly #tokens = new Map<Operation, string>();

  constructor({ members, seed = members, code, codeOf, tracer, change, limits, programs }: ScriptOptions) {
    const root = new Prng(seed);
    this.codeOf = codeOf ?? (() => code);
    const chosen = { ...calm(drawOptions(members, root), members), engineBatchBytes: 0, ...change };
    const options = { ...chosen, limits: { ...chosen.limits, ...limits } };
    this.sim = new SimCluster(
      options,
      root,
      composeWith(code, options, programs && (() => programs), this.codeOf),
      tracer ?? null,
    );
    this.recorder = new HistoryRecorder(this.sim);
  }

  /** Starts all members and waits until they serve and reach each other. */
  form(): void {
    this.sim.boot();
    this.awaitFullyUp();
  }

  awaitFullyUp(): void {
    if (!this.sim.passUntil(60_000, () => this.sim.isFullyUp(this.sim.lasting)))
      throw new Error("the cluster did not become healthy");
  }

  /** Finds a key whose replicas are exactly these members, in this order. */
  keyAt(...replicas: readonly MemberId[]): string {
    const topology = this.sim.member(1).process?.api?.topology;
    if (topology === undefined) throw new Error("the cluster must have formed before a key is chosen");
    for (let i = 0; i < 10_000; i++) {
      const key = `key-${i}`;
      const partition = partitionOfSlot(slotOf(keyBytes(key)), topology.preferenceLists.length);
      if (replicasOf(topology, topology.replicas, partition).join() === replicas.join()) return key;
    }
    throw new Error(`no key has the replicas ${replicas.join()}`);
  }

  put(member: MemberId, key: string, options: OperationOptions = {}): Operation {
    return this.#ask("put", member, key, options);
  }

  remove(member: MemberId, key: string, options: OperationOptions = {}): Operation {
    return this.#ask("delete", member, key, options);
  }

  get(member: MemberId, key: string, options: OperationOptions = {}): Operation {
    return this.#ask("get", member, key, options);
  }

  /**
   * Sends a conditional write or a serial read. If the member is not running, nothing is sent and `onEnded`
   * is never called.
   */
  conditional(
    member: MemberId,
    key: string,
    spec: Partial<ConditionalRequest>,
    onEnded: (result: ConditionalResult) => void,
  ): void {
    const { process } = this.sim.member(member);
    const api = process?.api ?? null;
    if (process === null || api === null || !process.admits({ onDue: () => undefined }, 0)) return;
    const request = { ...PLAIN, key: keyBytes(key), timeoutMs: 2_000, ...spec };
    api.conditional(request, { onConditional: (_tag, result) => onEnded(result) }, 0);
  }

  /**
   * Makes `member` reserve clock values, by writing a key through it. An idle member needs an fsync to
   * reserve them before its next write, so call this before blocking the fsyncs of a coordinator.
   */
  reserveClocks(member: MemberId): void {
    const others = this.sim.ids.filter((id) => id !== member).toReversed();
    this.ok(this.put(member, this.keyAt(member, ...others), { replicas: this.sim.options.replicas }));
  }

  /** Waits until `operation` has ended, and throws unless it succeeded. */
  ok(operation: Operation): Operation {
    this.ended(operation);
    if (operation.ending !== "ok")
      throw new Error(`operation ${operation.id} ended ${operation.ending} ${operation.code}`);
    return operation;
  }

  /** Waits until `operation` has ended, with any outcome. */
  ended(operation: Operation): Operation {
    if (!this.sim.passUntil(120_000, () => operation.ending !== "running")) {
      throw new Error(`operation ${operation.id} did not complete`);
    }
    return operation;
  }

  /** Number of times that all members together have reported the event `name`. */
  reported(name: string): number {
    return this.sim.members.map(({ events }) => events.get(name) ?? 0).reduce((sum, count) => sum + count, 0);
  }

  /**
   * Reads `key` from all replicas through `member`, and returns the IDs of the writes found, in ascending
   * order.
   */
  valuesAt(member: MemberId, key: string): readonly OperationId[] {
    const read = this.ok(this.get(member, key, { replicas: this.sim.options.replicas }));
    return read.values.toSorted((a, b) => a - b);
  }

  #ask(
    kind: OperationSpec["kind"],
    member: MemberId,
    key: string,
    { contextOf, ...options }: OperationOptions,
  ): Operation {
    const majority = Math.floor(this.sim.options.replicas / 2) + 1;
    const context =
      contextOf === undefined
        ? null
        : { token: this.#tokens.get(contextOf) ?? "", from: contextOf.id, isForeign: contextOf.key !== key };
    const spec = { ...plainRead(member, key, majority, 2_000), client: 1, kind, context, ...options };
    return this.recorder.ask(spec, {
      onEnded: (operation, token) => void this.#tokens.set(operation, token),
    });
  }
}

export interface FormedCluster {
  readonly script: Script;
  readonly sim: SimCluster;
  /** A key whose replicas are members 1, 2 and 3, in this order. */
  readonly key: string;
}

/**
 * Options that vary by seed: whether members batch commit groups before writing them to the engine, and
 * whether they stream.
 */
export function batchesOf(seed: number): Partial<SimConfig> {
  return { engineBatchBytes: seed % 3 === 2 ? 2_000 : 0, streamLimits: streamLimitsOf(seed) };
}

/** Starts a cluster, of three members by default, and waits until it serves. */
export function formed(code: CoreCode, change: Partial<SimConfig> = {}): FormedCluster {
  const { members = 3 } = change;
  const script = new Script({ members, code, change: { replicas: 3, ...change } });
  script.form();
  return { script, sim: script.sim, key: script.keyAt(1, 2, 3) };
}

export const CALM_NETWORK: SimConfig["network"] = {
  delayUsMin: 50,
  delayUsMean: 50,
  splitOneIn: 0,
  lingerOneIn: 0,
  sendBufferBytes: 1024 * 1024,
  giveUpUsMin: 10_000_000,
  giveUpUsMax: 20_000_000,
  dialTimeoutUs: 2_000_000,
};

/**
 * Turns drawn options into a quiet cluster: no faults, exact clocks, latencies of microseconds, and no
 * background repair. The other limits stay as drawn.
 */
function calm(drawn: SimConfig, members: number): SimConfig {
  return {
    ...drawn,
    policy: "siblings",
    limits: {
      ...drawn.limits,
      repairIntervalMs: 1e9,
      regionRepairIntervalMs: 1e9,
      distantPingsMax: DEFAULT_LIMITS.distantPingsMax,
      hintsMax: 0,
      readRepairsMax: 0,
      scrubIntervalMs: 0,
    },
    streamLimits: {},
    sharedHost: false,
    members,
    replicas: members,
    machines: Array.from({ length: members }, () => ({ clockOffsetMs: 0, clockDriftPpm: 0 })),
    network: CALM_NETWORK,
    disk: { writeUs: 20, syncUs: 200, readUs: 20 },
    iterationUsMax: 50,
    faults: [],
  };
}
