/**
 * A few commands of Redis as programs that report their effects, because the simulator cannot import those of
 * the server. A program is the index of an operation in the history. Each execution is recorded there, and
 * the reply says which one was chosen.
 */
import {
  type ProgramResult,
  type Bytes,
  type LiveValue,
  type Programs,
  type ValueType,
  assert,
  encodeItems,
} from "@kvorum/core";
import {
  ABSENT,
  type Content,
  type Execution,
  type MergeCommandName,
  type MergeHistory,
  type MergeOperation,
  contentOf,
  numberOf,
} from "../history/merge-history.ts";
import { keyBytes, keyText } from "./key-bytes.ts";

const EDITS: Partial<Record<MergeCommandName, readonly [ValueType, Execution["edit"]]>> = {
  INCR: ["string", "add"],
  LIMIT: ["string", "add"],
  HSET: ["hash", "put"],
  HINCR: ["hash", "add"],
  HDEL: ["hash", "remove"],
  SADD: ["set", "put"],
  SREM: ["set", "remove"],
};

export function mergePrograms(history: MergeHistory): Programs {
  return {
    run(program, key, held, nowMs): ProgramResult {
      const operation = history.byKey.get(keyText(key))?.[Number(keyText(program))];
      assert(operation !== undefined, "a program must refer to an operation in the history");
      const execution = execute(operation, contentOf(held), nowMs);
      const reply = keyBytes(String(operation.executions.length));
      // A late copy of a request that has ended must have no effect, so it must not explain anything either.
      if (operation.endedUs === Infinity) operation.executions = [...operation.executions, execution];
      const { before, after, edit, isReset, isExpirySet } = execution;
      const value = keyBytes(after.type === "set" ? "" : String(numberOf(operation)));
      const edits = edit === null ? [] : [{ kind: edit, field: keyBytes(operation.field), value }];
      const effects = { isReset, isExpirySet, isCreated: isReset || held === null, edits };
      return {
        after: after === before ? "same" : encoded(after),
        effects,
        keepsTtl: !isReset,
        reply,
        costUs: 0,
      };
    },
  };
}

export function execute(operation: MergeOperation, before: Content, nowMs: number): Execution {
  const { name, field, ttlMs } = operation;
  const idle = { nowMs, before, after: before, edit: null, isReset: false, isExpirySet: false };
  const exists = before.type !== null;
  const expiryMs = ttlMs === 0 ? Infinity : nowMs + ttlMs;
  if (name === "DEL") return { ...idle, after: ABSENT, isReset: true };
  if (name === "EXPIRE" && exists) return { ...idle, after: { ...before, expiryMs }, isExpirySet: true };
  if (name === "SET" || (name === "SETNX" && !exists)) {
    const after = { type: "string", fields: new Map([["", numberOf(operation)]]), expiryMs } as const;
    return { ...idle, after, edit: "put", isReset: exists, isExpirySet: true };
  }
  const [type, edit = null] = EDITS[name] ?? [];
  if (type === undefined || (exists && before.type !== type)) return idle;
  const fields = new Map(before.fields);
  if (edit === "remove")
    return fields.delete(field)
      ? { ...idle, edit, after: fields.size === 0 ? ABSENT : { ...before, fields } }
      : idle;
  if (type === "set" && fields.has(field)) return { ...idle, edit };
  const base = edit === "add" ? (fields.get(field) ?? 0n) : 0n;
  fields.set(field, type === "set" ? 0n : base + numberOf(operation));
  const isExpirySet = name === "LIMIT" && !exists;
  return {
    ...idle,
    edit,
    isExpirySet,
    after: { type, fields, expiryMs: isExpirySet ? expiryMs : before.expiryMs },
  };
}

function encoded({ type, fields, expiryMs }: Content): LiveValue | null {
  if (type === null) return null;
  const items = [...fields].flatMap(([name, number]) => (type === "set" ? [name] : [name, String(number)]));
  const value: Bytes = type === "string" ? keyBytes(items.join("")) : encodeItems(items.map(keyBytes));
  return { type, value, expiryMs: expiryMs === Infinity ? 0 : expiryMs };
}
