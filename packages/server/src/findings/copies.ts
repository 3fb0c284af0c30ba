/** Describes the progress, speed and remaining time of recoveries, moves and handovers. */
import type { AdminAnswers, MemberRow } from "../admin/answers.ts";
import { bytesText, durationText } from "./units.ts";

type Maintenance = Pick<AdminAnswers["STATUS"]["maintenance"], "goals">;

/** A goal of the named member. */
export type Copy = Maintenance["goals"][number] & { readonly member: string };

/** Lists all members' goals. Each knows only its current batch, so later ones are added from `moves`. */
export function copiesOf(
  seen: readonly {
    readonly member: Pick<MemberRow, "name" | "arriving">;
    readonly status: { readonly maintenance: Maintenance } | null;
  }[],
  moves: AdminAnswers["MOVES"] | null,
): Copy[] {
  const partitionBytes = moves === null ? 0 : moves.bytes / Math.max(1, moves.replicas);
  return seen.flatMap(({ member: { name, arriving }, status }) =>
    (status?.maintenance.goals ?? []).map((goal): Copy => {
      const { partitions = 0, goal: target = 0 } = moves?.members.find((each) => each.name === name) ?? {};
      const laterBytes = Math.round(Math.max(0, target - partitions - arriving) * partitionBytes);
      const { remainingBytes: inBatch, bytesPerSecond } = goal;
      if (goal.name !== "move" || laterBytes === 0 || inBatch === null) return { member: name, ...goal };
      const remainingBytes = inBatch + laterBytes;
      const isSteady = goal.remainingMs !== null && bytesPerSecond > 0 && moves?.isPaused === false;
      const remainingMs = isSteady ? Math.round((1_000 * remainingBytes) / bytesPerSecond) : null;
      return { member: name, ...goal, remainingBytes, remainingMs };
    }),
  );
}

/** How far the receivers of moves have come. Null unless all of them can estimate it. */
export function copiedOf(copies: readonly Copy[]): AdminAnswers["OVERVIEW"]["copied"] {
  const receiving = copies.filter(({ name, bytes }) => name === "move" && bytes > 0);
  const bytes = receiving.reduce((sum, copy) => sum + copy.bytes, 0);
  const remainingBytes = receiving.reduce((sum, copy) => sum + (copy.remainingBytes ?? NaN), 0);
  return bytes === 0 || Number.isNaN(remainingBytes) ? null : { bytes, remainingBytes };
}

export function copyText(copy: Copy): string {
  const { member, name, partitions, verified, keys, awaited, absent } = copy;
  const working = awaited.length === 0 ? "" : `; syncing with ${awaited.join(", ")}`;
  const waits = absent.length === 0 ? working : `; waiting for ${absent.join(", ")} to respond`;
  const speed = speedText([copy]);
  // The source of a move only verifies, so a count of 0 would make it look stuck.
  const copied = keys === 0 ? "" : `${keys} ${keys === 1 ? "key" : "keys"} copied, `;
  return `${name} on ${member}: ${speed === "" ? "" : `${speed}; `}${copied}${verified} of ${partitions} partitions verified${waits}`;
}

/** Sums up parallel copies: `25% of 4.0 GiB, 30 MiB/s, about 1m 42s left`. Omits unknown parts. */
export function speedText(copies: readonly Copy[]): string {
  const sum = (of: (copy: Copy) => number): number => copies.reduce((total, copy) => total + of(copy), 0);
  const bytes = sum((copy) => copy.bytes);
  const left = sum((copy) => copy.remainingBytes ?? NaN);
  const speed = sum((copy) => copy.bytesPerSecond);
  // A copy that waits for a member has no foreseeable end.
  const leftMs = Math.max(
    ...copies.map(({ remainingMs, absent }) => (absent.length > 0 ? NaN : (remainingMs ?? NaN))),
  );
  return [
    left > 0 ? `${Math.floor((100 * bytes) / (bytes + left))}% of ${bytesText(bytes + left)}` : [],
    speed > 0 ? `${bytesText(speed)}/s` : [],
    leftMs > 0 ? `about ${durationText(Math.max(1_000, leftMs))} left` : [],
    copies.some(({ isYielding }) => isYielding) ? "slowed down to keep client latency low" : [],
  ]
    .flat()
    .join(", ");
}
