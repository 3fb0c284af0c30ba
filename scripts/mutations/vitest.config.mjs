// Runs the test files of the plan on instrumented code.
import { relative } from "node:path";
import { defineConfig } from "vitest/config";
import { project } from "../../vitest.config.ts";
import { ROOT, instrumented } from "./guards.mjs";
import { PLAN, readJson } from "./results.mjs";

const { guards, files } = /** @type {import("./results.mjs").Plan} */ (readJson(PLAN));
const { test, ...rest } = project("mutations", files, { cases: 100 });

export default defineConfig({
  ...rest,
  root: ROOT,
  plugins: [
    {
      name: "guards",
      enforce: "pre",
      transform: (text, path) => instrumented(guards, relative(ROOT, path), text),
    },
  ],
  test: { ...test, runner: "./scripts/mutations/runner.mjs" },
});
