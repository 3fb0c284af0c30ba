/** Sends operations to simulated members and records the history that clients observe. */
import {
  CAS_MEMBER,
  type ConditionalResult,
  type ConditionalHandler,
  type GetResult,
  type GetHandler,
  OUTCOMES,
  type OutcomeCode,
  type PutResult,
  type PutHandler,
  type ReadRepair,
  RequestClock,
  issuerOf,
} from "@kvorum/core";
import type { ScheduledTarget } from "../environment/scheduler.ts";
import type { SimProcess } from "../environment/sim-member.ts";
import { CLOCK_SPREAD_MS, type SimConfig } from "../environment/config.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { beginOperation } from "./begin-operation.ts";
import {
  type History,
  type Loss,
  type Operation,
  type OperationId,
  type FullScan,
  describe,
} from "../history/history.ts";
import type { OperationListener, WorkloadTarget, OperationSpec } from "./workload-target.ts";
import { NAMESPACE, keyBytes } from "./key-bytes.ts";
import { SerialAsk } from "./serial-ask.ts";
import type { OpenSerial, SerialRequest, SerialStage } from "./serial-stage.ts";
import { readValue, typeWrittenBy, valueOf } from "./values.ts";

/**
 * Allowance for the clock lead that a crash loop builds up: each restart begins at the clock value that the
 * previous process had reserved.
 */
const CRASH_LOOP_MS = 60_000;

/**
 * Grace period for an answer after its deadline, because a member's timers are coarse and its event-loop
 * iterations take time.
 */
const SLACK_US = 100_000;
/** A write must not begin later than this after its client's deadline. */
const LATE_US = 1_000_000;

export class HistoryRecorder implements History, WorkloadTarget, SerialStage {
  readonly n: number;
  readonly clockBoundMs: number;
  readonly clocksApartMs: number;
  readonly purgesAfterUs: number;
  readonly operations: Operation[] = [];
  readonly scans: FullScan[] = [];
  /** Conditional writes and serial reads. */
  readonly serial: OpenSerial[] = [];
  readonly #sim: SimCluster;
  readonly #calls = new Set<Call>();
  #latestMs = 0;

  constructor(sim: SimCluster) {
    this.#sim = sim;
    this.n = sim.options.replicas;
    const { maxClockDriftMs, clockReserveMs } = sim.options.limits;
    this.clockBoundMs = maxClockDriftMs + clockReserveMs + CRASH_LOOP_MS;
    this.clocksApartMs = clocksApartMs(sim.options);
    this.purgesAfterUs = sim.options.limits.recordAgeMsMax * 1_000;
  }

  get powerCuts(): readonly Loss[] {
    return this.#sim.members.flatMap(({ id, powerCutsUs }) =>
      powerCutsUs.map((atUs) => ({ member: id, atUs })),
    );
  }

  get lostDisks(): readonly Loss[] {
    return this.#sim.members
      .filter(({ diskLostUs }) => diskLostUs < Infinity)
      .map(({ id, diskLostUs }) => ({ member: id, atUs: diskLostUs }));
  }

  get nowUs(): number {
    return this.#sim.scheduler.nowUs;
  }

  after(delayUs: number, target: ScheduledTarget, tag: number): void {
    this.#sim.scheduler.after(delayUs, target, tag);
  }

  ask(spec: OperationSpec, listener: OperationListener): Operation {
    const { log, scheduler } = this.#sim;
    const id = this.operations.length + 1;
    const operation = beginOperation(id, spec, scheduler.nowUs, this.#clocksMs());
    this.operations.push(operation);
    log.note(scheduler.nowUs, spec.member, "invoke", operation.id);
    if (log.tracing) log.trace(scheduler.nowUs, spec.member, "invoke", describe(operation));
    this.#calls.add(new Call(this, this.#sim, operation, spec, listener));
    return operation;
  }

  askSerial(request: SerialRequest): void {
    new SerialAsk(this.#sim, request).start();
  }

  /** Called by a `Call` that has ended. Records the members' clock readings in its operation. */
  close(call: Call, operation: Operation): void {
    this.#calls.delete(call);
    const { processes } = call;
    const isThere = this.#sim.members.map(({ process }, index) => process === processes[index]);
    const ofThose = (nowMs: number, index: number): number => (isThere[index] === true ? nowMs : 0);
    operation.clocksMs = operation.clocksMs.map(ofThose);
    operation.clocksAfterMs = this.#clocksMs().map(ofThose);
    operation.latestMs = this.#latestMs;
    const issuer = operation.dot === null ? 0 : issuerOf(operation.dot);
    operation.ownMs = this.#sim.members.find(({ id }) => id === issuer)?.ownMs ?? 0;
  }

  /** Number of operations for which a client is still waiting. */
  get running(): number {
    return this.#calls.size;
  }

  /** Stops waiting for all running operations. Each ends as `unknown`. */
  abandon(): void {
    for (const call of this.#calls) call.abandon();
  }

  #clocksMs(): number[] {
    return this.#sim.members.map(({ process }) => {
      const nowMs = process?.api?.nowMs() ?? 0;
      if (nowMs > this.#latestMs) this.#latestMs = nowMs;
      return nowMs;
    });
  }
}

