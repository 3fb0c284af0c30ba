/**
 * The canonical text of a topology. Equal topologies have equal texts on every member, so members can compare
 * digests to see whether they agree, and compare texts to name a difference. Addresses are not part of the
 * text: see `cluster/topology/address-book.ts`.
 *
 * Each line holds one fact, as words separated by single spaces. No field of a topology can contain a space,
 * so a peer's text only has to be split into lines and words: there is no nesting, no escaping, and no keys
 * chosen by the peer.
 */
import type { Bytes } from "../../base/bytes.ts";
import { digest16 } from "../../base/hash.ts";
import { compareTexts } from "../../base/text-order.ts";
import { utf8Encode } from "../../base/utf8.ts";
import type { MemberInfo } from "../../model/member.ts";
import type { DecidingRegions, NamespaceInfo, NamespaceRegionChange } from "../../model/namespace.ts";
import { isSupportedProtocol, requiredProtocol } from "../../model/protocol.ts";
import type { PreferenceList, Region, RegionSpec, Topology } from "../../model/topology.ts";

/** The protocol version in the first line of a topology's text; null if this release cannot read it. */
export function protocolOfText(text: string): number | null {
  const protocol = Number(/^kvorum topology (\d{1,5})\n/.exec(text)?.[1]);
  return isSupportedProtocol(protocol) ? protocol : null;
}

export function topologyText(topology: Omit<Topology, "digest">): string {
  const lists = topology.regions.flatMap((region) => [
    regionLine(region),
    ...region.preferenceLists.map(listLine),
  ]);
  return [headerText(topology), ...lists].join("\n");
}

export function regionLine(region: Omit<Region, "preferenceLists">): string {
  const { id, change } = region;
  const line = `region ${id} ${regionSpecText(region)}`;
  if (change === undefined) return line;
  return `${line} ${change.kind}:${change.other}:${change.since}:${change.ready.join()}`;
}

function regionSpecText({ name, isWitness }: RegionSpec): string {
  return `${name} ${isWitness ? "witness" : "full"}`;
}

/** Formats the part of the text before the preference lists, which follow it region by region. */
export function headerText(topology: Omit<Topology, "digest">): string {
  const { origin, isPaused, announced, retiredDatabases } = topology;
  const deleted = topology.deletedNamespaces.map(({ id, name, policy }) => `${id}:${name}:${policy}`);
  const lines = [
    `kvorum topology ${topology.protocol}`,
    `cluster ${topology.cluster}`,
    `epoch ${topology.epoch}`,
    ...(origin === "" ? [] : [`origin ${origin}`]),
    `last-member-id ${topology.lastMemberId}`,
    `last-namespace-id ${topology.lastNamespaceId}`,
    ...(retiredDatabases.length === 0 ? [] : [`retired-databases ${retiredDatabases.join()}`]),
    ...(deleted.length === 0 ? [] : [`deleted-namespaces ${deleted.join()}`]),
    `partitions ${topology.preferenceLists.length}`,
    `replicas ${topology.replicas}`,
    ...(isPaused ? ["moves paused"] : []),
    `system ${decisionText(topology.systemDecision)}`,
    ...(announced === null ? [] : [`announced ${regionSpecText(announced)}`]),
    ...topology.members.map(memberLine),
    ...topology.namespaces.map(namespaceLine),
    ...topology.readers.map(({ name, region }) => `reader ${name} ${region}`),
    ...topology.revocations.map(({ name, atMs }) => `revoked ${name} ${atMs}`),
  ];
  return lines.join("\n");
}

function memberLine({ id, name, host, zone, region, weight, state }: MemberInfo): string {
  const removalState = state === undefined ? [] : [state];
  return ["member", id, name, host, zone, region, weight, ...removalState].join(" ");
}

/** After its fixed fields, a namespace's line has `field=value` for each optional field that is set. */
function namespaceLine(info: NamespaceInfo): string {
  const { id, name, policy, n, decision, change } = info;
  const optional: Record<(typeof OPTIONAL_NAMESPACE_FIELDS)[number], string | number | true | undefined> = {
    formerPolicy: info.formerPolicy,
    multiKey: info.multiKey,
    database: info.database,
    isPinned: info.isPinned,
    hasGlobalKeys: info.hasGlobalKeys,
    wasRestricted: info.wasRestricted,
    regions: info.regions?.join(),
    change: change && namespaceRegionChangeText(change),
  };
  const words = Object.entries(optional).flatMap(([field, value]) =>
    value === undefined ? [] : `${field}=${value}`,
  );
  return ["namespace", id, name, policy, n, decisionText(decision), ...words].join(" ");
}

