/** Internal functions of the hot path, exported for micro-benchmarks only. */
export { hash32 } from "./base/hash.ts";
export { ByteWriter } from "./base/byte-writer.ts";
export { ByteMap, keyHash } from "./base/byte-map.ts";
export { HotKeys } from "./control/hot-keys.ts";
export { Goals, balanced } from "./topology/balance.ts";
export { followedBy } from "./topology/succession.ts";
export { KeyPlacement } from "./topology/key-placement.ts";
export { encodeRound, entryBytes, ROUND_HEADER_BYTES } from "./storage/journal/round-codec.ts";
export { contextWith } from "./version/causal-context.ts";
export { mergeRecords, supersedes } from "./version/reconcile.ts";
export { encodeRecord, encodeSingle, headOf } from "./version/record.ts";
export { encodeReplicate } from "./wire/encode.ts";
export { FrameBuilder } from "./wire/frame-builder.ts";
export { FrameParser } from "./wire/frame-parser.ts";
