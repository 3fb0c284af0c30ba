/** Promise wrappers around the callback ports, for tests. A call whose callback runs synchronously is rejected. */
import type { Bytes } from "../base/bytes.ts";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import type { Engine } from "../ports/engine.ts";
import type { FileError, Files, FileHandler, OpenMode } from "../ports/files.ts";
import type { Durability, Storage, StorageHandler } from "../ports/storage.ts";

export interface Page {
  readonly rows: readonly string[];
  readonly more: boolean;
}

interface Rows {
  readonly keys: readonly Bytes[];
  readonly values: readonly (Bytes | null)[];
  readonly more: boolean;
}

interface Failure {
  readonly code: string;
  readonly text: string;
}

/** Turns a callback-style call into a promise, which is rejected if the callback runs synchronously or reports an error. */
function ask<T>(call: (answer: (error: Failure | null, result: T) => void) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    let isInside = true;
    let answers = 0;
    call((error, result) => {
      answers++;
      if (isInside) reject(new Error("answered inside the call itself"));
      else if (answers > 1) reject(new Error("answered more than once"));
      else if (error === null) resolve(result);
      else reject(new Error(`${error.code}: ${error.text}`));
    });
    isInside = false;
  });
}

export function bytesOf(text: string): Bytes {
  return latin1Encode(text);
}

function pageOf({ keys, values, more }: Rows): Page {
  const rows = keys.map((key, at) => {
    const value = values[at] ?? null;
    return `${latin1Decode(key)}=${value === null ? "" : latin1Decode(value)}`;
  });
  return { rows, more };
}

export class EngineAsker {
  readonly #engine: Engine;

  constructor(engine: Engine) {
    this.#engine = engine;
  }

  /** Writes `rows` as one batch. A null value removes its key. */
  write(rows: Readonly<Record<string, string | null>>): Promise<void> {
    const keys = Object.keys(rows).map(bytesOf);
    const values = Object.values(rows).map((value) => (value === null ? null : bytesOf(value)));
    return ask((answer) =>
      this.#engine.write(
        keys,
        values,
        { onEngine: (_, error) => answer(error, undefined), onRows: unexpected },
        7,
      ),
    );
  }

  deleteRange(from: string, to: string): Promise<void> {
    return ask((answer) => {
      const handler = {
        onEngine: (_: number, error: Failure | null) => answer(error, undefined),
        onRows: unexpected,
      };
      this.#engine.deleteRange(bytesOf(from), bytesOf(to), handler, 7);
    });
  }

  flush(): Promise<void> {
    return ask((answer) =>
      this.#engine.flush({ onEngine: (_, error) => answer(error, undefined), onRows: unexpected }, 7),
    );
  }

  getMany(keys: readonly Bytes[]): Promise<readonly (Bytes | null)[]> {
    return ask((answer) => {
      const onRows = (
        _: number,
        error: Failure | null,
        __: readonly Bytes[],
        values: readonly (Bytes | null)[],
      ) => answer(error, values);
      this.#engine.getMany(keys, { onEngine: unexpected, onRows }, 7);
    });
  }

  async get(...keys: readonly string[]): Promise<(string | null)[]> {
    const values = await this.getMany(keys.map(bytesOf));
    return values.map((value) => (value === null ? null : latin1Decode(value)));
  }

  async range(from: string, to: string, rowsMax: number, bytesMax: number): Promise<Page> {
    const rows = await ask<Rows>((answer) => {
      const onRows = (
        _: number,
        error: Failure | null,
        keys: readonly Bytes[],
        values: readonly (Bytes | null)[],
        more: boolean,
      ) => answer(error, { keys, values, more });
      this.#engine.range(bytesOf(from), bytesOf(to), rowsMax, bytesMax, { onEngine: unexpected, onRows }, 7);
    });
    return pageOf(rows);
  }
}

export class StorageAsker {
  readonly storage: Storage;

  constructor(storage: Storage) {
    this.storage = storage;
  }

  append(key: string, value: string | null, durability: Durability = "fsync"): Promise<void> {
    return this.#stored((handler) =>
      this.storage.append(bytesOf(key), value === null ? null : bytesOf(value), durability, handler, 7),
    );
  }

  deleteRange(from: string, to: string): Promise<void> {
    return this.#stored((handler) => this.storage.deleteRange(bytesOf(from), bytesOf(to), handler, 7));
  }

  flush(): Promise<void> {
    return this.#stored((handler) => this.storage.flush(handler, 7));
  }

  async get(key: string): Promise<string | null> {
    const { values } = await this.#rows((handler) => this.storage.get(bytesOf(key), handler, 7));
    const value = values[0] ?? null;
    return value === null ? null : latin1Decode(value);
  }

  async range(from: string, to: string, rowsMax: number, bytesMax: number): Promise<Page> {
    return pageOf(
      await this.#rows((handler) =>
        this.storage.range(bytesOf(from), bytesOf(to), rowsMax, bytesMax, handler, 7),
      ),
    );
  }

  #stored(call: (handler: StorageHandler) => void): Promise<void> {
    return ask((answer) => call({ onStored: (_, error) => answer(error, undefined), onRows: unexpected }));
  }

  #rows(call: (handler: StorageHandler) => void): Promise<Rows> {
    return ask((answer) =>
      call({
        onStored: unexpected,
        // Copy the arrays: the storage reuses them after the callback.
        onRows: (_, error, keys, values, more) =>
          answer(error, { keys: [...keys], values: [...values], more }),
      }),
    );
  }
}

export class FilesAsker {
  readonly #files: Files;

  constructor(files: Files) {
    this.#files = files;
  }

  open(name: string, mode: OpenMode): Promise<number> {
    return this.#file((handler) => this.#files.open(name, mode, handler, 7));
  }

  write(file: number, bytes: Bytes, length = bytes.length): Promise<number> {
    return this.#file((handler) => this.#files.write(file, bytes, length, handler, 7));
  }

  read(file: number, at: number, into: Bytes): Promise<number> {
    return this.#file((handler) => this.#files.read(file, at, into, handler, 7));
  }

  size(file: number): Promise<number> {
    return this.#file((handler) => this.#files.size(file, handler, 7));
  }

  datasync(file: number): Promise<number> {
    return this.#file((handler) => this.#files.datasync(file, handler, 7));
  }

  close(file: number): Promise<number> {
    return this.#file((handler) => this.#files.close(file, handler, 7));
  }

  rename(from: string, to: string): Promise<number> {
    return this.#file((handler) => this.#files.rename(from, to, handler, 7));
  }

  unlink(name: string): Promise<number> {
    return this.#file((handler) => this.#files.unlink(name, handler, 7));
  }

  syncDirectory(): Promise<number> {
    return this.#file((handler) => this.#files.syncDirectory(handler, 7));
  }

  list(): Promise<readonly string[]> {
    return ask((answer) =>
      this.#files.list({ onFile: unexpected, onNames: (_, error, names) => answer(error, names) }, 7),
    );
  }

  #file(call: (handler: FileHandler) => void): Promise<number> {
    return ask((answer) =>
      call({ onFile: (_, error: FileError | null, result) => answer(error, result), onNames: unexpected }),
    );
  }
}

function unexpected(): void {
  throw new Error("an answer of the wrong kind");
}
