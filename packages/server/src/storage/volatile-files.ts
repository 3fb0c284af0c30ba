/** Keeps unsynced writes in process memory, so that in tests kill -9 loses them as a power cut would. */
import type { Bytes, FileError, FileHandle, FileHandler } from "@kvorum/core";
import { FilesRelay } from "@kvorum/core/for-simulator";

export class VolatileFiles extends FilesRelay {
  /** Each file's writes since its last `datasync`. */
  readonly #unsynced = new Map<FileHandle, Bytes[]>();

  override write(file: FileHandle, bytes: Bytes, length: number, handler: FileHandler, tag: number): void {
    const pending = this.#unsynced.get(file) ?? [];
    pending.push(bytes.slice(0, length));
    this.#unsynced.set(file, pending);
    // Complete the write asynchronously, like a real one, by waiting for a call without side effects.
    this.files.size(file, { onFile: (_, error) => handler.onFile(tag, error, 0), onNames: unexpected }, 0);
  }

  override datasync(file: FileHandle, handler: FileHandler, tag: number): void {
    const bytes = Buffer.concat(this.#unsynced.get(file) ?? []);
    this.#unsynced.delete(file);
    const onFile = (_: number, error: FileError | null) => {
      if (error === null) this.files.datasync(file, handler, tag);
      else handler.onFile(tag, error, -1);
    };
    this.files.write(file, bytes, bytes.length, { onFile, onNames: unexpected }, 0);
  }
}

function unexpected(): void {
  throw new Error("unexpected kind of file result");
}
