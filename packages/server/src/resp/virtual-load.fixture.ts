/**
 * Load tests of a frontend in virtual time. The member answers a fixed number of requests per millisecond, and clients
 * send more or fewer than that. Results do not depend on the speed of the machine.
 */
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { setImmediate as nextIteration } from "node:timers/promises";
import { assert } from "@kvorum/core";
import { OPEN_ACCOUNT } from "../access/account.ts";
import { edit } from "../access/rules.ts";
import type { RespLimits } from "../config/limits.ts";
import type { MemoryMember } from "./memory-member.fixture.ts";
import { makeFrontend } from "./resp-server.fixture.ts";
import type { RespServer } from "./server.ts";

/** Cost of refusing a request, as a fraction of the cost of answering one. */
const REFUSAL_COST = 0.03;

/** Fake socket for the server's end of a connection. */
class VirtualSocket extends EventEmitter {
  /** Bytes that the client has sent and the server has not read yet. */
  readonly unread: string[] = [];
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
    while (this.unread.length > 0 && !this.#isPaused) {
      let text = "";
      while (this.unread.length > 0 && text.length < chunkBytes) text += this.unread.shift();
      if (text.length > chunkBytes) this.unread.unshift(text.slice(chunkBytes));
      this.emit("data", Buffer.from(text.slice(0, chunkBytes), "latin1"));
    }
  }
}

/** A client's behavior: how many requests it sends in the next millisecond, given its number of unanswered requests. */
export type Pattern = (unanswered: number) => number;

export interface Script {
  /** A command that each client sends first. Its reply must be `OK`. */
  readonly first?: string;
  /** The words of a client's request with this number. By default, all are reads. */
  readonly command?: (index: number) => readonly string[];
}

class VirtualClient {
  readonly socket = new VirtualSocket();
  readonly #pattern: Pattern;
  readonly #sentMs: number[] = [];
  #ended = 0;
  readonly #command: NonNullable<Script["command"]>;
  readonly #tally: Tally;
  #awaitsFirst: boolean;

  constructor(pattern: Pattern, { first, command = () => ["GET", "some-key"] }: Script, tally: Tally) {
    this.#pattern = pattern;
    this.#command = command;
    this.#tally = tally;
    this.#awaitsFirst = first !== undefined;
    if (first !== undefined) this.socket.unread.push(`${first}\r\n`);
  }

  send(nowMs: number): void {
    let text = "";
    for (let count = this.#pattern(this.#sentMs.length - this.#ended); count > 0; count--) {
      const words = this.#command(this.#sentMs.push(nowMs) - 1);
      text += `*${words.length}\r\n`;
      for (const word of words) text += `$${word.length}\r\n${word}\r\n`;
    }
    if (text !== "") this.socket.unread.push(text);
  }

  read(nowMs: number, all: Tally): void {
    if (this.socket.replies === "") return;
    const lines = this.socket.replies.split("\r\n");
    this.socket.replies = lines.pop() ?? "";
    for (const line of lines) {
      if (this.#awaitsFirst) {
        assert(line === "+OK", line);
        this.#awaitsFirst = false;
        continue;
      }
      const tookMs = nowMs - (this.#sentMs[this.#ended++] ?? 0);
      const outcome = line === "$-1" || line === "+OK" ? "answered" : "refused";
      assert(outcome === "answered" || /^-OVERLOADED .*nothing was done.*workload:batch/.test(line), line);
      all[outcome].push(tookMs);
      this.#tally[outcome].push(tookMs);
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
  /** Maximum bytes that the server reads from a socket at a time. Defaults to Node's read size. */
  chunkBytes = 65_536;
  /** Length of an event-loop iteration. On a saturated member, storage and peers fill most of it. */
  iterationMs = 1;
  readonly #member: MemoryMember;
  readonly #server: RespServer;
  readonly #perMs: number;
  readonly #clients: VirtualClient[] = [];
  #accept: (socket: Socket) => void = () => undefined;
  /** The time that refusals have taken in this iteration. */
  #refusingMs = (): number => 0;
  #nowMs = 1;
  #idleMs = 0;
  /** Unused capacity: how many more requests the member may answer now. */
  #credit = 0;

  /** `perMs` is the number of requests that the member can answer per millisecond. */
  constructor(perMs: number, resp: Partial<RespLimits> = {}) {
    this.#perMs = perMs;
    const { member, server } = makeFrontend({
      resp,
      nowMs: () => this.#nowMs + this.#refusingMs(),
      idleMs: () => this.#idleMs,
      tlsAcceptor: (onClient) => {
        this.#accept = onClient;
        return { accept: () => undefined, close: () => undefined };
      },
    });
    member.answering = "held";
    this.#member = member;
    this.#server = server;
  }

  /** Connects `count` clients, and returns the tally that collects their results. */
  connect(count: number, pattern: (index: number) => Pattern, script: Script = {}): Tally {
    const tally = new Tally();
    for (let index = 0; index < count; index++) {
      const client = new VirtualClient(pattern(index), script, tally);
      this.#clients.push(client);
      this.#accept(client.socket as unknown as Socket);
    }
    return tally;
  }

  /** Stores a user that has all permissions, no password, and the ACL rule `rule`. */
  setUser(name: string, rule: string): Promise<void> {
    const { users } = this.#server;
    return users.change(
      async (accounts) =>
        void accounts.set(name, await edit({ ...OPEN_ACCOUNT, name }, [rule], users.catalog)),
    );
  }

  /** Completes the `AUTH` commands of new clients, which are asynchronous. */
  async logIn(): Promise<void> {
    this.run(1);
    await nextIteration();
  }

  /** Advances virtual time by `ms`, and returns the requests answered and refused in that time. */
  run(ms: number): Tally {
    const tally = new Tally();
    for (let i = 0; i < ms; i++) this.#iteration(tally);
    return tally;
  }

  #iteration(tally: Tally): void {
    this.#nowMs++;
    for (const client of this.#clients) {
      client.read(this.#nowMs, tally);
      client.send(this.#nowMs);
    }
    if (this.#nowMs % 500 === 0) this.#server.sweep();
    if (this.#nowMs % this.iterationMs !== 0) return;
    const { stats } = this.#server;
    const { commandsShed } = stats;
    const cost = (): number => REFUSAL_COST * (stats.commandsShed - commandsShed);
    this.#refusingMs = () => Math.min(this.iterationMs - 1, cost() / this.#perMs);
    for (const { socket } of this.#clients) socket.deliver(this.chunkBytes);
    this.#server.flush();
    if (this.isStuck) this.#idleMs += this.iterationMs;
    else this.#answer();
    this.#server.flush();
    this.#credit -= cost();
    this.#refusingMs = () => 0;
  }

  #answer(): void {
    this.#idleMs += this.idleShare;
    this.#credit += this.#perMs * this.iterationMs;
    for (; this.#member.held > 0 && this.#credit >= 1; this.#credit--) this.#member.release();
    if (this.#member.held > 0 || this.#credit <= 0) return;
    this.#idleMs += Math.min(this.iterationMs, this.#credit / this.#perMs);
    this.#credit = 0;
  }
}
