/**
 * Runs the commands of a transcript on a test cluster, and writes beneath each command the messages between
 * members and the client's reply. Lines that begin with a space are output; `#` begins a comment. The
 * transcripts are in `packages/core/transcripts`, whose README lists the commands.
 */
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import { DEFAULT_LIMITS } from "../model/limits.ts";
import type { ConditionalResult } from "../coordinator/request/conditional.ts";
import type { GetResult, PutRequest, PutResult, ReadRepair } from "../coordinator/request/request.ts";
import type { ConflictPolicy } from "../model/namespace.ts";
import { QUORUM } from "../algorithms/quorum/needed.ts";
import { partitionOfSlot } from "../algorithms/ring/placement.ts";
import { fromAll } from "../algorithms/ring/regions.ts";
import { slotOf } from "../algorithms/ring/slot.ts";
import { isRecordKey } from "../storage/keyspace.ts";
import { awaitedHere } from "../cluster/topology/handovers.ts";
import type { TopologyRequest } from "../cluster/topology/topology-request.ts";
import { ChangeReaders } from "./change-readers.fixture.ts";
import { type Answer, TestCluster } from "./cluster.fixture.ts";
import { type ConditionalOptions, isAccepted, propose } from "./conditional.fixture.ts";
import { running } from "../fixtures/cluster/fake-peer.fixture.ts";
import { MessageText } from "./message-text.fixture.ts";
import { askPage } from "./scan.fixture.ts";

interface Command {
  readonly subject: string;
  readonly options: ReadonlyMap<string, string>;
}

/** A request in flight. `text` formats its result, or returns null while there is none. */
interface Pending {
  readonly title: string;
  readonly text: () => string | null;
}

const DAY_MS = 86_400_000;

