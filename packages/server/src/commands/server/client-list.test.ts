import { expect, test } from "vitest";
import { OK, expectReplies } from "../../fixtures/resp/conversation.fixture.ts";
import { TestClient, request, startFrontend } from "../../fixtures/resp/resp-server.fixture.ts";

/** Sends CLIENT LIST or CLIENT INFO, and returns the lines of the reply. */
async function lines(client: TestClient, ...words: string[]): Promise<string[]> {
  client.send(Buffer.concat([request(...words), request("echo", "end")]));
  const before = client.text.length;
  const text = (await client.until((all) => all.slice(before).endsWith("$3\r\nend\r\n"))).slice(before);
  return text.split("\r\n")[1]?.split("\n").slice(0, -1) ?? [];
}

test("clients are listed with their connection details", async () => {
  const frontend = await startFrontend();
  const first = await TestClient.connect(frontend.port);
  await first.ask(request("client", "setname", "app"), OK);
  await first.ask(request("client", "setinfo", "lib-name", "thing"), OK);
  const second = await TestClient.connect(frontend.port);
  const [own] = await lines(second, "client", "info");
  const { localPort } = second.socket;
  expect(own).toMatch(
    new RegExp(
      `^id=2 addr=127.0.0.1:${localPort} laddr=127.0.0.1:${frontend.port} name= age=0 idle=0 flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 obl=0 oll=0 omem=0 tot-mem=0 events=r cmd=client\\|info user=default redir=-1 resp=2 lib-name= lib-ver=$`,
    ),
  );
  const all = await lines(second, "client", "list");
  expect(all).toHaveLength(2);
  expect(all[0]).toContain("id=1 ");
  expect(all[0]).toContain("name=app");
  expect(all[0]).toContain("lib-name=thing");
  expect(all[0]).toContain("cmd=client|setinfo");
  expect(await lines(second, "client", "list", "id", "2", "7")).toEqual([
    expect.stringContaining("id=2 ") as string,
  ]);
  expect(await lines(second, "client", "list", "type", "normal")).toHaveLength(2);
  expect(await lines(second, "client", "list", "type", "pubsub")).toEqual([]);
});

test("CLIENT KILL spares its own connection by default", () =>
  expectReplies([["client kill id 1", ":0\r\n"]]));

test("CLIENT KILL closes clients and logs an event", async () => {
  const frontend = await startFrontend();
  const [killer, first, second] = [
    await TestClient.connect(frontend.port),
    await TestClient.connect(frontend.port),
    await TestClient.connect(frontend.port),
  ];
  for (const client of [killer, first, second]) await client.ask(request("ping"), "+PONG\r\n");
  const address = `127.0.0.1:${first.socket.localPort ?? 0}`;
  expect(await killer.ask(request("client", "kill", address), OK)).toBe(OK);
  await first.untilEnd();
  expect(await killer.ask(request("client", "kill", "type", "normal", "user", "default"), ":1\r\n")).toBe(
    ":1\r\n",
  );
  await second.untilEnd();
  expect(await killer.ask(request("client", "kill", "skipme", "no", "id", "1"), ":1\r\n")).toBe(":1\r\n");
  await killer.untilEnd();
  expect(frontend.events[0]).toContain(`CLIENT KILL ${address}: success`);
  expect(frontend.events[1]).toContain("client was closed by CLIENT KILL from 127.0.0.1:");
});
