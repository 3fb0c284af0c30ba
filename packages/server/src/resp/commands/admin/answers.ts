/**
 * The JSON answers of `KV.ADMIN`, one schema for each verb. The server takes its types from them, and the command line
 * checks with them what a member answered. Addresses are `host:port`; `...Ms` are milliseconds.
 */
import { z } from "zod";

/** Arrays are read-only on both sides. */
function list<T extends z.ZodType>(item: T): z.ZodReadonly<z.ZodArray<T>> {
  return z.array(item).readonly();
}

const text = z.string();
const number = z.number();
const ids = list(number);

const member = z.object({
  id: number,
  name: text,
  host: text,
  zone: text,
  region: text,
  weight: number,
  peer: text,
  resp: text,
  http: text,
  reachable: z.boolean(),
  /** Whether it is the member that answers. */
  self: z.boolean(),
  /**
   * `stays`; `leaves`: its partitions move to others; `left`: they have, and it stops; `lost`: they move, and it will never answer
   * again.
   */
  state: text,
  /** Partitions that it is a replica of, that it copies, and that it hands over. */
  partitions: number,
  arriving: number,
  leaving: number,
});

/** What is to move until every member has its share. */
/** `Advice` of core says what each kind means. */
const advice = z.discriminatedUnion("kind", [
  z.object({ kind: z.enum(["remove-lost", "abandon", "await-repair", "resume-moves"]), members: list(text) }),
  z.object({ kind: z.literal("add-members"), region: text, count: number, replicas: number, left: number }),
  z.object({ kind: z.literal("keep-copy"), member: text, partitions: number }),
  z.object({ kind: z.literal("free-disk"), member: text }),
  z.object({ kind: z.literal("step-refused"), member: text, code: text, text }),
]);

const moves = z.object({
  /** No partition begins to move. */
  isPaused: z.boolean(),
  /** Replicas of partitions that are to be copied, and about how many bytes these are. */
  replicas: number,
  bytes: number,
  /** Copying cannot take less. */
  leastMs: number,
  /** Partitions that move now, or hand over what is left. */
  moving: number,
  /** Members that cannot be reached and that these wait for. */
  awaited: list(text),
  /** `goal`: of how many partitions it will be a replica. */
  members: list(z.object({ name: text, partitions: number, goal: number })),
});

/** `regions`: those that it is in; null: all, also those to come; none: it was lost with them. */
const namespace = z.object({
  id: number,
  name: text,
  policy: text,
  n: number,
  regions: list(text).nullable(),
});

/**
 * `decides`: the region that decides conditional writes, or takes over from `before`; both empty where there is one region.
 * `change`: this region does not serve the namespace. It `fills`, and gets the data from the other one; `leaves`, and hands it to
 * that one; or `clears`: it is none of `regions` any more, and removes what it has. Null: all of `regions` serve it.
 */
const decided = namespace.extend({
  decides: text,
  before: text,
  change: z.object({ region: text, state: text, other: text }).nullable(),
});

/** What a region does: `serves`; `announced`: members may join it; `fills`, `leaves`: data comes from the other one, or goes there. */
const regionState = z.object({
  name: text,
  state: text,
  /** Empty while it serves. */
  other: text,
  /** Members that have all data that is to be copied. */
  ready: number,
  members: number,
  hosts: number,
  hostsNeeded: number,
});

const exchange = z.object({
  peer: number,
  name: text,
  partitions: number,
  inSync: number,
  verifiedAgeMs: number,
  exchanges: number,
  different: number,
  repaired: number,
  bytes: number,
  /** Empty before the first has ended. */
  lastCode: text,
});

/** What another region is still to get from a member, and what has come of that since its start. */
const region = z.object({
  name: text,
  keys: number,
  bytes: number,
  oldestMs: number,
  delivered: number,
  dropped: number,
});

const maintenance = z.object({
  slotsUnknown: number,
  exchangeEveryMs: number,
  exchanges: list(exchange),
  regions: list(region),
});

/** What one member keeps for another, and what has come of it since its start. */
const hint = z.object({
  target: number,
  name: text,
  references: number,
  copies: number,
  bytes: number,
  oldestMs: number,
  noted: number,
  delivered: number,
  dropped: number,
  refused: number,
  /** Empty before the first delivery has ended. */
  lastCode: text,
});

const peer = z.object({ name: text, state: text, reason: text, roundTripMs: number, clockOffsetMs: number });

/** The last compaction that was asked of a member since it started; bytes are those of its engine's table files. */
const compaction = z.object({
  state: z.enum(["none", "running", "done", "failed"]),
  bytesBefore: number,
  bytesAfter: number,
  error: text,
});

