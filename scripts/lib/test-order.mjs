// Orders the test files by their recorded durations, longest first, so that no core is left with a long file
// at the end.
import { readFileSync, writeFileSync, existsSync } from "node:fs";
import { join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { BaseSequencer } from "vitest/node";

const root = fileURLToPath(new URL("../..", import.meta.url));
const DURATIONS = join(root, "tests", "conventions", "durations.json");

/** Seconds on two idle cores, by the path of the file. */
function recorded() {
  /** @type {unknown} */
  const durations = JSON.parse(readFileSync(DURATIONS, "utf8"));
  return /** @type {Record<string, number>} */ (durations);
}

/**
 * Records the durations of these files, and drops the entries of deleted files.
 * @param {readonly import("vitest/node").TestModule[]} modules
 */
export function recordDurations(modules) {
  const durations = recorded();
  for (const module of modules) {
    const { collectDuration, duration } = module.diagnostic();
    durations[relative(root, module.moduleId)] = Math.round((collectDuration + duration) / 1000);
  }
  const entries = Object.entries(durations).filter(([path]) => existsSync(join(root, path)));
  const sorted = Object.fromEntries(entries.toSorted(([a], [b]) => (a < b ? -1 : 1)));
  writeFileSync(DURATIONS, `${JSON.stringify(sorted, null, 2)}\n`);
}

export default class TestOrder extends BaseSequencer {
  /** @override @param {import("vitest/node").TestSpecification[]} files */
  async sort(files) {
    const durations = recorded();
    /**
     * A file without a record is taken to be slow, unless it is a unit test.
     * @param {(typeof files)[number]} file
     */
    const seconds = ({ moduleId, project }) =>
      durations[relative(root, moduleId)] ?? (project.name === "unit" ? 0 : 3_600);
    // Vitest starts a new worker whenever the next file belongs to another project.
    return (await super.sort(files)).toSorted(
      (a, b) => a.project.name.localeCompare(b.project.name) || seconds(b) - seconds(a),
    );
  }
}
