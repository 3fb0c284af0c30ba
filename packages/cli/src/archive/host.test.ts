import { existsSync, readFileSync, readdirSync, readlinkSync } from "node:fs";
import { expect, test } from "vitest";
import { promised } from "../client/tasks.ts";
import { withSpill } from "./host.ts";

/** The contents of this process's temporary files, which have no names any more. */
function spilledBytes(): Buffer[] {
  return readdirSync("/proc/self/fd")
    .map((descriptor) => `/proc/self/fd/${descriptor}`)
    .filter((path) => existsSync(path) && readlinkSync(path).includes("kvorum-spill-"))
    .map((path) => readFileSync(path));
}

test("a temporary file returns its pieces in order, and has none of them on disk in plain text", async () => {
  const pieces = ["a secret", "", "another secret ".repeat(10_000)];
  await withSpill(async (spill) => {
    const file = await promised(spill.create());
    for (const piece of pieces) await promised(file.append(Buffer.from(piece)));
    expect(spilledBytes().map((bytes) => bytes.includes("secret"))).toEqual([false]);
    for (const piece of pieces) expect(await promised(file.read())).toEqual(new TextEncoder().encode(piece));
    expect(await promised(file.read())).toBeNull();
  });
});