const OPTIONAL_NAMESPACE_FIELDS = [
  "formerPolicy",
  "multiKey",
  "database",
  "isPinned",
  "hasGlobalKeys",
  "wasRestricted",
  "regions",
  "change",
] as const;

export function optionalFields(words: readonly string[]): ReadonlyMap<string, string> {
  return new Map(
    words.map((word) => {
      const [field = "", value = ""] = word.split("=", 2);
      return [field, value];
    }),
  );
}

function decisionText({
  regions,
  since,
  actorEpoch,
  from,
  ready = [],
  damaged = [],
}: DecidingRegions): string {
  const takeover = from === undefined ? [] : [from.join(), ready.join(), damaged.join()];
  return [regions.join(), since, actorEpoch, ...takeover].join(":");
}

function namespaceRegionChangeText({ kind, region, other, since, ready }: NamespaceRegionChange): string {
  return [kind, region, other, since, ready.join()].join(":");
}

export function listLine({ replicas, fallbacks, since = 1, move, formers }: PreferenceList): string {
  const list = `list ${replicas.join()} ${fallbacks.join() || "-"}`;
  // A partition that is unchanged since the cluster formed omits the other fields.
  if (since === 1 && move === undefined && formers === undefined) return list;
  const moving = move === undefined ? "-" : `${move.member}:${move.position}:${move.stage}`;
  return `${list} ${since} ${moving}${formers === undefined ? "" : ` ${formers.join()}`}`;
}

/** Completes a new topology with the protocol version that it needs, and with its digest. */
export function withDigest(topology: Omit<Topology, "digest">): Topology {
  const complete = { ...topology, protocol: requiredProtocol(topology) };
  return { ...complete, digest: topologyDigest(topologyText(complete)) };
}

export function topologyDigest(text: string): Bytes {
  return digest16(utf8Encode(text));
}

/** Upper bound on the length of the text of any topology within the limits. */
export const TEXT_LENGTH_MAX = 4 * 1024 * 1024;
export const LINES_MAX = 65_536;
const DIFFERENCES_MAX = 20;

/** Phrases that say where each of two topologies comes from, such as "on db-1". */
type Sides = readonly [mine: string, theirs: string];

/**
 * Describes for an operator how two topology texts differ, in sentences that name the `sides`; empty if they
 * are equal. `theirs` is untrusted and may be any text.
 */
export function describeDifference(mine: string, theirs: string, sides: Sides): string[] {
  if (mine === theirs) return [];
  const here = parse(mine);
  const there = parse(theirs);
  if (here === null || there === null) {
    return [
      `the topology ${here === null ? sides[0] : sides[1]} is in a format that this release does not support`,
    ];
  }
  const differences = [...different("", SETTINGS, here.settings, there.settings, sides)];
  differences.push(...differentEntries("member", MEMBER_FIELDS, here.members, there.members, sides));
  differences.push(
    ...differentEntries("namespace", NAMESPACE_FIELDS, here.namespaces, there.namespaces, sides),
  );
  // Placement is derived from the settings, members and namespaces, so report it only if those are equal.
  if (differences.length === 0) differences.push(...differentPlacement(here, there, sides));
  const more = differences.length - DIFFERENCES_MAX;
  if (more <= 0) return differences;
  return [
    ...differences.slice(0, DIFFERENCES_MAX),
    `and ${more} more ${more === 1 ? "difference" : "differences"}`,
  ];
}

const SETTINGS = ["cluster", "epoch", "partitions"];
const MEMBER_FIELDS = ["name", "host", "zone", "region", "weight", "state"];
const NAMESPACE_FIELDS = ["policy", "n", "decision", ...OPTIONAL_NAMESPACE_FIELDS];
/** Kinds of lines that are not compared, because they follow from the others or from the epoch. */
const UNCOMPARED = [
  "origin",
  "last-member-id",
  "last-namespace-id",
  "retired-databases",
  "deleted-namespaces",
  "moves",
  "system",
  "announced",
  "reader",
  "revoked",
];

interface Entry {
  /** The entry's name in messages, such as `3 (member-3)`. */
  readonly title: string;
  readonly values: readonly string[];
}

interface Parsed {
  readonly settings: readonly string[];
  readonly replicas: string;
  /** The members, keyed by ID. */
  readonly members: ReadonlyMap<string, Entry>;
  /** The namespaces, keyed by name. */
  readonly namespaces: ReadonlyMap<string, Entry>;
  readonly namespaceIds: string;
  readonly lists: readonly string[];
}

