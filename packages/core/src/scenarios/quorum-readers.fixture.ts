/**
 * Every kind of request that reads a quorum, and a cluster in which each of them looks for an acknowledged
 * write.
 */
import { TaskError, runTask } from "../base/task.ts";
import { latin1Encode } from "../base/utf8.ts";
import type { GetRequest, PutRequest, PutResult } from "../coordinator/request/request.ts";
import type { MemberId } from "../model/member.ts";
import type { ConflictPolicy, NamespaceId } from "../model/namespace.ts";
import type { PreferenceList } from "../model/topology.ts";
import { EACH_QUORUM, QUORUM } from "../algorithms/quorum/needed.ts";
import { slotOf } from "../algorithms/ring/slot.ts";
import { topologyText } from "../algorithms/ring/topology-text.ts";
import { hasLive } from "../algorithms/version/record.ts";
import { followedBy } from "../cluster/topology/succession.ts";
import type { TopologyRequest } from "../cluster/topology/topology-request.ts";
import { slotCursor } from "../coordinator/scan/scan-cursor.ts";
import { running } from "../fixtures/cluster/fake-peer.fixture.ts";
import { fetchAcceptors } from "../repair/antientropy/acceptor-fetch.ts";
import { partitionDigests } from "../repair/antientropy/digest-calls.ts";
import { bucketStart } from "../storage/keyspace.ts";
import { TestCluster } from "./cluster.fixture.ts";
import { type ConditionalOptions, propose, said } from "./conditional.fixture.ts";
import { keyText } from "./message-text.fixture.ts";
import { askFlush, askPage } from "./scan.fixture.ts";

/** `missed`: the request has succeeded without seeing the write. */
type Outcome = "found" | "missed" | "refused";

interface Asking {
  readonly cluster: TestCluster;
  readonly at: MemberId;
  readonly namespace: NamespaceId;
  readonly key: string;
  /** The context token of the write. */
  readonly token: string;
}

/** Starts a request for a key whose value is 5. The result gives its outcome, or null while there is none. */
type Reader = (asking: Asking) => () => Outcome | null;

const NO_SUCH_CALL = 0;
const SLOT = slotOf(latin1Encode("slot"));

function outcomeOf(code: string, isFound: boolean): Outcome {
  return code !== "OK" ? "refused" : isFound ? "found" : "missed";
}

function get(fields: Partial<GetRequest>): Reader {
  return ({ cluster, at, namespace, key }) => {
    let outcome: Outcome | null = null;
    const request = {
      namespace,
      key: latin1Encode(key),
      r: QUORUM,
      metadataOnly: false,
      repair: "none",
    } as const;
    running(cluster.at(at)).get(
      { ...request, timeoutMs: 1_000, ...fields },
      { onGet: (_tag, result) => (outcome = outcomeOf(result.code, result.newestLive() !== null)) },
      0,
    );
    return () => outcome;
  };
}

function put(
  fields: (token: string) => Partial<PutRequest>,
  isFound: (result: PutResult) => boolean = ({ existed }) => existed,
): Reader {
  return ({ cluster, at, namespace, key, token }) => {
    const answer = cluster.put(at, key, "7", { namespace, ...fields(token) });
    return () => answer.result && outcomeOf(answer.result.code, isFound(answer.result));
  };
}

function conditional(fields: ConditionalOptions, reply: string): Reader {
  return ({ cluster, at, namespace, key }) => {
    const answer = propose(cluster, at, key, { namespace, ...fields });
    return () => answer.result && (said(answer) === reply ? "found" : outcomeOf(answer.result.code, false));
  };
}

const scan: Reader = ({ cluster, at, namespace, key }) => {
  const ask = (cursor: number) => askPage(cluster, at, cursor, { namespace, slotEnd: SLOT + 1, count: 100 });
  let page = ask(slotCursor(SLOT));
  return () => {
    if (page.result === null) return null;
    const { code, keys, cursor } = page.result;
    if (code !== "OK" || cursor === 0 || keys.includes(key)) return outcomeOf(code, keys.includes(key));
    page = ask(cursor);
    return null;
  };
};

