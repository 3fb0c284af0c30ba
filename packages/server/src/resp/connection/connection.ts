/**
 * A client connection: parses commands, runs them, and sends replies in order. While too many commands are in flight or
 * too many replies unsent, the socket is not read (backpressure), unless the client sends everything before it reads
 * (`ReadAhead`). A command that must wait for its key is queued (`KeyOrder`), and the commands behind it continue.
 */
import { Buffer } from "node:buffer";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { type Address, type Bytes, type NamespaceId, PAUSED, RequestAge } from "@kvorum/core";
import { BudgetAccounts } from "../../admission/budget.ts";
import type { CloseReason } from "../../admission/disconnects.ts";
import type { Command } from "../../commands/session/command.ts";
import type { KeyAccess } from "../../commands/session/command-info.ts";
import { NO_COMMAND_ROW } from "../../commands/session/command-meter.ts";
import { type FairShareGroup, GroupMembership } from "../../admission/fair-share.ts";
import {
  LOAD_SHED_ERROR,
  accessOf,
  findCommand,
  keysIn,
  overload,
  queue,
  refusal,
  unread,
  valuesOf,
} from "../../commands/session/dispatch.ts";
import { KeyspaceChoice } from "../../commands/session/keyspace-choice.ts";
import { Transaction } from "../../commands/session/transaction.ts";
import { keyCount } from "../../access/key-flags.ts";
import type { User } from "../../access/users.ts";
import { type RespLimits, LOW_MEMORY_PAUSE_BYTES } from "../../config/limits.ts";
import { KeyOrder, Queued, type Wait } from "./key-order.ts";
import { movingNotice } from "./moving-notice.ts";
import { Output } from "./output.ts";
import { ARGUMENT_COST_BYTES, RequestParser } from "../../protocol/parser.ts";
import { BacklogWatch } from "./backlog-watch.ts";
import { ConnectionTimeouts, type Overdue } from "./connection-timeouts.ts";
import type { PausedReader } from "../../admission/read-ahead.ts";
import type { QueuedReader } from "../../admission/read-queue.ts";
import { ReadWindow } from "../../admission/read-window.ts";
import { ReplySequencer } from "./reply-sequencer.ts";
import type { ReplySlot, SlotOwner } from "../../commands/session/reply-slot.ts";
import type { Protocol, ReplyWriter } from "../../protocol/reply-writer.ts";
import { countRead } from "../../commands/session/frontend-stats.ts";
import { initialDefaults, type RequestDefaults } from "../../commands/session/request-defaults.ts";
import type { Session } from "../../commands/session/session.ts";
import { SlotRedirect } from "../../commands/session/slot-redirect.ts";
import type { CommandContext } from "../../commands/session/command.ts";
import type { Flushable, Resumable } from "../../admission/iteration-end.ts";
import { destroyAfter } from "../../transport/destroy-after.ts";
import { IterationShare } from "../../admission/iteration-shares.ts";
import { DirectWriter, READ_BYTES, readDirectly } from "../../transport/direct-socket.ts";
import { socketAddress } from "../../tls/socket-address.ts";

/** A client that has sent nothing for this long counts as idle, and can be disconnected immediately before a planned stop. */
const AT_REST_MS = 100;

/** Commands of an open loop that do not count against its share of an iteration. Most are refused, which is cheap and must keep up. */
const SHED_AT_ONCE = 256;

const QUEUED = { status: "QUEUED" };