/** The part of the status that the command line reads; a member answers with all of it. */
const status = z.object({
  state: text,
  recovery: text,
  cluster: text,
  isFounded: z.boolean(),
  epoch: number,
  topologyDigest: text,
  peers: list(peer),
  storage: z.object({ journalBytes: number }),
  /** What the member's disk has not answered; empty unless it has stalled. */
  disk: z.object({ stall: text }),
  clock: z.object({ suspended: z.boolean() }),
  counters: z.object({
    gets: number,
    puts: number,
    deletes: number,
    failures: z.record(text, number),
    corruptRecords: number,
  }),
  conflicts: z.object({ overflowed: number }),
  /** Deleted records that wait for members that are away, and for how long. */
  forgetting: z.object({ waiting: number, waitingBytes: number, blockedMs: number, awaited: list(text) }),
  maintenance,
  release: text,
  process: z.object({
    pid: number,
    uptimeMs: number,
    residentBytes: number,
    diskFreeBytes: number,
    diskTotalBytes: number,
    /** Null before it has been measured. */
    dataBytes: number.nullable(),
    /** Whether the storage engine has met a corrupt block, which only a restart removes. */
    hasCorruptBlock: z.boolean(),
    /** Whether other machines can reach a listener, without TLS and passwords. */
    insecure: z.boolean(),
    /** Null: the member speaks no TLS. `problem`: why its certificate files cannot be used; empty when they can. */
    certificate: z.object({ endsMs: number, problem: text }).nullable(),
  }),
});

const place = z.object({
  key: text,
  slot: number,
  partition: number,
  replicas: ids,
  fallbacks: ids,
  /** The first replica that can be reached; 0 when none can. */
  coordinator: number,
  epoch: number,
});

/** Partitions `firstPartition .. lastPartition` with the same replicas in the same order, and their slots. */
const run = z.object({
  firstPartition: number,
  lastPartition: number,
  firstSlot: number,
  lastSlot: number,
  replicas: ids,
  fallbacks: ids,
});

const ring = z.object({
  cluster: text,
  epoch: number,
  partitions: number,
  replicas: number,
  members: list(z.object({ id: number, name: text, replicas: number, firstReplicas: number })),
  runs: list(run),
});

/** Dots are `member.start.clock`; `expiryMs` 0: never. */
const view = z.object({
  member: number,
  name: text,
  code: text,
  versions: list(z.object({ dot: text, kind: text, expiryMs: number })),
  context: list(text),
  /** Null: the replica did not say. */
  acceptor: z.object({ promised: text, accepted: text, unfinished: z.boolean() }).nullable(),
});

/** A partition as one of its replicas sees it. */
const partition = z.object({
  partition: number,
  replicas: ids,
  slots: number,
  slotsKnown: number,
  keys: number,
  bytes: number,
  /** `ageMs` null: not since the start. */
  verified: list(z.object({ peer: number, ageMs: number.nullable() })),
});

const difference = z.object({
  keyBase64: text,
  /** Replicas with the same record, together. */
  groups: list(ids),
  missing: ids,
  corrupt: ids,
});

export const ADMIN_ANSWERS = {
  /** With what the member needs to start: its id, the agreed text, and where the others are. */
  "ADD-MEMBER": z.object({ id: number, topology: text, members: list(member) }),
  BUDGET: z.object({
    operationsRate: number,
    operationsRateMax: number,
    bytesRate: number,
    bytesRateMax: number,
    foregroundTailMs: number,
    foregroundTailMsMax: number,
    halvings: number,
    waiting: z.record(text, number),
    operations: z.record(text, number),
  }),
  "CREATE-NAMESPACE": namespace,
  "DECIDE-NAMESPACE": decided,
  EXCHANGES: maintenance.extend({ id: number, name: text }),
  EXPLAIN: place.extend({ equal: z.boolean(), views: list(view) }),
  HINTS: z.object({ id: number, name: text, hints: list(hint) }),
  /** `refusal`: why the cluster cannot be founded now; empty: it is founded. */
  INIT: z.object({ refusal: text }),
  /** How many held partitions the member keeps now. */
  "KEEP-COPY": z.object({ partitions: number }),
  "KEEP-MEMBER": moves,
  MEMBERS: list(member),
  MOVES: moves,
  NAMESPACES: list(decided),
  "PAUSE-MOVES": moves,
  /** `next`: the partition where to go on; null: this was the last page. */
  PARTITIONS: z.object({
    id: number,
    name: text,
    /** How many there are in the cluster. */
    count: number,
    partitions: list(partition),
    next: number.nullable(),
  }),
  PLACE: place,
  "PLACE-NAMESPACE": decided,
  /** Why keys would be without a quorum, as far as the one that answers can see, if the member named were away. */
  "RESTART-SAFE": z.object({ missing: list(text) }),
  /** What an operator has to do, as far as the member that answers can see. */
  ADVICE: list(advice),
  "ADD-REGION": list(regionState),
  REGIONS: list(regionState),
  "REMOVE-REGION": list(regionState),
  "REMOVE-MEMBER": moves,
  "RESUME-MOVES": moves,
  RING: ring,
  "ABANDON-MEMBERS": moves,
  "SPLIT-PARTITIONS": moves,
  COMPACT: compaction,
  COMPACTION: compaction,
  STATUS: status,
  /** One stretch of a comparison of all replicas of all keys of the connection's namespace. */
  VERIFY: z.object({
    keys: number,
    compared: number,
    different: number,
    /** Some of the keys that differ. */
    differences: list(difference),
    /** Replicas that could not be asked, and why. */
    unasked: list(z.object({ member: number, code: text })),
    /** Slots that are done, of 16,384. */
    slots: number,
    /** For the next call, at any member; null: all is done. */
    cursor: text.nullable(),
  }),
  "WEIGH-MEMBER": moves,
};

export type AdminVerb = keyof typeof ADMIN_ANSWERS;
export type AdminAnswers = { readonly [V in AdminVerb]: z.output<(typeof ADMIN_ANSWERS)[V]> };
