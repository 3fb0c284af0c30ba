/**
 * The two `kvorum` commands that a test can run: the checkout's and the installed package's.
 *
 * Tests that follow a documented procedure use the installed package. In the checkout, Node resolves every
 * module of the workspace, so a module or page that is missing from the package would go unnoticed.
 */
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
} from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { IS_NIGHTLY } from "./sets.ts";
import { until } from "./waiting.ts";

const run = promisify(execFile);
const checkout = fileURLToPath(new URL("../../..", import.meta.url));

/** The path of the script that runs the checkout's build. */
export const CHECKOUT_LAUNCHER = join(checkout, "packages", "cli", "bin", "kvorum.js");

/** The files and folders that determine the package's contents. The lock file represents `node_modules`. */
const INPUTS = [
  ...["core", "backup", "server", "cli"].flatMap((name) => [
    `packages/${name}/dist`,
    `packages/${name}/package.json`,
  ]),
  "packages/cli/bin",
  "scripts/package.mjs",
  "scripts/lib",
  "package-lock.json",
  "docs",
  "deploy",
  "README.md",
  "LICENSE",
  "CHANGELOG.md",
  "SECURITY.md",
];

/**
 * Cached installations of older builds are removed after being unused for this long, which is longer than a
 * full test run.
 */
const UNUSED_MS_MAX = 2 * 3600 * 1_000;

export interface InstalledPackage {
  /** The path of the command, `PREFIX/bin/kvorum`. It is a script for Node. */
  readonly launcher: string;
  /**
   * The folder of the package, with its `docs` and `node_modules`. Tests share it, and must not change it.
   */
  readonly folder: string;
  /** The path of the tarball that `npm run package` built. */
  readonly tarball: string;
}

/**
 * Packs the current build as `npm run package` does, and installs it as the README says, outside the
 * checkout. That takes about a minute, so it happens once for each build: all tests, in this process and in
 * others, share the installation. Rejects with the output of the step that failed.
 */
export async function installedPackage(): Promise<InstalledPackage> {
  const cache = join(tmpdir(), `kvorum-installed-${process.getuid?.() ?? 0}`);
  mkdirSync(cache, { recursive: true });
  const prefix = join(cache, buildDigest());
  await exclusively(prefix, async () => {
    if (!existsSync(prefix)) await install(prefix);
    utimesSync(prefix, new Date(), new Date());
  });
  removeUnused(cache);
  return {
    launcher: join(prefix, "bin", "kvorum"),
    folder: join(prefix, "lib", "node_modules", "kvorum"),
    tarball: tarballIn(prefix),
  };
}

/**
 * The command for a gate test: the installed package in the nightly set, and otherwise the same bundle in the
 * checkout.
 */
export async function launcherOfSet(): Promise<string> {
  return IS_NIGHTLY ? (await installedPackage()).launcher : CHECKOUT_LAUNCHER;
}

function buildDigest(): string {
  const hash = createHash("sha256");
  for (const input of INPUTS) {
    const path = join(checkout, input);
    const names = statSync(path).isDirectory()
      ? readdirSync(path, { recursive: true, encoding: "utf8" })
      : [""];
    for (const name of names.toSorted()) {
      const file = join(path, name);
      if (/\.(ts|map|tsbuildinfo)$/.test(name) || !statSync(file).isFile()) continue;
      hash.update(`${input}/${name}\0`).update(readFileSync(file));
    }
  }
  return hash.digest("hex").slice(0, 16);
}

/**
 * Installs into a temporary folder and renames it at the end, so that an interrupted installation is never
 * used.
 */
async function install(prefix: string): Promise<void> {
  const draft = `${prefix}.${process.pid}`;
  mkdirSync(draft);
  try {
    await run(process.execPath, [join(checkout, "scripts", "package.mjs"), draft]);
    // With an empty cache, no network and no scripts, nothing that the package lacks can be fetched or
    // compiled.
    const cache = join(draft, "cache");
    const options = ["--global", "--offline", "--ignore-scripts", "--prefix", draft, "--cache", cache];
    await run("npm", ["install", ...options, tarballIn(draft)], { cwd: draft });
    rmSync(cache, { recursive: true });
    renameSync(draft, prefix);
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
}

function tarballIn(folder: string): string {
  const name = readdirSync(folder).find((each) => each.endsWith(".tgz"));
  if (name === undefined) throw new Error(`there is no package in ${folder}`);
  return join(folder, name);
}

/**
 * Runs `work` under a cross-process lock. The lock is a Linux abstract socket, which the kernel releases even
 * if its holder crashes.
 */
async function exclusively(name: string, work: () => Promise<void>): Promise<void> {
  const lock = createServer();
  const address = `\0kvorum-${createHash("sha256").update(name).digest("hex")}`;
  const take = (): Promise<boolean> =>
    new Promise((resolve) => {
      lock.removeAllListeners();
      lock.once("error", () => resolve(false));
      lock.listen(address, () => resolve(true));
    });
  await until(`another test has installed the package in ${name}`, take);
  try {
    await work();
  } finally {
    lock.close();
  }
}

function removeUnused(cache: string): void {
  for (const name of readdirSync(cache)) {
    const path = join(cache, name);
    const usedMs = statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? Infinity;
    if (Date.now() - usedMs > UNUSED_MS_MAX) rmSync(path, { recursive: true, force: true });
  }
}
