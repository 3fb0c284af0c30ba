/** Plays plans against a site, and records what clients saw. */
import type { Batch, Client, Plan } from "./plans.fixture.ts";
import { type Call, EXPIRING, meaningOf, wordsOf } from "./samples.fixture.ts";
import type { Line, Site } from "./site.fixture.ts";

export interface Operation {
  readonly call: Call;
  readonly member: number;
  /** The same for the operations of one pipeline, which are listed in the order in which they were sent. */
  readonly batch: number;
  readonly invokedUs: number;
  readonly endedUs: number;
  /** As `meaningOf` gives it. */
  readonly reply: string;
}

export interface History {
  readonly key: string;
  readonly operations: readonly Operation[];
}

type Task = (done: () => void) => void;

function inTurn([first, ...rest]: readonly Task[], done: () => void): void {
  if (first === undefined) done();
  else first(() => inTurn(rest, done));
}

function together(tasks: readonly Task[], done: () => void): void {
  let left = tasks.length;
  for (const task of tasks) task(() => void (--left === 0 && done()));
}

export class Player {
  readonly #site: Site;
  /** Connections that no client uses now, by member. */
  readonly #idle = new Map<number, Line[]>();
  #keys = 0;
  #batches = 0;

  constructor(site: Site) {
    this.#site = site;
  }

  /** Plays each plan on a key of its own, `lanes` of them at a time. */
  play(plans: readonly Plan[], lanes: number, done: (histories: History[]) => void): void {
    const histories: History[] = [];
    const lane: Task = (ended) => {
      const plan = plans[histories.length];
      if (plan === undefined) return ended();
      const history = { key: `law-${this.#keys++}`, operations: [] };
      histories.push(history);
      const phases = plan.map(
        (clients): Task =>
          (next) =>
            together(
              clients.map((client) => this.#client(client, history.key, history.operations)),
              next,
            ),
      );
      inTurn(phases, () => lane(ended));
    };
    together(new Array<Task>(lanes).fill(lane), () => done(histories));
  }

  #client({ member, batches }: Client, key: string, operations: Operation[]): Task {
    const site = this.#site;
    const idle = this.#idle.get(member) ?? [];
    this.#idle.set(member, idle);
    const send = (line: Line, { calls }: Batch, next: () => void): void => {
      const batch = this.#batches++;
      const [invokedUs, wallMs] = [site.nowUs(), site.wallMs()];
      const commands = calls.map((call) => wordsOf(call, key, wallMs));
      line.send(commands, (text, index) => {
        const call = calls[index] as Call;
        const reply = meaningOf(call.sample, text, wallMs);
        operations.push({ call, member, batch, invokedUs, endedUs: site.nowUs(), reply });
        // A microsecond later, so that the next operation clearly begins after this one has ended.
        if (index === calls.length - 1) site.after(call.sample === EXPIRING ? site.expiryUs : 1, next);
      });
    };
    return (done) => {
      const line = idle.pop() ?? site.connect(member);
      const tasks = batches.map(
        (batch): Task =>
          (next) =>
            site.after(batch.pauseUs, () => send(line, batch, next)),
      );
      inTurn(tasks, () => {
        idle.push(line);
        done();
      });
    };
  }
}
