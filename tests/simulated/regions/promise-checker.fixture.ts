/**
 * Checks a history of Redis commands on one key against the promise of `siblings` and `lww` with regions
 * (docs/contributing/simulator.md#the-promise-with-regions). It searches for one order of all commands in
 * which:
 *
 * - Ordered commands take effect between their call and their reply, as on the reference model.
 * - A local command looks at the key in an earlier place, because its region may be behind. That place is
 * after
 *   the region's own writes, and after everything that has had time to arrive.
 * - A SET, DEL or EXPIRE is ordered if it finds a global key there. Otherwise it is plain: it is added to the
 *   key's plain writes, which no command sees while an ordered value lives.
 * - Without such a value, a command sees any plain version, unless it must know of a write that has replaced
 * it.
 */
import { OUTCOMES } from "@kvorum/core";
import { findLinearization } from "../../../packages/sim/src/checkers/linearizability/search.ts";
import type { SequentialModel, Timed } from "../../../packages/sim/src/history/sequential-model.ts";
import { ERROR } from "../../fixtures/samples.fixture.ts";
import { historyText } from "../linearizability/checker.fixture.ts";
import type { CommandOperation } from "../linearizability/plan-runner.fixture.ts";
import {
  ABSENT,
  type KeyState,
  type ReferenceModel,
  type Step,
} from "../linearizability/reference.fixture.ts";
import {
  DELETE_SEEN,
  FLUSHES,
  type Kind,
  LEASE,
  LEASE_MS,
  LEASE_UNITS,
  STAND_INS,
  kindOf,
} from "./promise-samples.fixture.ts";

const STEPS_MAX = 500_000;

/** Half of a round trip between regions. */
const LOCAL_US = 40_000;

/** The circumstances of a command, which the test knows because it injects the faults. */
export interface Situation {
  readonly region: number;
  /** All writes that were acknowledged before this time have reached every region. */
  readonly settledUs: number;
  /** Whether the region reaches the deciding regions. "maybe" while a fault begins or ends. */
  readonly reach: "yes" | "no" | "maybe";
  /** Whether the region's own members are undisturbed, so that local commands must succeed at once. */
  readonly isHealthy: boolean;
  /**
   * Whether the region may be the only deciding one, so that an ordered command is as fast as a local one.
   */
  readonly mayDecideAlone: boolean;
  /** Whether the cluster may still have one region, where a SET replaces any value and leaves a plain key. */
  readonly mayBeAlone: boolean;
}

export interface RegionalOperation extends CommandOperation, Situation {}

export interface RegionalHistory {
  readonly key: string;
  readonly isLww: boolean;
  /** The largest difference between two clocks. */
  readonly skewMs: number;
  readonly operations: readonly RegionalOperation[];
  /** The values among the siblings and in the conflict ledgers, from after the last fault. */
  readonly kept: readonly string[];
}

interface Operation extends RegionalOperation {
  readonly kind: Kind;
  readonly outcome: "ok" | "failed" | "unknown";
  readonly bit: bigint;
  /** For a write with a context: the read that returned it. */
  readonly source: RegionalOperation | undefined;
  /**
   * Whether it is a TTL update that may share the round, and the fate, of an ordered write in its pipeline.
   */
  readonly mayFollow: boolean;
  readonly steps: Map<string, Step>;
}

interface Version extends KeyState {
  readonly isOrdered: boolean;
  /** The writes of the value and of the TTL. Null if the key has never been written. */
  readonly origin: Operation | null;
  readonly ttlBy: Operation | null;
}

interface State {
  /** What the last ordered command has seen or written. */
  readonly version: Version;
  /** Also true after an ordered value has expired. */
  readonly isGlobal: boolean;
  /** The bits of the plain writes that no ordered command is known to have replaced. */
  readonly plain: bigint;
  /** The TTLs that ordered commands have set. They apply to the hidden plain values too. */
  readonly ttls: readonly Pick<Version, "units" | "ttlBy">[];
  /** The bits of the writes that have found a global key, and of all that have taken effect. */
  readonly routed: bigint;
  readonly done: bigint;
  /** One bit for each client that watches the key. */
  readonly watching: number;
}

interface Action {
  readonly operation: Operation;
  readonly part: "look" | "effect";
  /** The bits of the writes that must be done first. */
  readonly after: bigint;
}

