/** Small values that the whole cluster agrees on: the state of feeds, and the progress of restores. */
import { type Bytes, copyBytes } from "../../base/bytes.ts";
import { OUTCOMES, type OutcomeCode } from "../../base/outcome.ts";
import { type Task, TaskError, wait } from "../../base/task.ts";
import { utf8Encode } from "../../base/utf8.ts";
import {
  BLANK_CONDITIONAL,
  type ConditionalHandler,
  type ConditionalRequest,
} from "../request/conditional.ts";
import { SYSTEM_NAMESPACE } from "../../model/namespace.ts";

export interface Decider {
  conditional(request: ConditionalRequest, handler: ConditionalHandler, tag: number): void;
}

const TIMEOUT_MS = 3_000;

/** Reads a value linearizably; null if there is none. Throws `TaskError`. */
export function* readAgreed(decider: Decider, key: string): Task<Bytes | null> {
  return (yield* decide(decider, key, {})).bytes;
}

/** Compare-and-set, with null for no value. False if the value is not `before`. Throws `TaskError`. */
export function* replaceAgreed(
  decider: Decider,
  key: string,
  before: Bytes | null,
  after: Bytes | null,
): Task<boolean> {
  const condition =
    before === null ? { condition: "absent" as const } : { condition: "value" as const, operand: before };
  const change = after === null ? { change: "delete" as const } : { change: "put" as const, value: after };
  return (yield* decide(decider, key, { ...condition, ...change, want: "nothing" })).code === "OK";
}

export function failure(code: OutcomeCode, text = ""): TaskError {
  return new TaskError(code, text === "" ? OUTCOMES[code].text : text);
}

interface Decided {
  readonly code: OutcomeCode;
  readonly text: string;
  readonly bytes: Bytes | null;
}

function* decide(decider: Decider, key: string, options: Partial<ConditionalRequest>): Task<Decided> {
  const request: ConditionalRequest = {
    namespace: SYSTEM_NAMESPACE,
    key: utf8Encode(key),
    ...BLANK_CONDITIONAL,
    want: "before",
    timeoutMs: TIMEOUT_MS,
    ...options,
  };
  const decided = yield* wait<Decided>((resume) => {
    const handler: ConditionalHandler = {
      onConditional: (_tag, { code, text, bytes }) =>
        resume({ code, text, bytes: bytes === null ? null : copyBytes(bytes) }),
    };
    decider.conditional(request, handler, 0);
  });
  if (decided.code !== "OK" && decided.code !== "CONDITION") throw failure(decided.code, decided.text);
  return decided;
}
