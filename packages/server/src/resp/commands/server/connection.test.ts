import { expect, test } from "vitest";
import { NULL, OK, array, expectConversation, expectReplies } from "../../conversation.fixture.ts";
import { TestClient, bulk, request, startFrontend, type TestFrontend } from "../../resp-server.fixture.ts";

const NO_NUMBER =
  "-ERR DB index is out of range: no namespace has this number; create one: kvorum namespace create db1 --database 1; or number one: kvorum namespace set NAME --database 1\r\n";

test("ping, echo, select, quit", () =>
  expectReplies([
    ["ping", "+PONG\r\n"],
    ["PiNg hello", bulk("hello")],
    ["ping a b", "-ERR wrong number of arguments for 'ping' command\r\n"],
    ["echo hello", bulk("hello")],
    [["echo", "\0\xff\r\n"], bulk("\0\xff\r\n")],
    ["echo", "-ERR wrong number of arguments for 'echo' command\r\n"],
    ["select 0", OK],
    ["select 1", NO_NUMBER],
    ["asking", OK],
    ["select x", "-ERR value is not an integer or out of range\r\n"],
    ["readonly", OK],
    ["readwrite", OK],
    ["quit", OK],
  ]));

const NO_DATABASE =
  "-ERR this connection has asked for a database that it did not get, so nothing was done; choose one that exists (SELECT), or a namespace (KV.USE)\r\n";
const NO_NAMESPACE =
  "-ERR this connection has asked for a namespace that it did not get, so nothing was done; choose one with KV.USE\r\n";

test("after a refused SELECT or KV.USE no command reaches a key, until a choice succeeds", () =>
  expectReplies([
    ["set k first", OK],
    ["select 1", NO_NUMBER],
    ...["set k second", "get k", "del k", "kv.put k v", "scan 0", "dbsize", "flushdb"].map(
      (command) => [command, NO_DATABASE] as const,
    ),
    ["ping", "+PONG\r\n"],
    ["select 0", OK],
    ["get k", bulk("first")],
    ["select cache", "-ERR value is not an integer or out of range\r\n"],
    ["get k", NO_DATABASE],
    ["reset", "+RESET\r\n"],
    ["get k", bulk("first")],
    ["kv.use nosuch", "-ERR no namespace 'nosuch'; this cluster has default\r\n"],
    ["select 0", OK],
    ["set k third", NO_NAMESPACE],
    ["kv.use default", OK],
    ["get k", bulk("first")],
  ]));

async function withDatabases(): Promise<TestFrontend> {
  const frontend = await startFrontend();
  const { topology } = frontend.member;
  const like = { policy: "siblings", n: 3 } as const;
  const more = [
    { ...like, id: 2, name: "cache", database: 1 },
    { ...like, id: 3, name: "carts" },
    { ...like, id: 4, name: "lost", database: 7, regions: [] },
  ];
  frontend.member.topology = { ...topology, namespaces: [...topology.namespaces, ...more] };
  return frontend;
}

test("SELECT chooses a namespace by its number, and 0 returns to the connection's own", async () =>
  expectConversation(await withDatabases(), [
    ["select 1", OK],
    ["kv.use", bulk("cache")],
    ["select 0", OK],
    ["kv.use", bulk("default")],
    ["kv.use carts", OK],
    ["select 1", OK],
    ["select 1", OK],
    ["select 0", OK],
    ["kv.use", bulk("carts")],
    ["select 1", OK],
    ["reset", "+RESET\r\n"],
    ["select 0", OK],
    ["kv.use", bulk("default")],
    ["select -1", "-ERR DB index is out of range\r\n"],
    ["config get databases", array(bulk("databases"), bulk("8"))],
  ]));

test("a refused SELECT 0 does not let commands reach the database before it", async () =>
  expectConversation(await withDatabases(), [
    ["select 1", OK],
    ["select 0 0", "-ERR wrong number of arguments for 'select' command\r\n"],
    ["get k", NO_DATABASE],
    ["select 1", OK],
    ["get k", NULL],
  ]));

test("a user without rights for a database neither gets it nor is moved out of it unasked", async () =>
  expectConversation(await withDatabases(), [
    ["acl setuser joe on nopass ~* +@all resetnamespaces namespace:carts", OK],
    ["select 1", OK],
    ["auth joe any", OK],
    ["get k", "-NOPERM No permissions to access this namespace; KV.USE chooses another\r\n"],
    ["select 0", OK],
    ["kv.use", bulk("carts")],
    ["select 1", "-NOPERM User joe has no permissions to access database 1\r\n"],
    ["get k", NO_DATABASE],
  ]));

