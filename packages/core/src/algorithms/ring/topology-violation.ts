/**
 * Checks the structure of a topology that was read from a peer or from a disk, or is about to be proposed.
 * The rest of core relies on these rules without checking them: a member that is listed three times in a
 * partition would be a quorum by itself.
 *
 * Every state of a move passes. How evenly replicas are spread is not checked here; see `placement-check.ts`.
 */
import type { Limits } from "../../model/limits.ts";
import { SHARED_MEMBER, type MemberId, unknownAddresses } from "../../model/member.ts";
import {
  LOST_REGION,
  type NamespaceInfo,
  SYSTEM_NAMESPACE,
  POLICIES,
  decidesByMajority,
} from "../../model/namespace.ts";
import type { JournalReader, PreferenceList, Region, Topology } from "../../model/topology.ts";
import { holdersOf } from "./placement.ts";
import { fromAll, localMembers, systemNamespaceOf, replacementOfLoneWitness } from "./regions.ts";
import { isIntegerInRange, topologyProblems } from "./topology-problems.ts";
import { printable } from "./topology-text.ts";

const REGION_ID_MAX = 0xffff;
/** Epochs are stored as u32. The rest of that range is room for successors, which may skip many epochs. */
const EPOCH_MAX = 4_000_000_000;
const READERS_MAX = 512;
const READER = /^(backup|feed):[\w.-]{1,64} [\w.-]{1,64}$/;

/**
 * Returns a description of the first rule that the topology breaks, or null if it is valid. `before` is a
 * valid topology of an earlier epoch; the lists that are taken over from it need no second check.
 */
export function topologyViolation(topology: Topology, limits: Limits, before?: Topology): string | null {
  const { cluster, namespaces, replicas, preferenceLists, regions, epoch } = topology;
  // Check with placeholders, because addresses are not agreed on, and a new member may reuse one.
  const members = topology.members.map((member) => ({ ...member, ...unknownAddresses(member.id) }));
  const partitions = preferenceLists.length;
  const lists = { cluster, members, namespaces, partitions, maxFallbacks: 0, replicas };
  const [problem] = topologyProblems(lists, limits);
  if (problem !== undefined) return problem.text;
  if (!isIntegerInRange(replicas, 1, limits.replicasMax))
    return `replicas is ${replicas}; it must be an integer from 1 to ${limits.replicasMax}`;
  if (!areNumbered(members, topology.lastMemberId) || !areIds([topology.lastMemberId]))
    return "the member IDs are out of order or out of range";
  if (
    !areNumbered(namespaces, topology.lastNamespaceId) ||
    !isIntegerInRange(topology.lastNamespaceId, 1, SYSTEM_NAMESPACE - 1)
  )
    return "the namespace IDs are out of order or out of range";
  if (!areNumbered(regions, REGION_ID_MAX) || !areDistinct(regions.map(({ name }) => name)))
    return "the regions are out of order, or one is listed twice";
  if (epoch > EPOCH_MAX) return `the epoch is ${epoch}; the limit is ${EPOCH_MAX}`;
  return (
    readersViolation(topology.readers) ??
    firstOf(regions, (region) => regionViolation(topology, region)) ??
    firstOf(
      [...namespaces, systemNamespaceOf(topology)],
      (namespace) => namespaceViolation(topology, namespace) ?? witnessViolation(topology, namespace),
    ) ??
    firstOf(fromAll(topology), (seen, at) => listsViolation(seen, before && fromAll(before)[at]))
  );
}

export function readersViolation(readers: readonly JournalReader[]): string | null {
  if (readers.length > READERS_MAX)
    return `a cluster can have at most ${READERS_MAX} backups and feeds in total; drop one first`;
  const lines = readers.map(({ name, region }) => `${name} ${region}`);
  const isValid = areDistinct(lines) && lines.every((line) => READER.test(line));
  return isValid ? null : "a backup or feed has an invalid name, or is listed twice";
}

function regionViolation({ regions, epoch }: Topology, { id, name, change }: Region): string | null {
  if (change === undefined) return null;
  const { other, since, ready } = change;
  const isValid =
    other !== id &&
    regions.some((each) => each.id === other) &&
    isIntegerInRange(since, 1, epoch) &&
    areIds(ready);
  return isValid
    ? null
    : `the change to region ${printable(name)} refers to an unknown region, epoch or member`;
}

