/**
 * Parses the canonical text of a topology. The text may come from a peer, so any text that is not canonical
 * is rejected.
 *
 * Every request reads members, namespaces and preference lists. So each kind is built by one object literal
 * with all fields, which gives it one hidden class in V8. Otherwise each new topology would discard the
 * optimized code of requests (design/moves.md#latency).
 */
import type { MemberAddresses, MemberRemovalState, MemberId, MemberInfo } from "../../model/member.ts";
import { AUTOMATIC_DATABASE_MAX, type DecidingRegions, type NamespaceInfo } from "../../model/namespace.ts";
import {
  DELETED_NAMESPACES_MAX,
  type JournalReader,
  type Move,
  type MoveStage,
  type PreferenceList,
  type Region,
  type RegionSpec,
  type Revocation,
  type Topology,
} from "../../model/topology.ts";
import type { Lists } from "./regions.ts";
import { policyNamed } from "./topology-problems.ts";
import {
  LINES_MAX,
  TEXT_LENGTH_MAX,
  headerText,
  listLine,
  protocolOfText,
  optionalFields,
  regionLine,
  topologyDigest,
} from "./topology-text.ts";

const REMOVAL_STATES: readonly MemberRemovalState[] = ["leaving", "left", "lost"];
const REGION_CHANGES = ["syncing", "leaving"] as const;
const NAMESPACE_REGION_CHANGES = ["syncing", "leaving", "deleting"] as const;
const STAGES: readonly MoveStage[] = ["copying", "joint", "draining"];

/**
 * Returns the topology, seen from its first region, or null if this release would not have written `text`.
 * `addressesOf` supplies the members' addresses, which the text lacks. `before` has the lists of an earlier
 * topology; unchanged ones are reused instead of parsed.
 */
export function readTopology(
  text: string,
  addressesOf: (member: MemberId) => MemberAddresses,
  before: readonly PreferenceList[] = [],
): Topology | null {
  const protocol = protocolOfText(text);
  if (protocol === null || text.length > TEXT_LENGTH_MAX) return null;
  const lines = text.split("\n", LINES_MAX);
  const listsAt = lines.findIndex((line) => line.startsWith("region "));
  if (listsAt < 0 || lines.length === LINES_MAX) return null;
  const lists = readLists(lines, listsAt, before);
  if (lists === null) return null;
  const settings = new Map<string, string>();
  const members: MemberInfo[] = [];
  const namespaces: NamespaceInfo[] = [];
  const readers: JournalReader[] = [];
  const revocations: Revocation[] = [];
  let announced: RegionSpec | null = null;
  const head = lines.slice(0, listsAt);
  for (const line of head) {
    const words = line.split(" ", 16);
    const [kind = "", first = ""] = words;
    if (kind === "member") members.push(readMember(words, addressesOf));
    else if (kind === "namespace") namespaces.push(readNamespace(words));
    else if (kind === "announced") announced = { name: first, isWitness: words[2] === "witness" };
    else if (kind === "reader") readers.push({ name: first, region: words[2] ?? "" });
    else if (kind === "revoked") revocations.push({ name: first, atMs: Number(words[2]) });
    else settings.set(kind, first);
  }
  const read = {
    cluster: settings.get("cluster") ?? "",
    protocol,
    epoch: Number(settings.get("epoch")),
    origin: settings.get("origin") ?? "",
    lastMemberId: Number(settings.get("last-member-id")),
    lastNamespaceId: Number(settings.get("last-namespace-id")),
    retiredDatabases: settings.get("retired-databases")?.split(",", AUTOMATIC_DATABASE_MAX).map(Number) ?? [],
    deletedNamespaces:
      settings.get("deleted-namespaces")?.split(",", DELETED_NAMESPACES_MAX).map(readDeleted) ?? [],
    replicas: Number(settings.get("replicas")),
    isPaused: settings.get("moves") === "paused",
    systemDecision: readDecision(settings.get("system") ?? ""),
    announced,
    members,
    namespaces,
    readers,
    revocations,
    ...lists,
  };
  // Validate by formatting the result again: a field that was malformed or misread gives a different text.
  if (!Number.isSafeInteger(read.epoch) || read.epoch < 1 || headerText(read) !== head.join("\n"))
    return null;
  return { ...read, digest: topologyDigest(text) };
}

