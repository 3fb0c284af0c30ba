/**
 * If this test reports `lua-redis-wasm`, npm has regenerated its lock file entry. See
 * design/decisions.md#pinned-lua for the fix.
 */
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { read, root } from "./sources.ts";

test("npm ci prints no warning on the oldest supported Node.js version", () => {
  const { engines, workspaces } = JSON.parse(read("package.json")) as {
    engines: { node: string };
    workspaces: string[];
  };
  const cwd = mkdtempSync(join(tmpdir(), "kvorum-install-"));
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
  for (const file of [
    ".npmrc",
    "package.json",
    "package-lock.json",
    "scripts/prepare.mjs",
    ...workspaces.map((path) => `${path}/package.json`),
  ])
    cpSync(join(root, file), join(cwd, file));
  const pretend = `Object.defineProperty(process,'version',{value:'${engines.node.replace(">=", "v")}.0'})`;
  const env = {
    PATH: process.env["PATH"],
    HOME: cwd,
    NODE_OPTIONS: `--import=data:text/javascript,${pretend}`,
  };
  const { status, stderr } = spawnSync("npm", ["ci", "--dry-run", "--offline", "--no-update-notifier"], {
    cwd,
    env,
    encoding: "utf8",
  });
  expect({ status, stderr }).toEqual({ status: 0, stderr: "" });
});

// A dry run does not report deprecations.
test("no dependency is deprecated", () => {
  expect(read("package-lock.json").match(/"deprecated":.*/g)).toBeNull();
});
