/** Has the replicas of a slot that can be reached put tombstones in the place of long expired values, some keys at a time. */
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { Budget } from "../control/budget.ts";
import type { MemberId } from "../model/member.ts";
import { Operation, type OperationParts } from "../replica/operation.ts";
import type { Peers } from "../replica/peers.ts";
import { encodeTree } from "../wire/encode-trees.ts";
import type { ExpiredServer } from "./expired-server.ts";
import { type Forgettable, forgettableBytes, writeForgettable } from "./forget-server.ts";
import { EXPIRED } from "../antientropy/tree-parts.ts";

export interface ExpiredRoundParts extends OperationParts {
  readonly self: MemberId;
  readonly peers: Peers;
  readonly budget: Budget;
  readonly expiredServer: ExpiredServer;
}

/** Members answer a question in one go. */
const KEYS_MAX = 200;
const BYTES_MAX = 60_000;
const ANSWER_MS = 10_000;
const TWO_32 = 2 ** 32;

export class ExpiredRound extends Operation<ExpiredRoundParts> {
  readonly #others: readonly MemberId[];
  readonly #keys: Bytes[];
  readonly #untilMs: number;
  readonly #ended: () => void;
  #awaited = new Set<MemberId>();

  /** `others`: replicas beside this member. `keys` is kept, and used up. */
  constructor(
    parts: ExpiredRoundParts,
    others: readonly MemberId[],
    keys: Bytes[],
    untilMs: number,
    ended: () => void,
  ) {
    super(parts);
    this.#others = others;
    this.#keys = keys;
    this.#untilMs = untilMs;
    this.#ended = ended;
  }

  start(): void {
    const { budget } = this.parts;
    const keys = this.#keys;
    const items: Forgettable[] = [];
    let bytes = 0;
    for (let next = keys.at(-1); next !== undefined && items.length < KEYS_MAX; next = keys.at(-1)) {
      const item = { storageKey: next, claims: EMPTY_BYTES };
      bytes += forgettableBytes(item);
      if (bytes > BYTES_MAX) break;
      items.push(item);
      keys.pop();
    }
    if (items.length === 0) this.#ended();
    else budget.request("housekeeping", { onGranted: () => this.#ask(items) });
  }

  /** A replica that refuses gets the tombstones from an exchange. */
  override onTreeReply(peer: MemberId): void {
    this.#onAnswer(peer);
  }

  override onPeerDown(peer: MemberId): void {
    this.#onAnswer(peer);
  }

  override onTimer(): void {
    this.#end();
  }

  #ask(items: readonly Forgettable[]): void {
    const { self, peers, timers, budget, expiredServer } = this.parts;
    const bytes = writeForgettable(items);
    budget.charge("housekeeping", bytes.length);
    this.#awaited = new Set([self, ...this.#others]);
    this.register();
    timers.after(this, ANSWER_MS);
    const ids = [Math.floor(this.#untilMs / TWO_32), this.#untilMs % TWO_32];
    for (const other of this.#others) {
      const writer = peers.writer(other, "bulk");
      if (writer === null) this.#awaited.delete(other);
      else encodeTree(writer, this.id, this.deadlineClock(ANSWER_MS), EXPIRED, ids, bytes);
    }
    const { id } = this;
    const answered = (code: OutcomeCode): void => {
      if (this.id !== id) return;
      if (code === "OK") this.#onAnswer(self);
      else this.#end();
    };
    expiredServer.remove(
      items.map(({ storageKey }) => storageKey),
      this.#untilMs,
      answered,
    );
  }

  #onAnswer(member: MemberId): void {
    if (!this.#awaited.delete(member) || this.#awaited.size > 0) return;
    this.retire();
    this.start();
  }

  /** What is left is found again. */
  #end(): void {
    this.retire();
    this.#ended();
  }
}
