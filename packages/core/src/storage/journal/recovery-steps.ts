/**
 * Runs a sequence of file and engine calls as a generator: it yields at each call and continues with the answer. An
 * I/O error or `refuse` ends the whole sequence with a rejection.
 */
import { assert, unreachable } from "../../base/assert.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import type { Engine, EngineError, EngineHandler } from "../../ports/engine.ts";
import type { FileError, FileHandle, Files, FileHandler } from "../../ports/files.ts";
import type { StorageRefusal, StorageRefusalCode } from "./recovery-refusal.ts";

interface Answer {
  readonly result: number;
  readonly names: readonly string[];
  readonly values: readonly (Bytes | null)[];
}

export type IoSteps<Result> = Generator<undefined, Result, Answer>;

export interface StepsHandler<Result> {
  onStepsEnded(result: Result): void;
  onStepsRefused(refusal: StorageRefusal): void;
}

const NO_NAMES: readonly string[] = [];
const NO_VALUES: readonly (Bytes | null)[] = [];
/** Sorts after every storage key, because no key space begins with 0xff. */
const ABOVE_ALL_KEYS = new Uint8Array([0xff]);
const READ_BYTES_MAX = 4 * 1024 * 1024;

export class StepRunner<Result> implements FileHandler, EngineHandler {
  readonly #files: Files;
  readonly #engine: Engine;
  readonly #handler: StepsHandler<Result>;
  #steps: IoSteps<Result> | null = null;
  /** Description of the call in flight, for the error message if it fails. */
  #doing = "";
  #tag = 0;
  #refusal: StorageRefusal | null = null;

  constructor(files: Files, engine: Engine, handler: StepsHandler<Result>) {
    this.#files = files;
    this.#engine = engine;
    this.#handler = handler;
  }

  /** Runs `steps` up to its first I/O call. The handler gets the result or rejection later. */
  run(steps: IoSteps<Result>): void {
    this.#steps = steps;
    this.#advance(steps, steps.next());
  }

  *refuse(code: StorageRefusalCode, text: string): IoSteps<never> {
    this.#refusal = { code, text };
    yield;
    return unreachable("a rejected sequence must not resume");
  }

  *list(): IoSteps<readonly string[]> {
    this.#files.list(this, this.#begin("listing the directory"));
    return (yield).names;
  }

  *readFile(name: string): IoSteps<Bytes> {
    const file = yield* this.#open(name);
    this.#files.size(file, this, this.#begin(`reading the size of ${name}`));
    const size = (yield).result;
    const bytes = yield* this.#read(name, file, size);
    yield* this.#close(name, file);
    return bytes;
  }

  /** Returns the first `length` bytes of a file (fewer if the file is shorter) and the file's size. */
  *readBeginning(name: string, length: number): IoSteps<{ readonly bytes: Bytes; readonly size: number }> {
    const file = yield* this.#open(name);
    this.#files.size(file, this, this.#begin(`reading the size of ${name}`));
    const size = (yield).result;
    const bytes = yield* this.#read(name, file, Math.min(size, length));
    yield* this.#close(name, file);
    return { bytes, size };
  }

  /** Creates or replaces a file atomically and durably: writes a temporary file, syncs it and renames it. */
  *replaceFile(name: string, bytes: Bytes): IoSteps<void> {
    const draft = `${name}.tmp`;
    const names = yield* this.list();
    if (names.includes(draft)) {
      this.#files.unlink(draft, this, this.#begin(`removing ${draft}`));
      yield;
    }
    this.#files.open(draft, "create", this, this.#begin(`creating ${draft}`));
    const file = (yield).result;
    this.#files.write(file, bytes, bytes.length, this, this.#begin(`writing ${draft}`));
    yield;
    this.#files.datasync(file, this, this.#begin(`fsync of ${draft}`));
    yield;
    yield* this.#close(draft, file);
    this.#files.rename(draft, name, this, this.#begin(`renaming ${draft} to ${name}`));
    yield;
    yield* this.syncDirectory();
  }

