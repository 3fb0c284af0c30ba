/**
 * Streams a few slots between two members while everything else that uses those slots happens at the receiver: writes, reads,
 * exchanges, the scrub, and a second stream. Each seed adds one complication, and may cut the receiver's power at any event.
 */
import { formTopology } from "../../algorithms/ring/form-topology.ts";
import { contextWith } from "../../algorithms/version/causal-context.ts";
import { hlcOfMs, HLC_TICKS } from "../../algorithms/version/hlc.ts";
import { encodeSingle, latestClock, isRecord } from "../../algorithms/version/record.ts";
import { assert } from "../../base/assert.ts";
import { type Bytes, copyBytes, EMPTY_BYTES, bytesEqual } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { latin1Encode, latin1Decode } from "../../base/utf8.ts";
import { topologyOf } from "../../cluster/peers/topology.fixture.ts";
import type { MemberId } from "../../model/member.ts";
import type { Topology } from "../../model/topology.ts";
import type { Row } from "../../ports/storage.ts";
import type { Calls, CallResult } from "../../replication/calls/calls.ts";
import { slotStart, slotOfRecordKey, recordKey } from "../../storage/keyspace.ts";
import { partitionDigest, treeOf } from "../antientropy/digest-calls.ts";
import { readShared } from "../antientropy/range-sync.ts";
import { shareOf } from "../antientropy/shared-partitions.ts";
import { SlotTree } from "../hashtree/slot-tree.ts";
import type { TreeBuilder } from "../hashtree/tree-builder.ts";
import { EventLoop, StreamingMember, LIMITS, ignore } from "./members.fixture.ts";
import { StreamReceiver } from "./stream-receiver.ts";
import { StreamSender, type StreamRequest, type StreamedPage } from "./stream-sender.ts";

const COMPLICATIONS = [
  "none",
  "second stream",
  "backup",
  "backup in another region",
  "late page",
  "full receiver",
  "full sender",
  "partition leaves",
  "corrupt records",
  "earlier checkpoint",
  "expired checkpoint",
  "discarded directory",
] as const;

/** The second namespace has one replica, so two members never share it. */
const [SHARED, UNSHARED] = [1, 2];
const SLOT_RANGE = { first: 0, last: 2 };
const RANGE = { from: slotStart(0), to: slotStart(3) };
/** Hash tags of the slots 0, 1 and 2. */
const TAGS = ["06S", "Qi", "5L5"];
const KEYS = Array.from({ length: 36 }, (_, i) => keyOf(i));
const [PURGED, RECENT, FUTURE, PRIVATE] = [keyOf(100), keyOf(101), keyOf(102), keyOf(103, UNSHARED)];
const OLD_CLOCK = hlcOfMs(1_600_000_000_000);

function keyOf(number: number, namespace = SHARED): Bytes {
  return recordKey(number % 3, namespace, latin1Encode(`{${TAGS[number % 3]}}${number}`));
}

/** All records come from one actor, so the one with the later clock supersedes the other. */
function recordAt(clock: number): Bytes {
  return copyBytes(
    encodeSingle(contextWith(EMPTY_BYTES, 1, 1, clock), 1, 1, clock, "string", 0, Uint8Array.of(1)),
  );
}

function twoMembers(hasBackup: boolean): Topology {
  const { members, cluster } = topologyOf([1, 2]);
  const namespaces = [
    { name: "default", policy: "siblings", n: 2 },
    { name: "single", policy: "siblings", n: 1 },
  ] as const;
  const formed = formTopology({ cluster, members, namespaces, partitions: 16, maxFallbacks: 0 });
  assert(formed.ok, "the topology is valid");
  return {
    ...formed.topology,
    readers: hasBackup ? [{ name: "backup:a", region: members[0]?.region ?? "" }] : [],
  };
}

class Run {
  readonly problems = new Set<string>();
  readonly #loop: EventLoop;
  readonly #complication: (typeof COMPLICATIONS)[number];
  readonly #sender: StreamingMember;
  readonly #receiver: StreamingMember;
  readonly #server: StreamSender;
  /** By key: the latest clock that the receiver has acknowledged or shown, and how. */
  readonly #promised = new Map<string, { readonly clock: number; readonly by: string }>();
  #writeClock = OLD_CLOCK;
  #streams = 0;
  #isWanted = true;

