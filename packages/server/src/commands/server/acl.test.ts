/** Tests users and permissions over real sockets. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { accountsText, newAccount } from "../../access/account.ts";
import { hashPassword } from "../../access/password.ts";
import { wordsOf } from "../../access/rules.ts";
import { temporaryDirectory } from "../../fixtures/storage/temporary-directory.fixture.ts";
import { MemoryMember } from "../../fixtures/resp/memory-member.fixture.ts";
import { digestOf } from "../../programs/lua/engine.ts";
import { array, expectConversation, NULL, OK, repliesTo } from "../../fixtures/resp/conversation.fixture.ts";
import {
  bulk,
  startFrontend,
  TestClient,
  type TestFrontend,
} from "../../fixtures/resp/resp-server.fixture.ts";

const PASSWORD = "correct horse";
const WRONG = "-WRONGPASS invalid username-password pair or user is disabled.\r\n";
const NO_AUTH = "-NOAUTH Authentication required.\r\n";

/** Starts a frontend that requires a login, with `PASSWORD` for the default user. */
function closed(usersFile: string | null = null): Promise<TestFrontend> {
  return startFrontend({ initialPassword: PASSWORD, usersFile });
}

const login = ["auth", PASSWORD] as const;

test("an unauthenticated client can only authenticate", async () => {
  const frontend = await closed();
  await expectConversation(frontend, [
    ["get a", NO_AUTH],
    ["ping", NO_AUTH],
    ["acl whoami", NO_AUTH],
    [["auth", "wrong"], WRONG],
    [["auth", "nobody", PASSWORD], WRONG],
    [["auth", "default", PASSWORD], OK],
    ["get a", NULL],
    ["acl whoami", bulk("default")],
    ["reset", "+RESET\r\n"],
    ["get a", NO_AUTH],
  ]);
  expect(frontend.events.join()).not.toContain("nobody");
});

test("commands pipelined after AUTH wait for the password check", async () => {
  const frontend = await closed();
  expect(await repliesTo(frontend, login, "set a 1", "get a")).toBe(`${OK}${OK}${bulk("1")}`);
  const hello = ["hello", "3", "auth", "default", PASSWORD];
  expect(await repliesTo(frontend, hello, "get a")).toMatch(/^%7.*\$1\r\n1\r\n$/s);
  expect(await repliesTo(frontend, "hello 3")).toContain("-NOAUTH HELLO must be called");
});

test.each([
  ["eleven arguments", "*11\r\n", "-ERR Protocol error: unauthenticated multibulk length\r\n"],
  ["a long argument", "*1\r\n$16385\r\n", "-ERR Protocol error: unauthenticated bulk length\r\n"],
])("an unauthenticated client that sends %s is disconnected", async (_what, bytes, words) => {
  const { port } = await closed();
  const client = await TestClient.connect(port);
  client.send(bytes);
  expect(await client.untilEnd()).toBe(words);
});

test("permissions are checked by command, category, key and namespace", async () => {
  const frontend = await closed();
  frontend.member.addNamespace("carts");
  const noCommand = (name: string): string =>
    `-NOPERM User joe has no permissions to run the '${name}' command\r\n`;
  const noKey = "-NOPERM No permissions to access a key\r\n";
  await expectConversation(frontend, [
    [login, OK],
    ["acl setuser joe on >one >two ~app:* ~x?y +@read +set +client|id -ttl", OK],
    ["acl users", array(bulk("default"), bulk("joe"))],
    ["acl dryrun joe get app:1", OK],
    ["acl dryrun joe get other", bulk("No permissions to access a key")],
    ["acl dryrun joe del app:1", bulk("User joe has no permissions to run the 'del' command")],
  ]);
  await expectConversation(frontend, [
    ["auth joe two", OK],
    ["set app:1 v", OK],
    ["get app:1", bulk("v")],
    ["mget app:1 xzy", array(bulk("v"), NULL)],
    ["mget app:1 other", noKey],
    ["get other", noKey],
    ["get App:1", noKey],
    ["ttl app:1", noCommand("ttl")],
    ["del app:1", noCommand("del")],
    ["client id", ":2\r\n"],
    ["client list", noCommand("client|list")],
    ["acl setuser joe +@all", noCommand("acl|setuser")],
    ["flushall", noCommand("flushall")],
    ["kv.use carts", "-NOPERM User joe has no permissions to access namespace 'carts'\r\n"],
    ["kv.use nosuch", "-NOPERM User joe has no permissions to access namespace 'nosuch'\r\n"],
  ]);
  await expectConversation(frontend, [
    [login, OK],
    ["acl setuser joe resetkeys <two namespace:carts", OK],
    ["acl deluser nobody", ":0\r\n"],
    ["acl log reset", OK],
    ["acl log", array()],
  ]);
  await expectConversation(frontend, [
    ["auth joe two", WRONG],
    ["auth joe one", OK],
    ["get app:1", noKey],
    ["kv.use carts", OK],
  ]);
});

