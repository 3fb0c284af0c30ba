/** File and engine calls as tasks, for work outside the request path. An I/O error ends the task. */
import { assert } from "../../base/assert.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { type Task, wait } from "../../base/task.ts";
import type { Engine, EngineError, EngineHandler } from "../../ports/engine.ts";
import type { FileError, Files, FileHandler } from "../../ports/files.ts";
import { RefusalError } from "./recovery-refusal.ts";

interface Answer {
  readonly error: FileError | EngineError | null;
  readonly result: number;
  readonly names: readonly string[];
  readonly values: readonly (Bytes | null)[];
}

/** Sorts after every storage key, because no key space begins with 0xff. */
const ABOVE_ALL_KEYS = new Uint8Array([0xff]);
const READ_BYTES_MAX = 4 * 1024 * 1024;
const ENGINE_READ = "reading from the storage engine";
const ENGINE_WRITE = "writing to the storage engine";

export class DiskTasks {
  readonly #files: Files;
  readonly #engine: Engine;

  constructor(files: Files, engine: Engine) {
    this.#files = files;
    this.#engine = engine;
  }

  *list(): Task<readonly string[]> {
    return (yield* call("listing the directory", (handler) => this.#files.list(handler, 0))).names;
  }

  /** Returns the first `bytesMax` bytes of a file (fewer if the file is shorter) and the file's size. */
  *readFile(name: string, bytesMax = Infinity): Task<{ readonly bytes: Bytes; readonly size: number }> {
    const files = this.#files;
    const { result: file } = yield* call(`opening ${name}`, (handler) =>
      files.open(name, "read", handler, 0),
    );
    const { result: size } = yield* call(`reading the size of ${name}`, (handler) =>
      files.size(file, handler, 0),
    );
    const bytes = new Uint8Array(Math.min(size, bytesMax));
    let end = 0;
    while (end < bytes.length) {
      const part = bytes.subarray(end, end + READ_BYTES_MAX);
      const { result } = yield* call(`reading ${name}`, (handler) => files.read(file, end, part, handler, 0));
      if (result === 0) break;
      end += result;
    }
    yield* call(`closing ${name}`, (handler) => files.close(file, handler, 0));
    return { bytes: bytes.subarray(0, end), size };
  }

  /** Creates or replaces a file atomically and durably: writes a temporary file, syncs it and renames it. */
  *replaceFile(name: string, bytes: Bytes): Task {
    const files = this.#files;
    const draft = `${name}.tmp`;
    const names = yield* this.list();
    if (names.includes(draft)) yield* call(`removing ${draft}`, (handler) => files.unlink(draft, handler, 0));
    const { result: file } = yield* call(`creating ${draft}`, (handler) =>
      files.open(draft, "create", handler, 0),
    );
    yield* call(`writing ${draft}`, (handler) => files.write(file, bytes, bytes.length, handler, 0));
    yield* call(`fsync of ${draft}`, (handler) => files.datasync(file, handler, 0));
    yield* call(`closing ${draft}`, (handler) => files.close(file, handler, 0));
    yield* this.rename(draft, name);
    yield* this.syncDirectory();
  }

  *rename(from: string, to: string): Task {
    yield* call(`renaming ${from} to ${to}`, (handler) => this.#files.rename(from, to, handler, 0));
  }

  *syncDirectory(): Task {
    yield* call("fsync of the directory", (handler) => this.#files.syncDirectory(handler, 0));
  }

  *engineGet(keys: readonly Bytes[]): Task<readonly (Bytes | null)[]> {
    return (yield* call(ENGINE_READ, (handler) => this.#engine.getMany(keys, handler, 0))).values;
  }

  *engineHasAnyRow(): Task<boolean> {
    const { values } = yield* call(ENGINE_READ, (handler) =>
      this.#engine.range(EMPTY_BYTES, ABOVE_ALL_KEYS, 1, 1, handler, 0),
    );
    return values.length > 0;
  }

  *engineWrite(keys: readonly Bytes[], values: readonly (Bytes | null)[]): Task {
    yield* call(ENGINE_WRITE, (handler) => this.#engine.write(keys, values, handler, 0));
  }

  *engineDeleteRange(from: Bytes, to: Bytes): Task {
    yield* call(ENGINE_WRITE, (handler) => this.#engine.deleteRange(from, to, handler, 0));
  }

  *engineFlush(): Task {
    yield* call("flushing the storage engine", (handler) => this.#engine.flush(handler, 0));
  }
}

/** Makes one call and waits for its answer. `doing` describes the call in the error message, if it fails. */
function* call(doing: string, begin: (handler: FileHandler & EngineHandler) => void): Task<Answer> {
  const answer = yield* wait<Answer>((resume) => {
    let isAnswered = false;
    const onAnswer = (error: Answer["error"], contents: Partial<Answer> = {}): void => {
      assert(!isAnswered, "each file or engine call completes only once");
      isAnswered = true;
      resume({ error, result: 0, names: [], values: [], ...contents });
    };
    begin({
      onFile: (_tag, error, result) => onAnswer(error, { result }),
      onNames: (_tag, error, names) => onAnswer(error, { names }),
      onEngine: (_tag, error) => onAnswer(error),
      onRows: (_tag, error, _keys, values) => onAnswer(error, { values }),
    });
  });
  if (answer.error === null) return answer;
  const { code, text } = answer.error;
  throw new RefusalError(
    "STORAGE_IO",
    `${doing} failed (${code}: ${text}); the member cannot start; ${nextStep(code)}`,
  );
}

function nextStep(code: string): string {
  if (code === "ENOSPC" || code === "EDQUOT")
    return "no space left on device: free up space, then restart the member";
  if (code === "EACCES" || code === "EPERM")
    return "give the user that runs kvorum read and write permission on the directory, then restart the member";
  return "check the disk, then restart the member";
}
