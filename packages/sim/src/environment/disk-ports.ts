/**
 * The Files and Engine ports of one process, backed by a simulated disk that outlives the process. Calls from
 * a dead process are ignored.
 */
import {
  type Bytes,
  type Engine,
  type EngineHandler,
  type FileHandle,
  type Files,
  type FileHandler,
  type OpenMode,
  isAcceptorKey,
  isRecordKey,
} from "@kvorum/core";
import type { MemoryFiles, MemoryEngine } from "@kvorum/core/for-simulator";
import type { ProcessHost } from "./host.ts";
import type { ReadFailure } from "./read-failure.ts";

export type FileCall = keyof Files;

/** The part of `SimDisk` that `SimFiles` uses. */
export interface FileCalls {
  readonly inner: MemoryFiles;
  /** Calls `run` after a simulated latency. If the process dies first, `handler` is never called. */
  callFile(
    host: ProcessHost,
    kind: FileCall,
    bytes: number,
    run: (handler: FileHandler) => void,
    handler: FileHandler,
  ): void;
}

/** The Files port of one process. */
export class SimFiles implements Files {
  readonly #calls: FileCalls;
  readonly #host: ProcessHost;

  constructor(calls: FileCalls, host: ProcessHost) {
    this.#calls = calls;
    this.#host = host;
  }

  open(name: string, mode: OpenMode, handler: FileHandler, tag: number): void {
    this.#call("open", 0, (to) => this.#calls.inner.open(name, mode, to, tag), handler);
  }

  write(file: FileHandle, bytes: Bytes, length: number, handler: FileHandler, tag: number): void {
    this.#call("write", length, (to) => this.#calls.inner.write(file, bytes, length, to, tag), handler);
  }

  read(file: FileHandle, at: number, into: Bytes, handler: FileHandler, tag: number): void {
    this.#call("read", into.length, (to) => this.#calls.inner.read(file, at, into, to, tag), handler);
  }

  size(file: FileHandle, handler: FileHandler, tag: number): void {
    this.#call("size", 0, (to) => this.#calls.inner.size(file, to, tag), handler);
  }

  datasync(file: FileHandle, handler: FileHandler, tag: number): void {
    this.#call("datasync", 0, (to) => this.#calls.inner.datasync(file, to, tag), handler);
  }

  close(file: FileHandle, handler: FileHandler, tag: number): void {
    this.#call("close", 0, (to) => this.#calls.inner.close(file, to, tag), handler);
  }

  rename(from: string, to: string, handler: FileHandler, tag: number): void {
    this.#call("rename", 0, (done) => this.#calls.inner.rename(from, to, done, tag), handler);
  }

  unlink(name: string, handler: FileHandler, tag: number): void {
    this.#call("unlink", 0, (to) => this.#calls.inner.unlink(name, to, tag), handler);
  }

  list(handler: FileHandler, tag: number): void {
    this.#call("list", 0, (to) => this.#calls.inner.list(to, tag), handler);
  }

  syncDirectory(handler: FileHandler, tag: number): void {
    this.#call("syncDirectory", 0, (to) => this.#calls.inner.syncDirectory(to, tag), handler);
  }

  #call(kind: FileCall, bytes: number, run: (handler: FileHandler) => void, handler: FileHandler): void {
    this.#calls.callFile(this.#host, kind, bytes, run, handler);
  }
}

/** The Engine port of one process. Calls are ignored once the process is dead. */
export class SimEngine implements Engine {
  readonly #engine: MemoryEngine;
  readonly #misread: ReadFailure;
  readonly #host: ProcessHost;

  readonly #counts: { recordsScanned: number; acceptorRowsScanned: number };

  constructor(
    engine: MemoryEngine,
    misread: ReadFailure,
    host: ProcessHost,
    counts: { recordsScanned: number; acceptorRowsScanned: number },
  ) {
    this.#counts = counts;
    this.#misread = misread;
    this.#engine = engine;
    this.#host = host;
  }

  write(
    keys: readonly Bytes[],
    values: readonly (Bytes | null)[],
    handler: EngineHandler,
    tag: number,
  ): void {
    if (!this.#host.isAlive) return;
    this.#misread.written(keys);
    this.#engine.write(keys, values, handler, tag);
  }

  getMany(keys: readonly Bytes[], handler: EngineHandler, tag: number): void {
    if (this.#host.isAlive) this.#engine.getMany(keys, this.#misread.between(handler), tag);
  }

  range(
    from: Bytes,
    to: Bytes,
    rowsMax: number,
    bytesMax: number,
    handler: EngineHandler,
    tag: number,
  ): void {
    const counting: EngineHandler = {
      onEngine: (...result) => handler.onEngine(...result),
      onRows: (_tag, error, keys, values, more) => {
        if (isRecordKey(keys[0] ?? from)) this.#counts.recordsScanned += keys.length;
        if (isAcceptorKey(keys[0] ?? from)) this.#counts.acceptorRowsScanned += keys.length;
        handler.onRows(tag, error, keys, values, more);
      },
    };
    if (this.#host.isAlive) this.#engine.range(from, to, rowsMax, bytesMax, counting, tag);
  }

  deleteRange(from: Bytes, to: Bytes, handler: EngineHandler, tag: number): void {
    if (this.#host.isAlive) this.#engine.deleteRange(from, to, handler, tag);
  }

  flush(handler: EngineHandler, tag: number): void {
    if (this.#host.isAlive) this.#engine.flush(handler, tag);
  }
}
