/**
 * Samples of the formats that messages carry as opaque bytes or text, which the golden message vectors do not cover. Each is
 * written by the real encoder from fixed values, so it changes exactly when the format does. A new format, or a new optional part
 * of one, needs a sample here. Neighbouring fields have different values, so that swapping them changes the sample.
 */
import { ForgetClocks } from "../forgetting/forget-clocks.ts";
import { writeForgettable } from "../forgetting/forget-server.ts";
import * as tree from "../antientropy/tree-parts.ts";
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import { hex, latin1Decode, latin1Encode } from "../base/utf8.ts";
import type { MemberInfo } from "../model/member.ts";
import type { NamespaceInfo } from "../model/namespace.ts";
import type { PreferenceList, Region, Topology } from "../model/topology.ts";
import { leafOfHash } from "../merkle/leaf-sums.ts";
import { encodeAcceptorRow } from "../paxos/acceptor-row.ts";
import { Outcomes } from "../paxos/outcomes.ts";
import { corruptBytes } from "../replica/corrupt-bytes.ts";
import { slotOf } from "../ring/slot.ts";
import { topologyDigest, topologyText } from "../ring/topology-text.ts";
import { TestCluster } from "../scenarios/cluster.fixture.ts";
import { forge } from "../scenarios/forged-messages.fixture.ts";
import { encodeConflict } from "../storage/conflict-row.ts";
import { acceptorKey, hashOfRecordKey, recordKey } from "../storage/keyspace.ts";
import { AddressBook } from "../topology/address-book.ts";
import { LiveTopology } from "../topology/live-topology.ts";
import { contextWith } from "../version/causal-context.ts";
import { encodeToken } from "../version/context-token.ts";
import { type Dot, type Version, sharedDot } from "../version/dot.ts";
import { hlcOfMs } from "../version/hlc.ts";
import { encodeRecord, headOf } from "../version/record.ts";
import { seenOf } from "../version/seen-context.ts";
import { encodeReplicate } from "./encode.ts";
import { encodeTree } from "./encode-trees.ts";
import { FrameParser } from "./frame-parser.ts";
import { MessageDecoder } from "./message-decoder.ts";
import { newRecorder } from "./wire.fixture.ts";

/** A hybrid clock value one day before the start time of a `TestCluster`. */
const PAST = hlcOfMs(1_700_000_000_000 - 86_400_000);
const FUTURE_MS = 1_800_000_000_000;

const KEY = latin1Encode("cart");
const SLOT = slotOf(KEY);
const STORAGE_KEY = recordKey(SLOT, 1, KEY);

const dotOf = (member: number): Dot => ({ member, start: PAST + member, clock: PAST + 100 * member });
const claimOf = (context: Bytes, { member, start, clock }: Dot): Bytes =>
  contextWith(context, member, start, clock);

/** The sample record's siblings. Its context also claims a write of member 4, which they have superseded. */
const VERSIONS: readonly Version[] = [
  { dot: dotOf(1), kind: "value", expiryMs: 0, value: latin1Encode("apples") },
  { dot: dotOf(2), kind: "value", expiryMs: FUTURE_MS, value: latin1Encode("pears") },
  { dot: dotOf(3), kind: "tombstone", expiryMs: 0, value: EMPTY_BYTES },
  {
    dot: sharedDot(2, 5, PAST + 7),
    kind: "value",
    expiryMs: FUTURE_MS,
    value: latin1Encode("plums"),
    term: { life: { clock: PAST + 1, member: 6 }, amended: { clock: PAST + 8, member: 7 } },
    base: { clock: PAST + 2, member: 8, region: 3 },
  },
];
const RECORD = encodeRecord(
  [...VERSIONS.map(({ dot }) => dot), dotOf(4)].reduce(claimOf, EMPTY_BYTES),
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
    head: hex(headOf(RECORD)),
    token: encodeToken({ cluster: 5, namespace: 7 }, KEY, seenOf(RECORD)),
    conflict: hex(encodeConflict(conflict, 100)),
    conflictOfLargeValue: hex(encodeConflict(conflict, 1)),
    corruption: hex(corruptBytes(9)),
    addresses: hex(book.all()),
    forgettable: hex(forgettable()),
    forgetClocks: hex(forgetClocks().encode()),
    // Each founder computes the first topology by itself, so its placement is part of the protocol too.
    firstTopology: topologyText(plain),
    laterTopology: text,
    topologyDigest: hex(topologyDigest(text)),
  };
}

/**
 * Builds a topology with every optional field set, consistent or not. `Required` breaks the build when a new field is missing here.
 */