test("INFO and CLIENT LIST name the databases, and the commands in MULTI", async () => {
  const { port } = await withDatabases();
  const [client, other] = [await TestClient.connect(port), await TestClient.connect(port)];
  const said = ["set a 1", "select 1", "set a 1", "info keyspace", "multi", "get a"];
  client.send(Buffer.concat(said.map((words) => request(...words.split(" ")))));
  const replies = await client.until((text) => text.includes("QUEUED"));
  expect(replies.match(/db\d+(?=:keys)/g)).toEqual(["db0", "db1"]);
  other.send(request("client", "list"));
  expect(await other.until((text) => text.endsWith("\n\r\n"))).toMatch(/flags=x db=1 .* multi=1 /);
  other.send(request("select", "7"));
  expect(await other.until((text) => text.includes("-ERR"))).toContain("lost");
});

test("quit answers what came before, and nothing after", async () => {
  const frontend = await startFrontend();
  const client = await TestClient.connect(frontend.port);
  client.send("PING\r\nECHO a\r\nQUIT\r\nPING\r\n");
  expect(await client.untilEnd()).toBe(`+PONG\r\n${bulk("a")}+OK\r\n`);
});

test("hello", async () => {
  const frontend = await startFrontend();
  const fields = (proto: number, id: number): string =>
    `${bulk("server")}${bulk("kvorum")}${bulk("version")}${bulk("7.2.0")}${bulk("proto")}:${proto}\r\n${bulk("id")}:${id}\r\n` +
    `${bulk("mode")}${bulk("cluster")}${bulk("role")}${bulk("master")}${bulk("modules")}*0\r\n`;
  await expectConversation(frontend, [
    ["hello", `*14\r\n${fields(2, 1)}`],
    ["hello 4", "-NOPROTO unsupported protocol version\r\n"],
    ["hello x", "-ERR Protocol version is not an integer or out of range\r\n"],
    ["hello 3 foo", "-ERR Syntax error in HELLO option 'foo'\r\n"],
    ["hello 3 setname", "-ERR Syntax error in HELLO option 'setname'\r\n"],
    [
      ["hello", "3", "setname", "a b"],
      "-ERR Client names cannot contain spaces, newlines or special characters.\r\n",
    ],
    ["get nothing", NULL],
    ["hello 3 setname me", `%7\r\n${fields(3, 1)}`],
    ["get nothing", "_\r\n"],
    ["client getname", bulk("me")],
    ["hello 2", `*14\r\n${fields(2, 1)}`],
    ["get nothing", NULL],
  ]);
});

test("without users a password alone is refused politely, and any will do for the default user", async () => {
  const frontend = await startFrontend();
  const words =
    "-ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?\r\n";
  await expectConversation(frontend, [
    ["auth secret", words],
    ["auth default secret", OK],
    ["auth a b c", "-ERR syntax error\r\n"],
    ["get nothing", NULL],
  ]);
});

test("client and reset", () =>
  expectReplies([
    ["client id", ":1\r\n"],
    ["client getname", NULL],
    ["client setname app", OK],
    ["client getname", bulk("app")],
    [
      ["client", "setname", "a b"],
      "-ERR Client names cannot contain spaces, newlines or special characters.\r\n",
    ],
    ["client setinfo lib-name thing", OK],
    ["client setinfo LIB-VER 1.0", OK],
    [
      ["client", "setinfo", "lib-name", "a b"],
      "-ERR lib-name cannot contain spaces, newlines or special characters.\r\n",
    ],
    ["client setinfo lib-x y", "-ERR Unrecognized option 'lib-x'\r\n"],
    ["client setname", "-ERR wrong number of arguments for 'client|setname' command\r\n"],
    ["client", "-ERR wrong number of arguments for 'client' command\r\n"],
    ["client foo", "-ERR unknown subcommand 'foo'. Try CLIENT HELP.\r\n"],
    ["reset", "+RESET\r\n"],
    ["client getname", NULL],
    ["client id", ":1\r\n"],
  ]));

test("commands that nobody knows", () =>
  expectReplies([
    ["foo", "-ERR unknown command 'foo', with args beginning with: \r\n"],
    ["foo a b", "-ERR unknown command 'foo', with args beginning with: 'a' 'b' \r\n"],
    [["f\r\no", "x\0y"], "-ERR unknown command 'f  o', with args beginning with: 'x' \r\n"],
    [
      ["foo", "x".repeat(200)],
      `-ERR unknown command 'foo', with args beginning with: '${"x".repeat(128)}' \r\n`,
    ],
    [["y".repeat(300)], `-ERR unknown command '${"y".repeat(128)}', with args beginning with: \r\n`],
    ["cluster foo", "-ERR unknown subcommand 'foo'. Try CLUSTER HELP.\r\n"],
    ["config foo save 1", "-ERR unknown subcommand 'foo'. Try CONFIG HELP.\r\n"],
    ["command foo", "-ERR unknown subcommand 'foo'. Try COMMAND HELP.\r\n"],
  ]));