  *syncDirectory(): IoSteps<void> {
    this.#files.syncDirectory(this, this.#begin("fsync of the directory"));
    yield;
  }

  *engineGet(keys: readonly Bytes[]): IoSteps<readonly (Bytes | null)[]> {
    this.#engine.getMany(keys, this, this.#begin("reading from the storage engine"));
    return (yield).values;
  }

  *engineHasAnyRow(): IoSteps<boolean> {
    this.#engine.range(
      EMPTY_BYTES,
      ABOVE_ALL_KEYS,
      1,
      1,
      this,
      this.#begin("reading from the storage engine"),
    );
    return (yield).values.length > 0;
  }

  *engineWrite(keys: readonly Bytes[], values: readonly (Bytes | null)[]): IoSteps<void> {
    this.#engine.write(keys, values, this, this.#begin("writing to the storage engine"));
    yield;
  }

  *engineDeleteRange(from: Bytes, to: Bytes): IoSteps<void> {
    this.#engine.deleteRange(from, to, this, this.#begin("writing to the storage engine"));
    yield;
  }

  *engineFlush(): IoSteps<void> {
    this.#engine.flush(this, this.#begin("flushing the storage engine"));
    yield;
  }

  onFile(tag: number, error: FileError | null, result: number): void {
    this.#onAnswer(tag, error, { result, names: NO_NAMES, values: NO_VALUES });
  }

  onNames(tag: number, error: FileError | null, names: readonly string[]): void {
    this.#onAnswer(tag, error, { result: 0, names, values: NO_VALUES });
  }

  onEngine(tag: number, error: EngineError | null): void {
    this.#onAnswer(tag, error, { result: 0, names: NO_NAMES, values: NO_VALUES });
  }

  onRows(
    tag: number,
    error: EngineError | null,
    _keys: readonly Bytes[],
    values: readonly (Bytes | null)[],
  ): void {
    this.#onAnswer(tag, error, { result: 0, names: NO_NAMES, values });
  }

  *#open(name: string): IoSteps<FileHandle> {
    this.#files.open(name, "read", this, this.#begin(`opening ${name}`));
    return (yield).result;
  }

  *#close(name: string, file: FileHandle): IoSteps<void> {
    this.#files.close(file, this, this.#begin(`closing ${name}`));
    yield;
  }

  *#read(name: string, file: FileHandle, length: number): IoSteps<Bytes> {
    const bytes = new Uint8Array(length);
    let end = 0;
    while (end < length) {
      const part = bytes.subarray(end, Math.min(length, end + READ_BYTES_MAX));
      this.#files.read(file, end, part, this, this.#begin(`reading ${name}`));
      const count = (yield).result;
      if (count === 0) break;
      end += count;
    }
    return end === length ? bytes : bytes.subarray(0, end);
  }

  #begin(doing: string): number {
    this.#doing = doing;
    return ++this.#tag;
  }

  #onAnswer(tag: number, error: FileError | EngineError | null, answer: Answer): void {
    const steps = this.#steps;
    assert(
      steps !== null && tag === this.#tag,
      "each call must complete exactly once before the next is made",
    );
    if (error === null) return this.#advance(steps, steps.next(answer));
    this.#steps = null;
    const text = `${this.#doing} failed (${error.code}: ${error.text}); the member cannot start; ${nextStep(error.code)}`;
    this.#handler.onStepsRefused({ code: "STORAGE_IO", text });
  }

  #advance(steps: IoSteps<Result>, step: IteratorResult<undefined, Result>): void {
    if (step.done === true) {
      this.#steps = null;
      this.#handler.onStepsEnded(step.value);
    } else if (this.#refusal !== null) {
      this.#steps = null;
      this.#handler.onStepsRefused(this.#refusal);
    } else assert(this.#steps === steps, "only one sequence may run at a time");
  }
}

function nextStep(code: string): string {
  if (code === "ENOSPC" || code === "EDQUOT")
    return "no space left on device: free up space, then restart the member";
  if (code === "EACCES" || code === "EPERM")
    return "give the user that runs kvorum read and write permission on the directory, then restart the member";
  return "check the disk, then restart the member";
}
