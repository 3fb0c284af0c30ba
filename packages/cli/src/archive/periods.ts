/** Checks a restore's instants against what an archive has, and says what it does have if they are refused. */
import {
  type Catalogue,
  type FollowedNamespace,
  NEVER,
  type Period,
  SLOTS,
  lackingBases,
  namespacesOf,
  periodsOf,
} from "@kvorum/core";
import { exactText } from "../output/printable.ts";
import { EXIT, Failure, usage } from "../shell/failure.ts";

export const ALL_SLOTS = { first: 0, last: SLOTS - 1 };
const NAMED_MAX = 3;

/** The namespace of this name, or without a name all that some backed-up region serves. */
export function chosenNamespaces(catalogue: Catalogue, name: string | undefined): FollowedNamespace[] {
  const known = namespacesOf(catalogue);
  const chosen = known.filter((namespace) =>
    name === undefined ? namespace.absentMs === NEVER : namespace.name === name,
  );
  if (known.length === 0) throw incomplete(catalogue, "the archive has no backup yet");
  if (chosen.length === 0)
    throw usage(`the archive has no namespace ${name}; it has ${known.map((each) => each.name).join(", ")}`);
  return chosen;
}

export function completePeriods(catalogue: Catalogue, namespaces: readonly FollowedNamespace[]): Period[] {
  return periodsOf(
    catalogue,
    namespaces.map(({ id }) => id),
    ALL_SLOTS,
  );
}

export function periodText({ fromMs, toMs }: Period): string {
  return `from ${exactText(fromMs)} to ${exactText(toMs)}`;
}

export function refuseForeign({ foreign }: Catalogue): void {
  if (foreign.length > 0)
    throw new Failure(
      EXIT.refused,
      "FOREIGN",
      `the archive has objects that no backup wrote: ${namesOf(foreign)}; nothing was written`,
      "move them out of the archive",
    );
}

/** The last instant for which the archive is complete. It is refused if a missing object makes it earlier than the backup got. */
export function latestInstant(catalogue: Catalogue, namespaces: readonly FollowedNamespace[]): number {
  const periods = completePeriods(catalogue, namespaces);
  const latestMs = periods.at(-1)?.toMs;
  if (latestMs === undefined) throw incomplete(catalogue, "the archive is complete for no time");
  const loggedMs = Math.max(
    ...catalogue.lanes.map(({ chains: [chain] }) => (chain === undefined ? 0 : lastTimeOf(chain.head.gaps))),
  );
  if (catalogue.missing.length > 0 && latestMs < loggedMs)
    throw incomplete(catalogue, `the archive is complete only until ${exactText(latestMs)}`);
  return latestMs;
}

function lastTimeOf(
  gaps: readonly { readonly namespace: number; readonly fromMs: number; readonly toStamp: number }[],
): number {
  return Math.min(
    ...gaps
      .filter(({ namespace, toStamp }) => namespace === 0 && toStamp === NEVER)
      .map(({ fromMs }) => fromMs),
  );
}

/** Throws unless the archive is complete for the whole period. The error names the nearest instants for which it is. */
export function mustBeComplete(
  catalogue: Catalogue,
  namespaces: readonly FollowedNamespace[],
  { fromMs, toMs }: Period,
): void {
  const periods = completePeriods(catalogue, namespaces);
  if (periods.some((period) => period.fromMs <= fromMs && toMs <= period.toMs)) return;
  const near = [
    periods.findLast((period) => period.fromMs <= fromMs),
    periods.find((period) => period.fromMs > fromMs),
  ];
  const texts = near.flatMap((period) => (period === undefined ? [] : [periodText(period)]));
  const when = fromMs === toMs ? `at ${exactText(fromMs)}` : periodText({ fromMs, toMs });
  throw incomplete(
    catalogue,
    `the archive is not complete ${when}${texts.length === 0 ? ", nor at any other time" : `, but ${texts.join(", and ")}`}`,
  );
}

function incomplete(catalogue: Catalogue, text: string): Failure {
  const missing = [...catalogue.missing, ...lackingBases(catalogue)];
  const why = missing.length === 0 ? "" : `; it lacks ${namesOf(missing)}`;
  return new Failure(
    EXIT.refused,
    "INCOMPLETE",
    `${text}${why}; nothing was written`,
    "choose a time that kvorum backup verify lists, or add --incomplete to take what there is, which may lack writes and deletes",
  );
}

function namesOf(names: readonly string[]): string {
  return `${names.slice(0, NAMED_MAX).join(", ")}${names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : ""}`;
}
