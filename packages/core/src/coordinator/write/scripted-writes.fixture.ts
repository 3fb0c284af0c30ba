/**
 * Runs the write path of member 1 alone, on one key. A script plays the peers, the disk and the topology, so it can order
 * events in ways that are rare in a cluster. The replicas are 1, 2 and 3 at first, and there are no fallbacks.
 */
import { unreachable } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { SlotTable } from "../../base/slot-table.ts";
import { latin1Decode, latin1Encode } from "../../base/utf8.ts";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import { Timers } from "../../control/timers.ts";
import { CAS_MEMBER } from "../../model/member.ts";
import { EACH_QUORUM, QUORUM } from "../../algorithms/quorum/needed.ts";
import type { TimestampWaiter } from "../../replication/replica/timestamp-issuer.ts";
import type { AnyOperation } from "../../replication/replica/operation.ts";
import type { ProbeWaiter } from "../../replication/replica/probes.ts";
import type { Resumable } from "../../replication/replica/record-merge.ts";
import type { RegionWaiter } from "../../replication/replica/region-keeper.ts";
import { hintKey, recordKey } from "../../storage/keyspace.ts";
import type { KeyEntry, RecordHandler } from "../../storage/records/key-entry.ts";
import { slotOf } from "../../algorithms/ring/slot.ts";
import { contextWith } from "../../algorithms/version/causal-context.ts";
import { encodeToken } from "../../algorithms/version/context-token.ts";
import type { Version } from "../../algorithms/version/dot.ts";
import { HybridClock, hlcOfMs } from "../../algorithms/version/hlc.ts";
import { ManualClock } from "../../algorithms/version/manual-clock.fixture.ts";
import { contextCount } from "../../algorithms/version/record-layout.ts";
import { contextOf, encodeRecord, metadataOf, versionsOf } from "../../algorithms/version/record.ts";
import { seenOf } from "../../algorithms/version/seen-context.ts";
import { MessageDecoder } from "../../wire/message-decoder.ts";
import { TestWriter, newRecorder } from "../../wire/wire.fixture.ts";
import { type CoordinatorDeps, newCounters } from "../operation/coordination.ts";
import { RequestChecks } from "../operation/request-checks.ts";
import type { PutRequest, PutResult } from "../request/request.ts";
import { Commit } from "./commit.ts";
import type { WriteOutcome, WriteHandler } from "./write-outcome.ts";
import { LocalWriteHandler } from "./write-result.ts";
import { Writes, refuse } from "./writes.ts";

const [START_MS, KEY, NONE] = [1_700_000_000_000, latin1Encode("k"), latin1Encode("")];
const [NOW, STORAGE_KEY] = [hlcOfMs(START_MS), recordKey(slotOf(KEY), 1, KEY)];
const MEMBERS = [1, 2, 3, 4, 5, 6].map((id) => ({ id, zone: "", region: id < 6 ? "near" : "far" }));

/** Builds the siblings `a|b`. All are old and never expire, except `fresh`, `expired` and `lease` (in 100 ms). `cas` is conditional. */
function recordOf(names: string): Bytes {
  const versions = names.split("|").map((name, at): Version => {
    const [member, start] = name === "cas" ? [CAS_MEMBER, 0] : [name.charCodeAt(0), 1];
    const dot = { member, start, clock: name === "fresh" ? NOW : 10 + at };
    const expiryMs = { expired: 1, lease: START_MS + 100 }[name] ?? 0;
    return { dot, kind: "value", expiryMs, value: latin1Encode(name) };
  });
  const context = versions.reduce((all, { dot }) => contextWith(all, dot.member, dot.start, dot.clock), NONE);
  return encodeRecord(context, versions);
}

/** `context=a` is the token of a read of `a`, and `dot=a` that of its write, which names only the dot. */
function requestOf(kind: string, options: Record<string, string>): PutRequest {
  const { w = QUORUM, timeout = 1_000, ttl, dot, context = dot, receipt, ...rest } = options;
  const seen = { ...seenOf(recordOf(context ?? "a")), ...(dot === undefined ? {} : { vectorEntries: NONE }) };
  const plain = { kind, namespace: 1, key: KEY, value: latin1Encode("v"), durability: "fsync" };
  return {
    ...({ ...plain, fallbacks: "allow", ...rest } as PutRequest),
    context: context === undefined ? null : encodeToken({ cluster: 1, namespace: 1 }, KEY, seen),
    expiryMs: ttl === undefined ? 0 : START_MS + Number(ttl),
    w: w === "each" ? EACH_QUORUM : Number(w),
    timeoutMs: Number(timeout),
    wantReceipt: receipt !== "no",
  };
}