/**
 * The largest difference between two wall clocks that this seed allows. Ignores drift, which adds little
 * during a run.
 */
function clocksApartMs({ faults, machines }: SimConfig): number {
  if (faults.includes("clock-leap")) return Infinity;
  if (faults.includes("clock-step")) return 2 * CLOCK_SPREAD_MS;
  const offsetsMs = machines.map(({ clockOffsetMs }) => clockOffsetMs);
  return Math.max(...offsetsMs) - Math.min(...offsetsMs);
}

const NOTHING = new Uint8Array(0);
/**
 * TTL of the extra EXPIRE (`OperationSpec.touches`). Longer than any run and any clock leap, so that it never
 * fires.
 */
const TOUCH_MS = 1e9;
const TOUCH = { kind: "expire", value: NOTHING, context: null, wantReceipt: false } as const;
const IGNORE_RESULT: PutHandler = { onPut: () => undefined };

const ARRIVE = 0;
const GIVE_UP = 1;
const LEAVE = 2;

/** An operation in flight at a simulated member. */
class Call implements ScheduledTarget, GetHandler, PutHandler, ConditionalHandler {
  readonly #sim: SimCluster;
  readonly #operation: Operation;
  readonly #spec: OperationSpec;
  readonly #listener: OperationListener;
  readonly #recorder: HistoryRecorder;
  /** Each member's process when the operation began, indexed by id - 1; null for a member that was down. */
  readonly processes: readonly (SimProcess | null)[];
  #process: SimProcess | null = null;
  /** The process's pause count when the operation arrived, not counting a pause in progress. */
  #pauses = 0;
  #isBegun = false;
  /** Whether the operation began so long after its client's deadline that the member must refuse it. */
  #isLate = false;

  constructor(
    recorder: HistoryRecorder,
    sim: SimCluster,
    operation: Operation,
    spec: OperationSpec,
    listener: OperationListener,
  ) {
    this.#recorder = recorder;
    this.#sim = sim;
    this.processes = sim.members.map(({ process }) => process);
    this.#operation = operation;
    this.#spec = spec;
    this.#listener = listener;
    sim.scheduler.after(1, this, ARRIVE);
    if (spec.disconnectAfterMs < Infinity)
      sim.scheduler.after(1 + spec.disconnectAfterMs * 1000, this, LEAVE);
  }

  onDue(tag: number): void {
    // A write that already waits in a paused member's socket is still executed, even if its client has gone.
    const isUnread = tag === ARRIVE && this.#process !== null && this.#operation.kind !== "get";
    if (this.#operation.ending !== "running" && !isUnread) return;
    if (tag === GIVE_UP) this.#giveUp();
    else if (tag === LEAVE) this.#end("unknown", "LEFT", Infinity, "");
    else this.#arrive();
  }

  onGet(_tag: number, result: GetResult): void {
    const operation = this.#operation;
    if (operation.ending !== "running") return;
    let token = "";
    if (result.code === "OK") {
      token = result.token();
      this.#read(result);
    }
    this.#answered(result.code, token);
  }

  #read(result: GetResult): void {
    const operation = this.#operation;
    const versions = result.versions();
    const values: OperationId[] = [];
    const expired: OperationId[] = [];
    const elements = new Set<number>();
    for (const { kind, value, expiryMs } of versions) {
      if (kind !== "value") continue;
      const read = readValue(value);
      values.push(read.writer);
      for (const element of read.elements) elements.add(element);
      if (expiryMs !== 0 && expiryMs <= result.nowMs) expired.push(read.writer);
    }
    const newest = result.newestLive();
    operation.newest = newest === null ? 0 : readValue(newest.value).writer;
    operation.values = values;
    operation.expired = expired;
    operation.elements = [...elements];
    operation.tombstones = versions.length - values.length;
    operation.evaluatedMs = result.nowMs;
    operation.answered = result.answered.slice();
  }

