/**
 * A Storage whose every answer a test gives by hand, within what the port allows: appends complete in call order
 * among those of one durability, and a read sees at least what had completed when it was asked for, at most what
 * has been appended by the time it is answered.
 */
import { assert, unreachable } from "../base/assert.ts";
import { type Bytes, bytesEqual, compareBytes, copyBytes } from "../base/bytes.ts";
import type { Durability, Storage, StorageError, StorageSizes, StorageHandler } from "../ports/storage.ts";

/** What happens to a stored value between the disk and the reader. */
export type Harm = (stored: Bytes | null) => Bytes | null;

const READ_FAILED: StorageError = { code: "EIO", text: "input/output error" };

interface History {
  /** What was there at first, then what each append made of it. */
  readonly values: (Bytes | null)[];
  /** The last of them that has completed. */
  completed: number;
}

export interface ManualAppend {
  readonly key: Bytes;
  readonly value: Bytes | null;
  readonly durability: Durability;
  readonly handler: StorageHandler;
  readonly tag: number;
  readonly position: number;
  /** As it was handed in: until the completion it must not change. */
  readonly copy: Bytes | null;
  /** Of the keys that a removed range holds. */
  readonly others: readonly (readonly [History, position: number])[];
}

interface ManualGet {
  readonly key: Bytes;
  readonly handler: StorageHandler;
  readonly tag: number;
  readonly seesAtLeast: number;
}

export class ManualStorage implements Storage {
  readonly syncedRound = 0;
  /** Those under way, in call order. */
  readonly appends: ManualAppend[] = [];
  readonly gets: ManualGet[] = [];
  readonly #histories = new Map<string, History>();

  /** Puts a value there before anything happens. */
  seed(key: Bytes, value: Bytes | null): void {
    this.#histories.set(key.join(), { values: [value], completed: 0 });
  }

  /** What survives the death of the process now, or all that was ever appended. */
  stored(key: Bytes, all = false): Bytes | null {
    const { values, completed } = this.#history(key);
    return values[all ? values.length - 1 : completed] ?? null;
  }

  append(
    key: Bytes,
    value: Bytes | null,
    durability: Durability,
    handler: StorageHandler,
    tag: number,
  ): void {
    const { values } = this.#history(key);
    const copy = value === null ? null : copyBytes(value);
    this.appends.push({ key, value, durability, handler, tag, position: values.length, copy, others: [] });
    values.push(copy);
  }

  get(key: Bytes, handler: StorageHandler, tag: number): void {
    this.gets.push({ key, handler, tag, seesAtLeast: this.#history(key).completed });
  }

  /** Completes the oldest append (of this durability, if one is named). False: there is none. */
  complete(durability?: Durability): boolean {
    const index = this.appends.findIndex(
      (each) => durability === undefined || each.durability === durability,
    );
    const [append] = index < 0 ? [] : this.appends.splice(index, 1);
    if (append === undefined) return false;
    const { key, value, copy, handler, tag, position, others } = append;
    assert(
      value === copy || (value !== null && copy !== null && bytesEqual(value, copy)),
      "a lent value stays",
    );
    for (const [history, at] of [[this.#history(key), position] as const, ...others])
      history.completed = Math.max(history.completed, at);
    handler.onStored(tag, null);
    return true;
  }

  completeAll(): void {
    while (this.complete());
  }

  /** Answers a read; `late` 0: with the oldest value that it may see, 1 with the next, and so on, round about. */
  answer(index = 0, late = Infinity, harm: Harm = (stored) => stored): void {
    const get = this.#take(index);
    const { values } = this.#history(get.key);
    const span = values.length - get.seesAtLeast;
    const at = late === Infinity ? values.length - 1 : get.seesAtLeast + (late % span);
    const value = values[at] ?? null;
    get.handler.onRows(get.tag, null, [get.key], [harm(value === null ? null : copyBytes(value))], false);
  }

  answerWithError(index = 0): void {
    const get = this.#take(index);
    get.handler.onRows(get.tag, READ_FAILED, [get.key], [], false);
  }

  range(): void {
    unreachable("nobody here asks for a range");
  }

  deleteRange(from: Bytes, to: Bytes, handler: StorageHandler, tag: number): void {
    const others: [History, number][] = [];
    for (const [name, history] of this.#histories) {
      const key = Uint8Array.from(name.split(","), Number);
      if (compareBytes(key, from) < 0 || compareBytes(key, to) >= 0) continue;
      others.push([history, history.values.length]);
      history.values.push(null);
    }
    const removal = { key: from, value: null, copy: null, position: 0 };
    this.appends.push({ ...removal, durability: "fsync", handler, tag, others });
  }

  flush(): void {
    unreachable("nobody here flushes");
  }

  onTurnEnd(): void {
    unreachable("whoever composes a member ends its turns");
  }

  pendingCalls(): ReturnType<Storage["pendingCalls"]> {
    return { journal: 0, engineRead: 0, engineWrite: 0 };
  }

  sizes(): StorageSizes {
    return unreachable("nobody here asks for sizes");
  }

  #take(index: number): ManualGet {
    const [get] = this.gets.splice(index, 1);
    assert(get !== undefined, "there is such a read");
    return get;
  }

  #history(key: Bytes): History {
    const name = key.join();
    const history = this.#histories.get(name) ?? { values: [null], completed: 0 };
    this.#histories.set(name, history);
    return history;
  }
}
