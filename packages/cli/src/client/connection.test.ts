import { describe, expect, test } from "vitest";
import { OUTCOMES } from "@kvorum/core/for-clients";
import { ask } from "./ask.ts";
import { Connection, failureOf, Unanswered } from "./connection.ts";
import { queryEachMember } from "./each-member.ts";
import { Failover } from "./failover.ts";
import { fake } from "../fixtures/fake-member.fixture.ts";
import { memberRow } from "../fixtures/member-row.fixture.ts";
import { EXIT, Failure } from "../shell/failure.ts";

const pong = (name: string): string => (name === "ping" ? "+PONG\r\n" : "$2\r\nhi\r\n");
const request = { name: "KV.GET", words: ["key"], timeoutMs: 300, repeatable: true };

describe("a connection", () => {
  test("returns bytes, numbers, nulls, and lists unchanged", async () => {
    const server = await fake((name) =>
      name === "ping" ? "+PONG\r\n" : "*4\r\n$2\r\n\x00\x01\r\n:7\r\n$-1\r\n*1\r\n+x\r\n",
    );
    const connection = await Connection.open(server);
    const reply = await connection.call(1000, "ANY");
    expect(reply).toEqual([Buffer.of(0, 1), 7, null, [Buffer.from("x")]]);
    connection.close();
  });

  test("fails to open if the server refuses, hangs, or disconnects", async () => {
    await expect(Connection.open("127.0.0.1:1")).rejects.toThrow(Unanswered);
    await expect(Connection.open(await fake(() => ""))).rejects.toThrow("no response within 1 s");
    await expect(Connection.open(await fake(() => null))).rejects.toThrow(Unanswered);
  });
});

describe("a request", () => {
  test("selects its namespace first, and is not sent if the selection gets no reply", async () => {
    const hangs = await fake((name) => (name === "kv.use" ? null : pong(name)));
    const said: string[] = [];
    const answers = await fake((name) => {
      said.push(name);
      return name === "kv.use" ? "+OK\r\n" : pong(name);
    });
    const put = { ...request, name: "KV.PUT", namespace: "carts", repeatable: false };
    expect(await ask([hangs, answers], put)).toMatchObject({ server: answers });
    expect(said).toEqual(["ping", "kv.use", "kv.put"]);
    const refuses = await fake((name) => (name === "kv.use" ? "-ERR no namespace 'x'\r\n" : pong(name)));
    await expect(ask([refuses, answers], put)).rejects.toThrow("ERR no namespace 'x'");
  });

  test("fails over to the next member when one does not respond", async () => {
    const hangsUp = await fake((name) => (name === "ping" ? "+PONG\r\n" : null));
    const hangs = await fake((name) => (name === "ping" ? "+PONG\r\n" : ""));
    const loads = await fake((name) => (name === "ping" ? "+PONG\r\n" : "-LOADING in a moment\r\n"));
    const good = await fake(pong);
    const answer = await ask(["127.0.0.1:1", hangsUp, hangs, loads, good], request);
    expect(answer).toEqual({ server: good, reply: Buffer.from("hi") });
  });

  test("retries a member that timed out if no other member responds", async () => {
    let pings = 0;
    const slow = await fake((name) => (name === "ping" && pings++ === 0 ? "" : pong(name)));
    expect(await ask([slow, "127.0.0.1:1"], request)).toMatchObject({ server: slow });
    expect(pings).toBe(2);
  });

  test("fails with a list of all members tried if none responds", async () => {
    const hangsUp = await fake(() => null);
    const failure = await ask(["127.0.0.1:1", hangsUp], request).catch((error: unknown) => error);
    expect(failure).toBeInstanceOf(Failure);
    expect(failure).toMatchObject({ exitCode: EXIT.unreachable, code: "UNREACHABLE" });
    expect(String(failure)).toMatch(new RegExp(`127\\.0\\.0\\.1:1: .*; ${hangsUp}: `));
  });

  test("that is not idempotent fails over only before it is sent; afterward its outcome is unknown", async () => {
    const hangsUp = await fake((name) => (name === "ping" ? "+PONG\r\n" : null));
    let asked = 0;
    const other = await fake((name) => {
      if (name !== "ping") asked++;
      return pong(name);
    });
    const put = { ...request, name: "KV.PUT", repeatable: false };
    await expect(ask([hangsUp, other], put)).rejects.toMatchObject({ exitCode: EXIT.unknown });
    expect(asked).toBe(0);
    await expect(ask(["127.0.0.1:1", other], put)).resolves.toMatchObject({ server: other });
    expect(asked).toBe(1);
  });

  test("is not retried on another member after a rejection", async () => {
    const refuses = await fake((name) => (name === "ping" ? "+PONG\r\n" : "-TOOLARGE the value\r\n"));
    const good = await fake(pong);
    await expect(ask([refuses, good], request)).rejects.toMatchObject({
      exitCode: EXIT.refused,
      code: "TOOLARGE",
      message: "TOOLARGE: the value",
    });
  });
});

