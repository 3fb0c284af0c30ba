/**
 * Leads the workers of a restore on one machine (design/backup.md#workers). All of them follow the same
 * catalog and the same instant. No key is written until every worker, on every machine, has checked its part
 * of the target.
 *
 * A worker that saw only its own stream would take the end of that stream for the end of the archive, even if
 * its backup worker had died hours earlier. So the workers only list the streams. The parent assesses all
 * slots together, names the backup workers whose data is missing, and gives every worker the same catalog. It
 * also decides whether the target is new, because a worker whose slots are empty cannot tell that from a
 * client having deleted its keys.
 */
import { type Task, allOrFirstFailure } from "@kvorum/core/for-backup";
import type { Machines } from "./machines.ts";
import type { ArchivedNamespace } from "./namespaces.ts";
import { planShard } from "./plan.ts";
import {
  type FoundKey,
  type ProgressNote,
  type RestoreCounts,
  type RestoreDeps,
  type RestorePlan,
  type RestoreTarget,
  type WriteOrder,
  existingTargets,
  firstKeyIn,
} from "./restore.ts";
import type { TargetNamespace } from "./target-reader.ts";

/** A `Restore`, which may run in another process. */
export interface RestoreWorker {
  check(first: FoundKey | null): Task<ProgressNote>;
  /** Adds what it leaves out to the restore's omissions. */
  write(order: WriteOrder): Task<RestoreCounts>;
}

export interface LeadDeps extends RestorePlan, Pick<RestoreDeps, "omissions"> {
  readonly target: RestoreTarget & {
    /** Creates a namespace like `source` unless it exists, and gives it the source's settings. */
    prepare(source: ArchivedNamespace, name: string): Task<TargetNamespace>;
    /** Fails unless the cluster has space for `bytes`. Omitted if only a part of the archive is restored. */
    mustFit?(bytes: number): Task;
  };
  readonly workers: readonly RestoreWorker[];
  readonly machines: Pick<Machines, "isFirst" | "reach">;
  /** Runs on the first machine, after its keys have been written. */
  readonly restoreUsers?: () => Task;
}

/**
 * Returns the counts of this machine's workers, once the workers of all machines have finished. Throws
 * `TaskError`, with the code `NOTEMPTY` if the target contains keys that this restore did not write.
 */
export function* leadRestore(deps: LeadDeps): Task<RestoreCounts> {
  const { target, choice, into, workers, machines, omissions } = deps;
  // All slots must be empty, because a client may have deleted the keys of just one worker.
  const first = yield* firstKeyIn(deps, yield* existingTargets(deps));
  if (first === null && target.mustFit !== undefined) yield* target.mustFit(snapshotBytes(deps));
  const notes = yield* allOrFirstFailure(workers.map((worker) => worker.check(first)));
  yield* machines.reach("checked");
  // The first machine creates the namespaces and changes their settings. The others then only look them up.
  if (!machines.isFirst) yield* machines.reach("prepared");
  const targets = new Map<number, TargetNamespace>();
  for (const source of choice.namespaces)
    targets.set(source.id, yield* target.prepare(source, into ?? source.name));
  yield* machines.reach("prepared");
  const counts = yield* allOrFirstFailure(
    workers.map((worker, at) =>
      worker.write({ note: notes[at] as ProgressNote, isResumed: first !== null, targets }),
    ),
  );
  // Keys are written by name, so the writes continue if a namespace is deleted and created again.
  const remaining = yield* target.namespaces();
  for (const { id, name } of targets.values())
    if (!remaining.some((each) => each.id === id))
      omissions.addWarning(
        `namespace ${name} was deleted during the restore, with the keys that had been restored by then`,
      );
  if (machines.isFirst && deps.restoreUsers !== undefined) yield* deps.restoreUsers();
  const incomplete = yield* machines.reach(omissions.isEmpty ? "complete" : "incomplete");
  if (incomplete !== null)
    omissions.addWarning(`the result of ${incomplete} is incomplete; see the output there`);
  const sumOf = (field: keyof RestoreCounts): number => counts.reduce((sum, each) => sum + each[field], 0);
  return { written: sumOf("written"), present: sumOf("present"), expired: sumOf("expired") };
}

/** The size of the restore's snapshots. Regions hold the same keys, so only the largest counts. */
function snapshotBytes({ catalog, choice, instant }: RestorePlan): number {
  let bytes = 0;
  for (let shard = 0; shard < catalog.shards; shard++) {
    const plans = choice.namespaces.map(({ id }) =>
      planShard(catalog, shard, id, { fromMs: instant, toMs: instant }),
    );
    bytes += Math.max(
      0,
      ...plans.flatMap(({ sources }) => sources.map(({ snapshot }) => snapshot?.bytes ?? 0)),
    );
  }
  return bytes;
}
