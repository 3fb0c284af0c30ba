/** Every background call that a member answers. A new call is added here; `npm run protocol` then raises the protocol number. */
import { fetchAcceptors } from "../antientropy/acceptor-fetch.ts";
import { leafHeads } from "../antientropy/leaf-comparison.ts";
import { fetchRecords } from "../antientropy/record-copy.ts";
import { leafSums, partitionSums, slotSums } from "../antientropy/sum-calls.ts";
import { listConflicts } from "../coordinator/inspect/conflicts-call.ts";
import { freeExpired } from "../forgetting/expired-server.ts";
import { canForget, forget } from "../forgetting/forget-calls.ts";
import { forgetHistory } from "../forgetting/forget-history.ts";

export const CALLS = [
  partitionSums,
  slotSums,
  leafSums,
  leafHeads,
  fetchRecords,
  fetchAcceptors,
  canForget,
  forget,
  forgetHistory,
  freeExpired,
  listConflicts,
] as const;
