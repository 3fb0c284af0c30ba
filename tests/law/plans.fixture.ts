/** Plans of histories: who sends which commands on one key, to which member, and when. */
import type { Prng } from "@kvorum/core";
import { type Call, GET, PTTL, STARTS, type Sample, sample } from "./samples.fixture.ts";

/** Commands that a client sends in one piece, after a pause that follows its previous replies. */
export interface Batch {
  readonly pauseUs: number;
  readonly calls: readonly Call[];
}

export interface Client {
  readonly member: number;
  readonly batches: readonly Batch[];
}

/** Phases run one after the other; the clients of a phase run at the same time. */
export type Plan = readonly (readonly Client[])[];

/** Writes that show what a history has left behind: siblings make `INCR` fail, and a stale claim hides a write. */
const AFTERWARDS = sample("INCR $key");

export interface PlannerChoices {
  /** The members that clients connect to. */
  readonly members: readonly number[];
  /** Clients pause for up to this long. A few round trips make every kind of overlap likely. */
  readonly spreadUs: number;
  readonly samples: readonly Sample[];
  /** The read that looks for siblings in the end; none for Redis. */
  readonly last: readonly Sample[];
}

export class Planner {
  readonly #random: Prng;
  readonly #choices: PlannerChoices;

  constructor(random: Prng, choices: PlannerChoices) {
    this.#random = random;
    this.#choices = choices;
  }

  /** Every pair of samples in which at least one writes, a sample with itself too. */
  get pairs(): (readonly [Sample, Sample])[] {
    const { samples } = this.#choices;
    return samples
      .flatMap((first, index) => samples.slice(index).map((second) => [first, second] as const))
      .filter(([first, second]) => first.isWrite || second.isWrite);
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T;
  }

  /** Two clients at different members send one command each, at about the same time. */
  race(pair: readonly Sample[], start = this.pick(STARTS)): Plan {
    return this.#plan(
      start,
      pair.map((each) => [[each]]),
    );
  }

  /** One client sends the commands in a pipeline. */
  pipeline(samples: readonly Sample[], start = this.pick(STARTS)): Plan {
    return this.#plan(start, [[samples]]);
  }

  /** Three or four clients send a few random commands each, some of them in pipelines. */
  crowd(samples = this.#choices.samples): Plan {
    const some = <T>(least: number, most: number, make: () => T): T[] =>
      Array.from({ length: least + this.#random.below(most - least + 1) }, make);
    // With few different commands, each meets the others often.
    const few = some(3, 6, () => this.pick(samples));
    const batch = (): Sample[] => some(1, this.pick([1, 1, 3]), () => this.pick(few));
    return this.#plan(
      this.pick(STARTS),
      some(3, 4, () => some(2, 3, batch)),
    );
  }

  /** Brings the key into a state, lets the clients run, and reads what is left, also after one more write. */
  #plan(start: readonly Sample[], clients: readonly (readonly (readonly Sample[])[])[]): Plan {
    const { members, spreadUs, last } = this.#choices;
    // In a random order, so that `GT` and `LT` sometimes hold and sometimes do not.
    const count = start.length + clients.flat(2).length;
    const numbers = this.#shuffled(Array.from({ length: count }, (_, index) => index + 1));
    const callOf = (each: Sample): Call => ({ sample: each, number: numbers.pop() ?? 0 });
    const alone = (each: Sample): Client[] => [
      { member: this.pick(members), batches: [{ pauseUs: 0, calls: [callOf(each)] }] },
    ];
    const places = this.#shuffled(members);
    const pauseUs = (): number => this.#random.below(this.pick([1, spreadUs / 4, spreadUs]));
    const before = start.map(alone);
    const together = clients.map((batches, index) => ({
      member: places[index % places.length] ?? 0,
      batches: batches.map((batch) => ({ pauseUs: pauseUs(), calls: batch.map(callOf) })),
    }));
    return [...before, together, ...[GET, PTTL, AFTERWARDS, PTTL, ...last].map(alone)];
  }

  #shuffled<T>(items: readonly T[]): T[] {
    return items
      .map((item) => ({ item, rank: this.#random.u32() }))
      .toSorted((a, b) => a.rank - b.rank)
      .map(({ item }) => item);
  }
}
