/**
 * A steady load of every kind of request in every conflict policy. The sequence of requests depends only on
 * the seed, and not on the replies, so that two runs with different faults can be compared.
 */
import {
  type Bytes,
  type ConditionalRequest,
  DEFAULT_LIMITS,
  EACH_QUORUM,
  type GetResult,
  type MemberApi,
  type MemberId,
  OUTCOMES,
  type OutcomeCode,
  Prng,
  type PutRequest,
  QUORUM,
  SLOTS,
} from "@kvorum/core";
import { toyChange } from "@kvorum/core/for-simulator";
import { pickFrom } from "../environment/draws.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { keyBytes, keyText } from "../workloads/key-bytes.ts";
import { PLAIN } from "../workloads/serial-ask.ts";

export const REQUEST_KINDS = ["plain", "conditional", "pipelined", "scanning"] as const;
export type RequestKind = (typeof REQUEST_KINDS)[number];

/** The kind of each request that a client sends. */
const COMMANDS = {
  SET: "plain",
  GET: "plain",
  DEL: "plain",
  EXPIRE: "plain",
  "PUT with a context": "plain",
  "PUT to each region": "plain",
  INCR: "conditional",
  "SET NX": "conditional",
  "serial GET": "conditional",
  "pipelined INCR": "pipelined",
  "pipelined SET": "pipelined",
  SCAN: "scanning",
  DBSIZE: "scanning",
} as const satisfies Record<string, RequestKind>;
type Command = keyof typeof COMMANDS;

export interface LoadRequest {
  readonly command: Command;
  readonly kind: RequestKind;
  readonly member: MemberId;
  readonly namespace: number;
  readonly key: string;
  /** The number that the request writes or adds; 0 if it is not tracked. */
  readonly value: number;
  readonly sentUs: number;
  /**
   * Whether the member was running and wanted clients when the request was sent. Otherwise, a real client
   * would have left it.
   */
  readonly wasWelcome: boolean;
  endedUs: number;
  /** Null until the reply arrives. */
  code: OutcomeCode | null;
  /** Why the client got no correct reply; empty if it did. */
  failure: string;
}

type Target = Pick<LoadRequest, "command" | "member" | "namespace">;

const { requestTimeoutMs: timeoutMs } = DEFAULT_LIMITS;
/**
 * The longest time for which a starting member keeps its client port closed (`member-process.ts` in the
 * server).
 */
const QUORUM_WAIT_MS = 5_000;
const STEP_MS = 20;
const PIPELINE_DEPTH = 3;
const SESSION_TTL_MS = 30 * 60_000;
/**
 * Each increment adds the next power of four, so the digits of a counter show how often each one counts. A
 * double has 26 of them.
 */
const INCREMENTS_MAX = 26;

const REGISTERS = Array.from({ length: 6 }, (_, i) => `register-${i}`);
const COUNTERS = Array.from({ length: 8 }, (_, i) => `${i}-counter`);
/** Sessions are written only once, with a TTL that outlasts the run. */
const SESSIONS = Array.from({ length: 3 }, (_, i) => `session-${i}`);

export class MixedLoad {
  readonly requests: LoadRequest[] = [];
  readonly #sim: SimCluster;
  readonly #random: Prng;
  readonly #namespaces: readonly number[];
  /** A time from which each process accepts clients. */
  readonly #listensUs = new WeakMap<MemberApi, number>();

  constructor(sim: SimCluster, seed: number) {
    this.#sim = sim;
    this.#random = new Prng(seed);
    this.#namespaces = sim.topology.namespaces.map(({ id }) => id);
  }