function exportOf(isBackup: boolean): Reader {
  return ({ cluster, at, namespace, key }) => {
    let outcome: Outcome | null = null;
    const request = { from: bucketStart(SLOT, 0, 0), lastSlot: SLOT, namespace: isBackup ? 0 : namespace };
    runTask(running(cluster.at(at)).changes.export(request), (page) => {
      if (page instanceof TaskError || !page.namespaces.includes(namespace)) outcome = "refused";
      else
        outcome = outcomeOf(
          "OK",
          page.rows.some((row) => keyText(row.key) === key && hasLive(row.value, 0)),
        );
    });
    return () => outcome;
  };
}

/** A flush has found the key if a read that follows it does not. */
const flush: Reader = (asking) => {
  const answer = askFlush(asking.cluster, asking.at, { namespace: asking.namespace });
  let read: ReturnType<Reader> | undefined;
  return () => {
    if (answer.result?.startsWith("OK") !== true) return answer.result === null ? null : "refused";
    const after = (read ??= get({})(asking))();
    return after && (after === "missed" ? "found" : "missed");
  };
};

const ADD = { change: "apply", value: "add 1" } as const;
const EXPIRE = { kind: "expire", expiryMs: 1_700_086_400_000 } as const;

const READERS = {
  GET: get({}),
  EXISTS: get({ metadataOnly: true }),
  "GET with repair": get({ repair: "before" }),
  "GET of each region": get({ r: EACH_QUORUM }),
  "serial read": get({ serial: true }),
  SCAN: scan,
  export: exportOf(false),
  snapshot: exportOf(true),
  INCR: conditional(ADD, "OK 6"),
  "INCR with a promise": conditional(ADD, "OK 6"),
  "SET NX": conditional({ condition: "absent", change: "put", value: "7" }, "CONDITION"),
  "SET with a context": put(
    (context) => ({ context }),
    () => true,
  ),
  SET: put(
    () => ({}),
    () => true,
  ),
  DEL: put(() => ({ kind: "delete" })),
  EXPIRE: put(() => EXPIRE),
  "EXPIRE with W": put(() => ({ ...EXPIRE, w: 2 })),
  FLUSHDB: flush,
};

export type ReaderName = keyof typeof READERS;
// The cast is safe because `READERS` is a literal.
export const ALL_READERS = Object.keys(READERS) as readonly ReaderName[];

/**
 * A cluster in which nothing repairs a replica until a test says so, so that moves, takeovers and recoveries
 * stay in their current stage.
 */
export class QuorumTrial {
  readonly cluster: TestCluster;
  namespace: NamespaceId = 1;
  #sources: readonly MemberId[] = [];
  readonly #tokens = new Map<string, string>();

