import { expect, onTestFinished, test, vi } from "vitest";
import {
  array,
  expectConversation,
  expectReplies,
  int,
  map,
  OK,
} from "../../fixtures/resp/conversation.fixture.ts";
import { bulk, startFrontend } from "../../fixtures/resp/resp-server.fixture.ts";
import { COMMANDS } from "../../registry/table.ts";

const EMPTY = array();
const numbers = (...values: number[]): string[] => values.map((value) => `:${value}\r\n`);

test("slow commands are listed by name, and latency spikes by second", async () => {
  const now = vi.spyOn(Date, "now").mockReturnValue(5_000);
  onTestFinished(() => now.mockRestore());
  const frontend = await startFrontend({ slowRequestMs: 100, nowMs: () => 1_000 });
  const { meter } = frontend.server;
  const took = (ms: number): void => {
    meter.ended(COMMANDS.find(Buffer.from("get"))?.row ?? 0, 0, 1_000 - ms);
    meter.onIterationEnd();
  };
  for (const ms of [300, 99, 200]) took(ms);
  now.mockReturnValue(6_000);
  took(150);
  const buckets = array(...numbers(100_000, 1, 200_000, 3, 500_000, 4));
  await expectConversation(frontend, [
    ["slowlog len", ":3\r\n"],
    ["slowlog get 1", array(array(...numbers(2, 6, 150_000), array(bulk("get")), bulk(""), bulk("")))],
    ["slowlog get 0", EMPTY],
    ["slowlog reset", OK],
    ["slowlog get -1", EMPTY],
    ["latency latest", array(array(bulk("command"), ...numbers(6, 150, 300)))],
    ["latency history command", array(array(...numbers(5, 300)), array(...numbers(6, 150)))],
    ["latency reset fork", ":0\r\n"],
    ["latency reset", ":1\r\n"],
    ["latency latest", EMPTY],
    ["latency histogram GET nosuch", map({ get: map({ calls: int(4), histogram_usec: buckets }) })],
    ["config get slowlog-log-*", array(bulk("slowlog-log-slower-than"), bulk("100000"))],
  ]);
  for (let i = 0; i < 200; i++) took(100);
  expect(meter.slowLog.entries).toHaveLength(128);
});

test("CONFIG GET reports when the slow log is disabled", () =>
  expectReplies([
    ["config get slowlog-*", array(...["slowlog-log-slower-than", "-1", "slowlog-max-len", "128"].map(bulk))],
  ]));
