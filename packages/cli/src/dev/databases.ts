/**
 * The two databases of a cluster that is set up with `merge` or `strong` (design/operations.md#installation).
 */

/** The policies with which database 0 comes with a second database, which has the other one. */
export type PairedPolicy = "merge" | "strong";

export const POLICY_SUMMARIES: Readonly<Record<PairedPolicy, string>> = {
  merge: "local speed, even in an isolated region; locks and limits hold only within each region",
  strong: "one value everywhere, so reads are never stale; requests take round trips between regions",
};

/** Database 1, by the policy of database 0. */
export const SECOND_DATABASE = {
  merge: { name: "locks", policy: "strong", database: 1 },
  strong: { name: "sessions", policy: "merge", database: 1 },
} as const;

export function isPairedPolicy(policy: string | null | undefined): policy is PairedPolicy {
  return policy === "merge" || policy === "strong";
}

/** Describes both databases, in one indented line each. */
export function databaseLines(first: PairedPolicy): string[] {
  return [{ name: "default", policy: first }, SECOND_DATABASE[first]].map(
    ({ name, policy }, database) =>
      `  database ${database} (${name}, ${policy}): ${POLICY_SUMMARIES[policy]}`,
  );
}
