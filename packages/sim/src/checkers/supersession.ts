/**
 * Works out which writes a version may legitimately have replaced. A write may be missing only if a surviving
 * version has seen it, directly or through other writes.
 *
 * The rules, for writes X and Y to one key, neither of which failed:
 *
 * - An overwrite X (a put or delete without a context) may have seen every Y that began before X ended. X
 *   replaces the versions held by its coordinator and by the replicas that acknowledge it, including
 *   concurrent ones. An X with an unknown outcome counts as never ending.
 * - An overwrite X that no majority holds may also displace conditional writes that follow it closely and
 *   have missed it. The last of those must be in the conflict ledger. With global keys, it displaces none.
 * - An X with a context has seen exactly the writes that its token covers: those that the read returned (or
 *   the write whose receipt had the token), and the writes that these had seen when the token was issued.
 * - Seeing is transitive, but a token or read cannot cover a write that began after the token was issued or
 *   the read ended.
 * - A tombstone may come from any delete of the key that did not fail, whatever its dot, because tombstones
 *   look alike and identical versions are shown as one.
 *
 * The rules know only time intervals, not messages, so they allow more than any correct run does, and never
 * less. A write reported as lost is really lost.
 */
import { Frontier } from "./frontier.ts";
import { boundHolders, type History, type Operation, type OperationId } from "../history/history.ts";

/**
 * How long after its end an overwrite can still displace a conditional write: the window of `baseOf` in core,
 * plus the most that the overwrite's clock may be ahead.
 */
const DISPLACES_US = 45_000_000;

export class Supersession {
  readonly #history: History;
  readonly #isInLedger: (write: Operation) => boolean;
  readonly #operations: readonly Operation[];
  readonly #purgesAfterUs: number;
  readonly #writesOfKey = new Map<string, Operation[]>();
  readonly #conditionals = new Map<string, Operation[]>();

  constructor(history: History, isInLedger: (write: Operation) => boolean = () => true) {
    this.#history = history;
    this.#isInLedger = isInLedger;
    this.#operations = history.operations;
    this.#purgesAfterUs = history.purgesAfterUs ?? Infinity;
    for (const operation of history.operations) {
      const { kind, key, ending, isForeign } = operation;
      if (kind === "get" || ending === "failed" || isForeign) continue;
      const writes = this.#writesOfKey.get(key);
      if (writes === undefined) this.#writesOfKey.set(key, [operation]);
      else writes.push(operation);
    }
    for (const [key, writes] of this.#writesOfKey)
      this.#conditionals.set(
        key,
        writes.filter(({ isConditional }) => isConditional),
      );
  }

  get keys(): readonly string[] {
    return [...this.#writesOfKey.keys()];
  }

  operation(id: OperationId): Operation | undefined {
    return this.#operations[id - 1];
  }

  /** The writes to `key` that did not definitely fail, in order of invocation. */
  writes(key: string): readonly Operation[] {
    return this.#writesOfKey.get(key) ?? [];
  }

  /**
   * The writes that the versions returned by `read` may come from, plus deletes and expiring puts that are
   * old enough to have been purged.
   */
  seenBy(read: Operation): readonly Operation[] {
    const seen: Operation[] = [];
    for (const id of read.values) {
      const write = this.operation(id);
      if (write !== undefined) seen.push(write);
    }
    const purgedUs = read.endedUs - this.#purgesAfterUs;
    for (const write of this.writes(read.key)) {
      const isTombstone = write.kind === "delete" || this.#isLongExpired(write, read);
      if ((read.tombstones > 0 && isTombstone) || (write.invokedUs < purgedUs && isDead(write)))
        seen.push(write);
    }
    return seen;
  }

  /**
   * Whether the value had expired so long before the read that it may have been turned into a tombstone. A
   * member with a wrong clock can write a value that, by the other clocks, expired long ago.
   */
  #isLongExpired({ expiryMs }: Operation, { clocksMs }: Operation): boolean {
    return expiryMs !== 0 && expiryMs + this.#purgesAfterUs / 1_000 < Math.max(...clocksMs);
  }

