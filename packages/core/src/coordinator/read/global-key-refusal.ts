/**
 * Refuses a batch of writes as a whole if one of its keys is global, and the regions that would have to
 * decide it cannot be reached. Otherwise an MSET in an isolated region would write its plain keys and then
 * fail.
 */
import type { Bytes } from "../../base/bytes.ts";
import { type Task, inParallel, wait } from "../../base/task.ts";
import type { NamespaceId } from "../../model/namespace.ts";
import { QUORUM } from "../../algorithms/quorum/needed.ts";
import { slotOf } from "../../algorithms/ring/slot.ts";
import { isGlobalKey } from "../../algorithms/version/global-keys.ts";
import { recordKey } from "../../storage/keyspace.ts";
import { decidersRefusal } from "../operation/deciders-refusal.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import type { Refusal } from "../operation/request-checks.ts";
import { GetOperation } from "./get-operation.ts";

const CONCURRENT_READS = 64;

/** Reads only the keys whose deciding regions are out of reach, so it usually returns at once. */
export function* refusalOfKeys(
  deps: CoordinatorDeps,
  namespace: NamespaceId,
  keys: readonly Bytes[],
  deadlineMs: number,
): Task<Refusal | null> {
  if (!deps.placement.hasGlobalKeys(namespace)) return null;
  let found: Refusal | null = null;
  yield* inParallel(keys, CONCURRENT_READS, function* (key): Task {
    const storageKey = recordKey(slotOf(key), namespace, key);
    const refusal = found === null ? decidersRefusal(deps, storageKey) : null;
    const timeoutMs = deadlineMs - deps.timers.nowMs();
    if (refusal === null || timeoutMs <= 0 || deps.placement.isElsewhere(namespace)) return;
    const read = { namespace, key, r: QUORUM, metadataOnly: true, repair: "none", timeoutMs } as const;
    const isGlobal = yield* wait<boolean>((resume) => {
      const onGet = (_tag: number, result: GetOperation): void => resume(isGlobalKey(result.record));
      new GetOperation(deps, read, storageKey, { onGet }, 0).start();
    });
    if (isGlobal) found = { code: refusal.code, text: `one of the keys is global, and ${refusal.text}` };
  });
  return found;
}
