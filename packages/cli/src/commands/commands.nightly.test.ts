/**
 * Tests the output and exit codes of `kvorum get`, `put`, `status` and other commands against a running
 * cluster.
 */
import { eventually } from "@kvorum/testkit";
import { readFileSync, writeFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { Connection } from "../client/connection.ts";
import { objectOf } from "../shell/json.ts";
import { clusterForFile } from "../fixtures/kvorum-process.fixture.ts";
import { some, textLike } from "../fixtures/matching.fixture.ts";

const { sandbox, base } = await clusterForFile("--namespace", "carts:siblings", "--namespace", "logins:lww");

const field = (value: unknown, name: string): unknown => objectOf(value, "it")[name];

/** What `kvorum explain` prints if all three replicas hold the same value. */
const ONE_VERSION =
  /\n\nmember-\d, member-\d, member-\d\n {2}value written by member-\d at \S+Z\n {2}version vector: /;

describe("values", () => {
  test("are put, read and deleted", async () => {
    const put = await sandbox.run("put", "fruit", "apple");
    expect(put.code).toBe(0);
    expect(put.out).toMatch(/^fruit is stored\n {2}replicas +[23] \(members /);
    expect(put.out).toMatch(/\n {2}context +\S+\n$/);
    expect(await sandbox.run("get", "fruit")).toEqual({ code: 0, out: "apple\n", err: "" });
    expect(await sandbox.run("delete", "fruit")).toMatchObject({
      code: 0,
      out: textLike(/^fruit is deleted\n/),
    });
    expect(await sandbox.run("get", "fruit")).toEqual({ code: 1, out: "", err: "fruit does not exist\n" });
    expect((await sandbox.run("delete", "never")).code).toBe(1);
  });

  test("can be written conditionally, with exit code 1 if the condition is not met", async () => {
    expect((await sandbox.run("put", "lock", "ann", "--if-absent")).code).toBe(0);
    expect(await sandbox.run("put", "lock", "ben", "--if-absent")).toMatchObject({
      code: 1,
      out: "",
      err: textLike(/^kvorum: CONDITION: the condition was not met; nothing was written; /),
    });
    expect((await sandbox.run("put", "lock", "ben", "--if-value", "ann")).code).toBe(0);
    expect(await sandbox.run("get", "lock", "--serial")).toEqual({ code: 0, out: "ben\n", err: "" });
    const context = String(field(await sandbox.json("get", "lock", "--serial"), "context"));
    expect((await sandbox.run("delete", "lock", "--if-value", "ann")).code).toBe(1);
    expect((await sandbox.run("put", "lock", "eve", "--if-context", context)).code).toBe(0);
    expect((await sandbox.run("delete", "lock", "--if-context", context)).code).toBe(1);
    expect((await sandbox.run("delete", "lock", "--if-present")).code).toBe(0);
    expect((await sandbox.run("get", "lock", "--serial")).code).toBe(1);
  });

  test("round-trip as raw bytes through standard input and output", async () => {
    const bytes = Buffer.from(Array.from({ length: 70_000 }, (_, i) => (i * i) % 256));
    writeFileSync(sandbox.path("photo"), bytes);
    const piped = { shell: "exec <photo" };
    for (const words of [
      ["put", "photo"],
      ["put", "photo", "-", "--w", "all"],
    ])
      expect((await sandbox.begin(words, piped).ended).code).toBe(0);
    const back = sandbox.begin(["get", "photo", "--raw"], { shell: "exec >back" });
    expect((await back.ended).code).toBe(0);
    expect(readFileSync(sandbox.path("back")).equals(bytes)).toBe(true);
    // Without a redirect, standard input is empty. That counts as a value only with an explicit `-`.
    expect(await sandbox.run("put", "photo")).toMatchObject({
      code: 2,
      err: textLike("nothing was written"),
    });
    expect((await sandbox.run("put", "photo", "-")).code).toBe(0);
    expect((await sandbox.run("get", "photo")).out).toBe("\n");
  });

  test("that are read frequently appear in hotkeys, with rates summed across members", async () => {
    const clients = await Promise.all([1, 2].map((id) => Connection.open(`127.0.0.1:${base + id}`)));
    let isAsking = true;
    const asking = clients.map(async (client) => {
      while (isAsking) await client.call(5_000, "GET", "news");
    });
    await eventually(async () => {
      const { code, out } = await sandbox.run("hotkeys");
      expect([code, out]).toEqual([0, textLike(/^reads\/s +namespace +key\n *\d+ +default +news\n\n/)]);
    });
    expect(await sandbox.json("hotkeys")).toMatchObject({ reads: [{ namespace: "default", key: "news" }] });
    isAsking = false;
    await Promise.all(asking);
    for (const client of clients) client.close();
  });

  test("that are overwritten unread are listed", async () => {
    const read = await sandbox.json("get", "basket");
    const context = String(field(read, "context"));
    for (const value of ["pear", "plum"]) await sandbox.run("put", "basket", value, "--context", context);
    expect(await sandbox.run("conflicts", "basket")).toEqual({
      code: 0,
      out: "no conflicts recorded\n",
      err: "",
    });
    expect((await sandbox.run("put", "basket", "both", "--w", "all")).code).toBe(0);
    const { out } = await sandbox.run("conflicts");
    expect(out).toMatch(/ default +basket +overwritten +plum\n/);
    expect(out).toMatch(/ default +basket +overwritten +pear\n/);
    expect(await sandbox.json("conflicts", "basket", "--count", "1")).toMatchObject({
      conflicts: [{ key: "basket", kind: "overwritten", version: "value", value: textLike(/^(pear|plum)$/) }],
      unavailable: [],
      cursor: textLike(/^\d+\.\d\.\d+$/),
    });
  });

  test("are printed as JSON with receipts, binary data, and expiration times", async () => {
    const put = await sandbox.json(
      "put",
      "json",
      "värde",
      "--w",
      "all",
      "--durability",
      "os",
      "--ttl-ms",
      "3600000",
    );
    expect(field(put, "receipt")).toMatchObject({
      w: 3,
      replicas: some(Array),
      zones: some(Array),
      epoch: 1,
    });
    const got = await sandbox.json("get", "json", "--r", "all");
    expect(got).toMatchObject({
      key: "json",
      found: true,
      versions: [{ value: "värde", dot: textLike(/^\d+\.\d+\.\d+$/), expiryMs: some(Number) }],
      tombstones: 0,
      receipt: { r: 3, epoch: 1 },
    });
    expect(await sandbox.json("get", "nothing")).toMatchObject({ found: false, versions: [] });
    expect(await sandbox.json("delete", "json")).toMatchObject({
      existed: true,
      receipt: { fsynced: some(Number) },
    });
  });

  test("that conflict are shown side by side, and resolved with their context", async () => {
    const context = String(field(await sandbox.json("get", "cart"), "context"));
    expect((await sandbox.run("put", "cart", "apples", "--context", context)).code).toBe(0);
    expect((await sandbox.run("put", "cart", "pears\u001b[2J", "--context", context)).code).toBe(0);
    const both = await sandbox.run("get", "cart");
    expect(both.code).toBe(0);
    expect(both.out).toContain("cart has 2 concurrent values, newest first");
    // Escape sequences in a stored value must not reach the reader's terminal unescaped.
    expect(both.out).toContain("pears\\u001b[2J");
    const raw = await sandbox.run("get", "cart", "--raw");
    expect(raw).toMatchObject({ code: 4, out: "", err: textLike("cart has 2 concurrent values, but") });
    const token = /--context (\S+)/.exec(both.out)?.[1] ?? "";
    expect((await sandbox.run("put", "cart", "both", "--context", token)).code).toBe(0);
    expect((await sandbox.run("get", "cart")).out).toBe("both\n");
    const other = await sandbox.run("put", "basket", "both", "--context", token);
    expect(other).toMatchObject({ code: 4, err: textLike(/^kvorum: BADCONTEXT: /) });
  });

  test("that exceed a limit cause exit code 4 and an error that names the limit", async () => {
    const key = await sandbox.run("put", "k".repeat(4097), "v");
    expect(key).toMatchObject({
      code: 4,
      err: textLike(/TOOLARGE: key is 4097 bytes, the limit is 4096/),
    });
    expect((await sandbox.run("put", "k".repeat(4096), "v")).code).toBe(0);
    const replicas = await sandbox.run("get", "fruit", "--r", "8");
    expect(replicas).toMatchObject({
      code: 4,
      err: textLike(
        "R must be 'one', 'quorum', 'local_quorum', 'each_quorum', 'all' or a number from 1 to 3",
      ),
    });
  });
});

describe("another namespace", () => {
  const carts = ["--namespace", "carts"];

  test("has keys of its own", async () => {
    expect((await sandbox.run("put", "pet", "cat")).code).toBe(0);
    expect((await sandbox.run("put", "pet", "dog", "--w", "all", ...carts)).code).toBe(0);
    expect(await sandbox.run("get", "pet", ...carts)).toEqual({ code: 0, out: "dog\n", err: "" });
    expect((await sandbox.run("get", "pet")).out).toBe("cat\n");
    const explained = await sandbox.run("explain", "pet", ...carts);
    expect(explained.out).toMatch(ONE_VERSION);
    expect((await sandbox.run("delete", "pet", ...carts)).code).toBe(0);
    expect((await sandbox.run("get", "pet", ...carts)).code).toBe(1);
    expect((await sandbox.run("get", "pet")).out).toBe("cat\n");
  });

  test("has conflicts of its own", async () => {
    const logins = ["--namespace", "logins"];
    const context = String(field(await sandbox.json("get", "anna", ...logins), "context"));
    for (const value of ["monday", "tuesday"])
      await sandbox.run("put", "anna", value, "--context", context, "--w", "all", ...logins);
    const { out } = await sandbox.run("conflicts", "anna", ...logins);
    expect(out).toMatch(/ logins +anna +concurrent +monday\n/);
    expect((await sandbox.run("conflicts", "anna")).out).toBe("no conflicts recorded\n");
    expect((await sandbox.run("conflicts", ...logins)).out).toMatch(/ logins +anna +concurrent +monday\n/);
    expect((await sandbox.run("conflicts", ...carts)).out).not.toContain("anna");
    // The newest entries are those of logins, so the first pages have no match.
    expect((await sandbox.run("conflicts", "--namespace", "default", "--count", "1")).out).toContain(
      " default ",
    );
  });

  test.each([
    [["get", "pet"]],
    [["put", "pet", "cat"]],
    [["delete", "pet"]],
    [["explain", "pet"]],
    [["conflicts"]],
  ])("that does not exist makes %j list the existing namespaces", async (words) => {
    expect(await sandbox.run(...words, "--namespace", "cart")).toEqual({
      code: 4,
      out: "",
      err: "kvorum: ERR no namespace 'cart'; this cluster has default, carts, logins\n",
    });
  });
});

describe("the cluster", () => {
  test("reports its status, with exit code 0 when healthy", async () => {
    const status = await sandbox.run("status");
    expect(status.code).toBe(0);
    for (const name of ["member-1", "member-2", "member-3"]) {
      // A healthy cluster's output reports no problems.
      expect(status.out).not.toContain("error:");
      expect(status.out).toMatch(new RegExp(`${name} +127\\.0\\.0\\.1:\\d+ +serving `));
    }
    expect(await sandbox.json("status")).toMatchObject({
      healthy: true,
      errors: [],
      members: [
        {
          name: "member-1",
          answered: true,
          status: {
            state: "serving",
            epoch: 1,
            process: { pid: some(Number) },
            clients: { connections: some(Number) },
          },
        },
        {},
        {},
      ],
    });
  });

  test("can be watched, with a JSON document on each line", async () => {
    const watching = sandbox.begin(["status", "--watch", "--json"]);
    await eventually(() => expect(watching.out.split("\n").length).toBeGreaterThan(2));
    watching.child.kill("SIGINT");
    const [first = "", second = ""] = (await watching.ended).out.split("\n");
    for (const line of [first, second])
      expect(JSON.parse(line)).toMatchObject({ at: some(String), healthy: true, members: [{}, {}, {}] });
  });

  test("has a background budget that can be set while it runs", async () => {
    const before = await sandbox.run("budget");
    expect(before.out).toMatch(/^member +operations\/s +limit /);
    expect(before.out).toMatch(/\nmember-3 +[0-9]+ +10000 /);
    const set = await sandbox.json("budget", "--rate", "500", "--bytes", "1000000");
    expect(set).toMatchObject(
      [1, 2, 3].map(() => ({ budget: { operationsRateMax: 500, bytesRateMax: 1_000_000 } })),
    );
    const one = await sandbox.json("budget", "--rate", "700", "--server", `localhost:${base + 2}`);
    expect(one).toMatchObject([
      { name: "member-2", budget: { operationsRateMax: 700, bytesRateMax: 1_000_000 } },
    ]);
    expect((await sandbox.run("budget", "--rate", "0")).code).toBe(2);
  });

  test("has members, namespaces and a ring", async () => {
    const members = await sandbox.run("members");
    expect(members.out).toMatch(
      / 2 {2}member-2 {2}host-2 {2}zone-2 {2}127\.0\.0\.1:\d+2 {2}:\d+2 +:\d+2 +yes +256\n/,
    );
    expect(await sandbox.json("members")).toHaveLength(3);
    const namespaces = await sandbox.run("namespace", "list");
    expect(namespaces.out).toMatch(
      / 1 {2}default +siblings +3 +a zone\n +2 {2}carts +siblings +3 +a zone\n +3 {2}logins +lww +3 +a zone\n$/,
    );
    expect(await sandbox.json("namespace", "list")).toMatchObject([
      { name: "default" },
      { name: "carts" },
      { name: "logins" },
    ]);
    const ring = await sandbox.run("ring");
    expect(ring.out).toContain("256 partitions, replication factor 3; members: 3, zones: 3");
    expect(ring.out).toMatch(/2 {2}member-2 {2}zone-2 {2}host-2 +256 +256\.0 +8[56]/);
    expect(ring.out).toMatch(/\n {4}192 {2}[123]{64}\n$/);
    expect(await sandbox.json("ring")).toMatchObject({ partitions: 256, replicas: 3 });
  });

  test("shows where a key is stored and what each replica holds", async () => {
    const place = await sandbox.run("ring", "greeting");
    expect(place.out).toMatch(/^greeting: slot 12714, partition 198, epoch 1\n/);
    expect(place.out).toMatch(/\nreplica 1 +member-\d/);
    expect(await sandbox.json("ring", "greeting")).toMatchObject({ slot: 12_714, partition: 198 });
    expect((await sandbox.run("put", "greeting", "hello", "--w", "all")).code).toBe(0);
    const explained = await sandbox.run("explain", "greeting");
    expect(explained.code).toBe(0);
    expect(explained.out).toContain("All 3 replicas are in sync.");
    expect(explained.out).toMatch(ONE_VERSION);
    expect(await sandbox.json("explain", "greeting")).toMatchObject({ equal: true, views: [{}, {}, {}] });
  });

  test("creates a namespace online, and members that were down receive it later", async () => {
    expect((await sandbox.run("dev", "kill", "3")).code).toBe(0);
    expect(await sandbox.run("namespace", "create", "wishes", "--policy", "lww")).toEqual({
      code: 0,
      out: "namespace wishes is ready, with policy lww and 3 replicas\n",
      err: "",
    });
    expect((await sandbox.run("put", "ann", "a boat", "--namespace", "wishes")).code).toBe(0);
    expect((await sandbox.run("dev", "start", "3")).code).toBe(0);
    const third = ["--namespace", "wishes", "--server", `127.0.0.1:${base + 3}`];
    await eventually(async () => expect((await sandbox.run("get", "ann", ...third)).out).toBe("a boat\n"));
    const taken = await sandbox.run("namespace", "create", "wishes", "--policy", "strong");
    expect(taken).toMatchObject({
      code: 4,
      err: textLike("already exists, with policy 'lww' and replication factor 3"),
    });
  });

  test("reports unavailable members in its output and exit codes", async () => {
    expect((await sandbox.run("dev", "kill", "1")).code).toBe(0);
    // The CLI tries member 1 first and, as it is down, falls back to the next.
    expect((await sandbox.run("get", "greeting")).out).toBe("hello\n");
    const status = await sandbox.run("status");
    expect(status.code).toBe(1);
    expect(status.out).toMatch(/member-1 +127\.0\.0\.1:\d+1 +no response\n/);
    expect(status.out).toMatch(
      /: 2 of 3 members are serving\n\n {2}error: member-1 is not responding at [^ ]+, and its peers\s+cannot\s+reach\s+it\n {2}next: /,
    );
    const explained = await sandbox.run("explain", "greeting");
    expect(explained).toMatchObject({ code: 1, out: textLike("2 of 3 replicas responded.") });
    const named = await sandbox.run("get", "greeting", "--server", `127.0.0.1:${base + 1}`);
    expect(named.code).toBe(3);

    expect((await sandbox.run("dev", "kill", "2")).code).toBe(0);
    for (const words of [
      ["put", "greeting", "again"],
      ["get", "greeting"],
      ["delete", "greeting"],
    ]) {
      const { code, err } = await sandbox.run(...words);
      expect([code, err]).toEqual([
        4,
        textLike(/^kvorum: QUORUM: .*\n {2}next: .*check cluster health with: kvorum status\n$/s),
      ]);
    }
    expect((await sandbox.run("get", "greeting", "--r", "one")).out).toBe("hello\n");
    for (const id of ["1", "2"]) expect((await sandbox.run("dev", "start", id)).code).toBe(0);
    await eventually(async () => expect((await sandbox.run("status")).code).toBe(0));
    expect((await sandbox.run("get", "greeting", "--r", "all")).out).toBe("hello\n");
  });

  test("responds promptly despite a paused member, which is unreachable when addressed directly", async () => {
    expect((await sandbox.run("dev", "pause", "1")).code).toBe(0);
    expect((await sandbox.run("get", "greeting")).out).toBe("hello\n");
    expect((await sandbox.run("get", "greeting", "--server", `127.0.0.1:${base + 1}`)).code).toBe(3);
    expect((await sandbox.run("dev", "resume", "1")).code).toBe(0);
    await eventually(async () => expect((await sandbox.run("status")).code).toBe(0));
  });
});
