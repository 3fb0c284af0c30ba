// `npm run release -- VERSION`: runs every check on the current commit, writes the table of results, sets the
// version, freezes the formats, and builds the packages. It commits, tags and publishes nothing.
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { PROGRESS, runChecks } from "./lib/release-checks.mjs";

/** The source of the version. */
const SOURCE = "packages/server/src/process/release.ts";
/** These files are used without a build, so they need a copy of the version. */
const COPIES = [
  "deploy/Dockerfile",
  "deploy/compose/compose.yaml",
  "deploy/helm/kvorum/Chart.yaml",
  "docs/guides/containers.md",
];
const CHANGELOG = "CHANGELOG.md";
const RESULTS = "docs/concepts/reliability.md";
const UNRELEASED = "\n## Unreleased\n";
const VERSION = /^(0|[1-9]\d*)(\.(0|[1-9]\d*)){2}(-rc\.[1-9]\d*)?$/;

/** @param {string[]} words */
function git(...words) {
  return execFileSync("git", words, { encoding: "utf8" }).trim();
}

/** Runs a Git command on all files except the results of the checks. @param {string[]} words */
function gitWithoutProgress(...words) {
  return git(...words, "--", ".", `:!${PROGRESS}`);
}

function isClean() {
  return gitWithoutProgress("status", "--porcelain") === "";
}

/** The commit that is being released. Later commits may only have added results. */
function checkedCommit() {
  return gitWithoutProgress("log", "-1", "--format=%H");
}

/** @param {string} version */
function fixturesOf(version) {
  return `tests/releases/${version}`;
}

/** Returns the reason why this version cannot be prepared, or null. @param {string} version */
function obstacleTo(version) {
  if (!VERSION.test(version)) return "name one version, as in: npm run release -- 1.2.0-rc.1";
  if (git("rev-parse", "--is-shallow-repository") === "true")
    return "a shallow clone does not show which versions are frozen; run: git fetch --unshallow";
  // The history counts too, so that deleting the fixtures does not allow a second freeze.
  if (existsSync(fixturesOf(version)) || git("log", "--all", "-1", "--", fixturesOf(version)) !== "")
    return `${version} is already frozen; choose the next version`;
  if (!isClean()) return "there are uncommitted changes; commit or discard them";
  if (!readFileSync(CHANGELOG, "utf8").includes(UNRELEASED))
    return `${CHANGELOG} has no section "## Unreleased"; describe the release there`;
  return null;
}

/** @param {string} file @param {string} from @param {string} to */
function replaceIn(file, from, to) {
  const text = readFileSync(file, "utf8");
  if (!text.includes(from)) throw new Error(`${file} does not contain ${from}`);
  writeFileSync(file, text.replaceAll(from, to));
}

/** @param {string} step @param {string[]} words @param {NodeJS.ProcessEnv} env */
function run(step, words, env = {}) {
  const { status } = spawnSync(process.execPath, words, {
    env: { ...process.env, ...env },
    stdio: "inherit",
  });
  if (status !== 0) throw new Error(`${step} failed`);
}

/** @param {string} text */
function writeResults(text) {
  const [before, , after] = readFileSync(RESULTS, "utf8").split(/<!-- \/?release:results -->/);
  if (after === undefined) throw new Error(`${RESULTS} lacks the markers of its table`);
  const table = `<!-- release:results -->\n\n${text}\n\n<!-- /release:results -->`;
  writeFileSync(RESULTS, `${before}${table}${after}`);
}

/** Exits unless the current commit passes all checks. Returns their results in Markdown. */
async function check() {
  const commit = checkedCommit();
  try {
    const table = await runChecks(commit, () => checkedCommit() === commit && isClean());
    return `All checks passed on commit ${commit.slice(0, 8)}.\n\n<!-- prettier-ignore -->\n${table}`;
  } catch (error) {
    console.error(`release: ${messageOf(error)}; nothing was released. To continue, repeat the command.`);
    return process.exit(1);
  }
}

/** @param {unknown} error */
function messageOf(error) {
  return error instanceof Error ? error.message : String(error);
}

/** @param {string} version @param {string} results */
function prepare(version, results) {
  writeResults(results);
  const [, current] = /RELEASE = "(.+)"/.exec(readFileSync(SOURCE, "utf8")) ?? [];
  if (current === undefined) throw new Error(`${SOURCE} does not contain a version`);
  for (const file of [SOURCE, ...COPIES]) replaceIn(file, current, version);
  replaceIn(CHANGELOG, UNRELEASED, `\n## ${version} (${new Date().toISOString().slice(0, 10)})\n`);
  const record = ["scripts/test.mjs", "--only", "tests/releases/disk.process"];
  run("freezing the formats", record, { KVORUM_RECORD_RELEASE: "1" });
  run("packaging", ["scripts/package.mjs"]);
  rmSync(PROGRESS);
}

process.chdir(fileURLToPath(new URL("..", import.meta.url)));
const wanted = process.argv.slice(2).join(" ");
const obstacle = obstacleTo(wanted);
if (obstacle !== null) {
  console.error(`release: nothing was changed: ${obstacle}`);
  process.exit(2);
}
const results = await check();
// Ctrl-C then ends only the running step, so that the changes are undone below.
process.on("SIGINT", () => {});
try {
  prepare(wanted, results);
  console.log(`${wanted} is prepared. Review it, and then commit and tag it:
  git add -A && git commit -m "release: ${wanted}"
  git tag -a v${wanted} -m "kvorum ${wanted}"`);
} catch (error) {
  git("restore", SOURCE, ...COPIES, CHANGELOG, RESULTS);
  for (const path of [fixturesOf(wanted), `kvorum-${wanted}.tgz`])
    rmSync(path, { recursive: true, force: true });
  console.error(`release: ${messageOf(error)}; all changes were undone`);
  process.exitCode = 1;
}
