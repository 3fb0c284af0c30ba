/** Tests which commands of one connection wait for which, and the memory limits on queued commands. */
import type { ConditionalRequest } from "@kvorum/core";
import { untilTrue } from "@kvorum/testkit";
import { describe, expect, test } from "vitest";
import { digestOf } from "../../programs/lua/engine.ts";
import {
  bulk,
  type FrontendDeps,
  request,
  startFrontend,
  startWithClient,
  TestClient,
  type TestFrontend,
} from "../../fixtures/resp/resp-server.fixture.ts";

const OK = "+OK\r\n";

/**
 * Starts a frontend whose member holds all answers, and waits until it has read `pipeline`. The clock is
 * frozen, so iterations never run out of time.
 */
async function held(pipeline: string | Buffer, deps: FrontendDeps = {}) {
  const frontend = await startWithClient({ answering: "held", nowMs: () => 0, ...deps });
  const bytes =
    typeof pipeline === "string" ? Buffer.from(`${pipeline.replaceAll("; ", "\r\n")}\r\n`) : pipeline;
  frontend.client.send(bytes);
  await untilTrue(() => frontend.server.stats.bytesIn === bytes.length);
  return frontend;
}

/**
 * Releases all held answers, round by round. Returns the keys that the member was asked for in each round.
 */
function rounds({ member, server }: TestFrontend): string {
  const all: string[] = [];
  while (member.held > 0) {
    all.push(
      member.requestLog
        .splice(0)
        .map((text) => text.split(" ").at(-1))
        .join(" "),
    );
    for (let left = member.held; left > 0; left--) member.release();
    server.flush();
  }
  return all.join(" | ");
}

describe("order", () => {
  test.each([
    ["reads share a key", "GET a; GET a", "a a"],
    ["overwrites share a key", "SET a 1; SET a 2 EX 9", "a a"],
    ["conditional writes share a key", "INCR a; EXPIRE a 9 NX; SET a 1 PX 9 XX; GETDEL a", "a a a a"],
    [
      "a plain SET is not a conditional write, nor is an EXPIRE or TTL unless it follows one",
      "EXPIRE a 9; INCR a; SET a 1 EXAT 9; TTL a",
      "a | a | a | a",
    ],
    ["deletes do not share a key", "DEL a; DEL a", "a | a"],
    ["different kinds of access do not share a key", "SET a 1; INCR a; GET a; SET a 2", "a | a | a | a"],
    ["commands on other keys continue", "SET a 1; GET a; SET b 1; GET b; GET c", "a b c | a b"],
    ["no command overtakes a queued one", "SET a 1; GET a; SET a 2; SET a 3", "a | a | a a"],
    [
      "a multi-key command waits only for its own keys",
      "SET a 1; MGET b c; MGET a d; SET d 1; SET e 1",
      "a b c e | a d | d",
    ],
    ["a command that names a key twice does not block itself", "SET a 1; EXISTS a a; SET a 2", "a | a a | a"],
    ["overwrites keep their order behind a queued one", "GET a; MSET a 1; SET a 2", "a | a a"],
    ["an MSET of several keys shares none of them", "SET a 1; MSET a 2 b 2; SET b 3", "a | a b | b"],
    ["a command on all keys waits for queued writes", "GET a; SET a 1; DBSIZE; GET b", "a | a | count b"],
    ["writes wait for a command on all keys", "DBSIZE; GET a; SET b 1", "count a | b"],
    ["PING blocks nothing", "SET a 1; GET a; PING; ECHO x; GET b", "a b | a"],
    [
      "a command that changes the session waits for queued ones",
      "SET a 1; GET a; CLIENT SETNAME x; GET b",
      "a | a b",
    ],
  ])("%s: %s", async (_, pipeline, expected) => {
    expect(rounds(await held(pipeline))).toBe(expected);
  });

  test("a queued command that sends its keys incrementally is not overtaken", async () => {
    const frontend = await held("GET c; MSET a 1 b 1 c 1; SET c 2", { resp: { fanOutMax: 2 } });
    expect(rounds(frontend)).toBe("c | a b | c | c");
    expect(frontend.member.valueOf("c")).toBe("2");
  });

  test("a queued command runs with the session settings in effect when it was sent", async () => {
    const frontend = await held(
      "GET a; SET a 1; KV.DEFAULTS TIMEOUT 77; MULTI; SET a 2; DISCARD; SET a 3; QUIT",
    );
    rounds(frontend);
    const { requestTimeoutMs } = frontend.member.limits;
    expect(frontend.member.puts.map(({ timeoutMs }) => timeoutMs)).toEqual([requestTimeoutMs, 77]);
    expect(await frontend.client.untilEnd()).toBe(`$-1\r\n${OK.repeat(3)}+QUEUED\r\n${OK.repeat(3)}`);
  });

  test("queued commands run although a later one breaks the protocol", async () => {
    const frontend = await held("SET a 1; GET a; *x");
    rounds(frontend);
    expect(await frontend.client.untilEnd()).toBe(
      `${OK}${bulk("1")}-ERR Protocol error: invalid multibulk length\r\n`,
    );
  });

  test("a script is available by its digest while its EVAL is queued", async () => {
    const script =
      'if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("unlink", KEYS[1]) end return 0';
    const pipeline = [
      request("SET", "a", "me"),
      request("EVAL", script, "1", "a", "me"),
      request("EVALSHA", digestOf(Buffer.from(script)), "1", "b", "me"),
    ];
    expect(rounds(await held(Buffer.concat(pipeline)))).toBe("a b | a");
  });

  test("a conditional write references the latest pending conditional write to its key until it completes", async () => {
    const { member, server, client } = await held("PING");
    const requests: ConditionalRequest[] = [];
    const conditional = member.conditional.bind(member);
    member.conditional = (asked, handler, tag) => {
      requests.push(asked);
      conditional(asked, handler, tag);
    };
    const followed = (): number[] =>
      requests.map(({ follows }) => requests.findIndex((each) => each === follows));
    client.send("INCR a\r\nINCR b\r\nSET a 1 NX XX\r\nINCR a\r\nINCR a\r\nGET b\r\nINCR b\r\nINCR b\r\n");
    await untilTrue(() => member.held === 4);
    expect(followed()).toEqual([-1, -1, 0, 2]);
    for (const count of [4, 1]) {
      for (let left = count; left > 0; left--) member.release();
      server.flush();
    }
    expect(followed()).toEqual([-1, -1, -1, -1, -1, 4]);
  });
});

