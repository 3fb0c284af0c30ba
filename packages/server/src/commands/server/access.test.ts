/** Tests revocation, the predefined roles and the audit log of one member, over real sockets. */
import { NO_REPORT, TaskError, WHOLE, encode, readJournal } from "@kvorum/core";
import { eventually } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { type Account, OPEN_ACCOUNT, accountsText } from "../../access/account.ts";
import { redisHash } from "../../access/password.ts";
import { COMMANDS } from "../../registry/table.ts";
import { OK, repliesTo } from "../../fixtures/resp/conversation.fixture.ts";
import { MemoryMember } from "../../fixtures/resp/memory-member.fixture.ts";
import { startFrontend, TestClient, type TestFrontend } from "../../fixtures/resp/resp-server.fixture.ts";

const PONG = "+PONG\r\n";

async function loggedIn({ port }: TestFrontend, login: string): Promise<TestClient> {
  const client = await TestClient.connect(port);
  expect(await client.ask(`AUTH ${login}\r\n`, OK)).toBe(OK);
  return client;
}

test("a rotation closes only the connections that used the old password", async () => {
  const first = await startFrontend({ initialPassword: "old" });
  const second = await startFrontend({ initialPassword: "old", member: first.member });
  const [admin, outdated] = [await loggedIn(first, "old"), await loggedIn(second, "old")];
  await admin.ask("ACL SETUSER default >new\r\n", OK);
  const updated = await loggedIn(second, "new");
  expect(await outdated.ask("PING\r\n", PONG)).toBe(PONG);
  expect(await admin.ask("ACL SETUSER default <old\r\n", OK)).toBe(OK);
  expect([await outdated.ask("PING\r\n", PONG), await updated.ask("PING\r\n", PONG)]).toEqual(["", PONG]);
});

test.each([
  ["resetpass >mine", true],
  [">mine >unwanted <unwanted <old", true],
  ["<old", false],
  [">mine <mine <old", false],
  [`resetpass #${redisHash("mine")}`, false],
])("after it removes its own password with %s, a connection is logged in: %s", async (rules, isLoggedIn) => {
  const frontend = await startFrontend({ initialPassword: "old" });
  const client = await loggedIn(frontend, "old");
  await client.ask("ACL SETUSER default >other\r\n", OK);
  const replies = await client.ask(`ACL SETUSER default ${rules}\r\nPING\r\n`, OK + PONG);
  expect(replies).toBe(OK + (isLoggedIn ? PONG : "-NOAUTH Authentication required.\r\n"));
});

test("a connection is closed if its password is rotated while it changes its own user", async () => {
  const frontend = await startFrontend({ initialPassword: "old" });
  const { users } = frontend.member;
  const thief = await loggedIn(frontend, "old");
  await thief.ask("ACL SETUSER default >new\r\n", OK);
  const account = frontend.server.users.find("default")?.account ?? expect.unreachable();
  const read = users.read.bind(users);
  // The rotation arrives after the command has read the users, while it hashes a password.
  users.read = () => {
    setImmediate(() => {
      users.stored = Buffer.from(
        accountsText([{ ...account, passwords: account.passwords.slice(1) }], 2 ** 50),
      );
      users.poll();
    });
    return read();
  };
  expect(await thief.ask("ACL SETUSER default >old\r\nPING\r\n", OK + PONG)).not.toContain(PONG);
  await thief.untilEnd();
});

test("an administrator cannot undo a revocation that its member has not seen yet", async () => {
  const frontend = await startFrontend({ initialPassword: "old" });
  const thief = await loggedIn(frontend, "old");
  frontend.member.users.stored = Buffer.from(accountsText([{ ...OPEN_ACCOUNT, needsNoPassword: false }], 1));
  expect(await thief.ask("ACL SETUSER default >mine\r\n", "-NOPERM")).toMatch(/^-NOPERM/);
});

test.each([
  "auth any",
  "acl users",
  "acl getuser joe",
  "get a",
  "kv.use carts",
  "select 1",
  "cluster slots",
  "script exists a",
  "dbsize",
])("a member that has not heard from the cluster does not guess the reply to %s", async (line) => {
  const member = new MemoryMember();
  member.users.isKnown = false;
  expect(await repliesTo(await startFrontend({ member }), line)).toMatch(/^-LOADING /);
});

