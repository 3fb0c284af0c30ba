/** Every background call that a member answers. A new call is added here; `npm run protocol` then raises the protocol number. */
import { fetchAcceptors } from "../antientropy/acceptor-fetch.ts";
import { compareRecords } from "../antientropy/range-sync.ts";
import { childSums, partitionSums, slotSums } from "../antientropy/sum-calls.ts";
import { askForReport } from "../calls/reports.ts";
import { readRecords } from "../changes/export-page.ts";
import { readJournal } from "../changes/journal-call.ts";
import { listConflicts } from "../coordinator/inspect/conflicts-call.ts";
import { freeExpired } from "../forgetting/expired-server.ts";
import { canForget, forget } from "../forgetting/forget-calls.ts";
import { forgetHistory } from "../forgetting/forget-history.ts";
import { hasNoStrays } from "../forgetting/holdings.ts";
import { deliverHints } from "../hints/hint-delivery.ts";
import { deliverToRegion } from "../hints/region-delivery.ts";
import { reportReady } from "../moves/planner.ts";
import { storeRecords } from "../pages/merge-page.ts";
import { proposeTopology } from "../voting/topology-proposer.ts";
import { voteOnTopology } from "../voting/voter.ts";

export const CALLS = [
  partitionSums,
  slotSums,
  childSums,
  compareRecords,
  fetchAcceptors,
  canForget,
  forget,
  forgetHistory,
  freeExpired,
  listConflicts,
  storeRecords,
  deliverHints,
  deliverToRegion,
  reportReady,
  hasNoStrays,
  readJournal,
  readRecords,
  askForReport,
  voteOnTopology,
  proposeTopology,
] as const;