const INITIAL: State = {
  version: { ...ABSENT, isOrdered: false, origin: null, ttlBy: null },
  isGlobal: false,
  plain: 0n,
  ttls: [],
  routed: 0n,
  done: 0n,
  watching: 0,
};

/** Returns a description of the history if it breaks the promise. */
export function brokenPromises(reference: ReferenceModel, history: RegionalHistory): string[] {
  const checker = new PromiseChecker(reference, history);
  const found =
    checker.wrongOutcome() ?? checker.wrongOrder() ?? checker.disagreement() ?? checker.lostValue();
  if (found === null) return [];
  const [problem, operation] = found;
  const placeOf = ({ member, region, reach }: Operation): string =>
    `member ${member} in region ${region}${{ yes: "", no: " (isolated)", maybe: " (unsteady)" }[reach]}`;
  return [historyText(`${history.key}: ${problem}`, checker.operations, operation, placeOf)];
}

type Finding = readonly [problem: string, operation: Operation | undefined] | null;

class PromiseChecker {
  readonly operations: readonly Operation[];
  readonly #reference: ReferenceModel;
  readonly #history: RegionalHistory;

  constructor(reference: ReferenceModel, history: RegionalHistory) {
    this.#reference = reference;
    this.#history = history;
    // EXEC may return nil although the key has not changed, so that reply says nothing.
    const telling = history.operations.filter(
      ({ call, reply }) => call.sample.watch !== "ends" || reply !== "null",
    );
    this.operations = telling.map((each, index, all) => ({
      ...each,
      kind: kindOf(each.call.sample),
      outcome: outcomeOf(each),
      bit: 1n << BigInt(index),
      source: each.call.sample.words.includes("$context")
        ? all.find(({ context }) => context === each.call.context)
        : undefined,
      mayFollow:
        kindOf(each.call.sample) === "expire" &&
        all
          .slice(0, index)
          .some(({ batch, call }) => batch === each.batch && kindOf(call.sample) === "ordered"),
      steps: new Map(),
    }));
  }

