/** Tests that waiting requests for one key share the next round of messages, and never join a round that is already in flight. */
import { patch } from "../mutants/mutant.ts";
import { type Schedule, testPlanted } from "./planted.fixture.ts";
import { formed } from "../storms/script.ts";

const joins = patch(
  "coordinator/operation/shared-rounds.ts",
  "this.#wait(current, asked);",
  "current.asked.push(asked);",
);

const schedules: readonly Schedule[] = [
  {
    bug: "read joins a round under way",
    problem: /a read misses what was acknowledged before it/,
    patches: [joins],
    run: (code) => {
      const { script, world, key } = formed(code);
      script.ok(script.put(1, key, { replicas: 3 }));
      world.member(3).pause();
      const early = script.get(1, key, { replicas: 3 });
      world.pass(5);
      const { id } = script.ok(script.put(1, key));
      const late = script.get(1, key, { replicas: 3 });
      world.pass(5);
      world.member(3).resume();
      script.ended(early);
      const { ending, values } = script.ended(late);
      return ending === "ok" && !values.includes(id) ? ["a read misses what was acknowledged before it"] : [];
    },
  },
  {
    bug: "write joins a round under way",
    problem: /a write is acknowledged that was not minted/,
    patches: [joins],
    run: (code) => {
      const { script, key } = formed(code);
      script.reserveClocks(1);
      script.world.member(1).disk.holdSyncs(true);
      const writes = [script.put(1, key, { replicas: 3 })];
      script.world.pass(5);
      writes.push(script.put(1, key, { replicas: 3 }));
      script.world.pass(5);
      script.world.member(1).disk.holdSyncs(false);
      const clocks = new Set(writes.map((write) => script.ok(write).dot?.clock));
      return clocks.size === writes.length ? [] : ["a write is acknowledged that was not minted"];
    },
  },
];

testPlanted(schedules);
