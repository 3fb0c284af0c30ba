/** Constants and formats that clients share with members. They load much faster than all of core. */
export { decodeItems } from "./base/items.ts";
export { OUTCOMES, errorCodeOf } from "./base/outcome.ts";
export { DEFAULT_LIMITS, VALUE_BYTES_CEILING } from "./model/limits.ts";
export {
  CONFLICT_POLICIES,
  type ConflictPolicy,
  MULTI_KEY_MODES,
  deletionProblem,
} from "./model/namespace.ts";
export { PROTOCOL_MAX, RUNS_RC2_TEXT, olderFormatText } from "./model/protocol.ts";
export { WORKERS_MAX, workersText } from "./model/share.ts";
export { splitBrainText } from "./model/split-brain.ts";
export { ITEMS_PER_FIELD, VALUE_TYPES, type ValueType } from "./model/value-type.ts";
export { holdsForMajority } from "./algorithms/quorum/regions.ts";
export { MAJORITY_REGIONS_MIN } from "./algorithms/ring/regions.ts";
export { SLOTS, slotOf } from "./algorithms/ring/slot.ts";
export { WEIGHT_MAX } from "./algorithms/ring/topology-problems.ts";
export { PROCESSES_MAX, entryOf, membersNamed, processName } from "./model/processes.ts";
