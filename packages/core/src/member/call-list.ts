/** Every background call that a member answers. After adding one, run `npm run protocol`. */
import { fetchUsers } from "../access/user-list.ts";
import { fetchAcceptors } from "../repair/antientropy/acceptor-fetch.ts";
import { compareRecords } from "../repair/antientropy/range-sync.ts";
import { childDigests, partitionDigests, slotDigests } from "../repair/antientropy/digest-calls.ts";
import { askForReport } from "../replication/calls/reports.ts";
import { readRecords } from "../changes/export-page.ts";
import { readJournal } from "../changes/journal-call.ts";
import { listConflicts } from "../coordinator/inspect/conflicts-call.ts";
import { storeConflict } from "../coordinator/cas/store-conflict.ts";
import { freeExpired } from "../repair/tombstone-gc/expired-server.ts";
import { gcPrepare, purge } from "../repair/tombstone-gc/gc-calls.ts";
import { getGcHistory } from "../repair/tombstone-gc/gc-history-call.ts";
import { hasNoOrphanedData } from "../repair/tombstone-gc/holdings.ts";
import { deliverHints } from "../repair/hints/hint-delivery.ts";
import { deliverToRegion } from "../repair/hints/region-delivery.ts";
import { reportReady } from "../membership/moves/planner.ts";
import { askForSpace, measurePartitions } from "../membership/moves/space-forecast.ts";
import { fencePeers } from "../membership/recovery/region-fence.ts";
import { storeRecords } from "../repair/pages/merge-page.ts";
import { proposeTopology } from "../membership/voting/topology-proposer.ts";
import { voteOnTopology } from "../membership/voting/voter.ts";
import { streamRecords } from "../repair/streaming/stream-sender.ts";
import { pauseWrites } from "../coordinator/write/write-pause.ts";
import { askForLag } from "../changes/replication-lag.ts";
import { reportForFailover } from "../repair/hints/rc3-failover.ts";

export const CALLS = [
  partitionDigests,
  slotDigests,
  childDigests,
  compareRecords,
  streamRecords,
  fetchAcceptors,
  pauseWrites,
  gcPrepare,
  purge,
  getGcHistory,
  freeExpired,
  listConflicts,
  storeConflict,
  storeRecords,
  deliverHints,
  deliverToRegion,
  reportReady,
  measurePartitions,
  askForSpace,
  hasNoOrphanedData,
  readJournal,
  readRecords,
  askForLag,
  askForReport,
  voteOnTopology,
  proposeTopology,
  fetchUsers,
  fencePeers,
  reportForFailover,
] as const;
