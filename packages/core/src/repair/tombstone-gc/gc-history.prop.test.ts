/** Compares a history with a plain table of slots, across splits of the ring, restarts and copies. */
import fc from "fast-check";
import { expect, test } from "vitest";
import { decode, encode } from "../../wire/codec.ts";
import { GcHistory } from "./gc-history.ts";

const SLOTS = 8;
const step = fc.record({
  what: fc.constantFrom("answer", "purge", "purge", "restore", "release", "current", "split", "restart"),
  slot: fc.nat(SLOTS - 1),
  region: fc.constantFrom("eu", "us"),
  n: fc.integer({ min: 1, max: 9 }),
});
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never;
const steps = fc.array(step, { maxLength: 40, size: "max" });

/** A history that is stored after each step, as a member's is, and its model. */
function historyAfter(all: readonly Step[]) {
  const model = Array.from({ length: SLOTS }, () => ({
    answered: 0,
    eu: 0,
    us: 0,
    restored: new Set<number>(),
  }));
  const stored = new Map<string, GcHistory>();
  let history = new GcHistory();
  for (const { what, slot, region, n } of all) {
    const width = SLOTS / history.count;
    const partition = Math.floor(slot / width);
    const own = model.slice(partition * width, (partition + 1) * width);
    if (what === "answer") history.noteAnswered(partition, n);
    else if (what === "current") history.noteCurrent(n);
    else if (what === "purge") history.recordPurge(partition, region, n);
    else if (what === "restore") history.noteRestored(partition, n % 3);
    else if (what === "release") history.release(n % 3);
    else if (what === "split") history.splitInto(Math.min(SLOTS, 2 * history.count));
    else history = GcHistory.fromRows([...stored.values()]);
    for (const each of what === "current" || what === "release" ? model : own)
      if (what === "answer" || what === "current") each.answered = Math.max(each.answered, n);
      else if (what === "purge") each[region] = Math.max(each[region], n);
      else if (what === "restore") each.restored.add(n % 3);
      else if (what === "release") each.restored.delete(n % 3);
    for (const [name, row] of history.takeChanges())
      stored.set(name, decode(GcHistory.codec, encode(GcHistory.codec, row)) ?? expect.unreachable());
  }
  return { history: history.splitInto(SLOTS), model };
}

function tableOf(history: GcHistory) {
  return Array.from({ length: SLOTS }, (_, slot) => ({
    answered: history.answeredAbout(slot),
    eu: history.purgeClockOf(slot, "eu"),
    us: history.purgeClockOf(slot, "us"),
    restored: new Set(history.of(slot).restored),
  }));
}

test("a history keeps the latest clocks of each slot", () => {
  fc.assert(
    fc.property(steps, (all) => {
      const { history, model } = historyAfter(all);
      expect(tableOf(history)).toEqual(model);
    }),
  );
});

test("a directory is outdated by the purges that it has not answered, and learns no answers from another", () => {
  fc.assert(
    fc.property(steps, steps, (ownSteps, otherSteps) => {
      const [own, other] = [historyAfter(ownSteps), historyAfter(otherSteps)];
      const expected = own.model.map((mine, slot) => {
        const { eu, us, restored } = other.model[slot] ?? mine;
        expect(own.history.isOutdatedBy(other.history, "eu", slot)).toBe(eu > mine.answered);
        if (slot % 2 === 1) return mine;
        return {
          ...mine,
          eu: Math.max(mine.eu, eu),
          us: Math.max(mine.us, us),
          restored: new Set([...mine.restored, ...restored]),
        };
      });
      own.history.learn(other.history, (slot) => slot % 2 === 0);
      expect(tableOf(own.history)).toEqual(expected);
    }),
  );
});