test("definite errors exit with the refused code, and indefinite errors with the unknown code", () => {
  for (const [code, info] of Object.entries(OUTCOMES)) {
    if (code === "OK") continue;
    const special = new Map<string, number>([
      ["LOADING", EXIT.unreachable],
      ["CONDITION", EXIT.no],
    ]);
    const expected = special.get(code) ?? (info.definite ? EXIT.refused : EXIT.unknown);
    expect([code, failureOf(`${info.resp} words`).exitCode]).toEqual([code, expected]);
  }
  expect(failureOf("NOAUTH words").exitCode).toBe(EXIT.refused);
});

test.each([
  { reachable: false, asked: 1 },
  { reachable: true, asked: 2 },
])(
  "the CLI waits for an unresponsive member only if its peers can reach it: $reachable",
  async ({ reachable, asked }) => {
    const silent = await fake(() => "");
    const observer: string = await fake((name) => {
      const rows = JSON.stringify([
        memberRow(1, { resp: observer }),
        memberRow(2, { resp: silent, reachable }),
      ]);
      return name === "ping" ? "+PONG\r\n" : `$${rows.length}\r\n${rows}\r\n`;
    });
    const results = await queryEachMember([observer], (server) => Promise.resolve(server));
    expect(results.filter(({ answer }) => answer !== null)).toHaveLength(asked);
  },
);

describe("failover", () => {
  const LONG_TIMEOUT_MS = 600_000;

  test("members are tried round-robin, with failed members last", async () => {
    const [failover, dead] = [new Failover(), "127.0.0.1:1"];
    await expect(failover.at(dead, LONG_TIMEOUT_MS, () => Promise.resolve())).rejects.toThrow(Unanswered);
    expect(failover.byHealth([dead, "a", "b"])).toEqual(["a", "b", dead]);
    const turns = [1, 2, 3].map(() => failover.roundRobin(["a", "b"]).join());
    expect(turns).toEqual(["a,b", "b,a", "a,b"]);
  });

  test("a connection is shared until a reply is missing, and closed when its last request has ended", async () => {
    const server = await fake((name) => (name === "ping" ? "+PONG\r\n" : ""));
    const failover = new Failover();
    const used = (): Promise<Connection> =>
      failover.at(server, LONG_TIMEOUT_MS, (each) => Promise.resolve(each));
    const first = await used();
    await failover.at(server, LONG_TIMEOUT_MS, async (connection) => {
      expect(connection).toBe(first);
      const silent = failover.at(server, LONG_TIMEOUT_MS, () =>
        Promise.reject(new Unanswered(server, "", true)),
      );
      await expect(silent).rejects.toThrow(Unanswered);
      expect(await used()).not.toBe(first);
      expect(await first.call(LONG_TIMEOUT_MS, "PING")).toEqual(Buffer.from("PONG"));
    });
    await expect(first.call(LONG_TIMEOUT_MS, "PING")).rejects.toThrow(Unanswered);
    failover.close();
    await expect(used()).rejects.toThrow("the command has ended");
  });
});
