/**
 * Executes plans against a `TestTarget`, and records the history of requests and replies that the clients
 * saw.
 */
import type { Batch, Client, CommandPlan } from "./plans.fixture.ts";
import { type Call, EXPIRING, commandsOf, field, meaningOf } from "../../fixtures/samples.fixture.ts";
import { readReply } from "../../fixtures/raw-replies.fixture.ts";
import type { TestConnection, TestTarget } from "../../fixtures/test-connection.fixture.ts";

export interface CommandOperation {
  readonly call: Call;
  readonly member: number;
  /** The client's index among those that run at the same time. */
  readonly client: number;
  /**
   * Id of the operation's pipeline. The operations of a pipeline appear in the history in the order in which
   * they were sent.
   */
  readonly batch: number;
  readonly invokedUs: number;
  readonly endedUs: number;
  /** The reply, normalized by `meaningOf`. */
  readonly reply: string;
  /** The context token in the reply to a read, if it has one. */
  readonly context?: string | undefined;
}

export interface CommandHistory {
  readonly key: string;
  readonly operations: readonly CommandOperation[];
}

type Task = (done: () => void) => void;

function inTurn([first, ...rest]: readonly Task[], done: () => void): void {
  if (first === undefined) done();
  else first(() => inTurn(rest, done));
}

function together(tasks: readonly Task[], done: () => void): void {
  let left = tasks.length;
  if (left === 0) done();
  for (const task of tasks) task(() => void (--left === 0 && done()));
}

function contextIn({ sample }: Call, reply: string): string | undefined {
  const hasOne = sample.command.name === "kv.get" && !reply.startsWith("-");
  const context = hasOne ? field(readReply(reply), "context") : undefined;
  return typeof context === "string" ? context : undefined;
}

export class PlanRunner {
  readonly #target: TestTarget;
  /** Pool of unused connections, by member. */
  readonly #idle = new Map<number, TestConnection[]>();
  #keys = 0;
  #batches = 0;

  constructor(target: TestTarget) {
    this.#target = target;
  }

  /**
   * Executes the plans, up to `concurrency` at a time. Each continues the history at its index in `earlier`,
   * or else gets a fresh key.
   */
  play(
    plans: readonly CommandPlan[],
    concurrency: number,
    done: (histories: CommandHistory[]) => void,
    earlier: readonly CommandHistory[] = [],
  ): void {
    const histories: CommandHistory[] = [];
    const lane: Task = (ended) => {
      const plan = plans[histories.length];
      if (plan === undefined) return ended();
      const { key = `law-${this.#keys++}`, operations = [] } = earlier[histories.length] ?? {};
      const history = { key, operations: [...operations] };
      histories.push(history);
      const phases = plan.map(
        (clients): Task =>
          (next) =>
            together(
              clients.map((client, index) => this.#client(client, index, key, history.operations)),
              next,
            ),
      );
      inTurn(phases, () => lane(ended));
    };
    together(new Array<Task>(concurrency).fill(lane), () => done(histories));
  }

  #client({ member, batches }: Client, client: number, key: string, operations: CommandOperation[]): Task {
    const target = this.#target;
    const idle = this.#idle.get(member) ?? [];
    this.#idle.set(member, idle);
    const send = (line: TestConnection, planned: Batch, next: () => void): void => {
      const { context } = operations.findLast((each) => each.context !== undefined) ?? {};
      const calls = planned.calls.map((call) => (context === undefined ? call : { ...call, context }));
      const batch = this.#batches++;
      const [invokedUs, wallMs] = [target.nowUs(), target.wallMs()];
      const commands = calls.map((call) => commandsOf(call, key, wallMs));
      // For each reply, the index of the call that it ends; -1 within a call.
      const ends = commands.flatMap((some, index) =>
        some.map((_, at) => (at === some.length - 1 ? index : -1)),
      );
      line.send(commands.flat(), (text, at) => {
        const index = ends[at] ?? -1;
        const call = calls[index];
        if (call === undefined) return;
        const reply = meaningOf(call.sample, text, wallMs);
        const times = { invokedUs, endedUs: target.nowUs() };
        operations.push({ call, member, client, batch, ...times, reply, context: contextIn(call, text) });
        // Continue at least 1 µs later, so that the next operation starts strictly after this one has ended.
        if (index === calls.length - 1) target.after(call.sample === EXPIRING ? target.expiryUs : 1, next);
      });
    };
    return (done) => {
      const line = idle.pop() ?? target.connect(member);
      const tasks = batches.map(
        (batch): Task =>
          (next) =>
            target.after(batch.pauseUs, () => send(line, batch, next)),
      );
      inTurn(tasks, () => {
        idle.push(line);
        done();
      });
    };
  }
}