test("a user can be deleted before it has replicated to this member", async () => {
  const frontend = await closed();
  frontend.member.users.stored = Buffer.from(accountsText([newAccount("joe")], 1));
  expect(await repliesTo(frontend, login, "acl deluser joe")).toBe(`${OK}:1\r\n`);
  expect(Buffer.from(frontend.member.users.stored).toString()).not.toContain("joe");
});

test("invalid rules are reported and change nothing, and passwords are never echoed", async () => {
  await expectConversation(await closed(), [
    [login, OK],
    [
      "acl setuser joe on secret",
      "-ERR Error in ACL SETUSER modifier '...': Syntax error; to add a password, use >password\r\n",
    ],
    [
      "acl setuser joe on nopass",
      "-UNSUPPORTED every user needs a password because passwordFile is set; use >password instead of nopass\r\n",
    ],
    ["acl getuser joe", NULL],
  ]);
});

test("a SELECT rejected with NOAUTH or NOPERM does not leave the connection in database 0", async () => {
  const frontend = await closed();
  expect(await repliesTo(frontend, "select 1", login, "set a 1")).toContain(
    `${NO_AUTH}${OK}-UNSUPPORTED this connection's last SELECT failed`,
  );
  await expectConversation(frontend, [
    ["select 0", NO_AUTH],
    [login, OK],
    ["get a", NULL],
  ]);
});

test("denying a Redis command also denies its kvorum equivalent and calls from scripts", async () => {
  const denied = (name: string): string => `User joe has no permissions to run the '${name}' command`;
  const release =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end";
  await expectConversation(await startFrontend(), [
    ["acl setuser joe on >pw ~* +@all -acl -config -cluster -del +acl|dryrun", OK],
    ["acl dryrun joe kv.del a", bulk(denied("kv.del"))],
    ["acl dryrun joe kv.admin status", bulk(denied("kv.admin|status"))],
    ["acl dryrun joe kv.put a 1", OK],
    ["acl setuser joe +kv.del", OK],
    ["acl dryrun joe kv.del a", OK],
    ["auth joe pw", OK],
    ["set lock me", OK],
    [
      ["eval", release, "1", "lock", "me"],
      `-ERR The user executing the script can't run this command or subcommand script: ${digestOf(Buffer.from(release))}, on @user_script:1.\r\n`,
    ],
    ["get lock", bulk("me")],
  ]);
});

test("ACL SETUSER accepts a line of ACL LIST, and rejects a namespace rule after allnamespaces", async () => {
  const frontend = await startFrontend();
  await expectConversation(frontend, [
    ["acl setuser joe on >pw workload:batch %R~a* allnamespaces +@read -debug", OK],
  ]);
  const account = frontend.server.users.find("joe")?.account ?? newAccount("nobody");
  await expectConversation(frontend, [
    [["acl", "setuser", "joe", "reset", ...wordsOf(account)], OK],
    [
      "acl setuser joe namespace:carts",
      "-ERR Error in ACL SETUSER modifier 'namespace:carts': this user can already access all namespaces; use 'resetnamespaces' first to start with an empty list\r\n",
    ],
  ]);
  expect(frontend.server.users.find("joe")?.account).toEqual(account);
});

test.each(["workload:auto", "reset"])("a declared workload is shown until %s removes it", async (word) => {
  const frontend = await startFrontend();
  await expectConversation(frontend, [
    ["acl setuser joe workload:batch WORKLOAD:interactive", OK],
    [
      "acl setuser joe workload:bulk",
      "-ERR Error in ACL SETUSER modifier 'workload:bulk': expected workload:interactive, workload:batch or workload:auto\r\n",
    ],
  ]);
  expect(await repliesTo(frontend, "acl getuser joe")).toContain(bulk("workload:interactive"));
  await expectConversation(frontend, [[`acl setuser joe ${word}`, OK]]);
  expect(await repliesTo(frontend, "acl getuser joe", "acl list")).not.toContain("workload");
});

