// Runs the static checks (build, formatter, linter, knip) and a set of tests. Each counts as one result, and
// the last line is the total. docs/contributing/tests.md describes the sets.
//     npm test                        the fast checks and the quick set
//     npm test -- --gate              all checks and the gate, which includes the quick set
//     npm test -- --nightly           the nightly set; add `--part NAME` for one of its parts
//     npm test -- --only core         tests of all sets whose path contains "core"
//     npm test -- --only core -t put  further arguments are passed to vitest unchanged
import { fileURLToPath } from "node:url";
import { spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { constants, getPriority, setPriority, tmpdir } from "node:os";
import { join } from "node:path";
import { NIGHTLY_PARTS, filesOfPart } from "./lib/nightly-parts.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));

/** @typedef {{ passed: number, failed: number, skipped: number }} Counts */

const startedMs = Date.now();
const tools = join(root, "node_modules");
const build = { name: "build", script: join(root, "scripts", "build.mjs"), words: [] };
const format = { name: "oxfmt", script: join(tools, "oxfmt", "bin", "oxfmt"), words: ["--list-different"] };
const lint = { name: "oxlint", script: join(tools, "oxlint", "bin", "oxlint"), words: [] };
const knip = { name: "knip", script: join(tools, "knip", "bin", "knip.js"), words: [] };
/**
 * The quick set builds and type-checks only the command and its packages. Checking the tests too would take
 * over a minute.
 */
const productBuild = { ...build, words: ["packages/cli"] };
const typeAwareLint = { ...lint, words: ["--type-aware"] };

/**
 * Runs a Node script. Its output is captured if `kept` is true, and passed through otherwise.
 * @param {string} script
 * @param {readonly string[]} words
 * @param {boolean} kept
 * @param {NodeJS.ProcessEnv} env
 * @returns {Promise<{ status: number, output: string }>}
 */
function run(script, words, kept, env = process.env) {
  return new Promise((resolve) => {
    const stdio = kept ? "pipe" : "inherit";
    const child = spawn(process.execPath, [script, ...words], {
      cwd: root,
      env,
      stdio: ["ignore", stdio, stdio],
    });
    /** @type {Buffer[]} */
    const chunks = [];
    /** @param {Buffer} chunk */
    const keep = (chunk) => void chunks.push(chunk);
    child.stdout?.on("data", keep);
    child.stderr?.on("data", keep);
    child.on("error", (error) => resolve({ status: 1, output: String(error) }));
    child.on("close", (status) => resolve({ status: status ?? 1, output: Buffer.concat(chunks).toString() }));
  });
}

/** @param {{ name: string, script: string, words: readonly string[] }} check @param {Counts} counts */
async function runCheck({ name, script, words }, counts) {
  const fromMs = Date.now();
  // The type-aware linter is a Go program, which collects garbage less often with this setting.
  const { status, output } = await run(script, words, true, { GOGC: "400", ...process.env });
  const seconds = ((Date.now() - fromMs) / 1000).toFixed(1);
  if (status === 0) counts.passed += 1;
  else counts.failed += 1;
  console.log(`${status === 0 ? "ok    " : "FAILED"} ${name} (${seconds} s)`);
  if (status !== 0) console.log(output.trimEnd());
}

/** @param {string} path @returns {Counts | null} */
function readCounts(path) {
  try {
    /** @type {unknown} */
    const counts = JSON.parse(readFileSync(path, "utf8"));
    return /** @type {Counts} */ (counts);
  } catch {
    return null; // vitest died before its reporter could write
  }
}

/** @param {readonly string[]} words @param {Counts} counts @param {string} [set] */
async function runTests(words, counts, set) {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-test-"));
  const path = join(folder, "counts.json");
  const reporter = join(root, "scripts", "lib", "progress-reporter.mjs");
  const vitest = join(tools, "vitest", "vitest.mjs");
  const env = {
    ...process.env,
    KVORUM_TEST_COUNTS: path,
    // Each of the many Node processes would spend 0.1 s on these certificates. Only the nightly set downloads
    // with Node.
    ...(set === "gate" || set === "quick" ? { NODE_EXTRA_CA_CERTS: undefined } : {}),
    ...(process.stdout.isTTY ? {} : { NO_COLOR: "1" }),
    ...(set === undefined ? {} : { KVORUM_TEST_SET: set }),
  };
  const { status } = await run(vitest, ["run", `--reporter=${reporter}`, ...words], false, env);
  const found = readCounts(path);
  rmSync(folder, { recursive: true, force: true });
  const tests = found ?? { passed: 0, failed: 0, skipped: 0 };
  const ranNothing = tests.passed + tests.failed === 0;
  if (ranNothing) console.log("FAILED vitest ran no test");
  // If vitest crashed or ran nothing without reporting a failed test, count that as one failure.
  if (tests.failed === 0 && (status !== 0 || found === null || ranNothing)) tests.failed = 1;
  counts.passed += tests.passed;
  counts.failed += tests.failed;
  counts.skipped += tests.skipped;
}

/**
 * Tests with real processes often wait, so CPU-bound work runs alongside them. That work has a lower
 * priority, because a cluster spends CPU time on its load and its heartbeats for as long as it is kept
 * waiting.
 * @param {Counts} counts
 */
async function runGate(counts) {
  const processes = runTests(["--project=smoke", "--project=processes"], counts, "gate");
  // Only the children that start from now on inherit this priority.
  setPriority(Math.max(getPriority(), constants.priority.PRIORITY_BELOW_NORMAL));
  for (const check of [format, knip, typeAwareLint]) await runCheck(check, counts);
  for (const project of ["unit", "full"]) await runTests([`--project=${project}`], counts, "gate");
  await processes;
}

/** @param {readonly string[]} parts @param {Counts} counts */
async function runNightly(parts, counts) {
  if (parts.length === 0 || parts.some((part) => !NIGHTLY_PARTS.includes(part))) {
    console.log(`FAILED --part takes one or more of: ${NIGHTLY_PARTS.join(" ")}`);
    counts.failed += 1;
    return;
  }
  for (const part of parts) {
    const [fromMs, failedBefore] = [Date.now(), counts.failed];
    await runTests(filesOfPart(root, part), counts, "nightly");
    const minutes = ((Date.now() - fromMs) / 60_000).toFixed(1);
    console.log(`${counts.failed === failedBefore ? "ok    " : "FAILED"} part ${part} (${minutes} minutes)`);
  }
}

/** @param {string[]} words @param {Counts} counts */
async function runAll(words, counts) {
  const [first = "", ...rest] = words;
  await runCheck(words.length === 0 ? productBuild : build, counts);
  if (first === "--only") return runTests(rest, counts);
  const [set, filters] =
    first === "--gate" || first === "--nightly" ? [first.slice(2), rest] : ["quick", words];
  const hasParts = set === "nightly" && filters[0] === "--part";
  if (filters.length > 0 && !hasParts) return runTests(filters, counts, set);
  if (set === "quick") await Promise.all([format, lint].map((check) => runCheck(check, counts)));
  if (set === "nightly") await runNightly(hasParts ? filters.slice(1) : NIGHTLY_PARTS, counts);
  else await (set === "gate" ? runGate(counts) : runTests([], counts, set));
  if (counts.skipped > 0 && (process.env["KVORUM_TEST_WITHOUT"] ?? "") === "") {
    console.log("FAILED tests were skipped, although KVORUM_TEST_WITHOUT does not ask for that");
    counts.failed += 1;
  }
}

/** @type {Counts} */
const counts = { passed: 0, failed: 0, skipped: 0 };
try {
  await runAll(process.argv.slice(2), counts);
} catch (error) {
  console.log(error);
  counts.failed += 1;
}
console.log(`took ${((Date.now() - startedMs) / 60_000).toFixed(1)} minutes`);
const skipped = counts.skipped > 0 ? `, ${counts.skipped} skipped` : "";
console.log(`${counts.passed} passed, ${counts.failed} failed${skipped}`);
process.exitCode = counts.failed === 0 ? 0 : 1;
