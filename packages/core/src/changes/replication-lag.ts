/**
 * The rule by which backups, exports and feeds know whether a region has the writes of the other regions
 * (design/backup.md#other-regions). A reader is complete only up to the time for which each region that can
 * acknowledge writes without it has confirmed their delivery.
 */
import { holdsForMajority } from "../algorithms/quorum/regions.ts";
import { namesOfRegions, otherRegions, regionNameOf, regionsWith } from "../algorithms/ring/regions.ts";
import type { HybridClock } from "../algorithms/version/hlc.ts";
import { type Task, TaskError, all, wait } from "../base/task.ts";
import type { Limits } from "../model/limits.ts";
import { type MemberId, isActive } from "../model/member.ts";
import { type NamespaceInfo, POLICIES } from "../model/namespace.ts";
import type { Topology } from "../model/topology.ts";
import type { JournalTime } from "../ports/journal-tail.ts";
import { type DeliveryLag, NORMAL_LAG_MS, type RegionBacklog } from "../repair/hints/region-backlog.ts";
import { defineCall } from "../replication/calls/call.ts";
import type { CallResult, Calls } from "../replication/calls/calls.ts";
import { fields, list, text, u64 } from "../wire/codec.ts";
import type { Peers } from "../replication/replica/peers.ts";
import { failure } from "../coordinator/agreed/agreed.ts";
import { moment } from "./journal-call.ts";

/** The worst lag among the members of one other region. */
export interface RegionLag extends DeliveryLag {
  readonly region: string;
  /** 0 if all its members answered, or else how long anti-entropy takes to deliver the others' backlog. */
  readonly repairMs: number;
}

export interface ReplicationLag {
  /** When the regions were asked. Their ages count back from this moment. */
  readonly asked: JournalTime;
  /** When the last one answered, in Unix ms. The confirmed writes were in our journals by then. */
  readonly answeredMs: number;
  /** Only the regions in which a majority of each partition's replicas has answered. */
  readonly regions: readonly RegionLag[];
}

export const replicationLag = fields<ReplicationLag>({
  asked: moment,
  answeredMs: u64,
  regions: list(fields<RegionLag>({ region: text, oldestMs: u64, timelyMs: u64, repairMs: u64 }), 0xff),
});

export interface LagCallDeps {
  readonly topology: Topology;
  readonly regions: Pick<RegionBacklog, "lagOf">;
}

/** Asks a member how far it has delivered its writes to the caller's region. */
export const askForLag = defineCall({
  number: 34,
  name: "AskForLag",
  isForClient: true,
  endsOnSilence: true,
  request: fields({}),
  reply: fields<DeliveryLag>({ oldestMs: u64, timelyMs: u64 }),
  serve({ topology, regions }: LagCallDeps, _request, caller) {
    const lag = regions.lagOf(regionNameOf(topology, caller.peer));
    if (lag === null) caller.refuse("LOADING");
    else caller.reply(lag);
  },
});

interface LagDeps {
  readonly topology: Topology;
  readonly limits: Limits;
  readonly clock: HybridClock;
  readonly calls: Calls;
  readonly peers: Pick<Peers, "reachable">;
}

/** Asks the members of all other regions. Never throws, because a region that does not answer is left out. */
export function* measureLag(deps: LagDeps): Task<ReplicationLag> {
  const { topology, limits, clock } = deps;
  const asked = { stamp: clock.reading(), ms: clock.nowMs() };
  const others = otherRegions(topology);
  const members = topology.members.filter(
    (member) => isActive(member) && others.some(({ name }) => name === member.region),
  );
  const outcomes = yield* all(members.map(({ id }) => askMember(deps, id)));
  const answers = new Map<MemberId, DeliveryLag>();
  for (const [at, { id }] of members.entries()) {
    const outcome = outcomes[at];
    if (outcome !== undefined && !(outcome instanceof TaskError)) answers.set(id, outcome);
  }
  const regions = others
    .filter(({ preferenceLists }) =>
      preferenceLists.every(({ replicas }) => holdsForMajority(replicas, (id) => answers.has(id))),
    )
    .map(({ name }) => {
      const own = members.filter(({ region }) => region === name);
      const lags = own.flatMap(({ id }) => answers.get(id) ?? []);
      return {
        region: name,
        oldestMs: Math.max(...lags.map(({ oldestMs }) => oldestMs)),
        timelyMs: Math.min(...lags.map(({ timelyMs }) => timelyMs)),
        repairMs: lags.length === own.length ? 0 : 2 * limits.regionRepairIntervalMs,
      };
    });
  return { asked, answeredMs: clock.nowMs(), regions };
}

function* askMember({ calls, peers }: LagDeps, member: MemberId): Task<DeliveryLag> {
  if (!peers.reachable(member)) throw failure("QUORUM");
  const { code, reply } = yield* wait<CallResult<DeliveryLag>>((resume) =>
    calls.call(member, askForLag, {}, resume),
  );
  if (reply === null) throw failure(code);
  return reply;
}

/** A write to a namespace is acknowledged when `quorum` of the regions `writers` have stored it. */
export interface Writers {
  readonly writers: readonly string[];
  readonly quorum: number;
}

/** Only `strong` has no writes that a single region acknowledges, whichever regions decide the others. */
export function writersOf(topology: Topology, info: NamespaceInfo): Writers {
  const { regions, from } = info.decision;
  if (!POLICIES[info.policy].hasSerialReads || from !== undefined || otherRegions(topology).length === 0)
    return { writers: regionsWith(topology, info), quorum: 1 };
  return { writers: namesOfRegions(topology, regions), quorum: Math.floor(regions.length / 2) + 1 };
}

/** The regions whose confirmation a reader needs, if it reads the regions `read` directly. */
export function regionsToConfirm({ writers, quorum }: Writers, read: readonly string[]): string[] {
  const unread = writers.filter((region) => !read.includes(region));
  return unread.length < quorum ? [] : unread;
}

/** Warns of each region whose writes to a namespace may be missing in the region `here`. */
export function lagWarnings(writers: Writers, here: string, lags: readonly RegionLag[]): string[] {
  return regionsToConfirm(writers, [here]).flatMap((region) => {
    const lag = lags.find((each) => each.region === region);
    if (lag !== undefined && lag.oldestMs <= NORMAL_LAG_MS) return [];
    const cause =
      lag === undefined
        ? `${here} cannot reach a quorum of the members there`
        : `its replication to ${here} is behind`;
    return `writes made in region ${region} may be missing, because ${cause}`;
  });
}
