/**
 * Runs each library of docs/reference/libraries.md, unmodified and with only the settings of its row: while
 * one of three members hangs, and in each of three regions that are partitioned from each other.
 *
 * A check (`libraries/checks.mjs` and its like) is a process that repeats one round, with new keys each time.
 * It prints a line after its first round, and the member is paused in the midst of the next ones. Its
 * standard input is then closed, after which it runs one more whole round.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { eventually, LocalCluster, needs, orHang } from "@kvorum/testkit";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import {
  BATCH_DATABASE,
  LIBRARIES,
  type Library,
  installLibraries,
  stepInRegions,
} from "./libraries.fixture.ts";
import { field } from "../../fixtures/requests.fixture.ts";

let cluster: LocalCluster;

beforeAll(() => installLibraries());

async function start(regions: number, ...namespaces: string[]): Promise<void> {
  const options = namespaces.flatMap((namespace) => ["--namespace", namespace]);
  cluster = await LocalCluster.start({ regions, options });
  // The longest timeout, so that a busy machine fails no request. One that waits for an unavailable member
  // still fails.
  for (const member of cluster.members) cluster.configure(member, "limits: { requestTimeoutMs: 60000 }");
  await cluster.do("stop", ...cluster.members);
  await cluster.clearFaults();
  const client = await cluster.connected(1);
  if (regions > 1) await eventually(() => client.call("KV.ADMIN", "SET-NAMESPACE", "app", "DATABASE", "1"));
  await eventually(() =>
    client.call("KV.ADMIN", "SET-NAMESPACE", "cache", "MULTI-KEY", "batch", "DATABASE", BATCH_DATABASE),
  );
  for (const member of cluster.members) {
    const other = await cluster.connected(member);
    for (const database of [1, BATCH_DATABASE]) await eventually(() => other.select(database));
  }
}

function urlOf(member: number): string {
  return `redis://127.0.0.1:${cluster.port(member)}`;
}

/**
 * For each member of the region of `member`, a hash tag whose keys have it as their first replica, and so as
 * their proposer.
 */
async function tagsAt(member: number): Promise<string[]> {
  const client = await cluster.connected(member);
  const tags = new Map<unknown, string>();
  for (let tag = 0; tags.size < 3; tag++) {
    const [first] = field(await client.call("KV.EXPLAIN", `{${tag}}`), "replicas") as unknown[];
    tags.set(first, `{${tag}}`);
  }
  return [...tags.values()];
}

/**
 * Runs a library's check at the member `first` and the next one. `disturb` is called after the first round.
 */
async function runCheck(
  library: Library,
  database: number,
  first: number,
  disturb?: () => Promise<void>,
): Promise<unknown> {
  const urls = [first, first + 1].map((member) => `${urlOf(member)}/${database}`);
  const [program, ...words] = library.language.check;
  const check = spawn(program, [...words, library.name, ...urls, ...(await tagsAt(first))]);
  onTestFinished(() => void check.kill("SIGKILL"));
  const ended = Promise.all([once(check, "exit"), text(check.stderr)]);
  await orHang("the first round has ended", Promise.race([once(check.stdout, "data"), ended]));
  await disturb?.();
  check.stdin.end();
  const [, errors] = await orHang("the last round has ended", ended);
  return { code: check.exitCode, errors, died: cluster.died() };
}

const PASSED = { code: 0, errors: "", died: [] };

describe("while a member hangs", () => {
  beforeAll(() => start(1, "cache:lww"));
  afterAll(() => cluster.dispose());

  for (const library of LIBRARIES)
    for (const database of library.databases)
      test(`${library.name} works in database ${database}`, needs(...library.language.needs), async () => {
        await cluster.clearFaults();
        expect(await runCheck(library, database, 1, () => cluster.do("pause", 3))).toEqual(PASSED);
      });
});

describe("beside a large database", () => {
  const BATCHES = Array.from({ length: 50 }, (_, batch) =>
    Array.from({ length: 1_000 }, (__, i) => `key:${batch}:${i}`),
  );

  async function largeDatabase() {
    const client = await cluster.connected(1);
    await client.select(BATCH_DATABASE);
    return client;
  }

  beforeAll(async () => {
    await start(1, "cache:lww");
    const client = await largeDatabase();
    for (const keys of BATCHES) await client.mset(keys.flatMap((key) => [key, "v"]));
  });
  afterAll(() => cluster.dispose());

  for (const library of LIBRARIES.filter(({ name }) => /^(Rails|Flask)/.test(name)))
    for (const database of [0, 1])
      test(
        `${library.name} clears database ${database}, and no other`,
        needs(...library.language.needs),
        async () => {
          expect(await runCheck(library, database, 1)).toEqual(PASSED);
          expect(await (await largeDatabase()).exists(BATCHES[0] ?? [])).toBe(1_000);
        },
      );
});

describe("in merge namespaces of three regions", () => {
  /** The first member of each region. */
  const FIRSTS = [1, 4, 7];

  beforeAll(() => start(3, "default:merge", "cache:merge", "app:merge"));
  afterAll(() => cluster.dispose());

  async function cutRegions(): Promise<void> {
    for (const a of cluster.members)
      for (const b of cluster.members) if (Math.ceil(a / 3) < Math.ceil(b / 3)) await cluster.cut(a, b);
  }

  test("after a network partition, rate limiter counts add up and a logout persists", async () => {
    const urls = FIRSTS.map(urlOf);
    const untilAllSee = (seen: object): Promise<void> =>
      eventually(async () => expect(await stepInRegions("read", urls)).toMatchObject([seen, seen, seen]));
    await stepInRegions("login", urls);
    await untilAllSee({ user: "ann", hits: [null, 1, expect.toBeOneOf([null, 0])] });
    await cutRegions();
    expect(await stepInRegions("apart", urls)).toEqual([
      { user: "ann", hits: [1, 2, 1], expire: true },
      { user: null, hits: [2, 3, 2], expire: true },
      { user: "ann", hits: [3, 4, 3], expire: true },
    ]);
    await cluster.clearFaults();
    // rate-limit-redis begins a window with `SET key 1`, which is no increment: the first hits of three
    // regions count as one.
    await untilAllSee({ user: null, hits: [6, 7, 4], expire: true });
  });

  describe("that are partitioned", () => {
    beforeAll(async () => {
      const [here, there] = [await cluster.connected(1), await cluster.connected(4)];
      await eventually(() => here.call("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all"));
      await eventually(() => there.auth("app", "secret"));
      await cutRegions();
    });

    test("a member that restarts is ready, and retains its users and scripts", async () => {
      const digest = await (await cluster.connected(5)).script("LOAD", "return redis.call('incr', KEYS[1])");
      await cluster.do("kill", 4);
      await cluster.do("start", 4);
      await cluster.serves([4, 5, 6]);
      expect((await fetch(`http://127.0.0.1:${cluster.port(4) + 100}/readyz`)).status).toBe(200);
      const client = await cluster.connected(4);
      expect(await client.auth("app", "secret")).toBe("OK");
      // A busy machine may exceed the one second that a member waits for a script.
      expect(await eventually(() => client.evalsha(String(digest), 1, "restarts"))).toBe(1);
    });

    // All isolated regions behave alike, so the libraries take turns.
    for (const [at, library] of LIBRARIES.entries())
      test(`${library.name} works in region ${(at % 3) + 1}`, needs(...library.language.needs), async () => {
        for (const database of library.databases)
          expect(await runCheck(library, database, FIRSTS[at % 3] ?? 1)).toEqual(PASSED);
      });
  });
});
