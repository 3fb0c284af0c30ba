/**
 * A reply slot holds one command's position in the reply order of its connection. Commands finish in any
 * order; replies leave in order. Slots and their request objects are pooled, so a GET or SET allocates almost
 * nothing.
 */
import {
  EMPTY_BYTES,
  OUTCOMES,
  QUORUM,
  TaskError,
  assert,
  runTask,
  type Task,
  type Bytes,
  type ChangeKind,
  type ConditionKind,
  type ConditionalRequest,
  type ConditionalResult,
  type ChangeEnded,
  type ConditionalHandler,
  type ConflictsPage,
  type ConflictsRequest,
  type ConflictsHandler,
  type Durability,
  type ExplainHandler,
  type Explanation,
  type FallbackUse,
  type GetRequest,
  type ReadRepair,
  type GetResult,
  type GetHandler,
  type MemberApi,
  type NamespaceHandler,
  type NamespaceInfo,
  type NamespaceRequest,
  type OutcomeCode,
  type PutRequest,
  type PutResult,
  type PutHandler,
  type VerifyPage,
  type VerifyRequest,
  type VerifyHandler,
  type ValueType,
  type ReturnMode,
  errorCodeOf,
} from "@kvorum/core";
import type { CommandAccess, KeyAccess } from "./command-info.ts";
import { columnOfError } from "./command-meter.ts";
import { latin1 } from "../../protocol/arguments.ts";
import { type Reply, isError, writeReply } from "../../protocol/reply.ts";
import type { Page, Parked, Protocol, ReplyValue, ReplyWriter } from "../../protocol/reply-writer.ts";

export interface SlotOwner {
  readonly closed: boolean;
  readonly isBatch: boolean;
  /** Whether the client should leave this member, and would not do so after `QUORUM`. */
  readonly needsLoadingError: boolean;
  readonly writer: ReplyWriter;
  onRead(hasValue: boolean): void;
  /** Called when the slot's reply is complete in `writer`. */
  settled(slot: ReplySlot): void;
  /** Called instead of `settled` when the command ends after its client has disconnected. */
  abandoned(slot: ReplySlot): void;
  /** Called when the command defers some of its writes, so that later commands on its keys must wait. */
  delayed(slot: ReplySlot): void;
}

export class GetCall implements GetRequest {
  namespace = 0;
  key: Bytes = EMPTY_BYTES;
  r = QUORUM;
  metadataOnly = false;
  repair: ReadRepair = "after";
  serial: boolean | undefined = undefined;
  timeoutMs = 0;
}

export class PutCall implements PutRequest {
  kind: PutRequest["kind"] = "put";
  namespace = 0;
  key: Bytes = EMPTY_BYTES;
  value: Bytes = EMPTY_BYTES;
  type: ValueType | undefined = undefined;
  context: string | null = null;
  expiryMs = 0;
  w = QUORUM;
  durability: Durability = "fsync";
  fallbacks: FallbackUse = "allow";
  timeoutMs = 0;
  wantReceipt = false;
  isCounted = false;
  batch: PutRequest["batch"] = undefined;
}

export class ConditionalCall implements ConditionalRequest {
  namespace = 0;
  key: Bytes = EMPTY_BYTES;
  condition: ConditionKind = "none";
  operand: Bytes = EMPTY_BYTES;
  change: ChangeKind = "none";
  value: Bytes = EMPTY_BYTES;
  type: ValueType | undefined = undefined;
  expiryMs = 0;
  want: ReturnMode = "nothing";
  w = QUORUM;
  wantReceipt = false;
  timeoutMs = 0;
  follows: ConditionalRequest | null = null;
}

