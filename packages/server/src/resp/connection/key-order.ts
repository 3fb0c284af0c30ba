/**
 * Decides which commands of one connection may run side by side (ADR 58).
 *
 * A client that pipelines `SET k` and `GET k` means the one after the other, while commands on different keys are independent.
 * So each key has a first-in, first-out queue, as in a lock manager. Commands with the same `Access` share a key, unless that
 * access is `exclusive`; any other command waits in the queue until those before it have ended. A command on several keys waits in
 * the queue of each. Queues are entered in the order of the pipeline, so commands cannot wait for each other in a circle.
 *
 * Most pipelines have only reads or only overwrites in flight. Those need no queues, so commands are entered into the queues of
 * their keys only when a command with another access arrives.
 */
import { assert, type Bytes, copyBytes } from "@kvorum/core";
import { latin1 } from "../session/arguments.ts";
import type { Command } from "../session/command.ts";
import type { Access, Claim } from "../session/command-info.ts";
import type { ReplySlot } from "../session/reply-slot.ts";
import type { ReplyRing } from "./reply-ring.ts";

/**
 * What a command has to do before it can begin. `queue`: wait for its keys, while later commands go on. `hold`: wait with all
 * later commands, because it or an earlier command concerns every key.
 */
export type Wait = "none" | "queue" | "hold";

/** A command that has its place among the replies, and has not begun. */
export class Queued {
  readonly slot: ReplySlot;
  readonly command: Command;
  readonly args: readonly Bytes[];
  /** Its position in the pipeline. */
  readonly sequence: number;
  /** If the member was paused, when the command may have been sent (monotonic ms); else `Infinity`. */
  sentMs = Infinity;
  /** How many of its keys it still waits for. */
  missing = 0;

  /** Copies the arguments: they are views, and would keep whole chunks of input alive for as long as the command waits. */
  constructor(slot: ReplySlot, command: Command, args: readonly Bytes[], sequence: number) {
    this.slot = slot;
    this.command = command;
    this.args = args.map((arg) => copyBytes(arg));
    this.sequence = sequence;
  }
}

class KeyQueue {
  readonly name: string;
  /** The commands that have begun and not ended, in order, and the access that they share. */
  readonly running: ReplySlot[] = [];
  access: Access = "none";
  readonly waiting: Queued[] = [];
  /** The first waiting command has been given the key, and has not begun yet. */
  isGranted = false;

  constructor(name: string) {
    this.name = name;
  }

  admits(access: Access): boolean {
    return this.running.length === 0 || (access === this.access && access !== "exclusive");
  }
}

export class KeyOrder {
  readonly #ring: ReplyRing;
  readonly #queues = new Map<string, KeyQueue>();
  readonly #queuesOf = new Map<ReplySlot, readonly KeyQueue[]>();
  readonly #queued = new Set<Queued>();
  /** Queued commands that have all their keys, the oldest first. */
  readonly #ready: Queued[] = [];
  /** Commands before this position in the pipeline have been entered into their queues. */
  #entered = 0;
  /** Commands that read or write and have not ended: all, and some kinds of them. */
  #open = 0;
  #reads = 0;
  #overwrites = 0;
  #readsOfAll = 0;
  #writesOfAll = 0;

  constructor(ring: ReplyRing) {
    this.#ring = ring;
  }

  /** The commands that have not begun, in order. */
  get queued(): ReadonlySet<Queued> {
    return this.#queued;
  }

  /** The oldest queued command that may begin now. */
  get next(): Queued | null {
    return this.#ready[0] ?? null;
  }

