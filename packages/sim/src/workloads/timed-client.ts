/**
 * A client that measures how long requests take in virtual time. It sends what the Redis frontend sends for
 * each command, with the defaults of a new connection.
 */
import {
  type ConditionalRequest,
  DEFAULT_LIMITS,
  EMPTY_BYTES,
  type MemberApi,
  type MemberId,
  type OutcomeCode,
  type PutRequest,
  SLOTS,
  slotCursor,
  slotOf,
} from "@kvorum/core";
import { toyChange } from "@kvorum/core/for-simulator";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { NAMESPACE, keyBytes, keyText } from "./key-bytes.ts";
import { PLAIN } from "./serial-ask.ts";

export const COMMANDS = [
  "GET",
  "SET",
  "DEL",
  "EXPIRE",
  "INCR",
  "SET NX",
  "serial",
  "SCAN",
  "DBSIZE",
] as const;

/** `serial` is `KV.GET key SERIAL`. */
export type Command = (typeof COMMANDS)[number];

export interface TimedRequest {
  readonly command: Command;
  /** The command's key. For `SCAN`, the scan starts at the slot of this key. */
  readonly key: string;
  readonly member: MemberId;
  readonly sentUs: number;
  /** The time at which the client received the reply; Infinity until then. */
  repliedUs: number;
  /** Empty until the member has answered. */
  code: OutcomeCode | "";
  /** The value that `INCR` returned; otherwise null. */
  count: number | null;
}

type OnEnded = (code: OutcomeCode, count?: number) => void;

const READS: ReadonlySet<Command> = new Set<Command>(["GET", "serial", "SCAN", "DBSIZE"]);
const ONE = keyBytes("1");
const TTL_MS = 3_600_000;
const SCAN_COUNT = 10;
const { requestTimeoutMs: timeoutMs } = DEFAULT_LIMITS;

export class TimedClient {
  readonly #sim: SimCluster;
  readonly #isPipelined: boolean;
  readonly #quorum: number;
  /** Requests that are sent but not yet passed to the member, in order. */
  readonly #unread: TimedRequest[] = [];
  /** Requests that were passed to the member and whose reply has not reached the client, in order. */
  #begun: TimedRequest[] = [];

  /**
   * `isPipelined`: all requests share one connection, so replies come in order, and a command that must wait
   * for an earlier one holds up those behind it. Otherwise each request has a connection of its own, as with
   * a large pool. `quorum`: R and W of plain reads and writes.
   */
  constructor(sim: SimCluster, isPipelined: boolean, quorum: number) {
    this.#quorum = quorum;
    this.#sim = sim;
    this.#isPipelined = isPipelined;
  }

  get isIdle(): boolean {
    return this.#unread.length + this.#begun.length === 0;
  }

  /** The member must be running. The returned object is completed when the reply comes. */
  send(member: MemberId, command: Command, key: string): TimedRequest {
    const sentUs = this.#sim.scheduler.nowUs;
    const request: TimedRequest = {
      command,
      key,
      member,
      sentUs,
      repliedUs: Infinity,
      code: "",
      count: null,
    };
    this.#unread.push(request);
    this.#beginUnread();
    return request;
  }

  #beginUnread(): void {
    for (let next = this.#unread[0]; next !== undefined && !this.#mustWait(next); next = this.#unread[0]) {
      this.#unread.shift();
      this.#begin(next);
    }
  }

  #mustWait(next: TimedRequest): boolean {
    return (
      this.#isPipelined && this.#begun.some((earlier) => earlier.code === "" && conflicts(earlier, next))
    );
  }

  #begin(request: TimedRequest): void {
    const { process } = this.#sim.member(request.member);
    const api = process?.api ?? null;
    if (api === null || process?.admits({ onDue: () => undefined }, 0) !== true)
      throw new Error(`member ${request.member} is not running`);
    this.#begun.push(request);
    call(api, request, this.#quorum, (code, count) => {
      request.code = code;
      request.count = count ?? null;
      // Defer the reply: the member may answer synchronously, and `#reply` may begin new requests, which must
      // not re-enter the member.
      this.#sim.scheduler.after(0, { onDue: () => this.#reply() }, 0);
    });
  }

  #reply(): void {
    for (const request of this.#begun) {
      if (request.code !== "") request.repliedUs = this.#sim.scheduler.nowUs;
      else if (this.#isPipelined) break;
    }
    this.#begun = this.#begun.filter(({ repliedUs }) => repliedUs === Infinity);
    this.#beginUnread();
  }
}

/**
 * The frontend's rule for one connection: of two commands on a key, only two reads or two plain `SET`s run
 * side by side.
 */
function conflicts(earlier: TimedRequest, later: TimedRequest): boolean {
  const both = [earlier.command, later.command];
  if (both.every((command) => READS.has(command)) || both.every((command) => command === "SET")) return false;
  return earlier.key === later.key || both.includes("SCAN") || both.includes("DBSIZE");
}

function call(api: MemberApi, { command, key: name }: TimedRequest, quorum: number, onEnded: OnEnded): void {
  const namespace = NAMESPACE;
  const key = keyBytes(name);
  const put = (spec: Partial<PutRequest>): void => {
    const plain = { kind: "put", value: EMPTY_BYTES, context: null, expiryMs: 0 } as const;
    const manner = { w: quorum, fallbacks: "allow", durability: "fsync", wantReceipt: false } as const;
    const request = { ...plain, ...manner, namespace, key, timeoutMs, ...spec };
    api.put(request, { onPut: (_tag, { code }) => onEnded(code) }, 0);
  };
  const conditional = (spec: Partial<ConditionalRequest>): void => {
    api.conditional(
      { ...PLAIN, key, timeoutMs, ...spec },
      {
        onConditional: (_tag, { code, bytes }) =>
          onEnded(code, command === "INCR" && bytes !== null ? Number(keyText(bytes)) : undefined),
      },
      0,
    );
  };
  const calls: Readonly<Record<Command, () => void>> = {
    GET: () => {
      const request = { namespace, key, r: quorum, metadataOnly: false, repair: "after", timeoutMs } as const;
      api.get(request, { onGet: (_tag, { code }) => onEnded(code) }, 0);
    },
    SET: () => put({ value: ONE }),
    DEL: () => put({ kind: "delete" }),
    EXPIRE: () => put({ kind: "expire", expiryMs: api.nowMs() + TTL_MS }),
    INCR: () => conditional(toyChange("increment")),
    "SET NX": () => conditional({ condition: "absent", change: "put", value: ONE, want: "nothing" }),
    serial: () => conditional({}),
    SCAN: () => {
      const request = {
        namespace,
        cursor: slotCursor(slotOf(key)),
        slotEnd: SLOTS,
        count: SCAN_COUNT,
        timeoutMs,
      };
      api.scan(request, { onScanned: (_tag, { code }) => onEnded(code) }, 0);
    },
    DBSIZE: () => api.count(namespace, timeoutMs, { onCounted: (_tag, code) => onEnded(code) }, 0),
  };
  calls[command]();
}