  constructor(members: number, policy: ConflictPolicy, regions = 1, regionWindowMax = 0) {
    const limits = {
      regionWindowMax,
      valueCacheBytesMax: 0,
      contextCacheEntriesMax: 1,
      maxFallbacks: 1,
      redialMsMax: 50,
    };
    this.cluster = new TestCluster(members, limits, policy, regions);
    // A majority of regions takes a `strong` namespace over shortly after the cluster has formed.
    if (regions > 2) this.cluster.run(3_000);
    // Exchanges are refused, unless `copyFrom` has named the member.
    for (const { id } of this.cluster.members)
      for (const { number } of [partitionDigests, fetchAcceptors])
        this.refuseAt(id, number, () => !this.#sources.includes(id));
  }

  /** Makes a member refuse a call, while `isRefused`. */
  refuseAt(id: MemberId, call: number, isRefused = (): boolean => true): void {
    const { messages } = running(this.cluster.at(id));
    const onCall = messages.onCall.bind(messages);
    messages.onCall = (peer, request, deadline, number, body) =>
      onCall(peer, request, deadline, number === call && isRefused() ? NO_SUCH_CALL : number, body);
  }

  /**
   * Gives moves, handovers and recoveries time to copy from these members, and to advance if that is enough
   * for them.
   */
  copyFrom(...sources: readonly MemberId[]): this {
    this.#sources = sources;
    this.without();
    this.cluster.run(3_000);
    return this;
  }

  /** Makes a member unable to save a newer topology, so that it goes on using its current one. */
  keepTopologyAt(id: MemberId): void {
    this.cluster.at(id).storage.requireFormat = () => undefined;
  }

  /**
   * Gives all partitions this list in a new epoch, which fences earlier requests. Returns when the members
   * have the topology.
   */
  place(list: Omit<PreferenceList, "fallbacks" | "since">): void {
    const { members } = this.cluster;
    const { current } = running(this.cluster.at(1)).topology;
    const spares = members
      .map(({ id }) => id)
      .filter((id) => !list.replicas.includes(id) && id !== list.move?.member);
    const next = { ...list, fallbacks: spares.slice(0, 1), since: current.epoch + 1 };
    const preferenceLists = current.preferenceLists.map(() => next);
    const text = topologyText(followedBy(current, { preferenceLists, isPaused: true }));
    for (const member of members) running(member).onTopology(text);
    this.cluster.pump();
    if (running(this.cluster.at(1)).topology.epoch === current.epoch)
      throw new Error("the topology is invalid");
  }

  /** Reconnects all members, and changes the topology. */
  change(request: TopologyRequest): this {
    this.without();
    const answer = this.cluster.change(1, request);
    if (!answer.startsWith("OK")) throw new Error(answer);
    return this;
  }

  /** Cuts off exactly these members. */
  without(...away: readonly MemberId[]): void {
    this.cluster.heal();
    this.cluster.isolate(...away);
    this.cluster.run(200);
  }

  /** Writes the keys of all readers at member `at`, while the members `away` are cut off. */
  write(at: MemberId, ...away: readonly MemberId[]): this {
    const { cluster, namespace } = this;
    this.without(...away);
    for (const key of KEYS) {
      const { code, text, receipt } = cluster.set(at, key, "5", { namespace });
      if (receipt === null) throw new Error(`the write has failed: ${code} ${text}`);
      this.#tokens.set(key, receipt.token);
    }
    return this;
  }

  /** Lets member `at` decide a write, so that it may skip the prepare phase of the next one. */
  givePromise(at: MemberId): void {
    const { cluster, namespace } = this;
    for (const key of KEYS.filter((each) => each.includes("INCR with a promise")))
      cluster.wait(propose(cluster, at, key, { namespace, ...ADD }));
  }

  /**
   * Starts the readers at member `at`. The result runs the cluster until all have ended, and lists those with
   * another `outcome`.
   */
  ask(at: MemberId, names: readonly ReaderName[], outcome: Outcome): () => string[] {
    const { cluster, namespace } = this;
    const start = (name: ReaderName) => {
      const key = keyOf(name, outcome === "refused");
      return READERS[name]({ cluster, at, namespace, key, token: this.#tokens.get(key) ?? "" });
    };
    const wait = (poll: () => Outcome | null): Outcome =>
      cluster.wait({
        get result() {
          return poll();
        },
      });
    // A flush would delete the keys of the other readers, so it starts when they have ended.
    const started = names.map((name) => ({ name, poll: name === "FLUSHDB" ? null : start(name) }));
    return () => {
      const outcomes = started.map(({ name, poll }) => `${name}: ${wait(poll ?? start(name))}`);
      return outcomes.filter((each) => !each.endsWith(outcome));
    };
  }
}

/** A refused write may still take effect, so readers that are expected to fail have keys of their own. */
function keyOf(name: ReaderName, isRefused: boolean): string {
  return `{slot}${name}${isRefused ? "?" : "!"}`;
}

export const KEYS = ALL_READERS.flatMap((name) => [keyOf(name, false), keyOf(name, true)]);
