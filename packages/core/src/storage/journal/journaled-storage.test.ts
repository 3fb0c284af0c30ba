import { onTestFinished } from "vitest";
import { NOOP_HANDLER } from "../../fixtures/storage/journal-crash.fixture.ts";
import { MemoryFiles } from "../../fixtures/simulator/memory-files.ts";
import type { JournaledStorage } from "./journaled-storage.ts";
import { openJournaledStorage } from "./journaled-storage-open.ts";
import { type Defer, MemoryEngine } from "../../fixtures/simulator/memory-engine.ts";
import { storageConformance } from "../../fixtures/storage/storage.conformance.ts";

/** Delivers completions asynchronously and out of call order. */
const defer: Defer = (_, bytes, deliver) => {
  if (bytes % 3 === 0) setImmediate(deliver);
  else setImmediate(() => setImmediate(deliver));
};

function open(): Promise<JournaledStorage> {
  return new Promise((resolve, reject) => {
    openJournaledStorage(
      {
        files: new MemoryFiles(defer),
        // The tests on a real disk cover whole batches of reads.
        engine: Object.assign(new MemoryEngine(defer), { batchKeysMax: () => 2 }),
        events: { event: () => undefined, fatal: (code, text) => reject(new Error(`${code}: ${text}`)) },
        cluster: "test",
        member: 1,
        createdBy: "test",
        directoryPath: "data",
        limits: {
          segmentBytesMax: 4096,
          groupBytesMax: 64 * 1024,
          engineBatchBytes: 1024,
          engineLagBytesMax: 4096,
        },
      },
      { onStorageOpened: resolve, onStorageRefused: ({ text }) => reject(new Error(text)) },
    );
  });
}

storageConformance("journal and memory", async () => {
  const storage = await open();
  onTestFinished(
    () => new Promise((resolve) => storage.close({ ...NOOP_HANDLER, onStored: () => resolve() }, 0)),
  );
  return storage;
});