function fullTopology(plain: Topology): Required<Topology> {
  const list: Required<PreferenceList> = {
    replicas: [3, 1],
    fallbacks: [4, 5],
    since: 6,
    move: { member: 2, position: 1, stage: "joint" },
  };
  const region: Required<Region> = {
    id: 2,
    name: "us",
    preferenceLists: [list, { replicas: [1], fallbacks: [], since: 2 }],
    change: { kind: "fills", other: 1, since: 7, ready: [2, 3] },
  };
  const carts: Required<NamespaceInfo> = {
    id: 2,
    name: "carts",
    policy: "strong",
    n: 3,
    decision: { region: 1, since: 4, run: 5, from: 2, ready: [1, 3] },
    regions: [1, 2],
    change: { kind: "clears", region: 2, other: 1, since: 8, ready: [1, 2] },
  };
  const states = ["leaves", "left", "lost"] as const;
  return {
    ...plain,
    epoch: 9,
    origin: "0a0b",
    lastId: 11,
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
  };
}

/** Encodes two claims to forget: one that the sample record no longer needs, and one that covers a live value. */
function forgettable(): Bytes {
  return writeForgettable(
    [4, 1].map((member) => ({ storageKey: STORAGE_KEY, claims: claimOf(EMPTY_BYTES, dotOf(member)) })),
  );
}

function forgetClocks(): ForgetClocks {
  const clocks = new ForgetClocks();
  clocks.intactEpoch = 2;
  clocks.lastLoss = PAST;
  clocks.hasStrays = true;
  clocks.noteAnswered(3, PAST + 1);
  clocks.noteOrder(4, 5, PAST + 2);
  return clocks;
}

export interface TreeReply {
  readonly level: number;
  readonly code: unknown;
  readonly bytes: unknown;
}

/**
 * Returns the replies of a real member, which holds one record, to a fixed TREE request of each level. The replies show
 * the layout of sums, rows and pages, and how records are hashed. A changed request layout shows too, since the member
 * then rejects the fixed request.
 */
export function treeReplies(): TreeReply[] {
  const cluster = new TestCluster(3);
  const ballot = (member: number) => ({ epoch: 1, clock: PAST + 1_000 * member, member });
  const acceptor = { promised: ballot(3), accepted: ballot(2), outcomes: sampleOutcomes(), record: RECORD };
  cluster.at(1).storage.rows.set(latin1Decode(acceptorKey(STORAGE_KEY)), encodeAcceptorRow(acceptor));
  const deadline = hlcOfMs(FUTURE_MS);
  forge(cluster, (writer) => encodeReplicate(writer, 1, deadline, true, false, STORAGE_KEY, RECORD));
  cluster.run(3_000);

  const partition = tree.partitionId(cluster.topology, tree.partitionOf(cluster.topology, SLOT));
  const halves = (value: number): number[] => [Math.floor(value / 2 ** 32), value % 2 ** 32];
  const requests: [level: number, ids: number[], from?: Bytes][] = [
    [tree.ROOTS, [partition]],
    [tree.SLOT_SUMS, [SLOT, SLOT + 1]],
    [tree.LEAVES, [SLOT]],
    [tree.ROWS, [tree.leafId(SLOT, leafOfHash(hashOfRecordKey(STORAGE_KEY)))]],
    [tree.ACCEPTORS, [partition]],
    [tree.RECORDS, [SLOT, SLOT]],
    [tree.FORGETTABLE, [...halves(PAST + 5_000), ...halves(0), 0], forgettable()],
    [tree.FORGET, halves(PAST + 5_000), forgettable()],
    [tree.FORGOTTEN, [0]],
    [tree.EXPIRED, halves(1_600_000_000_000), forgettable()],
  ];
  return requests.map(([level, ids, from = EMPTY_BYTES]) => {
    const id = 1_000_000 + level;
    const recorder = newRecorder();
    const decoder = new MessageDecoder(recorder);
    const onFrame = (chunk: Bytes, start: number, end: number) => decoder.decode(chunk, start, end, recorder);
    cluster.onDelivery = (sender, _, bytes) => {
      if (sender === 1) new FrameParser({ onFrame }, 1 << 20).push(bytes);
    };
    forge(cluster, (writer) => encodeTree(writer, id, deadline, level, ids, from));
    cluster.run(100);
    const { fields = {} } =
      recorder.messages.find((each) => each.name === "treeReply" && each.fields["id"] === id) ?? {};
    // Omit the reply to FORGOTTEN, which contains readings of the member's clock. The sample `forgetClocks` covers its format.
    return { level, code: fields["code"], bytes: level === tree.FORGOTTEN ? "" : fields["bytes"] };
  });
}

function sampleOutcomes(): Uint8Array {
  const outcomes = new Outcomes(new Uint8Array(0), 0);
  const outcome = { code: "INVALID", text: "why", existed: true, isLeftOut: false, clock: 9 } as const;
  outcomes.raiseFloor(2, 5);
  outcomes.add(2, 7, { ...outcome, bytes: Uint8Array.of(1, 2) });
  return outcomes.encode();
}