export type GetReply = (slot: ReplySlot, result: GetResult) => void;
export type PutReply = (slot: ReplySlot, result: PutResult) => void;
export type ConditionalReply = (slot: ReplySlot, result: ConditionalResult) => void;
export type ConflictsReply = (slot: ReplySlot, page: ConflictsPage) => void;
export type VerifyReply = (slot: ReplySlot, page: VerifyPage) => void;
export type NamespaceReply = (slot: ReplySlot, created: NamespaceInfo) => void;
export type ExplainReply = (slot: ReplySlot, explanation: Explanation) => void;

const MINUS = 0x2d;

function ignore(): void {
  assert(false, "a reply slot receives the kind of result that it requested");
}

export class ReplySlot
  implements
    KeyAccess,
    Parked,
    GetHandler,
    PutHandler,
    ConditionalHandler,
    ConflictsHandler,
    ExplainHandler,
    NamespaceHandler,
    VerifyHandler
{
  /** Reusable request objects. Once sent, they must not be modified until the member has answered. */
  readonly getCall = new GetCall();
  readonly putCall = new PutCall();
  #conditionalCall: ConditionalCall | null = null;
  protocol: Protocol = 2;
  done = false;
  access: CommandAccess = "none";
  namespace = 0;
  keys: KeyAccess["keys"] = null;
  /** Number of values that the reply may carry, or `LIST` for a list of unknown length. */
  values = 0;
  /**
   * `readBytes` is the charge to the shared read budget. `seenBytes` is the size of the values actually read,
   * which can exceed the size of the reply.
   */
  readBytes = 0;
  seenBytes = 0;
  /** For `CommandMeter`: the command's row, the outcome's column, and the start time by its clock. */
  row = 0;
  column = 0;
  startedMs = 0;
  /** Bytes that the command's arguments keep alive, charged to the in-flight budget. */
  heldBytes = 0;
  page: Page | null = null;
  from = 0;
  to = 0;
  /** Audits a command's outcome. Called once, with the error reply or with "" on success. */
  onOutcome: ((error: string) => void) | null = null;
  /** Set while the command must stop if it loses its permission (`recheckOf`). It has written nothing. */
  recheck: (() => string) | null = null;
  #owner: SlotOwner | null = null;
  #tag = 0;
  #onGet: GetReply = ignore;
  #onPut: PutReply = ignore;
  #onConditional: ConditionalReply = ignore;
  #onConflicts: ConflictsReply = ignore;
  #onExplained: ExplainReply = ignore;
  #onVerified: VerifyReply = ignore;
  #onCreated: NamespaceReply = ignore;

  take(owner: SlotOwner, protocol: Protocol, row: number, startedMs: number): void {
    this.#owner = owner;
    this.row = row;
    this.column = 0;
    this.startedMs = startedMs;
    this.protocol = protocol;
    this.done = false;
    this.access = "none";
    this.keys = null;
    this.values = 0;
    this.readBytes = 0;
    this.seenBytes = 0;
    this.heldBytes = 0;
    this.#tag = (this.#tag + 1) & 0x3fffffff;
  }

  /** Drops all references to the request before the slot is pooled, so that they can be collected. */
  clear(): void {
    this.#owner = null;
    this.keys = null;
    this.recheck = null;
    this.getCall.key = EMPTY_BYTES;
    this.putCall.key = EMPTY_BYTES;
    this.putCall.value = EMPTY_BYTES;
    this.putCall.context = null;
    this.#conditionalCall = null;
  }

  /** Sends `getCall` to the member. `reply` writes the reply on success; a failure becomes an error reply. */
  get(member: MemberApi, reply: GetReply): void {
    this.#onGet = reply;
    member.get(this.getCall, this, this.#tag);
  }

  put(member: MemberApi, reply: PutReply): void {
    this.#onPut = reply;
    member.put(this.putCall, this, this.#tag);
  }

  /** The conditional request object. Allocated lazily, because few commands need it. */
  get conditionalCall(): ConditionalCall {
    this.#conditionalCall ??= new ConditionalCall();
    return this.#conditionalCall;
  }

  /** Sends `conditionalCall`. `reply` is called on success, and also when the condition did not hold. */
  conditional(member: MemberApi, reply: ConditionalReply): void {
    this.#onConditional = reply;
    member.conditional(this.conditionalCall, this, this.#tag);
  }

  conflicts(member: MemberApi, request: ConflictsRequest, reply: ConflictsReply): void {
    this.#onConflicts = reply;
    member.conflicts(request, this, this.#tag);
  }

  explain(member: MemberApi, namespace: number, key: Bytes, timeoutMs: number, reply: ExplainReply): void {
    this.#onExplained = reply;
    member.explain(namespace, key, timeoutMs, this, this.#tag);
  }

  verify(member: MemberApi, request: VerifyRequest, reply: VerifyReply): void {
    this.#onVerified = reply;
    member.verify(request, this, this.#tag);
  }

  createNamespace(member: MemberApi, request: NamespaceRequest, reply: NamespaceReply): void {
    this.#onCreated = reply;
    member.createNamespace(request, this, this.#tag);
  }

  /** Runs a topology change. `reply` writes the reply on success; a failure becomes an error reply. */
  change(run: (ended: ChangeEnded) => void, reply: () => void): void {
    const tag = this.#tag;
    run((code, text) => {
      this.report(code === "OK" ? "" : failureText(code, text));
      if (!this.#answers(tag)) return;
      if (code === "OK") reply();
      else this.fail(code, text);
    });
  }

  /** Runs a task of the member. `reply` writes the reply on success; a failure becomes an error reply. */
  task<Result>(task: Task<Result>, reply: (result: Result) => void): void {
    const tag = this.#tag;
    runTask(task, (outcome) => {
      const error = outcome instanceof TaskError ? taskErrorText(outcome) : "";
      this.report(error);
      if (!this.#answers(tag)) return;
      if (outcome instanceof TaskError) this.error(error);
      else reply(outcome);
    });
  }

  onGet(tag: number, result: GetResult): void {
    if (!this.#answers(tag)) return;
    if (result.code === "OK") {
      this.#ownerNow().onRead(result.newestLive() !== null);
      this.#onGet(this, result);
    } else this.fail(result.code, result.text);
  }

  onPut(tag: number, result: PutResult): void {
    if (!this.#answers(tag)) return;
    if (result.code === "OK") this.#onPut(this, result);
    else this.fail(result.code, result.text);
  }

  onConditional(tag: number, result: ConditionalResult): void {
    // Unlink the predecessor. Otherwise the requests on a counter that is never idle would keep each other
    // alive in an endless chain.
    this.conditionalCall.follows = null;
    if (!this.#answers(tag)) return;
    const { code, text } = result;
    if (code === "OK" || code === "CONDITION") this.#onConditional(this, result);
    else this.fail(code, text);
  }

  onConflicts(tag: number, page: ConflictsPage): void {
    if (!this.#answers(tag)) return;
    if (page.code === "OK") this.#onConflicts(this, page);
    else this.fail(page.code, "");
  }

  onExplained(tag: number, explanation: Explanation): void {
    if (!this.#answers(tag)) return;
    if (explanation.refusal === undefined) this.#onExplained(this, explanation);
    else this.fail(explanation.refusal.code, explanation.refusal.text);
  }

  onVerified(tag: number, page: VerifyPage): void {
    if (!this.#answers(tag)) return;
    if (page.code === "OK") this.#onVerified(this, page);
    else this.fail(page.code, page.text ?? "");
  }

  onNamespaceCreated(tag: number, code: OutcomeCode, text: string, created: NamespaceInfo | null): void {
    this.report(created === null ? failureText(code, text) : "");
    if (!this.#answers(tag)) return;
    if (created === null) this.fail(code, text);
    else this.#onCreated(this, created);
  }

  /** Starts the reply. The caller must write all of it synchronously, and then call `end`. */
  begin(): ReplyWriter {
    return this.#ownerNow().writer.begin(this.protocol);
  }

  /** Passes the outcome to `onOutcome`. Call it before `wanted` to report even if the client has gone. */
  report(error: string): void {
    if (this.onOutcome === null) return;
    this.onOutcome(error);
    this.onOutcome = null;
  }

  end(): void {
    this.report("");
    const owner = this.#ownerNow();
    owner.writer.finish();
    owner.settled(this);
  }

  ok(): void {
    this.begin().ok();
    this.end();
  }

  integer(value: number): void {
    this.begin().integer(value);
    this.end();
  }

  text(value: string): void {
    this.begin().text(value);
    this.end();
  }

  value(value: ReplyValue): void {
    this.begin().value(value);
    this.end();
  }

  reply(reply: Reply): void {
    if (isError(reply)) this.column = columnOfError(reply.error);
    writeReply(this.begin(), reply);
    this.end();
  }

  encoded(reply: Bytes): void {
    if (reply[0] === MINUS) this.column = columnOfError(latin1(reply.subarray(1, 16)));
    this.begin().raw(reply);
    this.end();
  }

  /** Replies with human-readable text (a verbatim string in RESP3). */
  verbatim(value: string): void {
    this.begin().verbatim(value);
    this.end();
  }

  /** Replies with an error. `text` starts with the error code, such as `ERR`. */
  error(text: string): void {
    this.report(text);
    this.column = columnOfError(text);
    const isReplaced = errorCodeOf(text) === "QUORUM" && this.#ownerNow().needsLoadingError;
    this.begin().error(isReplaced ? `LOADING this member is cut off; try another member: ${text}` : text);
    this.end();
  }

  fail(code: OutcomeCode, text: string): void {
    this.error(this.failureText(code, text));
  }

  /** Core refuses reads and writes with the same texts, but "nothing was written" does not fit a read. */
  failureText(code: OutcomeCode, text: string): string {
    const error = failureText(code, text);
    return this.access === "read" ? error.replace("; nothing was written", "") : error;
  }

  /** Whether the client has disconnected. The slot returns to the pool only when the member has answered. */
  get isOrphan(): boolean {
    return this.#ownerNow().closed;
  }

  get isBatch(): boolean {
    return this.#ownerNow().isBatch;
  }

  /**
   * Whether the client still waits for the reply, and may still get it. Call when a result arrives: on false,
   * the slot has been released and must not be used again.
   */
  wanted(): boolean {
    const owner = this.#ownerNow();
    if (owner.closed) {
      this.report("UNKNOWN the client disconnected before the command had finished");
      owner.abandoned(this);
      return false;
    }
    if (this.recheck === null) return true;
    const denied = this.recheck();
    if (denied !== "") this.error(denied);
    return denied === "";
  }

  /** Reports that the command cannot send all its writes now, so that later ones on its keys wait. */
  delay(): void {
    this.#ownerNow().delayed(this);
  }

  #answers(tag: number): boolean {
    assert(tag === this.#tag, "the member answers each request only once");
    return this.wanted();
  }

  #ownerNow(): SlotOwner {
    const owner = this.#owner;
    assert(owner !== null, "a slot in use has an owner");
    return owner;
  }
}

/** Formats an error reply: the outcome's RESP code, and `text` or else the outcome's default text. */
export function failureText(code: OutcomeCode, text: string): string {
  const outcome = OUTCOMES[code];
  return `${outcome.resp} ${text === "" ? outcome.text : text}`;
}

export function taskErrorText({ code, message }: TaskError): string {
  return code in OUTCOMES ? failureText(code as OutcomeCode, message) : `${code} ${message}`;
}

export class SlotPool {
  readonly #free: ReplySlot[] = [];

  take(): ReplySlot {
    return this.#free.pop() ?? new ReplySlot();
  }

  give(slot: ReplySlot): void {
    slot.clear();
    if (this.#free.length < FREE_SLOTS_MAX) this.#free.push(slot);
  }
}

const FREE_SLOTS_MAX = 16_384;
