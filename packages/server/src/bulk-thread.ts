/** The worker thread that does the per-row work of streaming. `storage/thread-worker.ts` starts it. */
import { parentPort, workerData } from "node:worker_threads";
import { summarizeRows } from "@kvorum/core/for-bulk-thread";
import { loadNativeChecksums } from "./environment/native-checksums.ts";
import { Checkpoint } from "./storage/checkpoint.ts";
import { lowerThreadPriority } from "./storage/compaction-priority.ts";
import type { Answer, Job, Request } from "./storage/thread-worker.ts";
import { bufferCollector } from "./environment/buffer-collector.ts";

lowerThreadPriority();
await loadNativeChecksums();
const collectBuffers = bufferCollector();
const checkpoint = new Checkpoint(String(workerData));

async function run(job: Job): Promise<Omit<Answer, "id">> {
  if (job.kind === "summarize") return { summary: summarizeRows(job.rows) };
  if (job.kind === "read") return { page: await checkpoint.read(job.read) };
  await (job.kind === "take" ? checkpoint.take() : checkpoint.release());
  return {};
}

parentPort?.on("message", ({ id, job }: Request) => {
  run(job).then(
    (answer) => {
      const buffer = answer.page?.rows.buffer;
      parentPort?.postMessage({ id, ...answer }, buffer instanceof ArrayBuffer ? [buffer] : []);
      collectBuffers();
    },
    (error: unknown) => parentPort?.postMessage({ id, error }, []),
  );
});
