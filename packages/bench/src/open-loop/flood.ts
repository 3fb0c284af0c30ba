/**
 * A load generator for overloads and heavy clients, which must leave the cores to the servers. All requests are encoded in advance,
 * and replies are only counted. Requests are never withdrawn or retried.
 */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import { Prng } from "@kvorum/core";
import { drawKind } from "./mix.ts";
import type { DriverLoad } from "./plan.ts";
import { GIVE_UP_MS } from "./recorder.ts";
import { ReplyReader } from "./reply-reader.ts";
import { commandOf } from "./resp-channel.ts";

const REQUESTS = 40_000;
const TICK_MS = 2;
const SILENCE_MS_MAX = 30_000;
const READ_BUFFER = Buffer.alloc(64 * 1024);

/** An open loop has `perSecond`. A closed loop keeps `depth` requests in flight on each connection. */
export type FloodShape = ({ readonly perSecond: number } | { readonly depth: number }) & {
  /** The number of connections to all ports together. */
  readonly connections: number;
};

export interface FloodReport {
  readonly sentPerSecond: number;
  /** Successful replies within `GIVE_UP_MS` of the time at which the request was due: the goodput. */
  readonly goodPerSecond: number;
  /** Successful replies that came later. */
  readonly latePerSecond: number;
  /** Error replies, such as `OVERLOADED`. */
  readonly refusedPerSecond: number;
}

interface FloodConnection {
  readonly socket: Socket;
  send(requests: number, dueMs: number): void;
}

const noCounts = () => ({ sent: 0, good: 0, late: 0, refused: 0 });

export class Flood {
  readonly #bytes: Buffer;
  /** The offset of each request in `#bytes`. */
  readonly #starts: readonly number[];
  #next = 0;
  #counts = noCounts();

  /** Requests of a mix, for keys that are drawn uniformly. */
  static of({ keys, valueBytes, mix }: DriverLoad): Flood {
    const random = new Prng(1);
    const value = randomBytes(valueBytes).toString("latin1");
    const request = (): string => commandOf({ kind: drawKind(mix, random), key: random.below(keys) }, value);
    return new Flood(Array.from({ length: REQUESTS }, request));
  }

  /** `requests` are encoded in RESP. After the last one, the flood begins again with the first. */
  constructor(requests: readonly string[]) {
    let end = 0;
    this.#starts = requests.map(({ length }) => (end += length) - length);
    this.#bytes = Buffer.from(requests.join(""), "latin1");
  }

  /** Floods for `settleSeconds`, which lets the queues fill, and then reports the rates of `seconds` more. */
  run(
    ports: readonly number[],
    shape: FloodShape,
    settleSeconds: number,
    seconds: number,
  ): Promise<FloodReport> {
    return this.during(ports, shape, async () => {
      await pause(1000 * settleSeconds);
      return this.count(seconds);
    });
  }

  /** Floods until `use` has ended. */
  async during<T>(ports: readonly number[], shape: FloodShape, use: () => Promise<T>): Promise<T> {
    const { connections } = shape;
    const depth = "depth" in shape ? shape.depth : 0;
    const lines = Array.from({ length: connections }, (_, index) =>
      this.#dial(ports[index % ports.length] ?? 0, depth),
    );
    let timer: NodeJS.Timeout | undefined;
    try {
      await Promise.all(lines.map(({ socket }) => once(socket, "connect")));
      if ("perSecond" in shape) timer = sendAtRate(lines, shape.perSecond);
      else for (const line of lines) line.send(depth, performance.now());
      return await use();
    } finally {
      clearInterval(timer);
      for (const { socket } of lines)
        if (socket.connecting) socket.destroy();
        else socket.resetAndDestroy();
    }
  }

  /** Reports the rates of the running flood over the next `secondsMin`. */
  async count(secondsMin: number): Promise<FloodReport> {
    this.#counts = noCounts();
    const fromMs = performance.now();
    await pause(1000 * secondsMin);
    // On a busy machine, a short window may end before its first reply.
    const isSilent = (): boolean => this.#counts.good + this.#counts.late + this.#counts.refused === 0;
    while (isSilent() && performance.now() - fromMs < SILENCE_MS_MAX) await pause(1000 * secondsMin);
    const seconds = (performance.now() - fromMs) / 1000;
    const { sent, good, late, refused } = this.#counts;
    return {
      sentPerSecond: sent / seconds,
      goodPerSecond: good / seconds,
      latePerSecond: late / seconds,
      refusedPerSecond: refused / seconds,
    };
  }

  #write(socket: Socket, requests: number): void {
    this.#counts.sent += requests;
    for (let left = requests; left > 0;) {
      const end = Math.min(this.#next + left, this.#starts.length);
      socket.write(this.#bytes.subarray(this.#starts[this.#next], this.#starts[end]));
      left -= end - this.#next;
      this.#next = end % this.#starts.length;
    }
  }

  #dial(port: number, depth: number): FloodConnection {
    /** When each request of this connection was due. */
    const duesMs: number[] = [];
    let replies = 0;
    let nowMs = 0;
    const send = (requests: number, dueMs: number): void => {
      for (let added = 0; added < requests; added++) duesMs.push(dueMs);
      this.#write(socket, requests);
    };
    const reader = new ReplyReader((error) => {
      const dueMs = duesMs[replies++] ?? 0;
      if (error !== null) this.#counts.refused++;
      else if (nowMs - dueMs > GIVE_UP_MS) this.#counts.late++;
      else this.#counts.good++;
    });
    const callback = (count: number): boolean => {
      nowMs = performance.now();
      reader.push(READ_BUFFER.subarray(0, count));
      const room = depth - (duesMs.length - replies);
      if (room > 0) send(room, nowMs);
      return true;
    };
    const socket = connect({
      port,
      host: "127.0.0.1",
      noDelay: true,
      onread: { buffer: READ_BUFFER, callback },
    });
    // A connection that the server closes shows as requests that were sent and never answered.
    socket.on("error", () => undefined);
    return { socket, send };
  }
}

/** Assigns requests to connections round-robin. All requests for one connection in one tick are sent in a single write. */
function sendAtRate(lines: readonly FloodConnection[], perSecond: number): NodeJS.Timeout {
  const startMs = performance.now();
  const everyMs = 1000 / perSecond;
  let sent = 0;
  return setInterval(() => {
    const due = Math.ceil((performance.now() - startMs) / everyMs);
    for (let next = sent; next < Math.min(due, sent + lines.length); next++)
      lines[next % lines.length]?.send(Math.ceil((due - next) / lines.length), startMs + next * everyMs);
    sent = due;
  }, TICK_MS);
}
