/** Follows the release procedure of CONTRIBUTING.md in a clone of the last commit. */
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
  await commit();
  const unlisted = join(cwd, "node_modules/leven/unlisted.node");
  writeFileSync(unlisted, "");
  await expect(release()).rejects.toThrow(/leven \S+ has a binary.*all changes were undone/s);
  expect(await shell("git status --porcelain")).toBe("");
  rmSync(unlisted);

  const printed = await release();
  expect(existsSync(join(cwd, `client/kvorum-client-${VERSION}.tgz`))).toBe(true);
  expect(JSON.parse(await shell(`tar -xzOf kvorum-${VERSION}.tgz package/sbom.cdx.json`))).toMatchObject({
    metadata: { component: { version: VERSION } },
  });
  expect(readFileSync(join(cwd, "CHANGELOG.md"), "utf8")).toContain(`\n## ${VERSION} (`);
  expect(await shell(`git grep -lF ${RELEASE} deploy docs/guides/containers.md || true`)).toBe("");
  await shell("npx oxfmt --check && npm test -- --only releases/protocol");
  await expect(release()).rejects.toThrow("already frozen");
  const commands = printed.match(/^ {2}git .+/gm) ?? [];
  await shell(["git config user.name a", "git config user.email a@example.com", ...commands].join(" && "));
  expect(await shell("git describe --dirty")).toBe(`v${VERSION}\n`);
  rmSync(join(cwd, "tests/releases", VERSION), { recursive: true });
  await commit();
  await expect(release()).rejects.toThrow("already frozen");
});