test("a client whose login came too early is disconnected once it could log in", async () => {
  const member = new MemoryMember();
  member.users.isKnown = false;
  const client = await TestClient.connect((await startFrontend({ member, initialPassword: "right" })).port);
  await client.ask("AUTH right\r\n", "-LOADING");
  member.users.poll();
  expect(await client.untilEnd()).toMatch(/^-LOADING /);
});

test("a member that is cut off does not claim that a namespace does not exist", async () => {
  const frontend = await startFrontend();
  for (const id of [2, 3]) frontend.member.unreachable.add(id);
  expect(await repliesTo(frontend, "kv.use carts")).toMatch(/^-QUORUM /);
});

test.each([
  ["QUORUM", "failure"],
  ["UNKNOWN", "unknown"],
])("several users are deleted in one write, and %s is audited as %s", async (code, outcome) => {
  const frontend = await startFrontend();
  await repliesTo(frontend, ...["a", "b", "c", "d"].map((name) => `acl setuser ${name}`));
  frontend.member.users.failures.push(null, new TaskError(code, "no quorum"));
  expect(await repliesTo(frontend, "acl deluser a b", "acl deluser c d")).toBe(
    `:2\r\n-${code} no quorum\r\n`,
  );
  expect(frontend.server.users.all().map(({ name }) => name)).toEqual(["c", "d", "default"]);
  expect(frontend.events.at(-1)).toContain(`ACL DELUSER c d: ${outcome}`);
});

test.each([
  ["set v", "ERR wrong number of arguments for 'set' command"],
  ["get a b", "ERR wrong number of arguments for 'get' command"],
  ["config get", "ERR wrong number of arguments for 'config|get' command"],
  ["config nosuch", "ERR Command 'config' not found"],
])("ACL DRYRUN rejects the malformed command %s", async (line, error) => {
  expect(await repliesTo(await startFrontend(), `acl dryrun default ${line}`)).toBe(`-${error}\r\n`);
});

test.each(["+@application", "+@connection"])(
  "%s allows COMMAND, without which redis-py's cluster client cannot start",
  async (rules) => {
    const replies = await repliesTo(
      await startFrontend(),
      `acl setuser joe on ${rules}`,
      "acl dryrun joe command",
    );
    expect(replies).toBe("+OK\r\n+OK\r\n");
  },
);

test.each(["+@monitoring", "+@backup", "+@application", "+@admin +@read"])(
  "a user with %s cannot gain permissions",
  async (rules) => {
    const frontend = await startFrontend();
    await repliesTo(
      frontend,
      `acl setuser joe on >pw ~* allnamespaces ${rules}`,
      "acl setuser writer on ~* +set",
    );
    const imported = ["acl", "import", accountsText([{ ...OPEN_ACCOUNT, name: "root" }])];
    for (const line of [
      "acl setuser joe +@all",
      "acl setuser joe +set",
      "acl setuser root on >pw +@all",
      "acl setuser writer >pw",
      "acl setuser default >pw",
      "acl deluser writer",
      "kv.admin reset-password pw",
      imported,
    ])
      expect(await repliesTo(frontend, "auth joe pw", line)).toMatch(/^\+OK\r\n-NOPERM /);
  },
);

test.each<[Partial<Account>, string]>([
  [{ commands: [] }, "get a"],
  [{ commands: ["on"] }, "get a"],
  [{ commands: ["-@all"], keys: ["~*", "+@all"] }, "set a 1"],
  [{ commands: ["+@ALL"] }, "set a 1"],
  [{ commands: ["-@all", "+@all"] }, "set a 1"],
  [{ commands: ["+get"], keys: [] }, "get a"],
  [{ commands: ["+get"], keys: ["%w~a"] }, "get a"],
  [{ commands: ["+get"], namespaces: [] }, "get a"],
])("a user that +@admin +@read imports with %j cannot run %s", async (rules, line) => {
  const frontend = await startFrontend();
  await repliesTo(frontend, "acl setuser joe on nopass ~* allnamespaces +@admin +@read");
  const document = accountsText([{ ...OPEN_ACCOUNT, name: "new", ...rules }]);
  await repliesTo(frontend, "auth joe any", ["acl", "import", document]);
  expect(await repliesTo(frontend, `acl dryrun new ${line}`)).toMatch(/o permissions|'new' not found/);
});

test("a stored user without command rules may run nothing", async () => {
  const frontend = await startFrontend();
  frontend.member.users.stored = Buffer.from(
    accountsText([{ ...OPEN_ACCOUNT, name: "joe", commands: [] }], 1),
  );
  frontend.member.users.poll();
  expect(await repliesTo(frontend, "auth joe any", "get a")).toMatch(/^\+OK\r\n-NOPERM /);
});

