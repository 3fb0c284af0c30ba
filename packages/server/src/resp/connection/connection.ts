/**
 * A client connection: its settings, and its life from accept to close. A request passes through `Input`,
 * `Pipeline` and `Replies`; `Login` and `Transaction` decide what it means. ARCHITECTURE.md draws the path.
 */
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { type Bytes, type NamespaceId, assert } from "@kvorum/core";
import type { User } from "../../access/users.ts";
import { BudgetAccounts, type BudgetHolder } from "../../admission/memory.ts";
import type { CloseReason } from "../../admission/disconnects.ts";
import type { Flushable } from "../../admission/turns.ts";
import type { CommandContext } from "../../commands/session/command.ts";
import { unread } from "../../commands/session/dispatch.ts";
import { KeyspaceChoice } from "../../commands/session/keyspace-choice.ts";
import { type RequestDefaults, initialDefaults } from "../../commands/session/request-defaults.ts";
import type { Session } from "../../commands/session/session.ts";
import { Transaction } from "../../commands/session/transaction.ts";
import type { Protocol } from "../../protocol/reply-writer.ts";
import { socketAddress } from "../../tls/socket-address.ts";
import { destroyAfter } from "../../transport/destroy-after.ts";
import { ConnectionTimeouts, type Overdue } from "./connection-timeouts.ts";
import { Input } from "./input.ts";
import { Login } from "./login.ts";
import { Pipeline, type PipelineHost } from "./pipeline.ts";
import { Replies } from "./replies.ts";
import { MOVING_NOTICE } from "./stop-notices.ts";

/** A client that has sent nothing for this long is idle, and is closed at once before a planned stop. */
const AT_REST_MS = 100;
/** A cluster client disconnects within this time of a new slot map. One that stays is standalone. */
const REROUTE_MS = 500;

/** A client this new may still be logging in, so nothing is known about its commands yet. */
const NEW_MS = 1_000;

/** A client that accepts no output for this long may be blocked in a send, or have a slow link. */
const BLOCKED_IN_SEND_MS = 200;

/**
 * A connection only moves down this list.
 *
 * - `open`: commands are accepted.
 * - `leaving`: the member is about to stop or turns clients away, so the connection closes as soon as its
 *   client is between requests.
 * - `closing`: input is discarded, and the socket is ended after the last reply.
 * - `closed`: the socket is destroyed. Results that arrive later are dropped.
 */
type Phase = "open" | "leaving" | "closing" | "closed";

export class Connection implements PipelineHost, Flushable, BudgetHolder {
  readonly id: number;
  readonly frontend: CommandContext;
  readonly address: string;
  readonly localAddress: string;
  readonly connectedMs = Date.now();
  lastInputMs = this.connectedMs;
  lastCommand = "";
  usesKvCommands = false;
  readonly guest: User;
  namespace: NamespaceId;
  readonly choice = new KeyspaceChoice();
  defaults: RequestDefaults;
  ageMs = 0;
  protocol: Protocol = 2;
  name = "";
  libraryName = "";
  libraryVersion = "";
  wantsMoves: Session["wantsMoves"] = "no";

  readonly input: Input;
  readonly login: Login;
  readonly transaction = new Transaction();
  readonly #pipeline: Pipeline;
  readonly replies: Replies;

  readonly accounts: BudgetAccounts;
  readonly #socket: Duplex;
  readonly #onClosed: (connection: Connection) => void;
  readonly #timeouts: ConnectionTimeouts;
  #phase: Phase = "open";
  #isFlushScheduled = false;
  #discardedBytes = 0;

