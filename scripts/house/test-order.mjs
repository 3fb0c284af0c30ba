// Orders the test files. In a run with a deadline, those closest to recently changed files come first. Otherwise the
// slowest kinds of tests come first, so that no core is left with a long file at the end.
import { fileURLToPath } from "node:url";
import { spawnSync } from "node:child_process";
import { relative } from "node:path";
import { BaseSequencer } from "vitest/node";

const root = fileURLToPath(new URL("../..", import.meta.url));

const COMMITS = 20;
const SLOW = [
  /\.smoke\.test\.ts$/,
  /^packages\/sim\/src\/runs?\b/,
  /\.process\.test\.ts$/,
  /^packages\/sim\//,
  /\.cluster\.test\.ts$/,
];

/** @param {string[]} words */
function git(...words) {
  return spawnSync("git", words, { cwd: root, encoding: "utf8" }).stdout ?? "";
}

/** Files changed by the last `COMMITS` commits or in the working tree. Empty outside a git repository. */
function changedFiles() {
  const text = `${git("log", `-${COMMITS}`, "--name-only", "--format=")}\n${git("diff", "--name-only", "HEAD")}`;
  return [...new Set(text.split("\n"))].filter((path) => path !== "");
}

/** How many folders two paths share. @param {string} a @param {string} b */
function nearness(a, b) {
  const [left, right] = [a.split("/"), b.split("/")];
  let shared = 0;
  while (shared < left.length && left[shared] === right[shared]) shared++;
  return shared;
}

export default class TestOrder extends BaseSequencer {
  /** @override @param {import("vitest/node").TestSpecification[]} files */
  async sort(files) {
    const changed = process.env["KVORUM_TEST_UNTIL"] === undefined ? [] : changedFiles();
    /** @param {import("vitest/node").TestSpecification} file */
    const rank = ({ moduleId }) => {
      const path = relative(root, moduleId);
      const slow = SLOW.findIndex((pattern) => pattern.test(path));
      return [-Math.max(0, ...changed.map((other) => nearness(path, other))), slow < 0 ? SLOW.length : slow];
    };
    const sorted = await super.sort(files);
    const ranks = new Map(sorted.map((file) => [file, rank(file)]));
    return sorted.toSorted((a, b) => {
      const groups = a.project.config.sequence.groupOrder - b.project.config.sequence.groupOrder;
      if (groups !== 0) return groups;
      const [[nearA = 0, slowA = 0], [nearB = 0, slowB = 0]] = [ranks.get(a) ?? [], ranks.get(b) ?? []];
      return nearA - nearB || slowA - slowB;
    });
  }
}