  /** Writes every register and counter once, through any of `members`. */
  writeAll(members: readonly MemberId[]): void {
    for (const namespace of this.#namespaces) {
      const at = () => ({ namespace, member: pickFrom(this.#random, members) });
      for (const key of REGISTERS) this.#put({ ...at(), command: "SET" }, key);
      for (const key of COUNTERS) this.#increment({ ...at(), command: "INCR" }, key, 1);
    }
  }

  createSessions(member: MemberId): void {
    const expiryMs = (this.#api(member)?.nowMs() ?? 0) + SESSION_TTL_MS;
    for (const namespace of this.#namespaces)
      for (const key of SESSIONS) this.#put({ command: "SET", member, namespace }, key, { expiryMs });
  }

  /** Sends random requests to all members for `ms` of virtual time. */
  run(ms: number): void {
    const random = this.#random;
    const commands = Object.keys(COMMANDS) as Command[];
    for (let passedMs = 0; passedMs < ms; passedMs += STEP_MS) {
      const member = pickFrom(random, this.#sim.ids);
      const namespace = pickFrom(random, this.#namespaces);
      this.#send({ command: pickFrom(random, commands), member, namespace });
      this.#sim.pass(STEP_MS);
    }
  }

  #send(target: Target): void {
    const random = this.#random;
    const register = pickFrom(random, REGISTERS);
    const counter = pickFrom(random, COUNTERS);
    const scratch = `scratch-${random.below(6)}`;
    switch (target.command) {
      case "SET":
        return this.#put(target, register);
      case "pipelined SET":
        for (let i = 0; i < PIPELINE_DEPTH; i++) this.#put(target, register);
        return;
      case "GET":
      case "serial GET":
        return this.#get(target, pickFrom(random, [register, counter, ...SESSIONS]));
      case "DEL":
        return this.#put(target, scratch, { kind: "delete" });
      case "EXPIRE": {
        const expiryMs = (this.#api(target.member)?.nowMs() ?? 0) + SESSION_TTL_MS;
        return this.#put(target, scratch, { kind: "expire", expiryMs });
      }
      case "PUT with a context":
        return this.#readModifyWrite(target, scratch);
      case "PUT to each region":
        return this.#put(target, scratch, { w: EACH_QUORUM });
      case "SET NX": {
        const spec = { condition: "absent", change: "put", value: keyBytes("0") } as const;
        return void this.#conditional(this.#record(target, scratch), spec);
      }
      case "INCR":
        return this.#increment(target, counter, 1);
      case "pipelined INCR":
        return this.#increment(target, counter, PIPELINE_DEPTH);
      case "SCAN":
        return this.#scan(this.#record(target, ""), 0, []);
      case "DBSIZE":
        return this.#count(this.#record(target, ""));
    }
  }

  #put(target: Target, key: string, spec: Partial<PutRequest> = {}): void {
    this.#write(this.#record(target, key, this.requests.length + 1), spec);
  }

  #write(request: LoadRequest, spec: Partial<PutRequest>): void {
    const { member, namespace, key, value } = request;
    const put: PutRequest = {
      kind: "put",
      namespace,
      key: keyBytes(key),
      value: keyBytes(String(value)),
      context: null,
      expiryMs: 0,
      w: QUORUM,
      fallbacks: "deny",
      durability: "fsync",
      timeoutMs,
      wantReceipt: false,
      ...spec,
    };
    const crashes = this.#crashes;
    const onPut = (_tag: number, result: Pick<GetResult, "code" | "text">): void => {
      this.#end(request, result);
      // A forwarded write cannot be repeated safely, so it also fails if its coordinator is switched off at
      // that moment.
      if (put.context !== null && result.code === "UNKNOWN" && this.#crashes > crashes) request.failure = "";
    };
    this.#api(member)?.put(put, { onPut }, 0);
  }

  /** The number of processes that have stopped themselves after an I/O error. */
  get #crashes(): number {
    return this.#sim.members.flatMap(({ fatals }) => fatals).length;
  }

  #get(target: Target, key: string): void {
    const request = this.#record(target, key);
    this.#read(request, (result) => {
      this.#end(request, result);
      if (result.code === "OK" && result.newestLive() === null) request.failure = "the key is missing";
    });
  }

  #readModifyWrite(target: Target, key: string): void {
    const request = this.#record(target, key);
    this.#read(request, (result) =>
      result.code === "OK" ? this.#write(request, { context: result.token() }) : this.#end(request, result),
    );
  }

