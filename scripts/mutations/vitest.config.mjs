// Runs the test files of the plan on instrumented code.
import { join, relative } from "node:path";
import { defineConfig } from "vitest/config";
import { project } from "../../vitest.config.ts";
import { ROOT, instrumented } from "./mutations.mjs";
import { readPlan } from "./results.mjs";

const { mutations, files, directory } = readPlan();
const { test, ...rest } = project("mutations", files, { cases: 100 });
// Instrumented code has the indexes of its mutations, so each list of mutations needs its own cache.
const fsModuleCachePath = join(directory, "modules");

export default defineConfig({
  ...rest,
  root: ROOT,
  plugins: [
    ...rest.plugins,
    {
      name: "mutations",
      enforce: "pre",
      transform: (text, path) =>
        path.endsWith(".ts") ? instrumented(mutations, relative(ROOT, path), text) : null,
    },
  ],
  test: {
    ...test,
    runner: "./scripts/mutations/runner.mjs",
    experimental: { ...test.experimental, fsModuleCachePath },
  },
});
