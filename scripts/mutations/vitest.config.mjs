// Runs the test files of the plan on instrumented code.
import { join, relative } from "node:path";
import { defineConfig } from "vitest/config";
import { project } from "../../vitest.config.ts";
import { ROOT, hashOf, instrumented } from "./guards.mjs";
import { PLAN, STATE, readJson } from "./results.mjs";

const { guards, files } = /** @type {import("./results.mjs").Plan} */ (readJson(PLAN));
const { test, ...rest } = project("mutations", files, { cases: 100 });
// Instrumented code has the indexes of its guards, so each list of guards needs its own cache.
const fsModuleCachePath = join(STATE, `modules-${hashOf(guards.map(({ key }) => key).join())}`);

export default defineConfig({
  ...rest,
  root: ROOT,
  plugins: [
    ...rest.plugins,
    {
      name: "guards",
      enforce: "pre",
      transform: (text, path) => instrumented(guards, relative(ROOT, path), text),
    },
  ],
  test: {
    ...test,
    runner: "./scripts/mutations/runner.mjs",
    experimental: { ...test.experimental, fsModuleCachePath },
  },
});
