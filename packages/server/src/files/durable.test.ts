import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join, relative } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { temporaryDirectory } from "../fixtures/storage/temporary-directory.fixture.ts";
import { makeDirectoryDurably, writeDurably } from "./durable.ts";

/** Runs `change` in a new directory, and lists what it syncs, with the size or the entries at that moment. */
function syncsOf(change: (dir: string) => void): string[] {
  const dir = fs.realpathSync(temporaryDirectory());
  const opens = vi.spyOn(fs, "openSync");
  const synced: string[] = [];
  const syncs = vi.spyOn(fs, "fsyncSync").mockImplementation((descriptor) => {
    const path = String(
      opens.mock.calls[opens.mock.results.findLastIndex(({ value }) => value === descriptor)]?.[0],
    );
    const stats = fs.fstatSync(descriptor);
    synced.push(`/${relative(dir, path)}: ${stats.isDirectory() ? fs.readdirSync(path).join() : stats.size}`);
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    opens.mockRestore();
    syncs.mockRestore();
    syncBuiltinESMExports();
  });
  change(dir);
  return synced;
}

test("a file is synced before it gets its name, and its directory afterward", () => {
  expect(syncsOf((dir) => writeDurably(join(dir, "users"), () => "four"))).toEqual([
    "/users.tmp: 4",
    "/: users",
  ]);
});

test("the parent of each new directory is synced", () => {
  expect(syncsOf((dir) => makeDirectoryDurably(join(dir, "a", "b")))).toEqual(["/a: b", "/: a"]);
});
