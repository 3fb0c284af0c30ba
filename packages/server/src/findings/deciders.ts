/** Interprets the deciding regions and voters in admin replies (design/regions.md#majority-of-regions). */
import { holdsForMajority } from "@kvorum/core/for-clients";
import type { Topology } from "@kvorum/core";
import type { AdminAnswers } from "../admin/answers.ts";

export interface Placement {
  readonly namespaces: AdminAnswers["NAMESPACES"];
  readonly regions: AdminAnswers["REGIONS"];
  readonly deciders: AdminAnswers["DECIDERS"];
  /** Needed only to say which requests fail while regions cannot reach each other. */
  readonly topology?: Topology | undefined;
}

export type Decision = AdminAnswers["DECIDERS"]["system"];
type Seats = Decision["decides"];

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
