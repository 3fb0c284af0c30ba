/**
 * Checks that the tarball from `npm run package` installs and works without the repository, a registry or a
 * compiler.
 */
import { execFile } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { promisify } from "node:util";
import { eventually, installedPackage, needs } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { sandboxForFile } from "../fixtures/kvorum-process.fixture.ts";

const run = promisify(execFile);

const { launcher, folder, tarball } = await installedPackage();
const files = readdirSync(folder, { recursive: true, encoding: "utf8" });
const { sandbox, base } = await sandboxForFile(launcher);

test("the package installs offline, and its cluster accepts writes", needs("redis-tools"), async () => {
  const { out } = await sandbox.run("--version");
  expect(out).toMatch(/^[1-9]?\d+\.\d+\.\d+(-rc\.\d+|-dev)?\n$/);
  expect(basename(tarball)).toBe(`kvorum-${out.trim()}.tgz`);

  const dev = await sandbox.dev("--port-base", String(base));
  const redis = async (member: number, ...words: string[]): Promise<string> =>
    (await run("redis-cli", ["-p", String(base + member), ...words])).stdout;
  expect(await redis(1, "set", "greeting", "hello")).toBe("OK\n");
  expect(await redis(3, "get", "greeting")).toBe("hello\n");
  expect(await redis(2, "info", "server")).toContain(`kvorum_version:${out.trim()}`);
  expect((await dev.stop("SIGTERM")).code).toBe(0);
});

test("the package creates certificates: a local cluster with TLS and a password accepts writes", async () => {
  const dev = await sandbox.dev("--secure", "--dir", "secure", "--port-base", String(base));
  expect(await sandbox.run("put", "greeting", "hello", "--dir", "secure")).toMatchObject({ code: 0 });
  expect((await dev.stop("SIGTERM")).code).toBe(0);
});

// Commands load many modules only when they need them, so a missing dependency could hide behind a rare
// command.
test("all imports of every packaged module resolve", async () => {
  const modules = files.filter((name) => /^(node_modules\/@kvorum\/\w+\/)?dist\/.*\.js$/.test(name));
  expect(modules).toContain("node_modules/@kvorum/server/dist/tls/authority.js");
  // Importing the server's main.js would run a member.
  const paths = modules
    .filter((name) => !/(server\/dist|bundle)\/main\.js$/.test(name))
    .map((name) => join(folder, name));
  const script = "for (const path of process.argv.slice(1)) await import(path); console.log('imported');";
  const { stdout } = await run(process.execPath, ["--input-type=module", "--eval", script, ...paths]);
  expect(stdout).toBe("imported\n");
});

test("the package includes the user documentation and no test files", () => {
  const own =
    "CHANGELOG.md LICENSE README.md SECURITY.md THIRD-PARTY-NOTICES.txt bin deploy dist docs node_modules package.json sbom.cdx.json".split(
      " ",
    );
  expect(readdirSync(folder).toSorted()).toEqual(own);
  expect(files).toContain("docs/examples/kvorum.service");
  expect(files.filter((name) => /\.(ts|map|test\.js|fixture\.js)$/.test(name))).toEqual([]);
});

test("the bill of materials and the notices name every library, also those inside the console and the binaries", () => {
  const read = (name: string): string => readFileSync(join(folder, name), "utf8");
  const installed = files.flatMap(
    (path) => /node_modules\/(?!@kvorum)((?:@[^/]+\/)?[^/]+)\/package\.json$/.exec(path)?.[1] ?? [],
  );
  expect(installed).toContain("zod");
  const [sbom, notices] = [read("sbom.cdx.json"), read("THIRD-PARTY-NOTICES.txt")];
  const isNamed = (name: string) => sbom.includes(`"name": "${name}"`) && notices.includes(`${name} `);
  expect([...installed, "preact", "RocksDB", "Lua", "mimalloc"].filter((name) => !isNamed(name))).toEqual([]);
  const [, rocksVersion] = /contains RocksDB (\S+)/.exec(notices) ?? [];
  const engine = read("node_modules/rocksdb-native/prebuilds/linux-x64/rocksdb-native.node");
  expect(engine.includes(`rocksdb_build_git_tag:v${rocksVersion}\0`)).toBe(true);
});