  onPut(_tag: number, result: Pick<PutResult, "code" | "receipt">): void {
    if (this.#isLate && (result.code === "OK" || !OUTCOMES[result.code].definite))
      this.#operation.wasLate = true;
    if (this.#operation.ending !== "running") return;
    const { code, receipt } = result;
    this.#operation.wroteNothing = code === "OK" && receipt === null;
    if (receipt !== null) {
      this.#operation.holders = receipt.replicas;
      this.#operation.standIns = receipt.fallbacks;
      this.#operation.dot = receipt.dot;
      this.#operation.isConditional ||= receipt.dot.member === CAS_MEMBER;
    }
    this.#answered(code, receipt === null ? "" : receipt.token);
  }

  onConditional(tag: number, result: ConditionalResult): void {
    this.onPut(tag, result);
  }

  abandon(): void {
    this.#end("unknown", "ABANDONED", Infinity, "");
  }

  /** Fails the operation with "connection refused": no process listens at the member. */
  #refuse(): void {
    this.#end("failed", "REFUSED", this.#sim.scheduler.nowUs, "");
  }

  #arrive(): void {
    if (this.#process === null) {
      this.#process = this.#sim.member(this.#operation.member).process;
      // A process that is still starting does not listen yet, so the request is refused rather than queued.
      if (this.#process === null || this.#process.api === null) return this.#refuse();
      this.#pauses = this.#process.pauses - (this.#process.isPaused ? 1 : 0);
      this.#sim.scheduler.after(this.#operation.timeoutUs + SLACK_US, this, GIVE_UP);
    }
    if (!this.#process.admits(this, ARRIVE)) return;
    const { api } = this.#process;
    if (api === null) return this.#refuse();
    this.#isBegun = true;
    const { nowUs } = this.#sim.scheduler;
    const { kind, replicas, repairsFirst, durability, fallbacks, context, ttlMs, valueBytes } = this.#spec;
    this.#isLate = nowUs > this.#operation.invokedUs + this.#operation.timeoutUs + LATE_US;
    const clock = new RequestClock(0);
    clock.onRead(0, api.lateMs(), 0);
    const timeoutMs = this.#spec.timeoutMs - (kind === "get" ? 0 : clock.ageMs(clock.stampOf(0), 0));
    const key = keyBytes(this.#operation.key);
    const { namespace = NAMESPACE } = this.#spec;
    const terms = { namespace, key, w: replicas, durability, fallbacks, timeoutMs };
    if (this.#spec.touches)
      api.put({ ...terms, ...TOUCH, expiryMs: api.nowMs() + TOUCH_MS }, IGNORE_RESULT, 0);
    if (kind === "get") {
      const repair: ReadRepair = repairsFirst ? "before" : "after";
      const request = { namespace, key, r: replicas, metadataOnly: false, repair, timeoutMs };
      api.get(request, this, this.#operation.id);
      return;
    }
    const operation = this.#operation;
    const type = typeWrittenBy(
      operation.id,
      api.topology.namespaces.find(({ id }) => id === namespace)?.policy,
    );
    if (kind === "put" && ttlMs > 0) operation.expiryMs = Math.ceil(api.nowMs()) + ttlMs;
    if (operation.isConditional) {
      const { id, expiryMs } = operation;
      api.conditional(
        {
          namespace,
          key,
          condition: "none",
          operand: NOTHING,
          change: "put",
          value: valueOf(id, valueBytes),
          type,
          expiryMs,
          want: "nothing",
          wantReceipt: true,
          timeoutMs,
        },
        this,
        id,
      );
      return;
    }
    const request = {
      ...terms,
      kind,
      value: kind === "put" ? valueOf(operation.id, valueBytes, operation.elements) : new Uint8Array(0),
      type: kind === "put" ? type : undefined,
      context: context === null ? null : context.token,
      expiryMs: operation.expiryMs,
      wantReceipt: true,
      isCounted: this.#spec.isCounted,
    };
    api.put(request, this, this.#operation.id);
  }

  /**
   * Ends an unanswered operation as `unknown`. The silence counts against the member unless its process died
   * or was paused.
   */
  #giveUp(): void {
    const process = this.#process;
    if (process === null) return;
    const wasDown = !process.isAlive || process.pauses !== this.#pauses;
    if (!wasDown && this.#isBegun) this.#operation.isInTime = false;
    this.#end("unknown", process.isAlive ? "SILENCE" : "LOST", Infinity, "");
  }

  #answered(code: OutcomeCode, token: string): void {
    if (this.#process === null || !this.#process.isAlive) return;
    if (code === "OK") this.#end("ok", code, this.#sim.scheduler.nowUs, token);
    else if (OUTCOMES[code].definite) this.#end("failed", code, this.#sim.scheduler.nowUs, "");
    else this.#end("unknown", code, Infinity, "");
  }

  #end(ending: "ok" | "failed" | "unknown", code: string, endedUs: number, token: string): void {
    const operation = this.#operation;
    if (operation.ending !== "running") return;
    operation.ending = ending;
    operation.code = code;
    operation.endedUs = endedUs;
    this.#recorder.close(this, operation);
    const { log, scheduler } = this.#sim;
    log.note(scheduler.nowUs, operation.member, "answer", operation.id);
    if (log.tracing) log.trace(scheduler.nowUs, operation.member, "answer", describe(operation));
    this.#listener.onEnded(operation, token);
  }
}