function namespaceViolation({ epoch, regions: all }: Topology, info: NamespaceInfo): string | null {
  const { name, decision, change, formerPolicy, regions = [] } = info;
  if (
    formerPolicy !== undefined &&
    (POLICIES[info.policy].hasPlainWrites || !POLICIES[formerPolicy].hasPlainWrites)
  )
    return `namespace ${name} cannot have changed its policy from '${formerPolicy}' to '${info.policy}'`;
  if (info.hasGlobalKeys === true && !POLICIES[info.policy].hasPlainWrites)
    return `namespace ${name} cannot have global keys under the '${info.policy}' policy`;
  const { regions: deciding, from = deciding, damaged = [] } = decision;
  // A removed region may still be named as a source of data.
  const named = [...regions, ...deciding, ...from, ...damaged, change?.region, change?.other];
  const epochs = [decision.since, decision.actorEpoch, change?.since];
  // A region that is listed twice would vote twice.
  const hasMajority = (list: readonly number[]): boolean => {
    const seated = list.filter((region) => region !== LOST_REGION);
    const known = all.filter(({ id }) => seated.includes(id));
    return known.length === seated.length && known.length > list.length / 2;
  };
  const needsDeciders = POLICIES[info.policy].decidedBy !== "each" && info.regions?.length !== 0;
  const isDecided = needsDeciders
    ? hasMajority(deciding) && hasMajority(from) && (deciding.length === 1 || decidesByMajority(info))
    : deciding.length + from.length === 0;
  const isValid =
    named.every((region = 0) => isIntegerInRange(region, 0, REGION_ID_MAX)) &&
    epochs.every((since = 0) => isIntegerInRange(since, 0, epoch)) &&
    areIds([...(decision.ready ?? []), ...(change?.ready ?? [])]) &&
    isDecided;
  return isValid ? null : `namespace ${name} refers to an unknown region, epoch or member`;
}

/** A witness may still be the old region of a takeover: it can have the latest writes after a loss. */
function witnessViolation(topology: Topology, info: NamespaceInfo): string | null {
  const full = replacementOfLoneWitness(topology, info, info.decision.regions);
  return full && `a witness decides namespace ${info.name} alone, although ${printable(full.name)} serves it`;
}

/** Returns the first violation in the preference lists of the topology's local region, or null. */
function listsViolation(topology: Topology, before: Topology | undefined): string | null {
  const known = new Set(localMembers(topology).map(({ id }) => id));
  const isAlike =
    before !== undefined &&
    before.epoch < topology.epoch &&
    before.replicas <= topology.replicas &&
    localMembers(before).every(({ id }) => known.has(id));
  const valid = isAlike ? before.preferenceLists : [];
  return firstOf(topology.preferenceLists, (list, partition) => {
    const violation = list === valid[partition] ? null : listViolation(topology, known, list);
    return violation === null ? null : `partition ${partition} ${violation}`;
  });
}

function listViolation(
  topology: Topology,
  known: ReadonlySet<MemberId>,
  list: PreferenceList,
): string | null {
  const { replicas, move, since = 1 } = list;
  if (!isIntegerInRange(replicas.length, 1, topology.replicas))
    return `has ${replicas.length} replicas; it must have 1 to ${topology.replicas}`;
  const all = holdersOf(list);
  const unknownMember = all.find((id) => !known.has(id));
  if (unknownMember !== undefined) return `lists ${unknownMember}, which is not a member of its region`;
  if (all.length > known.size || all.some((id, at) => all.indexOf(id) !== at)) return "lists a member twice";
  if (!isIntegerInRange(since, 1, topology.epoch))
    return `has had its replicas since epoch ${since}, which is not a past or current epoch`;
  if (move === undefined) return null;
  const mayGrow = move.stage !== "draining" && replicas.length < topology.replicas;
  const last = mayGrow ? replicas.length : replicas.length - 1;
  return isIntegerInRange(move.position, 0, last)
    ? null
    : `has a move for position ${move.position}, which holds no replica`;
}

/** Whether the IDs ascend, from 1 to `most`. */
function areNumbered(entries: readonly { readonly id: number }[], most: number): boolean {
  return entries.every(({ id }, at) => isIntegerInRange(id, (entries[at - 1]?.id ?? 0) + 1, most));
}

function areIds(ids: readonly MemberId[]): boolean {
  return ids.every((id) => isIntegerInRange(id, 1, SHARED_MEMBER - 1));
}

function areDistinct(names: readonly string[]): boolean {
  return new Set(names).size === names.length;
}

function firstOf<T>(items: readonly T[], violationOf: (item: T, at: number) => string | null): string | null {
  for (const [at, item] of items.entries()) {
    const violation = violationOf(item, at);
    if (violation !== null) return violation;
  }
  return null;
}