export class Transcript {
  readonly #lines: string[] = [];
  readonly #messages = new MessageText((line) => {
    if (this.#followed === 0) this.#say(line);
  });
  /** The member whose background calls are shown instead of all messages; 0 for none. */
  #followed = 0;
  #epoch = 1;
  #cluster = new TestCluster(1);
  #readers = new ChangeReaders(this.#cluster);
  #pending: Pending[] = [];
  #context: string | null = null;
  #isHeld = false;

  /** Runs the commands in `text`, and returns the transcript with freshly generated output. */
  run(text: string): string {
    for (const line of text.split("\n")) {
      if (line.startsWith(" ")) continue;
      this.#lines.push(line);
      const [verb = "", ...words] = line.split(" ").filter((word) => word !== "");
      if (verb === "" || verb === "#") continue;
      const options = new Map(
        words.slice(1).map((word) => [word.split("=")[0] ?? "", word.split("=")[1] ?? ""]),
      );
      const run = this.#verbs[verb];
      if (run === undefined) throw new Error(`unknown transcript command: ${verb}`);
      run({ subject: words[0] ?? "", options });
      if (!this.#isHeld) this.#finish();
    }
    return counted(this.#lines).join("\n");
  }

  readonly #verbs: Readonly<Record<string, (command: Command) => void>> = {
    cluster: ({ subject, options }) => this.#form(Number(subject), options),
    replicas: ({ subject }) => {
      const { topology } = this.#cluster;
      const partition = partitionOfSlot(slotOf(latin1Encode(subject)), topology.preferenceLists.length);
      for (const { preferenceLists } of fromAll(topology)) {
        const { replicas = [], fallbacks = [] } = preferenceLists[partition] ?? {};
        this.#say(
          `replicas ${replicas.join(" ")}${fallbacks.length === 0 ? "" : `, fallbacks ${fallbacks.join(" ")}`}`,
        );
      }
    },
    policy: ({ subject }) =>
      this.#change({ kind: "policy", namespace: 1, policy: subject as ConflictPolicy }),
    put: (command) => this.#put(command, "put"),
    delete: (command) => this.#put(command, "delete"),
    expire: (command) => this.#put(command, "expire"),
    get: (command) => this.#get(command),
    create: (command) =>
      this.#decide(command, { condition: "absent", change: "put", value: valueOf(command) }),
    add: (command) =>
      this.#decide(command, { change: "apply", value: `add ${command.options.get("amount")}` }),
    increment: (command) => this.#decide(command, { change: "apply", value: "increment 1" }),
    serial: (command) => this.#decide(command, { want: "record" }),
    scan: ({ options }) => {
      const answer = askPage(this.#cluster, atOf(options), 0, { count: 100 });
      this.#wait("scan", () =>
        answer.result === null ? null : `${answer.result.code}: ${answer.result.keys.join(" ")}`,
      );
    },
    namespace: ({ subject, options }) => {
      let text: string | null = null;
      const onNamespaceCreated = (_tag: number, code: string): void => void (text = code);
      const request = { name: subject, policy: "siblings", n: 3, timeoutMs: 2_000 };
      this.#cluster.at(atOf(options)).member?.createNamespace(request, { onNamespaceCreated }, 0);
      this.#wait(`namespace ${subject}`, () => text);
    },
    "delete-namespace": ({ subject }) => this.#change({ kind: "delete", namespace: Number(subject) }),
    backup: () => this.#readers.beginBackup(),
    journal: ({ subject }) => this.#say(this.#readers.journal(Number(subject))),
    export: ({ subject, options }) => this.#say(this.#readers.export(atOf(options), subject)),
    lag: ({ subject }) => this.#say(this.#readers.lag(Number(subject))),
    feed: ({ subject }) =>
      subject === "open" ? this.#readers.openFeed() : this.#say(this.#readers.readFeed()),
    follow: ({ subject }) => {
      this.#followed = Number(subject);
      this.#messages.onCallLine = (caller, line) => {
        this.#showEpoch();
        if (caller === this.#followed) this.#say(line);
      };
    },
    join: ({ subject }) =>
      this.#say(`${this.#cluster.join(subject).trim()}, member ${this.#cluster.members.length}`),
    "add-region": ({ subject }) => this.#change({ kind: "add-region", region: subject }),
    decide: ({ subject }) => this.#change({ kind: "decide", namespace: 1, regions: [subject] }),
    "set-weight": ({ subject, options }) =>
      this.#change({ kind: "weigh", member: atOf(options), weight: Number(subject) }),
    lost: ({ subject }) => this.#change({ kind: "remove", member: Number(subject), state: "lost" }),
    users: ({ subject }) => {
      const { users } = running(this.#cluster.at(Number(subject)));
      users.watch({
        saved: null,
        versionOf: () => 0,
        onChanged: () => this.#say(`member ${subject} knows the users`),
      });
    },
    stored: ({ subject }) => {
      const isOfKey = (name: string): boolean => name.endsWith(subject) && isRecordKey(latin1Encode(name));
      const holders = this.#cluster.members.filter(({ storage }) => [...storage.rows.keys()].some(isOfKey));
      this.#say(
        holders.length === 0 ? "on no disk" : `on the disks of ${holders.map(({ id }) => id).join(" ")}`,
      );
    },
    accepted: ({ subject }) => {
      const holders = this.#cluster.members.filter(({ storage }) =>
        [...storage.rows].some(([name, row]) => name.endsWith(subject) && isAccepted(row)),
      );
      this.#say(`acceptors that store a value: ${holders.map(({ id }) => id).join(" ") || "none"}`);
    },
    clock: ({ subject, options }) => {
      this.#cluster.at(atOf(options)).wallOffsetMs = Number(subject.replace("h", "")) * (DAY_MS / 24);
      this.#cluster.run(1_000);
    },
    kill: ({ subject }) => this.#cluster.at(Number(subject)).kill(),
    leave: ({ subject }) => this.#cluster.at(Number(subject)).member?.leave(),
    start: ({ subject }) => {
      this.#cluster.at(Number(subject)).boot();
      this.#cluster.run(3_000);
    },
    empty: ({ subject }) => this.#cluster.at(Number(subject)).storage.rows.clear(),
    "fill-disk": ({ subject }) => {
      this.#cluster.at(Number(subject)).freeBytes = DEFAULT_LIMITS.diskReserveBytes;
      this.#cluster.run(2 * DEFAULT_LIMITS.pingEveryMs);
    },
    corrupt: ({ subject, options }) => this.#cluster.at(atOf(options)).corrupt(subject),
    cut: ({ subject }) => {
      const [a = 0, b = 0] = subject.split("-").map(Number);
      this.#cluster.cut(a, b);
      this.#cluster.run(700);
    },
    "cut-region": ({ subject }) => {
      const ids = this.#cluster.topology.members.map(({ id, region }) => [id, region === subject] as const);
      for (const [a, isIn] of ids) for (const [b, isToo] of ids) if (isIn && !isToo) this.#cluster.cut(a, b);
      this.#cluster.run(700);
    },
    heal: () => {
      this.#cluster.heal(3_000);
    },
    "slow-disk": ({ subject }) => (this.#cluster.at(Number(subject)).storage.held = true),
    "restore-disk": ({ subject }) => (this.#cluster.at(Number(subject)).storage.held = false),
    stop: ({ subject }) => (this.#cluster.at(Number(subject)).isAsleep = true),
    resume: ({ subject }) => (this.#cluster.at(Number(subject)).isAsleep = false),
    pass: ({ subject }) => {
      for (let ms = 0; ms < Number(subject.replace("ms", "")); ms += 10) {
        this.#cluster.run(10);
        this.#showEpoch();
      }
    },
    together: () => (this.#isHeld = true),
    go: () => (this.#isHeld = false),
    links: ({ subject }) => (this.#messages.showsLinks = subject === "on"),
  };

  #say(text: string): void {
    this.#lines.push(`  ${text}`);
  }

  #change(request: TopologyRequest): void {
    this.#say(this.#cluster.change(1, request).trim());
    this.#showEpoch();
  }

  /**
   * While a member is followed, shows each new topology: the moves in its region, and the handovers between
   * regions.
   */
  #showEpoch(): void {
    const topology = this.#cluster.members[this.#followed - 1]?.member?.topology;
    if (topology === undefined || topology.epoch === this.#epoch) return;
    this.#epoch = topology.epoch;
    const moves = topology.preferenceLists.flatMap(({ replicas, move }, partition) =>
      move === undefined
        ? []
        : [`partition ${partition} at ${replicas.join(" ")}, member ${move.member} ${move.stage}`],
    );
    const handovers = awaitedHere(topology).map(
      ({ from, to, ready }) =>
        `region ${to.join()} takes over from region ${from.join()}, ready: ${ready.join(" ") || "none"}`,
    );
    this.#say(`epoch ${topology.epoch}: ${[...moves, ...handovers].join("; ") || "nothing in progress"}`);
  }

  #form(members: number, options: ReadonlyMap<string, string>): void {
    const isOn = (name: string): boolean => options.get(name) === "on";
    this.#cluster = new TestCluster(
      members,
      {
        maxFallbacks: members > 3 && !options.has("regions") ? 2 : 0,
        hintsMax: isOn("hints") ? DEFAULT_LIMITS.hintsMax : 0,
        ...(isOn("gc") ? { recordAgeMsMax: 2_000 } : {}),
        ...(isOn("streaming") ? { streamKeysMin: 1 } : {}),
        repairIntervalMs: isOn("exchanges") ? 4_000 : DAY_MS,
        // Disable the caches unless asked, so that records are read from disk and corruption is found.
        ...(isOn("cache") ? {} : { valueCacheBytesMax: 0, contextCacheEntriesMax: 1 }),
      },
      (options.get("policy") ?? "siblings") as ConflictPolicy,
      Number(options.get("regions") ?? 1),
    );
    this.#cluster.hasCertificates = isOn("tls");
    // A majority of regions takes a `strong` namespace over shortly after the cluster has formed.
    if (isOn("majority")) this.#cluster.run(3_000);
    this.#readers = new ChangeReaders(this.#cluster);
    this.#cluster.onDelivery = (from, to, bytes) => this.#messages.read(from, to, bytes);
  }

  #put(command: Command, kind: PutRequest["kind"]): void {
    const { subject, options } = command;
    const answer = this.#cluster.put(atOf(options), keyOf(command), valueOf(command), {
      kind,
      namespace: Number(options.get("namespace") ?? 1),
      expiryMs: kind === "expire" ? 1_700_000_000_000 + DAY_MS : 0,
      w: Number(options.get("w") ?? QUORUM),
      context: options.get("context") === "read" ? this.#context : null,
      fallbacks: options.get("fallbacks") === "allow" ? "allow" : "deny",
    });
    this.#wait(`${kind} ${subject}`, () => putText(answer));
  }

  #get(command: Command): void {
    const { subject, options } = command;
    const r = Number(options.get("r") ?? QUORUM);
    const repair = (options.get("repair") ?? "none") as ReadRepair;
    const answer = this.#cluster.read(atOf(options), subject, r, repair);
    this.#wait(`get ${subject}`, () => {
      if (answer.result !== null) this.#context = answer.result.token();
      return getText(answer);
    });
  }

  #decide(command: Command, fields: ConditionalOptions): void {
    const answer = propose(this.#cluster, atOf(command.options), keyOf(command), fields);
    this.#wait(
      `${fields.change === "apply" ? "increment" : (fields.change ?? "serial read")} ${command.subject}`,
      () => decidedText(answer),
    );
  }

  #wait(title: string, text: () => string | null): void {
    this.#pending.push({ title, text });
  }

  /**
   * Runs the cluster until all pending requests are answered. Time advances only while an answer is missing.
   */
  #finish(): void {
    this.#cluster.pump();
    this.#printReplies();
    for (let waitedMs = 0; this.#pending.length > 0 && waitedMs < 5_000; waitedMs += 10) {
      this.#cluster.run(10);
      this.#printReplies();
    }
    if (this.#pending.length > 0)
      throw new Error(`no answer to ${this.#pending.map(({ title }) => title).join(", ")}`);
  }

  #printReplies(): void {
    const several = this.#pending.length > 1;
    this.#pending = this.#pending.filter(({ title, text }) => {
      const answer = text();
      if (answer !== null) this.#say(several ? `${title}: ${answer}` : answer);
      return answer === null;
    });
  }
}