test("ACL IMPORT adds exported users with their passwords, and validates them like ACL SETUSER", async () => {
  const [source, target] = [await closed(), await closed()];
  await expectConversation(source, [
    [login, OK],
    ["acl setuser joe on >secret ~a* +get", OK],
  ]);
  const joe = source.server.users.find("joe")?.account ?? expect.unreachable();
  const imported = (change: object) => ["acl", "import", accountsText([{ ...joe, ...change }])];
  const costly = joe.passwords.map((kept) => kept.replace("scrypt:14", "scrypt:30"));
  await expectConversation(target, [
    [login, OK],
    [
      imported({ passwords: costly }),
      "-ERR the password hashes of user 'joe' are invalid; nothing was written\r\n",
    ],
    [
      imported({ passwords: [...joe.passwords, await hashPassword("secret")] }),
      "-ERR the password hashes of user 'joe' are invalid; nothing was written\r\n",
    ],
    [
      imported({ commands: ["+nosuch"] }),
      "-ERR Error in ACL SETUSER modifier '+nosuch': Unknown command or category name in ACL\r\n",
    ],
    [
      imported({ needsNoPassword: true, passwords: [] }),
      `*2\r\n*0\r\n*1\r\n${bulk("user joe was not restored: it has no password, and this cluster requires one for every user")}`,
    ],
    [
      ["acl", "import", Buffer.from(await source.server.users.document()).toString()],
      `*2\r\n*1\r\n${bulk("joe")}*0\r\n`,
    ],
    [imported({}), "*2\r\n*0\r\n*0\r\n"],
    ["auth joe secret", OK],
    ["acl export", "-NOPERM User joe has no permissions to run the 'acl|export' command\r\n"],
  ]);
});

test("plaintext passwords appear in no reply and no file", async () => {
  const file = join(temporaryDirectory(), "users.json");
  const frontend = await closed(file);
  await repliesTo(frontend, login, "acl setuser joe on >tell-nobody +@all ~*");
  const commandLine = await repliesTo(frontend, login, "acl list", "acl getuser joe", "acl genpass");
  expect(commandLine).toMatch(/[0-9a-f]{64}\r\n$/);
  expect(commandLine).toMatch(/user joe on #[0-9a-f]{16} ~\* resetnamespaces namespace:default \+@all/);
  await frontend.server.users.save();
  const kept = readFileSync(file, "utf8");
  expect(kept).toContain("scrypt:");
  for (const text of [commandLine, kept, frontend.events.join()]) expect(text).not.toContain("tell-nobody");
  // A restarted frontend knows the user from the users file, without asking any other member.
  const next = await startFrontend({ usersFile: file });
  await expectConversation(next, [
    ["auth joe tell-nobody", OK],
    ["acl whoami", bulk("joe")],
  ]);
});

test("a corrupt users file does not allow unauthenticated access", async () => {
  const usersFile = join(temporaryDirectory(), "users.json");
  writeFileSync(usersFile, '[{"name":"default","isO');
  const member = new MemoryMember();
  member.users.isKnown = false;
  const frontend = await startFrontend({ usersFile, member });
  expect(await repliesTo(frontend, "info")).toMatch(/^-LOADING/);
  expect(frontend.events.join()).toContain("users-unreadable");
});

test("user changes reach other members automatically", async () => {
  const first = await closed();
  const second = await startFrontend({ member: first.member });
  await expectConversation(first, [
    [login, OK],
    [
      "acl setuser default off",
      "-UNSUPPORTED this would lock out the last administrator; nothing was written; create another administrator first\r\n",
    ],
    ["acl setuser joe on >pw +@all allkeys allnamespaces", OK],
    ["acl setuser default off", OK],
  ]);
  const { users } = second.server;
  await eventually(() => expect([users.isClosed, users.find("joe") !== null]).toEqual([true, true]));
  await expectConversation(second, [
    ["get a", NO_AUTH],
    [login, WRONG],
    ["auth joe pw", OK],
    ["get a", NULL],
  ]);
});

test("COPY only reads its source, RENAME also writes it, and neither reads its destination", async () => {
  const denied = "-NOPERM No permissions to access a key\r\n";
  await expectConversation(await closed(), [
    [login, OK],
    [`acl setuser ann on >${PASSWORD.replace(" ", "-")} +@all %R~read %W~write ~both`, OK],
    [`auth ann ${PASSWORD.replace(" ", "-")}`, OK],
    ["copy read write x", "-ERR syntax error\r\n"],
    ["copy write both", denied],
    ["copy both read", denied],
    ["rename read write", denied],
    ["renamenx write both", denied],
    [
      "rename both write",
      "-UNSUPPORTED RENAME uses several keys, but operations are atomic only per key; nothing was written; to allow non-atomic batches, run: kvorum namespace set default --multi-key batch\r\n",
    ],
    ["dump write", denied],
    ["restore write 0 x", "-ERR DUMP payload version or checksum are wrong\r\n"],
  ]);
});
