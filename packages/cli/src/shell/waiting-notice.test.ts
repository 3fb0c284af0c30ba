import { PassThrough } from "node:stream";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { pipe } from "../fixtures/terminal.fixture.ts";
import { WaitingNotice } from "./waiting-notice.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test("a waiting notice appears after one second and is cleared by other output", () => {
  const progress = new PassThrough();
  const notice = new WaitingNotice(pipe({ progress }));
  notice.begin("the cluster to answer");
  vi.advanceTimersByTime(999);
  expect(progress.read()).toBeNull();
  vi.advanceTimersByTime(1);
  expect(String(progress.read())).toBe("waiting for the cluster to answer ...");
  notice.terminal.out("an answer\n");
  notice.end();
  expect(String(progress.read())).toBe("\r\u001b[K");
});

test("no notice is shown for a quick response", () => {
  const progress = new PassThrough();
  const notice = new WaitingNotice(pipe({ progress }));
  notice.begin("the cluster to answer");
  notice.terminal.err("an answer\n");
  vi.advanceTimersByTime(5_000);
  expect(progress.read()).toBeNull();
});
