// A vitest runner that repeats each test once for each mutation that the plan assigns to it, in the same process.
import { relative } from "node:path";
import { TestRunner } from "vitest";
import { ROOT } from "./guards.mjs";
import { PLAN, readJson, record } from "./results.mjs";

/** @typedef {import("vitest").RunnerTestCase} Test */

const { guards, trials } = /** @type {import("./results.mjs").Plan} */ (readJson(PLAN));
const { setTimeout: setRealTimeout, clearTimeout: clearRealTimeout } = globalThis;
const values = guards.map(({ value }) => value);
const differs = new Uint8Array(guards.length);
/** A test that takes this many times as long as usual counts as hanging, which the gate would notice too. */
const HANG_FACTOR = 30;
/** @type {Set<string>} */
const caught = new Set();
let [active, calls, callsMax] = [-1, 0, Infinity];

Object.assign(globalThis, {
  /** @param {number} index @param {unknown} value */
  kvorumGuard(index, value) {
    if (++calls > callsMax) throw new Error("the mutation causes an endless loop");
    if (Boolean(value) === values[index]) return value;
    differs[index] = 1;
    return index === active ? values[index] : value;
  },
});

/** @param {Test} test */
function namesOf(test) {
  const file = relative(ROOT, test.file.filepath);
  return { file, name: `${file} > ${test.fullTestName}` };
}

/** @param {Test} test @param {number} hangMs */
async function passes(test, hangMs) {
  /** @type {NodeJS.Timeout | undefined} */
  let timer;
  const hang = new Promise((_, reject) => (timer = setRealTimeout(reject, hangMs)));
  try {
    await Promise.race([TestRunner.getTestFn(test)(), hang]);
    return true;
  } catch {
    return false;
  } finally {
    clearRealTimeout(timer);
    [active, callsMax] = [-1, Infinity];
  }
}

export default class MutationRunner extends TestRunner {
  /** The mutations under which the current test has failed. @type {string[]} */
  suspects = [];

  /** @override @param {Test} test */
  onBeforeRunTask(test) {
    if (trials !== null) {
      const trial = trials[namesOf(test).name];
      if (trial === undefined) test.mode = "skip";
      else test.repeats = trial.keys.length;
    }
    return super.onBeforeRunTask(test);
  }

  /** @param {Test} test */
  async runTask(test) {
    const { file, name } = namesOf(test);
    const trial = trials?.[name];
    calls = 0;
    if (trial === undefined) {
      differs.fill(0);
      const before = process.cpuUsage();
      await TestRunner.getTestFn(test)();
      const ms = Math.ceil(process.cpuUsage(before).user / 1_000);
      const keys = guards.filter((_, index) => differs[index] === 1).map(({ key }) => key);
      return record(file, { kind: "measured", test: name, ms, calls, keys });
    }
    const key = trial.keys[test.result?.repeatCount ?? 0];
    const hangMs = HANG_FACTOR * (trial.ms + 1_000);
    if (key === undefined) {
      // The last repetition has no mutation. A test that cannot be repeated would otherwise seem to catch everything.
      const isCaught = this.suspects.length > 0 && (await passes(test, hangMs));
      for (const suspect of this.suspects.splice(0)) {
        record(file, { kind: "tried", test: name, key: suspect, isCaught });
        if (isCaught) caught.add(suspect);
      }
    } else if (!caught.has(key)) {
      active = guards.findIndex((guard) => guard.key === key);
      callsMax = HANG_FACTOR * (trial.calls + 100_000);
      if (await passes(test, hangMs)) record(file, { kind: "tried", test: name, key, isCaught: false });
      else this.suspects.push(key);
    }
  }

  /** @override @param {import("vitest").RunnerTestSuite} suite */
  onAfterRunSuite(suite) {
    if (trials === null && suite === suite.file && suite.result?.state !== "fail")
      record(relative(ROOT, suite.file.filepath), { kind: "complete" });
    return super.onAfterRunSuite(suite);
  }
}
