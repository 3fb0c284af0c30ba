/** Types for the contents of the members' disks: the engine's key-value rows, by member. */
import type { Bytes, MemberId } from "@kvorum/core";

export type Rows = readonly (readonly [Bytes, Bytes])[];

export type Disks = ReadonlyMap<MemberId, Rows>;
