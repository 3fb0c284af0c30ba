import { execSync } from "node:child_process";
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Events } from "@kvorum/core";
import { AsyncStorage, autoIteration } from "@kvorum/core/testing";
import { until } from "@kvorum/testkit";
import { expect, it } from "vitest";
import { copyOfOpen, temporaryDirectory } from "../fixtures/storage/temporary-directory.fixture.ts";
import { openStorage } from "./open-storage.ts";

async function opened(dir: string) {
  const log: string[] = [];
  const events: Events = {
    event: (_level, name) => void log.push(name),
    fatal: (code, text) => void log.push(code, text),
  };
  const owner = { cluster: "test", memberId: 1, createdBy: "test 1" };
  const opening = await openStorage({ dir, ...owner, events, onInput: () => undefined });
  if (opening.kind === "refused") throw new Error(`${opening.code}: ${opening.text}`);
  const logged = (name: string): Promise<void> => until(`${name} is logged`, () => log.includes(name));
  return { ...opening, log, logged, asker: new AsyncStorage(autoIteration(opening.storage)) };
}

/** A running storage with one value in a table file, and one that only its journal has. */
async function running(subdirectory = "") {
  const dir = join(temporaryDirectory(), "data");
  mkdirSync(join(dir, subdirectory), { recursive: true });
  const storage = await opened(dir);
  await storage.asker.append("flushed", "1");
  await storage.asker.flush();
  await storage.asker.append("recent", "2");
  return { ...storage, dir, run: (command: string) => void execSync(command, { cwd: dir }) };
}

async function expectWhole(dir: string): Promise<string[]> {
  const { asker, report, close, log } = await opened(dir);
  expect([await asker.get("flushed"), await asker.get("recent")]).toEqual(["1", "2"]);
  expect(report.hasLostCommits).toBe(false);
  await close();
  return log;
}

function killed(dir: string): string {
  return copyOfOpen(dir, (path) => !path.includes("copy-marker"));
}

it.each([
  ["find . -name '*.log' -delete", "engine-log-removed"],
  ["gzip engine/*.log", "engine-log-removed"],
  ["rm identity", "file-restored"],
  [": > identity", "file-restored"],
  ["mv engine/CURRENT engine/CURRENT.old", "file-restored"],
  ["rm engine/*.sst", "file-restored"],
])("`%s` is noticed, and the storage runs on and survives a kill", async (command, event) => {
  const { dir, run, logged, log, asker, close } = await running();
  run(command);
  await logged(event);
  await asker.flush();
  await expectWhole(killed(dir));
  await close();
  await expectWhole(dir);
  expect(log).not.toContain("files-removed");
});

it.each([
  ["rm journal-*", ""],
  ["gzip journal-*", ""],
  ["truncate -s 0 journal-*", ""],
  ["truncate -s 130 journal-*", ""],
  ["rm engine/MANIFEST-*", ""],
  ["find . -type f -delete", ""],
  ["rm journal/*", "journal"],
  ["rm -r journal", "journal"],
])("after `%s`, the storage saves all writes and stops", async (command, subdirectory) => {
  const { dir, run, logged, log } = await running(subdirectory);
  run(command);
  await logged("files-removed");
  expect(log.at(-1)).toContain("has saved all acknowledged writes");
  await expectWhole(dir);
});

it("a stop right after all files were deleted writes them again", async () => {
  const { dir, run, close } = await running();
  run("find . -type f -delete");
  await close();
  expect(await expectWhole(dir)).toEqual(["journal-replaced"]);
});

it("a storage whose directory is moved stops, and opens when it is moved back", async () => {
  const { dir, logged, log, close } = await running();
  renameSync(dir, `${dir}.moved`);
  await logged("files-removed");
  expect(log.at(-1)).toContain("move it back");
  expect(existsSync(dir)).toBe(false);
  await expectWhole(killed(`${dir}.moved`));
  renameSync(`${dir}.moved`, dir);
  await close();
});

it("a storage whose engine is deleted stops", async () => {
  const { dir, logged, log } = await running();
  rmSync(join(dir, "engine"), { recursive: true });
  await logged("files-removed");
  expect(log.at(-1)).toContain("the member has lost its data");
});

it("a storage whose table files are truncated stops", async () => {
  const { run, logged, log } = await running();
  run("truncate -s 0 engine/*.sst");
  await logged("files-removed");
  expect(log.at(-1)).toContain("could not be written again");
});