describe("bounds", () => {
  test("queued commands count as in flight, but not as load on the member", async () => {
    const { server } = await held(new Array<string>(20).fill("DEL a").join("; "), {
      resp: { inFlightMax: 8 },
    });
    expect([server.stats.commands, server.fairShare.inFlight]).toEqual([8, 1]);
  });

  test("queued commands are charged, and are dropped with their connection", async () => {
    const { server, member, client } = await held(`GET a; SET a ${"x".repeat(10_000)}; GET a`);
    const { inFlight } = server.budgets;
    const before = inFlight.bytes;
    client.socket.resetAndDestroy();
    await untilTrue(() => server.stats.connections === 0);
    expect(before - inFlight.bytes).toBeGreaterThan(10_000);
    member.release();
    server.flush();
    expect([member.requestLog, inFlight.bytes, server.fairShare.inFlight]).toEqual([["get a"], 0, 0]);
  });

  test("when command memory is low, a waiting command blocks its connection", async () => {
    const frontend = await held("PING");
    const { inFlight } = frontend.server.budgets;
    inFlight.bytes += inFlight.bytesMax / 2;
    frontend.client.send("SET a 1\r\nGET a\r\nGET b\r\n");
    await untilTrue(() => frontend.member.held > 0);
    expect(rounds(frontend)).toBe("a | a b");
  });

  test("replies that are parked behind a queued command do not keep it from beginning", async () => {
    const text = "x".repeat(2_000);
    const frontend = await held(`SET a 1; GET a; ECHO ${text}`, { resp: { outputPauseBytes: 1_000 } });
    expect(rounds(frontend)).toBe("a | a");
    const expected = `${OK}${bulk("1")}${bulk(text)}`;
    expect(await frontend.client.until(({ length }) => length >= expected.length)).toBe(expected);
  });

  test("queued reads do not pile up replies for a client that does not read", async () => {
    const { member, server, port } = await startFrontend();
    const value = "x".repeat(1 << 20);
    member.addSibling("large", value);
    member.answering = "later";
    const client = await TestClient.connect(port);
    client.socket.pause();
    // The INCRs only separate the GETs, so that these are queued. The fake member refuses each INCR.
    client.send("INCR large\r\nGET large\r\n".repeat(50));
    const { output } = server.budgets;
    await untilTrue(() => output.bytes > server.limits.outputPauseBytes && server.fairShare.inFlight === 0);
    let [most, received] = [output.bytes, 0];
    client.socket.removeAllListeners("data");
    client.socket.on("data", (chunk: Buffer) => {
      received += chunk.length;
      most = Math.max(most, output.bytes);
    });
    client.socket.resume();
    await untilTrue(() => received >= 50 * value.length || client.ended);
    expect(client.ended).toBe(false);
    expect(most).toBeLessThan(3 * value.length);
  });

  test("a queued read that gets no read budget times out, and later commands continue", async () => {
    let nowMs = 0;
    const frontend = await held("SET a 1; GET a; EXISTS a", { nowMs: () => nowMs });
    const { member, server, client } = frontend;
    server.budgets.reading.bytes += server.budgets.reading.bytesMax;
    expect(rounds(frontend)).toBe("a");
    nowMs += member.limits.requestTimeoutMs;
    server.sweep();
    server.flush();
    expect(rounds(frontend)).toBe("a");
    expect(await client.until((text) => text.endsWith("ms\r\n:1\r\n"))).toMatch(
      /^\+OK\r\n-OVERLOADED not enough memory for this read/,
    );
  });
});
