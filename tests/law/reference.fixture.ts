/**
 * What commands do when nothing else runs: the standard that concurrent histories are held to. There is no second implementation
 * of Redis here. A key is brought into a state on a cluster of one member, the command runs, and the state is read back.
 *
 * That is sound because the state of a key, as Redis defines it, is only its value and its time to live. If a command depended
 * on more, such as the kind of write before it, histories from the different `STARTS` would disagree with the reference. That
 * the reference is what Redis does is shown by judging histories of a real Redis with it.
 */
import { type Call, ERROR, GET, PTTL, UNIT_MS, meaningOf, wordsOf } from "./samples.fixture.ts";
import type { Line } from "./site.fixture.ts";
import { VirtualSite } from "./virtual-site.fixture.ts";

export interface KeyState {
  readonly value: string | null;
  /** The time to live in `UNIT_MS`; negative: none. */
  readonly units: number;
}

export const ABSENT: KeyState = { value: null, units: -2 };

export interface Step {
  /** As `meaningOf` gives it. */
  readonly reply: string;
  readonly state: KeyState;
}

export class Reference {
  readonly #site = new VirtualSite({ seed: 1, members: 1, syncUs: 1 });
  readonly #line: Line = this.#site.connect(1);
  readonly #steps = new Map<string, Step>();

  step(state: KeyState, call: Call): Step {
    const name = JSON.stringify([state, wordsOf(call, "", 0)]);
    const step = this.#steps.get(name) ?? this.#run(state, call);
    this.#steps.set(name, step);
    return step;
  }

  #run({ value, units }: KeyState, call: Call): Step {
    const key = `key-${this.#steps.size}`;
    // One command at a time, so that the reference does not depend on how pipelines are ordered.
    const ask = (words: readonly string[]): string => this.#site.ask(this.#line, [words])[0] ?? "";
    const replyTo = (asked: Call): string => {
      const nowMs = this.#site.wallMs();
      return meaningOf(asked.sample, ask(wordsOf(asked, key, nowMs)), nowMs);
    };
    if (value !== null) ask(["SET", key, value, ...(units < 0 ? [] : ["PX", String(units * UNIT_MS)])]);
    const reply = replyTo(call);
    if (reply.startsWith(ERROR) && !/CONDITION|not an integer|not a valid float/.test(reply))
      throw new Error(`the sample ${call.sample.words.join(" ")} fails by itself: ${reply}`);
    const after = {
      value: JSON.parse(replyTo({ sample: GET, number: 0 })) as string | null,
      units: Number(replyTo({ sample: PTTL, number: 0 })),
    };
    // A time to live of less than a unit is that of `EXPIRING`, which histories wait out.
    return { reply, state: after.units === 0 || after.units === ABSENT.units ? ABSENT : after };
  }
}
