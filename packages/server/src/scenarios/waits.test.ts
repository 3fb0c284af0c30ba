/**
 * Crosses each way in which a command waits with its deadline and with the revocation of its permission
 * (docs/contributing/safety-rules.md). The frontend's clock is virtual.
 */
import { Socket } from "node:net";
import { Duplex, PassThrough, Transform } from "node:stream";
import { setImmediate as nextIteration } from "node:timers/promises";
import { wait } from "@kvorum/core";
import { untilTrue } from "@kvorum/testkit";
import { describe, expect, test, vi } from "vitest";
import type { RespLimits } from "../config/limits.ts";
import { head, makeHttp } from "../fixtures/http/http-server.fixture.ts";
import { TestClient, setUser, startFrontend } from "../fixtures/resp/resp-server.fixture.ts";

type Scene = Awaited<ReturnType<typeof startScene>>;

interface Wait {
  /** The input that the client sends before the event. In RESP, semicolons separate the commands. */
  readonly input: string;
  /** The input that the client sends after the event. */
  readonly rest?: string;
  readonly limits?: Partial<RespLimits>;
  /**
   * Makes the command wait for something other than the member's answers. Returns the function that ends the
   * wait.
   */
  readonly hold?: (scene: Scene) => () => void;
  /** Which time counts toward the deadline, if not all: only a pause of the process, or none. */
  readonly counts?: "pauses" | "nothing";
  /**
   * Set if the command has already sent a request to core. It then finishes even if it loses its permission.
   */
  readonly hasBegun?: true;
}

const LOGIN = `Authorization: Basic ${btoa("joe:any")}`;
const PUT = head("PUT", "/v1/kv/default/k", LOGIN, "Connection: close");
const SCRIPT = `EVAL "return redis.call('set', KEYS[1], 'v')" 1 k`;
const BATCH = '{"operations":[{"op":"get","key":"k"},{"op":"put","key":"k","value":"v"}]}';

/** Each of these inputs ends with a write of the key `k`. */
const WRITES: Readonly<Record<string, Wait>> = {
  "its key": { input: "GET k; SET k v" },
  "its key, as a conditional write": { input: "GET k; SET k v NX" },
  "its key, as a command of kvorum": { input: "GET k; KV.PUT k v" },
  "its key, as a script": { input: `GET k; ${SCRIPT}` },
  "one of its keys": { input: "GET k; MSET b v k v" },
  "a command on all keys": { input: "DBSIZE; SET k v" },
  "a command that must not overtake a queued one": { input: "SET a v; GET a; KV.USE default; SET k v" },
  "the window": { input: "GET a; SET k v", limits: { inFlightMax: 1 } },
  memory: { input: `SET a ${"v".repeat(1_000)}; SET k v`, limits: { inFlightBytesMax: 1_000 } },
  "the read budget": { input: "GETSET k v", hold: holdReadBudget },
  "the read budget, behind its key": { input: "DEL k; GETSET k v", hold: holdReadBudget },
  "the read budget of its transaction": { input: "MULTI; GET k; SET k v; EXEC", hold: holdReadBudget },
  "the read budget of an earlier command": { input: "GET a; SET k v", hold: holdReadBudget },
  "its turn": { input: `${"TIME; ".repeat(100)}SET k v`, hold: holdIterations, counts: "pauses" },
  "a login": { input: "AUTH joe any; SET k v", hold: holdLogins },
  "a change of users": { input: "ACL DELUSER nobody; SET k v", hold: holdUserList },
  "the creation of a database": { input: "SELECT 1; SET k v", hold: holdDatabase },
  EXEC: { input: "MULTI; SET k v", rest: "EXEC", counts: "nothing" },
  "the key of its transaction": { input: "GET k; MULTI; SET k v; EXEC" },
  "the key of its WATCH": { input: "GET k; WATCH k; MULTI; SET k v; EXEC" },
  "its script": { input: SCRIPT, hold: holdScripts },
  "its key, and then for its script": { input: `GET k; ${SCRIPT}`, hold: holdKeysAndDelayScripts },
  "its key, and then for the earlier keys of its MSET": {
    input: "GET k; MSET b v k v",
    limits: { fanOutMax: 1 },
  },
  "its key, and then for the source of its COPY": { input: "GET k; COPY secret k" },
  "the script of its transaction": { input: `MULTI; ${SCRIPT}; EXEC`, hold: holdScripts },
  "the earlier keys of its MSET": { input: "MSET a v k v", limits: { fanOutMax: 1 }, hasBegun: true },
  "the earlier keys of its batch": {
    input: "MULTI; MSET a v k v; EXEC",
    limits: { fanOutMax: 1 },
    hasBegun: true,
  },
  "the source of its COPY": { input: "COPY secret k", hasBegun: true },
  "an earlier HTTP request": { input: head("GET", "/v1/kv/default/a", LOGIN) + PUT },
  "its HTTP login": { input: PUT, hold: holdLogins },
  "its HTTP body": {
    input: head(
      "PUT",
      "/v1/kv/default/k",
      LOGIN,
      "Content-Length: 1",
      "Expect: 100-continue",
      "Connection: close",
    ),
    rest: "v",
  },
  "its key, in an HTTP batch": {
    input:
      head(
        "POST",
        "/v1/kv/default",
        LOGIN,
        "Content-Type: application/json",
        `Content-Length: ${BATCH.length}`,
        "Connection: close",
      ) + BATCH,
  },
};

