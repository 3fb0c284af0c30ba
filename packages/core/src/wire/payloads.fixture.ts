/**
 * Samples of the formats that messages carry as opaque bytes or text, which the golden message vectors do not cover. Each is
 * written by the real encoder from fixed values, so it changes exactly when the format does. A new format, or a new optional part
 * of one, needs a sample here. Neighboring fields have different values, so that swapping them changes the sample.
 */
import { fetchAcceptors } from "../repair/antientropy/acceptor-fetch.ts";
import { compareRecords, digestsOf } from "../repair/antientropy/range-sync.ts";
import { partitionOf } from "../repair/antientropy/shared-partitions.ts";
import { childDigests, partitionDigests, slotDigests } from "../repair/antientropy/digest-calls.ts";
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import { hex, latin1Decode, latin1Encode } from "../base/utf8.ts";
import type { CallFormat } from "../replication/calls/call.ts";
import { encode } from "../replication/calls/codec.ts";
import { writeEffects } from "../coordinator/cas/merge-write.ts";
import { clusterHashOf } from "../member/coordination-deps.ts";
import type { MemberInfo } from "../model/member.ts";
import type { NamespaceInfo } from "../model/namespace.ts";
import type { PreferenceList, Region, Topology } from "../model/topology.ts";
import { encodeAcceptorRow } from "../algorithms/paxos/acceptor-row.ts";
import { Outcomes } from "../algorithms/paxos/outcomes.ts";
import { encodeCorruption } from "../replication/replica/corrupt-bytes.ts";
import { slotOf } from "../algorithms/ring/slot.ts";
import { topologyDigest, topologyText } from "../algorithms/ring/topology-text.ts";
import { TestCluster } from "../scenarios/cluster.fixture.ts";
import { callFrom2, forge } from "../scenarios/forged-messages.fixture.ts";
import { encodeConflict } from "../storage/conflict-row.ts";
import { acceptorKey, recordKey, slotStart } from "../storage/keyspace.ts";
import { AddressBook } from "../cluster/topology/address-book.ts";
import { LiveTopology } from "../cluster/topology/live-topology.ts";
import { contextWith } from "../algorithms/version/causal-context.ts";
import { encodeToken } from "../algorithms/version/context-token.ts";
import { type Dot, type Version, sharedDot } from "../algorithms/version/dot.ts";
import { hlcOfMs } from "../algorithms/version/hlc.ts";
import { encodeRecord, metadataOf, newestLive } from "../algorithms/version/record.ts";
import { seenOf, seenOfJoin } from "../algorithms/version/seen-context.ts";
import { encodeReplicate } from "./encode.ts";

/** A hybrid clock value one day before the start time of a `TestCluster`. */
const PAST = hlcOfMs(1_700_000_000_000 - 86_400_000);
const FUTURE_MS = 1_800_000_000_000;

const KEY = latin1Encode("cart");
const SLOT = slotOf(KEY);
const STORAGE_KEY = recordKey(SLOT, 1, KEY);

const dotOf = (member: number): Dot => ({ member, start: PAST + member, clock: PAST + 100 * member });
const vectorEntryOf = (context: Bytes, { member, start, clock }: Dot): Bytes =>
  contextWith(context, member, start, clock);

/** The sample record's siblings. Its context also covers a write of member 4, which they have superseded. */
const VERSIONS: readonly Version[] = [
  { dot: dotOf(1), kind: "value", expiryMs: 0, value: latin1Encode("apples") },
  { dot: dotOf(2), kind: "value", expiryMs: FUTURE_MS, value: latin1Encode("pears"), type: "set" },
  { dot: dotOf(3), kind: "tombstone", expiryMs: 0, value: EMPTY_BYTES },
  {
    dot: sharedDot(2, 5, PAST + 7),
    kind: "value",
    expiryMs: FUTURE_MS,
    value: latin1Encode("plums"),
    term: { life: { clock: PAST + 1, member: 6 }, ttlUpdate: { clock: PAST + 8, member: 7 } },
    base: { clock: PAST + 2, member: 8, region: 3 },
  },
];
const RECORD = encodeRecord(
  [...VERSIONS.map(({ dot }) => dot), dotOf(4)].reduce(vectorEntryOf, EMPTY_BYTES),
  VERSIONS,
);

