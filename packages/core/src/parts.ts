/** Internal functions, exported for the benchmarks that fill an engine directly. */
export { contextWith } from "./version/causal-context.ts";
export { encodeSingle } from "./version/record.ts";