/** Each of these inputs ends with a read whose reply contains `secret`. */
const READS: Readonly<Record<string, Wait>> = {
  "its key": { input: "EXPIRE secret 100; GET secret" },
  "the window": { input: "GET a; GET secret", limits: { inFlightMax: 1 } },
  "the read budget": { input: "GET secret", hold: holdReadBudget },
  "the read budget, behind its key": { input: "EXPIRE secret 100; GET secret", hold: holdReadBudget },
  "the read budget of its transaction": { input: "MULTI; GET secret; EXEC", hold: holdReadBudget },
  "a page of KEYS": { input: "KEYS *" },
  "a page of SCAN": { input: "SCAN 0" },
  "a page of RANDOMKEY": { input: "RANDOMKEY" },
  "the scan queue": { input: "SCAN 0 MATCH a; SCAN 0" },
  "the next change of a feed": { input: "KV.FEED READ joe BLOCK 1000", hold: holdFeed },
};

/** ACL rules that take away the permission for every command in `WRITES`. */
const WRITE_REVOCATIONS = ["off", "resetkeys", "resetnamespaces", "-set -getset -mset -copy"];
const READ_REVOCATIONS = ["off", "resetnamespaces", "-@read"];

describe.each(Object.entries(WRITES))("a write that waits for %s", (_what, how) => {
  test("starts with the rest of its timeout", async () => {
    const { timeoutMs, isWritten } = await run(how, (scene) => pass(scene, 3_000, 3_000));
    expect([isWritten, timeoutMs]).toEqual([true, how.counts === "nothing" ? 5_000 : 2_000]);
  });

  test.each([
    ["a pause of the process", 6_000, how.counts !== "nothing"],
    ["a slow request", 500, how.counts === undefined],
  ])("never starts after its deadline has passed in %s", async (_why, stepMs, isLate) => {
    const { isWritten, isNewerWritten } = await run(how, (scene) => pass(scene, 6_000, stepMs));
    expect([isWritten, isNewerWritten]).toEqual([!isLate, !isHttp(how)]);
  });

  if (how.hasBegun === undefined)
    test.each(WRITE_REVOCATIONS)("never starts after its user was changed with %s", async (rules) => {
      expect((await run(how, (scene) => setUser(scene, "joe", rules))).isWritten).toBe(false);
    });
});

describe.each(Object.entries(READS))("a read that waits for %s", (_what, how) => {
  test.each(["-set", ...READ_REVOCATIONS])("is answered only if %s leaves it allowed", async (rules) => {
    const { replies } = await run(how, (scene) => setUser(scene, "joe", rules));
    expect(replies).toMatch(rules === "-set" ? "secret" : /^(?!.*secret)/s);
  });
});

test("a transaction fails if its WATCH was denied while it waited", async () => {
  const watching = { input: "GET k; WATCH k; MULTI; SET k v; EXEC" };
  expect((await run(watching, (scene) => setUser(scene, "joe", "-watch"))).isWritten).toBe(false);
});

async function startScene({ limits = {} }: Wait) {
  const clock = { ms: 0 };
  const frontend = await startFrontend({ resp: limits, nowMs: () => clock.ms });
  frontend.member.changeNamespaces({ multiKey: "batch" });
  frontend.member.overwriteConcurrently("secret", "secret");
  await setUser(frontend, "joe", "on nopass ~* allnamespaces +@all");
  return { ...frontend, clock, held: Array.of<() => void>() };
}

/**
 * Sends the input as the user `joe`, lets `event` happen during the wait, ends the wait, and reports what has
 * run.
 */