test("the package includes the engine for Linux and macOS, and npm installs it on a Mac with Arm", async () => {
  // npm's --os and --cpu only select optional dependencies. The check that refuses a package reads `process`.
  const installOn = (platform: string) => {
    const pretend = `Object.defineProperties(process,{platform:{value:'${platform}'},arch:{value:'arm64'}})`;
    const env = { ...process.env, NODE_OPTIONS: `--import=data:text/javascript,${pretend}` };
    const places = ["--prefix", sandbox.path(platform), "--cache", sandbox.path("cache")];
    return run("npm", ["install", "--global", "--offline", "--ignore-scripts", ...places, tarball], { env });
  };
  await expect(installOn("freebsd")).rejects.toThrow("EBADPLATFORM");
  await installOn("darwin");
  const builds = sandbox.path("darwin/lib/node_modules/kvorum/node_modules/rocksdb-native/prebuilds");
  const found = readdirSync(builds).filter((name) => existsSync(join(builds, name, "rocksdb-native.node")));
  expect(found.toSorted()).toEqual(["darwin-arm64", "darwin-x64", "linux-arm64", "linux-x64"]);
});

test("the package installs without a warning on Node.js 20.19", async () => {
  const pretend = "Object.defineProperty(process,'version',{value:'v20.19.0'})";
  const env = {
    PATH: process.env["PATH"],
    HOME: sandbox.root,
    NODE_OPTIONS: `--import=data:text/javascript,${pretend}`,
  };
  const options = ["--global", "--offline", "--no-update-notifier", "--prefix", sandbox.path("oldest")];
  expect((await run("npm", ["install", ...options, tarball], { env })).stderr).toBe("");
});

/**
 * Makes `/proc`, `/sys` and the native CRC-32C fail as they do on a Mac, and notes each attempt in the file
 * `missed`.
 */
const WITHOUT_LINUX = `
const fs = require("node:fs");
const guard = (owner, name, at) => {
  const real = owner[name];
  owner[name] = Object.assign(function (...words) {
    const [found] = /^\\/(proc|sys)\\/.*|crc32(?=.*\\.node$)/.exec(String(words[at])) ?? [];
    if (found === undefined) return real.apply(this, words);
    fs.appendFileSync(__dirname + "/missed", found + "\\n");
    throw Object.assign(new Error("ENOENT"), { code: "ENOENT" });
  }, real);
};
for (const name of ["readFile", "readdir", "open", "stat"])
  for (const [owner, key] of [[fs, name], [fs, name + "Sync"], [fs.promises, name]]) guard(owner, key, 0);
guard(process, "dlopen", 1);
require("node:module").syncBuiltinESMExports();
`;

test("kvorum dev works without Linux-only features, in a deep directory that contains .DS_Store", async () => {
  const dir = "deep".repeat(30);
  mkdirSync(sandbox.path(dir));
  writeFileSync(sandbox.path(dir, ".DS_Store"), "");
  writeFileSync(sandbox.path("without-linux.cjs"), WITHOUT_LINUX);
  const shell = `export NODE_OPTIONS=--require=${sandbox.path("without-linux.cjs")}`;
  const dev = sandbox.begin(["dev", "--dir", dir, "--port-base", String(base)], { shell });
  await dev.says("Ctrl-C stops every member");
  const value = "large".repeat(10_000);
  expect(await sandbox.run("put", "key", value, "--dir", dir)).toMatchObject({ code: 0 });
  for (const verb of ["kill", "start"])
    expect(await sandbox.run("dev", verb, "2", "--dir", dir)).toMatchObject({ code: 0 });
  // `dev start` does not wait until the member has connected to all others, which a read of all replicas
  // needs.
  await eventually(async () => expect(await sandbox.run("status", "--dir", dir)).toMatchObject({ code: 0 }));
  const { out, err } = await sandbox.run("get", "key", "--r", "all", "--dir", dir);
  expect(out + err).toContain(value);
  expect((await fetch(`http://127.0.0.1:${base + 101}/metrics`)).status).toBe(200);
  expect((await dev.stop("SIGTERM")).code).toBe(0);
  const missed = new Set(readFileSync(sandbox.path("missed"), "utf8").trim().split("\n"));
  expect([...missed].toSorted()).toEqual(["/proc/self/limits", "/proc/self/task", "crc32"]);
});
