/** Estimates the data loss from abandoning several members. */
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { givenUpLine } from "../shell/confirmation.ts";
import { usage } from "../shell/failure.ts";

export interface Loss {
  readonly partitions: number;
  /** Number of partitions that would have no replica left. */
  readonly gone: number;
  /** Number of partitions left with some replicas but no quorum, until other members have copied them. */
  readonly withoutQuorum: number;
  /** Number of additional hosts needed before every key can have all its replicas again. */
  readonly hostsMissing: number;
}

/** Computes the loss if the members in `names` are abandoned, within the region of the member that answered. */
export function lossOf(
  { partitions, replicas, runs }: AdminAnswers["RING"],
  members: AdminAnswers["MEMBERS"],
  names: readonly string[],
): Loss {
  const lost = names.map((name) => {
    const member = members.find((each) => each.name === name);
    if (member === undefined)
      throw usage(`there is no member ${name}`, "see their names with: kvorum members");
    return member.id;
  });
  const left = runs.map((run) => ({
    partitions: run.lastPartition - run.firstPartition + 1,
    replicas: run.replicas.filter((id) => !lost.includes(id)).length,
  }));
  const countOf = (isSo: (replicas: number) => boolean): number =>
    left.reduce((sum, run) => sum + (isSo(run.replicas) ? run.partitions : 0), 0);
  const majority = Math.floor(replicas / 2) + 1;
  const region = members.find(({ self }) => self)?.region;
  const staying = members.filter(
    (each) => each.region === region && each.state === "stays" && !lost.includes(each.id),
  );
  return {
    partitions,
    hostsMissing: Math.max(0, replicas - new Set(staying.map(({ host }) => host)).size),
    gone: countOf((count) => count === 0),
    withoutQuorum: countOf((count) => count > 0 && count < majority),
  };
}

export function lossLines(
  names: readonly string[],
  { partitions, gone, withoutQuorum, hostsMissing }: Loss,
): string[] {
  const lines = [
    [gone, `${gone} of ${partitions} partitions have no other replica: their keys would be lost.`],
    [
      withoutQuorum,
      `${withoutQuorum} of ${partitions} partitions would have no quorum: their reads fail until other members have copied them.`,
    ],
    [
      hostsMissing,
      `Too few hosts would be left: keys lack replicas until you add members on ${hostsMissing} more.`,
    ],
  ] as const;
  return [givenUpLine(names), ...lines.filter(([count]) => count > 0).map(([, line]) => line)];
}
