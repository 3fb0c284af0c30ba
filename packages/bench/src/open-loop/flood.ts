/**
 * A load generator for overloads, which must leave the cores to the servers. All requests are encoded in advance and written in
 * batches, and replies are only counted. Half of the requests are writes. Requests are never withdrawn or repeated.
 */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import { Prng } from "@kvorum/core";
import type { DriverLoad } from "./plan.ts";
import { GIVE_UP_MS } from "./recorder.ts";
import { ReplyReader } from "./reply-reader.ts";
import { commandOf } from "./resp-channel.ts";

const CONNECTIONS_OF_EACH = 8;
const BATCH_REQUESTS = 40;
const BATCHES = 1_000;
const TICK_MS = 2;
const SILENCE_MS_MAX = 30_000;
const READ_BUFFER = Buffer.alloc(64 * 1024);

/** Rates in the second half of a flood. The first half lets the queues fill. */
export interface FloodReport {
  readonly sentPerSecond: number;
  /** Successful replies within `GIVE_UP_MS` of the time at which the request was due: the goodput. */
  readonly goodPerSecond: number;
  /** Successful replies that came later. */
  readonly latePerSecond: number;
  /** Error replies, such as `OVERLOADED`. */
  readonly refusedPerSecond: number;
  /** CPU time of the generator, as a fraction of one core. */
  readonly generatorCores: number;
}

const noCounts = () => ({ sent: 0, good: 0, late: 0, refused: 0 });

export class Flood {
  readonly #batches: readonly Buffer[];
  #next = 0;
  #counts = noCounts();

  constructor({ keys, valueBytes }: Pick<DriverLoad, "keys" | "valueBytes">) {
    const random = new Prng(1);
    const value = Buffer.from(Array.from({ length: valueBytes }, () => random.below(256))).toString("latin1");
    const command = (_: unknown, at: number): string =>
      commandOf({ kind: at % 2 === 0 ? "write" : "read", key: random.below(keys) }, value);
    this.#batches = Array.from({ length: BATCHES }, () =>
      Buffer.from(Array.from({ length: BATCH_REQUESTS }, command).join(""), "latin1"),
    );
  }

  /** Sends `perSecond` requests a second. With null, each connection sends a batch when its last one has been answered. */
  async run(ports: readonly number[], perSecond: number | null, seconds: number): Promise<FloodReport> {
    const lines = Array.from({ length: CONNECTIONS_OF_EACH }).flatMap(() =>
      ports.map((port) => this.#dial(port, perSecond === null)),
    );
    let timer: NodeJS.Timeout | undefined;
    try {
      await Promise.all(lines.map(({ socket }) => once(socket, "connect")));
      const startMs = performance.now();
      if (perSecond === null) for (const { send } of lines) send(startMs);
      else {
        const everyMs = (1000 * BATCH_REQUESTS) / perSecond;
        let batch = 0;
        timer = setInterval(() => {
          for (; startMs + batch * everyMs <= performance.now(); batch++)
            lines[batch % lines.length]?.send(startMs + batch * everyMs);
        }, TICK_MS);
      }
      await pause(500 * seconds);
      return await this.#count(500 * seconds);
    } finally {
      clearInterval(timer);
      for (const { socket } of lines)
        if (socket.connecting) socket.destroy();
        else socket.resetAndDestroy();
    }
  }

  async #count(ms: number): Promise<FloodReport> {
    this.#counts = noCounts();
    const fromMs = performance.now();
    const fromCpu = process.cpuUsage();
    await pause(ms);
    // On a busy machine, a short window may end before its first reply.
    const isSilent = (): boolean => this.#counts.good + this.#counts.late + this.#counts.refused === 0;
    while (isSilent() && performance.now() - fromMs < SILENCE_MS_MAX) await pause(ms);
    const seconds = (performance.now() - fromMs) / 1000;
    const { user, system } = process.cpuUsage(fromCpu);
    const { sent, good, late, refused } = this.#counts;
    return {
      sentPerSecond: sent / seconds,
      goodPerSecond: good / seconds,
      latePerSecond: late / seconds,
      refusedPerSecond: refused / seconds,
      generatorCores: (user + system) / 1e6 / seconds,
    };
  }

  #dial(port: number, isClosedLoop: boolean): { socket: Socket; send: (dueMs: number) => void } {
    /** When each batch of this connection was due. */
    const duesMs: number[] = [];
    let replies = 0;
    let nowMs = 0;
    const send = (dueMs: number): void => {
      duesMs.push(dueMs);
      this.#counts.sent += BATCH_REQUESTS;
      socket.write(this.#batches[this.#next++ % BATCHES] ?? "");
    };
    const reader = new ReplyReader((error) => {
      const dueMs = duesMs[Math.floor(replies++ / BATCH_REQUESTS)] ?? 0;
      if (error !== null) this.#counts.refused++;
      else if (nowMs - dueMs > GIVE_UP_MS) this.#counts.late++;
      else this.#counts.good++;
      if (isClosedLoop && replies % BATCH_REQUESTS === 0) send(nowMs);
    });
    const callback = (count: number): boolean => {
      nowMs = performance.now();
      reader.push(READ_BUFFER.subarray(0, count));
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
