/**
 * A frontend in virtual time: its member answers so many requests a millisecond, and clients ask for more or less than
 * that. Nothing here depends on how fast the machine is.
 */
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { assert } from "@kvorum/core";
import type { RespLimits } from "../config/limits.ts";
import type { MemoryMember } from "./memory-member.fixture.ts";
import { makeFrontend, request } from "./resp-server.fixture.ts";
import type { RespServer } from "./server.ts";

const GET = request("GET", "some-key").toString("latin1");
/** Refusing a request costs so much of answering one. */
const REFUSAL_COST = 0.03;

/** The server's end of a connection. */
class VirtualSocket extends EventEmitter {
  /** Sent by the client, and not read yet. */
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
    // Replies are collected anyway.
  }

  uncork(): void {
    // See `cork`.
  }

  write(bytes: Uint8Array, written: () => void): boolean {
    this.replies += Buffer.from(bytes).toString("latin1");
    this.#written.push(written);
    return true;
  }

  /** Hands over what was sent, at most `chunkBytes` at a time. */
  deliver(chunkBytes: number): void {
    for (const written of this.#written.splice(0)) written();
    while (this.unread !== "" && !this.#isPaused) {
      const chunk = Buffer.from(this.unread.slice(0, chunkBytes), "latin1");
      this.unread = this.unread.slice(chunkBytes);
      this.emit("data", chunk);
    }
  }
}

/** How many requests a client sends in a millisecond, given how many of its requests have no answer. */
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

/** After how many ms requests were answered or refused. */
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
  /** The member waits for something, and answers nothing. */
  isStuck = false;
  /** For so much of its time the event loop waits for others, however much there is to do. */
  idleShare = 0;
  /** What Node reads from a socket at a time. */
  chunkBytes = 65_536;
  readonly #member: MemoryMember;
  readonly #server: RespServer;
  readonly #perMs: number;
  readonly #clients: VirtualClient[] = [];
  #accept: (socket: Socket) => void = () => undefined;
  #nowMs = 1;
  #idleMs = 0;
  /** Requests that the member could have answered by now, and has not. */
  #credit = 0;

  /** `perMs`: how many requests the member can answer in a millisecond. */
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

  /** `first` is sent first, and answered `OK`. */
  connect(count: number, pattern: (index: number) => Pattern, first = ""): void {
    for (let index = 0; index < count; index++) {
      const client = new VirtualClient(pattern(index));
      client.socket.unread = first;
      this.#clients.push(client);
      this.#accept(client.socket as unknown as Socket);
    }
  }

  /** What was answered and refused in the next `ms`. */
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
