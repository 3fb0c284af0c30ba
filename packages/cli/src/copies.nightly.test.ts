/** Tests `kvorum verify`, `hints`, `exchanges` and `partitions` while a member misses writes, and after it has caught up. */
import { eventually } from "@kvorum/testkit";
import { describe, expect, test } from "vitest";
import { Connection } from "./client/connection.ts";
import { clusterForFile } from "./kvorum-process.fixture.ts";
import { textLike } from "./matching.fixture.ts";

const KEYS = 2_000;

const { shop, base } = await clusterForFile("--namespace", "carts:siblings");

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

const EQUAL = { compared: 2 * KEYS, different: 0, unreachable: 0, differences: [], unasked: [] };

test("copies of nothing are the same", async () => {
  const { code, out } = await shop.run("verify");
  expect([code, out]).toEqual([0, "0 keys of default, carts: all replicas hold the same.\n"]);
});

describe("while a member is away", () => {
  test("verify names it and ends with 1", async () => {
    await write(0, KEYS);
    expect((await shop.run("dev", "kill", "3")).code).toBe(0);
    await write(KEYS, 2 * KEYS);
    const { code, out } = await shop.run("verify", "--json");
    expect(code).toBe(1);
    expect(JSON.parse(out)).toMatchObject({
      keys: 2 * KEYS,
      compared: 0,
      different: 0,
      unreachable: 1,
      unasked: [{ member: 3, name: "member-3", code: "QUORUM" }],
    });
    const told = await shop.run("verify", "--namespace", "default");
    expect(told).toMatchObject({
      code: 1,
      out: `${2 * KEYS} keys of default: 0 compared at all replicas, 0 differ.\nmember-3 could not be asked about all: no answer; see: kvorum status\n`,
    });
  });

  test("hints say what is kept for it", async () => {
    const { code, out } = await shop.run("hints");
    expect(code).toBe(1);
    expect(out).toMatch(/^member +for +refs +copies +bytes +oldest +delivered +no room +last\n/);
    expect(out).toMatch(/\nmember-1 +member-3 +[1-9]\d* +0 +[\d.]+ K?i?B +\d+s +\d+ +0/);
    expect(out).toMatch(/\nmember-3 +no answer\n$/);
    const { members } = (await shop.json("hints")) as { members: { hints?: { references: number }[] }[] };
    const references = members.flatMap(({ hints = [] }) => hints.map((row) => row.references));
    expect(references.reduce((sum, each) => sum + each, 0)).toBeGreaterThanOrEqual(KEYS);
  });

  test("exchanges and partitions say what the others know, and end with 1", async () => {
    const exchanges = await shop.run("exchanges");
    expect(exchanges).toMatchObject({ code: 1, out: textLike(/member-3 +no answer\n$/) });
    const partitions = await shop.run("partitions");
    expect(partitions).toMatchObject({ code: 1, out: textLike(/\nmember-3: no answer\n$/) });
  });
});

describe("after its return", () => {
  test("verify finds what it has missed, until it has caught up", async () => {
    expect((await shop.run("dev", "start", "3")).code).toBe(0);
    await eventually(async () => expect((await shop.run("verify")).code).toBe(0));
    expect(await shop.json("verify")).toEqual({ keys: 2 * KEYS, ...EQUAL });
    expect((await shop.run("verify")).out).toBe(
      `${2 * KEYS} keys of default, carts: all replicas hold the same.\n`,
    );
  });

  test("hints are watched until nothing is kept", async () => {
    const { code, out } = await shop.run("hints", "--watch");
    expect(code).toBe(0);
    expect(out).toMatch(/\nmember-1 +member-3 +0 +0 +0 B +[1-9]\d* +0 +OK\n/);
  });

  test("exchanges tell that all is proven", async () => {
    await eventually(async () => {
      const proven = { partitions: 256, inSync: 256 };
      const member = { exchanges: [proven, proven] };
      expect(await shop.json("exchanges")).toMatchObject({ members: [member, member, member] });
    });
    const { code, out } = await shop.run("exchanges");
    expect(code).toBe(0);
    expect(out).toMatch(/^member +peer +in sync +verified +exchanges +differed +repaired +last\n/);
    expect(out).toMatch(/\nmember-1 +member-2 +256 of 256 +\d+s +\d+ +\d+ +\d+ +[A-Z]+\n/);
  });

  test("partitions tell the same of all replicas", async () => {
    const { partitions } = (await shop.json("partitions")) as {
      partitions: { copies: { keys: number }[] }[];
    };
    const seen = partitions.map(({ copies }) => copies.map(({ keys }) => keys));
    expect(seen).toHaveLength(256);
    for (const keys of seen) expect(keys).toEqual([keys[0], keys[0], keys[0]]);
    expect(seen.reduce((sum, [keys = 0]) => sum + keys, 0)).toBe(2 * KEYS);
    const { code, out } = await shop.run("partitions");
    expect(code).toBe(0);
    expect(out).toMatch(
      /\n +0 +[123] [123] [123] +\d+ +[\d.]+ K?i?B +64 of 64 +1-2 \d+s, 1-3 \d+s, 2-3 \d+s\n/,
    );
  });

  test("verify of a namespace that is not there names those that are", async () => {
    expect(await shop.run("verify", "--namespace", "cart")).toMatchObject({
      code: 4,
      err: "kvorum: ERR no namespace 'cart'; this cluster has default, carts\n",
    });
  });
});
