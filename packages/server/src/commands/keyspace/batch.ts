/**
 * Runs the commands of a transaction: those of each key as one program, which is atomic. With one key, that
 * is a transaction as in Redis. With several it is only a batch: the keys are decided independently, and some
 * may fail while others succeed. A transaction that only sets, deletes and expires its keys runs like MSET
 * instead, as plain writes with one timestamp (`plain-parts.ts`).
 */
import {
  type Bytes,
  type ConditionalHandler,
  type ConditionalResult,
  EMPTY_BYTES,
  OUTCOMES,
  assert,
} from "@kvorum/core";
import { keysAmong } from "../../access/key-flags.ts";
import { type KeyCommand, callsOf, wrongArity } from "../../programs/commands/key-command.ts";
import { KEY_COMMANDS } from "../../programs/commands/table.ts";
import { type ProgramCaller, type Program } from "../../programs/program.ts";
import { argument, latin1 } from "../../protocol/arguments.ts";
import { OK, type Reply, writeReply } from "../../protocol/reply.ts";
import type { ReplyWriter } from "../../protocol/reply-writer.ts";
import { NO_RESULT, fillProgram, repliesOf } from "../session/conditional-call.ts";
import { ConditionalCall, type ReplySlot } from "../session/reply-slot.ts";
import { type Scope, scopeOf, timeLeftMs } from "../session/session.ts";
import type { QueuedCommand, Watch } from "../session/transaction.ts";
import { KeyGather, WriteGather, partialFailure } from "./key-gather.ts";
import { type PlainPart, plainPartOf } from "./plain-parts.ts";

/** The commands on one key. Those without a key form a part too, which runs at this member. */
interface Part extends Program {
  readonly key: Bytes | null;
  readonly commands: (readonly Bytes[])[];
  isWrite: boolean;
  /** The encoded reply of each command, or the error that ended all of them. */
  replies: Bytes[] | string;
}

/** Where the replies of one client command come from. One with several keys, like MSET, has several. */
interface Source {
  readonly eachKey: KeyCommand["eachKey"];
  readonly positions: readonly (readonly [part: Part, index: number])[];
}

export interface BatchPlan {
  readonly commands: readonly QueuedCommand[];
  /** The result of `withScripts` for `commands`. */
  readonly resolved: readonly (readonly Bytes[] | string)[];
  readonly caller: ProgramCaller | null;
  /** The only key, if it is watched, and the fingerprint that it must still have. */
  readonly watch: Watch | null;
}

export function runBatch(
  scope: Scope,
  slot: ReplySlot,
  { commands, resolved, caller, watch }: BatchPlan,
): void {
  const parts = new Map<string | null, Part>();
  const partOf = (key: Bytes | null): Part => {
    const name = key === null ? null : latin1(key);
    const part = parts.get(name) ?? {
      key,
      protocol: slot.protocol,
      caller,
      commands: [],
      // A transaction that shares its key with earlier conditional writes of the pipeline must follow them
      // through the proposer, even if its own writes have turned out to be errors.
      isWrite: slot.access === "conditional",
      replies: [],
    };
    parts.set(name, part);
    return part;
  };
  if (watch !== null) partOf(watch.key);
  const sources = commands.map(({ command, args }, index): Source | { reply: Reply } => {
    const call = resolved[index] ?? args;
    if (typeof call === "string") return { reply: { error: call } };
    if (command.name === "unwatch") return { reply: OK };
    const known = KEY_COMMANDS.find(argument(args, 0));
    const calls = known?.eachKey === undefined ? [call] : callsOf(known, call);
    if (calls === null) return { reply: { error: wrongArity(command.name) } };
    const positions = calls.map((each) => {
      const part = partOf(keysAmong(command, each)[0] ?? null);
      part.isWrite ||= command.effect === "write";
      return [part, part.commands.push(each) - 1] as const;
    });
    return { eachKey: known?.eachKey, positions };
  });
  const keyless = parts.get(null);
  if (keyless !== undefined) keyless.replies = repliesOf(scope, EMPTY_BYTES, keyless, NO_RESULT);
  const keyed = [...parts.values()].filter(({ key }) => key !== null);
  const reply = (): void => {
    const out = slot.begin();
    out.array(sources.length);
    for (const source of sources) {
      if ("reply" in source) writeReply(out, source.reply);
      else writeCombined(out, source);
    }
    slot.end();
  };
  if (typeof keyless?.replies === "string") slot.error(keyless.replies);
  else if (keyed.length === 0) reply();
  else if (watch !== null || slot.access === "conditional" || !writeAllPlainly(scope, slot, keyed, reply))
    new Batch(scope, slot, keyed, watch?.fingerprint ?? null, reply).start();
}

