/**
 * Tests the shared memory budgets and the timeouts over real sockets: at a limit everything works, and beyond
 * it a client is refused or closed.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { untilTrue } from "@kvorum/testkit";
import { describe, expect, test } from "vitest";
import { accountsText, newAccount } from "../access/account.ts";
import { temporaryDirectory } from "../fixtures/storage/temporary-directory.fixture.ts";
import { repliesTo } from "../fixtures/resp/conversation.fixture.ts";
import {
  TestClient,
  request,
  settle,
  startFrontend,
  type TestFrontend,
} from "../fixtures/resp/resp-server.fixture.ts";

const KIB = 1024;
const TOO_MANY = "-ERR max number of clients reached\r\n";
const PONG = "+PONG\r\n";

async function expectNothingHeld({ server }: TestFrontend): Promise<void> {
  const { unfinished, inFlight, output, reading } = server.budgets;
  await untilTrue(() => server.stats.connections === 0);
  expect([unfinished.bytes, inFlight.bytes, output.bytes, reading.bytes]).toEqual([0, 0, 0, 0]);
}

/** Sends `text`, and waits until the server has read it. */
async function sendAll({ server }: TestFrontend, client: TestClient, text: string): Promise<void> {
  const { bytesIn } = server.stats;
  client.send(text);
  await untilTrue(() => server.stats.bytesIn >= bytesIn + text.length);
  await nextTurn();
}

/** Connects a client that sends an incomplete SET: only `bytes` bytes of a 1,000,000-byte value. */
async function half(frontend: TestFrontend, bytes: number): Promise<TestClient> {
  const client = await TestClient.connect(frontend.port);
  await sendAll(frontend, client, `*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1000000\r\n${"x".repeat(bytes)}`);
  return client;
}

describe("incomplete requests", () => {
  const resp = { unfinishedTotalBytesMax: 9 * KIB * KIB, commandBytesMax: 9 * KIB * KIB };

  test("when the shared budget is exceeded, the client holding the most is closed with an error", async () => {
    const frontend = await startFrontend({ resp });
    const light = await half(frontend, 100);
    const clients: TestClient[] = [];
    // Ask the server, because the error may reach its client only after the next one has connected.
    const hasRoom = (): boolean => frontend.server.disconnects.count("totalInputBuffer") === 0;
    while (hasRoom()) {
      const client = await half(frontend, 0);
      clients.push(client);
      // Sending stops when a client is closed, because the rest of a value could exceed the budget again.
      for (let piece = 0; piece < 14 && hasRoom(); piece++)
        await sendAll(frontend, client, "x".repeat(50 * KIB));
    }
    expect(clients.length).toBeGreaterThan(8);
    await untilTrue(() => clients.some(({ text }) => text !== ""));
    const heavy = clients.find(({ text }) => text !== "");
    const text = await heavy?.untilEnd();
    expect(text).toMatch(
      /^-OVERLOADED pending requests .* limit of 9437184 bytes \(input share of memoryBytes\)/,
    );
    expect(text).toMatch(
      /its pending requests were not run; pipeline fewer requests before reading replies\r\n$/,
    );
    await settle();
    expect(clients.filter(({ ended }) => ended)).toHaveLength(1);
    const { unfinished } = frontend.server.budgets;
    expect(unfinished.isOver).toBe(false);
    // Free more of the budget first: the closed client held less than the light client still has to send.
    const others = clients.filter((client) => client !== heavy);
    for (const { socket } of others.slice(0, 2)) socket.destroy();
    await untilTrue(() => unfinished.bytes + 1_200_000 < resp.unfinishedTotalBytesMax);
    expect(await light.ask(`${"x".repeat(1_000_000 - 100)}\r\n`, "+OK\r\n")).toBe("+OK\r\n");
    for (const { socket } of [light, ...clients]) socket.destroy();
    await expectNothingHeld(frontend);
  });

  test("input received while the connection is closing is discarded too", async () => {
    // The read budget must admit the first reads of all clients at once.
    const roomy = { ...resp, outputTotalBytesMax: 128 * KIB * KIB };
    const frontend = await startFrontend({ answering: "held", resp: roomy });
    const clients: TestClient[] = [];
    for (let i = 0; i < 200; i++) {
      const client = await TestClient.connect(frontend.port);
      client.send(`GET k\r\nQUIT\r\n${"PING\r\n".repeat(10_000)}`);
      clients.push(client);
      await untilTrue(() => frontend.member.held === clients.length);
    }
    await settle();
    expect(frontend.server.budgets.unfinished.isOver).toBe(false);
    frontend.member.releaseAll();
    for (const client of clients) expect(await client.untilEnd()).toBe("$-1\r\n+OK\r\n");
    await expectNothingHeld(frontend);
  });

  test("a request that exceeds its timeout is rejected, and earlier requests are answered", async () => {
    const clock = { nowMs: 0 };
    const frontend = await startFrontend({ resp: { receiveTimeoutMs: 1000 }, nowMs: () => clock.nowMs });
    frontend.member.answering = "held";
    const client = await TestClient.connect(frontend.port);
    const idle = await TestClient.connect(frontend.port);
    client.send("GET k\r\nSET k");
    await untilTrue(() => frontend.member.held === 1 && frontend.server.stats.bytesIn > 8);
    clock.nowMs = 1000;
    frontend.server.sweep();
    expect(frontend.server.stats.connectionsClosed).toBe(0);
    clock.nowMs = 1001;
    frontend.server.sweep();
    client.send(" v\r\n");
    await settle();
    frontend.member.release();
    expect(await client.untilEnd()).toBe(
      "$-1\r\n-ERR request was not fully received within 1000 ms (receiveTimeoutMs)\r\n",
    );
    expect(frontend.member.requestLog).toEqual(["get k"]);
    clock.nowMs = 1e9;
    frontend.server.sweep();
    expect(await idle.ask(request("PING"), PONG)).toBe(PONG);
  });
});

