/** Internal parts, exported for benchmarks only. */
export { openRocksEngine, type RocksEngine } from "./storage/rocks-engine.ts";
