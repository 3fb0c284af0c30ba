/** Collects the advice of all members: only the member that proposes a step knows that it is refused. */
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { askAdmin } from "./ask.ts";
import { ADMIN_MS } from "./each-member.ts";

export type Advice = AdminAnswers["ADVICE"][number];

/**
 * One list for the whole cluster, from the lists of the members that answered. Each member speaks for itself about its disk and
 * its proposals. For everything else the member that misses the fewest others is believed: one that is cut off would give up all.
 */
function mergedAdvice(lists: readonly (readonly Advice[])[]): Advice[] {
  const [best = []] = lists.toSorted((a, b) => missedIn(a).length - missedIn(b).length);
  return [...best.filter((each) => !("member" in each)), ...lists.flat().filter((each) => "member" in each)];
}

/** The members that are said not to answer. */
export function missedIn(advice: readonly Advice[]): readonly string[] {
  return advice.flatMap((each) =>
    each.kind === "remove-lost" || each.kind === "abandon" ? each.members : [],
  );
}

/** `servers`: `HOST:PORT` of each member to ask. Those that do not answer are left out. */
export async function adviceOfEach(servers: readonly string[]): Promise<Advice[]> {
  const asked = await Promise.allSettled(servers.map((server) => askAdmin([server], ADMIN_MS, "ADVICE")));
  return mergedAdvice(asked.flatMap((each) => (each.status === "fulfilled" ? [each.value.value] : [])));
}

/** The advice about obstacles to moves. `servers`: any members; the first that answers says which others can be reached. */
export async function adviceOnMoves(servers: readonly string[]): Promise<Advice[]> {
  const { value: members } = await askAdmin(servers, ADMIN_MS, "MEMBERS");
  const advice = await adviceOfEach(members.filter(({ reachable }) => reachable).map(({ resp }) => resp));
  // The report of the moves says these itself.
  return advice.filter(({ kind }) => kind !== "await-repair" && kind !== "resume-moves");
}
