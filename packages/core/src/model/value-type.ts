/**
 * Types of values. Core stores and replicates the type with the value, and never looks inside either. A hash or a set is a list
 * of byte strings (`base/items.ts`): fields and values in turns, or members. Messages carry the index into this list.
 */
export const VALUE_TYPES = ["string", "hash", "set"] as const;
export type ValueType = (typeof VALUE_TYPES)[number];