  constructor(seed: number) {
    this.#loop = new EventLoop(seed);
    this.#complication = COMPLICATIONS[seed % COMPLICATIONS.length] ?? "none";
    const topology = twoMembers(this.#complication.startsWith("backup"));
    this.#sender = new StreamingMember(this.#loop, 1, topology);
    this.#receiver = new StreamingMember(this.#loop, 2, topology);
    this.#server = new StreamSender(this.#sender);
  }

  run(): void {
    const [loop, receiver] = [this.#loop, this.#receiver];
    const since = this.#prepare();
    this.#watchIngestions();
    this.#stream(since);
    loop.after(loop.random.below(30), () => this.#complicate(since));
    // Any write syncs the journal, and the scrub corrects wrong trees, so some faults show only at a quiet receiver.
    const isBusy = (): boolean => loop.random.below(4) > 0 && this.#complication !== "late page";
    if (isBusy()) this.#scrub(receiver.hashTrees.newBuilder());
    if (isBusy()) this.#use();
    let events = loop.random.below(2) === 0 ? loop.random.below(300) : Infinity;
    if (!loop.runUntil(() => this.#streams === 0 || --events < 0)) this.problems.add("a stream never ends");
    if (this.#streams === 0) this.#checkEnd();
    if (this.#streams === 0 && loop.random.below(2) === 0) this.#checkAtRest();
    this.#streams = 0;
    const promised = new Map(this.#promised);
    this.#checkDisk(receiver.afterPowerCut(), promised, "after a power cut");
  }

  /** Fills both members. Returns the `since` that requests should carry instead of their own, or null. */
  #prepare(): number | null {
    const [loop, sender, receiver] = [this.#loop, this.#sender, this.#receiver];
    receiver.hashTrees.start();
    for (const key of [...KEYS, PURGED, PRIVATE]) sender.merge(key, recordAt(OLD_CLOCK));
    for (const [i, key] of KEYS.slice(0, 6).entries()) receiver.merge(key, recordAt(OLD_CLOCK - (i % 2)));
    loop.pass(200);
    sender.flush();
    if (this.#complication === "corrupt records") sender.engine.corruptValue(keyOf(20), 5);
    const hasCheckpoint = ["earlier checkpoint", "expired checkpoint", "discarded directory"].includes(
      this.#complication,
    );
    const ask = (): unknown =>
      loop.wait((ended) => this.#call({ purpose: "goal", ...RANGE, since: 0 }, ended));
    if (hasCheckpoint) ask();
    sender.purge(PURGED);
    for (let s = 0; s < 40 && this.#complication === "expired checkpoint"; s++, ask()) loop.pass(1_000);
    if (this.#complication === "discarded directory") sender.directory++;
    // A replay of this removal deletes the key again.
    receiver.purge(keyOf(0));
    sender.merge(RECENT, recordAt(sender.clock.reading()));
    sender.merge(FUTURE, recordAt(sender.clock.reading() + 8_000 * HLC_TICKS));
    receiver.issuer.saveNow(ignore);
    loop.pass(100);
    return hasCheckpoint && this.#complication !== "earlier checkpoint" ? 0 : null;
  }

  #complicate(since: number | null): void {
    if (this.#streams === 0) return;
    if (this.#complication === "second stream") this.#stream(since);
    if (this.#complication === "full receiver") this.#receiver.isDiskFull = true;
    if (this.#complication === "full sender") this.#sender.isDiskFull = true;
    if (this.#complication !== "partition leaves") return;
    this.#isWanted = false;
    this.#receiver.store.removeSlots(SLOT_RANGE, ignore);
  }

  #stream(since: number | null): void {
    const call = (_peer: MemberId, _call: unknown, request: StreamRequest, ended: Answered): void =>
      this.#call({ ...request, since: since ?? request.since }, ended);
    const streaming = new StreamReceiver(
      Object.assign(this.#receiver, { calls: { call } as unknown as Calls }),
    );
    const counts = { different: 0, repaired: 0, bytes: 0 };
    const exchange = {
      peer: 1,
      purpose: "goal",
      counts,
      isWanted: () => this.#isWanted,
      onRecordFailed: ignore,
    } as const;
    const share = {
      ...shareOf(this.#receiver, 0, 1),
      region: this.#complication === "backup in another region" ? 2 : 0,
    };
    // The record counts are exaggerated, so that each slot has several pieces.
    const records = this.#loop.random.below(2) === 0 ? 12 : 300;
    this.#streams++;
    streaming.stream(
      exchange,
      TAGS.map((_, slot) => ({ slot, share, records })),
      () => this.#streams--,
    );
  }

  #call(request: StreamRequest, ended: Answered): void {
    const [loop, wasFull] = [this.#loop, this.#sender.isDiskFull];
    const delayMs = this.#complication === "late page" ? LIMITS.recordAgeMsMax : 0;
    const reply = (page: StreamedPage): number => {
      if (latin1Decode(page.rows).includes(latin1Decode(PRIVATE)))
        this.problems.add("a namespace that is not shared was sent");
      if (wasFull) this.problems.add("a checkpoint is used on a full disk");
      loop.after(delayMs, () => ended({ code: "OK", reply: page, bytes: 0, deadline: 0 }));
      return 0;
    };
    const refuse = (code: OutcomeCode): void => ended({ code, reply: null, bytes: 0, deadline: 0 });
    loop.soon(() => this.#server.serve(request, { peer: 2, epoch: 1, deadline: Infinity, reply, refuse }));
  }

  #watchIngestions(): void {
    const { storage } = this.#receiver;
    const ingest = storage.ingest.bind(storage);
    storage.ingest = (keys, values, ended) => {
      const isRecent = values.some((value) => latestClock(value) > OLD_CLOCK);
      if (this.#complication === "backup in another region" || (this.#complication === "backup" && isRecent))
        this.problems.add("a record that the backup needs is in no journal");
      if (this.#complication === "late page")
        this.problems.add("a record is stored that may have been purged since it was read");
      if (this.#receiver.isDiskFull) this.problems.add("records are written into the disk reserve");
      ingest(keys, values, ended);
    };
  }

  #scrub(builder: TreeBuilder): void {
    builder.seek(RANGE.from);
    builder.read(TAGS.length, () => this.#streams > 0 && this.#scrub(builder));
  }

  /** Keeps using the slots at the receiver, as clients and peers do. */
  #use(): void {
    const [{ random }, receiver] = [this.#loop, this.#receiver];
    if (this.#streams === 0 || !this.#isWanted) return;
    const [key, what] = [keyOf(random.below(KEYS.length)), random.below(8)];
    if (what < 2) {
      const value = recordAt(++this.#writeClock);
      receiver.merge(key, value, (code) => code === "OK" && this.#promise([{ key, value }], "a write"));
    } else if (what < 6)
      this.#read(key, (value) => value !== null && this.#promise([{ key, value }], "a read"));
    else if (what === 6)
      readShared(receiver, RANGE, { has: () => true }, (page) =>
        this.#promise(page?.rows ?? [], "a page of an exchange"),
      );
    else {
      const share = shareOf(receiver, 0, 1);
      const isShown = (slot: number): boolean =>
        partitionDigest(receiver, share) !== null || treeOf(receiver, slot, share) !== null;
      const settled = receiver
        .rows(RANGE)
        .filter((row) => receiver.store.inUse(row.key) === null && !bytesEqual(row.key, keyOf(0)));
      this.#promise(
        settled.filter((row) => isShown(slotOfRecordKey(row.key))),
        "a digest",
      );
    }
    this.#loop.soon(() => this.#use());
  }

  #read(key: Bytes, ended: (record: Bytes | null) => void): void {
    this.#receiver.store.withEntry(
      key,
      true,
      { onEntry: (_tag, { committed }) => ended(committed), onCommitted: ignore },
      0,
    );
  }

  #promise(rows: readonly Row[], by: string): void {
    for (const { key, value } of rows) {
      const [name, clock] = [latin1Decode(key), latestClock(value)];
      if (clock > (this.#promised.get(name)?.clock ?? 0)) this.#promised.set(name, { clock, by });
    }
  }

  #checkEnd(): void {
    if (this.#receiver.hashTrees.trees.loading.some((count) => count > 0))
      this.problems.add("a piece stays open");
    if (["late page", "full receiver", "full sender"].includes(this.#complication)) return;
    const intact = this.#sender
      .rows(RANGE)
      .filter(({ key, value }) => isRecord(value) && KEYS.some((each) => bytesEqual(each, key)));
    this.#promise(intact, "the end of the stream");
  }

  #checkAtRest(): void {
    const [loop, receiver] = [this.#loop, this.#receiver];
    loop.pass(10_000);
    receiver.flush();
    this.#checkDisk(receiver, this.#promised, "at rest");
    const rows = receiver.rows(RANGE);
    for (const { key, value } of rows)
      this.#read(key, (record) =>
        record !== null && bytesEqual(record, value)
          ? undefined
          : this.problems.add("a read misses a stored record"),
      );
    loop.pass(100);
    // A write that was waiting for its key during the removal is stored after it, with or without streaming.
    if (!this.#isWanted && rows.some(({ value }) => latestClock(value) === OLD_CLOCK))
      this.problems.add("records of a removed partition remain");
    if (this.#sender.bulkWorker.hasCheckpoint) this.problems.add("a checkpoint is never released");
    if (receiver.reported.includes("digest-mismatch"))
      this.problems.add("the scrub reports a wrong hash tree");
  }

  #checkDisk(
    member: StreamingMember,
    promised: ReadonlyMap<string, { clock: number; by: string }>,
    when: string,
  ): void {
    const { trees } = member.hashTrees;
    const expected = TAGS.map(() => new SlotTree(1));
    const clocks = new Map<string, number>();
    for (const { key, value } of member.rows(RANGE)) {
      if (!isRecord(value)) this.problems.add("a corrupt record was stored");
      if (bytesEqual(key, PURGED)) this.problems.add("a purged key has come back");
      if (latestClock(value) > member.clock.ceiling) this.problems.add("a record is above the clock ceiling");
      clocks.set(latin1Decode(key), latestClock(value));
      expected[slotOfRecordKey(key)]?.apply(trees.ranks.of(SHARED), trees.describe(key, null, value));
    }
    if (expected.some((tree, slot) => trees.exact[slot] === 1 && !tree.equals(trees.of(slot))))
      this.problems.add(`a hash tree is wrong ${when}`);
    for (const [name, { clock, by }] of this.#isWanted ? promised : [])
      if ((clocks.get(name) ?? 0) < clock) this.problems.add(`a record promised by ${by} is missing ${when}`);
  }
}

type Answered = (result: CallResult<StreamedPage>) => void;

/** Runs one seed, and returns a description of each problem found. */
export function streamingProblems(seed: number): readonly string[] {
  const run = new Run(seed);
  run.run();
  return [...run.problems];
}
