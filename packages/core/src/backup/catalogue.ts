/** Works out from an archive's names and its latest heads to which instants it can restore. */
import type { Task } from "../base/task.ts";
import { type FollowedNamespace, NEVER, completeUntil } from "../changes/coverage.ts";
import type { NamespaceId } from "../model/namespace.ts";
import type { SlotRange } from "../ring/placement.ts";
import {
  type Archive,
  type Base,
  type Chunk,
  type ChunkHead,
  DRILLS,
  type Lane,
  type Part,
  basePrefix,
  chunkHead,
  chunkName,
  decoded,
  laneName,
  logPrefix,
  parseName,
  partNames,
  stripesIn,
} from "./archive.ts";

/** An unbroken series of chunks, oldest first, with the head of the last. A log has several after a fork or a lost object. */
export interface Chain {
  readonly chunks: readonly Chunk[];
  readonly head: ChunkHead;
}

export interface LaneContents extends Lane {
  readonly chunks: Chunk[];
  /** The longest chain comes first. */
  readonly chains: Chain[];
  /** The bases that have all their parts, newest first. */
  readonly bases: Base[];
  /** All parts of bases, whole or not. */
  readonly parts: (Part | Base)[];
}

export interface Catalogue {
  readonly stripes: number;
  readonly lanes: readonly LaneContents[];
  /** Objects that no backup has written, and the beginnings of the names of objects that other objects refer to in vain. */
  readonly foreign: readonly string[];
  readonly missing: readonly string[];
  /** When the last drill succeeded, in ms since 1970; 0 if none has. */
  readonly drilledMs: number;
}

/** From `fromMs` to `toMs`, both included. */
export interface Period {
  readonly fromMs: number;
  readonly toMs: number;
}

/** The objects from which one lane restores one stripe. `base` is null only in a restore that is known to be incomplete. */
export interface Source {
  readonly lane: Lane;
  readonly base: Base | null;
  readonly chunks: readonly Chunk[];
  /** Bytes of the lane's log since the base began. */
  readonly loggedBytes: number;
}

/** Lists the archive, or one lane of it. Throws `TaskError`. */
export function* readCatalogue(archive: Archive, only: Lane | null = null): Task<Catalogue> {
  const names = yield* archive.list(only === null ? "" : `${laneName(only)}/`);
  const drills = only === null ? names : yield* archive.list(DRILLS);
  const lanes = new Map<string, LaneContents>();
  const foreign: string[] = [];
  for (const name of names) {
    const named = parseName(name);
    if (named === null) {
      if (!(drillMsOf(name) > 0)) foreign.push(name);
      continue;
    }
    const lane = lanes.get(laneName(named.lane)) ?? {
      ...named.lane,
      chunks: [],
      chains: [],
      bases: [],
      parts: [],
    };
    lanes.set(laneName(lane), lane);
    if (named.kind === "chunk") lane.chunks.push(named.chunk);
    else lane.parts.push(named.kind === "part" ? named.part : named.base);
  }
  const present = new Set(names);
  const missing: string[] = [];
  for (const lane of lanes.values()) {
    for (const base of lane.parts.filter((part) => "bytes" in part).sort((a, b) => b.endedMs - a.endedMs)) {
      const lacking = partNames(lane, base).filter((name) => !present.has(name));
      if (lacking.length === 0) lane.bases.push(base);
      missing.push(...lacking);
    }
    missing.push(...(yield* readChains(archive, lane)));
  }
  const drilledMs = Math.max(0, ...drills.map(drillMsOf).filter((ms) => ms > 0));
  return { stripes: archive.stripes, lanes: [...lanes.values()], foreign, missing, drilledMs };
}

function drillMsOf(name: string): number {
  return name.startsWith(DRILLS) ? Number(name.slice(DRILLS.length)) : 0;
}

/** Fills in the lane's chains, and returns the chunks that are missing. */
function* readChains(archive: Archive, lane: LaneContents): Task<string[]> {
  lane.chunks.sort((a, b) => a.sequence - b.sequence || a.id - b.id);
  const byId = new Map(lane.chunks.map((chunk) => [`${chunk.sequence} ${chunk.id}`, chunk]));
  const parentOf = (chunk: Chunk): Chunk | undefined => byId.get(`${chunk.sequence - 1} ${chunk.parent}`);
  const parents = new Set(lane.chunks.map(parentOf));
  for (const last of lane.chunks.filter((chunk) => !parents.has(chunk)).toReversed()) {
    const chunks: Chunk[] = [];
    for (let chunk: Chunk | undefined = last; chunk !== undefined; chunk = parentOf(chunk))
      chunks.push(chunk);
    const name = chunkName(lane, last);
    lane.chains.push({ chunks: chunks.reverse(), head: decoded(chunkHead, name, yield* archive.head(name)) });
  }
  // Pruning removes the oldest chunks, but none that a base needs.
  const neededFrom = Math.min(...lane.bases.map(({ logFrom }) => logFrom));
  const orphans = lane.chunks.filter(
    (chunk) => chunk.sequence > 1 && parentOf(chunk) === undefined && chunk.priorStamp >= neededFrom,
  );
  return orphans.map(({ sequence, parent }) => `${logPrefix(lane, sequence - 1)}${parent}-*`);
}

