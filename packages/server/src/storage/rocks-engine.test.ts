import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { engineConformance } from "@kvorum/core/testing";
import { describe, expect, it, onTestFinished } from "vitest";
import { openEngine } from "../fixtures/storage/rocks-engine.fixture.ts";
import { temporaryDirectory } from "../fixtures/storage/temporary-directory.fixture.ts";

engineConformance("RocksDB", async () => {
  const { engine, close } = await openEngine(join(temporaryDirectory(), "engine"));
  onTestFinished(close);
  return engine;
});

it("limits concurrent range reads, and drops waiting reads when it closes", async () => {
  const { engine, close } = await openEngine(join(temporaryDirectory(), "engine"));
  let answers = 0;
  const handler = { onEngine: () => undefined, onRows: () => void answers++ };
  for (let i = 0; i < 10; i++) engine.range(Uint8Array.of(0), Uint8Array.of(1), 1, 1, handler, i);
  await close();
  expect(answers).toBeLessThanOrEqual(3);
});

it("reports the bytes of its write buffer until they are in a table file", async () => {
  const { engine, asker, close } = await openEngine(join(temporaryDirectory(), "engine"));
  const megabytes = async () =>
    [await engine.bufferBytes(), await engine.tableBytes()].map((bytes) => Math.round(bytes / 1e6));
  await asker.write({ a: "x".repeat(3e6) });
  expect(await megabytes()).toEqual([3, 0]);
  await asker.flush();
  expect(await megabytes()).toEqual([0, 3]);
  await close();
  await expect(engine.tableBytes()).rejects.toThrow("closed");
});

describe("a directory in use", () => {
  it("cannot be opened by a second engine in the same process, until the first has closed", async () => {
    const path = join(temporaryDirectory(), "engine");
    const first = await openEngine(path);
    await expect(openEngine(path)).rejects.toThrow(/^IN_USE: .*in use by another process/);
    await first.close();
    const second = await openEngine(path);
    await second.close();
  });

  it("is not what a lock file that cannot be opened is blamed on", async () => {
    const path = join(temporaryDirectory(), "engine");
    await (await openEngine(path)).close();
    // Permissions do not bind root, but nobody can open a directory for writing.
    rmSync(join(path, "LOCK"));
    mkdirSync(join(path, "LOCK"));
    await expect(openEngine(path)).rejects.toThrow(
      /^ENGINE_CLOSED: .*LOCK: Is a directory; the data may be intact/,
    );
  });

  it("cannot be opened by another process", async () => {
    const path = join(temporaryDirectory(), "engine");
    const engine = await openEngine(path);
    const script = `
      const RocksDB = require("rocksdb-native");
      new RocksDB(process.argv[1]).ready().then(() => console.log("opened"), (error) => console.log(error.message));`;
    const openElsewhere = (): string =>
      spawnSync(process.execPath, ["-e", script, path], { encoding: "utf8", cwd: import.meta.dirname })
        .stdout;
    expect(openElsewhere()).toMatch(/LOCK/);
    await engine.close();
    expect(openElsewhere()).toBe("opened\n");
  });
});

describe("an engine that does not open", () => {
  it("reports that its files are missing", async () => {
    await expect(
      openEngine(join(temporaryDirectory(), "engine"), { createIfMissing: false }),
    ).rejects.toThrow(/^ENGINE_MISSING: /);
  });

  it("reports that its files are corrupt", async () => {
    const path = join(temporaryDirectory(), "engine");
    await (await openEngine(path)).close();
    const manifest = readdirSync(path).find((name) => name.startsWith("MANIFEST")) ?? "";
    writeFileSync(join(path, manifest), "not a manifest");
    await expect(openEngine(path)).rejects.toThrow(/^ENGINE_CORRUPT: .*check the disk/);
  });
});

describe("what RocksDB holds", () => {
  it("data persists when the engine is reopened, even through another path", async () => {
    const dir = temporaryDirectory();
    mkdirSync(join(dir, "real"));
    symlinkSync(join(dir, "real"), join(dir, "link"));
    const first = await openEngine(join(dir, "real", "engine"));
    await first.asker.write({ a: "1" });
    await first.close();
    const second = await openEngine(join(dir, "link", "engine"));
    expect(await second.asker.get("a")).toEqual(["1"]);
    await second.close();
  });
});
