/** Tests key counts that are requested while a member is starting. */
import type { CoreCode } from "../world/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { EarlyCounts } from "../phases/key-counts.ts";
import { formed } from "../storms/script.ts";
import { testPlanted } from "./planted.fixture.ts";

/** Slow reads, so that a member is still counting the keys in its slots when its first write arrives. */
const DISK = { writeUs: 20, syncUs: 50, readUs: 20_000 };

/** Deletes a key at a member that has just started. The member is cut off, so that no peer can count its partitions for it. */
function deleteEarly(code: CoreCode): readonly string[] {
  const { script, world, key } = formed(code, { disk: DISK });
  script.ok(script.put(1, key, { replicas: 3 }));
  world.pass(1_000);
  const first = world.member(1);
  first.kill();
  world.pass(1_000);
  for (const other of [2, 3]) {
    world.cut(1, other);
    world.cut(other, 1);
  }
  first.boot();
  const counts = new EarlyCounts(world);
  while (first.process?.api?.status().state !== "serving") world.pass(0.1);
  const removal = script.remove(1, key, { replicas: 1 });
  try {
    for (let i = 0; i < 100; i++) {
      world.pass(1);
      counts.look();
    }
  } catch (error) {
    return [`a member stops: ${String(error)}`];
  }
  script.ok(removal);
  return counts.violations.map(({ text }) => text);
}

testPlanted([
  {
    bug: "slots count before they are read",
    patches: [patch("hashtree/slot-counts.js", "if (this.#trees.isSlotCounted(slot))", "if (true)")],
    run: deleteEarly,
  },
]);
