/** The hash of `DIGEST`. The library is WebAssembly, so that one package runs on every platform. */
import type { Bytes } from "@kvorum/core";
import { createXXHash3 } from "hash-wasm";

const hasher = await createXXHash3();

export function xxh3Hex(bytes: Bytes): string {
  return hasher.init().update(bytes).digest();
}