test.each([
  ["+@all", "%R~a* allnamespaces", false],
  ["-@all +get", "%R~a* resetnamespaces", true],
  ["+get +set", "%R~a*", false],
  ["+get", "~a*", false],
  ["+get", "%R~*", false],
  ["+get", "%R~a* namespace:carts", false],
  ["+get", "%R~a* allnamespaces", false],
])("a user that reads a* in one namespace may grant %s on %s: %s", async (commands, scope, isAllowed) => {
  const frontend = await startFrontend();
  await repliesTo(frontend, "acl setuser joe on nopass %R~a* +get +acl");
  const reply = await repliesTo(frontend, "auth joe any", `acl setuser new ${scope} ${commands}`);
  expect(reply).toMatch(isAllowed ? OK + OK : "-NOPERM User joe cannot grant");
});

test("monitoring cannot plan changes, and a backup cannot move a feed or register in an unknown region", async () => {
  const frontend = await startFrontend();
  await repliesTo(frontend, "acl setuser joe on >pw ~* allnamespaces +@monitoring +@backup");
  const asJoe = (line: string | string[]): Promise<string> => repliesTo(frontend, "auth joe pw", line);
  expect(await asJoe("kv.admin moves split-partitions 16384")).toContain("-NOPERM");
  expect(await asJoe("kv.admin add-backup backup:a nowhere")).toContain("no such region");
  const request = encode(readJournal.request, {
    reader: "feed:search",
    from: null,
    saved: null,
    slots: { first: 0, last: 1 },
    keysOf: 0,
    worker: WHOLE,
    ...NO_REPORT,
  });
  expect(await asJoe(["kv.journal", Buffer.from(request).toString("latin1")])).toContain("-NOPERM a feed");
});

test("monitoring uses no keys, a backup writes none, and an application administers nothing", async () => {
  const { catalog } = (await startFrontend()).server.users;
  const all = COMMANDS.commands.flatMap((each) => each.subcommands?.commands ?? each);
  const commandsOf = (role: string): typeof all =>
    all.filter(({ name }) => catalog.namesIn(role)?.includes(name));
  expect(new Set(commandsOf("monitoring").map(({ effect }) => effect))).toEqual(new Set(["none"]));
  expect(new Set(commandsOf("backup").map(({ effect }) => effect))).toEqual(new Set(["none", "read"]));
  expect(commandsOf("application").filter(({ flags }) => flags.includes("admin"))).toEqual([]);
});

test("the audit log has the user, the address and the outcome, and no password or key", async () => {
  const frontend = await startFrontend({ initialPassword: "secret", allowFlush: true });
  const client = await TestClient.connect(frontend.port);
  for (const [line, user, entry] of [
    ["get secret", "(unauthenticated)", "GET: denied"],
    ["auth secret secret", "(unknown)", "login (password): denied"],
    ["auth secret", "default", "login (password): success"],
    ["flushall", "default", "FLUSHALL in namespace default: success"],
    ["acl export", "default", "ACL EXPORT: success"],
    ["acl log reset", "default", "ACL LOG RESET: success"],
    ["kv.admin remove-member nobody", "default", "KV.ADMIN REMOVE-MEMBER nobody: failure"],
    ["kv.admin budget rate 5", "default", "KV.ADMIN BUDGET rate 5: success"],
    ["client kill id 999", "default", "CLIENT KILL id 999: success"],
    ["acl setuser joe on secret", "default", "ACL SETUSER joe on …: failure"],
    ["acl setuser joe on >secret +get", "default", "ACL SETUSER joe on >… +get: success"],
    ["hello 2 auth joe secret", "joe", "login (password): success"],
    ["get secret", "joe", "GET: denied"],
    ["kv.admin remove-member m1", "joe", "KV.ADMIN REMOVE-MEMBER: denied"],
  ]) {
    await client.ask(`${line}\r\n`, "+");
    expect(frontend.events.at(-1)).toBe(`audit: ${user} from 127.0.0.1:${client.socket.localPort}: ${entry}`);
  }
});

test("a change is audited even if its client does not wait for the reply", async () => {
  const frontend = await startFrontend();
  const { socket } = await TestClient.connect(frontend.port);
  socket.write("ACL SETUSER joe >secret\r\n", () => socket.destroy());
  await eventually(() => expect(frontend.events.join()).toContain("ACL SETUSER joe >…: success"));
});
