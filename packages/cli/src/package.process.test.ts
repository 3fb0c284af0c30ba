/** Checks that the tarball from `npm run package` installs and works without the repository, a registry or a compiler. */
import { execFile } from "node:child_process";
import { readdirSync } from "node:fs";
import { basename, join } from "node:path";
import { promisify } from "node:util";
import { claimPorts, installedPackage } from "@kvorum/testkit";
import { afterAll, expect, test } from "vitest";
import { Workshop } from "./kvorum-process.fixture.ts";

const run = promisify(execFile);

const { launcher, folder, tarball } = await installedPackage();
const files = readdirSync(folder, { recursive: true, encoding: "utf8" });
const shop = new Workshop(launcher);
const ports = await claimPorts();
afterAll(() => {
  shop.dispose();
  ports.release();
});

test("the package installs offline, and its cluster takes writes", async () => {
  const { out } = await shop.run("--version");
  expect(out).toMatch(/^[1-9]?\d+\.\d+\.\d+(-beta\.\d+)?\n$/);
  expect(basename(tarball)).toBe(`kvorum-${out.trim()}.tgz`);

  const dev = await shop.dev("--port-base", String(ports.base));
  const redis = async (member: number, ...words: string[]): Promise<string> =>
    (await run("redis-cli", ["-p", String(ports.base + member), ...words])).stdout;
  expect(await redis(1, "set", "greeting", "hello")).toBe("OK\n");
  expect(await redis(3, "get", "greeting")).toBe("hello\n");
  expect(await redis(2, "info", "server")).toContain(`kvorum_version:${out.trim()}`);
  expect((await dev.stop("SIGTERM")).code).toBe(0);
  await shop.expectNothingLeft();
});

test("it makes certificates: a local cluster with TLS and a password takes writes", async () => {
  const dev = await shop.dev("--secure", "--dir", "secure", "--port-base", String(ports.base));
  expect(await shop.run("put", "greeting", "hello", "--dir", "secure")).toMatchObject({ code: 0 });
  expect((await dev.stop("SIGTERM")).code).toBe(0);
  await shop.expectNothingLeft();
});

// Commands load many modules only when they need them, so a missing dependency could hide behind a rare command.
test("every module of kvorum finds what it imports", async () => {
  const modules = files.filter((name) => /^(node_modules\/@kvorum\/\w+\/)?dist\/.*\.js$/.test(name));
  expect(modules).toContain("node_modules/@kvorum/server/dist/tls/authority.js");
  // Importing the server's main.js would run a member.
  const paths = modules
    .filter((name) => !name.endsWith("server/dist/main.js"))
    .map((name) => join(folder, name));
  const script = "for (const path of process.argv.slice(1)) await import(path); console.log('imported');";
  const { stdout } = await run(process.execPath, ["--input-type=module", "--eval", script, ...paths]);
  expect(stdout).toBe("imported\n");
});

test("it has the pages for users, and nothing for tests", () => {
  const own = "CHANGELOG.md LICENSE README.md bin deploy dist docs node_modules package.json".split(" ");
  expect(readdirSync(folder).toSorted()).toEqual(own);
  expect(files).toContain("docs/examples/kvorum.service");
  expect(files.filter((name) => /\.(ts|map|test\.js|fixture\.js)$/.test(name))).toEqual([]);
});
