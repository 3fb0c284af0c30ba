/**
 * A client that sends a random mix of operations to random members, one at a time, on three families of keys:
 *
 * - Registers (`key-N`): overwrites, writes with the token of the last read or write, deletes, expiring puts
 *   and reads, with mixed quorums and durabilities.
 * - Sets (`set-N`): the client reads the set, adds a new element to the union of all siblings, and writes the
 *   result with the read's token. Sets are never overwritten or deleted, so no element may ever disappear. If
 *   fallbacks are allowed, the client also adds without reading first, with a token that covers nothing.
 * - Branches (`pure-N`): puts with tokens only, so that the causal history of every write is known exactly.
 */
import type { FallbackUse, Prng } from "@kvorum/core";
import { between, exponential, oneIn, pick } from "../environment/draws.ts";
import type { WorkloadOptions } from "../environment/config.ts";
import type { ScheduledTarget } from "../environment/scheduler.ts";
import type { Operation } from "../history/history.ts";
import {
  type OperationListener,
  type WorkloadTarget,
  type Token,
  type OperationSpec,
  plainRead,
} from "./workload-target.ts";
import { Zipf } from "./zipf.ts";

/** The cluster size and workload settings that clients need. */
export interface WorkloadShape {
  readonly members: number;
  /** Number of replicas of each key. */
  readonly replicas: number;
  readonly workload: WorkloadOptions;
}

/** Pause after a failed operation. Without it, failures would make up most of the history. */
const BACKOFF_US = 30_000;

/** A register write with a token uses the token of another key once in this many times. */
const FOREIGN_ONE_IN = 60;

/** Clients stop adding to a set at this size, because larger sets only slow the run down. */
const ELEMENTS_MAX = 300;

const KINDS: readonly [OperationSpec["kind"], ...OperationSpec["kind"][]] = [
  "put",
  "put",
  "put",
  "put",
  "get",
  "get",
  "get",
  "delete",
];

/** The key prefix of each family. */
export const FAMILIES = { register: "key", set: "set", branch: "pure" } as const;

export class WorkloadClient implements ScheduledTarget, OperationListener {
  readonly #id: number;
  readonly #stage: WorkloadTarget;
  readonly #shape: WorkloadShape;
  readonly #random: Prng;
  readonly #ranks: Zipf;
  readonly #tokens = new Map<string, Token>();
  /** By set key, the token of a read that found the set empty. `#onSet` uses it to add without reading. */
  readonly #nothing = new Map<string, Token>();
  /** The set read that has just succeeded, if any. The next operation adds an element to that set. */
  #setRead: Operation | null = null;
  /** Number of requests on set and branch keys so far, for `touchEvery`. */
  #touchable = 0;
  #requestCount = 0;
  /** Counts the chances to add to a set without reading it; every second one is taken. */
  #visits = 0;
  #isOver = false;
  #reads = 0;
  #deletes = 0;

  constructor(id: number, stage: WorkloadTarget, shape: WorkloadShape, random: Prng) {
    this.#id = id;
    this.#stage = stage;
    this.#shape = shape;
    this.#random = random;
    this.#ranks = new Zipf(shape.workload.keys, shape.workload.skew);
  }

  start(): void {
    this.#rest(0);
  }

  /** Stops sending new operations. */
  stop(): void {
    this.#isOver = true;
  }