  /** What a command that reads or writes has to wait for, if it comes after all commands in the ring. */
  waitOf(claim: Claim): Wait {
    const { access } = claim;
    const alike = access === "read" ? this.#reads : access === "overwrite" ? this.#overwrites : 0;
    if (alike === this.#open && (access === "read" || this.#queued.size === 0)) return "none";
    if (claim.keys === null || this.#writesOfAll > 0) return "hold";
    if (access !== "read" && this.#readsOfAll > 0) return "hold";
    this.#enterRunning();
    for (const name of namesOf(claim)) {
      const queue = this.#queues.get(name);
      if (queue !== undefined && (queue.waiting.length > 0 || !queue.admits(access))) return "queue";
    }
    return "none";
  }

  /** Counts a command that has just been put into the ring. */
  add(slot: ReplySlot): void {
    this.#count(slot, 1);
  }

  /** Lets the last command in the ring wait for its keys. `waitOf` must have said `queue`. */
  enqueue(queued: Queued): void {
    const queues = this.#enter(queued.slot);
    this.#entered = this.#ring.begun;
    this.#queued.add(queued);
    queued.missing = queues.length;
    for (const queue of queues) {
      queue.waiting.push(queued);
      this.#advance(queue);
    }
  }

  /** Takes `next` out of its queues, and calls `begin`, which must begin or answer it. */
  beginNext(begin: (queued: Queued) => void): void {
    const queued = this.#ready.shift();
    assert(queued !== undefined, "a queued command is ready");
    this.#queued.delete(queued);
    const queues = this.#queuesOf.get(queued.slot) ?? [];
    for (const queue of queues) {
      queue.waiting.shift();
      queue.running.push(queued.slot);
      queue.access = queued.slot.access;
    }
    begin(queued);
    // The keys are passed on only now, because the command may have turned out to be exclusive as it began.
    for (const queue of queues) {
      queue.isGranted = false;
      this.#advance(queue);
    }
  }

  /** For a conditional write that begins: the latest one of its key that is still unanswered. */
  predecessorOf(slot: ReplySlot): ReplySlot | null {
    if (this.#queues.size === 0) return null;
    const [name = ""] = namesOf(slot);
    return this.#queues.get(name)?.running.findLast((other) => other !== slot) ?? null;
  }

  /** A command that has begun will send some of its writes later, so no other command may share its keys. */
  makeExclusive(slot: ReplySlot): void {
    this.#count(slot, -1);
    slot.access = "exclusive";
    this.#count(slot, 1);
    for (const queue of this.#queuesOf.get(slot) ?? []) queue.access = "exclusive";
  }

  /** A command that had begun has its reply. */
  ended(slot: ReplySlot): void {
    this.#count(slot, -1);
    const queues = this.#queuesOf.size === 0 ? undefined : this.#queuesOf.get(slot);
    if (queues === undefined) return;
    this.#queuesOf.delete(slot);
    for (const queue of queues) {
      queue.running.splice(queue.running.indexOf(slot), 1);
      this.#advance(queue);
    }
  }

  /** The connection is closed: no queued command will begin. */
  clear(): void {
    this.#queues.clear();
    this.#queuesOf.clear();
    this.#queued.clear();
    this.#ready.length = 0;
  }

  /** Gives the key to the first waiting command, if that can share it with the running ones. */
  #advance(queue: KeyQueue): void {
    if (queue.isGranted) return;
    const [first] = queue.waiting;
    if (first === undefined) {
      if (queue.running.length === 0) this.#queues.delete(queue.name);
      return;
    }
    if (!queue.admits(first.slot.access)) return;
    queue.isGranted = true;
    if (--first.missing > 0) return;
    const before = this.#ready.findLastIndex(({ sequence }) => sequence < first.sequence);
    this.#ready.splice(before + 1, 0, first);
  }

  #enterRunning(): void {
    const ring = this.#ring;
    for (let sequence = Math.max(this.#entered, ring.answered); sequence < ring.begun; sequence++) {
      const slot = ring.at(sequence);
      if (slot.done || slot.keys === null) continue;
      for (const queue of this.#enter(slot)) {
        queue.running.push(slot);
        queue.access = slot.access;
      }
    }
    this.#entered = ring.begun;
  }

  #enter(slot: ReplySlot): readonly KeyQueue[] {
    const queues = namesOf(slot).map((name) => {
      const queue = this.#queues.get(name) ?? new KeyQueue(name);
      this.#queues.set(name, queue);
      return queue;
    });
    this.#queuesOf.set(slot, queues);
    return queues;
  }

  #count({ access, keys }: Claim, change: 1 | -1): void {
    if (access === "none") return;
    this.#open += change;
    if (access === "read") this.#reads += change;
    else if (access === "overwrite") this.#overwrites += change;
    if (keys !== null) return;
    if (access === "read") this.#readsOfAll += change;
    else this.#writesOfAll += change;
  }
}

/** A name for each different key. */
function namesOf({ namespace, keys }: Claim): string[] {
  const nameOf = (key: Bytes): string => `${namespace} ${latin1(key)}`;
  if (keys === null) return [];
  return keys instanceof Uint8Array ? [nameOf(keys)] : [...new Set(keys.map(nameOf))];
}
