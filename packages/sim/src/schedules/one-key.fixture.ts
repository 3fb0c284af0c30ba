/**
 * A fixture for message-level schedules on one key. Members A, B and C are the key's replicas, in this order;
 * X and Y are not replicas. A schedule holds links back at chosen messages, sends requests as Redis clients
 * would, and compares the replies with the expected ones.
 */
import {
  ALL,
  type Bytes,
  type ConditionalRequest,
  type GetRequest,
  type GetResult,
  type Limits,
  type MemberApi,
  type MemberId,
  type PutRequest,
  QUORUM,
  type Version,
  isRecordKey,
  keyOfRecordKey,
  versionsOf,
} from "@kvorum/core";
import { toyChange } from "@kvorum/core/for-simulator";
import { MessageText } from "@kvorum/core/testing";
import { Script } from "../scenarios/script.ts";
import { NAMESPACE, keyBytes } from "../workloads/key-bytes.ts";
import { PLAIN } from "../workloads/serial-ask.ts";
import type { CoreCode } from "../environment/core-code.ts";
import type { SimConfig } from "../environment/config.ts";
import type { SimCluster } from "../environment/sim-cluster.ts";

export const [A, B, C, X, Y] = [1, 2, 3, 4, 5] as const;
export const REPLICAS = [A, B, C];
/** With `regions: 2`, the members of the second region, which does not decide conditional writes. */
export const FAR = [6, 7, 8, 9, 10] as const;
export const [F] = FAR;

/** Long enough for members to suspect a silent peer. */
export const SUSPICION_MS = 800;
/** A value of this size travels on the bulk link, so other messages can overtake it. */
export const BULKY_BYTES = 70_000;

const TIMEOUT_MS = 3_000;
const STEP_MS = 0.1;

type Members = MemberId | readonly MemberId[];

export interface OneKeyOptions extends Pick<Partial<SimConfig>, "policy" | "regions" | "disk" | "network"> {
  /** A member whose clock is five seconds ahead. */
  readonly ahead?: MemberId;
  readonly limits?: Partial<Limits>;
}

/** The reply to a write, filled in when it arrives. `code` is "" until then. */
export interface Reply {
  code: string;
  /** The value returned by a conditional write. */
  value: string;
  /** The clock of the dot that a plain write has issued. */
  clock: number;
}

export class OneKey {
  readonly script: Script;
  readonly sim: SimCluster;
  readonly key: string;
  /** Descriptions of the expectations that have failed so far. */
  readonly wrong: string[] = [];

  constructor(code: CoreCode, { ahead, limits = {}, ...change }: OneKeyOptions = {}) {
    const members = 5 * (change.regions ?? 1);
    const machines = Array.from({ length: members }, (_, index) => ({
      clockOffsetMs: index + 1 === ahead ? 5_000 : 0,
      clockDriftPpm: 0,
    }));
    this.script = new Script({ members, code, limits, change: { replicas: 3, machines, ...change } });
    this.sim = this.script.sim;
    this.script.form();
    this.key = this.script.keyAt(A, B, C);
    // Warm up: members that have just started count as slow, and idle members need an fsync before they can
    // issue timestamps.
    this.pass(300);
    for (const member of this.sim.ids) this.ok(this.set(member, "", { key: keyBytes("another") }));
    this.pass(10);
  }

  /**
   * Stalls the links from `from` to `to` at the first message whose transcript line matches `at`, or at the
   * next message if `at` is not given.
   */
  hold(from: Members, to: Members, at?: RegExp): void {
    this.#holdLinks(from, to, (chunk) => at === undefined || linesOf(chunk).some((line) => at.test(line)));
  }

  /** Stalls the links from `from` to `to` only at a chunk of at least `BULKY_BYTES`. */
  holdBulky(from: Members, to: Members): void {
    this.#holdLinks(from, to, (chunk) => chunk.length >= BULKY_BYTES);
  }