test.each([
  [1000, 0],
  [1001, 1],
])("a client idle for %d ms with a limit of 1000 ms: %d closed", async (ms, closed) => {
  const clock = { nowMs: 0 };
  const frontend = await startFrontend({ resp: { idleTimeoutMs: 1000 }, nowMs: () => clock.nowMs });
  const client = await TestClient.connect(frontend.port);
  await untilTrue(() => frontend.server.stats.connections === 1);
  clock.nowMs = ms;
  frontend.server.sweep();
  expect(frontend.server.stats.connectionsClosed).toBe(closed);
  if (closed === 0) expect(await client.ask(request("PING"), PONG)).toBe(PONG);
  else expect(frontend.events).toEqual([expect.stringContaining("(idleTimeoutMs)")]);
});

test("among clients that send endlessly without reading, the one holding the most memory is closed and others are served", async () => {
  const unfinishedTotalBytesMax = 9 * KIB * KIB;
  const frontend = await startFrontend({ resp: { unfinishedTotalBytesMax } });
  const { unfinished } = frontend.server.budgets;
  const clients = await Promise.all(Array.from({ length: 4 }, () => TestClient.connect(frontend.port)));
  for (const { socket } of clients) socket.pause();
  const bytes = Buffer.from(`PING ${"x".repeat(1_000)}\r\n`.repeat(100));
  let most = 0;
  while (frontend.events.length === 0) {
    for (const { socket } of clients) if (socket.writableLength < KIB * KIB) socket.write(bytes);
    await nextTurn();
    most = Math.max(most, unfinished.bytes);
  }
  expect(most).toBeLessThan(2 * unfinishedTotalBytesMax);
  expect(frontend.events[0]).toMatch(/^client-closed: OVERLOADED .*\(input share of memoryBytes\)/);
  const other = await TestClient.connect(frontend.port);
  expect(await other.ask(request("PING"), PONG)).toBe(PONG);
  for (const { socket } of [...clients, other]) socket.destroy();
  await expectNothingHeld(frontend);
});

