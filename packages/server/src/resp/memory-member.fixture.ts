/**
 * An in-memory fake member for the frontend's tests: one record per key, no peers. Tests control when it answers and
 * what fails. The process tests use real members instead.
 */
import {
  type Advice,
  type Bytes,
  bytesEqual,
  type ConditionalHandler,
  type ConditionalRequest,
  type ConditionalResult,
  type ConflictsHandler,
  type ConflictsPage,
  type ConflictsRequest,
  type CountHandler,
  DEFAULT_LIMITS,
  type Dot,
  EMPTY_BYTES,
  type ExplainHandler,
  fingerprintOf,
  type GetHandler,
  type GetRequest,
  type GetResult,
  type HotKey,
  type Limits,
  type MemberApi,
  type MemberId,
  type MemberInfo,
  type MemberStatus,
  type MovePlan,
  type NamespaceHandler,
  type NamespaceInfo,
  type NamespaceRequest,
  type OutcomeCode,
  partitionOfSlot,
  type PartitionStatus,
  type PutHandler,
  type PutRequest,
  type PutResult,
  PAUSED,
  QUORUM,
  type ScanHandler,
  type ScanRequest,
  slotCursor,
  slotOf,
  SYSTEM_NAMESPACE,
  type Topology,
  type TopologyRequest,
  typeOf,
  type ValueType,
  type VerifyHandler,
  type VerifyPage,
  type VerifyRequest,
  type Version,
} from "@kvorum/core";
import { changeOf, conditionHolds, running, TestCluster } from "@kvorum/core/testing";

import { RedisPrograms } from "../programs/programs.ts";
import { MemoryUserList } from "./user-list.fixture.ts";
import { TEST_MAINTENANCE } from "./canned-status.fixture.ts";
import { NO_CHANGES } from "./no-changes.fixture.ts";

export const NOW_MS = 1_800_000_000_000;

/**
 * When the fake member answers a request:
 *
 * - `inside`: synchronously, within the call.
 * - `later`: in a later event-loop iteration.
 * - `held`: when the test calls `release`.
 */
export type Answering = "inside" | "later" | "held";

interface Failure {
  readonly code: OutcomeCode;
  readonly text: string;
}

/** The status of a real member that has had no requests. */
const IDLE_STATUS = running(new TestCluster(1).at(1)).status();

export class MemoryMember implements MemberApi {
  readonly trimmer = { trimmedBytes: 0, trimNow: (ended: () => void): void => ended() };
  readonly users = new MemoryUserList();
  readonly revocations = { has: (): boolean => false, list: (): [] => [] };
  readonly changes = NO_CHANGES;
  /** Every member answers as this one does. */
  readonly reports: MemberApi["reports"] = {
    answer: () => null,
    ask: (_member, query, ended) => ended(this.reports.answer(this.id, query)),
  };
  readonly id: MemberId;
  readonly limits: Limits;
  topology: Topology;
  answering: Answering = "inside";
  /** Failures to inject, by key (as text). An entry for `*` applies to all keys. */
  readonly failures = new Map<string, Failure>();
  readonly unreachable = new Set<MemberId>();
  /** The value that `lateMs` returns. */
  late = 0;
  /** Log of the requests received, in order, such as `get k`. */
  readonly requestLog: string[] = [];
  /** Number of upcoming scan pages that return no keys, as if they held only tombstones. */
  deadPages = 0;
  readonly puts: PutRequest[] = [];
  readonly gets: GetRequest[] = [];
  budgetMax = { operations: 10_000, bytes: 1_000_000 };
  now = NOW_MS;
  verifyPage: VerifyPage = {
    code: "OK",
    keys: 0,
    compared: 0,
    different: 0,
    differences: [],
    unavailable: [],
    next: null,
  };
  conflictsPage: ConflictsPage = { code: "OK", entries: [], unavailable: [], next: null };
  hotKeys: Record<"reads" | "writes", HotKey[]> = { reads: [], writes: [] };
  readonly hotRequests = {
    hottest: (kind: "reads" | "writes", most: number): HotKey[] => this.hotKeys[kind].slice(0, most),
  };
  readonly #programs: RedisPrograms;
  readonly #records = new Map<string, Version[]>();
  readonly #held: (() => void)[] = [];
  #clock = 0;