  /** Finds a command that has failed although it had to succeed, or the other way round. */
  wrongOutcome(): Finding {
    for (const each of this.operations) {
      const { kind, outcome, reach, isHealthy, reply } = each;
      const isSiblingRefusal =
        !this.#history.isLww && reply.startsWith(`${ERROR}CONFLICT`) && /IFEQ|IFVALUE/.test(textOf(each));
      if (isHealthy && reach === "yes" && outcome !== "ok" && !isSiblingRefusal)
        return ["a command failed without a fault", each];
      if (isHealthy && kind === "read" && (outcome !== "ok" || this.#isSlow(each)))
        return ["a read was not answered in its region", each];
      if (reach === "no" && kind === "ordered" && outcome === "ok")
        return ["an isolated region answered an ordered command", each];
      if (reach === "no" && outcome === "unknown") return ["an isolated region left an outcome open", each];
    }
    return null;
  }

  wrongOrder(): Finding {
    const model: SequentialModel<State, Action> = {
      initial: INITIAL,
      step: (state, action) =>
        action.part === "look" ? this.#look(state, action) : this.#effect(state, action),
      key: ({ version: { value, units, isOrdered, origin, ttlBy }, ttls, ...rest }) =>
        [value, units, isOrdered, origin?.bit, ttlBy?.bit, ...Object.values(rest)]
          .concat(ttls.map((ttl) => `${ttl.units}/${ttl.ttlBy?.bit}`))
          .join(),
      isReadOnly: ({ operation: { kind, outcome } }) => kind === "read" || outcome === "failed",
      outcome: () => undefined,
      mayGrowInto: () => true,
      describe: ({ operation, part }) => `${part} ${operation.bit}`,
    };
    const actions = this.operations.flatMap((each) => this.#actionsOf(each));
    const timed = actions.map((each, client) => ({ ...each, client }));
    const { verdict, unplaced } = findLinearization(model, timed, STEPS_MAX);
    if (verdict === "linearizable") return null;
    return [verdict === "undecided" ? "the search gave up" : "no order fits", unplaced?.action.operation];
  }

  /** Finds two equal reads that differ, although all writes before them had ended and been delivered. */
  disagreement(): Finding {
    const writes = this.operations.filter(({ kind }) => kind !== "read");
    const lease = writes.find(({ call }) => call.sample === LEASE);
    const expiredUs = lease === undefined ? 0 : lease.endedUs + 1_000 * (LEASE_MS + this.#history.skewMs);
    const quiet = this.operations.filter(
      ({ kind, outcome, settledUs, invokedUs, endedUs }) =>
        kind === "read" &&
        invokedUs > expiredUs &&
        outcome === "ok" &&
        writes.every((write) => write.endedUs < settledUs || write.invokedUs > endedUs),
    );
    const differs = (a: Operation, b: Operation): boolean =>
      a.settledUs === b.settledUs && textOf(a) === textOf(b) && a.reply !== b.reply;
    const odd = quiet.find((a) => quiet.some((b) => differs(a, b)));
    return odd === undefined ? null : ["the regions disagree", odd];
  }

  /** Finds a SET in an isolated region that is gone, although no other write can have seen it. */
  lostValue(): Finding {
    const lastUs = Math.max(...this.operations.map(({ reach, endedUs }) => (reach === "yes" ? 0 : endedUs)));
    const writes = this.operations.filter(
      ({ call, outcome, invokedUs }) => call.sample.isWrite && outcome !== "failed" && invokedUs <= lastUs,
    );
    const healedUs = (set: Operation): number =>
      Math.min(
        ...this.operations.map((each) =>
          each.reach === "maybe" && each.invokedUs > set.endedUs ? each.invokedUs : Infinity,
        ),
      );
    const lost = writes.find((set) => {
      if (set.reach !== "no" || set.kind !== "overwrite") return false;
      const value = this.#run(set, ABSENT).state.value?.replace("SET ", "");
      const isUnaware = (other: Operation): boolean =>
        other === set ||
        (other.outcome === "ok" &&
          other.endedUs < (other.region === set.region ? set.invokedUs : healedUs(set)));
      return value !== undefined && writes.every(isUnaware) && !this.#history.kept.includes(value);
    });
    return lost === undefined ? null : ["a value is neither a sibling nor in a conflict ledger", lost];
  }

  #actionsOf(operation: Operation): Omit<Timed<Action>, "client">[] {
    const { kind, outcome, invokedUs, settledUs, isHealthy } = operation;
    const endedUs = outcome === "unknown" ? Infinity : operation.endedUs;
    const after = this.operations
      .filter((other) => other.call.sample.isWrite && isOwnEarlier(other, operation))
      .reduce((all, { bit }) => all | bit, 0n);
    const effect = { invokedUs, endedUs, action: { operation, part: "effect", after } } as const;
    if (kind === "ordered") return outcome === "failed" ? [] : [effect];
    // In a healthy region, only a global key excuses the failure of a write. A flush fails for any key.
    const isExcused = !isHealthy || kind === "read" || isFlush(operation) || operation.mayFollow;
    if (outcome === "failed" && isExcused) return [];
    const look = {
      invokedUs: settledUs,
      endedUs: isExcused ? endedUs : operation.endedUs,
      action: { operation, part: "look", after },
    } as const;
    return kind === "read" || outcome === "failed" ? [look] : [look, effect];
  }

  /** A local command looks at its region's copy of the key. A write thereby becomes plain or ordered. */
  #look(state: State, { operation, after }: Action): State[] {
    const { kind, outcome, bit, reach, isHealthy, mayDecideAlone, mayBeAlone, endedUs, invokedUs } =
      operation;
    const isExplained = (): boolean =>
      (state.done & after) === after &&
      this.#visible(state, operation).some((version) => fits(operation, this.#run(operation, version)));
    if (kind === "read") return isExplained() ? [state] : [];
    if (outcome === "failed") return state.isGlobal ? [state] : [];
    const isLocal = reach === "no" || (endedUs - invokedUs < LOCAL_US && !mayDecideAlone);
    const mayBeOrdered =
      (state.isGlobal || mayBeAlone || operation.mayFollow) && (outcome !== "ok" || !isLocal);
    const mayBePlain = !isHealthy || isFlush(operation) || (outcome === "ok" && !this.#isSlow(operation));
    return [
      ...(mayBeOrdered ? [{ ...state, routed: state.routed | bit }] : []),
      ...(mayBePlain && !state.isGlobal && isExplained()
        ? [{ ...state, plain: state.plain | bit, done: state.done | bit }]
        : []),
    ];
  }

  /** An ordered command takes effect. */
  #effect(before: State, { operation, after }: Action): State[] {
    const { kind, bit, call, outcome, client } = operation;
    if ((before.done & bit) !== 0n) return outcome === "ok" ? [before] : [];
    if ((before.done & after) !== after || (kind !== "ordered" && (before.routed & bit) === 0n)) return [];
    const state = { ...before, done: before.done | bit };
    const { watch } = call.sample;
    return this.#visible(state, operation).flatMap((seen) => {
      const watching = isSame(seen, state.version) ? state.watching : 0;
      const observed = { ...state, version: seen, watching, plain: this.#unseenBy(seen.origin, state.plain) };
      if (watch === "begins") return [{ ...observed, watching: watching | (1 << client) }];
      if (watch === "ends" && (watching & (1 << client)) === 0) return [];
      const step = this.#run(operation, seen);
      return fits(operation, step) ? this.#written(observed, operation, step.state) : [];
    });
  }

  /** The states in which an ordered command may leave the key, if the reference model leaves it as `next`. */
  #written(state: State, operation: Operation, next: KeyState): State[] {
    const { version, ttls } = state;
    const { source, kind, mayBeAlone, call } = operation;
    const own = { ...next, isOrdered: true, origin: operation, ttlBy: operation };
    const replaced = state.plain & ~(version.origin?.bit ?? 0n);
    const written = {
      ...state,
      version: own,
      isGlobal: next.value !== null,
      plain: source === undefined ? this.#unseenBy(operation, replaced) : state.plain,
      watching: isSame(version, next) ? state.watching : 0,
    };
    const states: State[] = [];
    if (next.value === version.value) {
      const ttl = { units: next.units, ttlBy: operation };
      const updated = { ...state, version: { ...version, ...ttl }, ttls: [...ttls, ttl], watching: 0 };
      states.push(next.units === version.units ? state : updated);
      if (next.value !== null && mayRewrite(operation)) states.push(written);
    } else if (call.sample === DELETE_SEEN && source !== undefined) {
      const isShown = `SET ${String(JSON.parse(source.reply))}` === version.value;
      const isCertain = isShown && version.origin !== null && sees(source, version.origin);
      // Under `lww`, the later of two ordered writes wins, whatever it has seen.
      if (isShown || this.#history.isLww || !version.isOrdered) states.push(written);
      if (!isCertain) states.push(state);
    } else states.push(written);
    // A SET whose expiry has passed may be stored as an expired value.
    if (next.value === null && call.sample.command.name === "set" && kind === "overwrite")
      states.push({ ...written, isGlobal: true });
    if (mayBeAlone && kind === "overwrite")
      states.push({ ...written, version: { ...own, isOrdered: false }, isGlobal: false });
    return states;
  }

  /** The versions that `operation` may find. */
  #visible(state: State, operation: Operation): Version[] {
    const { version } = state;
    if (!version.isOrdered || version.value === null) return this.#plainVersions(state, operation);
    const lease = this.operations.find(({ call }) => call.sample === LEASE);
    const expiryUs = (lease?.invokedUs ?? Infinity) + 1_000 * (LEASE_MS - this.#history.skewMs);
    if (version.units !== LEASE_UNITS || latestUs(operation) < expiryUs) return [version];
    return [version, ...this.#plainVersions({ ...state, version: { ...version, ...ABSENT } }, operation)];
  }

  #plainVersions({ version: known, plain, ttls }: State, operation: Operation): Version[] {
    const writes = this.operations.filter(
      ({ bit, invokedUs }) => (plain & bit) !== 0n && invokedUs <= latestUs(operation),
    );
    const overwrites = writes.filter(({ kind }) => kind === "overwrite");
    const updates = writes.filter(({ kind }) => kind === "expire");
    const others = overwrites
      .filter((origin) => origin !== known.origin)
      .map((origin): Version => ({
        ...this.#run(origin, ABSENT).state,
        isOrdered: false,
        origin,
        ttlBy: origin,
      }))
      .flatMap((each) => [each, ...(each.value === null ? [] : ttls.map((ttl) => ({ ...each, ...ttl })))]);
    // An ordered tombstone hides nothing, so a later write need not have seen it.
    const isReplaced = ({ origin, isOrdered }: Version): boolean =>
      overwrites.some(
        (write) =>
          sees(operation, write) &&
          (origin === null ||
            (isOrdered ? latestUs(origin) < write.invokedUs : sees(write.source ?? write, origin))),
      );
    const withTtls = (version: Version): Version[] =>
      updates
        .filter((update) => ![version.origin, version.ttlBy].some((write) => write && sees(write, update)))
        .map((ttlBy): Version => ({ ...version, ...this.#run(ttlBy, version).state, ttlBy }))
        .concat(version);
    const isOutdated = ({ value, origin, ttlBy }: Version): boolean =>
      value !== null &&
      updates.some(
        (update) =>
          !/^\[?(0|null)/.test(update.reply) &&
          sees(operation, update) &&
          [origin, ttlBy].every((write) => write !== null && sees(update, write)),
      );
    return [known, ...others]
      .filter((version) => !isReplaced(version))
      .flatMap(withTtls)
      .filter((version) => !isOutdated(version));
  }

  /** Removes from `plain` the writes that `write` has certainly seen. */
  #unseenBy(write: Operation | null, plain: bigint): bigint {
    if (write === null) return plain;
    return this.operations.reduce(
      (rest, each) => (sees(write.source ?? write, each) ? rest & ~each.bit : rest),
      plain,
    );
  }

  /** Whether a command took as long as a request to another region, and had no other to wait for. */
  #isSlow(operation: Operation): boolean {
    const { member, invokedUs, endedUs } = operation;
    const isAhead = (other: Operation): boolean =>
      other !== operation &&
      other.member === member &&
      other.invokedUs <= endedUs &&
      other.endedUs >= invokedUs;
    return endedUs - invokedUs >= LOCAL_US && !this.operations.some(isAhead);
  }

  #run({ call, steps }: Operation, { value, units }: KeyState): Step {
    const name = `${units} ${value}`;
    const sample = STAND_INS.get(call.sample) ?? call.sample;
    const step = steps.get(name) ?? this.#reference.step({ value, units }, { sample, number: call.number });
    steps.set(name, step);
    return step;
  }
}

function textOf({ call }: Operation): string {
  return call.sample.words.join(" ");
}

function isFlush({ call }: Operation): boolean {
  return FLUSHES.includes(call.sample);
}

/** The errors that Redis itself would return are results. */
function outcomeOf({ reply }: CommandOperation): Operation["outcome"] {
  const code = reply.startsWith(ERROR) ? reply.slice(ERROR.length).split(" ")[0] : "OK";
  if (/^(OK|ERR|WRONGTYPE|CONDITION)$/.test(code ?? "")) return "ok";
  const isDefinite = Object.entries(OUTCOMES).some(([name, { definite }]) => name === code && definite);
  return isDefinite || reply.includes("; nothing was written") ? "failed" : "unknown";
}

function latestUs({ outcome, endedUs }: Operation): number {
  return outcome === "unknown" ? Infinity : endedUs;
}

function fits({ outcome, reply }: Operation, step: Step): boolean {
  return outcome === "unknown" || step.reply === reply;
}

function isSame(a: KeyState, b: KeyState): boolean {
  return a.value === b.value && a.units === b.units;
}

/** Whether a command that leaves the value as it was may have written it again, and made its key global. */
function mayRewrite({ call: { sample }, kind, reply, outcome }: Operation): boolean {
  const isFalse =
    outcome === "ok" &&
    (reply === "null" ||
      reply.startsWith(ERROR) ||
      (reply === "0" && /string|generic/.test(sample.command.group)));
  return sample.isWrite && kind !== "expire" && !/expire/.test(sample.command.name) && !isFalse;
}

/** Whether `earlier` has succeeded in the region of `later`, and before it in time or in their pipeline. */
function isOwnEarlier(earlier: Operation, later: RegionalOperation & { readonly bit?: bigint }): boolean {
  const isAhead = earlier.batch === later.batch && earlier.bit < (later.bit ?? 0n);
  return (
    earlier.outcome === "ok" &&
    earlier.region === later.region &&
    (isAhead || earlier.endedUs < later.invokedUs)
  );
}

/** Whether `operation` must know of `write`: it was made in the same region, or has had time to arrive. */
function sees(operation: RegionalOperation, write: Operation): boolean {
  return isOwnEarlier(write, operation) || (write.outcome === "ok" && write.endedUs < operation.settledUs);
}
