/** Tests the results of single requests, including the plain ones that `strong.ts` converts. */
import { expect, test } from "vitest";
import { latin1Encode } from "../../base/utf8.ts";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import { SYSTEM_NAMESPACE, POLICIES } from "../../model/namespace.ts";
import { NO_BALLOT } from "../../algorithms/paxos/ballot.ts";
import { NOW, recordOf } from "../../scenarios/forged-messages.fixture.ts";
import { contextOf, encodeRecord, versionsOf } from "../../algorithms/version/record.ts";
import { readToken } from "../read/read-answer.ts";
import { BLANK_CONDITIONAL, type ConditionalRequest } from "../request/conditional.ts";
import type { GetResult, PutRequest } from "../request/request.ts";
import type { ConditionalJob } from "./conditional-job.ts";
import { planOf } from "./plan.ts";
import { SerialGet, conditionalPut } from "./strong.ts";
import type { BatchRules } from "./batch-rules.ts";
import { evaluate } from "./evaluate.ts";

const [key, scope] = [latin1Encode("k"), { cluster: 1, namespace: 1 }];
const PUT = { ...BLANK_CONDITIONAL, namespace: 1, key, change: "put" } as const;
const BASICS = {
  self: 1,
  region: 1,
  actorEpoch: 0,
  actorFloor: 0,
  nowMs: 5,
  regionOffsetMs: (_region: number) => 0,
  ballot: NO_BALLOT,
  limits: DEFAULT_LIMITS,
  scope,
};
const RULES = { ...BASICS, policy: POLICIES.siblings, issue: (floor) => floor + 1 } as BatchRules;
const [ONE, TWO] = [recordOf([3], NOW), recordOf([2, 3], NOW)];
const NEWER_EXPIRED = encodeRecord(
  contextOf(TWO),
  versionsOf(TWO).map((each, i) => ({ ...each, expiryMs: i })),
);
const operand = latin1Encode(readToken(ONE, false, scope, key, 5));
const plain = (fields: Partial<PutRequest>) =>
  conditionalPut({ key, context: null, expiryMs: 0, ...fields } as PutRequest, null);

test.each<[string, string, string, Uint8Array, Partial<ConditionalRequest>]>([
  ["a live value alongside a newer expired one", "OK", "CONDITION", NEWER_EXPIRED, { condition: "present" }],
  ["a comparison with siblings", "CONFLICT", "OK", TWO, { condition: "not-value" }],
  [
    "a comparison with siblings of a system key",
    "OK",
    "OK",
    TWO,
    { condition: "not-value", namespace: SYSTEM_NAMESPACE },
  ],
  ["the context of the newer sibling", "CONDITION", "OK", TWO, { condition: "context", operand }],
  ["a put of another type", "OK", "OK", ONE, { type: "hash" }],
])("%s gives %s, and %s if the last writer wins", (_, code, lwwCode, record, request) => {
  expect(evaluate(record, { ...PUT, ...request }, RULES)?.code).toBe(code);
  expect(
    evaluate(record, { ...PUT, ...request }, { ...RULES, policy: POLICIES.lww, isLww: true })?.code,
  ).toBe(lwwCode);
});

test("on a value without an expiry, PERSIST fails its condition and GETEX PERSIST does not", () => {
  const requests = [plain({ kind: "expire" }), plain({ kind: "expire", type: "string" })];
  expect(requests.map((request) => evaluate(ONE, request, RULES)?.code)).toEqual(["CONDITION", "OK"]);
});

test("the result of a read is not added to the outcomes", () => {
  const job: object = {
    request: BLANK_CONDITIONAL,
    isRead: true,
    requester: 2,
    envelope: { id: 0, carried: new Uint8Array() },
  };
  expect(planOf(ONE, new Uint8Array(0), [job as ConditionalJob], RULES).outcomes.find(2, 0)).toBeNull();
});

test("a serial read that fails gives no token, which would imply that the key is absent", () => {
  const tokens: string[] = [];
  const resultWith = (token: string) => ({ token: () => token }) as GetResult;
  const get = new SerialGet({ onGet: (_, result) => tokens.push(result.token()) }, () => resultWith(""));
  for (const code of ["OK", "TIMEOUT"] as const)
    get.onConditional(0, {
      code,
      text: "",
      existed: false,
      bytes: null,
      receipt: null,
      read: resultWith("t"),
    });
  expect(tokens).toEqual(["t", ""]);
});

test("a TTL update is not evaluated until a timestamp is available", () => {
  expect(evaluate(ONE, { ...PUT, change: "touch", expiryMs: 9 }, { ...RULES, issue: () => 0 })).toBeNull();
});

test("a put inherits no expiry, and is ordered directly after the last plain write", () => {
  const second = evaluate(evaluate(ONE, PUT, RULES)?.written?.record ?? null, PUT, RULES)?.written?.version;
  expect([second?.ttlOrigin, second?.base]).toEqual([undefined, { clock: NOW, member: 3, region: 1 }]);
});