  constructor(deps: { id?: MemberId; limits?: Partial<Limits>; members?: readonly MemberInfo[] } = {}) {
    this.id = deps.id ?? 1;
    this.limits = { ...DEFAULT_LIMITS, ...deps.limits };
    this.#programs = new RedisPrograms(this.limits);
    this.topology = testTopology(deps.members ?? [1, 2, 3].map((id) => testMember(id)));
  }

  get(request: GetRequest, handler: GetHandler, tag: number): void {
    if (request.namespace === SYSTEM_NAMESPACE) {
      handler.onGet(tag, this.#result(request));
      return;
    }
    this.requestLog.push(`get ${textOf(request.key)}`);
    this.gets.push({ ...request });
    this.#answer(() => handler.onGet(tag, this.#result(request)));
  }

  put(request: PutRequest, handler: PutHandler, tag: number): void {
    if (request.namespace === SYSTEM_NAMESPACE) {
      handler.onPut(tag, this.#write(request));
      return;
    }
    if (request.timeoutMs <= 0)
      return handler.onPut(tag, { ...PAUSED, existed: false, value: null, receipt: null });
    this.requestLog.push(`${request.kind} ${textOf(request.key)}`);
    this.puts.push({ ...request });
    // Apply writes in arrival order, as a real coordinator does. Only the answers can be reordered.
    const written = this.#write(request);
    this.#answer(() => handler.onPut(tag, written));
  }

  /** Fake conditional write, without Paxos. */
  conditional(request: ConditionalRequest, handler: ConditionalHandler, tag: number): void {
    this.requestLog.push(`conditional ${request.condition} ${request.change} ${textOf(request.key)}`);
    const result = this.#decide(request);
    this.#answer(() => handler.onConditional(tag, result));
  }

  #decide(request: ConditionalRequest): ConditionalResult {
    const { condition, operand, change, want } = request;
    const read = this.#result({ ...request, r: QUORUM, metadataOnly: false, repair: "none" });
    const live = read.newestLive();
    const found = { code: read.code, text: read.text, existed: live !== null, receipt: null };
    const unwritten = {
      ...found,
      bytes: want === "before" ? (live?.value ?? null) : null,
      read: want === "record" ? read : null,
    };
    if (read.code !== "OK") return unwritten;
    const holds =
      condition === "fingerprint"
        ? bytesEqual(fingerprintOf(read.versions(), this.now), operand)
        : conditionHolds(request, live);
    if (!holds) return { ...unwritten, code: "CONDITION" };
    const { after, reply } = changeOf(request, live, this.#programs, this.now);
    if (after === null) this.#records.set(recordKey(request), [this.#version("tombstone", EMPTY_BYTES, 0)]);
    else if (after !== "same")
      this.#records.set(recordKey(request), [
        this.#version("value", after.value, after.expiryMs, after.type),
      ]);
    return change === "apply" ? { ...unwritten, bytes: reply } : unwritten;
  }

  explain(_namespace: number, key: Bytes, _timeoutMs: number, handler: ExplainHandler, tag: number): void {
    const slot = slotOf(key);
    const partition = partitionOfSlot(slot, this.topology.preferenceLists.length);
    const replicas = this.topology.preferenceLists[partition]?.replicas ?? [];
    const versions = this.#records.get(textOf(key)) ?? [];
    const views = replicas.map((member) =>
      this.reachable(member)
        ? { member, code: "OK" as const, versions, context: versions.map(({ dot }) => dot), acceptor: null }
        : { member, code: "QUORUM" as const, versions: [], context: [], acceptor: null },
    );
    const coordinator = replicas.find((replica) => this.reachable(replica)) ?? 0;
    const explanation = {
      slot,
      partition,
      replicas,
      fallbacks: [],
      coordinator,
      epoch: this.topology.epoch,
      views,
    };
    this.#answer(() => handler.onExplained(tag, { ...explanation, equal: this.unreachable.size === 0 }));
  }

