/** Internal parts, exported for benchmarks only. */
export { type OpenedStorage, openStorage } from "./storage/open-storage.ts";
export { openRocksEngine, type RocksEngine } from "./storage/rocks-engine.ts";
export { Turn } from "./transport/turn.ts";
