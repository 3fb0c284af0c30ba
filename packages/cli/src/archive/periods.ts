/** Connects core's choice of what to restore with the options and the advice of the command line. */
import {
  type BackupCatalog,
  type Omissions,
  type Period,
  type RestoreSelection,
  choose,
  namespacesNamed,
  namespacesOf,
} from "@kvorum/backup";
import { ALL_SLOTS, type FollowedNamespace, type SlotRange, TaskError } from "@kvorum/core";
import { exactText } from "../output/printable.ts";
import { usage, refusal } from "../shell/failure.ts";

const ADVICE: Readonly<Record<string, string>> = {
  FOREIGN: "move these objects out of the archive; if an object was renamed, restore its original name",
  INCOMPLETE:
    "make sure that all workers of the backup run, check their output, and wait until kvorum status shows it as complete. If objects were lost, restore them from a copy of the archive. Otherwise, choose a time listed by kvorum backup verify. To restore anyway, add --incomplete; the result may lack some writes and deletes",
};

/** Converts a `TaskError` from `decide` into a `Failure` with the next step. */
export function advised<Value>(decide: () => Value): Value {
  try {
    return decide();
  } catch (error) {
    if (!(error instanceof TaskError)) throw error;
    if (error.code === "NAMESPACE") throw usage(error.message);
    throw refusal(error.code, error.message, ADVICE[error.code]);
  }
}

/** Decides what to restore for `instants`. Throws a `Failure`. */
export function choiceOf(
  catalog: BackupCatalog,
  instants: readonly number[],
  options: { readonly namespace?: string; readonly slots?: SlotRange; readonly incomplete?: boolean },
  omissions: Omissions,
): RestoreSelection {
  const { namespace = null, slots = ALL_SLOTS, incomplete: allowsIncomplete = false } = options;
  const request = { namespace, slots, instants, allowsIncomplete, timeText: exactText };
  return advised(() => choose(catalog, request, omissions));
}

/** All namespaces that have had the name, or any name, oldest first. Throws a `Failure` if there is none. */
export function holdersOf(catalog: BackupCatalog, name: string | undefined): FollowedNamespace[] {
  chosenNamespaces(catalog, name);
  return namespacesOf(catalog).filter((each) => each.name === (name ?? each.name));
}

/** The named namespace or, if no name is given, all namespaces that have not been deleted. */
export function chosenNamespaces(catalog: BackupCatalog, name: string | undefined): FollowedNamespace[] {
  return advised(() => namespacesNamed(catalog, name ?? null));
}

export function periodText({ fromMs, toMs }: Period): string {
  return `from ${exactText(fromMs)} to ${exactText(toMs)}`;
}
