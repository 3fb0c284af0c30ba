/** Writes results into `docs/performance.md`, `docs/guarantees.md` and the README, each table between its two markers. */
import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { BenchFailure } from "../processes/failure.ts";

const PAGE = fileURLToPath(new URL("../../../../docs/performance.md", import.meta.url));
const GUARANTEES = fileURLToPath(new URL("../../../../docs/guarantees.md", import.meta.url));
const README = fileURLToPath(new URL("../../../../README.md", import.meta.url));

export type TableName =
  | "comparison"
  | "overview"
  | "baseline"
  | "open-loop"
  | "faults"
  | "slow-member"
  | "background"
  | "scale"
  | "members"
  | "availability"
  | "deletes"
  | "micro"
  | "regions"
  | "trees";

/** Returns `page` with `text` replacing the content between the markers `<!-- bench:NAME -->` and `<!-- /bench:NAME -->`. */
export function withTable(page: string, name: TableName, text: string): string {
  const begin = `<!-- bench:${name} -->`;
  const end = `<!-- /bench:${name} -->`;
  const from = page.indexOf(begin);
  const to = page.indexOf(end);
  if (from < 0 || to < from) throw new BenchFailure("PAGE", `the markers ${begin} and ${end} are missing`);
  return `${page.slice(0, from + begin.length)}\n\n${text.trim()}\n\n${page.slice(to)}`;
}

export function writeTable(name: TableName, text: string): void {
  const page = name === "overview" ? README : name === "availability" ? GUARANTEES : PAGE;
  writeFileSync(page, withTable(readFileSync(page, "utf8"), name, text));
}
