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

test.each([
  ["internal-ip", "$14\r\n127.0.0.1:7403\r\n"],
  ["none", "_\r\n"],
])(
  "a client with maintenance notifications gets MOVING for endpoint type %s, and is served until it disconnects",
  async (type, place) => {
    const { client, server } = await startWithClient();
    await client.ask(request("hello", "3"), "\r\n");
    const ask = request("client", "maint_notifications", "on", "moving-endpoint-type", type);
    await client.until((text) => text.includes("modules"));
    await client.ask(ask, OK);
    const left = server.leave(LONG_MS);
    await client.until((text) => text.endsWith(`>4\r\n$6\r\nMOVING\r\n:1\r\n:1\r\n${place}`));
    for (let i = 0; i < 3; i++) await client.ask(request("ping"), "+PONG\r\n");
    expect(client.ended).toBe(false);
    client.socket.destroy();
    await left;
  },
);

test("a client that requires an address gets no MOVING notice if no other member is available", async () => {
  const frontend = await startFrontend();
  for (const member of [2, 3]) frontend.member.unreachable.add(member);
  const client = await TestClient.connect(frontend.port);
  await client.ask(request("hello", "3"), "\r\n");
  await client.until((text) => text.includes("modules"));
  await client.ask(request("client", "maint_notifications", "on", "moving-endpoint-type", "internal-ip"), OK);
  const left = frontend.server.leave(LONG_MS);
  await client.ask(request("ping"), "+PONG\r\n");
  expect(await client.untilEnd()).not.toContain("MOVING");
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
  client.send("HELLO 3\r\nCLIENT MAINT_NOTIFICATIONS on moving-endpoint-type internal-ip\r\n");
  await client.until((text) => text.endsWith(OK));
  await server.leave(1);
  expect(events).toEqual([expect.stringMatching(/^drain-timeout: 1 connections/)]);
  await server.close(0);
  expect(await client.untilEnd()).toContain("MOVING");
});