  #read(
    { command, member, namespace, key }: Target & { readonly key: string },
    onRead: (result: GetResult) => void,
  ): void {
    const serial = command === "serial GET" || undefined;
    const read = { namespace, key: keyBytes(key), r: QUORUM, metadataOnly: false, serial, timeoutMs };
    this.#api(member)?.get({ ...read, repair: "after" }, { onGet: (_tag, result) => onRead(result) }, 0);
  }

  #increment(target: Target, key: string, depth: number): void {
    let follows: ConditionalRequest | null = null;
    for (let i = 0; i < depth; i++) {
      const { length } = this.#writesOf(target.namespace, key);
      const request = this.#record(target, key, length < INCREMENTS_MAX ? 4 ** length : 0);
      follows = this.#conditional(request, { ...toyChange("add", request.value), follows });
    }
  }

  #conditional(request: LoadRequest, spec: Partial<ConditionalRequest>): ConditionalRequest {
    const { member, namespace, key } = request;
    const sent = {
      ...PLAIN,
      want: "nothing",
      namespace,
      key: keyBytes(key),
      timeoutMs,
      ...spec,
    } as const;
    this.#api(member)?.conditional(sent, { onConditional: (_tag, result) => this.#end(request, result) }, 0);
    return sent;
  }

  #scan(request: LoadRequest, cursor: number, found: string[]): void {
    const { member, namespace } = request;
    this.#api(member)?.scan(
      { namespace, cursor, slotEnd: SLOTS, count: 100, timeoutMs },
      {
        onScanned: (_tag, result) => {
          found.push(...result.keys.map((key) => keyText(key)));
          if (result.code === "OK" && result.cursor !== 0) return this.#scan(request, result.cursor, found);
          this.#end(request, result);
          const missing = [...REGISTERS, ...COUNTERS, ...SESSIONS].find((key) => !found.includes(key));
          if (result.code === "OK" && missing !== undefined) request.failure = `${missing} is missing`;
        },
      },
      0,
    );
  }

  #count(request: LoadRequest): void {
    const { member, namespace } = request;
    this.#api(member)?.count(
      namespace,
      timeoutMs,
      { onCounted: (_tag, code) => this.#end(request, { code, text: "" }) },
      0,
    );
  }

  #record(target: Target, key: string, value = 0): LoadRequest {
    const open = { sentUs: this.#sim.scheduler.nowUs, endedUs: Infinity, code: null, failure: "no reply" };
    const api = this.#api(target.member);
    const wasWelcome = api !== null && this.#isListening(api) && !api.routing.turnsAway(target.namespace);
    const request = { ...target, kind: COMMANDS[target.command], key, value, wasWelcome, ...open };
    this.requests.push(request);
    return request;
  }

  /**
   * Whether a real member would have opened its port by now. After its start, it waits a while for a quorum
   * of each namespace.
   */
  #isListening(api: MemberApi): boolean {
    const { nowUs } = this.#sim.scheduler;
    const hasQuorums = this.#namespaces.every((namespace) => api.routing.hasQuorums(namespace));
    const listensUs = hasQuorums ? nowUs : (this.#listensUs.get(api) ?? nowUs + 1_000 * QUORUM_WAIT_MS);
    this.#listensUs.set(api, listensUs);
    return listensUs <= nowUs;
  }

  #end(request: LoadRequest, { code, text }: Pick<GetResult, "code" | "text">): void {
    if (code === "OK" || OUTCOMES[code].definite) request.endedUs = this.#sim.scheduler.nowUs;
    request.code = code;
    const isOutdatedContext = code === "CONFLICT" && request.command === "PUT with a context";
    request.failure = code === "OK" || code === "CONDITION" || isOutdatedContext ? "" : `${code} ${text}`;
  }

  #api(member: MemberId): MemberApi | null {
    const { process } = this.#sim.member(member);
    return process?.admits({ onDue: () => undefined }, 0) === true ? process.api : null;
  }

  #writesOf(namespace: number, key: string): LoadRequest[] {
    return this.requests.filter((each) => each.namespace === namespace && each.key === key && each.value > 0);
  }

  /**
   * Reads every key through `member`, and describes each acknowledged write that is lost and each increment
   * that counts too often. With `mayConflict`, a write also counts as kept if it is in the conflict ledger,
   * except for an increment under `merge`.
   */
  lostWrites(member: MemberId, mayConflict: boolean): string[] {
    const problems = new Map<string, string[]>();
    for (const { id: namespace, name, policy } of this.#sim.topology.namespaces)
      for (const key of [...REGISTERS, ...COUNTERS, ...SESSIONS]) {
        const where = `${key} in ${name}, read at member ${member}`;
        const isCounter = COUNTERS.includes(key);
        const check = (values: readonly (Bytes | null)[]): void => {
          const numbers = values.flatMap((value) => (value === null ? [] : [Number(keyText(value))]));
          problems.set(where, (isCounter ? miscounted : undone)(this.#writesOf(namespace, key), numbers));
        };
        problems.set(where, ["the key cannot be read"]);
        this.#read({ command: "GET", member, namespace, key }, (result) => {
          if (result.code !== "OK") return;
          const held =
            result.newestLive() === null ? [] : result.versions().map(({ value }) => value.slice());
          check(held);
          if (!mayConflict || (isCounter && policy === "merge") || problems.get(where)?.length === 0) return;
          this.#api(member)?.conflicts(
            { namespace, key: keyBytes(key), count: 100, below: null, timeoutMs },
            { onConflicts: (_tag, { entries }) => check([...held, ...entries.map(({ value }) => value)]) },
            0,
          );
        });
      }
    this.#sim.passUntil(timeoutMs, () => [...problems.values()].every(({ length }) => length === 0));
    return [...problems].flatMap(([where, texts]) => texts.map((text) => `${where}: ${text}`));
  }
}

/** A register must hold the last acknowledged write, or one that had not ended when that write began. */
function undone(writes: readonly LoadRequest[], values: readonly number[]): string[] {
  const last = writes.findLast(({ code }) => code === "OK");
  if (last === undefined) return [];
  const isKept = writes.some(({ value, endedUs }) => endedUs >= last.sentUs && values.includes(value));
  return isKept ? [] : [`lost ${describeRequest(last)}`];
}

function miscounted(increments: readonly LoadRequest[], values: readonly number[]): string[] {
  return increments.flatMap((increment) => {
    const times = Math.max(0, ...values.map((value) => Math.floor(value / increment.value) % 4));
    const isAcknowledged = increment.code === "OK";
    if (isAcknowledged && times === 0) return [`lost ${describeRequest(increment)}`];
    const timesMax = isAcknowledged || increment.endedUs === Infinity ? 1 : 0;
    return times > timesMax ? [`counted ${times} times: ${describeRequest(increment)}`] : [];
  });
}

export function describeRequest({ command, key, member, sentUs, failure }: LoadRequest): string {
  return `${command} ${key} at member ${member}, sent at ${sentUs / 1e6} s${failure === "" ? "" : `: ${failure}`}`;
}