/**
 * Collapses a pair of lines (request and reply) that occurs three or more times in a row into one pair and a
 * count.
 */
function counted(lines: readonly string[]): string[] {
  const shown: string[] = [];
  for (let at = 0; at < lines.length; at++) {
    let times = 1;
    while (lines[at] === lines[at + 2 * times] && lines[at + 1] === lines[at + 2 * times + 1]) times++;
    shown.push(lines[at] ?? "");
    if (times < 3) continue;
    shown.push(lines[at + 1] ?? "", `  (${times} times)`);
    at += 2 * times - 1;
  }
  return shown;
}

function atOf(options: ReadonlyMap<string, string>): number {
  return Number(options.get("at") ?? 1);
}

function keyOf({ subject }: Command): string {
  return subject.split("=")[0] ?? "";
}

function valueOf({ subject }: Command): string {
  return subject.split("=")[1] ?? "";
}

function failure({ code, text }: { readonly code: string; readonly text: string }): string {
  return text === "" ? code : `${code} ${text}`;
}

function putText({ result }: Answer<PutResult>): string | null {
  if (result === null) return null;
  if (result.code !== "OK") return failure(result);
  if (result.receipt === null) return result.existed ? "OK" : "OK, the key did not exist";
  const { replicas, fallbacks, fsynced } = result.receipt;
  const held = fallbacks.length === 0 ? "" : `, hints at ${fallbacks.join(" ")}`;
  return `OK, replicas ${replicas.join(" ")}${held}, ${fsynced} fsynced`;
}

function getText({ result }: Answer<GetResult>): string | null {
  if (result === null) return null;
  if (result.code !== "OK") return failure(result);
  const values = result.versions().filter(({ kind }) => kind === "value");
  const text = values.map(({ value }) => latin1Decode(value)).toSorted();
  return text.length === 0 ? "OK, no value" : `OK ${text.join(" | ")}`;
}

function decidedText({ result }: Answer<ConditionalResult>): string | null {
  if (result === null) return null;
  const { code, bytes, read } = result;
  const value = bytes ?? read?.newestLive()?.value ?? null;
  if (code !== "OK" && code !== "CONDITION") return failure(result);
  return value === null ? code : `${code} ${latin1Decode(value)}`;
}
