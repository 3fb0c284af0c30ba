/** This release refuses what 1.0.0-rc.1 has stored, leaves it unchanged, and imports its exports. */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CliSandbox, type Contents } from "@kvorum/testkit";
import { expect, onTestFinished, test } from "vitest";
import { errorOutputOf, startCluster } from "../fixtures/local-cluster.fixture.ts";
import { folderOf } from "./releases.fixture.ts";

const FOLDER = folderOf("unsupported");
const ADVICE =
  /was written by kvorum 1\.0\.0-rc\.1 or earlier.* 'kvorum export' with that release, .* 'kvorum import' on a new cluster/;

function unpacked(): CliSandbox {
  const sandbox = new CliSandbox();
  onTestFinished(() => sandbox.dispose());
  execFileSync("tar", ["-xzf", join(FOLDER, "disk.tar.gz"), "-C", sandbox.root]);
  return sandbox;
}

function checksumsIn(directory: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => !entry.isDirectory())
    .map(({ parentPath, name }) => join(parentPath, name))
    .map((path) => `${path} ${createHash("sha256").update(readFileSync(path)).digest("hex")}`)
    .toSorted();
}

async function expectRejected(sandbox: CliSandbox, command: string, directory: string): Promise<void> {
  const before = checksumsIn(directory);
  expect(errorOutputOf(await sandbox.run(...command.split(" "), directory), 4)).toMatch(ADVICE);
  expect(checksumsIn(directory)).toEqual(before);
}

test.each([
  ["an initial member", 1, {}],
  ["a member that is told to join a new cluster", 1, { join: ["127.0.0.1:4"] }],
  ["a member that joined later", 4, { join: ["127.0.0.1:4"] }],
])("the data directory of %s is rejected and left unchanged", async (_, id, settings) => {
  const sandbox = unpacked();
  const name = `member-${id}`;
  const members = [{ id, name, host: name, resp: "127.0.0.1:1", http: "127.0.0.1:2", peer: "127.0.0.1:3" }];
  const config = { cluster: "old", secretFile: "secret", members, ...settings };
  writeFileSync(sandbox.path("secret"), "0123456789abcdef".repeat(4), { mode: 0o600 });
  writeFileSync(sandbox.path("kvorum.yaml"), JSON.stringify(config));
  await expectRejected(
    sandbox,
    `start --config kvorum.yaml --self ${name} --dir`,
    sandbox.path(".kvorum", "data", name),
  );
});

test("a kvorum dev directory is rejected and left unchanged", async () => {
  const sandbox = unpacked();
  await expectRejected(sandbox, "dev --dir", sandbox.path(".kvorum"));
});

test("an archive is rejected and left unchanged, but an export is imported with its TTLs and siblings", async () => {
  const old = unpacked();
  const site = await startCluster("--members", "1");
  for (const command of ["restore --at latest --from", "backup verify --from", "backup run --to"])
    await expectRejected(site.sandbox, command, old.path("archive"));

  await site.run(`import ${join(FOLDER, "default.ndjson")}`);
  const { namespaces } = JSON.parse(readFileSync(old.path("answers.json"), "utf8")) as {
    namespaces: Record<string, Contents>;
  };
  expect(await site.contents(1)).toEqual(namespaces["default"]);
  const { versions } = JSON.parse(await site.run("get cart --json")) as { versions: { value: string }[] };
  expect(versions.map(({ value }) => value).toSorted()).toEqual(["apples", "pears"]);
});