export class Connection implements Session, SlotOwner, Resumable, Flushable, QueuedReader, PausedReader {
  readonly id: number;
  readonly frontend: CommandContext;
  readonly address: string;
  readonly localAddress: string;
  readonly connectedMs = Date.now();
  lastInputMs = this.connectedMs;
  user: User;
  readonly guest: User;
  isSuspended = false;
  namespace: NamespaceId;
  readonly choice = new KeyspaceChoice();
  defaults: RequestDefaults;
  ageMs = 0;
  readonly writer: ReplyWriter;
  readonly transaction = new Transaction();
  protocol: Protocol = 2;
  name = "";
  libraryName = "";
  libraryVersion = "";
  wantsMoves: Session["wantsMoves"] = "no";
  /** Whether the socket has been destroyed. Results that arrive later are dropped. */
  closed = false;
  readonly #socket: Duplex;
  readonly #onClosed: (connection: Connection) => void;
  /** Limits of this connection. They are stricter until the client has logged in. */
  #limits: RespLimits;
  readonly #parser: RequestParser;
  readonly #sequencer: ReplySequencer;
  readonly #ring: ReplySequencer["ring"];
  readonly #order: KeyOrder;
  /** The keys and access of the command just parsed. One object is reused, to avoid an allocation per command. */
  readonly #keyAccess: KeyAccess = { access: "none", namespace: 0, keys: null };
  readonly #window: ReadWindow;
  readonly #output: Output;
  readonly #share = new IterationShare();
  readonly #backlog: BacklogWatch;
  readonly #timeouts: ConnectionTimeouts;
  readonly #age = new RequestAge();
  readonly #redirect: SlotRedirect;
  /** Whether the command being parsed arrived with no earlier input waiting. If so, it is possibly not pipelined. */
  #isAlone = false;
  /** Whether the last chunk filled the read buffer, so that more input may be waiting in the socket. */
  #isMoreUnread = false;
  readonly #membership: GroupMembership;
  readonly #accounts: BudgetAccounts;
  readonly #bulkyBytes: number;
  /** Whether the parser holds a complete command that cannot start yet. It blocks all later commands. */
  #held = false;
  /** The command that waits for capacity in the `ReadQueue`: the held command, the next queued command, or null for none. */
  #awaitsReadBudget: "held" | Queued | null = null;
  /** Whether the connection has reached its limit of commands in flight. */
  #isHeldBack = false;
  /** Whether parsing is suspended until a command ends, output drains, or the connection is resumed. */
  #waiting = false;
  #paused = false;
  #pumping = false;
  #awaited = false;
  #dirty = false;
  #inputEnded = false;
  /** Whether the connection accepts no more commands. The socket is closed once all replies are sent. */
  #closing = false;
  #ending = false;
  /** Whether the member is about to stop, so that the connection closes after its next reply. */
  #isLeaving = false;
  #lingerBytes = 0;
  #last: Command | null = null;

