import { availableParallelism } from "node:os";
import { defaultServerConditions } from "vite";
import { defineConfig } from "vitest/config";
import { plainExports } from "./scripts/lib/plain-exports.mjs";
import TestOrder from "./scripts/lib/test-order.mjs";

// Tests read the packages' sources, never a dist that may be stale; real processes run the built command.
// Nothing is ever retried: a test that fails once has found something. The time limit only ends a hang.
// The condition "module" selects builds for bundlers, which Node.js cannot load.
const conditions = ["@kvorum/source", ...defaultServerConditions.filter((each) => each !== "module")];
/**
 * The limit of one test. The longest take six minutes on two fast cores, and more than twice that on slow
 * ones. A wait that hangs at their end needs ten more to report its condition.
 */
const HANG_MS = 2_400_000;

const V8_FLAGS = [
  // The simulator allocates much that dies young, and growing the heap in small steps costs many garbage
  // collections.
  "--min-semi-space-size=32",
  "--max-semi-space-size=32",
  "--initial-old-space-size=256",
  // Each test takes new paths, so by default a worker spends over a third of its CPU time in the optimizing
  // compiler.
  "--max-inlined-bytecode-size-cumulative=200",
  process.version.startsWith("v20.") ? "--interrupt-budget=600000" : "--invocation-count-for-turbofan=30000",
];

/** By the ending of a file, which set it belongs to. docs/contributing/tests.md says what each proves. */
const endings = {
  quick: [".smoke.test.ts"],
  gate: [".full.test.ts", ".process.test.ts"],
  nightly: [".nightly.test.ts"],
  soak: [".soak.test.ts"],
};

/** Test files with these endings, beside the code and in tests/. */
function files(...found: string[]): string[] {
  return found.flatMap((ending) => [`packages/*/src/**/*${ending}`, `tests/**/*${ending}`]);
}

interface Choices {
  readonly exclude?: string[];
  /** How many cases each property is tried with. */
  readonly cases?: number;
  /** One file after the other in one process, with nothing beside it. */
  readonly isAlone?: boolean;
  /**
   * A new worker process for each file. A client library may keep reconnecting after it was closed, as
   * node-redis does if it was following `MOVING`. It would then reach the members of a later file that reuses
   * the ports.
   */
  readonly isolate?: boolean;
}

const set = process.env["KVORUM_TEST_SET"];
/** Many nightly tests wait for processes. The gate is scheduled by `scripts/test.mjs`. */
const workers = availableParallelism() + (set === "nightly" ? 1 : 0);

export function project(
  name: string,
  include: string[],
  { exclude = [], cases = 1_000, isAlone = false, isolate = false }: Choices = {},
) {
  return {
    plugins: [plainExports],
    resolve: { conditions },
    ssr: { resolve: { conditions } },
    test: {
      name,
      environment: "node",
      include,
      exclude: ["**/node_modules/**", "**/dist/**", ...exclude],
      execArgv: V8_FLAGS,
      setupFiles: ["tests/conventions/properties.ts"],
      env: {
        KVORUM_PROPERTY_RUNS: process.env["KVORUM_PROPERTY_RUNS"] ?? String(cases),
        // A warm-up costs several seconds of CPU at each restart.
        ...(set === "nightly" ? {} : { KVORUM_WARM_UP: "off" }),
      },
      testTimeout: HANG_MS,
      hookTimeout: HANG_MS,
      retry: 0,
      experimental: { fsModuleCache: true },
      // Short files share workers, because loading all modules for each of them took half the time.
      isolate,
      maxWorkers: isAlone ? 1 : workers,
    },
  };
}

/**
 * The quick set leaves these files to the gate. They take most of the unit tests' time, and the safety rules
 * that they cover also have faster tests.
 */
const SLOW_UNIT_TESTS = [
  "packages/core/src/scenarios/{arrivals,decisions,exchanges,member,namespace-costs,scan-bounds}.test.ts",
  "packages/core/src/scenarios/{region-backlog,region-changes,regions,namespace-region-changes}.test.ts",
  "packages/core/src/scenarios/*.prop.test.ts",
  "packages/*/src/**/{links,memory-engine-table,frame,merge}.prop.test.ts",
  "packages/*/src/**/{abuse,allocator,handshake,password-authenticator,process-stage}.test.ts",
  "packages/*/src/**/wrong-dates.test.ts",
  "packages/server/src/scenarios/**",
  "packages/sim/src/runs/coverage.test.ts",
  "packages/sim/src/schedules/**",
  "tests/simulated/**",
];

const quick = [
  project("unit", files(".test.ts"), {
    exclude: [...files(...Object.values(endings).flat()), ...(set === "quick" ? SLOW_UNIT_TESTS : [])],
    cases: 100,
  }),
  project("smoke", files(".smoke.test.ts"), { isolate: true }),
];
const slow = [
  project("full", files(".full.test.ts")),
  project("processes", files(".process.test.ts"), { isolate: true }),
];
const onlyNightly = [
  project("properties", files(".prop.test.ts")),
  project("nightly", files(".nightly.test.ts"), { isolate: true }),
];
const sets = new Map([
  ["quick", quick],
  ["gate", [...quick, ...slow]],
  ["nightly", [...quick, ...slow, ...onlyNightly]],
  ["soak", [project("soak", files(".soak.test.ts"), { isAlone: true })]],
]);

export default defineConfig({
  test: { sequence: { sequencer: TestOrder }, projects: sets.get(set ?? "nightly") ?? [] },
});
