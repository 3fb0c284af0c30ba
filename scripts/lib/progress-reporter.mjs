// A vitest reporter that prints failures in full and a one-line progress status, and writes the counts that
// scripts/test.mjs adds up.
import { writeFileSync } from "node:fs";
import { basename } from "node:path";
import { MinimalReporter } from "vitest/node";
import { recordDurations } from "./test-order.mjs";

/**
 * @typedef {import("vitest/node").TestModule} TestModule
 * @typedef {import("vitest/node").TestCase} TestCase
 * @typedef {import("vitest/node").TestSpecification} TestSpecification
 * @typedef {import("vitest/node").Vitest} Vitest
 * @typedef {{ passed: number, failed: number, skipped: number }} Counts
 */

const isTerminal = process.stdout.isTTY;
/**
 * Interval of the progress line. A terminal overwrites it in place; in a log it is rare, to keep the log
 * readable.
 */
const SHOWN_EVERY_MS = isTerminal ? 500 : 15_000;
const SLOWEST = 8;
/** Errors that are printed while the run is still going are truncated to this length. */
const ERROR_CHARS_MAX = 2_000;

/** @param {TestModule} module @param {Counts} counts */
function addModule(module, counts) {
  counts.failed += module.errors().length;
  for (const suite of module.children.allSuites()) counts.failed += suite.errors().length;
  for (const test of module.children.allTests()) {
    const { state } = test.result();
    if (state === "passed") counts.passed += 1;
    else if (state === "failed") counts.failed += 1;
    else counts.skipped += 1;
  }
}

export default class ProgressReporter extends MinimalReporter {
  startedMs = Date.now();
  files = 0;
  /** @type {TestModule[]} */
  ended = [];
  /** For each file, the name of the running test, or else of the file. @type {Map<string, string>} */
  running = new Map();
  /** @type {NodeJS.Timeout | undefined} */
  timer;

  /** @override @param {readonly TestSpecification[]} specifications */
  onTestRunStart(specifications) {
    super.onTestRunStart(specifications);
    this.files = specifications.length;
    this.timer = setInterval(() => this.show(), SHOWN_EVERY_MS);
  }

  /**
   * Shows the file's name even if it blocks before reporting any test. @override
   * @param {TestModule} module
   */
  onTestModuleQueued(module) {
    this.running.set(module.id, basename(module.moduleId));
  }

  /** @override @param {TestCase} test */
  onTestCaseReady(test) {
    // Reports arrive in batches, so a test may be reported after its file has ended. Do not mark the file as
    // running again.
    if (this.running.has(test.module.id))
      this.running.set(test.module.id, `${basename(test.module.moduleId)}: ${test.name}`);
  }

  /** @override @param {TestModule} module */
  onTestModuleEnd(module) {
    this.running.delete(module.id);
    this.ended.push(module);
    this.clear();
    super.onTestModuleEnd(module);
    for (const test of module.children.allTests("failed")) this.tell(test.fullName, test.result().errors);
    for (const suite of module.children.allSuites()) this.tell(suite.fullName, suite.errors());
    this.tell(basename(module.moduleId), module.errors());
  }

  /** Prints errors immediately, so that a developer can look into a failure before a long run ends. */
  tell(
    /** @type {string} */ name,
    /** @type {readonly { message: string, diff?: string }[] | undefined} */ errors,
  ) {
    for (const { message, diff = "" } of errors ?? [])
      console.log(`FAILED ${name}: ${`${message}\n${diff}`.trim().slice(0, ERROR_CHARS_MAX)}`);
  }

  /**
   * @override
   * @param {readonly TestModule[]} modules
   * @param {readonly import("vitest/node").SerializedError[]} errors
   * @param {import("vitest/node").TestRunEndReason} reason
   */
  onTestRunEnd(modules, errors, reason) {
    clearInterval(this.timer);
    this.clear();
    super.onTestRunEnd(modules, errors, reason);
    this.showSkipped(modules);
    this.showSlowest();
    if (process.env["KVORUM_TEST_RECORD"] === "1") recordDurations(modules);
    const path = process.env["KVORUM_TEST_COUNTS"];
    if (path !== undefined) writeFileSync(path, JSON.stringify(this.counts(modules, errors.length)));
  }

  /** @param {readonly TestModule[]} modules @param {number} failed @returns {Counts} */
  counts(modules, failed = 0) {
    const counts = { passed: 0, failed, skipped: 0 };
    for (const module of modules) addModule(module, counts);
    return counts;
  }

  /** Prints the skipped tests that give a reason. @param {readonly TestModule[]} modules */
  showSkipped(modules) {
    for (const test of modules.flatMap((module) => [...module.children.allTests("skipped")])) {
      const result = test.result();
      if (result.state === "skipped" && result.note !== undefined)
        console.log(`skipped: ${test.name}: ${result.note}`);
    }
  }

  show() {
    const { passed, failed } = this.counts(this.ended);
    const seconds = Math.round((Date.now() - this.startedMs) / 1000);
    const now = [...this.running.values()].join(" | ");
    const line = `${seconds} s, ${this.ended.length} of ${this.files} files, ${passed} passed, ${failed} failed; now ${now}`;
    this.clear();
    process.stdout.write(isTerminal ? line.slice(0, (process.stdout.columns ?? 80) - 1) : `${line}\n`);
  }

  clear() {
    if (isTerminal) process.stdout.write("\r\u001b[K");
  }

  showSlowest() {
    const slowest = this.ended
      .map((module) => ({ name: basename(module.moduleId), ms: module.diagnostic().duration }))
      .toSorted((a, b) => b.ms - a.ms)
      .slice(0, SLOWEST);
    const shown = slowest.map(({ name, ms }) => `${name} ${Math.round(ms / 1000)} s`);
    if (this.ended.length > 1) console.log(`slowest: ${shown.join(", ")}`);
  }
}
