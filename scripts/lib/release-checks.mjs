// The checks of a release. Their results are saved with the hash of the commit, so that an interrupted
// release continues, and no result counts for another commit.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { stripVTControlCharacters } from "node:util";
import { NIGHTLY_PARTS } from "./nightly-parts.mjs";

/** The results so far. This file may be committed, so that another machine can continue the checks. */
export const PROGRESS = "release-checks.json";

/** The arguments of npm for each check, by its name. The short ones come first. @param {string} commit */
function checksOf(commit) {
  // Seeds that depend on the commit have not been tried while it was written.
  const firstSeed = parseInt(commit.slice(0, 7), 16);
  return Object.entries({
    "Redis 7.2.6's own tests": "run redis-suite -- ../redis",
    Porcupine: "run linearizability -- --minutes 3",
    "Porcupine, with `strong`": "run linearizability -- --minutes 3 --policy strong",
    "Porcupine, in three regions": "run linearizability -- --minutes 3 --regions 3",
    Gate: "test -- --gate",
    Simulator: `run sim -- --seeds 1000 --from ${firstSeed}`,
    ...Object.fromEntries(
      NIGHTLY_PARTS.map((part) => [`Nightly: ${part}`, `test -- --nightly --part ${part}`]),
    ),
    "Soak test": "run soak -- endurance",
  });
}

/** Runs npm, and returns the last line of its output, which is a check's summary. @param {string} words */
async function summaryOf(words) {
  const child = spawn("npm", words.split(" "), { stdio: ["ignore", "pipe", "inherit"] });
  let summary = "";
  createInterface(child.stdout).on("line", (line) => {
    console.log(line);
    summary = stripVTControlCharacters(line).trim() || summary;
  });
  await once(child, "close");
  if (child.exitCode !== 0) throw new Error(`"npm ${words}" failed`);
  return summary;
}

/** The summary of each check that has passed on `commit`, by its arguments. @param {string} commit */
function savedResults(commit) {
  /** @type {unknown} */
  const parsed = existsSync(PROGRESS) ? JSON.parse(readFileSync(PROGRESS, "utf8")) : {};
  const saved = /** @type {{ commit?: string, results?: Record<string, string> }} */ (parsed);
  return (saved.commit === commit ? saved.results : undefined) ?? {};
}

/**
 * Runs the checks that `commit` has not passed yet, and returns the table of all results in Markdown.
 * @param {string} commit
 * @param {() => boolean} isUnchanged Whether the working tree still is that commit.
 */
export async function runChecks(commit, isUnchanged) {
  const results = savedResults(commit);
  const rows = ["| Check | Command | Result |", "| --- | --- | --- |"];
  for (const [name, words] of checksOf(commit)) {
    let result = results[words];
    console.log(`release: ${name} ${result === undefined ? "is running" : "has passed already"}`);
    if (result === undefined) {
      result = results[words] = await summaryOf(words);
      if (!isUnchanged()) throw new Error(`the working tree changed during "npm ${words}"`);
      writeFileSync(PROGRESS, `${JSON.stringify({ commit, results }, null, 2)}\n`);
    }
    rows.push(`| ${name} | \`npm ${words}\` | ${result.replaceAll("|", "\\|")} |`);
  }
  return rows.join("\n");
}
