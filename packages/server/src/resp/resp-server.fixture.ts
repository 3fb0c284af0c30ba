/** Test helpers: a RESP frontend on a free port, backed by a `MemoryMember`, and a client that works with raw bytes. */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { setImmediate as nextIteration, setTimeout as later } from "node:timers/promises";
import { onTestFinished } from "vitest";
import type { Limits } from "@kvorum/core";
import { hostStatus, type HostStatus } from "../observability/host-status.ts";
import type { RespLimits } from "../config/limits.ts";
import type { TlsAcceptorFactory } from "../tls/client-acceptor.ts";
import { IterationScheduler } from "../transport/iteration-scheduler.ts";
import { type Answering, MemoryMember } from "./memory-member.fixture.ts";
import { RespServer } from "./server.ts";

export interface TestFrontend {
  readonly member: MemoryMember;
  readonly server: RespServer;
  readonly port: number;
  /** The logged events, each as `name: text`. */
  readonly events: string[];
}

export function testHost(): HostStatus {
  const sized = { bytes: 1_000, totalBytes: 2_000 };
  return hostStatus({ release: "0.0.0-test", disk: sized, data: sized, loop: { stalls: 0 }, insecure: true });
}

export interface FrontendDeps {
  readonly answering?: Answering;
  readonly limits?: Partial<Limits>;
  readonly resp?: Partial<RespLimits>;
  readonly slowRequestMs?: number;
  readonly allowFlush?: boolean;
  readonly redisMode?: "standalone";
  readonly nowMs?: () => number;
  readonly idleMs?: () => number;
  readonly tlsAcceptor?: TlsAcceptorFactory;
  readonly initialPassword?: string | null;
  readonly usersFile?: string | null;
  /** An existing member to use, instead of creating a new one. */
  readonly member?: MemoryMember;
}

/** Creates a frontend without making it listen. */
export function makeFrontend(deps: FrontendDeps = {}): Omit<TestFrontend, "port"> {
  const member = deps.member ?? new MemoryMember({ limits: deps.limits ?? {} });
  if (deps.answering !== undefined) member.answering = deps.answering;
  const events: string[] = [];
  const iteration = new IterationScheduler((error) => {
    throw error;
  });
  const server = new RespServer({
    member,
    iteration,
    host: testHost,
    space: {
      compactAll: () => undefined,
      status: { state: "none", bytesBefore: 0, bytesAfter: 0, error: "" },
    },
    slowRequestMs: deps.slowRequestMs ?? 0,
    redisMode: deps.redisMode ?? "cluster",
    allowFlush: deps.allowFlush,
    limits: deps.resp ?? {},
    tlsAcceptor: deps.tlsAcceptor ?? null,
    acceptsUserCertificates: true,
    initialPassword: deps.initialPassword ?? null,
    usersFile: deps.usersFile ?? null,
    ...(deps.nowMs === undefined ? {} : { nowMs: deps.nowMs }),
    // Report the event loop as always idle, so that the load of the test machine cannot affect admission control.
    idleMs: deps.idleMs ?? (() => performance.now()),
    events: {
      event: (_level, name, text) => void events.push(`${name}: ${text}`),
      fatal: (code: string, text: string) => {
        throw new Error(`${code}: ${text}`);
      },
    },
  });
  iteration.add(() => server.flush());
  return { member, server, events };
}

export async function startFrontend(deps: FrontendDeps = {}): Promise<TestFrontend> {
  const frontend = makeFrontend(deps);
  const port = await frontend.server.listen("127.0.0.1", 0);
  onTestFinished(() => frontend.server.close(0));
  return { ...frontend, port };
}

export async function startWithClient(
  deps: FrontendDeps = {},
): Promise<TestFrontend & { client: TestClient }> {
  const frontend = await startFrontend(deps);
  return { ...frontend, client: await TestClient.connect(frontend.port) };
}

/** A raw TCP client that collects all bytes that the server sends. */
export class TestClient {
  readonly socket: Socket;
  ended = false;
  /** Whether the socket had an error, such as a reset. */
  failed = false;
  #received: Buffer[] = [];
  #waiting: (() => void)[] = [];

  constructor(socket: Socket) {
    this.socket = socket;
    socket.on("data", (chunk: Buffer) => {
      this.#received.push(chunk);
      this.#notify();
    });
    socket.on("end", () => {
      this.ended = true;
      this.#notify();
    });
    socket.on("error", () => {
      this.failed = true;
      this.#notify();
    });
    socket.on("close", () => {
      this.ended = true;
      this.#notify();
    });
  }

  static async connect(port: number): Promise<TestClient> {
    const socket = connect({ port, host: "127.0.0.1", noDelay: true });
    await once(socket, "connect");
    onTestFinished(() => void socket.destroy());
    return new TestClient(socket);
  }

  get text(): string {
    return this.bytes.toString("latin1");
  }

  get bytes(): Buffer {
    return Buffer.concat(this.#received);
  }

  send(data: string | Uint8Array): void {
    this.socket.write(typeof data === "string" ? Buffer.from(data, "latin1") : data);
  }

  /** Waits until the received text satisfies `done` or the connection has ended, and returns the text. */
  async until(done: (text: string) => boolean): Promise<string> {
    while (!done(this.text) && !this.ended) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    return this.text;
  }

  /** Sends `data` and returns the reply, once it is at least as long as `expected` or the connection has ended. */
  async ask(data: string | Uint8Array, expected: string): Promise<string> {
    this.#received = [];
    this.send(data);
    return this.until((text) => text.length >= expected.length);
  }

  async untilEnd(): Promise<string> {
    return this.until(() => false);
  }

  #notify(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }
}

/** Waits some event-loop iterations and 20 ms, so that pending I/O and callbacks can finish. */
export async function settle(): Promise<void> {
  for (let i = 0; i < 20; i++) await nextIteration();
  await later(20);
  for (let i = 0; i < 20; i++) await nextIteration();
}

/** Encodes a command as clients do, as a RESP array of bulk strings. */
export function request(...args: (string | Uint8Array)[]): Buffer {
  const parts: Buffer[] = [Buffer.from(`*${args.length}\r\n`)];
  for (const arg of args) {
    const bytes = typeof arg === "string" ? Buffer.from(arg, "latin1") : arg;
    parts.push(Buffer.from(`$${bytes.length}\r\n`), Buffer.from(bytes), Buffer.from("\r\n"));
  }
  return Buffer.concat(parts);
}

/** Encodes `text` as a RESP bulk string. */
export function bulk(text: string): string {
  return `$${text.length}\r\n${text}\r\n`;
}