  /**
   * The IDs of all writes that `read` saw or that are in `also`, and of all writes that these may have
   * replaced, transitively.
   */
  accountedFor(read: Operation, also: readonly Operation[] = []): ReadonlySet<OperationId> {
    /**
     * For each write reached: the time before which another write must have begun for this write to have seen
     * it, as far as the read can tell.
     */
    const limits = new Map<OperationId, number>();
    const frontier = new Frontier();
    /**
     * The latest limit with which an overwrite has already reached all earlier writes. Avoids repeating that
     * sweep.
     */
    let sweptUs = -1;
    const reach = (write: Operation, limitUs: number): void => {
      if (write.invokedUs >= limitUs || write.ending === "failed") return;
      if ((limits.get(write.id) ?? -1) >= limitUs) return;
      limits.set(write.id, limitUs);
      frontier.push(write, limitUs);
    };
    for (const write of [...this.seenBy(read), ...also]) reach(write, read.endedUs);
    // Visit the latest limit first, so that no write is visited twice: the writes reached from a write never
    // get a later limit than its own.
    for (let write = frontier.pop(); write !== undefined; write = frontier.pop()) {
      const limitUs = Math.min(limits.get(write.id) ?? 0, write.endedUs);
      if (write.contextOf === null) {
        // The limit is the read's own: a context can bring the version vector entry of a lost overwrite back
        // long after it was read.
        for (const displaced of this.displacedBy(write)) reach(displaced, read.endedUs);
        if (limitUs <= sweptUs) continue;
        sweptUs = limitUs;
        for (const other of this.writes(write.key)) if (other !== write) reach(other, limitUs);
        continue;
      }
      const source = this.operation(write.contextOf);
      if (source === undefined) continue;
      const sourceLimitUs = Math.min(limitUs, source.endedUs);
      if (source.kind !== "get") reach(source, sourceLimitUs);
      else for (const other of this.seenBy(source)) reach(other, sourceLimitUs);
    }
    return new Set(limits.keys());
  }

  /**
   * The writes that may have left a global tombstone or an expired global value. Under `lww`, a read does not
   * show these if the key has a plain version too, although they have replaced what they had seen.
   */
  deadGlobalWrites(key: string): readonly Operation[] {
    if (this.#history.hasGlobalKeys !== true || this.#conditionals.get(key)?.length === 0) return [];
    return this.writes(key).filter((write) => isDead(write) && (write.isConditional || write.dot === null));
  }

  /**
   * The conditional writes that the overwrite `write` may have replaced, even if they began after it had
   * ended.
   */
  displacedBy(write: Operation): readonly Operation[] {
    if (write.isConditional || write.contextOf !== null || write.ending !== "ok") return [];
    const { n, hasGlobalKeys = false } = this.#history;
    const later = hasGlobalKeys ? [] : (this.#conditionals.get(write.key) ?? []);
    if (later.length === 0 || boundHolders(write, this.#history, Infinity).length > n / 2) return [];
    const isClose = ({ invokedUs }: Operation): boolean => invokedUs < write.endedUs + DISPLACES_US;
    return later.filter((other) => isClose(other) && this.#isInLedger(other));
  }

  /**
   * Whether the acknowledged `write` definitely saw `other`, so that `other` must not be visible alongside or
   * after it. `other` must have ended before `write` began. In addition, the token of `write` must cover
   * `other`, or both must have been acknowledged by a common replica that had to hold `other` throughout.
   */
  surelyCovers(write: Operation, other: Operation, history: History): boolean {
    if (write.ending !== "ok" || other.ending !== "ok" || other === write || write.wroteNothing) return false;
    if (other.endedUs >= write.invokedUs) return false;
    if (history.hasGlobalKeys === true && (write.isConditional || other.isConditional)) {
      // A plain write never covers a global value, and Paxos may decide without the region of a plain one.
      if (write.isConditional !== other.isConditional) return false;
      if (write.contextOf === null) return true;
    }
    if (write.contextOf === null) {
      // An overwrite does not remove a version with a higher clock if the overwrite itself has been replaced
      // meanwhile.
      if (write.dot !== null && other.dot !== null && write.dot.clock < other.dot.clock) return false;
      const held = boundHolders(other, history, write.endedUs);
      // A conditional write is decided by a majority, so it has seen any write that a majority holds.
      if (write.isConditional) return held.length > history.n / 2;
      return held.some((holder) => write.holders.includes(holder));
    }
    const source = this.operation(write.contextOf);
    if (source === undefined) return false;
    if (source.kind !== "get") return source === other;
    return other.endedUs < source.invokedUs && source.values.includes(other.id);
  }
}

function isDead({ kind, expiryMs }: Operation): boolean {
  return kind === "delete" || expiryMs !== 0;
}
