/** Follows the release procedure of docs/contributing/changes.md in a clone of the last commit. */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { RELEASE } from "../../packages/server/src/process/release.ts";
import { root } from "../conventions/sources.ts";
import { output } from "../fixtures/containers.fixture.ts";

const VERSION = "99.0.0-rc.1";

test("a release is prepared completely or not at all, and only once", async () => {
  const cwd = mkdtempSync(join(tmpdir(), "kvorum-release-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const env = { KVORUM_TEST_SET: undefined, KVORUM_TEST_RECORD: undefined };
  const shell = (line: string) => output("sh", ["-c", line], { cwd, env });
  const commit = () => shell("git add -A && git -c user.name=a -c user.email=a@example.com commit -m step");
  const release = (version = VERSION) => shell(`npm run release -- ${version}`);
  await output("git", ["clone", root, cwd]);
  await shell("npm ci --prefer-offline --no-audit");

  await expect(release("v99")).rejects.toThrow("name one version");
  writeFileSync(join(cwd, "CHANGELOG.md"), "# Changelog\n");
  await expect(release()).rejects.toThrow("uncommitted changes");
  await commit();
  await expect(release()).rejects.toThrow('no section "## Unreleased"');

  writeFileSync(join(cwd, "CHANGELOG.md"), "# Changelog\n\n## Unreleased\n");
  // The real checks take hours. Their substitute records each run, and fails while a file exists.
  const substitute = 'f() { echo "$*" >> checks.log; echo "ran $*"; ! ls "fail$1.log" 2> /dev/null; }; f';
  for (const script of ["test", "sim", "soak", "linearizability", "redis-suite"])
    await output("npm", ["pkg", "set", `scripts.${script}=${substitute}`], { cwd });
  await commit();
  const runsOf = async (words: string) => Number(await shell(`grep -c -e "${words}" checks.log || true`));
  writeFileSync(join(cwd, "failendurance.log"), "");
  await expect(release()).rejects.toThrow('"npm run soak -- endurance" failed; nothing was released');
  // A commit of nothing but the results lets another clone continue.
  await commit();
  await expect(release()).rejects.toThrow("nothing was released");
  expect([await runsOf("--gate"), await runsOf("endurance")]).toEqual([1, 2]);
  await shell("rm failendurance.log && touch another-commit");
  await commit();
  const checked = await shell("git rev-parse HEAD");
  const unlisted = join(cwd, "node_modules/leven/unlisted.node");
  writeFileSync(unlisted, "");
  await expect(release()).rejects.toThrow(/leven \S+ has a binary.*all changes were undone/s);
  expect(await shell("git status --porcelain")).toBe(" M release-checks.json\n");
  await commit();
  rmSync(unlisted);

  const printed = await release();
  expect([await runsOf("--gate"), await runsOf("endurance")]).toEqual([2, 3]);
  const results = readFileSync(join(cwd, "docs/concepts/reliability.md"), "utf8");
  expect(results).toContain(`passed on commit ${checked.slice(0, 8)}`);
  expect(existsSync(join(cwd, "release-checks.json"))).toBe(false);
  expect(results).toContain("| Gate | `npm test -- --gate` | ran --gate |");
  expect(existsSync(join(cwd, `client/kvorum-client-${VERSION}.tgz`))).toBe(true);
  expect(JSON.parse(await shell(`tar -xzOf kvorum-${VERSION}.tgz package/sbom.cdx.json`))).toMatchObject({
    metadata: { component: { version: VERSION } },
  });
  expect(readFileSync(join(cwd, "CHANGELOG.md"), "utf8")).toContain(`\n## ${VERSION} (`);
  expect(await shell(`git grep -lF ${RELEASE} deploy docs/guides/containers.md || true`)).toBe("");
  await shell("npx oxfmt --check && node scripts/test.mjs --only releases/protocol");
  await expect(release()).rejects.toThrow("already frozen");
  const commands = printed.match(/^ {2}git .+/gm) ?? [];
  await shell(["git config user.name a", "git config user.email a@example.com", ...commands].join(" && "));
  expect(await shell("git describe --dirty")).toBe(`v${VERSION}\n`);
  rmSync(join(cwd, "tests/releases", VERSION), { recursive: true });
  await commit();
  await expect(release()).rejects.toThrow("already frozen");
});
