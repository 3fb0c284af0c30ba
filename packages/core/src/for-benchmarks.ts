/** Internal functions, exported for the benchmarks that fill an engine directly. */
export { contextWith } from "./algorithms/version/causal-context.ts";
export { encodeSingle } from "./algorithms/version/record.ts";