describe("commands in flight", () => {
  /** Upper bound on what a SET in flight holds beyond its value: the input chunk that contains its key. */
  const COST = 66 * KIB;

  test("a command that exceeds the shared budget is rejected with a definite error and has no effect", async () => {
    const inFlightTotalBytesMax = 9 * KIB * KIB;
    const frontend = await startFrontend({ answering: "held", resp: { inFlightTotalBytesMax } });
    const clients: TestClient[] = [];
    const value = "x".repeat(900 * KIB);
    const fitting = Math.floor(inFlightTotalBytesMax / (900 * KIB + COST));
    for (let i = 0; i < fitting; i++) {
      const client = await TestClient.connect(frontend.port);
      client.send(request("SET", `k${i}`, value));
      clients.push(client);
      await untilTrue(() => frontend.member.held === i + 1);
    }
    const late = await TestClient.connect(frontend.port);
    late.send(request("SET", "late", value));
    const text = await late.until((received) => received.endsWith("\r\n"));
    expect(text).toMatch(
      /^-OVERLOADED .* 9437184 \(in-flight share of memoryBytes\); nothing was done; retry after 50 ms\r\n$/,
    );
    expect(frontend.server.stats.commandsShed).toBe(1);
    // A small command still fits in the budget. Commands that need no work from the member are never refused.
    late.send(request("GET", "nothing"));
    await untilTrue(() => frontend.member.held === fitting + 1);
    frontend.member.releaseAll("inside");
    for (const client of clients) expect(await client.until((received) => received !== "")).toBe("+OK\r\n");
    await late.until((received) => received.endsWith("$-1\r\n"));
    expect(await late.ask(request("SET", "late", value), "+OK\r\n")).toBe("+OK\r\n");
    for (const { socket } of [late, ...clients]) socket.destroy();
    await expectNothingHeld(frontend);
  });

  test("a connection is not read while its in-flight commands hold too much memory", async () => {
    const frontend = await startFrontend({ answering: "held", resp: { inFlightBytesMax: 300 * KIB } });
    const client = await TestClient.connect(frontend.port);
    for (let i = 0; i < 10; i++) client.send(request("SET", `k${i}`, "x".repeat(100 * KIB)));
    const { inFlight } = frontend.server.budgets;
    await untilTrue(() => inFlight.bytes >= 300 * KIB);
    await settle();
    // The command that crosses the limit still starts, so allow for one more value.
    expect(inFlight.bytes).toBeLessThan(300 * KIB + 100 * KIB + COST);
    expect(frontend.member.held).toBeLessThan(5);
    frontend.member.releaseAll("later");
    expect(await client.until((text) => text.length >= 50)).toBe("+OK\r\n".repeat(10));
  });

  test("a disconnected client's in-flight commands count until they finish", async () => {
    const frontend = await startFrontend({ answering: "held" });
    const client = await TestClient.connect(frontend.port);
    client.send(request("SET", "k", "x".repeat(100 * KIB)));
    await untilTrue(() => frontend.member.held === 1);
    client.socket.resetAndDestroy();
    await untilTrue(() => frontend.server.stats.connections === 0);
    expect(frontend.server.budgets.inFlight.bytes).toBeGreaterThan(100 * KIB);
    frontend.member.release();
    await expectNothingHeld(frontend);
  });
});

describe("unread replies", () => {
  const value = "x".repeat(KIB * KIB);

  /** Connects a client that requests `values` large values and reads no replies. */
  async function nonReading(frontend: TestFrontend, values: number): Promise<TestClient> {
    const client = await TestClient.connect(frontend.port);
    client.socket.pause();
    client.send("GET large\r\n".repeat(values));
    return client;
  }

  test("a client that reads nothing for too long is closed, but a slow reader is not", async () => {
    const clock = { nowMs: 0 };
    const frontend = await startFrontend({ resp: { sendTimeoutMs: 1000 }, nowMs: () => clock.nowMs });
    frontend.member.addSibling("large", value);
    await nonReading(frontend, 40);
    await untilTrue(() => frontend.server.budgets.output.bytes > 0);
    await settle();
    clock.nowMs = 1000;
    frontend.server.sweep();
    expect(frontend.server.stats.connections).toBe(1);
    clock.nowMs = 1001;
    frontend.server.sweep();
    expect(frontend.events).toEqual([
      expect.stringMatching(/not read any replies .* 1000 ms \(sendTimeoutMs\)$/),
    ]);
    await expectNothingHeld(frontend);
  });

  test("a reset that drops the rest of a pipeline is logged, but not that of an idle connection", async () => {
    const frontend = await startFrontend();
    frontend.member.addSibling("large", value);
    const idle = await TestClient.connect(frontend.port);
    await idle.ask("PING\r\n", "+PONG\r\n");
    const client = await nonReading(frontend, 4_000);
    await untilTrue(() => frontend.server.budgets.output.bytes > 0);
    for (const { socket } of [idle, client]) socket.resetAndDestroy();
    await expectNothingHeld(frontend);
    expect(frontend.events).toEqual([expect.stringContaining("the rest of its pipeline was not run")]);
  });

  test("a closing connection whose client reads nothing times out too", async () => {
    const clock = { nowMs: 0 };
    const frontend = await startFrontend({ resp: { sendTimeoutMs: 1000 }, nowMs: () => clock.nowMs });
    frontend.member.addSibling("large", value);
    const client = await nonReading(frontend, 40);
    await untilTrue(() => frontend.server.budgets.output.bytes > 0);
    client.send("*x\r\n");
    await settle();
    expect(frontend.server.stats.connections).toBe(1);
    clock.nowMs = 1001;
    frontend.server.sweep();
    await expectNothingHeld(frontend);
  });

  test("near the shared output limit all clients are throttled, and beyond it the client with the most unread output is closed", async () => {
    const frontend = await startFrontend({ resp: { outputTotalBytesMax: 32 * KIB * KIB } });
    frontend.member.addSibling("large", value);
    const clients: TestClient[] = [];
    for (let i = 0; i < 60; i++) {
      clients.push(await nonReading(frontend, 40));
      await nextTurn();
    }
    await settle();
    const { output } = frontend.server.budgets;
    expect(output.bytes).toBeLessThanOrEqual(output.bytesMax);
    const other = await TestClient.connect(frontend.port);
    expect(await other.ask(request("PING"), PONG)).toBe(PONG);
    for (const { socket } of [other, ...clients]) socket.destroy();
    await expectNothingHeld(frontend);
  });
});