class ScriptedWrites {
  readonly #output: (string | { peer: number; writer: TestWriter })[] = [];
  /** The conditions that the script has declared with `given`, such as `disk-full` or `leaving 2`. */
  readonly #facts = new Set<string>();
  readonly #time = new ManualClock(START_MS);
  readonly #clock = new HybridClock(this.#time, 10_000, 0);
  readonly #topology = { epoch: 1, members: MEMBERS, regions: [] as object[] };
  readonly #place = { members: [1, 2, 3], extra: 0, fallbacks: [] as number[], since: 1 };
  /** Requests and callbacks that wait for the script to answer them, oldest first. */
  readonly #requests: { peer: number; name: string; id: number }[] = [];
  readonly #probes = MEMBERS.map((): ProbeWaiter[] => []);
  readonly #loads: (() => void)[] = [];
  readonly #appends: (() => void)[] = [];
  readonly #issuing: TimestampWaiter[] = [];
  readonly #last: {
    repair?: Resumable;
    waiter?: RegionWaiter | null;
    proposal?: WriteHandler;
    commit?: Commit;
  } = {};
  readonly #results: (WriteOutcome | PutResult)[] = [];
  readonly #rows = new Map<string, Bytes>();
  #clientWrites = 0;

  readonly #store = {
    withEntry: (key: Bytes, whole: boolean, handler: RecordHandler, tag: number) => {
      const row = this.#rows.get(key.join()) ?? null;
      if (whole && row !== null) this.#say("load values");
      const latest = whole || row === null ? row : metadataOf(row);
      const entry = { key, latest, committed: latest, corrupt: this.#is("corrupt"), corruption: 1 };
      this.#loads.push(() => handler.onEntry(tag, entry as KeyEntry));
      if (!this.#is("slow-loads")) this.#loads.pop()?.();
    },
    put: ({ key }: KeyEntry, record: Bytes, _: string, handler: RecordHandler, tag: number) => {
      const target = MEMBERS.find(({ id }) => hintKey("record", id, STORAGE_KEY).join() === key.join());
      const values = versionsOf(record).map(({ value }) => latin1Decode(value) || "tombstone");
      this.#say(`store ${values.join("|")}${target === undefined ? "" : ` for ${target.id}`}`);
      this.#rows.set(key.join(), record.slice());
      this.#appends.push(() => handler.onCommitted(tag, "fsync"));
    },
    replaceCorrupt: () => this.#say("replace"),
  };
  readonly #repairer = { repair: (_: KeyEntry, write: Resumable) => (this.#last.repair = write) };
  readonly #peers = {
    frameEpoch: 1,
    linked: (peer: number) => peer > 1 && !this.#is(`down ${peer}`) && !this.#is(`silent ${peer}`),
    reachable: (peer: number): boolean => this.#peers.linked(peer) && !this.#is(`leaving ${peer}`),
    roundTripMs: () => 0,
    writer: (peer: number) => {
      const writer = this.#isOpen(peer) ? new TestWriter() : null;
      if (writer !== null) this.#output.push({ peer, writer });
      return writer;
    },
  };
  readonly #deps = {
    self: 1,
    clusterHash: 1,
    limits: DEFAULT_LIMITS,
    topology: this.#topology,
    clock: this.#clock,
    store: this.#store,
    repairer: this.#repairer,
    peers: this.#peers,
    timers: new Timers(this.#time, { wakeAt: () => {} }),
    operations: new SlotTable(),
    counters: newCounters(),
    watching: { count: 0 },
    disk: { isStalled: false },
    budget: { onForeground: () => {} },
    ledger: { noteOverwritten: () => {} },
    hedges: { onRead: () => 900, penaltyMs: () => 0 },
    hotRequests: { onWrite: () => this.#clientWrites++ },
    isRecovering: () => false,
    lastPurgeClock: () => NOW,
    storable: () => "OK",
    writable: () => (this.#is("disk-full") ? "DISKFULL" : "OK"),
    placement: {
      namespace: () => ({}),
      policyOf: () => "siblings",
      electorateOf: () => this.#place,
      electorateIn: () => this.#place,
      replicasOf: () => this.#place.members,
      fallbacksOf: () => this.#place.fallbacks,
      sinceOf: () => this.#place.since,
      sinceIn: () => this.#place.since,
      isHandedOver: () => this.#is("handover"),
      decidesHere: () => !this.#is("far-decides"),
      regionChange: null,
    },
    issuer: {
      actorStart: 7,
      beginActor: () => 7,
      issue: (floor: number) => (this.#is("low-ceiling") ? 0 : this.#clock.issue(floor)),
      wait: (waiter: TimestampWaiter) => this.#issuing.push(waiter),
    },
    probes: {
      isSlow: () => false,
      watch: () => {},
      ask: (peer: number, waiter: ProbeWaiter) => {
        if (!this.#isOpen(peer)) return false;
        this.#say(`PROBE ${peer}`);
        this.#probes[peer]?.push(waiter);
        return true;
      },
    },
    hints: {
      copies: this.#store,
      repairer: this.#repairer,
      admits: (target: number) => (this.#is(`no-room ${target}`) ? "OVERLOADED" : "OK"),
      actorOf: () => 0,
      setActor: () => {},
      refer: (target: number) => this.#say(`hint for ${target}`),
      reportFallbackWrite: () => this.#say("warning"),
    },
    regions: {
      enqueue: (_: Bytes, waiter: RegionWaiter | null) => {
        if (this.#topology.regions.length === 0) return;
        this.#say("queue for far");
        (this.#last.waiter = waiter)?.onEnqueued("far");
      },
    },
  } as unknown as CoordinatorDeps;
  readonly #writes = new Writes(this.#deps, new RequestChecks(this.#deps), (_, handler) => {
    this.#say("propose");
    this.#last.proposal = handler;
  });

  /** Steps that run once for each member that they name. A reply answers that member's oldest open request. */
  readonly #ofMember: Record<string, (peer: number, word?: string) => unknown> = {
    probed: (peer, how) =>
      this.#probes[peer]?.shift()?.onProbed(peer, how !== "recovering", how === "low-ceiling" ? 0 : Infinity),
    read: (peer, names) =>
      this.#requester(peer, /read/).onReadReply(
        peer,
        "OK",
        false,
        names === undefined ? NONE : recordOf(names),
      ),
    "refuse-read": (peer, code) =>
      this.#requester(peer, /read/).onReadReply(peer, code as OutcomeCode, false, NONE),
    ack: (peer, reported) =>
      peer === 1 ? this.#appends.shift()?.() : this.#replicated(peer, "OK", false, reported),
    sibling: (peer, reported) => this.#replicated(peer, "OK", true, reported),
    refuse: (peer, code) => this.#replicated(peer, code as OutcomeCode, false),
    written: (peer, code) =>
      this.#requester(peer, /write|Regions/).onWritten(peer, code as OutcomeCode, false, "", null),
    down: (peer) => this.#notify((each) => each.onPeerDown(peer), `down ${peer}`),
    silent: (peer) => this.#notify((each) => each.onPeerSilent(peer), `silent ${peer}`),
    "bulk-down": (peer) => this.#notify((each) => each.onBulkDown(peer)),
  };

  readonly #steps: Record<string, (text: string, numbers: number[]) => unknown> = {
    put: (options) => this.#begin("put", options),
    delete: (options) => this.#begin("delete", options),
    expire: (options) => this.#begin("expire", options),
    given: (fact) => this.#facts.add(fact),
    end: (fact) => this.#facts.delete(fact),
    holds: (names) => this.#rows.set(STORAGE_KEY.join(), recordOf(names)),
    fallbacks: (_, fallbacks) => (this.#place.fallbacks = fallbacks),
    "two-regions": () => this.#topology.regions.push({ id: 1, name: "near" }, { id: 2, name: "far" }),
    "peers-epoch": (epoch) => (this.#peers.frameEpoch = Number(epoch)),
    watches: (count) => (this.#deps.watching.count = Number(count)),
    // Begins a new epoch, in which the key has moved unless the replicas are the same.
    replicas: (_, members) => {
      const since = ++this.#topology.epoch;
      if (members.join() !== this.#place.members.join()) Object.assign(this.#place, { members, since });
      this.#notify((each) => each.onTopology());
    },
    pass: (ms) => {
      this.#time.pass(Number(ms));
      this.#deps.timers.onAlarm();
    },
    stall: () => {
      Object.assign(this.#deps.disk, { isStalled: true });
      this.#notify((each) => each.onDiskStalled());
    },
    "raise-ceiling": () => {
      this.#facts.delete("low-ceiling");
      for (const waiter of this.#issuing.splice(0)) waiter.onCeilingRaised();
    },
    loaded: () => this.#loads.shift()?.(),
    repair: (outcome) => this.#last.repair?.resume(outcome === "finds no copy" ? 1 : 0),
    "far-acks": () => this.#last.waiter?.onReachedRegion("far", true),
    decided: (code) => refuse(this.#last.proposal as WriteHandler, { code: code as OutcomeCode, text: "" }),
    commit: (names) => {
      const place = { storageKey: STORAGE_KEY, replicas: [1], fallbacks: [], w: 1, extra: 0, epoch: 1 };
      this.#last.commit = new Commit(this.#deps, place);
      this.#last.commit.send(1, NOW, recordOf(names), () => this.#say("wake proposer"));
    },
    "stop-commit": () => this.#last.commit?.stop(1),
    show: (name) => this.#say(String(this.#shown()[name])),
  };

  /** Runs one step, and returns what the member did: messages in capitals with their receivers, local actions, and result codes. */
  run(step: string): string {
    const [verb = "", ...words] = step.split(" ");
    const [numbers, ofMember] = [words.map(Number).filter(Number.isInteger), this.#ofMember[verb]];
    this.#clock.raiseCeiling(Infinity);
    if (ofMember !== undefined) for (const peer of numbers) ofMember(peer, words[numbers.length]);
    else (this.#steps[verb] ?? unreachable(`unknown step: ${verb}`))(words.join(" "), numbers);
    const texts = this.#output
      .splice(0)
      .map((each) => (typeof each === "string" ? each : this.#sent(each.peer, each.writer)));
    // Shortens "READ 2, READ 3" to "READ 2 3".
    return texts.join(", ").replaceAll(/, ([A-Z_]+)(?<=\b\1 \d, \1)/g, "") || "nothing";
  }

  #shown(): Record<string, unknown> {
    const row = this.#rows.get(STORAGE_KEY.join()) ?? recordOf("a");
    const [{ dot, expiryMs }] = versionsOf(row) as [Version];
    const receipts = this.#results.map((each) => ("receipt" in each ? each.receipt : each.written));
    return {
      ...this.#results.at(-1),
      ...receipts.at(-1),
      receipts: receipts.map((receipt) => (receipt === null ? "no" : "yes")),
      dot: `actor ${dot.start} at tick ${dot.clock - NOW}`,
      ttl: expiryMs - START_MS,
      vectorEntries: contextCount(row),
      operations: this.#deps.operations.size,
      failures: [...this.#deps.counters.failures.values()].reduce((sum, count) => sum + count, 0),
      "client writes": this.#clientWrites,
    };
  }

  #begin(kind: string, text: string): void {
    const options = Object.fromEntries(text.split(" ").map((word) => word.split("=") as [string, string]));
    const [request, isLocal] = [requestOf(kind, options), options["from"] !== "peer"];
    const onWriteEnd = (end: WriteOutcome | PutResult): void => {
      this.#results.push(end);
      this.#say(end.code);
    };
    const local = new LocalWriteHandler(this.#deps, request, { onPut: (_, end) => onWriteEnd(end) }, 0);
    this.#writes.begin(request, isLocal ? local : { onWriteEnd }, isLocal);
  }

  #sent(peer: number, writer: TestWriter): string {
    const recorder = newRecorder();
    new MessageDecoder(recorder).decode(writer.written(), 0, writer.end, recorder);
    const { name, fields } = recorder.messages[0] ?? unreachable("the message is malformed");
    this.#requests.push({ peer, name, id: Number(fields["id"]) });
    const target = "target" in fields ? ` for ${Number(fields["target"])}` : "";
    return `${name.replaceAll(/[A-Z]/g, "_$&").toUpperCase()} ${peer}${target}`;
  }

  #requester(peer: number, name: RegExp): AnyOperation {
    const at = this.#requests.findIndex((each) => each.peer === peer && name.test(each.name));
    if (at < 0) throw new Error(`member ${peer} has no request to answer`);
    return this.#deps.operations.get(this.#requests.splice(at, 1)[0]?.id ?? 0) ?? this.#requester(peer, name);
  }

  #replicated(peer: number, code: OutcomeCode, isSibling: boolean, reported?: string): void {
    const vectorEntries = reported === undefined ? NONE : contextOf(recordOf(reported));
    this.#requester(peer, /replicate|hint/).onReplicated(peer, code, true, isSibling, vectorEntries);
  }

  #notify(visit: (operation: AnyOperation) => void, fact = ""): void {
    this.#facts.add(fact);
    this.#deps.operations.forEach(visit);
  }

  readonly #is = (fact: string): boolean => this.#facts.has(fact);
  readonly #isOpen = (peer: number) =>
    peer > 1 && !this.#is(`down ${peer}`) && !this.#is(`full-link ${peer}`);
  readonly #say = (text: string): void => void this.#output.push(text);
}

/** Splits a table into titles and steps. The lines beneath a title are indented, and their steps are separated by ` / `. */
export function scripts(table: string): [title: string, steps: string[]][] {
  const rows = table.trim().split(/\n+(?=\S)/);
  return rows.map((row) => row.split(/\n +| \/ /)).map(([title = "", ...steps]) => [title, steps]);
}

/** Runs the steps and returns them. In each `step -> output`, the output is replaced by all that the member really did in that step. */
export function played(steps: readonly string[]): string[] {
  const member = new ScriptedWrites();
  return steps.map((step) => {
    const [action = "", expected] = step.split(" -> ");
    const output = member.run(action);
    return expected === undefined ? action : `${action} -> ${output}`;
  });
}
