/**
 * Keys over HTTP at real members: docs/reference/http.md as it is written, and HTTP during faults and
 * alongside Redis clients.
 */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import {
  eventually,
  installedPackage,
  IS_NIGHTLY,
  needs,
  pause,
  until,
  type LocalCluster,
} from "@kvorum/testkit";
import { expect, test } from "vitest";
import { startCluster } from "../../fixtures/local-cluster.fixture.ts";

function at(site: LocalCluster, member: number, path: string, init: RequestInit = {}): Promise<Response> {
  return fetch(`http://127.0.0.1:${site.base + 100 + member}/v1/kv/${path}`, init);
}

const etagOf = (response: Response): string => response.headers.get("etag") ?? "";

if (IS_NIGHTLY)
  test(
    "the documented commands do what their comments say, with TLS and a password",
    needs("curl"),
    async () => {
      const site = await startCluster("--secure");
      const page = readFileSync(join((await installedPackage()).folder, "docs", "reference/http.md"), "utf8");
      const lines = [...page.matchAll(/^```sh\n(.*?)\n```$/gms)].flatMap(([, block = ""]) =>
        block.split(/\n(?! )/),
      );
      const script = [
        'curl() { command curl --cacert .kvorum/certs/ca.pem -u "default:$(cat .kvorum/password)" "$@"; }',
        ...lines.map(
          (line) =>
            `${line.replace(/localhost:750(\d)/, (_, id) => `https://127.0.0.1:${site.base + 100 + Number(id)}`)}\nprintf '\\0'`,
        ),
      ];
      const printed = execFileSync("bash", ["-ec", script.join("\n")], {
        cwd: site.sandbox.root,
        encoding: "utf8",
      }).split("\0");
      expect(lines.length).toBeGreaterThan(15);
      for (const [index, line] of lines.entries()) {
        const [, comment] = / # (.*)$/.exec(line) ?? [];
        expect([line, printed[index]]).toEqual([
          line,
          comment === undefined ? "" : expect.stringContaining(comment),
        ]);
      }
    },
  );

test("any bytes, receipts, entity tags and listings agree with what Redis clients see", async () => {
  const site = await startCluster("--namespace", "exact:strong", "--namespace", "last:lww");
  const redis = await site.retryingClient(3);
  const bytes = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
  const path = `default/${bytes.toString("hex").replaceAll(/../g, "%$&")}`;
  const large = Buffer.alloc(1024 * 1024, bytes);
  const put = await at(site, 1, `${path}?w=all`, { method: "PUT", body: large });
  expect(put.headers.get("kvorum-receipt")).toMatch(/w=3, replicas=\(\d \d \d\), fallbacks=\(\), fsynced=3/);
  expect((await redis.getBuffer(bytes))?.equals(large)).toBe(true);
  expect(Buffer.from(await (await at(site, 2, path)).arrayBuffer()).equals(large)).toBe(true);
  expect((await at(site, 2, path, { method: "HEAD" })).headers.get("content-length")).toBe(
    String(large.length),
  );

  for (const namespace of ["default", "exact", "last"]) {
    const key = `${namespace}/a%2F..%2Fb`;
    const status = async (method: string, headers: Record<string, string>): Promise<number> =>
      (await at(site, 2, key, { method, headers })).status;
    // The delete comes first, because a refused write that had to be repeated leaves a tombstone, about
    // which the replicas disagree for a moment.
    expect([await status("DELETE", {}), await status("PUT", { "if-match": "*" })]).toEqual([404, 412]);
    const old = etagOf(await at(site, 3, key, { method: "PUT", body: "old" }));
    const tag = etagOf(await at(site, 1, key, { method: "PUT", body: "new" }));
    expect(await status("GET", { "if-none-match": `${old}, W/${tag}` })).toBe(304);
    expect(await status("GET", { "if-none-match": old, "if-match": tag })).toBe(200);
    expect(await status("GET", { "if-match": old })).toBe(412);
    for (const wrong of [old, `W/${tag}`, etagOf(put), '"x"', `${old}, "x"`])
      expect(await status("PUT", { "if-match": wrong })).toBe(412);
    expect([
      await status("PUT", { "if-none-match": tag }),
      await status("DELETE", { "if-none-match": "*" }),
    ]).toEqual([412, 412]);
    expect([
      await status("DELETE", { "if-match": `${old}, ${tag}` }),
      await status("PUT", { "if-none-match": tag }),
    ]).toEqual([204, 201]);
  }

  expect((await at(site, 1, "default/missing?w=all", { method: "DELETE" })).status).toBe(204);

  await redis.hset("profile", "name", "ann");
  const hash = await at(site, 1, "default/profile");
  await at(site, 1, `default/copy?type=${hash.headers.get("kvorum-type")}`, {
    method: "PUT",
    body: await hash.arrayBuffer(),
  });
  expect(await redis.hgetall("copy")).toEqual({ name: "ann" });

  await redis.mset(Object.fromEntries(Array.from({ length: 300 }, (_, n) => [`many:${n}`, "v"])));
  const listed: object[] = [];
  for (let cursor: string | null = "0", page = 0; cursor !== null; page++) {
    const found = (await (await at(site, 1 + (page % 3), `default?count=50&cursor=${cursor}`)).json()) as {
      keys: object[];
      cursor: string | null;
    };
    listed.push(...found.keys);
    ({ cursor } = found);
  }
  expect(listed).toHaveLength(await redis.dbsize());
  expect(listed).toContainEqual({ keyBase64: bytes.toString("base64") });
});

