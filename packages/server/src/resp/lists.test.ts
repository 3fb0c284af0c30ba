/**
 * Tests pipelines of commands that reply with lists of unbounded length: all replies arrive, and little
 * memory is held at a time.
 */
import { setImmediate as nextTurn, setTimeout as later } from "node:timers/promises";
import { expect, test } from "vitest";
import type { FoundConflict } from "@kvorum/core";
import { testConflict } from "../fixtures/resp/canned-status.fixture.ts";
import { NOW_MS } from "../fixtures/resp/memory-member.fixture.ts";
import {
  bulk,
  request,
  startFrontend,
  startWithClient,
  TestClient,
  type TestFrontend,
} from "../fixtures/resp/resp-server.fixture.ts";

const MIB = 1 << 20;

/** Builds a page of KV.CONFLICTS that is slightly larger than the largest possible one. */
function largestPage(): FoundConflict[] {
  const entry = { ...testConflict(NOW_MS), valueBytes: 65_536, value: Buffer.alloc(65_536, "v") };
  return Array.from({ length: 100 }, () => entry);
}

/**
 * Sends `asked`, reads continuously and counts the bytes received. `most` in the result is the peak of the
 * server's unsent bytes.
 */
async function flood(frontend: TestFrontend, asked: Buffer, isDone: (bytes: number) => boolean) {
  const client = await TestClient.connect(frontend.port);
  let bytes = 0;
  let most = 0;
  client.socket.removeAllListeners("data");
  client.socket.on("data", (chunk: Buffer) => (bytes += chunk.length));
  client.send(asked);
  while (!isDone(bytes) && !client.ended) {
    most = Math.max(most, frontend.server.budgets.output.bytes);
    await nextTurn();
  }
  return { bytes, most, ended: client.ended };
}

function times(count: number, ...words: string[]): Buffer {
  return Buffer.concat(Array.from({ length: count }, () => request(...words)));
}

test("a client that pipelines the largest pages of conflicts gets them all, also after small replies", async () => {
  const frontend = await startFrontend({ answering: "later" });
  frontend.member.addSibling("small", "v");
  const count = 40;
  const asked = Buffer.concat([
    times(200, "GET", "small"),
    times(count, "KV.CONFLICTS", "COUNT", "100"),
    request("ECHO", "end"),
  ]);
  frontend.member.conflictsPage = { code: "OK", entries: largestPage(), unavailable: [], next: null };
  const least = count * 100 * 65_536;
  const { most, ended } = await flood(frontend, asked, (bytes) => bytes > least + count * 100);
  expect([ended, frontend.events]).toEqual([false, []]);
  expect(most).toBeLessThan(16 * MIB);
});

test.each(["KEYS *", "CLUSTER GETKEYSINSLOT 0 10", "KV.CONFLICTS"])(
  "only one %s runs at a time on a connection",
  async (words) => {
    const { client, member } = await startWithClient({ answering: "held" });
    client.send(times(3, ...words.split(" ")));
    for (let iteration = 1; iteration <= 3; iteration++) {
      while (member.held === 0) await nextTurn();
      await later(20);
      expect([member.held, member.requestLog.length]).toEqual([1, iteration]);
      member.release();
    }
  },
);

test("KV.CONFLICTS runs after earlier writes and before later writes", async () => {
  const { client, member } = await startWithClient({ answering: "held" });
  client.send("SET k 1\r\nKV.CONFLICTS KEY k\r\nSET k 2\r\n");
  for (const asked of ["put k", "conflicts 1 k 20 -", "put k"]) {
    while (member.held === 0) await nextTurn();
    await later(20);
    expect([member.held, member.requestLog.at(-1)]).toEqual([1, asked]);
    member.release();
  }
});

test("KV.CONFLICTS is rejected while the in-flight budget is exhausted", async () => {
  const frontend = await startFrontend({ answering: "held", resp: { inFlightTotalBytesMax: 9 * MIB } });
  for (let i = 0; i < 9; i++) {
    const client = await TestClient.connect(frontend.port);
    client.send(request("SET", `k${i}`, "x".repeat(MIB - 70_000)));
    while (frontend.member.held <= i) await nextTurn();
  }
  const late = await TestClient.connect(frontend.port);
  late.send(request("KV.CONFLICTS", "KEY", "x".repeat(4096), "TIMEOUT", "x".repeat(400_000)));
  expect(await late.until((text) => text !== "")).toMatch(/^-OVERLOADED .*nothing was done/);
  expect(await late.ask(request("ECHO", "end"), bulk("end"))).toBe(bulk("end"));
});
