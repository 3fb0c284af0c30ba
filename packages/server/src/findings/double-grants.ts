/** Warns of `merge` namespaces in which two regions seem to have granted the same lock. */
import type { Placement } from "./deciders.ts";
import type { StatusRow } from "./health.ts";
import { durationText } from "./units.ts";

const REPORTED_MS = 86_400_000;

/** Returns one warning for each namespace with such a conflict in the last day. */
export function doubleGrantWarnings(statuses: readonly StatusRow[], { namespaces }: Placement): string[] {
  const reports = statuses.flatMap(({ conflicts: { doubleGrants }, clock }) =>
    doubleGrants.map(({ namespace, lastMs }) => ({ namespace, ageMs: Math.max(0, clock.nowMs - lastMs) })),
  );
  return namespaces.flatMap(({ name }) => {
    const ageMs = Math.min(
      ...reports.filter(({ namespace }) => namespace === name).map((each) => each.ageMs),
    );
    if (ageMs > REPORTED_MS) return [];
    return `two regions may have granted the same lock in namespace ${name}: both created the same key, most recently detected ${durationText(ageMs)} ago. With the 'merge' policy, a lock is exclusive only within a region. To see the keys, run: kvorum conflicts --namespace ${name}. If they are locks, ${lockAdvice(namespaces)}`;
  });
}

function lockAdvice(namespaces: Placement["namespaces"]): string {
  const safe = namespaces.filter(({ policy, regions }) => policy !== "merge" && regions?.length !== 0);
  const numbered = safe.find(({ name, database }) => database !== null || name === "default");
  if (numbered !== undefined)
    return `keep them in database ${numbered.database ?? 0} (namespace ${numbered.name}), where they hold across regions`;
  let free = 1;
  for (const taken = new Set(namespaces.map(({ database }) => database)); taken.has(free);) free++;
  return `keep them in a database with the default policy: kvorum namespace create NAME --database ${free}`;
}