/** Returns a sample of each format by name, as hexadecimal or as text. */
export function payloadSamples(): Record<string, string> {
  const conflict = {
    instant: PAST,
    namespace: 7,
    key: KEY,
    kind: "overwritten",
    dot: dotOf(1),
    versionKind: "value",
    type: "set",
    expiryMs: FUTURE_MS,
    value: latin1Encode("apples"),
    winner: dotOf(2),
  } as const;
  const plain = new TestCluster(3).topology;
  const book = new AddressBook({
    self: 2,
    topology: new LiveTopology(plain),
    stored: null,
    save: () => undefined,
  });
  const text = topologyText(fullTopology(plain));
  return {
    storageKey: hex(STORAGE_KEY),
    record: hex(RECORD),
    merge: sampleMergeWrite().map(hex).join(),
    metadata: hex(metadataOf(RECORD)),
    token: encodeToken({ cluster: 5, namespace: 7 }, KEY, seenOf(RECORD)),
    tokenOfJoin: encodeToken(
      { cluster: 5, namespace: 7 },
      KEY,
      seenOfJoin(newestLive(sampleMergeWrite()[0] ?? null, 0)),
    ),
    conflict: hex(encodeConflict(conflict, 100)),
    conflictOfLargeValue: hex(encodeConflict(conflict, 1)),
    corruption: hex(encodeCorruption(9)),
    addresses: hex(book.all()),
    // Each initial member computes the first topology by itself, so its placement is part of the protocol too.
    firstTopology: topologyText(plain),
    laterTopology: text,
    changedNamespaces: topologyText({
      ...plain,
      lastDeleted: 3,
      namespaces: plain.namespaces.map((info) => ({ ...info, policy: "strong", ...NAMESPACE_CHANGES })),
    }),
    topologyDigest: hex(topologyDigest(text)),
  };
}

/** The fields that protocol 18 has added. They have their own sample, so that the sample of protocol 17 stays as it is. */
const NAMESPACE_CHANGES = {
  isPinned: true,
  wasRestricted: true,
  former: { policy: "lww", actorEpoch: 1 },
} as const;

/**
 * Builds a topology with every optional field set, consistent or not. `Required` breaks the build when a new field is missing here.
 */
function fullTopology(plain: Topology): Required<Topology> {
  const list: Required<PreferenceList> = {
    replicas: [3, 1],
    fallbacks: [4, 5],
    since: 6,
    formers: [7, 8],
    move: { member: 2, position: 1, stage: "joint" },
  };
  const region: Required<Region> = {
    id: 2,
    name: "us",
    preferenceLists: [list, { replicas: [1], fallbacks: [], since: 2 }],
    change: { kind: "syncing", other: 1, since: 7, ready: [2, 3] },
  };
  const carts: Required<Omit<NamespaceInfo, keyof typeof NAMESPACE_CHANGES>> = {
    id: 2,
    name: "carts",
    policy: "strong",
    multiKey: "batch",
    database: 1,
    n: 3,
    decision: { regions: [1], since: 4, actorEpoch: 5, from: [2, 0, 1], damaged: [2], ready: [1, 3] },
    regions: [1, 2],
    change: { kind: "deleting", region: 2, other: 1, since: 8, ready: [1, 2] },
  };
  const states = ["leaving", "left", "lost"] as const;
  return {
    ...plain,
    epoch: 9,
    origin: "0a0b",
    lastId: 11,
    lastDeleted: 0,
    members: plain.members.map((member, at): Required<MemberInfo> => ({
      ...member,
      state: states[at] ?? "lost",
    })),
    namespaces: [carts, { id: 3, name: "local", policy: "lww", n: 2, regions: [] }],
    regions: [{ id: 1, name: "eu", preferenceLists: [list] }, region],
    announced: "asia",
    region: 1,
    isPaused: true,
    decidesSince: 3,
    systemDecision: { regions: [1, 2, 0], since: 2, actorEpoch: 1 },
    readers: [{ name: "feed:search", region: "eu" }],
  };
}

