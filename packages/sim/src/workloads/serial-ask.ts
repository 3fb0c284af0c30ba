/**
 * Sends one conditional write or serial read to a simulated member, and records the outcome that the client
 * sees.
 */
import {
  type Bytes,
  type ConditionalHandler,
  type ConditionalRequest,
  type ConditionalResult,
  OUTCOMES,
} from "@kvorum/core";
import { toyChange } from "@kvorum/core/for-simulator";
import type { RegisterAction, Value } from "../history/register-model.ts";
import type { ScheduledTarget } from "../environment/scheduler.ts";
import type { SimProcess } from "../environment/sim-member.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { NAMESPACE, keyBytes, keyText } from "./key-bytes.ts";
import type { OpenSerial, SerialRequest } from "./serial-stage.ts";

/**
 * Grace period for an answer after its deadline, because a member's timers are coarse and its event-loop
 * iterations take time.
 */
const SLACK_US = 100_000;

const ARRIVE = 0;
const GIVE_UP = 1;

export class SerialAsk implements ScheduledTarget, ConditionalHandler {
  readonly #sim: SimCluster;
  readonly #request: SerialRequest;
  readonly #operation: OpenSerial;
  readonly #process: SimProcess | null;
  readonly #pauses: number;
  #isBegun = false;

  constructor(sim: SimCluster, request: SerialRequest) {
    this.#sim = sim;
    this.#request = request;
    this.#operation = request.operation;
    this.#process = sim.member(request.member).process;
    this.#pauses = (this.#process?.pauses ?? 0) - (this.#process?.isPaused === true ? 1 : 0);
  }

  start(): void {
    const { scheduler } = this.#sim;
    scheduler.after(1, this, ARRIVE);
    scheduler.after(1 + this.#request.timeoutMs * 1000 + SLACK_US, this, GIVE_UP);
  }

  onDue(tag: number): void {
    if (this.#operation.ending !== "running") return;
    if (tag === GIVE_UP) this.#giveUp();
    else if (this.#process === null) this.#end("failed", "REFUSED");
    else if (this.#process.admits(this, ARRIVE)) this.#begin();
  }

  onConditional(_tag: number, result: ConditionalResult): void {
    if (this.#operation.ending !== "running" || this.#process?.isAlive !== true) return;
    const { code, text } = result;
    const answered = code === "OK" || code === "CONDITION";
    if (answered) this.#operation.action = withResult(this.#operation.action, result);
    if (answered) this.#end("ok", code);
    // If the error text says that nothing was written, hold the member to that, even if the code alone leaves
    // the outcome open.
    else
      this.#end(OUTCOMES[code].definite || text.includes("nothing was written") ? "failed" : "unknown", code);
  }

  #begin(): void {
    const api = this.#process?.api ?? null;
    if (api === null) {
      this.#end("failed", "REFUSED");
      return;
    }
    this.#isBegun = true;
    const { key, action, id } = this.#operation;
    const { namespace = NAMESPACE, timeoutMs } = this.#request;
    api.conditional({ ...requestOf(action), namespace, key: keyBytes(key), timeoutMs }, this, id);
  }

  #giveUp(): void {
    const process = this.#process;
    const wasDown = process === null || !process.isAlive || process.pauses !== this.#pauses;
    if (!wasDown && this.#isBegun) this.#operation.isInTime = false;
    this.#end("unknown", "SILENCE");
  }

  #end(ending: "ok" | "failed" | "unknown", code: string): void {
    const { scheduler, log } = this.#sim;
    this.#operation.ending = ending;
    this.#operation.code = code;
    this.#operation.endedUs = ending === "unknown" ? Infinity : scheduler.nowUs;
    log.note(scheduler.nowUs, 0, "answer", this.#operation.id);
    this.#request.onEnded(this.#operation);
  }
}

/** The request for a serial read. Conditional writes are built by overriding its fields. */
export const PLAIN: Omit<ConditionalRequest, "key" | "timeoutMs"> = {
  namespace: NAMESPACE,
  condition: "none",
  operand: new Uint8Array(0),
  change: "none",
  value: new Uint8Array(0),
  expiryMs: 0,
  want: "record",
  wantReceipt: false,
};

function requestOf(action: RegisterAction): Omit<ConditionalRequest, "key" | "timeoutMs"> {
  switch (action.kind) {
    case "read":
      return PLAIN;
    case "write":
      return { ...PLAIN, change: "put", value: keyBytes(action.value), want: "nothing" };
    case "get-and-set":
      return { ...PLAIN, ...changeTo(action.value), want: "before" };
    case "delete":
      return { ...PLAIN, change: "delete", want: "nothing" };
    case "increment":
      return { ...PLAIN, ...toyChange("increment", action.by), want: "nothing" };
    case "append":
      return { ...PLAIN, ...toyChange("append", action.text), want: "nothing" };
    case "compare-and-set": {
      const { condition, value } = action;
      const changed = { ...PLAIN, ...changeTo(value) };
      if (!("to" in condition)) return { ...changed, condition: condition.is };
      const is = condition.is === "equal" ? "value" : "not-value";
      return { ...changed, condition: is, operand: keyBytes(condition.to) };
    }
  }
}

function changeTo(value: Value): Pick<ConditionalRequest, "change" | "value"> {
  return value === null
    ? { change: "delete", value: new Uint8Array(0) }
    : { change: "put", value: keyBytes(value) };
}

function withResult(
  action: RegisterAction,
  { code, read, bytes, existed }: ConditionalResult,
): RegisterAction {
  const current = textOf(read?.newestLive()?.value ?? null);
  switch (action.kind) {
    case "read":
      return { ...action, result: { value: current } };
    case "write":
      return { ...action, result: "done" };
    case "get-and-set":
      return { ...action, result: { previous: textOf(bytes) } };
    case "delete":
      return { ...action, result: { existed } };
    case "increment":
      return { ...action, result: { value: Number(textOf(bytes)) } };
    case "append":
      return { ...action, result: { length: Number(textOf(bytes)) } };
    case "compare-and-set":
      return { ...action, result: code === "OK" ? "done" : { current } };
  }
}

function textOf(value: Bytes | null): Value {
  return value === null ? null : keyText(value);
}
