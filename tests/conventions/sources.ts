/** Lists and reads the project's source files, skipping generated and installed ones. */
import { readFileSync, readdirSync } from "node:fs";
import { join, relative, sep } from "node:path";
import { fileURLToPath } from "node:url";

export const root = fileURLToPath(new URL("../..", import.meta.url));

const SKIPPED = new Set(["node_modules", "dist", "coverage", ".git", ".kvorum", ".cache"]);

/** Every file below `folder` (a path from the root), as sorted paths with forward slashes. */
export function listFiles(folder = "."): string[] {
  const found: string[] = [];
  const walk = (path: string): void => {
    for (const entry of readdirSync(path, { withFileTypes: true })) {
      const child = join(path, entry.name);
      if (entry.isDirectory() && !SKIPPED.has(entry.name)) walk(child);
      else if (entry.isFile()) found.push(relative(root, child).split(sep).join("/"));
    }
  };
  walk(join(root, folder));
  return found.toSorted();
}

export function isCode(path: string): boolean {
  return /\.(tsx?|js|mjs)$/.test(path);
}

/**
 * Code that only tests run: `x.test.ts`, shared suites `x.conformance.ts`, helpers `x.fixture.ts`,
 * `src/testing.ts`.
 */
export function isTestCode(path: string): boolean {
  return /^tests\/|\/src\/testing\.ts$|\.(test|conformance|fixture)\.ts$/.test(path);
}

/** Whether a file is non-test code of core or backup, which run both in production and in the simulator. */
export function isCore(path: string): boolean {
  return /^packages\/(core|backup)\/src\//.test(path) && isCode(path) && !isTestCode(path);
}

export function listCode(): string[] {
  return listFiles().filter(isCode);
}

export function read(path: string): string {
  return readFileSync(join(root, path), "utf8");
}
