/** Judges whether a history of Redis commands on one key is linearizable, with the exceptions that its samples name. */
import { judge } from "../../packages/sim/src/checkers/linearizability/search.ts";
import type { SequentialModel } from "../../packages/sim/src/checkers/linearizability/sequential-model.ts";
import type { History, Operation } from "./play.fixture.ts";
import { ABSENT, type KeyState, Reference } from "./reference.fixture.ts";
import { ERROR, type Exception, wordsOf } from "./samples.fixture.ts";

const STEPS_MAX = 5_000_000;

interface Action {
  readonly operation: Operation;
  /** The exception that applies to it, because another write overlaps it. */
  readonly exception: Exception;
  /** A script with the exception `stale-ttl` overlaps it, and may miss its effect on the time to live. */
  readonly isMissable: boolean;
  /** Its bit in `State.placed`; 0 unless a later command of its pipeline must come after it. */
  readonly bit: bigint;
  /** The bits of the commands of its pipeline that must come before it. */
  readonly after: bigint;
}

interface State extends KeyState {
  readonly placed: bigint;
  /** The times to live that missable operations have replaced. */
  readonly missed: readonly number[];
}

export class Judge {
  readonly #reference = new Reference();
  readonly #model: SequentialModel<State, Action> = {
    initial: { ...ABSENT, placed: 0n, missed: [] },
    step: ({ value, units, placed, missed }, { operation, exception, isMissable, bit, after }) => {
      if ((placed & after) !== after) return [];
      const isExcused = exception === "answer" && !operation.reply.startsWith(ERROR);
      const seen = exception === "stale-ttl" && value !== null ? [units, ...missed] : [units];
      return seen.flatMap((seenUnits) => {
        const { reply, state } = this.#reference.step({ value, units: seenUnits }, operation.call);
        if (reply !== operation.reply && !isExcused) return [];
        // What has only been looked at stays as it really is.
        const next = state.value === value && state.units === seenUnits ? { value, units } : state;
        const isMissed = isMissable && next.value === value && next.units !== units;
        return [{ ...next, placed: placed | bit, missed: isMissed ? [...missed, units] : missed }];
      });
    },
    key: ({ value, units, placed, missed }) => `${placed} ${missed.join()} ${units} ${value}`,
    isReadOnly: ({ operation, bit }) => !operation.call.sample.isWrite && bit === 0n,
    outcome: () => undefined,
    mayGrowInto: () => true,
    describe: ({ operation }) => describe(operation),
  };

  /** A description of each history that no order explains. `strict`: without any exception, as Redis behaves. */
  violations(
    histories: readonly History[],
    manner: "strict" | "with exceptions" = "with exceptions",
  ): string[] {
    return histories.flatMap(({ key, operations }) => {
      const { verdict, unplaced } = judge(this.#model, timed(operations, manner === "strict"), STEPS_MAX);
      if (verdict === "linearizable") return [];
      const beganUs = Math.min(...operations.map(({ invokedUs }) => invokedUs));
      const ms = (us: number): string => ((us - beganUs) / 1000).toFixed(3);
      const lines = operations
        .toSorted((a, b) => a.invokedUs - b.invokedUs)
        .map((each) => {
          const mark = each === unplaced?.action.operation ? "    <- no order explains this" : "";
          return `  ${ms(each.invokedUs)} to ${ms(each.endedUs)} ms, member ${each.member}: ${describe(each)}${mark}`;
        });
      return [[`${key} is ${verdict}:`, ...lines].join("\n")];
    });
  }
}

function describe({ call, reply }: Operation): string {
  return `${wordsOf(call, "k", 0).join(" ")} -> ${reply}`;
}

function timed(operations: readonly Operation[], isStrict: boolean) {
  const bits: bigint[] = [];
  return operations.map((operation, index) => {
    const { call, batch, invokedUs, endedUs } = operation;
    const writes = operations.filter(
      (other) =>
        other.call.sample.isWrite &&
        other.batch !== batch &&
        other.invokedUs <= endedUs &&
        invokedUs <= other.endedUs,
    );
    const exception = isStrict || writes.length === 0 ? "none" : call.sample.exception;
    const isMissable =
      exception === "answer" && writes.some((other) => other.call.sample.exception === "stale-ttl");
    const isEarly = exception === "early";
    const hasFollower = operations.slice(index + 1).some((other) => other.batch === batch);
    const bit = hasFollower && !isEarly ? 1n << BigInt(index) : 0n;
    // A pipeline keeps its order, except that reads without a write between them run side by side.
    const after = bits
      .filter(
        (_, at) =>
          operations[at]?.batch === batch && (call.sample.isWrite || operations[at].call.sample.isWrite),
      )
      .reduce((all, each) => all | each, 0n);
    bits.push(bit);
    return {
      client: index,
      invokedUs,
      // A read that shows a write early counts as if it had lasted until that write ended.
      endedUs: isEarly ? Math.max(endedUs, ...writes.map((write) => write.endedUs)) : endedUs,
      action: { operation, exception, isMissable, bit, after },
    };
  });
}
