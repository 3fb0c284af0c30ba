/**
 * Checks whether a history of Redis commands on one key is linearizable, allowing for each sample's
 * documented `Exception`.
 */
import { findLinearization } from "../../../packages/sim/src/checkers/linearizability/search.ts";
import type { SequentialModel } from "../../../packages/sim/src/history/sequential-model.ts";
import type { CommandHistory, CommandOperation } from "./plan-runner.fixture.ts";
import { ABSENT, type KeyState, ReferenceModel, type Step } from "./reference.fixture.ts";
import { ERROR, type Exception, sample, wordsOf } from "../../fixtures/samples.fixture.ts";

const STEPS_MAX = 5_000_000;

interface Action {
  readonly operation: CommandOperation;
  /** The exception granted to this operation. "none" unless another client's write overlaps it. */
  readonly exception: Exception;
  /**
   * This operation's bit in `State.placed`. 0 unless a later command of the same pipeline must be ordered
   * after it.
   */
  readonly bit: bigint;
  /** The bits of the commands in the same pipeline that must be ordered before this operation. */
  readonly after: bigint;
}

interface State extends KeyState {
  readonly placed: bigint;
  /** One bit for each client that watches the key, cleared when the key changes. */
  readonly watching: number;
}

export class CommandChecker {
  readonly #reference = new ReferenceModel();
  readonly #model: SequentialModel<State, Action> = {
    initial: { ...ABSENT, placed: 0n, watching: 0 },
    step: (before, { operation, exception, bit, after }) => {
      if ((before.placed & after) !== after) return [];
      const { value, units, watching } = before;
      const placed = before.placed | bit;
      const { watch } = operation.call.sample;
      const client = 1 << operation.client;
      if (watch === "begins" && operation.reply === '"OK"')
        return [{ value, units, placed, watching: watching | client }];
      // EXEC may return nil although the key has not changed, but must not succeed if it has.
      if (watch === "ends" && operation.reply === "null") return [{ ...before, placed }];
      if (watch === "begins" || (watch === "ends" && (watching & client) === 0)) return [];
      const isExcused = exception === "answer" && !operation.reply.startsWith(ERROR);
      const { reply, state } = this.#step({ value, units }, operation);
      const isSame = state.value === value && state.units === units;
      return reply === operation.reply || isExcused
        ? [{ ...state, placed, watching: isSame ? watching : 0 }]
        : [];
    },
    key: ({ value, units, placed, watching }) => `${placed} ${watching} ${units} ${value}`,
    isReadOnly: ({ operation: { call }, bit }) =>
      !call.sample.isWrite && call.sample.watch === undefined && bit === 0n,
    outcome: () => undefined,
    mayGrowInto: () => true,
    describe: ({ operation }) => describe(operation),
  };

  /**
   * Runs the operation's call on the reference. A call that makes a random choice is run with the choice that
   * its reply reports.
   */
  #step(before: KeyState, { call, reply }: CommandOperation): Step {
    const isError = reply.startsWith(ERROR);
    const [command, wanted] = call.sample.chosen?.(isError ? null : JSON.parse(reply)) ?? [];
    if (command === undefined) return this.#reference.step(before, call);
    const step = this.#reference.step(before, { ...call, sample: sample(command) });
    return step.reply === wanted && !isError ? { ...step, reply } : step;
  }

  /**
   * Returns a description of each history that is not linearizable. `strict` allows no exceptions, as for
   * Redis itself.
   */
  violations(
    histories: readonly CommandHistory[],
    manner: "strict" | "with exceptions" = "with exceptions",
  ): string[] {
    return histories.flatMap(({ key, operations }) => {
      const { verdict, unplaced } = findLinearization(
        this.#model,
        timed(operations, manner === "strict"),
        STEPS_MAX,
      );
      if (verdict === "linearizable") return [];
      return [historyText(`${key} is ${verdict}`, operations, unplaced?.action.operation)];
    });
  }
}

/** Lists a history under a `title`, and marks the operation that a checker could not place. */
export function historyText<Operation extends CommandOperation>(
  title: string,
  operations: readonly Operation[],
  unplaced?: Operation,
  placeOf = ({ member }: Operation): string => `member ${member}`,
): string {
  const beganUs = Math.min(...operations.map(({ invokedUs }) => invokedUs));
  const ms = (us: number): string => ((us - beganUs) / 1000).toFixed(3);
  const lines = operations
    .toSorted((a, b) => a.invokedUs - b.invokedUs)
    .map((each) => {
      const mark = each === unplaced ? "    <- no order explains this" : "";
      return `  ${ms(each.invokedUs)} to ${ms(each.endedUs)} ms, ${placeOf(each)}: ${describe(each)}${mark}`;
    });
  return [`${title}:`, ...lines].join("\n");
}

function describe({ call, reply }: CommandOperation): string {
  return `${wordsOf({ ...call, context: "c" }, "k", 0).join(" ")} -> ${reply}`.replaceAll(/v{100,}/g, "v…");
}

function timed(operations: readonly CommandOperation[], isStrict: boolean) {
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
    const isEarly = exception === "early";
    const hasFollower = operations.slice(index + 1).some((other) => other.batch === batch);
    const bit = hasFollower && !isEarly ? 1n << BigInt(index) : 0n;
    // Commands of a pipeline keep their order, except that reads with no write between them may run
    // concurrently.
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
      // A plain read may see an overlapping write early. Model that by extending the read to the end of the
      // write.
      endedUs: isEarly ? Math.max(endedUs, ...writes.map((write) => write.endedUs)) : endedUs,
      action: { operation, exception, bit, after },
    };
  });
}