  /** `socket` carries the commands and replies. `ends` is the client's socket, which is the same unless the client speaks HTTP. */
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
    this.writer = frontend.writer;
    this.#socket = socket;
    this.#onClosed = onClosed;
    this.#limits = frontend.limits;
    this.#parser = new RequestParser(frontend.limits);
    this.guest = guest;
    this.user = guest;
    const { outputBytesMax, inFlightBytesMax } = frontend.limits;
    this.#window = new ReadWindow(outputBytesMax / 2, frontend.member.limits.maxValueBytes, inFlightBytesMax);
    this.#output = new Output(
      frontend.blocks,
      socket,
      () => frontend.nowMs(),
      () => this.#onTaken(),
      new DirectWriter(socket),
    );
    this.#sequencer = new ReplySequencer(frontend.writer, frontend.slots, this.#output);
    this.#ring = this.#sequencer.ring;
    this.#order = new KeyOrder(this.#ring);
    this.#timeouts = new ConnectionTimeouts(frontend.nowMs());
    this.#redirect = new SlotRedirect(frontend.slotMasters);
    this.#membership = new GroupMembership(frontend.fairShare.light, () => {
      this.#waiting = true;
      this.wake();
    });
    this.#backlog = new BacklogWatch(this, this.#parser, this.#ring);
    this.#accounts = new BudgetAccounts(frontend.budgets);
    // Use half the threshold, because the choice of the bulk link depends on the whole record, not only on the value.
    this.#bulkyBytes = frontend.member.limits.bulkBytesMin / 2;
    this.become(this.user);
    if (!readDirectly(socket, (borrowed) => this.#onData(this.#copyOf(borrowed))))
      socket.on("data", (chunk: Buffer) => this.#onData(chunk));
    socket.on("end", () => this.#onInputEnd());
    socket.on("close", () => this.destroy());
    // Ignore socket errors: a "close" event always follows, and a client's disconnect is not an error of the server.
    socket.on("error", () => undefined);
  }

  get lastCommand(): string {
    return this.#last?.name ?? "";
  }

  get isBatch(): boolean {
    return this.user.account.workload === "batch";
  }

  get #group(): FairShareGroup {
    const { batch, openLoops, heavy, light } = this.frontend.fairShare;
    if (this.isBatch) return batch;
    if (this.#backlog.isShedding) return openLoops;
    return this.#share.isHeavy ? heavy : light;
  }

  become(user: User): void {
    const { permissions } = user;
    const { limits, unauthenticatedLimits, member } = this.frontend;
    this.user = user;
    this.#membership.endIteration(this.#group);
    const isUnauthenticated = permissions?.isKnown === false;
    this.#limits = isUnauthenticated ? unauthenticatedLimits : limits;
    this.#parser.setLimits(this.#limits, isUnauthenticated);
    // Stay in a selected database or deleted namespace even if the user may not use it: its commands must fail, not reach other keys.
    if (this.choice.database !== 0 || !member.topology.namespaces.some(({ id }) => id === this.namespace))
      return;
    if (permissions === null || permissions.mayUse(this.namespace, member.topology)) return;
    const own = member.topology.namespaces.find(({ id }) => permissions.mayUse(id, member.topology));
    if (own !== undefined) this.namespace = own.id;
  }

  closeAfterReplies(): void {
    this.#closing = true;
    this.#markDirty();
  }

  /**
   * Prepares the connection for a planned stop. A busy connection is closed together with its next reply, because a
   * later close could race with the next command. A client that supports `MOVING` is sent that notice instead, and
   * disconnects by itself. If it wants an address and `other` is null, it gets no notice: node-redis treats a missing
   * address as an internal error and ends its whole process.
   */
  leave(other: Address | null): void {
    const isMoving = this.wantsMoves === "moment" || (this.wantsMoves === "address" && other !== null);
    if (isMoving && this.protocol === 3) {
      this.#sequencer.push(movingNotice(this.wantsMoves === "address" ? other : null));
      this.#markDirty();
    } else if (this.#isQuiet && Date.now() - this.lastInputMs > AT_REST_MS) this.closeAfterReplies();
    else this.#isLeaving = true;
  }

  closeNow(reason: CloseReason, text: string): void {
    this.frontend.closing(reason, text, this.address);
    this.destroy();
  }

  destroy(): void {
    if (this.closed) return;
    this.closed = true;
    this.#closing = true;
    this.#socket.destroy();
    this.#parser.abandon();
    this.#sequencer.drop();
    for (const { slot } of this.#order.queued) {
      this.#accounts.inFlight.add(-slot.heldBytes);
      this.frontend.slots.give(slot);
    }
    this.#order.clear();
    this.#accounts.unfinished.set(0);
    this.#accounts.unsent.set(0);
    this.frontend.reads.remove(this);
    this.frontend.readAhead.remove(this);
    this.#membership.onClosed();
    this.#onClosed(this);
  }

  get unfinishedBytes(): number {
    return this.#accounts.unfinished.bytes;
  }

  get unsentBytes(): number {
    return this.#accounts.unsent.bytes;
  }

  get expectedValueBytes(): number {
    return this.#window.expectedBytes;
  }

  get waitTimeoutMs(): number {
    return this.defaults.timeoutMs;
  }

  /**
   * Monotonic time since which the client has accepted none of the output written in earlier iterations. `Infinity` if no
   * write is pending.
   */
  get stuckMs(): number {
    return this.#output.stuckMs;
  }

  /** Schedules `resume` for the end of the iteration, because whatever blocked the connection may have cleared. */
  wake(): void {
    if (this.#awaited || (!this.#waiting && this.#order.next === null)) return;
    this.#awaited = true;
    this.frontend.later(this, !this.#share.isHeavy);
  }

  /** Replies with the error `text` to the command that timed out waiting for capacity in the `ReadQueue`. */
  refuseRead(text: string): void {
    const refused = this.#awaitsReadBudget;
    this.#awaitsReadBudget = null;
    if (refused === "held" && this.#held) {
      this.#held = false;
      this.frontend.stats.commandsShed++;
      this.#refuse(text, findCommand(this.frontend.commands, this.#parser.args));
    } else if (refused !== null && refused === this.#order.next) {
      this.frontend.stats.commandsShed++;
      this.#membership.begin();
      this.#order.beginNext(({ slot }) => slot.error(text));
    }
    this.wake();
  }

  /**
   * Discards all input that has not been run, replies with the error `text`, and closes the connection. Earlier
   * commands are answered first.
   */
  refuseUnfinished(reason: CloseReason, text: string): void {
    this.#parser.abandon();
    this.#held = false;
    this.transaction.end();
    this.#accounts.unfinished.set(0);
    if (this.#closing) return;
    this.frontend.closing(reason, text, this.address);
    this.#refuse(text, null);
    this.closeAfterReplies();
  }

  /** Called periodically, because blocked commands may not start until the member has forgotten a pause that they waited through. */
  sweep(): void {
    if (this.#waiting || this.#order.queued.size > 0) this.#checkForPause();
  }

  /** Returns the timeout that this connection has exceeded, or null. */
  overdue(nowMs: number): Overdue | null {
    if (this.#ending) return null;
    const unfinished = this.#parser.unfinished && !this.#closing;
    const { unsent: unsentBytes, takenMs } = this.#output;
    const state = { unfinished, isRead: !this.#waiting, inFlight: this.#ring.length, unsentBytes, takenMs };
    return this.#timeouts.overdue(nowMs, state, this.frontend.limits);
  }

  /** Retries the blocked commands at the end of an iteration, and resumes reading the socket if they could start. */
  resume(): void {
    this.#awaited = false;
    if (this.closed) return;
    this.#waiting = false;
    this.#pump(true);
    this.#accounts.unfinished.set(this.#parser.heldBytes + this.transaction.bytes);
    if (this.#waiting) {
      if (this.#isWatched) this.resumeReading();
      return;
    }
    this.#timeouts.onReadAgain(this.frontend.nowMs());
    this.resumeReading();
  }

  /** Resumes reading from the socket, whether or not commands can start. */
  resumeReading(): void {
    if (!this.#paused) return;
    this.#paused = false;
    this.frontend.readAhead.remove(this);
    this.#socket.resume();
  }

  get #isAnswered(): boolean {
    return this.#ring.length === 0 && this.#output.isHandedOver;
  }

  /** Whether the client appears to be between requests: everything is answered, no input is pending, and no transaction is open. */
  get #isQuiet(): boolean {
    const { unfinished, unreadBytes } = this.#parser;
    return (
      this.#isAnswered &&
      !this.#held &&
      !unfinished &&
      unreadBytes === 0 &&
      !this.#isMoreUnread &&
      !this.transaction.isOpen &&
      this.transaction.watched === null
    );
  }

  /** Writes buffered replies at the end of the iteration, and ends the socket if the connection is closing and fully answered. */
  flush(): void {
    this.#dirty = false;
    if (this.closed) return;
    this.#output.flush();
    if (this.#isLeaving && this.#isQuiet) this.#closing = true;
    if (this.#closing && this.#isAnswered && !this.#ending) this.#endSocket();
  }

  onRead(hasValue: boolean): void {
    countRead(this.frontend.stats, hasValue);
  }

  settled(slot: ReplySlot): void {
    const { writer } = this;
    if (slot.access !== "none") this.frontend.fairShare.onAnswered(this.#membership.group);
    this.frontend.meter.ended(slot.row, slot.column, slot.startedMs);
    this.#ring.ended(slot);
    this.#order.ended(slot);
    const bytes = writer.end - writer.from;
    const seenBytes = Math.max(bytes, slot.seenBytes);
    this.#window.ended(slot.values, seenBytes);
    this.frontend.reads.learn(slot.values, seenBytes);
    this.#ended(slot);
    this.frontend.stats.bytesOut += bytes;
    this.#sequencer.take(slot);
    const { unsent } = this.#sequencer;
    this.#accounts.unsent.set(unsent);
    if (unsent > this.#limits.outputBytesMax) {
      this.closeNow("clientOutputBuffer", unread(unsent, this.#limits));
      return;
    }
    this.#markDirty();
    this.wake();
  }

  abandoned(slot: ReplySlot): void {
    this.#ended(slot);
    this.frontend.slots.give(slot);
  }

  delayed(slot: ReplySlot): void {
    if (!this.closed) this.#order.makeExclusive(slot);
  }

  /**
   * Copies a chunk out of the shared read buffer, because arguments are views into the chunk and outlive the read. A
   * slice of Node's buffer pool keeps the whole pool alive, which no budget counts, so chunks that can pile up behind
   * others get their own memory.
   */
  #copyOf(borrowed: Uint8Array): Buffer {
    const isFirst = !this.#parser.unfinished && this.#parser.unreadBytes === 0;
    const copy = isFirst ? Buffer.allocUnsafe(borrowed.length) : Buffer.allocUnsafeSlow(borrowed.length);
    copy.set(borrowed);
    return copy;
  }

  #onData(chunk: Buffer): void {
    this.frontend.stats.bytesIn += chunk.length;
    this.lastInputMs = Date.now();
    if (this.#closing) {
      this.#lingerBytes += chunk.length;
      if (this.#lingerBytes > this.frontend.limits.lingerBytesMax) this.destroy();
      return;
    }
    const nowMs = this.frontend.nowMs();
    const isDrained = !this.#isMoreUnread && !this.#held && this.#parser.unreadBytes === 0;
    // If input stopped in the middle of a command, the rest of an old pipeline may have waited in the client's send buffer.
    this.#age.onRead(nowMs, this.frontend.member.lateMs(), isDrained && !this.#parser.unfinished);
    this.#order.backdateQueued(this.#age.sentMs);
    this.#backlog.onInput(nowMs, chunk, isDrained);
    this.#isMoreUnread = chunk.length >= READ_BYTES;
    this.#isAlone = isDrained;
    this.#parser.push(chunk);
    if (!this.#waiting) this.#pump();
    this.#timeouts.onInput(nowMs, this.#parser.begun);
    this.#accounts.unfinished.set(this.#parser.heldBytes + this.transaction.bytes);
    if (this.#waiting && !this.#paused && !this.#keepsReading) {
      this.#paused = true;
      this.#socket.pause();
      this.frontend.readAhead.watch(this);
    }
    this.#backlog.isCapped = this.#paused && this.frontend.budgets.unfinished.isTight;
    this.frontend.arm();
  }

  /** Whether to keep reading from the socket although commands cannot start. */
  get #keepsReading(): boolean {
    return this.#isWatched || this.frontend.readAhead.admits(this);
  }

  /**
   * Whether to keep reading from a delayed client for open-loop detection: how much it sends shows whether it waits for replies.
   */
  get #isWatched(): boolean {
    const { budgets, limits } = this.frontend;
    const { unsent } = this.#sequencer;
    return this.#backlog.graceMs > 0 && unsent <= limits.outputPauseBytes && !budgets.unfinished.isTight;
  }

  #onInputEnd(): void {
    this.#inputEnded = true;
    if (!this.#waiting) this.closeAfterReplies();
    this.frontend.arm();
  }

  /** Parses and starts commands until the input runs out or a limit is reached. */
  #pump(isDue = false): void {
    if (this.#pumping) return;
    this.#pumping = true;
    const awaitedReadBudget = this.#awaitsReadBudget !== null;
    this.#awaitsReadBudget = null;
    const { shares } = this.frontend;
    this.#share.enter(shares, isDue);
    let uncounted = this.#backlog.isShedding ? SHED_AT_ONCE : 0;
    while (this.#beginQueued() && !this.#closing && !this.#mustPause()) {
      const isMore = this.#held || this.#parser.unreadBytes > 0;
      if (isMore && uncounted-- <= 0 && !this.#share.take(shares)) {
        this.#waiting = true;
        this.wake();
        break;
      }
      if (!this.#held) {
        const step = this.#parser.next();
        if (step === "broken") this.refuseUnfinished("protocol", `ERR ${this.#parser.error}`);
        if (step === "more" && this.#inputEnded) this.closeAfterReplies();
        if (step !== "command") break;
      }
      this.#held = !this.#run();
      this.#waiting = this.#held;
      if (this.#held) break;
    }
    this.#share.leave(shares, this.isBatch || (this.#isHeldBack && this.#backlog.isLong));
    this.#membership.endIteration(this.#group);
    this.#pumping = false;
    if (awaitedReadBudget && this.#awaitsReadBudget === null) this.frontend.reads.remove(this);
  }

  /**
   * Starts the queued commands whose keys are free. Returns false if one is blocked by a limit, in which case new
   * commands must wait too.
   */
  #beginQueued(): boolean {
    const { shares, limits, meter } = this.frontend;
    for (let next = this.#order.next; next !== null; next = this.#order.next) {
      const { slot, command, args } = next;
      // For the oldest command, ignore the replies parked behind it. They cannot be sent before it has run, so counting
      // them could deadlock.
      const unsent = this.#ring.first() === slot ? this.#output.unsent : this.#sequencer.unsent;
      const values = valuesOf(command, keyCount(command, args));
      this.#waiting = true;
      if (unsent > this.#unsentBytesMax(limits.outputPauseBytes) || !this.#fitsWindow(values, unsent))
        return false;
      if (!this.#share.take(shares)) {
        this.wake();
        return false;
      }
      const readBytes = this.#chargeRead(values, next);
      if (readBytes === null) return false;
      this.#waiting = false;
      slot.startedMs = meter.clock.nowMs();
      this.#checkForPause();
      const ageMs = Math.max(0, Math.ceil(this.frontend.nowMs() - next.sentMs));
      this.#order.beginNext(() => this.#begin(command, slot, args, values, readBytes, ageMs));
    }
    return true;
  }

  #mustPause(): boolean {
    const { limits } = this.frontend;
    this.#isHeldBack = this.#ring.length >= limits.inFlightMax || !this.#hasShare();
    const isFull = this.#isHeldBack || this.#accounts.inFlight.bytes >= limits.inFlightBytesMax;
    const { unsent } = this.#sequencer;
    this.#waiting = isFull || unsent > this.#unsentBytesMax(limits.outputPauseBytes);
    return this.#waiting;
  }

  /** Whether the connection's fair share allows it to continue. A command whose parsing has begun was admitted then. */
  #hasShare(): boolean {
    if (this.#held || this.#parser.unfinished || this.#parser.unreadBytes === 0) return true;
    // Do not pause an open loop: `#shedIfExcess` refuses its excess commands instead.
    if (this.#backlog.isShedding) return true;
    return this.#membership.admits(this.#ring.length, this.frontend.fairShare.share(this.#membership.group));
  }

  /** Returns the limit on this connection's unsent bytes: `bytesMax`, or less while the shared output budget is tight. */
  #unsentBytesMax(bytesMax: number): number {
    return this.frontend.budgets.output.isTight ? Math.min(bytesMax, LOW_MEMORY_PAUSE_BYTES) : bytesMax;
  }

  /** Starts, queues or refuses the command just parsed. Returns false if the command is held, which blocks all later commands. */
  #run(): boolean {
    if (this.isSuspended) return false;
    const { args } = this.#parser;
    const found = findCommand(this.frontend.commands, args);
    const text = refusal(this, found, this.#parser);
    if (found === null || text !== "") {
      this.#refuse(text, found);
      return true;
    }
    if (this.transaction.isOpen && !found.duringMulti) {
      const error = queue(this, found, args, this.#limits);
      if (error === "") this.#slotFor(found).reply(QUEUED);
      else this.#refuse(error, found);
      return true;
    }
    const keys = keyCount(found, args);
    const key = keys === 1 ? (args[found.firstKey] ?? null) : null;
    const isAlone = this.#isAlone && this.#parser.unreadBytes === 0;
    this.#isAlone = false;
    // Never redirect kvorum's own commands: clients do not know their key positions, and send them to any member. Nor
    // WATCH, which belongs to the connection on which the transaction follows.
    if (key !== null && found.group !== "kvorum" && found.group !== "transactions") {
      const moved = this.#redirect.moved(key, isAlone, this.frontend.meter.clock.nowMs());
      if (moved !== "") {
        this.#refuse(moved, found);
        return true;
      }
    }
    const keyAccess = this.#keyAccess;
    keyAccess.access = accessOf(found, args, this.#bulkyBytes);
    keyAccess.namespace = this.namespace;
    keyAccess.keys = keysIn(found, args);
    const values = found.keyAccess?.(this, keyAccess) ?? valuesOf(found, keys);
    const isTaken = this.#admit(found, keyAccess, values);
    if (isTaken && keyAccess.access !== "none") this.#backlog.pattern.onCommand(keyAccess.access === "read");
    keyAccess.keys = null;
    return isTaken;
  }

  #admit(found: Command, keyAccess: KeyAccess, values: number): boolean {
    const wait = this.#waitOf(found, keyAccess);
    if (keyAccess.access !== "none" && this.#shedIfExcess(found, wait)) return true;
    // EXEC is never queued: the commands behind it must find its transaction closed.
    if (wait === "hold" || (wait === "queue" && this.transaction.isOpen)) return false;
    if (wait === "queue") return this.#enqueue(found, keyAccess);
    if (keyAccess.access !== "none" && !this.#fitsWindow(values, this.#sequencer.unsent)) return false;
    const heldBytes = this.#parser.keptBytes + this.transaction.bytes;
    if (keyAccess.access !== "none" && this.#isOverload(found, heldBytes)) return true;
    const readBytes = this.#chargeRead(values, "held");
    if (readBytes === null) return false;
    const slot = this.#takeIn(found, keyAccess, heldBytes);
    this.#checkForPause();
    const ageMs = this.#age.isLate ? this.#age.ms(this.frontend.nowMs()) : 0;
    this.#begin(found, slot, this.#parser.args, values, readBytes, ageMs);
    return true;
  }

  #waitOf(found: Command, keyAccess: KeyAccess): Wait {
    if (keyAccess.access !== "none") return this.#order.waitOf(keyAccess, found, this);
    // Hold a keyless command while others are queued: KV.USE, AUTH or KV.DEFAULTS would change the meaning of the queued commands.
    return found.isStateless || this.#order.queued.size === 0 ? "none" : "hold";
  }

  /**
   * Queues the parsed command behind its keys. Returns false if the in-flight budget is over half used; the command is
   * then held, which slows its client down.
   */
  #enqueue(found: Command, keyAccess: KeyAccess): boolean {
    const { args } = this.#parser;
    const bytes = args.reduce((sum, arg) => sum + arg.length + ARGUMENT_COST_BYTES, 0);
    const { inFlight } = this.frontend.budgets;
    if (2 * (inFlight.bytes + bytes) > inFlight.bytesMax) return false;
    const slot = this.#takeIn(found, keyAccess, bytes);
    const queued = new Queued(slot, found, args, this.#ring.begun, this.#age.sentMs);
    slot.keys = keysIn(found, queued.args);
    this.#order.enqueue(queued);
    found.onQueued?.(this, queued.args);
    return true;
  }

  /** Commands that have been read but not started age during a pause of the process, just as they would have in the socket. */
  #checkForPause(): void {
    const lateMs = this.frontend.member.lateMs();
    if (lateMs === 0 || this.#age.isLate) return;
    this.#age.onRead(this.frontend.nowMs(), lateMs, false);
    this.#order.backdateQueued(this.#age.sentMs);
  }

  #fitsWindow(values: number, unsent: number): boolean {
    return this.#window.admits(values, unsent, this.#unsentBytesMax(this.frontend.limits.outputBytesMax));
  }

  /**
   * Charges a read of `values` values to the shared read budget, and returns the bytes charged. Null if the read must
   * wait for capacity.
   */
  #chargeRead(values: number, reader: "held" | Queued): number | null {
    const { reads } = this.frontend;
    const bytes = this.#window.charge(values, reads.typicalBytes);
    if (bytes === 0 || reads.admits(this, bytes)) return bytes;
    this.#awaitsReadBudget = reader;
    return null;
  }

  /** Allocates a command's reply slot, appends it to the reply order, and charges `heldBytes` to the in-flight budget. */
  #takeIn(found: Command, keyAccess: KeyAccess, heldBytes: number): ReplySlot {
    const slot = this.frontend.slots.take();
    slot.take(this, this.protocol, found.row, this.frontend.meter.clock.nowMs());
    slot.access = keyAccess.access;
    slot.namespace = keyAccess.namespace;
    slot.keys = keyAccess.keys;
    slot.heldBytes = heldBytes;
    this.#accounts.inFlight.add(heldBytes);
    this.#ring.push(slot);
    this.#order.add(slot);
    this.frontend.stats.commands++;
    this.#last = found;
    return slot;
  }

  #begin(
    found: Command,
    slot: ReplySlot,
    args: readonly Bytes[],
    values: number,
    readBytes: number,
    ageMs: number,
  ): void {
    slot.values = values;
    slot.readBytes = readBytes;
    this.#window.began(values);
    this.#membership.begin();
    if (slot.access === "conditional")
      slot.conditionalCall.follows = this.#order.predecessorOf(slot)?.conditionalCall ?? null;
    this.ageMs = slot.access === "none" || slot.access === "read" ? 0 : ageMs;
    if (this.ageMs === 0) found.run(this, slot, args);
    else this.#runLate(found, slot, args);
  }

  #runLate(found: Command, slot: ReplySlot, args: readonly Bytes[]): void {
    const { defaults } = this;
    const timeoutMs = defaults.timeoutMs - this.ageMs;
    // Fail a write whose timeout ran out during the pause. kvorum's own commands run anyway, because they can carry a
    // longer timeout.
    if (timeoutMs <= 0 && found.group !== "kvorum") {
      this.transaction.onRefused(found.name, this.namespace, args);
      slot.fail(PAUSED.code, PAUSED.text);
      return;
    }
    this.defaults = { ...defaults, timeoutMs };
    found.run(this, slot, args);
    this.defaults = defaults;
  }

  /**
   * Refuses a command of an open-loop client, and returns true, if the client is over its share, its input is backed
   * up, or the command would wait for a key and delay later replies (ADR 92).
   */
  #shedIfExcess(found: Command, wait: Wait): boolean {
    const { stats, meter, fairShare } = this.frontend;
    if (!this.#backlog.isShedding) return false;
    const nowMs = meter.clock.nowMs();
    // Only a full share or backed-up input prolongs the open-loop state. Commands wait for keys at any load, so such a
    // wait is no sign of overload.
    if (fairShare.isFull(this.#membership) || this.#backlog.pattern.isBehind(nowMs))
      this.#backlog.pattern.onRefused(nowMs);
    else if (wait === "none") return false;
    stats.commandsShed++;
    this.#refuse(LOAD_SHED_ERROR, found);
    return true;
  }

  /**
   * Refuses the command, and returns true, if its arguments would exceed the in-flight budget of all connections. The
   * command has had no effect.
   */
  #isOverload(found: Command, heldBytes: number): boolean {
    const { inFlight } = this.frontend.budgets;
    if (inFlight.bytes + heldBytes <= inFlight.bytesMax) return false;
    this.frontend.stats.commandsShed++;
    this.#refuse(overload(inFlight), found);
    return true;
  }

  /** Answers the command just parsed with an error, without running it. */
  #refuse(text: string, found: Command | null): void {
    this.transaction.onRefused(found?.name ?? "", this.namespace, this.#parser.args, text);
    this.#slotFor(found).error(text);
  }

  /** Takes a reply slot for a command that is answered immediately. */
  #slotFor(found: Command | null): ReplySlot {
    const slot = this.frontend.slots.take();
    slot.take(this, this.protocol, found?.row ?? NO_COMMAND_ROW, this.frontend.meter.clock.nowMs());
    this.#ring.push(slot);
    this.#membership.begin();
    return slot;
  }

  #ended(slot: ReplySlot): void {
    this.#accounts.inFlight.add(-slot.heldBytes);
    if (slot.readBytes > 0) this.frontend.reads.give(slot.readBytes);
    this.#membership.end();
  }

  #onTaken(): void {
    if (this.closed) return;
    this.#accounts.unsent.set(this.#sequencer.unsent);
    if (this.#closing || this.#isLeaving) this.#markDirty();
    this.wake();
  }

  #markDirty(): void {
    if (this.#dirty) return;
    this.#dirty = true;
    this.frontend.dirty(this);
  }

  /**
   * Half-closes the socket and keeps reading for `lingerMs`. Closing with unread input resets the connection, and the
   * client would lose the last reply.
   */
  #endSocket(): void {
    this.#ending = true;
    this.#socket.end();
    this.resumeReading();
    destroyAfter(this.#socket, this.frontend.limits.lingerMs);
  }
}
