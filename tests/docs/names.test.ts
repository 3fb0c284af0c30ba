/** Checks that the configuration keys that the manual names exist. */
import { expect, test } from "vitest";
import { listFiles, read } from "../conventions/sources.ts";

function matches(text: string, pattern: RegExp): string[] {
  return [...text.matchAll(pattern)].map(([, name = ""]) => name);
}

const pages = ["README.md", ...listFiles("docs").filter((path) => path.endsWith(".md"))];

test.each(pages)("%s mentions only valid configuration keys", (path) => {
  const rows = new Set(matches(read("docs/reference/configuration.md"), /^\| `([^`]+)`/gm));
  const named = matches(read(path), /(?<![\w/-])((?:limits|clients|log)\.[a-z][A-Za-z0-9]+)/g);
  expect(named.filter((key) => !rows.has(key))).toEqual([]);
});
