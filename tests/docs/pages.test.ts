// Checks that a reader can find things in the manual, and that no link or message leads to a missing page.
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { isTestCode, listFiles, read, root } from "../conventions/sources.ts";

const pages = [
  "README.md",
  "ARCHITECTURE.md",
  "CONTRIBUTING.md",
  "CHANGELOG.md",
  "SECURITY.md",
  ...[...listFiles("docs"), ...listFiles("packages/core/transcripts")].filter((path) => path.endsWith(".md")),
];

function headingsOf(page: string): string[] {
  return [...read(page).matchAll(/^#+ (.+)$/gm)].map(([, heading = ""]) => heading);
}

function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^a-z0-9 _-]/g, "")
    .replaceAll(" ", "-");
}

/**
 * The local links in `text`, which is part of `page`, as `PATH` or `PATH#ANCHOR` from the root of the
 * repository.
 */
function linksOf(page: string, text = read(page)): string[] {
  return [...text.matchAll(/\]\((?!http)([^)]+)\)/g)].map(([, target = ""]) =>
    target.startsWith("#") ? page + target : join(dirname(page), target),
  );
}

function pagesLinkedFrom(page: string): string[] {
  return linksOf(page)
    .map((link) => link.replace(/#.*/, ""))
    .filter((path) => path.endsWith(".md"));
}

function isBroken(link: string): boolean {
  const [path = "", anchor] = link.split("#");
  if (!existsSync(join(root, path))) return true;
  return anchor !== undefined && !headingsOf(path).map(anchorOf).includes(anchor);
}

test.each(pages)("%s has no broken links", (page) => {
  expect(linksOf(page).filter(isBroken)).toEqual([]);
});

test("every page and heading that the sources mention exists", () => {
  const mentions = ["packages", "deploy", "scripts", "docs/examples"]
    .flatMap((folder) => listFiles(folder))
    .filter((path) => !isTestCode(path))
    .flatMap((path) => [...read(path).matchAll(/(?:"([^"\n]+)" in )?(docs\/[\w/-]+\.md(?:#[\w-]+)?)/g)])
    .map(([, heading, link = ""]) => (heading === undefined ? link : `${link}#${anchorOf(heading)}`));
  expect(mentions).toContain("docs/runbooks/credentials.md#recover-a-lost-password");
  expect(mentions.filter(isBroken)).toEqual([]);
});

test("every section of the design book that is cited exists", () => {
  const texts = [...pages, ...["packages", "tests", "scripts", "deploy"].flatMap(listFiles)].map(read);
  const matches = (pattern: RegExp): string[] => texts.flatMap((text) => text.match(pattern) ?? []);
  const cited = matches(/\bdesign\/[\w-]+\.md(#[\w-]+)?/g);
  expect(cited).toContain("design/tombstone-gc.md#protocol");
  expect(cited.filter((link) => isBroken(`docs/${link}`))).toEqual([]);
});

test("the indexes list every page", () => {
  const indexes = pages.filter((page) => /^docs\/(.+\/)?README\.md$/.test(page));
  const listed = new Set(indexes.flatMap(pagesLinkedFrom));
  expect(pages.filter((page) => page.startsWith("docs/") && !listed.has(page))).toEqual([]);
});

const questions = JSON.parse(read("tests/docs/questions.json")) as Record<
  "question" | "page" | "heading",
  string
>[];

test.each(questions)("$question is answered within two links from the README", ({ page, heading }) => {
  // A reader would not look for an answer in the changelog, so only the index counts as a step in between.
  expect(pagesLinkedFrom("README.md")).toContain("docs/README.md");
  expect(["README.md", "docs/README.md"].flatMap(pagesLinkedFrom)).toContain(page);
  expect(headingsOf(page)).toContain(heading);
});

test("the README quotes the last benchmark", () => {
  const readme = read("README.md");
  const [, perCore] =
    /^\| kvorum, plain writes .* (\S+) \|$/m.exec(read("docs/concepts/performance.md")) ?? [];
  expect(readme).toContain(`[${perCore} requests per second]`);
});

test("a command next to the directory of kvorum setup says how to reach the cluster", () => {
  // The guide for several regions exports the connection variables instead.
  const blocks = pages
    .filter((page) => !read(page).includes("export KVORUM_SERVER"))
    .flatMap((page) => read(page).match(/^```sh$[^]*?^```$/gm) ?? [])
    .filter((block) => block.includes("orchard/"));
  const commands = blocks.flatMap((block) => block.match(/^kvorum (?!setup|certs).*/gm) ?? []);
  expect(commands.length).toBeGreaterThan(5);
  expect(commands.filter((command) => !/--config|--server/.test(command))).toEqual([]);
});

test("every alert names its runbook, and the index of runbooks agrees", () => {
  const annotated = read("docs/examples/alerts.yaml")
    .split("- alert: ")
    .slice(1)
    .map((rule) => `${rule.split("\n")[0]} ${/runbook: (\S+)/.exec(rule)?.[1]}`);
  const index = "docs/runbooks/README.md";
  const listed = read(index)
    .split("\n")
    .flatMap((row) =>
      (row.match(/Kvorum\w+/g) ?? []).map((alert) => `${alert} ${linksOf(index, row).join()}`),
    );
  expect(annotated.length).toBeGreaterThan(20);
  expect(listed.toSorted()).toEqual(annotated.toSorted());
});
