/** Takes backups and restores them. Like core, this package has no I/O, so the simulator runs it. */
export { type Archive, type BackupStream, overlaps, shardsIn, slotsOfShard, streamName } from "./archive.ts";
export { Backup, type BackupDeps } from "./backup.ts";
export {
  type BackupCatalog,
  catalogOf,
  catalogOfRegion,
  endMsOf,
  listStreams,
  missingSnapshots,
  readCatalog,
  received,
  retentionOf,
  timeOfSnapshot,
} from "./catalog.ts";
export { type Followed, lastFollowed, mustHaveFollowed } from "./copies.ts";
export { FailureReasons } from "./failure-reporter.ts";
export { changesBetween, checkObjects, discardedKeys, historyOf } from "./inspect.ts";
export { type LeadDeps, type RestoreWorker, leadRestore } from "./lead-restore.ts";
export { type StreamListing, streamsIn } from "./listing.ts";
export { Machines } from "./machines.ts";
export { lifetimeOf, namespacesOf } from "./namespaces.ts";
export { Omissions } from "./omissions.ts";
export { type Period, contains, outside, without } from "./periods.ts";
export { LATEST, groupsOf } from "./plan.ts";
export type { BackedUpRegion, BackupHost } from "./ports.ts";
export {
  type NamespaceChange,
  Rebuild,
  type RebuildDeps,
  type TargetAdmin,
  servingRegion,
  targetNamespaces,
} from "./rebuild.ts";
export { type Replayed, replay } from "./replay.ts";
export { type RestoreGap, coveredPeriods, gapsOf, restorablePeriods } from "./restorable.ts";
export {
  type RestoreSelection,
  choose,
  gapText,
  mustHaveNoForeignObjects,
  namespacesNamed,
  usersAt,
} from "./restore-selection.ts";
export { type RestoreTestResult, runRestoreTest } from "./restore-test.ts";
export {
  type FoundKey,
  LOST_SIBLINGS,
  Restore,
  type RestoreCounts,
  type RestorePlan,
  type RestoreTarget,
  type RestoredKey,
  UNDECODABLE,
  type WriteOrder,
  hasPrefix,
} from "./restore.ts";
export { type RetentionSetting, changedRetention } from "./retention.ts";
export type { Spill, SpillFile } from "./sorting.ts";
export type { TargetNamespace } from "./target-reader.ts";
export { liveValues, storableValues, undoOf } from "./values.ts";
export { shareOf, slotsOfWorker, workersOn } from "./workers.ts";
