/**
 * Checks every value that a client saw in a `merge` namespace against the rules
 * (design/regions.md#active-active), without computing a join. Each problem begins with the name of the rule
 * that is broken.
 */
import {
  type Content,
  type Execution,
  type MergeHistory,
  type MergeOperation,
  indexesIn,
  operationText,
} from "../history/merge-history.ts";

export interface MergeBounds {
  /** The largest difference between two wall clocks. */
  readonly skewMs: number;
  /** How long an expired value is kept before it may be freed. */
  readonly expiredAgeMsMax: number;
}

/** An execution that has, or may have, taken effect. */
interface Step extends Execution {
  readonly operation: MergeOperation;
}

/**
 * Returns the first problem of each key and rule. The conflict ledgers must have been read after the last
 * join.
 */
export function checkMergedValues(history: MergeHistory, bounds: MergeBounds): string[] {
  return [...history.byKey.keys()].flatMap((key) => new KeyCheck(history, key, bounds).problems());
}

class KeyCheck {
  readonly #history: MergeHistory;
  readonly #key: string;
  readonly #bounds: MergeBounds;
  readonly #steps: readonly Step[];
  /** The steps that have changed the key, and those of them that have put or added something. */
  readonly #changes: readonly Step[];
  readonly #writes: readonly Step[];
  readonly #indexes = new Map<Content, ReadonlySet<number>>();
  readonly #problems = new Map<string, string>();

