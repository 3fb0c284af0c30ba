/** Tests a planned stop from the clients' side: no request may be lost. */
import { expect, test } from "vitest";
import { OK, expectConversation } from "../fixtures/resp/conversation.fixture.ts";
import { request, startFrontend, startWithClient, TestClient } from "../fixtures/resp/resp-server.fixture.ts";

const LONG_MS = 60_000;

test("a client receives its reply before the connection is closed", async () => {
  const { client, port, server } = await startWithClient();
  await client.ask(request("ping"), "+PONG\r\n");
  const left = server.leave(LONG_MS);
  expect(await client.ask(request("ping"), "+PONG\r\n")).toBe("+PONG\r\n");
  await client.untilEnd();
  client.socket.destroy();
  await left;
  await expect(TestClient.connect(port)).rejects.toThrow("ECONNREFUSED");
});

async function startWithNotifications(...words: string[]) {
  const started = await startWithClient();
  await started.client.ask(request("hello", "3"), "\r\n");
  await started.client.until((text) => text.includes("modules"));
  await started.client.ask(request("client", "maint_notifications", "on", ...words), OK);
  return started;
}

test("a client that asks for MOVING without an address gets it, and is served until it disconnects", async () => {
  const { client, server } = await startWithNotifications("moving-endpoint-type", "none");
  const left = server.leave(LONG_MS);
  await client.until((text) => text.endsWith(">4\r\n$6\r\nMOVING\r\n:1\r\n:1\r\n_\r\n"));
  for (let i = 0; i < 3; i++) await client.ask(request("ping"), "+PONG\r\n");
  expect(client.ended).toBe(false);
  client.socket.destroy();
  await left;
});

test.each(
  [[], ["moving-endpoint-type", "internal-ip"], ["moving-endpoint-type", "external-fqdn"]].map((words) => ({
    words,
  })),
)("a client that would replace its configured address gets no MOVING notice: $words", async ({ words }) => {
  const { client, server } = await startWithNotifications(...words);
  const left = server.leave(LONG_MS);
  await client.ask(request("ping"), "+PONG\r\n");
  expect(await client.untilEnd()).not.toContain("MOVING");
  client.socket.destroy();
  await left;
});

test("node-redis gets no MOVING notice even without an address, because it could not reconnect again", async () => {
  const { client, server } = await startWithNotifications("moving-endpoint-type", "none");
  await client.ask(request("client", "setinfo", "lib-name", "node-redis"), OK);
  const left = server.leave(LONG_MS);
  expect(await client.untilEnd()).not.toContain("MOVING");
  client.socket.destroy();
  await left;
});

test("node-redis is told which other members take over the slots", async () => {
  const { client, server } = await startWithNotifications("moving-endpoint-type", "internal-ip");
  await client.ask(request("client", "setinfo", "lib-name", "node-redis"), OK);
  const left = server.leave(LONG_MS);
  const moves = [
    ...(await client.untilEnd()).matchAll(/:(\d+)\r\n\$\d+\r\n[\d.]+:(\d+)\r\n\$\d+\r\n([\d,-]+)/g),
  ];
  expect(moves.map(([, from, to]) => `${from} ${to}`).sort()).toEqual(["7401 7402", "7401 7403"]);
  const ranges = moves.flatMap(([, , , slots = ""]) =>
    slots.split(",").map((range) => range.split("-").map(Number)),
  );
  expect(ranges.reduce((sum, [first = 0, last = 0]) => sum + last - first + 1, 0)).toBe(16_384);
  client.socket.destroy();
  await left;
});

test("maintenance notifications require RESP3", async () => {
  await expectConversation(await startFrontend(), [
    ["client maint_notifications on", "-ERR maintenance notifications need RESP3 (HELLO 3)\r\n"],
    ["client maint_notifications off", OK],
    ["client maint_notifications maybe", "-ERR syntax error\r\n"],
    ["client maint_notifications on soon", "-ERR syntax error\r\n"],
  ]);
});

test("a partially received request is completed and answered", async () => {
  const { client, server } = await startWithClient();
  const long = request("ping", "x".repeat(1_000));
  await client.ask(Buffer.concat([request("ping"), long.subarray(0, 500)]), "+PONG\r\n");
  const left = server.leave(LONG_MS);
  client.send(long.subarray(500));
  expect(await client.untilEnd()).toContain("x".repeat(1_000));
  client.socket.destroy();
  await left;
});

test("a client that does not move in time is disconnected, and an event is logged", async () => {
  const { client, events, server } = await startWithClient();
  client.send("HELLO 3\r\nCLIENT MAINT_NOTIFICATIONS on moving-endpoint-type none\r\n");
  await client.until((text) => text.endsWith(OK));
  await server.leave(1);
  expect(events).toEqual([expect.stringMatching(/^drain-timeout: 1 connections/)]);
  await server.close(0);
  expect(await client.untilEnd()).toContain("MOVING");
});
