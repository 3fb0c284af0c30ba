/** The parts of core that the backup package builds on: records, their merging, and the readers' calls. */
export { isDecodable } from "./algorithms/merge/decodable.ts";
export { joinedVersion } from "./algorithms/merge/join.ts";
export { siblingsOf } from "./algorithms/merge/siblings.ts";
export type { SlotRange } from "./algorithms/ring/placement.ts";
export {
  MAJORITY_REGIONS_MIN,
  automaticDeciders,
  firstDecision,
  followsRegions,
  isIn,
  localMembers,
  namesOfRegions,
  otherRegions,
  regionNames,
  regionsServing,
  regionsWith,
  replacementOfLoneWitness,
  systemNamespaceOf,
} from "./algorithms/ring/regions.ts";
export { ALL_SLOTS, SLOTS } from "./algorithms/ring/slot.ts";
export { contextDots, entriesWhere } from "./algorithms/version/causal-context.ts";
export { type Version, sameDot, typeOf } from "./algorithms/version/dot.ts";
export { fingerprintOf } from "./algorithms/version/fingerprint.ts";
export { versionsByPrecedence } from "./algorithms/version/global-keys.ts";
export { HLC_TICKS, msOfHlc } from "./algorithms/version/hlc.ts";
export { winnerAmong } from "./algorithms/version/last-writer.ts";
export { mergeRecords, sameRecord } from "./algorithms/version/reconcile.ts";
export { contextCount, readU32, versionCount } from "./algorithms/version/record-layout.ts";
export {
  contextOf,
  encodeRecord,
  isLiveVersion,
  isMergeRecord,
  latestClock,
  versionsOf,
} from "./algorithms/version/record.ts";
export { assert } from "./base/assert.ts";
export { type ByteKeyed, ByteMap, keyHash } from "./base/byte-map.ts";
export { ByteReader } from "./base/byte-reader.ts";
export { ByteWriter } from "./base/byte-writer.ts";
export { type Bytes, EMPTY_BYTES, bytesEqual, compareBytes, copyBytes } from "./base/bytes.ts";
export { crc32c } from "./base/crc32c.ts";
export { digest16, hash32 } from "./base/hash.ts";
export {
  type Task,
  TaskError,
  all,
  allOrFirstFailure,
  attempt,
  inParallel,
  runTask,
  wait,
} from "./base/task.ts";
export { hex, latin1Decode, utf8Encode } from "./base/utf8.ts";
export {
  Coverage,
  type CoverageState,
  type FollowedNamespace,
  NOTHING_COVERED,
  UNNAMED_PREFIX,
  coverageState,
  gapList,
} from "./changes/coverage.ts";
export { type ExportPage, type ExportRequest, mergedRows } from "./changes/export-page.ts";
export {
  ALL_NAMESPACES,
  BEGINNING,
  CLOCK_STEP_MS,
  type CoverageGap,
  NEVER,
  advanced,
  completeUntil,
  deletionsIn,
} from "./changes/gaps.ts";
export {
  type JournalChange,
  type JournalCursor,
  type JournalPage,
  type JournalRequest,
  NO_GAP,
  type ReaderReport,
  moment,
  readChange,
  readChanges,
  writeChange,
} from "./changes/journal-call.ts";
export type { JournalOrigin } from "./changes/journal-identity.ts";
export {
  type RegionLag,
  type ReplicationLag,
  type Writers,
  regionsToConfirm,
  writersOf,
} from "./changes/replication-lag.ts";
export type { RegionalNamespaceSpec } from "./cluster/topology/namespace-regions.ts";
export type { TopologyRequest } from "./cluster/topology/topology-request.ts";
export { type MemberId, isActive, memberOf } from "./model/member.ts";
export {
  CONFLICT_POLICIES,
  type ConflictPolicy,
  type NamespaceId,
  type NamespaceInfo,
  POLICIES,
  decidesByMajority,
} from "./model/namespace.ts";
export { PROTOCOL_MAX, PROTOCOL_STORED } from "./model/protocol.ts";
export { type Share, WHOLE, workersText } from "./model/share.ts";
export type { Epoch, JournalReader, Topology } from "./model/topology.ts";
export type { Events } from "./ports/events.ts";
export type { JournalTime } from "./ports/journal-tail.ts";
export type { Random } from "./ports/random.ts";
export type { Row } from "./ports/storage.ts";
export { NORMAL_LAG_MS } from "./repair/hints/region-backlog.ts";
export { bytesOfRows } from "./repair/pages/record-page.ts";
export {
  bucketStart,
  hashOfRecordKey,
  isRecordKey,
  isWithin,
  keyOfRecordKey,
  namespaceEnd,
  namespaceOfRecordKey,
  slotOfRecordKey,
  slotStart,
} from "./storage/keyspace.ts";
export {
  type Codec,
  bool,
  bytes,
  decode,
  encode,
  fields,
  list,
  nullable,
  oneOf,
  text,
  u16,
  u32,
  u64,
  u8,
} from "./wire/codec.ts";