/** Whether a chain reaches back to all entries that a base needs. */
export function reaches([first]: readonly Chunk[], base: Base): boolean {
  return first !== undefined && (first.sequence === 1 || first.priorStamp < base.logFrom);
}

/** Every way in which a lane restores a stripe, with the period for which it is complete. The newest base comes first. */
function sourcesOf(lane: LaneContents, stripe: number, namespace: NamespaceId): (Source & Period)[] {
  return lane.bases
    .filter((base) => base.stripe === stripe)
    .flatMap((base) =>
      lane.chains.flatMap(({ chunks, head }) => {
        // A namespace that the head does not know was created after it, and was empty until then.
        const toMs = completeUntil(head.gaps, namespace, base.beganStamp);
        const loggedBytes = Math.max(0, head.loggedBytes - base.loggedBytes);
        return reaches(chunks, base) && toMs >= base.endedMs
          ? [{ lane, base, chunks, loggedBytes, fromMs: base.endedMs, toMs }]
          : [];
      }),
    );
}

/** The periods in which the keys of these namespaces and slots can be restored, in order of time. */
export function periodsOf(
  { lanes, stripes }: Catalogue,
  namespaces: readonly NamespaceId[],
  slots: SlotRange,
): Period[] {
  let periods: Period[] = [{ fromMs: 0, toMs: NEVER }];
  for (const namespace of namespaces)
    for (const stripe of stripesIn(slots, stripes)) {
      const own = united(lanes.flatMap((lane) => sourcesOf(lane, stripe, namespace)));
      periods = periods
        .flatMap((one) =>
          own.map((other) => ({
            fromMs: Math.max(one.fromMs, other.fromMs),
            toMs: Math.min(one.toMs, other.toMs),
          })),
        )
        .filter(({ fromMs, toMs }) => fromMs <= toMs);
    }
  return namespaces.length === 0 ? [] : periods;
}

function united(periods: readonly Period[]): Period[] {
  const result: Period[] = [];
  for (const { fromMs, toMs } of periods.toSorted((a, b) => a.fromMs - b.fromMs)) {
    const last = result.at(-1);
    if (last === undefined || last.toMs < fromMs) result.push({ fromMs, toMs });
    else result[result.length - 1] = { ...last, toMs: Math.max(last.toMs, toMs) };
  }
  return result;
}

/**
 * Chooses what to restore a stripe from: of each lane that is complete for the whole period, the newest base. Empty if no lane is.
 * Lanes of different regions add to each other, because a region has its own writes before the others have them.
 */
export function completeSources(
  { lanes }: Catalogue,
  stripe: number,
  namespace: NamespaceId,
  { fromMs, toMs }: Period,
): Source[] {
  return lanes.flatMap(
    (lane) =>
      sourcesOf(lane, stripe, namespace).find((source) => source.fromMs <= fromMs && source.toMs >= toMs) ??
      [],
  );
}

/** Like `completeSources`, with everything that the lanes have, whatever is missing. */
export function anySources({ lanes, stripes }: Catalogue, stripe: number, atMs: number): Source[] {
  return lanes
    .filter(({ slots }) => stripesIn(slots, stripes).includes(stripe))
    .map((lane) => {
      const base = lane.bases.find((each) => each.stripe === stripe && each.endedMs <= atMs) ?? null;
      const loggedBytes = (lane.chains[0]?.head.loggedBytes ?? 0) - (base?.loggedBytes ?? 0);
      return { lane, base, chunks: lane.chunks, loggedBytes: Math.max(0, loggedBytes) };
    });
}

/** The namespaces that the archive knows, sorted by id. Each counts as present if any region serves it. */
export function namespacesOf({ lanes }: Catalogue): FollowedNamespace[] {
  const known = lanes.flatMap(({ chains }) => chains[0]?.head.coverage.namespaces ?? []);
  const latest = new Map(
    known.toSorted((a, b) => a.absentMs - b.absentMs).map((namespace) => [namespace.id, namespace]),
  );
  return [...latest.values()].sort((a, b) => a.id - b.id);
}

/** The beginnings of the names of the bases that lanes lack altogether. */
export function lackingBases({ lanes, stripes }: Catalogue): string[] {
  return lanes.flatMap((lane) => {
    const based = new Set(lane.bases.map(({ stripe }) => stripe));
    return stripesIn(lane.slots, stripes).flatMap((stripe) =>
      based.has(stripe) ? [] : [`${basePrefix(lane, stripe)}*`],
    );
  });
}

/** Groups namespaces that are restored from the same objects, so that these are read once for each group. Usually there is one. */
export function groupsOf(
  catalogue: Catalogue,
  namespaces: readonly NamespaceId[],
  period: Period,
): NamespaceId[][] {
  const groups = new Map<string, NamespaceId[]>();
  for (const namespace of namespaces) {
    const sources = Array.from({ length: catalogue.stripes }, (_, stripe) =>
      completeSources(catalogue, stripe, namespace, period),
    );
    const name = sources
      .map((own) => own.map(({ base, chunks }) => `${base?.id} ${chunks.at(-1)?.id}`).join())
      .join(";");
    groups.set(name, [...(groups.get(name) ?? []), namespace]);
  }
  return [...groups.values()];
}