async function run(how: Wait, event: (scene: Scene) => unknown) {
  const scene = await startScene(how);
  const { member } = scene;
  const client = await (isHttp(how) ? httpClient(scene) : respClient(scene));
  const send = async (text: string): Promise<void> => {
    client.send(isHttp(how) ? text : `${text.replaceAll("; ", "\r\n")}\r\n`);
    await passIterations();
  };
  const release = how.hold?.(scene);
  if (release === undefined) member.answering = "held";
  await send(how.input);
  if (isHttp(how))
    await untilTrue(() => member.held + scene.held.length > 0 || client.text.includes("100 Continue"));
  await event(scene);
  // The waiting write must not get the stamp of a newer one, nor pass on its own.
  await send(isHttp(how) ? (how.rest ?? "") : `${how.rest ?? "PING"}; SET newer v; QUIT`);
  release?.();
  member.releaseAll("inside");
  await client.untilEnd();
  await passIterations();
  const has = (key: string): boolean => (member.valueOf(key) ?? member.valueOf(`2/${key}`)) !== null;
  return {
    replies: client.text,
    isWritten: has("k"),
    isNewerWritten: has("newer"),
    timeoutMs: member.timeoutsMs.get("k"),
  };
}

function isHttp({ input }: Wait): boolean {
  return input.includes(" HTTP/1.1");
}

async function httpClient(scene: Scene): Promise<TestClient> {
  return TestClient.connect(await makeHttp(scene).server.listen("127.0.0.1", 0));
}

/** Connects within the process, so that all input has arrived after a few iterations of the event loop. */
async function respClient({ server }: Scene): Promise<TestClient> {
  const input = new PassThrough();
  // The server reuses the memory of a chunk once it has been written.
  const output = new Transform({
    transform: (chunk: Buffer, _encoding, done) => done(null, Buffer.from(chunk)),
  });
  server.open(Duplex.from({ readable: input, writable: output }), new Socket());
  const client = new TestClient(Duplex.from({ readable: output, writable: input }) as Socket);
  await client.ask("AUTH joe any\r\n", "+OK\r\n");
  return client;
}

async function passIterations(): Promise<void> {
  for (let i = 0; i < 10; i++) await nextIteration();
}

/** Advances the clock by `ms`. The frontend runs only after each step. */
function pass({ clock, server }: Scene, ms: number, stepMs: number): void {
  for (let passedMs = 0; passedMs < ms; passedMs += stepMs) {
    clock.ms += stepMs;
    server.sweep();
  }
}

/** Returns a function that resumes what `scene.held` holds, after it has called `restore`. */
function releaser({ held }: Scene, restore: () => void): () => void {
  return () => {
    restore();
    for (const resume of held.splice(0)) resume();
  };
}

function holdIterations(scene: Scene): () => void {
  const { server } = scene;
  vi.spyOn(server.shares, "isProbablyLong").mockReturnValue(true);
  const spy = vi.spyOn(server, "flush").mockImplementation(() => void scene.held.push(() => server.arm()));
  return releaser(scene, () => spy.mockRestore());
}

function holdReadBudget({ server }: Scene): () => void {
  const { reading } = server.budgets;
  reading.bytes += reading.bytesMax;
  return () => {
    reading.bytes -= reading.bytesMax;
    server.flush();
  };
}

/** The password has been accepted, but the connection does not know yet. */
function holdLogins(scene: Scene): () => void {
  const { authenticator } = scene.server;
  const check = authenticator.check.bind(authenticator);
  const spy = vi.spyOn(authenticator, "check").mockImplementation(async (...args) => {
    const user = await check(...args);
    await new Promise<void>((resolve) => scene.held.push(resolve));
    return user;
  });
  return releaser(scene, () => spy.mockRestore());
}

function holdUserList(scene: Scene): () => void {
  const { users } = scene.member;
  const spy = vi.spyOn(users, "read").mockImplementation(function* () {
    yield* wait<void>((resume) => scene.held.push(resume));
    return yield* users.read();
  });
  return releaser(scene, () => spy.mockRestore());
}

function holdDatabase({ member }: Scene): () => void {
  member.answering = "held";
  return () => member.addNamespace("db1", { database: 1 });
}

function holdScripts(scene: Scene): () => void {
  const { scripts } = scene.server;
  const spy = vi
    .spyOn(scripts, "resolve")
    .mockImplementation(
      (name, [...args], user, done) => void scene.held.push(() => scripts.resolve(name, args, user, done)),
    );
  return releaser(scene, () => spy.mockRestore());
}

function holdKeysAndDelayScripts({ member, server: { scripts } }: Scene): () => void {
  const resolve = scripts.resolve.bind(scripts);
  vi.spyOn(scripts, "resolve").mockImplementation((name, [...args], user, done) =>
    queueMicrotask(() => resolve(name, args, user, done)),
  );
  member.answering = "held";
  return () => undefined;
}

function holdFeed(scene: Scene): () => void {
  const spy = vi.spyOn(scene.member.changes.feeds, "read").mockImplementation(function* () {
    yield* wait<void>((resume) => scene.held.push(resume));
    return { cursor: "", events: [{ key: Buffer.from("secret"), versions: [] }] };
  });
  return releaser(scene, () => spy.mockRestore());
}
