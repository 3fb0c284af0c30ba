/**
 * Chooses new targets for a hint whose target is no longer a replica of the partition: its successor if known,
 * otherwise all replicas.
 */
import type { MemberId } from "../model/member.ts";

/**
 * `before` lists the replicas when the hint was made, in order, or is empty if they are unknown. `now` lists the current replicas.
 */
export function readdress(
  target: MemberId,
  before: readonly MemberId[],
  now: readonly MemberId[],
): readonly MemberId[] {
  if (now.includes(target)) return [target];
  const left = before.filter((replica) => !now.includes(replica));
  const joined = now.filter((replica) => !before.includes(replica));
  const successor = left.length === joined.length ? joined[left.indexOf(target)] : undefined;
  return successor === undefined ? now : [successor];
}
