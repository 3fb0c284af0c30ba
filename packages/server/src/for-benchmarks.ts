/** Internal parts, exported for benchmarks only. */
export { openRocksEngine, type RocksEngine } from "./storage/rocks-engine.ts";
export { loadNativeChecksums } from "./environment/native-checksums.ts";