  constructor(history: MergeHistory, key: string, bounds: MergeBounds) {
    this.#history = history;
    this.#key = key;
    this.#bounds = bounds;
    this.#steps = (history.byKey.get(key) ?? []).flatMap((operation) =>
      operation.executions.map((execution) => ({ ...execution, operation })),
    );
    this.#changes = this.#steps.filter(
      ({ edit, isReset, isExpirySet }) => edit !== null || isReset || isExpirySet,
    );
    this.#writes = this.#steps.filter(({ edit }) => edit === "put" || edit === "add");
  }

  problems(): string[] {
    const removals = new Map(
      this.#writes.map((write) => [write, this.#changes.filter((step) => this.#removes(step, write))]),
    );
    for (const view of this.#steps.filter(({ operation }) => operation.isCertain)) {
      const isRemoved = (write: Step): boolean =>
        removals.get(write)?.some((step) => this.#mustKnow(view, step)) === true;
      const shown = this.#writes.filter((write) => this.#has(view.before, write));
      this.#checkShown(view, shown, isRemoved);
      this.#checkExpiry(
        view,
        shown.filter(({ after }) => after.type !== "set"),
      );
      for (const write of this.#writes)
        if (!this.#has(view.before, write) && this.#mustKnow(view, write)) this.#checkMissing(view, write);
    }
    const converged = this.#history.convergedUs.flatMap(
      (us) => this.#steps.find(({ operation }) => operation.name === "GET" && operation.beganUs === us) ?? [],
    );
    for (const [i, view] of converged.entries()) this.#checkExtension(converged[i - 1] ?? view, view);
    return [...this.#problems.values()];
  }

  /**
   * A value consists of writes that were not refused and have not been removed, and has each of them once.
   */
  #checkShown(view: Step, shown: readonly Step[], isRemoved: (write: Step) => boolean): void {
    for (const [field, number] of view.before.fields) {
      const indexes = indexesIn(number);
      if (new Set(indexes).size < indexes.length)
        this.#report("doubled", view, `the operations ${indexes.join()}`);
      const writes = shown.filter(
        ({ operation }) => operation.field === field && this.#history.mayKnow(view.operation, operation),
      );
      // Any addition of a set member explains its presence, whereas a number identifies each of its writes.
      const sources =
        view.before.type === "set"
          ? [writes]
          : indexes.map((index) => writes.filter(({ operation }) => operation.index === index));
      for (const candidates of sources) {
        const last = candidates.at(-1);
        if (last === undefined)
          this.#report("phantom", view, `a refused write among ${field} ${indexes.join()}`);
        else if (candidates.every(isRemoved)) this.#report("returned", view, operationText(last.operation));
      }
    }
  }

  /**
   * Whether `step` has permanently removed `write`: it stored a value without that write, or is a later `DEL`
   * or overwriting `SET`.
   */
  #removes(step: Step, write: Step): boolean {
    if (this.#has(step.after, write)) return false;
    const hasSeen =
      this.#mustKnow(step, write) || (write.after.type !== "set" && this.#has(step.before, write));
    return hasSeen || (step.isReset && this.#isLater(step, write));
  }

  /**
   * An acknowledged write that is missing was replaced or has expired, or it has lost a conflict and is in a
   * ledger.
   */
  #checkMissing(view: Step, write: Step): void {
    const { skewMs } = this.#bounds;
    const earlier = this.#changes.filter(({ operation }) => operation.beganUs < view.operation.endedUs);
    const isOver = ({ after }: Step): boolean => after.expiryMs <= view.nowMs + skewMs;
    const ends = (step: Step): boolean =>
      (isOver(step) && step.after.expiryMs > write.nowMs - skewMs) ||
      (this.#has(step.before, write) &&
        !this.#has(step.after, write) &&
        this.#history.mayKnow(step.operation, write.operation));
    if (earlier.some(ends)) return;
    const what = `no ${operationText(write.operation)}`;
    if (!earlier.some((step) => isOver(step) || this.#beats(step, write))) this.#report("lost", view, what);
    // A read shows a join before it is stored, so the ledger is complete only when the regions have
    // converged.
    else if (this.#history.convergedUs.includes(view.operation.beganUs) && !this.#isLogged(write))
      this.#report("not logged", view, what);
  }

  /**
   * Whether the rules allow `write` to lose to `rival`. Nothing beats an increment of a counter that is only
   * incremented.
   */
  #beats(rival: Step, write: Step): boolean {
    const { type } = write.after;
    if (rival.after.type !== null && rival.after.type !== type) return true;
    if (rival.operation === write.operation || this.#mustKnow(write, rival)) return false;
    const { field } = write.operation;
    const isSameField = rival.operation.field === field && type !== "set";
    if (write.edit === "put")
      return (rival.isReset || (isSameField && rival.edit === "put")) && !this.#isLater(write, rival);
    return (
      rival.isReset ||
      (isSameField && rival.before.fields.has(field) && (rival.edit === "put" || rival.edit === "remove"))
    );
  }

  #isLogged(write: Step): boolean {
    // A member of a set is not logged if another addition keeps it in the set.
    const repeats = (other: Step): boolean =>
      other.operation !== write.operation &&
      other.operation.name === "SADD" &&
      other.operation.field === write.operation.field &&
      !this.#mustKnow(write, other);
    if (write.after.type === "set" && this.#writes.some(repeats)) return true;
    return this.#history.logged.get(this.#key)?.some((content) => this.#has(content, write)) === true;
  }

  #checkExpiry(view: Step, shown: readonly Step[]): void {
    const { expiryMs } = view.before;
    if (
      shown.length > 0 &&
      expiryMs === Infinity &&
      this.#writes.every(({ operation }) => operation.name === "LIMIT")
    )
      this.#report("no expiry", view, "a rate limiter that never expires");

    const setters = this.#changes.filter(({ isExpirySet }) => isExpirySet);
    const sources = setters.filter(({ after }) => after.expiryMs === expiryMs);
    for (const setter of setters) {
      if (!this.#mustKnow(view, setter) || !sources.every((source) => this.#isLater(setter, source)))
        continue;
      if (shown.some((write) => this.#has(setter.after, write)))
        this.#report("old expiry", view, `an expiry from before ${operationText(setter.operation)}`);
    }

    // The creation of a key proves that its creation time has passed, even to a region whose clock is slow.
    // That does not apply to a write on top of the creation, for which such a region may have set a TTL by
    // its own clock.
    const certain = shown.filter(({ operation }) => operation.isCertain);
    const creations = certain.filter(({ before }) => before.type === null);
    const expired = certain.find(({ after }) => {
      const others = creations.filter((creation) => !this.#has(after, creation));
      return !this.#mayLast(after.expiryMs, Math.max(view.nowMs, ...others.map(({ nowMs }) => nowMs)));
    });
    if (expired !== undefined) this.#report("expired late", view, operationText(expired.operation));
  }

  /** Whether overlapping lifetimes of the key lead from `expiryMs` beyond `untilMs`. */
  #mayLast(expiryMs: number, untilMs: number): boolean {
    if (expiryMs > untilMs) return true;
    const longer = this.#changes.find(
      ({ nowMs, after }) => after.type !== null && nowMs < expiryMs && after.expiryMs > expiryMs,
    );
    return longer !== undefined && this.#mayLast(longer.after.expiryMs, untilMs);
  }

  /**
   * If one region has extended the expiry between two converged states, a write that no region has dropped or
   * freed is kept.
   */
  #checkExtension(from: Step, view: Step): void {
    const latestMs = view.nowMs + this.#bounds.skewMs;
    const between = this.#steps.filter(
      (step) =>
        step.operation.name !== "GET" &&
        !this.#mustKnow(from, step) &&
        step.operation.beganUs < view.operation.beganUs,
    );
    const [setter, ...others] = between.filter(({ isExpirySet }) => isExpirySet);
    if (setter?.operation.isCertain !== true || others.length > 0 || from.before.type === "set") return;
    if (Math.min(setter.after.expiryMs, from.before.expiryMs + this.#bounds.expiredAgeMsMax) <= latestMs)
      return;
    for (const write of this.#writes)
      if ([from, ...between].every(({ after }) => this.#has(after, write)) && !this.#has(view.before, write))
        this.#report("expired early", view, `no ${operationText(write.operation)}`);
  }

  /**
   * Whether `a` is certainly later than `b`: by real time if the clocks cannot be that wrong, and otherwise
   * by their receipts.
   */
  #isLater({ operation: a }: Step, { operation: b }: Step): boolean {
    if (a.dot === null || b.dot === null) return false;
    const marginUs = this.#bounds.skewMs * 1_000;
    return (
      a.beganUs > b.endedUs + marginUs || (b.beganUs <= a.endedUs + marginUs && a.dot.clock > b.dot.clock)
    );
  }

  #mustKnow(later: Step, earlier: Step): boolean {
    return this.#history.mustKnow(later.operation, earlier.operation);
  }

  #has(content: Content, { operation, after }: Step): boolean {
    if (content.type !== after.type) return false;
    if (content.type === "set") return content.fields.has(operation.field);
    let indexes = this.#indexes.get(content);
    if (indexes === undefined)
      this.#indexes.set(content, (indexes = new Set([...content.fields.values()].flatMap(indexesIn))));
    return indexes.has(operation.index);
  }

  #report(rule: string, view: Step, what: string): void {
    if (!this.#problems.has(rule))
      this.#problems.set(rule, `${rule}: in ${this.#key}, ${operationText(view.operation)} finds ${what}`);
  }
}