  count(_namespace: number, _timeoutMs: number, handler: CountHandler, tag: number): void {
    const failure = this.failures.get("*");
    const live = [...this.#records.values()].filter((versions) =>
      versions.some((each) => this.#isLive(each)),
    );
    this.requestLog.push("count");
    this.#answer(() =>
      handler.onCounted(tag, failure?.code ?? "OK", failure === undefined ? live.length : 0),
    );
  }

  /** Scans keys ordered by slot, then by name. A key's cursor is its slot's cursor plus its index within the slot. */
  scan({ cursor, slotEnd, count, type }: ScanRequest, handler: ScanHandler, tag: number): void {
    this.requestLog.push(`scan ${cursor} count ${count}`);
    const failure = this.failures.get("*");
    const live = [...this.#records].filter(([, versions]) => {
      const newest = versions.find((each) => this.#isLive(each));
      return newest !== undefined && (type ?? typeOf(newest)) === typeOf(newest);
    });
    const perSlot = new Map<number, number>();
    const entries = live
      .map(([name]) => name)
      .toSorted()
      .map((name) => {
        const slot = slotOf(Buffer.from(name, "latin1"));
        const before = perSlot.get(slot) ?? 0;
        perSlot.set(slot, before + 1);
        return { key: Buffer.from(name, "latin1"), at: slotCursor(slot) + before };
      })
      .filter(({ at }) => at >= cursor && at < slotCursor(slotEnd))
      .toSorted((a, b) => a.at - b.at);
    const keys = entries.slice(0, count).map(({ key }) => key);
    const next = entries[count]?.at ?? 0;
    const none = { code: failure?.code ?? "OK", text: failure?.text ?? "", keys: [], cursor: 0 };
    if (this.deadPages > 0) {
      this.deadPages--;
      this.#answer(() => handler.onScanned(tag, { ...none, cursor: cursor + 1 }));
      return;
    }
    this.#answer(() =>
      handler.onScanned(tag, failure === undefined ? { ...none, keys, cursor: next } : none),
    );
  }

  conflicts(request: ConflictsRequest, handler: ConflictsHandler, tag: number): void {
    const { namespace, key, count, below } = request;
    this.requestLog.push(
      `conflicts ${namespace} ${key === null ? "*" : textOf(key)} ${count} ${below?.instant ?? "-"}`,
    );
    this.#answer(() => handler.onConflicts(tag, this.conflictsPage));
  }

  keepCopy(): number {
    return 0;
  }

  bootstrap(): string {
    return "";
  }

  changeMembers(
    change: TopologyRequest,
    _timeoutMs: number,
    ended: (code: "OK", text: string) => void,
  ): void {
    this.requestLog.push(JSON.stringify(change));
    ended("OK", "");
  }

  advice(): readonly Advice[] {
    return [];
  }

  planMoves(change: TopologyRequest | null): MovePlan | string {
    const goals = new Map(this.topology.members.map(({ id }) => [id, change === null ? 16 : 8]));
    return { replicas: 0, moving: 0, awaited: [], goals, partitionBytes: 1_000 };
  }

  createNamespace(request: NamespaceRequest, handler: NamespaceHandler, tag: number): void {
    const { name, policy, n, regions = [], timeoutMs } = request;
    this.requestLog.push(["create", name, policy, n, ...regions, timeoutMs].join(" "));
    const { code = "OK", text = "" } = this.failures.get("*") ?? {};
    const created = { id: 2, name, policy: "siblings" as const, n };
    this.#answer(() => handler.onNamespaceCreated(tag, code, text, code === "OK" ? created : null));
  }

  adjustBudget(operations: number, bytes: number): void {
    this.budgetMax = { operations, bytes };
  }

  verify(request: VerifyRequest, handler: VerifyHandler, tag: number): void {
    const from = request.from === null ? "-" : Buffer.from(request.from).toString("hex");
    this.requestLog.push(`verify ${request.namespace} ${from} ${request.untilSlot}`);
    this.#answer(() => handler.onVerified(tag, this.verifyPage));
  }

  partitions(first: number, count: number): PartitionStatus[] {
    const verified = [
      { peer: 2, ageMs: 1_000 },
      { peer: 3, ageMs: null },
    ];
    const size = { slots: 1_024, slotsKnown: 1_000, keys: 10, bytes: 1_000 };
    return this.topology.preferenceLists.slice(first, first + count).map(({ replicas }, i) => {
      return { partition: first + i, replicas, ...size, verified };
    });
  }

  nowMs(): number {
    return this.now;
  }

  lateMs(): number {
    return this.late;
  }

  isWarmingUp(): boolean {
    return false;
  }

  reachable(member: MemberId): boolean {
    return !this.unreachable.has(member);
  }

  hasLeft = false;

  leave(): void {
    this.hasLeft = true;
  }

  status(): MemberStatus {
    const { storage, clock, budget } = IDLE_STATUS;
    return {
      ...IDLE_STATUS,
      id: this.id,
      name: `member-${this.id}`,
      backups: [
        {
          name: "backup:0a1b2c3d",
          completeMs: 1_700_000_000_000,
          restoreTestedMs: 0,
          gapFromMs: 0,
          gapToMs: 0,
        },
      ],
      feeds: [{ name: "mirror", completeMs: 0 }],
      storage: { ...storage, journalSegments: 1 },
      clock: { ...clock, nowMs: this.now },
      maintenance: TEST_MAINTENANCE,
      budget: { ...budget, operationsRateMax: this.budgetMax.operations, bytesRateMax: this.budgetMax.bytes },
    };
  }

  /** Adds a namespace with the next ID. */
  addNamespace(name: string, settings: Partial<NamespaceInfo> = {}): void {
    const { namespaces } = this.topology;
    const added: NamespaceInfo = { id: namespaces.length + 1, name, policy: "siblings", n: 3, ...settings };
    this.topology = { ...this.topology, namespaces: [...namespaces, added] };
  }

  changeNamespaces(settings: Partial<NamespaceInfo>): void {
    const namespaces = this.topology.namespaces.map((each) => ({ ...each, ...settings }));
    this.topology = { ...this.topology, namespaces };
  }

  /** Number of answers that wait for `release`. */
  get held(): number {
    return this.#held.length;
  }

  /** Delivers the held answer at `index`; 0 is the oldest. */
  release(index = 0): void {
    const [answer] = this.#held.splice(index, 1);
    answer?.();
  }

  /** Delivers all held answers, and answers further requests as `answering` says. */
  releaseAll(answering = this.answering): void {
    this.answering = answering;
    while (this.held > 0) this.release();
  }

  /** Adds a version alongside the key's existing ones, as if it had been written on the other side of a network partition. */
  addSibling(key: string, value: string): void {
    const versions = this.#records.get(key) ?? [];
    this.#records.set(key, [this.#version("value", Buffer.from(value), 0), ...versions]);
  }

  /** Overwrites a key directly, as if another client had sent SET. */
  overwriteConcurrently(key: string, value: string): void {
    this.#records.set(key, [this.#version("value", Buffer.from(value), 0)]);
  }

  valueOf(key: string): string | null {
    const version = this.#records.get(key)?.find((each) => this.#isLive(each));
    return version === undefined ? null : textOf(version.value);
  }

  #answer(answer: () => void): void {
    if (this.answering === "inside") answer();
    else if (this.answering === "later") setImmediate(answer);
    else this.#held.push(answer);
  }

  #failure(key: Bytes): Failure | null {
    return this.failures.get("*") ?? this.failures.get(textOf(key)) ?? null;
  }

  #result(request: GetRequest): GetResult {
    const failure = this.#failure(request.key);
    const key = recordKey(request);
    const versions = [...(this.#records.get(key) ?? [])];
    const replicas = this.topology.preferenceLists[0]?.replicas ?? [];
    const r = request.r === QUORUM ? 2 : request.r < 0 ? replicas.length : request.r;
    return {
      code: failure?.code ?? "OK",
      text: failure?.text ?? "",
      r,
      answered: replicas.slice(0, r),
      epoch: this.topology.epoch,
      nowMs: this.now,
      newestLive: () => versions.find((each) => this.#isLive(each)) ?? null,
      versions: () => versions,
      token: () => `token-${key}-${versions.length}`,
    };
  }

  #write(request: PutRequest): PutResult {
    const failure = this.#failure(request.key);
    const key = recordKey(request);
    const before = this.#records.get(key) ?? [];
    const existed = before.some((each) => this.#isLive(each));
    const bare = { code: "OK", text: "", existed, value: null, receipt: null } as const;
    if (failure !== null) return { ...bare, ...failure, existed: false };
    if (request.kind === "expire") {
      const { expiryMs } = request;
      const live = before.find((each) => this.#isLive(each));
      this.#records.set(
        key,
        before.map((each) => (this.#isLive(each) ? { ...each, expiryMs } : each)),
      );
      return {
        ...bare,
        existed: existed && expiryMs + (live?.expiryMs ?? 0) > 0,
        value: live?.value ?? null,
      };
    }
    if (request.kind === "delete" && before.length === 0) return bare;
    const kind = request.kind === "delete" ? "tombstone" : "value";
    const version = this.#version(kind, request.value, request.expiryMs, request.type);
    this.#records.set(key, [version]);
    if (!request.wantReceipt) return bare;
    const replicas = this.topology.preferenceLists[0]?.replicas ?? [];
    const w = request.w === QUORUM ? 2 : request.w < 0 ? replicas.length : request.w;
    const receipt = {
      dot: version.dot,
      token: `token-${key}-1`,
      coordinator: this.id,
      w,
      replicas: replicas.slice(0, w),
      fsynced: request.durability === "fsync" ? w : 0,
      fallbacks: [],
      zones: ["zone-a", "zone-b"],
      regions: ["region"],
      epoch: this.topology.epoch,
    };
    return { ...bare, receipt };
  }

  #version(kind: "value" | "tombstone", value: Bytes, expiryMs: number, type: ValueType = "string"): Version {
    const dot: Dot = { member: this.id, start: 1, clock: ++this.#clock };
    return {
      dot,
      kind,
      expiryMs,
      value: kind === "value" ? value : EMPTY_BYTES,
      ...(type === "string" ? {} : { type }),
    };
  }

  #isLive({ kind, expiryMs }: Version): boolean {
    return kind === "value" && (expiryMs === 0 || expiryMs > this.now);
  }
}

/** Key into the map of records: `namespace/key`, or the bare key for namespace 1. */
function recordKey({ namespace, key }: Pick<GetRequest, "namespace" | "key">): string {
  return namespace === 1 ? textOf(key) : `${namespace}/${textOf(key)}`;
}

function textOf(bytes: Bytes): string {
  return Buffer.from(bytes).toString("latin1");
}

export function testMember(id: MemberId, host = "127.0.0.1", port = 7400 + id): MemberInfo {
  return {
    id,
    name: `member-${id}`,
    host: `host-${id}`,
    zone: `zone-${id}`,
    region: "region",
    weight: 100,
    peer: { host, port: port + 200 },
    resp: { host, port },
    http: { host, port: port + 100 },
  };
}

/**
 * Builds a topology of 16 partitions, whose first replicas rotate through the members. With up to three members, each
 * replicates every partition.
 */
function testTopology(members: readonly MemberInfo[]): Topology {
  const ids = members.map(({ id }) => id);
  return {
    cluster: "test",
    epoch: 1,
    members,
    namespaces: [{ id: 1, name: "default", policy: "siblings", n: 3 }],
    replicas: Math.min(3, ids.length),
    preferenceLists: Array.from({ length: 16 }, (_, partition) => ({
      replicas: ids.map((_id, i) => ids[(partition + i) % ids.length] ?? 0).slice(0, 3),
      fallbacks: [],
    })),
    digest: new Uint8Array(16),
  };
}
