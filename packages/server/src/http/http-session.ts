/**
 * An authenticated HTTP connection. Its requests become commands on a RESP connection within this process, so
 * they pass the same checks as those of any client. Request bodies and unsent responses are charged to the
 * budgets that all clients share (design/requests.md#http).
 *
 * Encoding a request twice costs far less than Node's HTTP server does. The requests of one connection run
 * one at a time, because a proxy may send those of different users over it.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { type Bytes, type MemberApi, type NamespaceId, isDeletedNamespace } from "@kvorum/core";
import { ErrorReply, type ReadReply, ReplyReader } from "@kvorum/client/reply-reader";
import type { AuditLog } from "../access/audit-log.ts";
import type { PasswordAuthenticator } from "../access/password-authenticator.ts";
import type { User, Users } from "../access/users.ts";
import { BudgetAccounts, type MemoryBudgets, type BudgetHolder } from "../admission/memory.ts";
import type { CloseReason } from "../admission/disconnects.ts";
import { ByteCollector } from "../protocol/byte-collector.ts";
import { PAGE_BYTES } from "../protocol/reply-writer.ts";
import { queueLargeReply } from "./large-replies.ts";
import { HttpProblem } from "./problem.ts";

export interface Frontend {
  readonly member: MemberApi;
  readonly release: string;
  readonly budgets: MemoryBudgets;
  readonly users: Users;
  readonly auditLog: AuditLog;
  readonly acceptsUserCertificates: boolean;
  readonly authenticator: PasswordAuthenticator;
  readonly nowMs: () => number;
  openLocal(pipe: Duplex, socket: Socket, holder: BudgetHolder, ageMs: () => number): LocalSession | string;
  closing(reason: CloseReason, text: string, address: string): void;
  onInput(): void;
  arm(): void;
}

interface LocalSession {
  readonly address: string;
  readonly user: User;
  readonly guest: User;
  readonly namespace: NamespaceId;
  protocol: 2 | 3;
  libraryName: string;
  become(user: User): void;
}

/** A command with its arguments. Strings are sent as UTF-8. */
export type Words = readonly [name: string, ...words: (string | Bytes)[]];

const WRITES: ReadonlySet<string> = new Set(["KV.PUT", "KV.DEL", "KV.INCR", "KV.FIELDS"]);
const CLOSED = new ErrorReply("LOADING this connection is closing; nothing was done; open a new connection");
const LOST = new ErrorReply("UNKNOWN the connection was closed during the request");

/**
 * A body may arrive in this many chunks, plus one for every `PIECE_BYTES_MIN`. Each chunk costs a callback,
 * so chunks of one byte would starve other clients.
 */
const PIECES_FREE = 1_024;
const PIECE_BYTES_MIN = 64;

export class HttpSession implements BudgetHolder {
  readonly session: LocalSession;
  stuckMs = Infinity;
  readonly #frontend: Frontend;
  readonly #socket: Socket;
  readonly #accounts: BudgetAccounts;
  readonly #pipe: Duplex;
  readonly #replies: ReadReply[] = [];
  readonly #reader = new ReplyReader((reply) => this.#replies.push(reply));
  /** The callers that wait for replies, in the order of their commands. */
  readonly #waiting: ((reply: ReadReply) => void)[] = [];
  /** The namespace that the connection has asked for, and the reply to that `KV.USE`. */
  #namespace: { readonly name: string; readonly reply: Promise<ReadReply> } | null = null;
  /** The response to the current request; null between requests. */
  #response: ServerResponse | null = null;
  #refuseBody: ((problem: HttpProblem) => void) | null = null;
  #isLeaving = false;

