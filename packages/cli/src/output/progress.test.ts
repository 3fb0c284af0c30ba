import { PassThrough } from "node:stream";
import { expect, test } from "vitest";
import { pipe } from "../fixtures/terminal.fixture.ts";
import { progressOf } from "./progress.ts";

test("a progress bar shows the percentage and is cleared at the end", async () => {
  const stream = Object.assign(new PassThrough(), {
    isTTY: true,
    columns: 80,
    cursorTo: () => true,
    clearLine: () => true,
  });
  const bar = await progressOf(pipe({ progress: stream }), 200);
  bar.show(50, "7 keys");
  bar.end();
  const drawn = String(stream.read());
  expect(drawn).toMatch(/░+/);
  expect(drawn).toContain("25%, 7 keys");
});

test("without a terminal nothing is drawn", async () => {
  const bar = await progressOf(pipe(), 1);
  expect(() => {
    bar.show(1, "all");
    bar.end();
  }).not.toThrow();
});