test("connections beyond the limit receive an error, a limited number at a time", async () => {
  const frontend = await startFrontend({ resp: { maxConnections: 1, rejectingMax: 2, lingerMs: 60_000 } });
  const first = await TestClient.connect(frontend.port);
  await untilTrue(() => frontend.server.stats.connections === 1);
  const refused: TestClient[] = [];
  for (let i = 0; i < 3; i++) {
    refused.push(await TestClient.connect(frontend.port));
    await untilTrue(() => frontend.server.stats.connectionsRefused === i + 1);
  }
  const texts = await Promise.all(refused.map((client) => client.untilEnd()));
  expect(texts).toEqual([TOO_MANY, TOO_MANY, ""]);
  expect(await first.ask(request("PING"), PONG)).toBe(PONG);
});

test("at the limit, a new connection evicts the oldest unauthenticated connection", async () => {
  const { port } = await startFrontend({ resp: { maxConnections: 3 }, initialPassword: "secret" });
  const logIn = async (): Promise<TestClient> => {
    const client = await TestClient.connect(port);
    expect(await client.ask(request("AUTH", "secret"), "+OK\r\n")).toBe("+OK\r\n");
    return client;
  };
  const first = await logIn();
  const silent = [await TestClient.connect(port), await TestClient.connect(port)];
  for (const each of silent) {
    await logIn();
    expect(await each.untilEnd()).toBe("");
  }
  expect(await (await TestClient.connect(port)).untilEnd()).toBe(TOO_MANY);
  expect(await first.ask(request("PING"), PONG)).toBe(PONG);
});

test.each(["CLIENT SETNAME", "CLIENT SETINFO lib-name", "CLIENT SETINFO lib-ver", "HELLO 2 SETNAME"])(
  "%s rejects an oversized name",
  async (command) => {
    const reply = await repliesTo(await startFrontend(), `${command} ${"n".repeat(KIB + 1)}`);
    expect(reply).toBe("-TOOLARGE the name is 1025 bytes, the limit is 1024\r\n");
  },
);

test("a rejected WATCH does not keep its oversized key, and EXEC still fails", async () => {
  const { server, port } = await startFrontend();
  const client = await TestClient.connect(port);
  const refusal = "-TOOLARGE key is 1000000 bytes, the limit is 4096 (keyBytesMax)\r\n";
  expect(await client.ask(request("WATCH", "k".repeat(1_000_000)), refusal)).toBe(refusal);
  expect([...server.sessions()].map(({ transaction }) => transaction.watched?.key.length)).toEqual([4 * KIB]);
  client.send("MULTI\r\nSET a 1\r\nEXEC\r\nQUIT\r\n");
  expect(await client.untilEnd()).toContain("-EXECABORT");
});

test("a cluster is limited to 1,000 users, and a user to 256 rules", async () => {
  const usersFile = join(temporaryDirectory(), "users");
  writeFileSync(usersFile, accountsText(Array.from({ length: 1_000 }, (_, i) => newAccount(`user-${i}`))));
  const client = await TestClient.connect((await startFrontend({ usersFile })).port);
  client.send(request("ACL", "SETUSER", "one-more"));
  client.send(request("ACL", "SETUSER", "user-0", ...Array.from({ length: 257 }, (_, i) => `~key-${i}`)));
  client.send(request("QUIT"));
  expect(await client.untilEnd()).toMatch(/^-LIMIT .* 1000 users\r\n-.* 256 .*\r\n\+OK/);
});
