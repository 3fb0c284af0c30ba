/**
 * Tests `kvorum verify`, `hints`, `exchanges` and `partitions` while a member misses writes, and after it has
 * caught up.
 */
import { eventually } from "@kvorum/testkit";
import { describe, expect, test } from "vitest";
import { Connection } from "../client/connection.ts";
import { clusterForFile } from "../fixtures/kvorum-process.fixture.ts";
import { textLike } from "../fixtures/matching.fixture.ts";

const KEYS = 2_000;

const { sandbox, base } = await clusterForFile("--namespace", "carts:siblings");

/** Writes the keys numbered `from` to `to - 1` through member 1. */
async function write(from: number, to: number): Promise<void> {
  const connection = await Connection.open(`127.0.0.1:${base + 1}`);
  try {
    // Raise the timeout: all writes are sent at once, which takes long on a busy machine.
    await connection.call(10_000, "KV.DEFAULTS", "TIMEOUT", "60000");
    const keys = Array.from({ length: to - from }, (_, i) => `key-${from + i}`);
    await Promise.all(keys.map((key) => connection.call(60_000, "SET", key, "v".repeat(100))));
  } finally {
    connection.close();
  }
}

const EQUAL = { compared: 2 * KEYS, different: 0, unreachable: 0, differences: [], unavailable: [] };

test("verify succeeds on an empty cluster", async () => {
  const { code, out } = await sandbox.run("verify");
  expect([code, out]).toEqual([0, "0 keys in default, carts: all replicas are in sync.\n"]);
});

describe("while a member is down", () => {
  test("verify reports the member and exits with 1", async () => {
    await write(0, KEYS);
    expect((await sandbox.run("dev", "kill", "3")).code).toBe(0);
    await write(KEYS, 2 * KEYS);
    const { code, out } = await sandbox.run("verify", "--json");
    expect(code).toBe(1);
    expect(JSON.parse(out)).toMatchObject({
      keys: 2 * KEYS,
      compared: 0,
      different: 0,
      unreachable: 1,
      unavailable: [{ member: 3, name: "member-3", code: "QUORUM" }],
    });
    const results = await sandbox.run("verify", "--namespace", "default");
    expect(results).toMatchObject({
      code: 1,
      out: `${2 * KEYS} keys in default: 0 compared across all replicas, 0 differ.\nmember-3 could not be fully checked: no response; see: kvorum status\n`,
    });
  });

  test("hints shows the hints pending for the member", async () => {
    const { code, out } = await sandbox.run("hints");
    expect(code).toBe(1);
    expect(out).toMatch(/^member +target +refs +copies +bytes +oldest +delivered +rejected +last result\n/);
    expect(out).toMatch(/\nmember-1 +member-3 +[1-9]\d* +0 +[\d.]+ K?i?B +\d+s +\d+ +0/);
    expect(out).toMatch(/\nmember-3 +no response\n$/);
    const { members } = (await sandbox.json("hints")) as { members: { hints?: { references: number }[] }[] };
    const references = members.flatMap(({ hints = [] }) => hints.map((row) => row.references));
    expect(references.reduce((sum, each) => sum + each, 0)).toBeGreaterThanOrEqual(KEYS);
  });

  test("exchanges and partitions show the other members' results and exit with 1", async () => {
    const exchanges = await sandbox.run("exchanges");
    expect(exchanges).toMatchObject({ code: 1, out: textLike(/member-3 +no response\n$/) });
    const partitions = await sandbox.run("partitions");
    expect(partitions).toMatchObject({ code: 1, out: textLike(/\nmember-3: no response\n$/) });
  });
});

describe("after the member returns", () => {
  test("verify reports the missed writes until the member has caught up", async () => {
    expect((await sandbox.run("dev", "start", "3")).code).toBe(0);
    await eventually(async () => expect((await sandbox.run("verify")).code).toBe(0));
    expect(await sandbox.json("verify")).toEqual({ keys: 2 * KEYS, ...EQUAL });
    expect((await sandbox.run("verify")).out).toBe(
      `${2 * KEYS} keys in default, carts: all replicas are in sync.\n`,
    );
  });

  test("hints --watch runs until no hints are pending", async () => {
    const { code, out } = await sandbox.run("hints", "--watch");
    expect(code).toBe(0);
    expect(out).toMatch(/\nmember-1 +member-3 +0 +0 +0 B +[1-9]\d* +0 +OK\n/);
  });

  test("exchanges shows that all partitions are in sync", async () => {
    await eventually(async () => {
      const proven = { partitions: 256, inSync: 256 };
      const member = { exchanges: [proven, proven] };
      expect(await sandbox.json("exchanges")).toMatchObject({ members: [member, member, member] });
    });
    const { code, out } = await sandbox.run("exchanges");
    expect(code).toBe(0);
    expect(out).toMatch(/^member +peer +in sync +verified +exchanges +differed +repaired +last result\n/);
    expect(out).toMatch(/\nmember-1 +member-2 +256 of 256 +\d+s +\d+ +\d+ +\d+ +[A-Z]+\n/);
  });

  test("partitions shows the same counts for all replicas", async () => {
    const { partitions } = (await sandbox.json("partitions")) as {
      partitions: { copies: { keys: number }[] }[];
    };
    const seen = partitions.map(({ copies }) => copies.map(({ keys }) => keys));
    expect(seen).toHaveLength(256);
    for (const keys of seen) expect(keys).toEqual([keys[0], keys[0], keys[0]]);
    expect(seen.reduce((sum, [keys = 0]) => sum + keys, 0)).toBe(2 * KEYS);
    const { code, out } = await sandbox.run("partitions");
    expect(code).toBe(0);
    expect(out).toMatch(
      /\n +0 +[123] [123] [123] +\d+ +[\d.]+ K?i?B +64 of 64 +1-2 \d+s, 1-3 \d+s, 2-3 \d+s\n/,
    );
  });

  test("verify with an unknown namespace lists the existing namespaces", async () => {
    expect(await sandbox.run("verify", "--namespace", "cart")).toMatchObject({
      code: 4,
      err: "kvorum: ERR no namespace 'cart'; this cluster has default, carts\n",
    });
  });
});

test("verify opens no more connections for many namespaces than for two", async () => {
  const connection = await Connection.open(`127.0.0.1:${base + 1}`);
  const received = async (): Promise<number> => {
    const info = (await connection.call(10_000, "INFO", "stats")) as Buffer;
    return Number(/total_connections_received:(\d+)/.exec(info.toString())?.[1]);
  };
  const connectionsOfVerify = async (): Promise<number> => {
    const before = await received();
    expect((await sandbox.run("verify")).code).toBe(0);
    return (await received()) - before;
  };
  try {
    const few = await connectionsOfVerify();
    for (let at = 0; at < 10; at++) await connection.call(60_000, "KV.ADMIN", "CREATE-NAMESPACE", `n${at}`);
    expect(await connectionsOfVerify()).toBeLessThanOrEqual(few);
  } finally {
    connection.close();
  }
});