  /** Throws `HttpProblem` if there are too many clients. `ageMs` gives the current request's age. */
  constructor(frontend: Frontend, socket: Socket, ageMs: () => number) {
    this.#frontend = frontend;
    this.#socket = socket;
    this.#accounts = new BudgetAccounts(frontend.budgets);
    this.#pipe = new Duplex({
      read: () => undefined,
      write: (chunk: Buffer, _encoding, written) => {
        this.#onReplyBytes(chunk);
        written();
      },
      final: () => this.#pipe.destroy(),
      destroy: (_error, destroyed) => {
        this.#onPipeClosed();
        destroyed(null);
      },
    });
    const session = frontend.openLocal(this.#pipe, socket, this, ageMs);
    if (typeof session === "string") throw HttpProblem.of(session);
    this.session = session;
    session.protocol = 3;
    session.libraryName = "http";
    socket.once("close", () => this.#pipe.destroy());
  }

  /** A complete body stays charged until its response, but refusing it would free nothing. */
  get unfinishedBytes(): number {
    return this.#refuseBody === null ? 0 : this.#accounts.unfinished.bytes;
  }

  get unsentBytes(): number {
    return this.#accounts.unsent.bytes;
  }

  /** Begins a request. The previous one must have ended. */
  begin(response: ServerResponse): void {
    this.#response = response;
    if (this.#isLeaving) response.setHeader("connection", "close");
    response.once("finish", () => {
      if (this.#refuseBody === null) this.#accounts.unfinished.set(0);
      this.#accounts.unsent.set(0);
      this.stuckMs = Infinity;
      if (this.#response === response) this.#response = null;
      if (this.#isLeaving) this.#socket.destroySoon();
    });
  }

  become(user: User): void {
    this.session.become(user);
    // The connection may have changed to a namespace that the new user may access.
    this.#namespace = null;
  }

  /**
   * Runs a command as the request's user, in `namespace` unless that is null. Commands run in the order of
   * the calls. Rejects with `HttpProblem` if the reply is an error.
   */
  async call(namespace: string | null, words: Words): Promise<ReadReply> {
    // A request names its namespace, so it means the one that has this name now.
    const isStale = isDeletedNamespace(this.#frontend.member.topology, this.session.namespace);
    if (namespace !== null && (namespace !== this.#namespace?.name || isStale))
      this.#namespace = { name: namespace, reply: this.#send(["KV.USE", namespace]) };
    // There is no need to wait for KV.USE: after a refused one, the connection refuses all commands on keys.
    const used = namespace === null ? null : this.#namespace?.reply;
    const reply = await this.#send(words);
    const refusal = await used;
    if (refusal instanceof ErrorReply && refusal !== LOST) {
      this.#namespace = null;
      throw HttpProblem.of(refusal.message);
    }
    if (reply instanceof ErrorReply) throw HttpProblem.of(reply.message, WRITES.has(words[0]));
    return reply;
  }

  /** Reads the request's body. Rejects with `HttpProblem`, in whose text `limit` names `bytesMax`. */
  readBody(request: IncomingMessage, bytesMax: number, limit: string): Promise<Bytes> {
    const expected = Number(request.headers["content-length"] ?? 0);
    const tooLarge = (size: string): HttpProblem =>
      HttpProblem.of(`TOOLARGE the body is ${size} bytes, the limit is ${bytesMax} (${limit})`);
    if (expected > bytesMax) return Promise.reject(tooLarge(String(expected)));
    if (request.headers.expect !== undefined && request.httpVersion !== "1.0")
      this.#response?.writeContinue();
    const body = new ByteCollector();
    let pieces = 0;
    return new Promise((resolve, reject) => {
      const end = (problem: HttpProblem | null): void => {
        request.off("data", onData).off("end", onEnd);
        this.#refuseBody = null;
        const bytes = body.take();
        if (problem === null) return resolve(bytes);
        this.#accounts.unfinished.set(0);
        reject(problem);
      };
      const onEnd = (): void => end(null);
      const onData = (chunk: Buffer): void => {
        if (body.length + chunk.length > bytesMax) return end(tooLarge(`more than ${bytesMax}`));
        if (++pieces > PIECES_FREE + body.length / PIECE_BYTES_MIN)
          return end(
            new HttpProblem(
              400,
              `the body is arriving in chunks smaller than ${PIECE_BYTES_MIN} bytes; send larger chunks`,
            ),
          );
        body.add(chunk, 0, chunk.length, expected);
        this.#accounts.unfinished.set(body.capacity);
        this.#frontend.onInput();
      };
      this.#refuseBody = end;
      if (this.#pipe.destroyed) end(HttpProblem.of(CLOSED.message));
      else request.on("data", onData).on("end", onEnd);
    });
  }

  /** Charges the response to the budget of unsent replies until the kernel has taken all of it. */
  onSend(bytes: number): void {
    if (this.#pipe.destroyed) return;
    this.#accounts.unsent.set(bytes);
    this.stuckMs = this.#frontend.nowMs();
    if (this.#frontend.budgets.output.isOver) this.#frontend.arm();
  }

  refuseUnfinished(reason: CloseReason, text: string): void {
    this.#frontend.closing(reason, text, this.session.address);
    this.#refuseBody?.(HttpProblem.of(text));
  }

  closeNow(reason: CloseReason, text: string): void {
    this.#frontend.closing(reason, text, this.session.address);
    this.#pipe.destroy();
    this.#socket.destroy();
  }

  /** Closes the connection after the current response, or the next one if the client may be about to send. */
  leave(isAtRest: boolean): void {
    this.#isLeaving = true;
    if (this.#response?.headersSent === false) this.#response.setHeader("connection", "close");
    else if (this.#response === null && isAtRest) this.#socket.destroySoon();
  }

  #onReplyBytes(chunk: Buffer): void {
    const bytes = chunk.buffer.byteLength;
    const isLarge = bytes > PAGE_BYTES;
    // The connection reuses its small buffers, but never the page of a large reply.
    this.#reader.push(isLarge ? chunk : Buffer.from(chunk));
    for (const reply of this.#replies.splice(0)) {
      const resume = this.#waiting.shift();
      if (!isLarge) resume?.(reply);
      else
        queueLargeReply(bytes, this.#frontend.budgets.reading, () => {
          resume?.(reply);
          // Reads that wait for the budget are woken at the end of an iteration.
          this.#frontend.arm();
        });
    }
  }

  #onPipeClosed(): void {
    this.#accounts.unfinished.set(0);
    this.#accounts.unsent.set(0);
    this.#refuseBody?.(HttpProblem.of(CLOSED.message));
    for (const resume of this.#waiting.splice(0)) resume(LOST);
    this.leave(true);
  }

  #send(words: Words): Promise<ReadReply> {
    if (this.#pipe.destroyed) return Promise.resolve(CLOSED);
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      this.#pipe.push(encoded(words));
    });
  }
}

export function encoded(words: Words): Buffer {
  const sizes = words.map((word) => Buffer.byteLength(word));
  const bytes = Buffer.allocUnsafe(sizes.reduce((sum, size) => sum + size + 16, 16));
  let at = bytes.write(`*${words.length}`, "latin1");
  for (const [index, word] of words.entries()) {
    const size = sizes[index] ?? 0;
    at += bytes.write(`\r\n$${size}\r\n`, at, "latin1");
    if (typeof word === "string") bytes.write(word, at);
    else bytes.set(word, at);
    at += size;
  }
  return bytes.subarray(0, at + bytes.write("\r\n", at, "latin1"));
}
