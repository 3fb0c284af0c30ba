import { mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { FileHandler } from "@kvorum/core";
import { filesConformance, VITEST } from "@kvorum/core/testing";
import { describe, expect, it } from "vitest";
import { NodeFiles } from "./node-files.ts";
import { temporaryDirectory } from "./temporary-directory.fixture.ts";

filesConformance(
  "a directory",
  () => {
    const files = new NodeFiles(temporaryDirectory(), () => undefined);
    return Promise.resolve({ files, close: () => Promise.resolve(files.dispose()) });
  },
  VITEST,
);

describe("files in a directory", () => {
  it("are for their owner alone", async () => {
    const dir = temporaryDirectory();
    const files = new NodeFiles(dir, () => undefined);
    await new Promise<void>((resolve) =>
      files.open("secret", "create", { onFile: () => resolve(), onNames: () => undefined }, 0),
    );
    expect(statSync(join(dir, "secret")).mode & 0o777).toBe(0o600);
    files.dispose();
  });

  it("are listed without directories and without names of others", async () => {
    const dir = temporaryDirectory();
    mkdirSync(join(dir, "engine"));
    for (const name of ["journal-1.log", "Not Ours", "ours"]) writeFileSync(join(dir, name), "");
    const files = new NodeFiles(dir, () => undefined);
    const names = await new Promise((resolve) =>
      files.list({ onFile: () => undefined, onNames: (_, __, found) => resolve(found) }, 0),
    );
    expect(names).toEqual(["journal-1.log", "ours"]);
    files.dispose();
  });

  it("answer first and then let the turn be armed", async () => {
    const order: string[] = [];
    await new Promise<void>((resolve) => {
      const files = new NodeFiles(temporaryDirectory(), () => {
        order.push("armed");
        files.dispose();
        resolve();
      });
      files.syncDirectory({ onFile: () => void order.push("answered"), onNames: () => undefined }, 0);
    });
    expect(order).toEqual(["answered", "armed"]);
  });

  it("fail with the system's code", async () => {
    const dir = temporaryDirectory();
    const files = new NodeFiles(dir, () => undefined);
    const error = await new Promise((resolve) =>
      files.rename("a", "b", { onFile: (_, failure) => resolve(failure?.code), onNames: () => undefined }, 0),
    );
    expect(error).toBe("ENOENT");
    files.dispose();
  });
});

function call(begin: (handler: FileHandler) => void): Promise<number> {
  return new Promise((resolve) =>
    begin({ onFile: (_, __, result) => resolve(result), onNames: () => undefined }),
  );
}

it.each([
  [[10], 4_096],
  [[4_096], 4_096],
  [[4_096, 1], 8_192],
  [[10, 4_090, 10], 8_192],
  [[10, 100_000], 102_400],
])("overwrites whole blocks, so that none is read first: writes of %j bytes", async (lengths, end) => {
  const dir = temporaryDirectory();
  writeFileSync(join(dir, "log"), "o".repeat(110_000));
  const files = new NodeFiles(dir, () => undefined);
  const file = await call((handler) => files.open("log", "overwrite", handler, 0));
  for (const length of lengths)
    await call((handler) => files.write(file, Buffer.alloc(length + 1, "n"), length, handler, 0));
  const written = "n".repeat(lengths.reduce((sum, length) => sum + length));
  expect(readFileSync(join(dir, "log"), "latin1")).toBe(written.padEnd(end, "\0").padEnd(110_000, "o"));
  files.dispose();
});

it("keeps writes off the event loop for a while after a slow one", async () => {
  const dir = temporaryDirectory();
  // Count clock readings to tell the paths apart: a synchronous write takes two, a write in the thread pool one.
  const readings = [0, 50, 300, 500, 500];
  const files = new NodeFiles(
    dir,
    () => undefined,
    () => readings.shift() ?? Number.NaN,
  );
  const file = await call((handler) => files.open("log", "create", handler, 0));
  const left: number[] = [];
  for (const text of ["a", "b", "c"]) {
    await call((handler) => files.write(file, Buffer.from(text), 1, handler, 0));
    left.push(readings.length);
  }
  expect([left, readFileSync(join(dir, "log"), "utf8")]).toEqual([[3, 2, 0], "abc"]);
  files.dispose();
});
