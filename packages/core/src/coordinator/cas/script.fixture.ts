/**
 * Runs the conditional requests of member 1 against a script, which plays its clients, peers, acceptor and disk.
 *
 * A script has steps of the form `input > output`, separated by semicolons or lines. A step without `>` must cause no output.
 * - An input is a verb of `#verbs`, or a reply: with `2,3 OK`, these members answer their latest request (`to=1`: their first).
 * - The output lists requests with their receivers (omitted if they are 1,2,3), and results. RO_PREPARE is a PREPARE without a ballot.
 */
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { unreachable } from "../../base/assert.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { SlotTable } from "../../base/slot-table.ts";
import { latin1Decode, latin1Encode } from "../../base/utf8.ts";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import { Timers } from "../../control/timers.ts";
import { type ConflictPolicy, SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import type { PaxosProposal } from "../../algorithms/paxos/acceptor.ts";
import { type Ballot, NO_BALLOT, isBallot } from "../../algorithms/paxos/ballot.ts";
import { TOY_PROGRAMS, toyChange } from "../../ports/toy-programs.ts";
import type { LinkChannel } from "../../ports/transport.ts";
import type { AcceptorClient } from "../../replication/replica/cas-acceptor.ts";
import type { AnyOperation } from "../../replication/replica/operation.ts";
import { FUTURE, NOW, recordOf } from "../../scenarios/forged-messages.fixture.ts";
import type { KeyEntry } from "../../storage/records/key-entry.ts";
import { decodeToken } from "../../algorithms/version/context-token.ts";
import { HLC_TICKS, HybridClock, msOfHlc } from "../../algorithms/version/hlc.ts";
import { ManualClock } from "../../algorithms/version/manual-clock.fixture.ts";
import { updateTtl } from "../../algorithms/version/reconcile.ts";
import { DECISION_STATUSES } from "../../wire/conditional.ts";
import { MessageDecoder } from "../../wire/message-decoder.ts";
import { TestWriter, newRecorder } from "../../wire/wire.fixture.ts";
import { type CoordinatorDeps, newCounters } from "../operation/coordination.ts";
import { RequestChecks } from "../operation/request-checks.ts";
import {
  BLANK_CONDITIONAL,
  type ConditionalRequest,
  type ConditionalResult,
} from "../request/conditional.ts";
import { failedOutcome } from "./conditional-job.ts";
import { Conditionals } from "./conditionals.ts";

/** The words of an input after the first, each with the text that follows its `=`. */
type Options = Partial<Record<string, string>>;
type Reply = (code: OutcomeCode, options: Options) => void;
type Stub<Part> = Part extends (...values: never[]) => unknown ? Part : Partial<Part>;
type Stubs = { [Name in keyof CoordinatorDeps]?: Stub<CoordinatorDeps[Name]> };

const PLAIN = recordOf([2], NOW - 9);
const RECORDS: Record<string, Bytes> = {
  none: EMPTY_BYTES,
  plain: PLAIN,
  truncated: PLAIN.subarray(0, -1),
  siblings: recordOf([2, 3], NOW - 9),
  huge: recordOf([2], NOW - 9, "x".repeat(70_000)),
  expired: updateTtl(PLAIN, 0, 1, { clock: NOW - 8, member: 4 }),
  expiring: updateTtl(PLAIN, 0, msOfHlc(NOW) + 1, { clock: NOW - 8, member: 4 }),
};

/** The words that describe a request. */
const REQUESTS: Record<string, Partial<ConditionalRequest>> = {
  read: { want: "record" },
  put: { change: "put", want: "before" },
  create: { change: "put", want: "before", condition: "absent" },
  delete: { change: "delete" },
  increment: toyChange("increment"),
  "costly-if-present": { ...toyChange("burn", 10_000), condition: "present" },
  large: { value: new Uint8Array(600) },
  oversized: { value: new Uint8Array(1_001) },
  huge: { value: new Uint8Array(200_000) },
  "within-10ms": { timeoutMs: 10 },
  "want-receipt": { wantReceipt: true, want: "record" },
  system: { namespace: SYSTEM_NAMESPACE },
  "other-key": { key: latin1Encode("other") },
};

/** Returns the first step of `script` whose output differs from the expected output, or null if there is none. */
export function firstDeviation(script: string): string | null {
  const member = new ScriptedMember();
  for (const [index, step] of script.split(/[;\n]/).entries()) {
    const [input = "", expected = ""] = step.trim().split(" > ");
    const output = input === "" ? "" : member.step(input);
    if (output !== expected) return `step ${index + 1}, "${step.trim()}", gives "${output}"`;
  }
  return null;
}

class ScriptedMember {
  readonly #time = new ManualClock(msOfHlc(NOW), 1_000);
  readonly #clock = new HybridClock(this.#time, 10_000, 0);
  readonly #topology = { epoch: 1, members: [], region: 1, regions: [{ id: 1, name: "here" }] };
  readonly #decision = { regions: [1], since: 0, actorEpoch: 0 };
  readonly #entry = { corrupt: false, committed: null as Bytes | null, latest: null };
  readonly #disk = { isStalled: false };
  readonly #slow = new Set<number>();
  readonly #unreachable = new Set([1]);
  readonly #settings: Options = {};
  /** Callbacks that wait for `release`, and values for `show`. */
  readonly #held: (() => void)[] = [];
  readonly #notes: [name: string, value: string | number][] = [];
  readonly #requests: { to: number; reply: Reply }[] = [];
  readonly #unread: (() => void)[] = [];
  readonly #output: { name: string; to: number[]; flags: string }[] = [];
  #replicas = [1, 2, 3];
  #since = 1;
  #lastId = 0;
  #lastRequest: ConditionalRequest | null = null;
  #lastProposal: PaxosProposal | null = null;
  #lastText = "";

  readonly #deps = {
    self: 1,
    clusterHash: 1,
    clock: this.#clock,
    topology: this.#topology as object,
    disk: this.#disk,
    timers: new Timers(this.#time, { wakeAt: () => undefined }),
    operations: new SlotTable<AnyOperation>(),
    limits: { ...DEFAULT_LIMITS, bulkBytesMin: 500, maxValueBytes: 1_000, proposersMax: 1 },
    programs: TOY_PROGRAMS,
    counters: newCounters(),
    deciding: { count: 0 },
    watching: { count: 0 },
    // Backoffs take their longest time: 2 ms, then 4 ms.
    random: { u32: () => 0xffff_ffff },
    lateMs: () => 0,
    isRecovering: () => false,
    storable: () => "OK",
    writable: (mayUseReserve) => (mayUseReserve ? "OK" : ((this.#settings["puts"] ?? "OK") as OutcomeCode)),
    hints: { refer: () => undefined },
    regions: { enqueue: () => undefined },
    hedges: { onRead: () => 25, penaltyMs: () => 0 },
    repairer: { repair: () => this.#say("REPAIR") },
    budget: { onForeground: (ms) => this.#notes.push(["latencies", ms]) },
    hotRequests: {
      onRead: () => this.#notes.push(["hot", "read"]),
      onWrite: () => this.#notes.push(["hot", "write"]),
    },
    ledger: {
      noteDisplaced: () => this.#say("LOG"),
      noteOverwritten: () => this.#say("LOG"),
      whenStored: (stored) => this.#held.push(stored),
    },
    issuer: {
      issue: (floor) => (this.#settings["hold"] === "timestamps" ? 0 : this.#clock.issue(floor)),
      wait: (waiter) => this.#held.push(() => waiter.onCeilingRaised()),
    },
    probes: {
      isSlow: (id) => this.#slow.has(id),
      watch: (id) => this.#notes.push(["probed", id]),
      passOver: (id) => this.#notes.push(["overtaken", id]),
      onOvertaken: (id) => this.#notes.push(["overtaken", id]),
    },
    rollbacks: { floorOf: () => 0 },
    peers: {
      reachable: (id) => !this.#unreachable.has(id),
      linked: (id) => !this.#unreachable.has(id),
      writer: (id, channel) => (this.#unreachable.has(id) ? null : this.#writer(id, channel)),
      replyWriter: (id, channel) => this.#writer(id, channel),
      roundTripMs: () => 100,
      session: () => 1,
    },
    placement: {
      regionChange: null,
      namespace: (id) => ({ id, name: "default", policy: "siblings", n: 3 }),
      policyOf: () => (this.#settings["policy"] ?? "siblings") as ConflictPolicy,
      electorateOf: () => ({ members: this.#replicas, extra: 0 }),
      electorateIn: () => ({ members: this.#replicas, extra: 0 }),
      electorateOfRecordKey: () => ({ members: this.#replicas, extra: 0 }),
      fallbacksOf: () => [],
      acceptorsOf: () => [{ members: this.#replicas, extra: 0 }],
      ballotEpochOf: () => this.#since,
      sinceOf: () => this.#since,
      decisionOf: () => this.#decision,
      decisionOfRecordKey: () => this.#decision,
      decidesHere: () => this.#decision.regions[0] === 1 && !("takeover" in this.#settings),
      decidersOfRecordKey: () => (this.#decision.regions[0] === 1 ? this.#replicas : [4, 5, 6]),
      isInTakeover: () => "takeover" in this.#settings,
      isHandedOver: () => false,
    },
    acceptor: {
      prepare: (ballot, _key, _metadata, client) => this.#onPrepare(1, ballot, client),
      accept: (flags, _key, proposal, client) => this.#onAccept(1, flags, proposal, client),
    },
    store: {
      withEntry: (_key, _whole, handler, tag) => {
        const serve = () => handler.onEntry(tag, this.#entry as KeyEntry);
        if (this.#settings["hold"] === "reads") this.#held.push(serve);
        else serve();
      },
      put: (_entry, record, durability, handler, tag) =>
        this.#request("COMMIT", 1, {}, () => {
          this.#entry.committed = record;
          handler.onCommitted(tag, durability);
        }),
    },
  } satisfies Stubs as unknown as CoordinatorDeps;
  readonly #conditionals = new Conditionals(this.#deps, new RequestChecks(this.#deps));

  readonly #verbs: Record<string, (subject: string, options: Options) => unknown> = {
    // A request, in the words of `REQUESTS`, arrives from a client or from a peer. `id=1` repeats the first request of the peer.
    client: (_, options) => {
      const onConditional = (_tag: number, { code, text, read, receipt }: ConditionalResult) => {
        this.#lastText = text;
        this.#say(code, { "with record": read !== null, "with receipt": receipt !== null });
      };
      this.#conditionals.begin(this.#requestOf(options), { onConditional }, 0);
    },
    peer: (_, options) => {
      const request = this.#requestOf(options);
      const id = NOW + Number(options["id"] ?? ++this.#lastId);
      this.#conditionals.onForwarded(9, 1, this.#clock.reading() + request.timeoutMs * HLC_TICKS, request, {
        id: "abandoned" in options ? 1 : id,
        floor: 0,
        after: "follows" in options ? id - 1 : 0,
        mustRecord: "must-record" in options,
        run: 0,
        carried: RECORDS[options["carries"] ?? ""] ?? null,
      });
    },
    // `puts=CODE` refuses puts, `hold=reads|timestamps` lasts until `release`, and `acceptor=CODE` makes member 1 answer immediately.
    set: (_, options) => Object.assign(this.#settings, options),
    release: () => {
      delete this.#settings["hold"];
      for (const resume of this.#held.splice(0)) resume();
    },
    stored: (name) =>
      Object.assign(this.#entry, { committed: RECORDS[name] ?? null, corrupt: name === "corrupt" }),
    stall: () => this.#notify("onDiskStalled", 0, () => (this.#disk.isStalled = true)),
    replicas: (ids) => (this.#replicas = ids === "none" ? [] : ids.split(",").map(Number)),
    "other-region-decides": () => (this.#decision.regions = [2]),
    "new-run": () => (this.#decision.since = ++this.#decision.actorEpoch),
    // Both announce a new topology. A fence also voids the votes of the key's replicas.
    topology: () => this.#notify("onTopology", 0, () => this.#topology.epoch++),
    fence: () => this.#notify("onTopology", 0, () => (this.#since = ++this.#topology.epoch)),
    slow: (id) => this.#notify("onPeerSlow", +id, () => this.#slow.add(+id)),
    silent: (id) => this.#notify("onPeerSilent", +id, () => this.#unreachable.add(+id)),
    down: (id) => this.#notify("onPeerDown", +id, () => this.#unreachable.add(+id)),
    up: (id) => this.#unreachable.delete(+id),
    "bulk-down": (id) => this.#notify("onBulkDown", +id),
    forgot: (id) => this.#notify("onPeerLostData", +id),
    "spend-hedges": () => Array.from({ length: 100 }, () => this.#conditionals.hedges.tryHedge()),
    // Timers fire on time during a wait, but only at the end of a pause.
    wait: (ms) => Array.from({ length: +ms }, () => this.#pass(1)),
    pause: (ms) => this.#pass(+ms),
    // The text of the last result must contain these words.
    says: (_, words) =>
      (this.#lastText || "no text").includes(Object.keys(words).join(" ")) ||
      this.#say(`says ${this.#lastText}`),
    show: (name) => this.#say(this.#valuesOf(name).join() || "none"),
    distinct: (name) => this.#say(String(new Set(this.#valuesOf(name)).size)),
  };

  constructor() {
    this.#clock.raiseCeiling(FUTURE);
  }

  step(input: string): string {
    const [verb = "", ...words] = input.split(" ");
    const options = Object.fromEntries(words.map((word) => word.split("="))) as Options;
    if (verb in this.#verbs) this.#verbs[verb]?.(words[0] ?? "", options);
    else
      for (const id of verb.split(",")) {
        const request = this.#requests.filter(({ to }) => to === +id).at(Number(options["to"] ?? 0) - 1);
        (request ?? unreachable(`${id} has no request`)).reply(words[0] as OutcomeCode, options);
      }
    for (const read of this.#unread.splice(0)) read();
    const texts = this.#output
      .splice(0)
      .map(({ name, to, flags }) => [name, to.sort((a, b) => a - b).join(), flags]);
    return texts.map((parts) => parts.filter((part) => part !== "" && part !== "1,2,3").join(" ")).join(", ");
  }

  #pass(ms: number): void {
    this.#time.pass(ms);
    this.#deps.timers.onAlarm();
  }

  #notify(
    event: Extract<keyof AnyOperation, `on${"Peer" | "Bulk" | "Disk" | "Topology"}${string}`>,
    peer: number,
    change?: () => void,
  ): void {
    change?.();
    this.#deps.operations.forEach((operation) => operation[event](peer));
  }

  #valuesOf(name: string): (string | number)[] {
    const { counters, operations } = this.#deps;
    const gauges: Record<string, (string | number)[]> = {
      operations: [operations.size],
      requests: [counters.conditionals],
      repeats: [counters.repeatedConditionals],
      failures: [...counters.failures.keys()],
      "tolerated-ms": [this.#conditionals.hedges.toleratedMs],
    };
    return gauges[name] ?? this.#notes.filter(([noted]) => noted === name).map(([, value]) => value);
  }

  #requestOf(options: Options): ConditionalRequest {
    const follows = "follows" in options ? this.#lastRequest : null;
    this.#lastRequest = {
      ...BLANK_CONDITIONAL,
      namespace: 1,
      key: latin1Encode("k"),
      timeoutMs: 5_000,
      follows,
    };
    for (const word of Object.keys(options)) Object.assign(this.#lastRequest, REQUESTS[word]);
    return this.#lastRequest;
  }

  /** Adds to the output. The same request to several members in a row becomes one item. */
  #say(name: string, marks: Record<string, boolean> = {}, to = 0): void {
    for (const read of this.#unread.splice(0)) read();
    const flags = Object.keys(marks)
      .filter((mark) => marks[mark])
      .join(" ");
    const last = this.#output.at(-1);
    if (to !== 0 && last?.name === name && last.flags === flags && !last.to.includes(to)) last.to.push(to);
    else this.#output.push({ name, to: to === 0 ? [] : [to], flags });
  }

  #request(name: string, to: number, marks: Record<string, boolean>, reply: Reply): void {
    this.#say(name, marks, to);
    this.#requests.push({ to, reply });
    const code = this.#settings["acceptor"];
    if (to === 1 && code !== undefined) reply(code as OutcomeCode, this.#settings);
  }

  /** A reply reports the last proposal if it says `accepted`, and another record than that of member 1 with `has=NAME`. */
  #onPrepare(to: number, ballot: Ballot, client: AcceptorClient): void {
    this.#request(isBallot(ballot) ? "PREPARE" : "RO_PREPARE", to, {}, (code, options) => {
      const last = "accepted" in options ? this.#lastProposal : null;
      client.onPrepared(code, {
        promised: "far-ahead" in options ? { ...ballot, clock: FUTURE } : (last?.next ?? NO_BALLOT),
        accepted: last?.ballot ?? NO_BALLOT,
        actorFloor: 0,
        outcomes: last?.outcomes ?? EMPTY_BYTES,
        unfinished: last !== null && "uncommitted" in options ? last.record : EMPTY_BYTES,
        same: !("has" in options),
        committed: recordIn(options),
      });
    });
  }

  #onAccept(to: number, flags: number, proposal: PaxosProposal, client: AcceptorClient): void {
    this.#lastProposal = proposal;
    this.#request("ACCEPT", to, { repairs: flags !== 0 }, (code) => client.onAccepted(code, NO_BALLOT));
  }

  /** A writer for one message, which is decoded before the next output. */
  #writer(to: number, channel: LinkChannel): TestWriter {
    const [writer, recorder, bulk] = [new TestWriter(), newRecorder(), channel === "bulk"];
    const { operations } = this.#deps;
    const clientOf = (id: number): AcceptorClient => ({
      onPrepared: (...reply) => operations.get(id)?.onPrepared(to, ...reply),
      onAccepted: (...reply) => operations.get(id)?.onAccepted(to, ...reply),
    });
    const decoder = new MessageDecoder({
      ...recorder,
      onPrepare: (_, id, _deadline, ballot) => this.#onPrepare(to, ballot, clientOf(id)),
      onAccept: (_, id, _deadline, flags, _key, proposal) =>
        this.#onAccept(to, flags, proposal, clientOf(id)),
      onRead: (_, id) =>
        this.#request("READ", to, {}, (code) =>
          operations.get(id)?.onReadReply(to, code, false, EMPTY_BYTES),
        ),
      onReplicate: (_, id) =>
        this.#request("COMMIT", to, {}, (code) =>
          operations.get(id)?.onReplicated(to, code, true, false, EMPTY_BYTES),
        ),
      onConditional: (_, id, _deadline, _request, { mustRecord, floor }) => {
        this.#notes.push(["floors", floor]);
        this.#request("ASK", to, { "must-record": mustRecord, bulk }, (code, options) => {
          const decisionStatus = DECISION_STATUSES.find((each) => each in options) ?? "unrecorded";
          const outcome = failedOutcome(this.#deps, code, `the text of member-${to}`);
          operations
            .get(id)
            ?.onConditionalDone(to, { ...outcome, decisionStatus, record: recordIn(options) });
        });
      },
      onConditionalDone: (_, _id, { code, text, decisionStatus, receipt }) => {
        this.#lastText = text;
        if (receipt !== null) this.#notes.push(["tokens", kindOf(receipt.token)]);
        this.#say(code, {
          [decisionStatus]: decisionStatus !== "unrecorded",
          "with receipt": receipt !== null,
          bulk,
        });
      },
    });
    this.#unread.push(() => decoder.decode(writer.written(), 0, writer.end, recorder));
    return writer;
  }
}

function kindOf(token: Bytes): string {
  const seen = decodeToken({ cluster: 1, namespace: 1 }, latin1Encode("k"), latin1Decode(token));
  return seen?.isDeleted === false && seen.dots.length > 0 ? "value" : "no value";
}

function recordIn(options: Options): Bytes {
  return RECORDS[options["has"] ?? ""] ?? EMPTY_BYTES;
}
