import { spawnSync } from "node:child_process";
import { needs } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { root } from "../conventions/sources.ts";

test("the GitHub workflow passes actionlint", needs("actionlint"), () => {
  expect(spawnSync("actionlint", { cwd: root, encoding: "utf8" })).toMatchObject({ status: 0, stdout: "" });
});