  /** `socket` carries the commands and replies. `ends` is the client's socket, which differs for HTTP. */
  constructor(
    frontend: CommandContext,
    socket: Duplex,
    ends: Socket,
    id: number,
    namespace: NamespaceId,
    guest: User,
    onClosed: (gone: Connection) => void,
  ) {
    this.id = id;
    this.frontend = frontend;
    this.namespace = namespace;
    this.defaults = initialDefaults(frontend.member.limits);
    this.address = socketAddress(ends.remoteAddress, ends.remotePort);
    this.localAddress = socketAddress(ends.localAddress, ends.localPort);
    this.guest = guest;
    this.#socket = socket;
    this.#onClosed = onClosed;
    this.#timeouts = new ConnectionTimeouts(frontend.nowMs());
    this.accounts = new BudgetAccounts(frontend.budgets);
    this.input = new Input(frontend, socket);
    this.login = new Login(frontend, this.input.parser, guest);
    this.replies = new Replies(frontend, socket, () => this.#onTaken());
    this.#pipeline = new Pipeline(this);
    this.become(guest);
    this.input.start(
      (chunk) => this.#onChunk(chunk),
      () => this.#onInputEnd(),
    );
    socket.on("close", () => this.#onSocketClosed());
    // Ignore socket errors: a "close" event always follows, and a disconnect is no error of the server.
    socket.on("error", () => undefined);
  }

  get user(): User {
    return this.login.user;
  }

  get acceptsCommands(): boolean {
    return this.#phase === "open" || this.#phase === "leaving";
  }

  get hasClosedInput(): boolean {
    return this.input.state === "ended";
  }

  get unfinishedBytes(): number {
    return this.accounts.unfinished.bytes;
  }

  get unsentBytes(): number {
    return this.accounts.unsent.bytes;
  }

  get expectedValueBytes(): number {
    return this.#pipeline.reads.expectedBytes;
  }

  get stuckMs(): number {
    return this.replies.output.stuckMs;
  }

  become(user: User): void {
    const { permissions } = user;
    const { member } = this.frontend;
    this.login.become(user);
    this.#pipeline.regroup();
    // Stay even if the user may not use the namespace: its commands must fail, not reach other keys.
    if (this.choice.database !== 0 || !member.topology.namespaces.some(({ id }) => id === this.namespace))
      return;
    if (permissions === null || permissions.mayUse(this.namespace, member.topology)) return;
    const own = member.topology.namespaces.find(({ name }) => name === permissions.firstNamespace);
    if (own !== undefined) this.namespace = own.id;
  }

  #onChunk(chunk: Buffer): void {
    const { frontend, input } = this;
    frontend.stats.bytesIn += chunk.length;
    this.lastInputMs = Date.now();
    if (!this.acceptsCommands) {
      this.#discardedBytes += chunk.length;
      if (this.#discardedBytes <= frontend.limits.lingerBytesMax) return;
      // A flooding client must still learn the outcome of its running commands, and why it is closed.
      if (this.replies.state !== "open") this.destroy();
      else if (input.state === "reading") input.pause();
      return;
    }
    const nowMs = frontend.nowMs();
    this.#pipeline.push(chunk, nowMs);
    this.#timeouts.onInput(nowMs, input.parser.begun);
    this.#chargeInput();
    if (this.#pipeline.isBlocked && input.state === "reading" && !this.#readsAhead) input.pause();
    this.#pipeline.shedder.isCapped = input.state === "paused" && frontend.budgets.unfinished.isTight;
    frontend.onInput();
  }

  #onInputEnd(): void {
    if (!this.#pipeline.isBlocked) this.closeAfterReplies();
    this.frontend.arm();
  }

  /** A client that closes without reading its replies resets the connection, and cannot know what ran. */
  #onSocketClosed(): void {
    if (this.acceptsCommands && !this.#pipeline.isDrained) this.closeNow("reset", RESET);
    else this.destroy();
  }

  #chargeInput(): void {
    if (this.#phase !== "closed")
      this.accounts.unfinished.set(this.input.parser.heldBytes + this.transaction.bytes);
  }

  /** Retries the blocked commands after an iteration, and resumes reading if they could start. */
  resume(): void {
    if (this.#phase === "closed") return;
    this.#pipeline.resume();
    this.#chargeInput();
    const { isBlocked } = this.#pipeline;
    if (!isBlocked) this.#timeouts.onReadAgain(this.frontend.nowMs());
    if (!isBlocked || this.#readsAhead) this.input.resume();
  }

  /** Whether to keep reading from the socket although commands cannot start. */
  get #readsAhead(): boolean {
    const { frontend, stuckMs } = this;
    const { unfinished } = frontend.budgets;
    // A client that sends a whole pipeline before it reads any reply would block in its send forever.
    if (stuckMs < Infinity && frontend.nowMs() - stuckMs >= BLOCKED_IN_SEND_MS) return !unfinished.isOver;
    // How much a delayed client sends shows whether it waits for replies.
    return (
      this.#pipeline.graceMs > 0 &&
      this.replies.unsent <= frontend.limits.outputPauseBytes &&
      !unfinished.isTight
    );
  }

  onReply(): void {
    const { unsent } = this.replies;
    const limits = this.login.replyLimits;
    this.accounts.unsent.set(unsent);
    if (unsent > limits.outputBytesMax) this.closeNow("clientOutputBuffer", unread(unsent, limits));
    else this.#scheduleFlush();
  }

  #scheduleFlush(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.frontend.dirty(this);
  }

  /** Writes buffered replies after an iteration, and ends a closing socket once all are answered. */
  flush(): void {
    const { replies } = this;
    assert(this.#isFlushScheduled, "a connection is flushed once each time that it is scheduled");
    this.#isFlushScheduled = false;
    if (replies.state !== "open") return;
    this.input.clock.onProgress(replies.output.takenMs);
    replies.output.flush();
    if (this.#phase === "leaving" && this.#isQuiet) this.#phase = "closing";
    if (this.#phase !== "closing" || !replies.areSent) return;
    replies.end();
    // Keep reading for a moment. Closing with unread input is a reset, which would lose the last reply.
    this.input.resume();
    destroyAfter(this.#socket, this.frontend.limits.lingerMs);
  }

  #onTaken(): void {
    if (this.#phase === "closed") return;
    this.accounts.unsent.set(this.replies.unsent);
    if (this.#phase !== "open") this.#scheduleFlush();
    this.#pipeline.wake();
  }

  /** Called periodically, with the result of `MemberApi.lateMs`. */
  sweep(nowMs: number, lateMs: number): void {
    this.input.sweep(lateMs);
    this.#pipeline.sweep(nowMs);
    if (this.input.state === "paused" && this.#readsAhead) this.input.resume();
  }

  /** Returns the timeout that this connection has exceeded, or null. */
  overdue(nowMs: number): Overdue | null {
    const { state, ring, output } = this.replies;
    if (state !== "open") return null;
    const activity = {
      unfinished: this.input.parser.unfinished && this.acceptsCommands,
      isRead: !this.#pipeline.isBlocked,
      inFlight: ring.length,
      unsentBytes: output.unsent,
      takenMs: output.takenMs,
    };
    return this.#timeouts.overdue(nowMs, activity, this.frontend.limits);
  }

  /**
   * Prepares the connection for a planned stop. A busy connection is closed together with its next reply,
   * because a later close could race with the next command. A client that has asked for `MOVING` without an
   * address is sent that notice instead, and disconnects by itself.
   */
  leave(slotsMigrated: () => Bytes | null): void {
    const wanted = this.protocol === 3 ? this.wantsMoves : "no";
    // In cluster mode, node-redis would fail the commands that wait for a connection to this member. It never
    // gets MOVING, because version 6.3 cannot reconnect after it has followed one.
    const needsSlots = wanted !== "no" && this.libraryName.startsWith("node-redis");
    const notice = needsSlots ? slotsMigrated() : wanted === "moment" ? MOVING_NOTICE : null;
    if (notice === null) return this.#closeBetweenRequests();
    this.replies.push(notice);
    this.#scheduleFlush();
    if (needsSlots) setTimeout(() => this.#closeBetweenRequests(), REROUTE_MS).unref();
  }

  /**
   * Makes the client connect again, so that its load balancer can choose another member. A client that uses
   * kvorum's own commands stays: it may be an operator, need only one replica, or have settings that its
   * library would not restore.
   */
  dismiss(): void {
    if (this.usesKvCommands || this.#phase !== "open" || Date.now() - this.connectedMs < NEW_MS) return;
    const text = "this member cannot serve requests, so the client should connect to another one";
    this.frontend.closing("unavailable", text, this.address);
    this.#closeBetweenRequests();
  }

  #closeBetweenRequests(): void {
    if (this.#isQuiet && Date.now() - this.lastInputMs > AT_REST_MS) this.closeAfterReplies();
    else if (this.#phase === "open") this.#phase = "leaving";
  }

  /** Whether the client is between requests: all is answered, and no input or transaction is pending. */
  get #isQuiet(): boolean {
    const { replies, input, transaction } = this;
    if (transaction.isOpen || transaction.watched !== null) return false;
    return replies.areSent && this.#pipeline.isDrained && !input.parser.unfinished;
  }

  /** Discards unstarted input, answers earlier commands, and closes the connection with the error `text`. */
  refuseUnfinished(reason: CloseReason, text: string): void {
    this.#pipeline.dropInput();
    this.transaction.end();
    this.accounts.unfinished.set(0);
    if (!this.acceptsCommands) return;
    this.frontend.closing(reason, text, this.address);
    this.#pipeline.refuse({ text }, null);
    this.closeAfterReplies();
  }

  closeAfterReplies(): void {
    if (this.acceptsCommands) this.#phase = "closing";
    this.#scheduleFlush();
  }

  closeNow(reason: CloseReason, text: string): void {
    this.frontend.closing(reason, text, this.address);
    this.destroy();
  }

  destroy(): void {
    if (this.#phase === "closed") return;
    this.#phase = "closed";
    this.#socket.destroy();
    this.replies.drop();
    this.#pipeline.onClosed();
    this.accounts.unfinished.set(0);
    this.accounts.unsent.set(0);
    this.#onClosed(this);
  }
}

const RESET =
  "the connection was reset, and the rest of its pipeline was not run; a client must read all replies before it closes its connection";
