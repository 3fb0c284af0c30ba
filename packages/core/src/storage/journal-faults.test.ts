/**
 * Fails each file call in turn, and checks that the storage reports the failure once, acknowledges nothing
 * afterwards, and loses no acknowledged write.
 */
import { describe, expect, it } from "vitest";
import type { Bytes } from "../base/bytes.ts";
import type { Engine, EngineHandler } from "../ports/engine.ts";
import { USED_ROWS, usedDisk } from "../fixtures/storage/journal-crash-search.fixture.ts";
import {
  EMPTY_DISK,
  failAt,
  failNth,
  type DiskImage,
  AckLog,
  StorageProcess,
  type Operation,
  Recoveries,
} from "../fixtures/storage/journal-crash.fixture.ts";
import { EngineRelay } from "../fixtures/simulator/relays.ts";

const options = { segmentBytesMax: 190 };

const workload: readonly Operation[] = [
  { kind: "put", key: "a", durability: "fsync" },
  { kind: "put", key: "b", durability: "os" },
  { kind: "remove", key: "a", durability: "os" },
  { kind: "put", key: "a", durability: "fsync" },
  { kind: "remove-range" },
  { kind: "put", key: "b", durability: "fsync" },
];

const disks: readonly (readonly [string, DiskImage, ReadonlyMap<string, string>])[] = [
  ["an empty disk", EMPTY_DISK, new Map()],
  ["a used disk", usedDisk(options), USED_ROWS],
];

/**
 * Issues the workload, one operation per event-loop iteration, then runs all completions. Checks that nothing
 * is acknowledged after a failure.
 */
function run(instance: StorageProcess, ledger: AckLog): void {
  instance.open();
  const { storage } = instance;
  if (storage === null) return;
  for (const operation of workload) {
    ledger.issue(storage, operation);
    storage.onIterationEnd();
    instance.work.step();
  }
  while (instance.work.size > 0) {
    const failed = instance.fatals.length > 0;
    const before = ledger.acknowledged;
    instance.work.step();
    if (failed) expect(ledger.acknowledged).toBe(before);
  }
}

function callsWithoutFault(image: DiskImage): number {
  const instance = new StorageProcess(image, options);
  const ledger = new AckLog();
  run(instance, ledger);
  expect(ledger.acknowledged).toBe(workload.length);
  expect(instance.fatals).toEqual([]);
  return instance.files.calls;
}

describe.each(disks)("on %s", (_name, image, start) => {
  it.each(["EIO", "ENOSPC"])(
    "when any call fails with %s, the failure is reported and no acknowledged write is lost",
    (code) => {
      const calls = callsWithoutFault(image);
      expect(calls).toBeGreaterThan(30);
      const recoveries = new Recoveries(options);
      for (let index = 0; index < calls; index++) {
        const instance = new StorageProcess(image, options, failAt(index, { code, text: "a planted fault" }));
        const ledger = new AckLog();
        run(instance, ledger);
        const ends = [
          ...instance.fatals,
          ...(instance.refusal === null ? [] : [`refused: ${instance.refusal.text}`]),
        ];
        expect(ends, `call ${index}`).toHaveLength(1);
        expect(ends[0]).toContain(code);
        if (code === "ENOSPC") expect(ends[0]).toContain("no space left on device");
        for (const [after, left] of instance.crashes()) {
          for (const outcome of recoveries.outcomes(left, 0))
            expect(ledger.violation(outcome, start, after), `call ${index}`).toBeNull();
        }
      }
    },
  );
});

describe("failure messages", () => {
  function fatalOf(operation: "write" | "datasync" | "rename" | "syncDirectory", nth: number): string {
    const instance = new StorageProcess(EMPTY_DISK, options, failNth(operation, nth));
    run(instance, new AckLog());
    return instance.fatals[0] ?? instance.refusal?.text ?? "none";
  }

  it("state what failed, why the member stops, and what to do", () => {
    expect(fatalOf("datasync", 3)).toBe(
      "journal-failed: fsync failed: fsync journal-0000000000000001.seg failed (EIO: i/o error); the member is stopping because the kernel may have discarded the data, and retrying the fsync would falsely report success; check the disk, then restart the member",
    );
    expect(fatalOf("write", 3)).toContain(
      "write journal-0000000000000001.seg failed (EIO: i/o error); the member is stopping",
    );
    expect(fatalOf("rename", 2)).toContain("rename journal-0000000000000001.seg failed");
    expect(fatalOf("syncDirectory", 3)).toContain(
      "fsync of the directory of journal-0000000000000002.seg failed",
    );
    expect(fatalOf("syncDirectory", 1)).toContain(
      "fsync of the directory failed (EIO: i/o error); the member cannot start",
    );
  });
});

/** An engine that fails the `nth` call of `operation`. */
class FailingEngine extends EngineRelay {
  readonly #operation: keyof Engine;
  #left: number;

  constructor(engine: Engine, operation: keyof Engine, nth: number) {
    super(engine);
    this.#operation = operation;
    this.#left = nth;
  }

  override write(
    keys: readonly Bytes[],
    values: readonly (Bytes | null)[],
    handler: EngineHandler,
    tag: number,
  ): void {
    super.write(keys, values, this.#handlerFor("write", handler), tag);
  }

  override deleteRange(from: Bytes, to: Bytes, handler: EngineHandler, tag: number): void {
    super.deleteRange(from, to, this.#handlerFor("deleteRange", handler), tag);
  }

  override flush(handler: EngineHandler, tag: number): void {
    super.flush(this.#handlerFor("flush", handler), tag);
  }

  #handlerFor(operation: keyof Engine, handler: EngineHandler): EngineHandler {
    if (operation !== this.#operation || --this.#left !== 0) return handler;
    const error = { code: "EIO", text: "background error" };
    return { onEngine: (tag) => handler.onEngine(tag, error), onRows: () => undefined };
  }
}

describe("an engine that fails", () => {
  it.each([
    ["write", 1],
    ["write", 3],
    ["deleteRange", 1],
    ["flush", 2],
  ] as const)("in a %s stops the storage like a journal failure: call %i", (operation, nth) => {
    const instance = new StorageProcess(EMPTY_DISK, {
      ...options,
      wrapEngine: (engine) => new FailingEngine(engine, operation, nth),
    });
    const ledger = new AckLog();
    run(instance, ledger);
    expect(instance.fatals).toHaveLength(1);
    expect(instance.fatals[0]).toContain("storage engine failed (EIO: background error)");
    // A failed flush may leave the whole workload acknowledged, because no append waits for a flush.
    if (operation !== "flush") expect(ledger.acknowledged).toBeLessThan(workload.length);
  });

  it("during startup prevents the storage from opening", () => {
    const instance = new StorageProcess(EMPTY_DISK, {
      ...options,
      wrapEngine: (engine) => new FailingEngine(engine, "flush", 1),
    });
    run(instance, new AckLog());
    expect(instance.refusal?.text).toContain("flushing the storage engine failed (EIO: background error)");
    expect(instance.fatals).toEqual([]);
  });
});