if (IS_NIGHTLY)
  test("If-Match concurrently with INCR loses no increment while members stop, hang, die and join", async () => {
    const site = await startCluster();
    const redis = await site.retryingClient(1);
    await redis.set("count", 0);
    const counts = { done: 0, unknown: 0 };
    let isOver = false;
    const overHttp = async (member: number): Promise<void> => {
      const found = await at(site, member, "default/count").catch(() => null);
      const body = await found?.text().catch(() => null);
      if (found?.status !== 200 || body === null) return new Promise((resolve) => setTimeout(resolve, 50));
      const init = { method: "PUT", body: String(Number(body) + 1), headers: { "if-match": etagOf(found) } };
      const outcome = await at(site, member, "default/count", init)
        .then(async (put) => (put.ok ? "done" : ((await put.json()) as { outcome: string }).outcome))
        .catch(() => "unknown");
      if (outcome === "done" || outcome === "unknown") counts[outcome]++;
    };
    let byIncr = 0;
    const overResp = async (): Promise<void> => {
      await redis.incr("count").then(
        () => byIncr++,
        () => counts.unknown++,
      );
      await new Promise((resolve) => setTimeout(resolve, 100));
    };
    const loops = [...[1, 2, 3, 2].map((member) => () => overHttp(member)), overResp].map(async (step) => {
      for (; !isOver; await pause(IS_NIGHTLY ? 0 : 50)) await step();
    });
    for (const line of [
      "dev stop 2",
      "dev start 2",
      "dev pause 3",
      "dev resume 3",
      "dev kill 2",
      "dev start 2",
      "dev add",
    ]) {
      await site.run(line);
      const { done } = counts;
      await until(`increments continue after ${line}`, async () => counts.done > done + 10);
    }
    isOver = true;
    await Promise.all(loops);
    const count =
      Number(await (await eventually(() => at(site, 4, "default/count?serial=true"))).text()) - byIncr;
    expect(count).toBeGreaterThanOrEqual(counts.done);
    expect(count).toBeLessThanOrEqual(counts.done + counts.unknown);
  });

if (IS_NIGHTLY)
  test("partitioned regions both accept writes, and a later read returns 300", async () => {
    const site = await startCluster("--regions", "2");
    await site.run("dev partition region-1");
    for (const member of [1, 4])
      expect((await at(site, member, "default/cart", { method: "PUT", body: `at ${member}` })).status).toBe(
        204,
      );
    const refused = await at(site, 1, "default/other?w=each_quorum", { method: "PUT" });
    expect([503, 504]).toContain(refused.status);
    await site.run("dev heal");
    await until("both writes have arrived", async () => (await at(site, 2, "default/cart")).status === 300);
    const siblings = await at(site, 2, "default/cart");
    const { versions } = (await siblings.json()) as { versions: { value: string }[] };
    expect(versions.map(({ value }) => value).toSorted()).toEqual(["at 1", "at 4"]);
    const merged = await at(site, 2, "default/cart", {
      method: "PUT",
      body: "both",
      headers: { "if-match": etagOf(siblings) },
    });
    expect(merged.status).toBe(204);
    await until(
      "the merge has arrived",
      async () => (await (await at(site, 5, "default/cart")).text()) === "both",
    );
  });

if (IS_NIGHTLY)
  test(
    "the kvorum dev controls accept only the console's origin, and the demo load survives a member failure",
    needs("curl"),
    async () => {
      const site = await startCluster("--demo");
      const own = `http://127.0.0.1:${site.base + 100}`;
      const json = { "content-type": "application/json" };
      const act = (verb: string, headers: Record<string, string> = json, origin = own): Promise<Response> =>
        fetch(`${origin}/dev/action`, {
          method: "POST",
          headers,
          body: JSON.stringify({ verb, member: "member-1" }),
        });
      type State = {
        members: { state: string }[];
        isolated: string[];
        load: { requests: number; repeated: number; failed: number };
      };
      const state = async (): Promise<State> => (await (await fetch(`${own}/dev/state`)).json()) as State;
      const makesProgress = async (): Promise<void> => {
        const { requests } = (await state()).load;
        await until("the load continues", async () => (await state()).load.requests > requests + 200);
        expect((await fetch(`${own}/v1/kv/default/demo:1`)).status).toBe(200);
      };

      expect((await act("kill", { ...json, origin: "https://evil.example" })).status).toBe(403);
      expect((await act("kill", { ...json, "sec-fetch-site": "same-site" })).status).toBe(403);
      expect((await act("kill", { "content-type": "text/plain" })).status).toBe(415);
      expect((await act("kill", json, `http://127.0.0.1:${site.base + 101}`)).status).toBe(404);
      expect(
        execFileSync("curl", ["-s", "-H", "Host: evil.example", `${own}/dev/state`], { encoding: "utf8" }),
      ).toContain("421");
      expect((await state()).members.map((member) => member.state)).toEqual(["up", "up", "up"]);

      await makesProgress();
      for (const [fault, remedy] of [
        ["pause", "resume"],
        ["isolate", "heal"],
        ["kill", "start"],
      ] as const) {
        expect(await (await act(fault, { ...json, origin: own })).json()).toMatchObject({ ok: true });
        expect((await state()).isolated).toEqual(fault === "isolate" ? ["member-1"] : []);
        await makesProgress();
        expect(await (await act(remedy)).json()).toMatchObject({ ok: true });
      }
      expect((await state()).load.repeated).toBeGreaterThan(0);
      for (const member of [1, 2, 3]) await site.run(`dev kill ${member}`);
      await until("requests fail", async () => (await state()).load.failed > 0);
      expect((await fetch(`${own}/healthz`)).status).toBe(503);
    },
  );
