// Checks that the Markdown pages fit on a screen and have no broken links.
import { existsSync } from "node:fs";
import { dirname, join, normalize } from "node:path";
import { expect, test } from "vitest";
import { listFiles, read, root } from "../house/sources.ts";

const CELL_CHARS_MAX = 60;

const pages = [
  "README.md",
  "ARCHITECTURE.md",
  "CONTRIBUTING.md",
  "CHANGELOG.md",
  ...[...listFiles("docs"), ...listFiles("packages/core/transcripts")].filter((path) => path.endsWith(".md")),
];

/** The link anchors of a page's headings. */
function anchorsOf(path: string): Set<string> {
  const titles = [...read(path).matchAll(/^#+ (.+)$/gm)].map(([, title = ""]) => title);
  return new Set(
    titles.map((title) =>
      title
        .toLowerCase()
        .replaceAll(/[^a-z0-9 _-]/g, "")
        .replaceAll(" ", "-"),
    ),
  );
}

test.each(pages)("%s links only to what is there", (path) => {
  const broken = [...read(path).matchAll(/\]\(([^)]+)\)/g)]
    .map(([, target = ""]) => target)
    .filter((target) => !target.startsWith("http"))
    .filter((target) => {
      const [file = "", anchor = ""] = target.split("#");
      const page = file === "" ? path : normalize(join(dirname(path), file));
      return !existsSync(join(root, page)) || (anchor !== "" && !anchorsOf(page).has(anchor));
    });
  expect(broken).toEqual([]);
});

test.each(pages)("%s has short cells in its tables", (path) => {
  const byHand = read(path).replaceAll(/<!-- bench:[^]*?<!-- \/bench:/g, "");
  const rows = byHand.split("\n").filter((line) => line.startsWith("| ") && !line.startsWith("| ---"));
  const cells = rows.flatMap((row) => row.split(/(?<!\\)\|/)).map((cell) => cell.trim());
  expect(cells.filter((cell) => cell.length > CELL_CHARS_MAX)).toEqual([]);
});

test("the index lists every page", () => {
  const index = read("docs/README.md");
  const names = pages.flatMap((path) => /^docs\/([a-z-]+\.md)$/.exec(path)?.[1] ?? []);
  expect(names).toContain("backup.md");
  expect(names.filter((name) => !index.includes(`](${name})`))).toEqual([]);
});

test("the first pages are short", () => {
  expect(read("README.md").split("\n").length).toBeLessThanOrEqual(121);
  expect(read("ARCHITECTURE.md").split("\n").length).toBeLessThanOrEqual(151);
  expect(read("docs/performance.md").split("\n").length).toBeLessThanOrEqual(201);
});