  /** Releases the given links, by default all, and lets the held messages arrive. */
  release(from: Members = this.sim.ids, to: Members = this.sim.ids): void {
    this.#holdLinks(from, to, null);
    this.pass(2);
  }

  /**
   * Resets the connections between `from` and `to`, so that the held messages are lost, and waits for the
   * members to reconnect.
   */
  lose(from: MemberId, to: Members): void {
    for (const other of [to].flat()) this.sim.network.reset(from, other);
    this.release(from, to);
    this.pass(SUSPICION_MS);
  }

  /**
   * Advances virtual time. The default of 2 ms is enough for any request that is not held back, and too short
   * for a peer to count as slow.
   */
  pass(ms = 2): void {
    this.sim.pass(ms);
  }

  set(at: MemberId, value: string, options: Partial<PutRequest> = {}): Reply {
    const reply = { code: "", value: "", clock: 0 };
    const request: PutRequest = {
      kind: "put",
      namespace: NAMESPACE,
      key: keyBytes(this.key),
      value: keyBytes(value),
      context: null,
      expiryMs: 0,
      w: QUORUM,
      fallbacks: "deny",
      durability: "fsync",
      timeoutMs: TIMEOUT_MS,
      wantReceipt: true,
      ...options,
    };
    this.#api(at).put(
      request,
      { onPut: (_tag, { code, receipt }) => Object.assign(reply, { code, clock: receipt?.dot.clock ?? 0 }) },
      0,
    );
    return reply;
  }

  del(at: MemberId): Reply {
    return this.set(at, "", { kind: "delete" });
  }

  /**
   * Sends an EXPIRE. `expiryMs` is an absolute time; 0 means PERSIST. Unless `options` has `w: QUORUM`, the
   * request bypasses Paxos, as it does in a region that does not decide.
   */
  expire(at: MemberId, expiryMs: number, options: Partial<PutRequest> = {}): Reply {
    return this.set(at, "", { kind: "expire", expiryMs, w: 2, ...options });
  }

  /** The absolute expiry time `ms` milliseconds from now, by member A's clock. */
  in(ms: number): number {
    return this.#api(A).nowMs() + ms;
  }

  /** Sends a conditional write of `value`: a put, unless `spec` says otherwise. */
  conditional(at: MemberId, value: string, spec: Partial<ConditionalRequest> = {}): Reply {
    return this.propose(at, this.request(value, spec));
  }

  request(value: string, spec: Partial<ConditionalRequest> = {}): ConditionalRequest {
    const asked = { key: keyBytes(this.key), value: keyBytes(value), timeoutMs: TIMEOUT_MS };
    return { ...PLAIN, ...asked, change: "put", want: "nothing", ...spec };
  }

  propose(at: MemberId, request: ConditionalRequest): Reply {
    const reply = { code: "", value: "", clock: 0 };
    this.#api(at).conditional(
      request,
      { onConditional: (_tag, { code, bytes }) => Object.assign(reply, { code, value: textOf(bytes) }) },
      0,
    );
    return reply;
  }

  incr(at: MemberId): Reply {
    return this.conditional(at, "", toyChange("increment"));
  }

  /** Waits for the answer. */
  ended(reply: Reply): Reply {
    this.until("an answer", () => reply.code !== "");
    return reply;
  }

  ok(reply: Reply): Reply {
    this.expect("the answer", this.ended(reply).code, "OK");
    return reply;
  }

  until(what: string, isMet: () => boolean): void {
    for (let waitedMs = 0; !isMet(); waitedMs += STEP_MS) {
      if (waitedMs > 2 * TIMEOUT_MS) throw new Error(`the schedule timed out waiting for ${what}`);
      this.pass(STEP_MS);
    }
  }

  /** Reads the key and waits for the result. By default it reads a majority and repairs nothing. */
  get(at: MemberId, options: Partial<GetRequest> = {}): GetResult {
    const results: GetResult[] = [];
    const request = { namespace: NAMESPACE, key: keyBytes(this.key), timeoutMs: TIMEOUT_MS };
    this.#api(at).get(
      { ...request, r: QUORUM, metadataOnly: false, repair: "none", ...options },
      { onGet: (_tag, result) => results.push(result) },
      0,
    );
    this.until("a read", () => results.length > 0);
    const [result] = results;
    if (result?.code !== "OK") throw new Error(`a read ends in ${result?.code}`);
    return result;
  }

  /** The live values that a read finds, sorted and joined by ` | `. */
  values(at: MemberId, options: Partial<GetRequest> = {}): string {
    const read = this.get(at, options);
    const isLive = ({ kind, expiryMs }: Version): boolean =>
      kind === "value" && (expiryMs === 0 || expiryMs > read.nowMs);
    const live = read.versions().filter(isLive);
    return live
      .map(({ value }) => textOf(value))
      .toSorted()
      .join(" | ");
  }

  /** The versions on a member's disk. */
  stored(at: MemberId): Version[] {
    const rows = this.sim.member(at).disk.rows();
    const row = rows.find(([key]) => isRecordKey(key) && textOf(keyOfRecordKey(key)) === this.key);
    return versionsOf(row?.[1] ?? null);
  }

  /** The distinct values that the conflict ledgers hold for the key, sorted and joined by ` | `. */
  ledger(): string {
    const values: string[][] = [];
    const query = { namespace: NAMESPACE, key: keyBytes(this.key), count: 100, below: null };
    this.#api(A).conflicts(
      { ...query, timeoutMs: TIMEOUT_MS },
      { onConflicts: (_tag, { entries }) => values.push(entries.map(({ value }) => textOf(value))) },
      0,
    );
    this.until("the ledgers", () => values.length > 0);
    return [...new Set(values.flat())].toSorted().join(" | ");
  }

  expect(what: string, found: unknown, wanted: unknown): void {
    if (found !== wanted) this.wrong.push(`${what}: ${JSON.stringify(found)}, not ${JSON.stringify(wanted)}`);
  }

  /**
   * Releases all links, lets all messages arrive, and expects a read of all replicas to return `values`, with
   * `expiryMs` if given. Returns all failed expectations.
   */
  endsWith(values: string, expiryMs?: number): readonly string[] {
    this.release();
    this.script.sim.passUntil(5_000, () => this.sim.isFullyUp(REPLICAS));
    this.pass(50);
    this.expect("in the end", this.values(A, { r: ALL }), values);
    if (expiryMs !== undefined)
      this.expect("the expiry", this.get(A, { r: ALL }).newestLive()?.expiryMs, expiryMs);
    return this.wrong;
  }

  #holdLinks(from: Members, to: Members, isFirst: ((chunk: Bytes) => boolean) | null): void {
    for (const a of [from].flat()) for (const b of [to].flat()) this.sim.network.hold(a, b, isFirst);
  }

  #api(at: MemberId): MemberApi {
    const { process } = this.sim.member(at);
    const api = process?.admits({ onDue: () => undefined }, 0) === true ? process.api : null;
    if (api === null) throw new Error(`member ${at} is not running`);
    return api;
  }
}

/** Adapts a one-key schedule to the `run` function that `testPlanted` expects. */
export function onOneKey(
  schedule: (key: OneKey) => readonly string[],
  setting: OneKeyOptions = {},
): (code: CoreCode) => readonly string[] {
  return (code) => schedule(new OneKey(code, setting));
}

function textOf(bytes: Bytes | null): string {
  return new TextDecoder().decode(bytes ?? undefined);
}

/** The transcript lines of the messages in `frames`. */
export function linesOf(frames: Bytes): string[] {
  const lines: string[] = [];
  new MessageText((line) => lines.push(line)).read(0, 0, frames);
  return lines;
}
