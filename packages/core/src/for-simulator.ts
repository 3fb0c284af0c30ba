/**
 * The fixtures that the simulator shares with core's own tests, such as files and an engine in memory that
 * can lose unsynced data as in a power cut. No member imports them.
 */
export {
  type DiskContents,
  MemoryFiles,
  KEEP_EVERYTHING,
  type PowerCutSurvival,
} from "./fixtures/simulator/memory-files.ts";
export { MemoryEngine } from "./fixtures/simulator/memory-engine.ts";
export { EngineRelay, FilesRelay } from "./fixtures/simulator/relays.ts";
export { MemoryTable } from "./fixtures/simulator/memory-engine-table.ts";
export { checkPlacement } from "./fixtures/simulator/placement-check.ts";
export { TOY_PROGRAMS, toyChange } from "./fixtures/simulator/toy-programs.ts";
export { MemoryBulkWorker } from "./fixtures/simulator/memory-worker.ts";
