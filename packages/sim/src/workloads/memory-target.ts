/**
 * A model of the cluster that a restore fills. It lets a test kill the restore at any request, and act as a
 * client between runs.
 */
import {
  type Bytes,
  EMPTY_BYTES,
  type Prng,
  type Task,
  type Version,
  compareBytes,
  contextWith,
  encodeRecord,
  recordKey,
  slotOf,
  slotOfRecordKey,
} from "@kvorum/core";
import type { LeadDeps, Omissions, RestoredKey, TargetNamespace } from "@kvorum/backup";
import type { CoreCode } from "../environment/core-code.ts";
import { keyBytes, keyText } from "./key-bytes.ts";

/** The ID differs from that in the archive, as it may in a new cluster. */
const ID = 7;
const PAGE_ROWS = 3;

/** The values get new dots, as they do in a real cluster. */
function recordOf(values: readonly Version[]): Bytes {
  const versions = values.map(({ kind, type, value, expiryMs }, at) => {
    return { kind, type, value, expiryMs, dot: { member: 1, start: 1, clock: 2 + at } };
  });
  return encodeRecord(contextWith(EMPTY_BYTES, 1, 1, 1 + versions.length), versions).slice();
}

export class MemoryTarget {
  readonly #code: CoreCode;
  readonly #random: Prng;
  readonly #namespace: TargetNamespace;
  readonly #notes = new Map<string, string>();
  readonly keys = new Map<string, readonly Version[]>();
  /** Keys whose writes are refused, as if they were too large. */
  readonly refuses = new Set<string>();

  constructor(code: CoreCode, random: Prng, policy: TargetNamespace["policy"]) {
    this.#code = code;
    this.#random = random;
    this.#namespace = { id: ID, name: "default", policy };
  }

  /**
   * The cluster as one process sees it. The process is killed at its request number `killAt`; queued writes
   * then arrive in part.
   */
  port(nowMs: number, omissions: Omissions, killAt: number, delay: () => Task): LeadDeps["target"] {
    const { TaskError } = this.#code;
    const random = this.#random;
    const queued: RestoredKey[] = [];
    let requests = 0;
    let refused = 0;
    const store = ({ key, values }: RestoredKey): void => {
      if (this.refuses.has(keyText(key))) {
        refused++;
        omissions.addKey("were refused", "default", key);
      } else if (values.length === 0) this.keys.delete(keyText(key));
      else this.keys.set(keyText(key), values);
    };
    function* request<Result>(run: () => Result): Task<Result> {
      yield* delay();
      if (requests++ < killAt) return run();
      for (const { key, values } of queued)
        if (random.below(2) === 0)
          store({ key, values: values.slice(0, 1 + random.below(values.length || 1)) });
      throw new TaskError("KILLED", "the restore was killed");
    }
    const flush = (): number => {
      for (const each of queued.splice(0)) store(each);
      return refused;
    };
    const replace = (name: string, before: string, after: string): string => {
      if ((this.#notes.get(name) ?? "") === before) this.#notes.set(name, after);
      return this.#notes.get(name) ?? "";
    };
    return {
      nowMs: () => nowMs,
      namespaces: () => request(() => [this.#namespace]),
      prepare: () => request(() => this.#namespace),
      export: ({ from, lastSlot }) => request(() => this.#page(from, lastSlot)),
      write: (_namespace, keys) => request(() => void queued.push(...keys)),
      flush: () => request(flush),
      note: (name) => request(() => this.#notes.get(name) ?? ""),
      replaceNote: (name, before, after) => request(() => replace(name, before, after)),
    };
  }

  #page(from: Bytes, lastSlot: number) {
    const rows = [...this.keys]
      .map(([key, versions]) => ({
        key: recordKey(slotOf(keyBytes(key)), ID, keyBytes(key)),
        value: recordOf(versions),
      }))
      .filter(({ key }) => compareBytes(key, from) >= 0 && slotOfRecordKey(key) <= lastSlot)
      .sort((a, b) => compareBytes(a.key, b.key));
    const next = rows[PAGE_ROWS]?.key ?? EMPTY_BYTES;
    return {
      rows: rows.slice(0, PAGE_ROWS),
      next,
      namespaces: [ID],
      began: { stamp: 0, ms: 0 },
      endedMs: 0,
      logFrom: 0,
    };
  }
}
