/** Installs the last commit from its Git URL, outside the checkout. */
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { afterAll, expect, test } from "vitest";
import { sandboxForFile } from "../fixtures/kvorum-process.fixture.ts";

const root = fileURLToPath(new URL("../../../..", import.meta.url));
const prefix = mkdtempSync(join(tmpdir(), "kvorum-git-install-"));
afterAll(() => rmSync(prefix, { recursive: true }));
const { sandbox, base } = await sandboxForFile(join(prefix, "bin/kvorum"));

test("the command that npm installs from a Git URL runs a cluster and serves a key", async () => {
  const words = ["install", "--global", "--prefer-offline", "--prefix", prefix, `git+file://${root}`];
  await promisify(execFile)("npm", words, { cwd: prefix });
  const dev = await sandbox.dev("--port-base", String(base));
  expect(await sandbox.run("put", "greeting", "hello")).toMatchObject({ code: 0 });
  expect((await sandbox.run("get", "greeting")).out).toContain("hello");
  expect((await dev.stop("SIGTERM")).code).toBe(0);
});
