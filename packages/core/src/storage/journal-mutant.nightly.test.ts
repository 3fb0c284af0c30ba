/**
 * Tests that the crash search can find bugs. The real journal runs over files and engines that lie about
 * durability, each imitating the bug of a careless journal, and the search must detect every one.
 */
import { describe, expect, it } from "vitest";
import type { Bytes } from "../base/bytes.ts";
import { crc32c } from "../base/crc32c.ts";
import type { EngineHandler } from "../ports/engine.ts";
import type { FileError, FileHandle, FileHandler, OpenMode } from "../ports/files.ts";
import {
  CrashSearch,
  styles,
  USED_ROWS,
  usedDisk,
  workloads,
} from "../fixtures/storage/journal-crash-search.fixture.ts";
import { EMPTY_DISK, failNth, type CrashHarnessOptions } from "../fixtures/storage/journal-crash.fixture.ts";
import { EngineRelay, FilesRelay } from "../fixtures/simulator/relays.ts";
import { GROUP_HEADER_BYTES } from "./journal/commit-group-codec.ts";
import { segmentNumber, segmentSeed } from "./journal/segment-header.ts";

/** Planted bug: skips the datasync of segments, so that writes are acknowledged before they are durable. */
class NeverSyncs extends FilesRelay {
  #segment = -1;

  override open(name: string, mode: OpenMode, handler: FileHandler, tag: number): void {
    if (segmentNumber(name) < 0 || mode !== "create") return super.open(name, mode, handler, tag);
    const onFile = (_tag: number, error: FileError | null, file: number) => {
      this.#segment = file;
      handler.onFile(tag, error, file);
    };
    super.open(name, mode, { onFile, onNames: nothing }, tag);
  }

  override datasync(file: FileHandle, handler: FileHandler, tag: number): void {
    if (file !== this.#segment) return super.datasync(file, handler, tag);
    super.size(file, { onFile: (_tag, error) => handler.onFile(tag, error, 0), onNames: nothing }, tag);
  }
}

/** Planted bug: does not sync the directory after a segment is created, renamed or removed. */
class NeverSyncsDirectory extends FilesRelay {
  #hasRenamed = false;

  override rename(from: string, to: string, handler: FileHandler, tag: number): void {
    this.#hasRenamed = segmentNumber(from) < 0 && segmentNumber(to) < 0;
    super.rename(from, to, handler, tag);
  }

  override syncDirectory(handler: FileHandler, tag: number): void {
    if (this.#hasRenamed) super.syncDirectory(handler, tag);
    else super.list({ onFile: nothing, onNames: () => handler.onFile(tag, null, 0) }, tag);
    this.#hasRenamed = false;
  }
}

/** Planted bug: retries a failed datasync and trusts the second result. */
class SyncsAgain extends FilesRelay {
  override datasync(file: FileHandle, handler: FileHandler, tag: number): void {
    const onFile = (_tag: number, error: FileError | null) => {
      if (error === null) handler.onFile(tag, null, 0);
      else super.datasync(file, handler, tag);
    };
    super.datasync(file, { onFile, onNames: nothing }, tag);
  }
}

/** Planted bug: accepts a torn journal tail, by fixing every commit group's checksum as the file is read. */
class IgnoresChecksums extends FilesRelay {
  override read(file: FileHandle, at: number, into: Bytes, handler: FileHandler, tag: number): void {
    const onFile = (_tag: number, error: FileError | null, result: number) => {
      repairChecksums(into);
      handler.onFile(tag, error, result);
    };
    super.read(file, at, into, { onFile, onNames: nothing }, tag);
  }
}

function repairChecksums(bytes: Bytes): void {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  for (let at = 128; at + GROUP_HEADER_BYTES <= bytes.length;) {
    const length = view.getUint32(at + 8);
    if (length < GROUP_HEADER_BYTES || at + length > bytes.length) return;
    if (!hasEntries(view, at + GROUP_HEADER_BYTES, at + length, view.getUint32(at + 12))) return;
    view.setUint32(at + 4, crc32c(bytes, at + 8, at + length, segmentSeed(bytes)));
    at += length;
  }
}

/**
 * Entries with torn headers would fail an assertion in recovery. The search must find the damage that nothing
 * else notices.
 */
function hasEntries(view: DataView, at: number, end: number, count: number): boolean {
  if (count === 0) return at === end;
  if (at + 8 > end || view.getUint8(at) < 1 || view.getUint8(at) > 4) return false;
  return hasEntries(view, at + 8 + (view.getUint32(at) & 0xff_ffff) + view.getUint32(at + 4), end, count - 1);
}

/** Planted bug: reports a flush as done without flushing. */
class NeverFlushes extends EngineRelay {
  override flush(handler: EngineHandler, tag: number): void {
    this.engine.write([], [], handler, tag);
  }
}

function nothing(): void {
  // Placeholder for callbacks that are never expected.
}

/** Runs the crash search, and describes the first write lost in a power cut; null if none is lost. */
function firstLoss(options: CrashHarnessOptions): string | null {
  const used = usedDisk({ segmentBytesMax: options.segmentBytesMax });
  const search = new CrashSearch(options);
  for (const length of [1, 2]) {
    for (const workload of workloads(length)) {
      for (const style of styles) {
        search.run({ workload, style, image: EMPTY_DISK, start: new Map(), depth: 1 });
        search.run({ workload, style, image: used, start: USED_ROWS, depth: 1 });
        const loss = search.violations.find((violation) => violation.startsWith("after a power cut"));
        if (loss !== undefined) return loss;
      }
    }
  }
  return null;
}

const segmentBytesMax = 190;

describe("planted bugs are found by the crash search", () => {
  it.each<readonly [string, CrashHarnessOptions]>([
    [
      "an acknowledgement before the datasync",
      { segmentBytesMax, wrapFiles: (files) => new NeverSyncs(files) },
    ],
    [
      "a directory that is not synced",
      { segmentBytesMax, wrapFiles: (files) => new NeverSyncsDirectory(files) },
    ],
    [
      "a journal tail accepted without checksum verification",
      { segmentBytesMax: 400, wrapFiles: (files) => new IgnoresChecksums(files) },
    ],
    [
      "segments removed before the engine has flushed",
      { segmentBytesMax, wrapEngine: (engine) => new NeverFlushes(engine) },
    ],
    [
      "a failed fsync that is retried",
      { segmentBytesMax, fault: () => failNth("datasync", 2), wrapFiles: (files) => new SyncsAgain(files) },
    ],
  ])("%s", (_name, options) => {
    expect(firstLoss(options)).not.toBeNull();
  });

  it("no loss is found without a planted bug", () => {
    expect(firstLoss({ segmentBytesMax: 400 })).toBeNull();
  });
});
