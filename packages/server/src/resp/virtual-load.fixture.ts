/**
 * Load tests of a frontend in virtual time. The member answers a fixed number of requests per millisecond, and clients
 * send more or fewer than that. Results do not depend on the speed of the machine.
 */
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { assert } from "@kvorum/core";
import type { RespLimits } from "../config/limits.ts";
import type { MemoryMember } from "./memory-member.fixture.ts";
import { makeFrontend, request } from "./resp-server.fixture.ts";
import type { RespServer } from "./server.ts";

const GET = request("GET", "some-key").toString("latin1");
/** Cost of refusing a request, as a fraction of the cost of answering one. */
const REFUSAL_COST = 0.03;

/** Fake socket for the server's end of a connection. */
class VirtualSocket extends EventEmitter {
  /** Bytes that the client has sent and the server has not read yet. */
  unread = "";
  replies = "";
  #isPaused = false;
  #written: (() => void)[] = [];

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
  }

  cork(): void {
    // No-op: `write` collects all replies in one string anyway.
  }

  uncork(): void {
    // No-op, like `cork`.
  }

  write(bytes: Uint8Array, written: () => void): boolean {
    this.replies += Buffer.from(bytes).toString("latin1");
    this.#written.push(written);
    return true;
  }

  /**
   * Completes pending writes, then delivers the client's bytes to the server in chunks of at most `chunkBytes`, until
   * it pauses the socket.
   */
  deliver(chunkBytes: number): void {
    for (const written of this.#written.splice(0)) written();
    while (this.unread !== "" && !this.#isPaused) {
      const chunk = Buffer.from(this.unread.slice(0, chunkBytes), "latin1");
      this.unread = this.unread.slice(chunkBytes);
      this.emit("data", chunk);
    }
  }
}

/** A client's behaviour: how many requests it sends in the next millisecond, given its number of unanswered requests. */
export type Pattern = (unanswered: number) => number;

class VirtualClient {
  readonly socket = new VirtualSocket();
  readonly #pattern: Pattern;
  readonly #sentMs: number[] = [];
  #ended = 0;

  constructor(pattern: Pattern) {
    this.#pattern = pattern;
  }

  send(nowMs: number): void {
    const count = this.#pattern(this.#sentMs.length - this.#ended);
    for (let i = 0; i < count; i++) this.#sentMs.push(nowMs);
    this.socket.unread += GET.repeat(count);
  }

  read(nowMs: number, { answered, refused }: Tally): void {
    const lines = this.socket.replies.split("\r\n");
    this.socket.replies = lines.pop() ?? "";
    for (const line of lines) {
      if (line === "+OK") continue;
      const tookMs = nowMs - (this.#sentMs[this.#ended++] ?? 0);
      if (line === "$-1") answered.push(tookMs);
      else {
        assert(/^-OVERLOADED .*nothing was done/.test(line), line);
        refused.push(tookMs);
      }
    }
  }
}

/** Latencies, in ms, of the answered and of the refused requests. */
class Tally {
  readonly answered: number[] = [];
  readonly refused: number[] = [];

  get p99Ms(): number {
    return p99(this.answered);
  }

  get refusedP99Ms(): number {
    return p99(this.refused);
  }
}

function p99(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(0.99 * values.length)] ?? 0;
}

export class VirtualLoad {
  /** While true, the member is idle and answers nothing, as during a fault. */
  isStuck = false;
  /** Fraction of the time that the event loop is idle even under full load, as when it waits for other members. */
  idleShare = 0;
  /** Most bytes that the server reads from a socket at a time. Defaults to Node's read size. */
  chunkBytes = 65_536;
  readonly #member: MemoryMember;
  readonly #server: RespServer;
  readonly #perMs: number;
  readonly #clients: VirtualClient[] = [];
  #accept: (socket: Socket) => void = () => undefined;
  #nowMs = 1;
  #idleMs = 0;
  /** Unused capacity: how many more requests the member may answer now. */
  #credit = 0;

  /** `perMs` is the number of requests that the member can answer per millisecond. */
  constructor(perMs: number, resp: Partial<RespLimits> = {}) {
    this.#perMs = perMs;
    const { member, server } = makeFrontend({
      resp,
      nowMs: () => this.#nowMs,
      idleMs: () => this.#idleMs,
      door: (onClient) => {
        this.#accept = onClient;
        return { accept: () => undefined, close: () => undefined };
      },
    });
    member.answering = "held";
    this.#member = member;
    this.#server = server;
  }

  /** Connects `count` clients. Each begins by sending the command `first`, if given, whose reply must be `OK`. */
  connect(count: number, pattern: (index: number) => Pattern, first = ""): void {
    for (let index = 0; index < count; index++) {
      const client = new VirtualClient(pattern(index));
      client.socket.unread = first;
      this.#clients.push(client);
      this.#accept(client.socket as unknown as Socket);
    }
  }

  /** Advances virtual time by `ms`, and returns the requests answered and refused in that time. */
  run(ms: number): Tally {
    const tally = new Tally();
    for (let i = 0; i < ms; i++) this.#turn(tally);
    return tally;
  }

  #turn(tally: Tally): void {
    this.#nowMs++;
    for (const client of this.#clients) {
      client.read(this.#nowMs, tally);
      client.send(this.#nowMs);
    }
    const { commandsShed } = this.#server.stats;
    for (const { socket } of this.#clients) socket.deliver(this.chunkBytes);
    this.#server.flush();
    if (this.isStuck) this.#idleMs++;
    else this.#answer();
    this.#server.flush();
    this.#credit -= REFUSAL_COST * (this.#server.stats.commandsShed - commandsShed);
  }

  #answer(): void {
    this.#idleMs += this.idleShare;
    this.#credit += this.#perMs;
    for (; this.#member.held > 0 && this.#credit >= 1; this.#credit--) this.#member.release();
    if (this.#member.held > 0 || this.#credit <= 0) return;
    this.#idleMs += Math.min(1, this.#credit / this.#perMs);
    this.#credit = 0;
  }
}
