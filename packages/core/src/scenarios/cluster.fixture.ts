/**
 * A cluster of real members in one process, for directed tests. The test moves the clock, delivers messages
 * and completes disk writes, and can cut links or lose data at an exact moment. Random faults are the
 * simulator's job.
 */
import type { Bytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import { Prng } from "../base/prng.ts";
import { latin1Decode, latin1Encode, utf8Encode } from "../base/utf8.ts";
import { DEFAULT_LIMITS, type Limits } from "../model/limits.ts";
import type { ConflictsPage, ConflictsRequest } from "../coordinator/request/conflicts.ts";
import type {
  Explanation,
  GetRequest,
  GetResult,
  PutRequest,
  PutResult,
  ReadRepair,
} from "../coordinator/request/request.ts";
import type { Address, MemberId, MemberInfo } from "../model/member.ts";
import type { ConflictPolicy, NamespaceId } from "../model/namespace.ts";
import type { Topology } from "../model/topology.ts";
import type { Events } from "../ports/events.ts";
import type { LinkChannel, LinkId, Transport } from "../ports/transport.ts";
import { QUORUM } from "../algorithms/quorum/needed.ts";
import { HeldStorage, flipped } from "../fixtures/storage/held-storage.fixture.ts";
import { isRecordKey } from "../storage/keyspace.ts";
import { formTopology } from "../algorithms/ring/form-topology.ts";
import { topologyText } from "../algorithms/ring/topology-text.ts";
import { saveLatestTopologyText } from "../storage/metadata-store.ts";
import type { TopologyRequest } from "../cluster/topology/topology-request.ts";
import { TOY_PROGRAMS } from "../fixtures/simulator/toy-programs.ts";
import { bootMember } from "../member/boot.ts";
import type { Member } from "../member/member.ts";
import { TestWriter } from "../fixtures/wire/wire.fixture.ts";

interface End {
  readonly link: LinkId;
  readonly owner: TestMember;
  readonly writer: TestWriter;
  readonly channel: LinkChannel;
  other: End | null;
  /** Receives the bytes that the owner sends, if the other side is not a member. */
  readonly receive?: (bytes: Bytes) => void;
}

export class TestMember {
  readonly id: MemberId;
  readonly storage = new HeldStorage();
  readonly fatals: string[] = [];
  readonly notices: string[] = [];
  /** The text of each of `notices`. */
  readonly texts: string[] = [];
  readonly cluster: TestCluster;
  /** The topology of the member's configuration, which its next boot reads. */
  configured: Topology;
  dials = 0;
  readonly ends = new Map<LinkId, End>();
  alarmMs = Infinity;
  wallOffsetMs = 0;
  freeBytes = Infinity;
  /**
   * If not empty, the member is told at boot that its storage may be outdated, for this reason, and starts
   * recovery.
   */
  suspectedLoss = "";
  /** Channels on which this member's links are full and accept no messages. */
  fullChannels: readonly LinkChannel[] = [];
  member: Member | null = null;
  /** Simulates SIGSTOP: incoming messages queue in `unread` until this is false again. */
  isAsleep = false;
  readonly unread: (() => void)[] = [];
  #boots = 0;

  constructor(id: MemberId, cluster: TestCluster) {
    this.id = id;
    this.cluster = cluster;
    this.configured = cluster.topology;
  }

  wallMs(): number {
    return this.cluster.nowMs + 1_700_000_000_000 + this.wallOffsetMs;
  }

  boot(): void {
    const { cluster } = this;
    const events: Events = {
      event: (_level, name, text) => {
        this.notices.push(name);
        this.texts.push(text);
      },
      fatal: (code) => this.fatals.push(code),
    };
    const deps = {
      self: this.id,
      topology: this.configured,
      limits: cluster.limits,
      clock: { wallMs: () => this.wallMs(), monoMs: () => cluster.nowMs },
      alarm: { wakeAt: (monoMs: number) => (this.alarmMs = monoMs) },
      random: new Prng(this.id + 100 * this.#boots++),
      programs: TOY_PROGRAMS,
      storage: this.storage,
      bulkWorker: this.storage.newBulkWorker(),
      transport: cluster.transportOf(this),
      events,
      freeDiskBytes: (growthBytes = 0) => this.freeBytes - growthBytes,
      suspectedLoss:
        this.suspectedLoss === ""
          ? null
          : { text: this.suspectedLoss, resolve: () => (this.suspectedLoss = "") },
    };
    bootMember(deps, {
      onBooted: (member) => {
        this.member = member;
        member.start();
      },
    });
  }

  /** Simulates kill -9: writes in progress are lost, but unsynced data survives in the operating system. */
  kill(): void {
    this.storage.keepUnsynced();
    this.crash();
  }

  /** Simulates a power failure: writes in progress and unsynced data are both lost. */
  crash(): void {
    this.member = null;
    this.alarmMs = Infinity;
    this.storage.lose();
    for (const link of Array.from(this.ends.keys())) this.cluster.cutLink(this, link);
  }

  /** Flips a bit in this member's stored record of `key`. */
  corrupt(key: string): void {
    const { rows } = this.storage;
    for (const [name, row] of rows)
      if (name.endsWith(key) && isRecordKey(latin1Encode(name))) rows.set(name, flipped(row));
  }
}

/** Holds the result of a request. `result` is null until running the cluster has produced the answer. */
export interface Answer<T> {
  result: T | null;
}

export class TestCluster {
  readonly topology: Topology;
  readonly limits: Limits;
  readonly members: TestMember[];
  readonly #cuts = new Set<string>();
  /** Hook called with whole frames of one link, just before the receiver gets them. */
  onDelivery: ((from: MemberId, to: MemberId, bytes: Bytes) => void) | null = null;
  /**
   * Carries bytes from one member to another. A test may replace it, to drop, delay, split or change them.
   */
  carry = (_from: MemberId, _to: MemberId, bytes: Bytes, deliver: (bytes: Bytes) => void): unknown =>
    deliver(bytes);
  /** The member that answers when `peer` is dialed at `address`, or 0 if none does. A test may replace it. */
  route = (_from: MemberId, peer: MemberId, _address: Address): MemberId => peer;
  /** Whether new links are authenticated by certificates instead of the cluster secret. */
  hasCertificates = false;
  nowMs = 1_000;
  #links = 0;

  /** Starts and bootstraps a cluster of `count` members, divided evenly among `regions` regions. */
  constructor(count: number, limits: Partial<Limits> = {}, policy: ConflictPolicy = "siblings", regions = 1) {
    // Turn background repair off by default, so that replicas stay as stale as a test has made them.
    const calm = { repairIntervalMs: 1e9, regionRepairIntervalMs: 1e9, hintsMax: 0, scrubIntervalMs: 0 };
    this.limits = { ...DEFAULT_LIMITS, ...calm, ...limits };
    const regionOf = (index: number): string => `region-${1 + Math.floor((index * regions) / count)}`;
    const formed = formTopology(
      {
        cluster: "test",
        members: Array.from({ length: count }, (_, i) =>
          memberInfo(i + 1, regions === 1 ? "local" : regionOf(i)),
        ),
        namespaces: [{ name: "default", policy, n: 3 }],
        partitions: 16,
        maxFallbacks: limits.maxFallbacks ?? 0,
      },
      this.limits,
    );
    if (!formed.ok) throw new Error(formed.problems.map(({ text }) => text).join("; "));
    this.topology = formed.topology;
    this.members = Array.from({ length: count }, (_, i) => new TestMember(i + 1, this));
    for (const member of this.members) member.boot();
    this.bootstrap();
  }

  /** Bootstraps the cluster as `kvorum init` does, and runs until all members serve and are connected. */
  bootstrap(): void {
    do this.run(10);
    while (this.at(1).member?.bootstrap() !== "");
    this.run(500);
  }

  /** Asks a member for a topology change, and returns the code and text of its answer. */
  change(at: MemberId, request: TopologyRequest): string {
    const answer: Answer<string> = { result: null };
    this.at(at).member?.changeMembers(request, 2_000, (code, text) => (answer.result = `${code} ${text}`));
    return this.wait(answer);
  }

  /** Creates a namespace at member 1, and returns its ID. By default, all regions store it. */
  createNamespace(policy: ConflictPolicy, regions?: readonly string[]): NamespaceId {
    const { member } = this.at(1);
    const answer: Answer<string> = { result: null };
    const request = { name: `at-${this.nowMs}`, policy, n: 3, timeoutMs: 2_000, ...(regions && { regions }) };
    member?.createNamespace(
      request,
      { onNamespaceCreated: (_tag, code, text) => (answer.result = `${code} ${text}`) },
      0,
    );
    if (!this.wait(answer).startsWith("OK") || member === null)
      throw new Error(`no namespace was created: ${answer.result}`);
    return member.topology.lastNamespaceId;
  }

  /** Adds a member and starts it with the current topology, like `kvorum start --join`. */
  join(region: string): string {
    const member = new TestMember(this.members.length + 1, this);
    const { id: _, ...fields } = memberInfo(member.id, region);
    this.members.push(member);
    const answer = this.change(1, { kind: "add", spec: fields, replaces: null });
    const text = topologyText(this.at(1).member?.topology.current ?? this.topology);
    saveLatestTopologyText(member.storage, utf8Encode(text), {
      onStored: () => member.boot(),
      onRows: () => undefined,
    });
    this.pump();
    return answer;
  }

  at(id: MemberId): TestMember {
    const member = this.members[id - 1];
    if (member === undefined) throw new Error(`there is no member ${id}`);
    return member;
  }

  /** Cuts the links between two members. Dialing between them fails until `heal`. */
  cut(a: MemberId, b: MemberId): void {
    this.#cuts.add(pair(a, b));
    for (const end of Array.from(this.at(a).ends.values())) {
      if (end.other?.owner.id === b) this.cutLink(this.at(a), end.link);
    }
  }

  /** Cuts these members from all others. */
  isolate(...ids: readonly MemberId[]): void {
    for (const id of ids) for (const other of this.members) if (other.id !== id) this.cut(id, other.id);
  }

  /**
   * Runs `begin`, and cuts `far` off from the other members before any message of that request has arrived
   * there.
   */
  cutOffDuring<T>(far: readonly MemberId[], begin: () => T): T {
    const { carry } = this;
    this.carry = (from, to, bytes, deliver) => far.includes(to) || carry(from, to, bytes, deliver);
    const begun = begin();
    this.pump();
    this.carry = carry;
    for (const a of far) for (const { id } of this.members) if (!far.includes(id)) this.cut(a, id);
    return begun;
  }

  /** Removes all cuts, then runs the cluster for `forMs`. */
  heal(forMs = 0): void {
    this.#cuts.clear();
    if (forMs > 0) this.run(forMs);
  }

  /** Cuts the power of these members, boots them again, and runs the cluster for three seconds. */
  restart(...ids: readonly MemberId[]): void {
    for (const id of ids) this.at(id).crash();
    for (const id of ids) this.at(id).boot();
    this.run(3_000);
  }

  /** Delivers messages and completes disk operations until the cluster is idle, without advancing time. */
  pump(): void {
    for (let busy = true; busy;) {
      busy = false;
      for (const member of this.members) {
        if (member.isAsleep) continue;
        for (const read of member.unread.splice(0)) read();
        busy = member.storage.pump() || busy;
        // Frames are closed at the end of an event-loop iteration, and go out before anything else happens.
        member.member?.onIterationEnd();
        busy ||= member.storage.hasWork;
        const sent = [...member.ends.values()].map((end) => ({ end, bytes: end.writer.take() }));
        for (const { end, bytes } of sent) {
          if (bytes.length === 0) continue;
          busy = true;
          this.#deliver(end, bytes);
        }
      }
    }
  }

  /** Runs the cluster for `forMs` of virtual time, in steps of 10 ms. */
  run(forMs: number): void {
    for (const endMs = this.nowMs + forMs; this.nowMs < endMs;) {
      this.pump();
      this.nowMs += 10;
      for (const member of this.members) {
        if (member.isAsleep || member.alarmMs > this.nowMs) continue;
        member.alarmMs = Infinity;
        member.member?.onAlarm();
      }
    }
    this.pump();
  }

  transportOf(owner: TestMember): Transport {
    return {
      dial: (peer, channel, address) => this.#dial(owner, peer, channel, address),
      writer: (link) => {
        const end = owner.ends.get(link);
        return end === undefined || owner.fullChannels.includes(end.channel) ? null : end.writer;
      },
      close: (link) => {
        this.pumpLink(owner, link);
        this.cutLink(owner, link);
      },
    };
  }

  /**
   * Delivers only the pending messages of member `id`: those for member `to`, or all of them if `to` is 0.
   */
  sendFrom(id: MemberId, to: MemberId = 0): void {
    const owner = this.at(id);
    owner.member?.onIterationEnd();
    for (const [link, end] of Array.from(owner.ends))
      if (to === 0 || end.other?.owner.id === to) this.pumpLink(owner, link);
  }

  pumpLink(owner: TestMember, link: LinkId): void {
    const end = owner.ends.get(link);
    if (end === undefined || end.writer.end === 0) return;
    this.#deliver(end, end.writer.take());
  }

  /** Opens a connection to `owner` from outside the cluster. `receive` gets what the member sends on it. */
  accept(owner: TestMember, receive: (bytes: Bytes) => void): LinkId {
    const link = ++this.#links;
    owner.ends.set(link, {
      link,
      owner,
      writer: new TestWriter(),
      channel: "foreground",
      other: null,
      receive,
    });
    owner.member?.onLinkUp(link, 0, null);
    return link;
  }

  #deliver({ owner, other, receive }: End, bytes: Bytes): void {
    receive?.(bytes);
    if (other === null || other.owner.member === null) return;
    this.onDelivery?.(owner.id, other.owner.id, bytes);
    this.carry(owner.id, other.owner.id, bytes, (carried) => {
      const read = (): void => other.owner.member?.onLinkBytes(other.link, carried);
      if (other.owner.isAsleep) other.owner.unread.push(read);
      else read();
    });
  }

  cutLink(owner: TestMember, link: LinkId): void {
    const end = owner.ends.get(link);
    if (end === undefined) return;
    for (const side of [end, end.other]) {
      if (side === null || !side.owner.ends.delete(side.link)) continue;
      side.owner.member?.onLinkDown(side.link, "the link was cut");
    }
  }

  put(at: MemberId, key: string, value: string, options: Partial<PutRequest> = {}): Answer<PutResult> {
    const answer: Answer<PutResult> = { result: null };
    const request: PutRequest = {
      kind: "put",
      namespace: 1,
      key: latin1Encode(key),
      value: latin1Encode(value),
      context: null,
      expiryMs: 0,
      w: QUORUM,
      durability: "fsync",
      fallbacks: "deny",
      timeoutMs: 1_000,
      wantReceipt: true,
      ...options,
    };
    this.at(at).member?.put(request, { onPut: (_tag, result) => (answer.result = result) }, 0);
    return answer;
  }

  /** Starts a put, and runs the cluster until it is answered. */
  set(at: MemberId, key: string, value: string, options: Partial<PutRequest> = {}): PutResult {
    return this.wait(this.put(at, key, value, options));
  }

  remove(at: MemberId, key: string, options: Partial<PutRequest> = {}): PutResult {
    return this.set(at, key, "", { kind: "delete", ...options });
  }

  /** Starts a read of whole records. Stale replicas stay stale unless `repair` says otherwise. */
  read(at: MemberId, key: string, r: number, repair: ReadRepair, timeoutMs = 1_000): Answer<GetResult> {
    return this.#read(at, { key: latin1Encode(key), r, metadataOnly: false, repair, timeoutMs });
  }

  get(at: MemberId, key: string, r = QUORUM, metadataOnly = false): GetResult {
    return this.wait(
      this.#read(at, { key: latin1Encode(key), r, metadataOnly, repair: "none", timeoutMs: 1_000 }),
    );
  }

  /**
   * Starts counting the keys of the first namespace. The result is the code and the count, such as `OK 30`.
   */
  count(at: MemberId): Answer<string> {
    const answer: Answer<string> = { result: null };
    const onCounted = (_tag: number, code: OutcomeCode, keys: number) => (answer.result = `${code} ${keys}`);
    this.at(at).member?.count(1, 1_000, { onCounted }, 0);
    return answer;
  }

  explain(at: MemberId, key: string): Explanation {
    const answer: Answer<Explanation> = { result: null };
    const handler = {
      onExplained: (_tag: number, explanation: Explanation) => (answer.result = explanation),
    };
    this.at(at).member?.explain(1, latin1Encode(key), 1_000, handler, 0);
    return this.wait(answer);
  }

  conflicts(at: MemberId, request: Partial<ConflictsRequest> = {}): ConflictsPage {
    const answer: Answer<ConflictsPage> = { result: null };
    const all = { namespace: 0, key: null, count: 100, below: null, timeoutMs: 1_000, ...request };
    this.at(at).member?.conflicts(all, { onConflicts: (_tag, page) => (answer.result = page) }, 0);
    return this.wait(answer);
  }

  /**
   * Reads the key from `r` replicas and returns its values without tombstones, sorted. Throws if the read
   * fails.
   */
  values(at: MemberId, key: string, r = QUORUM): string[] {
    const result = this.get(at, key, r);
    if (result.code !== "OK") throw new Error(`${result.code} ${result.text}`);
    const live = result.versions().filter(({ kind }) => kind === "value");
    return live.map(({ value }) => latin1Decode(value)).toSorted();
  }

  /** Runs the cluster until `answer` has a result. Throws after ten seconds of virtual time. */
  wait<T>(answer: Answer<T>): T {
    this.pump();
    for (let waitedMs = 0; answer.result === null && waitedMs < 10_000; waitedMs += 10) this.run(10);
    if (answer.result === null) throw new Error("no answer within ten seconds");
    return answer.result;
  }

  #read(at: MemberId, request: Omit<GetRequest, "namespace">): Answer<GetResult> {
    const answer: Answer<GetResult> = { result: null };
    const handler = { onGet: (_tag: number, result: GetResult) => (answer.result = result) };
    this.at(at).member?.get({ namespace: 1, ...request }, handler, 0);
    return answer;
  }

  #dial(owner: TestMember, peer: MemberId, channel: LinkChannel, address: Address): void {
    const other = this.members[this.route(owner.id, peer, address) - 1];
    owner.dials++;
    if (other === undefined || other.member === null || this.#cuts.has(pair(owner.id, peer))) {
      owner.member?.onDialFailed(peer, channel, "connection refused");
      return;
    }
    const near: End = { link: ++this.#links, owner, writer: new TestWriter(), channel, other: null };
    const far: End = { link: ++this.#links, owner: other, writer: new TestWriter(), channel, other: near };
    near.other = far;
    owner.ends.set(near.link, near);
    other.ends.set(far.link, far);
    const certificateOf = ({ id }: TestMember) =>
      this.hasCertificates ? { names: [`member-${id}`], issuedMs: 0, address: "" } : undefined;
    owner.member?.onLinkUp(near.link, peer, channel, certificateOf(other));
    other.member.onLinkUp(far.link, 0, null, certificateOf(owner));
  }
}

function memberInfo(id: MemberId, region: string): MemberInfo {
  const at = (port: number) => ({ host: "127.0.0.1", port: port + id });
  const place = { host: `host-${id}`, zone: `zone-${id}`, region };
  return { id, name: `member-${id}`, ...place, weight: 1, peer: at(7600), resp: at(7400), http: at(7500) };
}

function pair(a: MemberId, b: MemberId): string {
  return a < b ? `${a}:${b}` : `${b}:${a}`;
}

/** Finds a key whose first replica is `first`, and whose second is `second` if that is given. */
export function keyAt(cluster: TestCluster, first: MemberId, second: MemberId = 0): string {
  for (let i = 0; ; i++) {
    const { replicas } = cluster.explain(1, `key-${i}`);
    if (replicas[0] === first && (second === 0 || replicas[1] === second)) return `key-${i}`;
  }
}

/** Finds `count` keys whose first replica is `first`. */
export function keysAt(cluster: TestCluster, first: MemberId, count: number): string[] {
  const keys: string[] = [];
  for (let i = 0; keys.length < count; i++)
    if (cluster.explain(1, `key-${i}`).replicas[0] === first) keys.push(`key-${i}`);
  return keys;
}

/** Finds a key whose replicas are `members`, in any order. */
export function keyOn(cluster: TestCluster, ...members: readonly MemberId[]): string {
  for (let i = 0; i < 1_000; i++)
    if (cluster.explain(1, `key-${i}`).replicas.every((id) => members.includes(id))) return `key-${i}`;
  throw new Error(`no key has the replicas ${members.join()}`);
}