/** Parses the preference lists of each region. Returns null if they are malformed. */
function readLists(lines: readonly string[], from: number, before: readonly PreferenceList[]): Lists | null {
  const regions: Region[] = [];
  let preferenceLists: PreferenceList[] = [];
  let count = 0;
  for (let at = from; at < lines.length; at++) {
    const line = lines[at] ?? "";
    if (line.startsWith("region ")) {
      const [, id, name = "", role, change = ""] = line.split(" ", 6);
      preferenceLists = [];
      const region = {
        id: Number(id),
        name,
        isWitness: role === "witness",
        preferenceLists,
        ...readChange(change),
      };
      if (regionLine(region) !== line || region.id <= (regions.at(-1)?.id ?? 0)) return null;
      regions.push(region);
      continue;
    }
    const known = before[count++];
    const list = known !== undefined && listLine(known) === line ? known : readList(line.split(" ", 7));
    if (list !== known && listLine(list) !== line) return null;
    preferenceLists.push(list);
  }
  const [first] = regions;
  if (first === undefined) return null;
  const isEven = regions.every((each) => each.preferenceLists.length === first.preferenceLists.length);
  if (first.preferenceLists.length === 0 || !isEven) return null;
  return { preferenceLists: first.preferenceLists, regions, region: first.id };
}

function readDeleted(text: string): Topology["deletedNamespaces"][number] {
  const [id, name = "", policy = ""] = text.split(":", 3);
  return { id: Number(id), name, policy: policyNamed(policy) ?? "siblings" };
}

function readChange(text: string): Pick<Region, "change"> {
  const [name, other, since, ready = ""] = text.split(":", 5);
  const kind = REGION_CHANGES.find((each) => each === name);
  if (kind === undefined) return {};
  return { change: { kind, other: Number(other), since: Number(since), ready: readIds(ready) } };
}

function readMember(
  words: readonly string[],
  addressesOf: (member: MemberId) => MemberAddresses,
): MemberInfo {
  const [, id, name = "", host = "", zone = "", region = "", weight, stateName] = words;
  const state = REMOVAL_STATES.find((each) => each === stateName);
  const member = { id: Number(id), name, host, zone, region, weight: Number(weight), state };
  return withAddresses(member, addressesOf(member.id));
}

export function withAddresses(
  { id, name, host, zone, region, weight, state }: Omit<MemberInfo, keyof MemberAddresses>,
  { peer, resp, http }: MemberAddresses,
): MemberInfo {
  return { id, name, host, zone, region, weight, state, peer, resp, http };
}

function readNamespace([
  ,
  id,
  name = "",
  policy = "",
  n,
  decision = "",
  ...words
]: readonly string[]): NamespaceInfo {
  const optional = optionalFields(words);
  return {
    id: Number(id),
    name,
    policy: policyNamed(policy) ?? "siblings",
    n: Number(n),
    decision: readDecision(decision),
    formerPolicy: policyNamed(optional.get("formerPolicy") ?? "") ?? undefined,
    multiKey: optional.has("multiKey") ? "batch" : undefined,
    database: optional.has("database") ? Number(optional.get("database")) : undefined,
    isPinned: optional.has("isPinned") || undefined,
    hasGlobalKeys: optional.has("hasGlobalKeys") || undefined,
    wasRestricted: optional.has("wasRestricted") || undefined,
    regions: optional.has("regions") ? readIds(optional.get("regions")) : undefined,
    change: readNamespaceRegionChange(optional.get("change") ?? ""),
  };
}

function readDecision(text: string): DecidingRegions {
  const [regions, since, actorEpoch, from, ready, damaged] = text.split(":", 7);
  const decision = { regions: readIds(regions), since: Number(since), actorEpoch: Number(actorEpoch) };
  if (from === undefined) return decision;
  return { ...decision, from: readIds(from), damaged: readIds(damaged), ready: readIds(ready) };
}

function readIds(text = ""): number[] {
  return text === "" ? [] : text.split(",").map(Number);
}

function readNamespaceRegionChange(text: string): NamespaceInfo["change"] {
  const [name, region, other, since, ready = ""] = text.split(":", 6);
  const kind = NAMESPACE_REGION_CHANGES.find((each) => each === name);
  if (kind === undefined) return undefined;
  return { kind, region: Number(region), other: Number(other), since: Number(since), ready: readIds(ready) };
}

function readList([
  ,
  replicas = "",
  fallbacks = "",
  since,
  text = "",
  formers,
]: readonly string[]): PreferenceList {
  return {
    replicas: replicas.split(",").map(Number),
    fallbacks: fallbacks === "-" ? [] : fallbacks.split(",").map(Number),
    since: since === undefined || since === "1" ? undefined : Number(since),
    move: readMove(text),
    formers: formers?.split(",").map(Number),
  };
}

function readMove(text: string): Move | undefined {
  const [member, position, name] = text.split(":", 3);
  const stage = STAGES.find((each) => each === name);
  return stage === undefined ? undefined : { member: Number(member), position: Number(position), stage };
}
