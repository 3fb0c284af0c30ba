/** Interprets the lists of deciding regions and of voters in the admin replies (ADRs 90 and 91), and warns of fragile ones. */
import { MAJORITY_REGIONS_MIN, holdsForMajority } from "@kvorum/core/terms";
import type { AdminAnswers } from "../admin/answers.ts";

export interface Placement {
  readonly namespaces: AdminAnswers["NAMESPACES"];
  readonly regions: AdminAnswers["REGIONS"];
  readonly deciders: AdminAnswers["DECIDERS"];
}

export type Decision = AdminAnswers["DECIDERS"]["system"];
type Seats = Decision["decides"];

/** Whether the regions selected by `counts` hold a majority of the seats. */
export function hasMajority(seats: Seats, counts: (region: string) => boolean): boolean {
  return holdsForMajority(seats, (seat) => seat !== null && counts(seat));
}

/** Whether the members selected by `counts` form a quorum for cluster changes. */
export function canVote({ voters }: Placement["deciders"], counts: (member: string) => boolean): boolean {
  return holdsForMajority(voters, (region) => holdsForMajority(region, counts));
}

export function seatsText(seats: Seats): string {
  const names = seats.map((seat) => seat ?? "a lost region").join(", ");
  return seats.length > 1 ? `a majority of ${names}` : names;
}

/** Warns of strong namespaces that tolerate the failure of fewer regions than they could, or than they did before one was lost. */
export function fragileDecisions({ namespaces, regions }: Placement): string[] {
  const serving = regions.filter(({ state }) => state === "serving").map(({ name }) => name);
  return namespaces.flatMap(({ name, policy, regions: stored, change, decides, before }) => {
    if (policy !== "strong" || before.length > 0) return [];
    const left = decides.filter((seat) => seat !== null);
    const able = serving.filter((region) => (stored?.includes(region) ?? true) && region !== change?.region);
    // The current regions stay first, because requests are fastest in the first one.
    const all = [...new Set([...left, ...able])];
    const isEnough = all.length >= MAJORITY_REGIONS_MIN;
    const command = `kvorum namespace deciders ${name} ${isEnough ? all.join() : left[0]}`;
    if (decides.length === 1 && isEnough)
      return `namespace ${name} will be unavailable in every region if its only deciding region, ${left.join()}, fails; to tolerate a region failure at the cost of higher latency, run: ${command}`;
    if (left.length === decides.length) return [];
    const needed = Math.floor(decides.length / 2) + 1;
    const state = `a lost region is still listed as a deciding region of namespace ${name}, so requests need a response from ${needed === left.length ? "all" : needed} of the remaining regions (${left.join(", ")})`;
    if (isEnough) return `${state}; to remove the lost region from the list, run: ${command}`;
    const spare = serving.find((region) => !all.includes(region));
    const third =
      spare === undefined
        ? "kvorum region add NAME"
        : `kvorum namespace regions ${name} ${[...all, spare].join()}`;
    return `${state}; add a third region (${third}), or let a single region decide: ${command}`;
  });
}
