/** The functions that the server's worker thread needs. Loading all of core would delay its start. */
export { compareBytes } from "./base/bytes.ts";
export { crc32c, useNativeChecksum } from "./base/crc32c.ts";
export { packPage, summarizeRows } from "./repair/streaming/packed-rows.ts";
export { successorOf } from "./storage/keyspace.ts";