/** Splits a topology text into comparable parts. Returns null if its form is unknown to this release. */
function parse(text: string): Parsed | null {
  if (text.length > TEXT_LENGTH_MAX || protocolOfText(text) === null) return null;
  const lines = text.split("\n", LINES_MAX + 1);
  if (lines.length > LINES_MAX) return null;
  const settings = new Map<string, string>();
  const members = new Map<string, Entry>();
  const namespaces = new Map<string, Entry>();
  const namespaceIds: string[] = [];
  const lists: string[] = [];
  let where = "";
  for (const line of lines.slice(1)) {
    const [kind = "", first = "", second = "", ...rest] = line.split(" ", 16);
    if (kind === "member" && [0, 1].includes(MEMBER_FIELDS.length - 1 - rest.length)) {
      members.set(first, { title: `${first} (${second})`, values: [second, ...rest] });
    } else if (kind === "namespace" && rest.length >= 3) {
      const optional = optionalFields(rest.slice(3));
      const values = OPTIONAL_NAMESPACE_FIELDS.map((field) => optional.get(field) ?? "not set");
      namespaces.set(second, { title: second, values: [...rest.slice(0, 3), ...values] });
      namespaceIds.push(`${first} ${second}`);
    } else if (kind === "list" && second !== "" && [0, 2, 3].includes(rest.length)) {
      const move = rest.length === 0 || rest[1] === "-" ? "" : `, move ${rest[1]}`;
      lists.push(`replicas ${first}, fallbacks ${second}${move}${where}`);
    } else if (kind === "region" && [1, 2].includes(rest.length)) {
      where = ` in ${rest[0] === "witness" ? "witness" : "region"} ${second}`;
    } else if ([...SETTINGS, "replicas"].includes(kind) && second === "" && !settings.has(kind)) {
      settings.set(kind, first);
    } else if (!UNCOMPARED.includes(kind)) return null;
  }
  const replicas = settings.get("replicas") ?? "";
  const values = SETTINGS.map((name) => settings.get(name) ?? "");
  return { settings: values, replicas, members, namespaces, namespaceIds: namespaceIds.join(", "), lists };
}

function differentEntries(
  kind: string,
  fields: readonly string[],
  here: ReadonlyMap<string, Entry>,
  there: ReadonlyMap<string, Entry>,
  sides: Sides,
): string[] {
  const keys = [...new Set([...here.keys(), ...there.keys()])];
  const ids = keys.every((key) => /^\d+$/.test(key));
  keys.sort(ids ? (a, b) => Number(a) - Number(b) : compareTexts);
  return keys.flatMap((key) => {
    const mine = here.get(key);
    const theirs = there.get(key);
    if (mine === undefined || theirs === undefined) {
      const title = printable((mine ?? theirs)?.title ?? key);
      return [`${kind} ${title} is listed only ${mine === undefined ? sides[1] : sides[0]}`];
    }
    return different(`${kind} ${printable(key)}: `, fields, mine.values, theirs.values, sides);
  });
}

function different(
  prefix: string,
  fields: readonly string[],
  here: readonly string[],
  there: readonly string[],
  sides: Sides,
): string[] {
  return fields.flatMap((field, at) => {
    const mine = here[at] ?? "";
    const theirs = there[at] ?? "";
    return mine === theirs
      ? []
      : [`${prefix}${field} is ${printable(mine)} ${sides[0]} but ${printable(theirs)} ${sides[1]}`];
  });
}

function differentPlacement(here: Parsed, there: Parsed, sides: Sides): string[] {
  const names = ["replicas", "numbering of namespaces"];
  const found = different(
    "",
    names,
    [here.replicas, here.namespaceIds],
    [there.replicas, there.namespaceIds],
    sides,
  );
  const lists = Math.max(here.lists.length, there.lists.length);
  const unequal = Array.from({ length: lists }, (_, at) => at).filter(
    (at) => here.lists[at] !== there.lists[at],
  );
  const [first] = unequal;
  if (first !== undefined) {
    const mine = printable(here.lists[first] ?? "none");
    const theirs = printable(there.lists[first] ?? "none");
    found.push(
      `${unequal.length} of ${lists} partitions are placed differently, starting with partition ${first}: ${mine} ${sides[0]} but ` +
        `${theirs} ${sides[1]}; the two members run different releases or have different maxFallbacks`,
    );
  }
  return found.length > 0 ? found : ["the same entries are listed in a different order"];
}

/** Shortens a peer's text and replaces unprintable characters, so that it is safe for a terminal or log. */
export function printable(text: string): string {
  const shown = text.length > 100 ? `${text.slice(0, 100)}...` : text;
  return shown === "" ? "nothing" : shown.replaceAll(/[^\x20-\x7e]/g, "?");
}