  onDue(): void {
    if (!this.#isOver) this.#stage.ask(this.#withRepairBefore(this.#spec()), this);
  }

  onEnded(operation: Operation, token: string): void {
    const { key, kind, id, ending } = operation;
    if (token !== "") this.#tokens.set(key, { token, from: id, isForeign: false });
    const isRead = kind === "get" && ending === "ok" && key.startsWith(FAMILIES.set);
    if (isRead && operation.elements.length === 0)
      this.#nothing.set(key, { token, from: id, isForeign: false });
    this.#setRead = isRead && operation.elements.length < ELEMENTS_MAX ? operation : null;
    this.#rest(ending === "ok" ? 0 : BACKOFF_US);
  }

  #rest(atLeastUs: number): void {
    const thinkUs = exponential(this.#random, this.#shape.workload.thinkUs);
    this.#stage.after(1 + atLeastUs + thinkUs, this, 0);
  }

  /** Turns every `repairBeforeEvery`-th read into a read with `REPAIR before`. */
  #withRepairBefore(spec: OperationSpec): OperationSpec {
    const { repairBeforeEvery } = this.#shape.workload;
    if (spec.kind !== "get" || repairBeforeEvery === 0) return spec;
    return { ...spec, repairsFirst: ++this.#reads % repairBeforeEvery === 0 };
  }

  #spec(): OperationSpec {
    const read = this.#setRead;
    this.#setRead = null;
    if (read !== null) {
      const context = this.#tokens.get(read.key) ?? null;
      return { ...this.#usual(read.key), kind: "put", context, elements: read.elements };
    }
    const [registers, sets] = this.#shape.workload.families;
    const family = between(this.#random, 1, 100);
    const rank = this.#ranks.draw(this.#random);
    if (family <= registers) return this.#onRegister(`${FAMILIES.register}-${rank}`);
    if (family <= registers + sets) return this.#onSet(`${FAMILIES.set}-${rank}`);
    return this.#onBranch(`${FAMILIES.branch}-${rank}`);
  }

  #onRegister(key: string): OperationSpec {
    const { contextPercent, ttlPercent, ttlMsMax } = this.#shape.workload;
    const kind = pick(this.#random, KINDS);
    const expires = kind === "put" && this.#percent(ttlPercent);
    const context = kind !== "get" && this.#percent(contextPercent) ? this.#token(key) : null;
    const ttlMs = expires ? between(this.#random, 1, ttlMsMax) : 0;
    const isCounted = kind === "delete" && context === null && ++this.#deletes % 2 === 0;
    const spec: OperationSpec = { ...this.#usual(key), kind, context, ttlMs, isCounted };
    const isDecided = kind === "put" && context === null && this.#isConditional();
    return isDecided
      ? { ...spec, isConditional: true, replicas: 1, durability: "fsync", fallbacks: "deny" }
      : spec;
  }

  /**
   * Usually reads the set. If fallbacks are allowed, sometimes adds an element blindly with the token of an
   * earlier empty read, which works even while no replica is reachable.
   */
  #onSet(key: string): OperationSpec {
    const context = this.#nothing.get(key) ?? null;
    const isBlind = context !== null && this.#shape.workload.fallbacks !== "deny" && ++this.#visits % 2 === 0;
    return isBlind ? { ...this.#usual(key), kind: "put", context } : this.#usual(key);
  }

  /** Writes or reads a branch key. Always reads if the client has no token for the key yet. */
  #onBranch(key: string): OperationSpec {
    const context = this.#tokens.get(key) ?? null;
    const writes = context !== null && this.#percent(60);
    return { ...this.#usual(key), kind: writes ? "put" : "get", context: writes ? context : null };
  }

  #isConditional(): boolean {
    const { conditionalPercent } = this.#shape.workload;
    return conditionalPercent > 0 && this.#percent(conditionalPercent);
  }

  /**
   * Whether to send an EXPIRE with this request. Never for registers: their values can expire, and checkers
   * take a value's expiry from the write that created it.
   */
  #touches(key: string): boolean {
    const { touchEvery } = this.#shape.workload;
    return touchEvery > 0 && !key.startsWith(FAMILIES.register) && ++this.#touchable % touchEvery === 0;
  }

  /**
   * A read of `key` with random settings from this seed's workload. Writes are built by overriding its
   * fields.
   */
  #usual(key: string): OperationSpec {
    const { members, replicas, workload } = this.#shape;
    const disconnectsEarly = this.#percent(workload.earlyDisconnectPercent);
    const member = between(this.#random, 1, members);
    return {
      ...plainRead(member, key, this.#replicas(replicas), workload.timeoutMs),
      client: this.#id,
      touches: this.#touches(key),
      durability: this.#percent(workload.osPercent) ? "os" : "fsync",
      fallbacks: this.#fallbacks(),
      elements: key.startsWith(FAMILIES.set) ? [] : null,
      valueBytes: this.#valueBytes(),
      disconnectAfterMs: disconnectsEarly ? between(this.#random, 1, workload.timeoutMs) : Infinity,
    };
  }

  #fallbacks(): FallbackUse {
    const { fallbacks } = this.#shape.workload;
    this.#requestCount++;
    if (fallbacks === "mixed") return this.#requestCount % 2 === 0 ? "allow" : "deny";
    return fallbacks;
  }

  #token(key: string): Token | null {
    if (oneIn(this.#random, FOREIGN_ONE_IN)) {
      for (const [other, token] of this.#tokens) if (other !== key) return { ...token, isForeign: true };
    }
    return this.#tokens.get(key) ?? null;
  }

  #replicas(replicas: number): number {
    const any = between(this.#random, 1, replicas);
    const isUsual = !oneIn(this.#random, 4);
    const { quorums } = this.#shape.workload;
    if (quorums === "one" && isUsual) return 1;
    if (quorums === "mixed" && !isUsual) return any;
    return Math.floor(replicas / 2) + 1;
  }

  #valueBytes(): number {
    const { maxValueBytes } = this.#shape.workload;
    return oneIn(this.#random, 4) ? between(this.#random, 4, maxValueBytes) : Math.min(maxValueBytes, 24);
  }

  #percent(of: number): boolean {
    return between(this.#random, 1, 100) <= of;
  }
}