/** Runs a transaction as plain writes. Returns false instead if any of its keys needs Paxos. */
function writeAllPlainly(scope: Scope, slot: ReplySlot, parts: readonly Part[], reply: () => void): boolean {
  const writes: (PlainPart & { readonly part: Part })[] = [];
  for (const part of parts) {
    const write = part.key === null ? null : plainPartOf(scope, part.key, part);
    // Long replies are left to `Batch`, which limits their total size.
    if (write === null || write.repliesIf(true).some(({ length }) => length > SHORT_REPLY_BYTES))
      return false;
    writes.push({ ...write, part });
  }
  const requests = writes.map(({ request }) => request);
  new WriteGather(scope.frontend, slot, requests, (_, existed) => {
    for (const [at, { part, repliesIf }] of writes.entries()) part.replies = repliesIf(existed[at] === true);
    reply();
  }).start();
  return true;
}

function writeCombined(out: ReplyWriter, { eachKey, positions }: Source): void {
  const encoded = positions.map(([{ replies }, index]) => {
    assert(typeof replies !== "string", "a batch with a failed key has no list of replies");
    return replies[index] ?? EMPTY_BYTES;
  });
  if (eachKey === "ok") out.ok();
  else if (eachKey === "sum") out.integer(encoded.filter((reply) => latin1(reply) === ":1\r\n").length);
  else {
    // Each reply of MGET is a list of one value, of which only the header is dropped.
    if (eachKey === "list") out.array(encoded.length);
    for (const reply of encoded) out.raw(eachKey === "list" ? reply.subarray("*1\r\n".length) : reply);
  }
}

class Batch extends KeyGather implements ConditionalHandler {
  readonly #scope: Scope;
  readonly #parts: readonly Part[];
  readonly #fingerprint: Bytes | null;
  readonly #reply: () => void;
  readonly #endMs: number;
  /** Whether a key was, or may have been, changed. */
  #hasEffect = false;
  #isChanged = false;
  #bytes = 0;

  constructor(
    scope: Scope,
    slot: ReplySlot,
    parts: readonly Part[],
    fingerprint: Bytes | null,
    reply: () => void,
  ) {
    super(scope.frontend, slot, parts.length);
    this.#scope = scopeOf(scope);
    this.#parts = parts;
    this.#fingerprint = fingerprint;
    this.#reply = reply;
    this.#endMs = scope.frontend.nowMs() + timeLeftMs(scope);
  }

  protected override ask(index: number): void {
    const part = this.#partAt(index);
    // The slot's own request is the one that the next command of a pipeline names as its predecessor.
    const call = this.#parts.length === 1 ? this.slot.conditionalCall : new ConditionalCall();
    fillProgram(call, this.#scope, part.key ?? EMPTY_BYTES, part, part.isWrite);
    call.timeoutMs = Math.ceil(this.#endMs - this.frontend.nowMs());
    if (this.#fingerprint !== null) {
      call.condition = "fingerprint";
      call.operand = this.#fingerprint;
    }
    if (call.timeoutMs > 0) this.frontend.member.conditional(call, this, index);
    else
      this.onConditional(index, {
        ...NO_RESULT,
        code: "OVERLOADED",
        text: "the deadline passed before the command started; nothing was written",
      });
  }

  onConditional(index: number, result: Pick<ConditionalResult, "code" | "text" | "bytes" | "read">): void {
    const { code, text } = result;
    const part = this.#partAt(index);
    this.slot.conditionalCall.follows = null;
    this.#isChanged = code === "CONDITION";
    part.replies =
      code === "OK"
        ? repliesOf(this.#scope, part.key ?? EMPTY_BYTES, part, result)
        : this.slot.failureText(code, text);
    if (typeof part.replies === "string") this.#hasEffect ||= part.isWrite && !OUTCOMES[code].definite;
    else {
      this.#hasEffect ||= part.isWrite;
      const most = this.frontend.limits.outputBytesMax / 2;
      this.#bytes += part.replies.reduce((sum, { length }) => sum + length, 0);
      if (this.#bytes > most && part.replies.some(({ length }) => length > SHORT_REPLY_BYTES))
        part.replies = `${part.isWrite ? OUTCOMES.UNKNOWN.resp : "TOOLARGE"} the command was run, but the batch replies exceed the limit of ${most} bytes`;
    }
    this.answered(index, "OK", "");
  }

  /** Any key's failure is the reply of EXEC itself, because libraries ignore errors in its list. */
  protected override reply(): void {
    const failures = this.#parts
      .map(({ replies }) => replies)
      .filter((replies) => typeof replies === "string");
    const [first] = failures;
    if (this.#isChanged) {
      this.slot.begin().nullArray();
      this.slot.end();
    } else if (first === undefined) this.#reply();
    else if (this.#parts.length === 1 || !this.#hasEffect) this.slot.error(first);
    else this.slot.error(partialFailure(failures.length, this.#parts.length, first));
  }

  #partAt(index: number): Part {
    const part = this.#parts[index];
    assert(part !== undefined, "every request belongs to a part of the batch");
    return part;
  }
}

/** Replies up to this size are kept even when those of the whole batch are beyond their limit. */
const SHORT_REPLY_BYTES = 64;
