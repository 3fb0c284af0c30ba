/** Reads pages of the manual for the tests that run their code blocks. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

/** Concatenates pages of the package or checkout in `folder`. Their paths are relative to its `docs` folder. */
export function readPages(folder: string, pages: readonly string[]): string {
  return pages.map((page) => readFileSync(join(folder, "docs", page), "utf8")).join("\n");
}

/** Returns the first code block in `pages` that contains `text`, and throws if there is none. */
export function blockWith(folder: string, pages: readonly string[], text: string): string {
  const blocks = readPages(folder, pages).matchAll(/```\w+\n([^]*?)```/g);
  const found = [...blocks].find(([block]) => block.includes(text))?.[1];
  if (found === undefined) throw new Error(`no code block in ${pages.join(", ")} contains ${text}`);
  return found;
}
