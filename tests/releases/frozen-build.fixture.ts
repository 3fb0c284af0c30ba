/**
 * Builds other releases than this checkout: the frozen ones from the Git history, and an imitation of the
 * next one.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { PROTOCOL_MAX } from "../../packages/core/src/model/protocol.ts";
import { RELEASE } from "../../packages/server/src/process/release.ts";
import { root } from "../conventions/sources.ts";
import { folderOf } from "./releases.fixture.ts";

export interface Build {
  /** The path of the build's `kvorum` script. */
  readonly launcher: string;
  /** The version that the build's members report. */
  readonly version: string;
}

async function run(cwd: string, program: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(program, args, { cwd })).stdout.trim();
}

/** The last commits of the first releases. A later one is the commit that added its fixtures. */
const COMMITS: Readonly<Record<string, string>> = {
  "1.0.0-rc.1": "b8795523",
  "1.0.0-rc.2": "23c43ac9",
  "1.0.0-rc.3": "ff18b7ec",
};

async function freezeCommit(release: string): Promise<string> {
  // In a shallow clone, the oldest commit appears to have added every file, so the wrong commit would be
  // built.
  assert(
    (await run(root, "git", "rev-parse", "--is-shallow-repository")) === "false",
    "the upgrade test needs the Git history, but this clone is shallow; run: git fetch --unshallow",
  );
  const commit =
    COMMITS[release] ?? (await run(root, "git", "log", "-1", "--format=%h", "--", folderOf(release)));
  assert(commit !== "", `${release} has no committed fixtures; run npm run release, and commit the result`);
  return commit;
}

/** Builds a release as it was, with the dependencies in its lock file. */
export async function frozenBuild(release: string, folder: string): Promise<Build> {
  const commit = await freezeCommit(release);
  mkdirSync(folder, { recursive: true });
  await run(root, "git", "archive", "--output", join(folder, "source.tar"), commit);
  await run(folder, "tar", "-xf", "source.tar");
  await run(folder, "npm", "ci", "--prefer-offline", "--ignore-scripts", "--no-audit");
  await run(folder, process.execPath, "scripts/build.mjs", "--noCheck", "packages/cli");
  return { launcher: join(folder, "packages/cli/bin/kvorum.js"), version: release };
}

/**
 * Copies this checkout's build, and gives it the next protocol version. In that version, a namespace named
 * `next` is a one-way feature.
 */
export function nextBuild(folder: string): Build {
  const version = `${RELEASE}+next`;
  const feature = `{ protocol: ${PROTOCOL_MAX + 1}, isUsedBy: (t) => t.namespaces.some(({ name }) => name === "next") },`;
  const edits = new Map([
    [`PROTOCOL_MAX = ${PROTOCOL_MAX};`, `PROTOCOL_MAX = ${PROTOCOL_MAX + 1};`],
    ["ONE_WAY_FEATURES = [", `ONE_WAY_FEATURES = [${feature}`],
    [`RELEASE = "${RELEASE}"`, `RELEASE = "${version}"`],
  ]);
  for (const part of ["bin", "dist/bundle", "package.json"])
    cpSync(join(root, "packages/cli", part), join(folder, part), { recursive: true });
  symlinkSync(join(root, "node_modules"), join(folder, "node_modules"));
  const scripts = readdirSync(join(folder, "dist/bundle")).map((name) => join(folder, "dist/bundle", name));
  for (const [find, replace] of edits) {
    const script = scripts.find((path) => readFileSync(path, "utf8").includes(find));
    assert(script !== undefined, `the bundle does not contain: ${find}`);
    writeFileSync(script, readFileSync(script, "utf8").replace(find, replace));
  }
  return { launcher: join(folder, "bin/kvorum.js"), version };
}