/**
 * Returns what a real member that holds one record answers to the calls whose replies depend on more than their declared fields:
 * on how records are hashed and how rows are stored. Null stands for a rejection.
 */
export function dataReplies(): (string | null)[] {
  const cluster = new TestCluster(3);
  const ballot = (member: number) => ({ epoch: 1, clock: PAST + 1_000 * member, member });
  const acceptor = { promised: ballot(3), accepted: ballot(2), outcomes: sampleOutcomes(), record: RECORD };
  cluster.at(1).storage.rows.set(latin1Decode(acceptorKey(STORAGE_KEY)), encodeAcceptorRow(acceptor));
  const deadline = hlcOfMs(FUTURE_MS);
  forge(cluster, (writer) => encodeReplicate(writer, 1, deadline, true, false, STORAGE_KEY, RECORD));
  cluster.run(3_000);

  const purpose = "routine";
  const partitions = { partitionCount: 16, partitions: [partitionOf(cluster.topology, SLOT)] };
  const range = { purpose, from: STORAGE_KEY, to: slotStart(SLOT + 1) } as const;
  const replyTo = <Request, Reply>(call: CallFormat<Request, Reply>, request: Request): string | null => {
    const { code, body } = callFrom2(cluster, call.number, encode(call.request, request));
    return code === "OK" ? body : null;
  };
  return [
    replyTo(partitionDigests, { purpose, ...partitions }),
    replyTo(slotDigests, { purpose, slots: [SLOT, SLOT + 1] }),
    replyTo(childDigests, { purpose, nodes: [{ slot: SLOT, level: 0, index: 0 }] }),
    replyTo(compareRecords, { ...range, digests: EMPTY_BYTES }),
    replyTo(compareRecords, {
      ...range,
      digests: digestsOf(clusterHashOf(cluster.topology), [{ key: STORAGE_KEY, value: RECORD }]),
    }),
    replyTo(fetchAcceptors, { ...partitions, decisions: [], from: acceptorKey(STORAGE_KEY) }),
  ];
}

function sampleOutcomes(): Uint8Array {
  const outcomes = new Outcomes(new Uint8Array(0), 0);
  const outcome = {
    code: "INVALID",
    text: "why",
    existed: true,
    isLeftOut: false,
    clock: 9,
    attempt: { clock: 8, member: 2 },
  } as const;
  outcomes.raiseFloor(2, 5);
  outcomes.add(2, 7, { ...outcome, bytes: Uint8Array.of(1, 2) });
  return outcomes.encode();
}

/** The record and the agreed outcomes after a counter was set and incremented in a `merge` namespace. */
function sampleMergeWrite(): Bytes[] {
  const outcomes = new Outcomes(EMPTY_BYTES, 0);
  const edits = (["put", "add"] as const).map((kind) => ({
    kind,
    field: EMPTY_BYTES,
    value: Uint8Array.of(0x31),
  }));
  const effects = { isReset: true, isCreated: true, isExpirySet: true, edits };
  const after = { type: "string", value: Uint8Array.of(0x32), expiryMs: 9 } as const;
  const rules = { self: 2, nowMs: 5, actorFloor: 0, issue: () => 7 };
  const written = writeEffects(null, null, { after, effects, isChange: true }, rules, outcomes);
  return [written?.record ?? EMPTY_BYTES, outcomes.encode()];
}
