/**
 * Decides whether a member should receive traffic, and whether it can be restarted: does every partition that it
 * replicates have a quorum, with it or without it?
 */
import { isIn, regionOf, replicasOf, type MemberApi, type MemberId, type MemberState } from "@kvorum/core";
import type { CertificateStatus } from "../tls/certificates.ts";

/** `traffic`: may clients be sent here? `restart`: would everything still be served while a member is away? */
export type ReadyFor = "traffic" | "restart";

export interface Readiness {
  readonly ready: boolean;
  readonly for: ReadyFor;
  readonly member: string;
  readonly state: MemberState;
  /** Why not; empty when ready. `code` is stable. */
  readonly missing: readonly {
    readonly code: "state" | "disk" | "quorum" | "certificate";
    readonly text: string;
  }[];
  /** Other members that this one does not reach, whether they are missed or not. */
  readonly unreachable: readonly {
    readonly id: number;
    readonly name: string;
    readonly state: string;
    readonly reason: string;
  }[];
}

const NAMES_SHOWN = 5;

/** `certificate`: of this member, if it has one. `stopping`: which member `restart` is about. */
export function readiness(
  member: MemberApi,
  wanted: ReadyFor,
  certificate: CertificateStatus | null = null,
  stopping: MemberId = member.id,
): Readiness {
  const { name, state, peers, recovery, disk } = member.status();
  const missing: Readiness["missing"][number][] = [];
  // A stalled member is absent already, so it is no reason of its own against a restart; the quorums below count it as away.
  if (state === "stalled") {
    if (wanted === "traffic") missing.push({ code: "disk", text: `the disk has stalled: ${disk.stall}` });
  } else if (state !== "serving") {
    const text = recovery === "" ? `the member is ${state}, and serves once it is "serving"` : recovery;
    missing.push({ code: "state", text });
  }
  const { regions = [], region } = member.topology;
  if (wanted === "traffic" && regions.find(({ id }) => id === region)?.change !== undefined)
    missing.push({ code: "state", text: "this region serves no clients now; see: kvorum region list" });
  if (wanted === "traffic" && isCutOff(member)) {
    const text = `the member holds no data yet, and reaches no other member (${peers[0]?.reason})`;
    missing.push({ code: "quorum", text });
  }
  const gone = wanted === "restart" ? stopping : null;
  if (gone === member.id && certificate !== null) missing.push(...certificateObstacles(name, certificate));
  missing.push(...shortNamespaces(member, gone).map((text) => ({ code: "quorum" as const, text })));
  const unreachable = peers
    .filter(({ id }) => !member.reachable(id))
    .map(({ id, name: peer, state: link, reason }) => ({ id, name: peer, state: link, reason }));
  return { ready: missing.length === 0, for: wanted, member: name, state, missing, unreachable };
}

/** A running member keeps its old certificate when the files go bad, but a restarted one has only the files. */
function certificateObstacles(
  name: string,
  { problem, isUnchecked }: CertificateStatus,
): Readiness["missing"] {
  if (isUnchecked)
    return [{ code: "certificate", text: `${name} has not checked its new certificate files yet` }];
  if (problem === "") return [];
  return [
    { code: "certificate", text: `${name} could not come back with its certificate files: ${problem}` },
  ];
}

/** A member without partitions of its own serves clients only through others. */
function isCutOff(member: MemberApi): boolean {
  const { id, topology } = member;
  const others = topology.members.filter((other) => other.id !== id);
  if (others.length === 0 || others.some((other) => member.reachable(other.id))) return false;
  return topology.namespaces.every(({ n }) => shortPartitions(member, n, new Set()).held === 0);
}

/** One sentence for all namespaces of equal `n` that would be without a quorum somewhere, with `gone` away too. */
function shortNamespaces(member: MemberApi, gone: MemberId | null): string[] {
  const { topology } = member;
  const up = new Set(topology.members.map(({ id }) => id).filter((id) => member.reachable(id)));
  if (gone !== null) up.delete(gone);
  const namesByN = new Map<number, string[]>();
  const region = regionOf(topology, member.id);
  const own = topology.namespaces.filter((info) => isIn(info, region));
  for (const { name, n } of own) namesByN.set(n, [...(namesByN.get(n) ?? []), name]);
  return [...namesByN].flatMap(([n, names]) => {
    const { held, short, away } = shortPartitions(member, n, up);
    if (short === 0) return [];
    const shown = names.length > NAMES_SHOWN ? [...names.slice(0, NAMES_SHOWN), "..."] : names;
    const where = names.length === 1 ? `namespace ${names[0]}` : `namespaces ${shown.join(", ")}`;
    const how = gone === null ? "cannot reach" : "would be without";
    return [`${short} of ${held} partitions of ${where} have no quorum: they ${how} ${away.join(", ")}`];
  });
}

interface Short {
  /** Partitions that this member is a replica of, and those of them without a quorum. */
  readonly held: number;
  readonly short: number;
  /** Names of the replicas that those miss. */
  readonly away: readonly string[];
}

function shortPartitions({ id: self, topology }: MemberApi, n: number, up: ReadonlySet<MemberId>): Short {
  const away = new Set<MemberId>();
  let held = 0;
  let short = 0;
  for (let partition = 0; partition < topology.preferenceLists.length; partition++) {
    const replicas = replicasOf(topology, n, partition);
    if (!replicas.includes(self)) continue;
    held++;
    const gone = replicas.filter((replica) => !up.has(replica));
    if (replicas.length - gone.length > replicas.length / 2) continue;
    short++;
    for (const replica of gone) away.add(replica);
  }
  const names = topology.members.filter(({ id }) => away.has(id)).map(({ name }) => name);
  return { held, short, away: names };
}
