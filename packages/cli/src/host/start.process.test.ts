/**
 * Tests `kvorum start`: running single members from configuration files, and the errors that prevent a start.
 */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { connect, createServer, type Server } from "node:net";
import { claimPorts, eventually, HANG_MS, IS_NIGHTLY, CliSandbox, type Running } from "@kvorum/testkit";
import { afterAll, afterEach, describe, expect, test } from "vitest";
import { bootstrapCluster } from "../client/bootstrap.ts";

const sandbox = new CliSandbox();
const ports = await claimPorts();
const { base } = ports;
afterEach(() => sandbox.expectNothingLeft());
afterAll(() => {
  sandbox.dispose();
  ports.release();
});

interface ConfigOptions {
  readonly self: number;
  readonly members?: number;
  readonly weight?: number;
  readonly resp?: string;
  readonly more?: string;
}

/** Writes a configuration file and returns its path. */
function config(name: string, { self, members = 1, weight = 100, resp, more = "" }: ConfigOptions): string {
  const lines = Array.from({ length: members }, (_, index) => {
    const id = index + 1;
    const where = `peer: "127.0.0.1:${base + id}", resp: "${resp ?? `127.0.0.1:${base + 5 + id}`}", http: "127.0.0.1:${base + 10 + id}"`;
    return `  - { id: ${id}, name: m${id}, host: h${id}, weight: ${weight}, ${where} }\n`;
  });
  const path = sandbox.path(name);
  writeFileSync(path, `cluster: test\nself: ${self}\nmembers:\n${lines.join("")}${more}`);
  return path;
}

function respOf(id: number): string {
  return `127.0.0.1:${base + 5 + id}`;
}

async function start(path: string, dir: string, shell?: string): Promise<Running> {
  const words = ["start", "--config", path, "--dir", sandbox.path(dir)];
  const running = sandbox.begin(words, shell === undefined ? {} : { shell });
  await Promise.race([
    // "waits" also means that the member accepts clients, although it lacks peers or `kvorum init`.
    eventually(() => expect(running.out).toMatch(/ is ready| is waiting: /)),
    running.ended.then(({ out, err }) => Promise.reject(new Error(`it ended:\n${out}${err}`))),
  ]);
  return running;
}

/**
 * Starts a single-member cluster and initializes it, skipping the seconds that `kvorum init` waits for a lone
 * member.
 */
async function startNew(path: string, dir: string): Promise<Running> {
  const running = await start(path, dir);
  await bootstrapCluster([respOf(1)], HANG_MS, 0);
  return running;
}

async function stop(running: Running): Promise<void> {
  running.child.kill("SIGTERM");
  const { code, err } = await running.ended;
  if (code !== 0) throw new Error(`it ended with ${code}:\n${err}`);
}

const put = (key: string, value: string, id = 1) =>
  sandbox.run("put", key, value, "--server", respOf(id), "--timeout-ms", "5000");
const get = (key: string, id = 1) => sandbox.run("get", key, "--server", respOf(id));

describe("a single member", () => {
  test("serves nothing until kvorum init, also after a restart; a second init changes nothing", async () => {
    const path = config("new.yaml", { self: 1 });
    await stop(await start(path, "new"));
    const member = await start(path, "new");
    expect(member.out).toMatch(/^m1 is waiting: .*kvorum init/);
    expect((await put("a", "early")).err).toMatch(/LOADING: .*kvorum init/);
    await sandbox.init(["--config", path]);
    await member.says("m1 is ready");
    expect((await get("a")).code).toBe(1);
    expect((await put("a", "b")).code).toBe(0);
    const again = await sandbox.run("init", "--config", path);
    expect(again).toMatchObject({ code: 0, out: "test is already initialized; nothing was changed\n" });
    expect((await get("a")).out).toBe("b\n");
    await stop(member);
  });

  if (IS_NIGHTLY)
    test("warns about a peerOverrides entry with an unknown member ID", async () => {
      const path = config("override.yaml", {
        self: 1,
        more: `peerOverrides: { 9: "127.0.0.1:${base + 2}" }\n`,
      });
      const member = await start(path, "override");
      await stop(member);
      expect((await member.ended).err).toMatch(/"override-unused".*peerOverrides contains the ID 9/);
    });

  test("serves, stops on TERM, INT and HUP, and keeps its data across restarts", async () => {
    const path = config("alone.yaml", { self: 1 });
    await stop(await startNew(path, "alone"));
    for (const [round, signal] of (["SIGTERM", "SIGINT", "SIGHUP"] as const).entries()) {
      const member = await start(path, "alone");
      expect(member.out).toBe(`m1 is ready: redis-cli -p ${base + 6}\n`);
      if (round > 0) expect((await get("round")).out).toBe(`${round - 1}\n`);
      expect((await put("round", String(round))).code).toBe(0);
      member.child.kill(signal);
      const { code, err } = await member.ended;
      expect(code).toBe(0);
      expect(
        err
          .trim()
          .split("\n")
          .map((line) => JSON.parse(line) as { event: string; listener?: string })
          // Stalls depend on the machine's load. This member has no peers, so only another test's client can
          // reach its peer port.
          .filter(({ event, listener }) => event !== "loop-stalled" && listener !== "peers")
          .map(({ event }) => event),
      ).toEqual(["ready", "stopping", "stopped"]);
    }
  });

  test("stops while clients write, and retains all acknowledged writes", async () => {
    const path = config("busy.yaml", { self: 1 });
    const member = await startNew(path, "busy");
    const client = connect(base + 6, "127.0.0.1");
    client.on("error", () => {});
    // Track which writes were acknowledged, because a busy machine may refuse some.
    let replies = "";
    client.on("data", (chunk) => (replies += chunk.toString("latin1")));
    const acknowledged = (): number[] =>
      replies.split("\r\n").flatMap((reply, i) => (reply === "+OK" ? [i] : []));
    let sent = 0;
    const writer = setInterval(() => {
      for (let i = 0; i < 200; i++) client.write(`SET key-${sent++} v\r\n`);
    }, 1);
    await eventually(() => expect(acknowledged().length).toBeGreaterThan(1000));
    await stop(member);
    clearInterval(writer);
    client.destroy();
    const again = await start(path, "busy");
    const kept = acknowledged();
    expect(kept.length).toBeLessThan(sent);
    for (const key of [kept[0], kept[Math.floor(kept.length / 2)], kept.at(-1)])
      expect((await get(`key-${key}`)).out).toBe("v\n");
    await stop(again);
  });

  if (IS_NIGHTLY)
    test("reaches a peer through a proxy that only it knows of", async () => {
      const passed: number[] = [];
      const proxy: Server = createServer((socket) => {
        const onward = connect(base + 2, "127.0.0.1");
        socket.on("data", (chunk) => passed.push(chunk.length));
        for (const end of [socket, onward]) end.on("error", () => {});
        socket.pipe(onward).pipe(socket);
      });
      await new Promise<void>((resolve) => proxy.listen(base + 19, "127.0.0.1", resolve));
      const more = `peerOverrides: { m2: "127.0.0.1:${base + 19}" }\n`;
      const paths = [
        config("proxied.yaml", { self: 1, members: 2, more }),
        config("plain.yaml", { self: 2, members: 2 }),
      ];
      const [first, second] = await Promise.all(paths.map((path, i) => start(path, `proxied-${i + 1}`)));
      if (first === undefined || second === undefined) throw new Error("two members have started");
      await sandbox.init(["--server", respOf(1)]);
      await eventually(async () => expect((await sandbox.run("status", "--server", respOf(1))).code).toBe(0));
      expect((await sandbox.run("put", "a", "b", "--w", "all", "--server", respOf(1))).code).toBe(0);
      expect(passed.length).toBeGreaterThan(0);
      await stop(first);
      await stop(second);
      proxy.close();
    });
});

describe("an invalid configuration causes exit code 2 and a clear error", () => {
  test.each([
    ["absent", null, "does not exist; pass the path to kvorum.yaml with --config"],
    ["empty", "", "is empty; the settings cluster and members are required"],
    ["not YAML", "cluster: [\n", "kvorum.yaml:"],
    [
      "with an unknown key",
      "cluster: c\nmembrs: []\n",
      'membrs: is not a known setting; did you mean "members"?',
    ],
  ])("%s", async (_, text, words) => {
    const path = sandbox.path("kvorum.yaml");
    if (text !== null) writeFileSync(path, text);
    const { code, out, err } = await sandbox.run(
      "start",
      "--config",
      text === null ? sandbox.path("absent") : path,
      "--dir",
      sandbox.path("x"),
    );
    expect([code, out]).toEqual([2, ""]);
    expect(err).toContain(words);
    expect(err).not.toContain("    at ");
  });

  test("a directory", async () => {
    const { code, err } = await sandbox.run("start", "--config", sandbox.root, "--dir", sandbox.path("x"));
    expect(code).toBe(2);
    expect(err).toContain("is a directory; specify the configuration file");
  });

  test("with a listener that other machines could reach", async () => {
    const path = config("open.yaml", { self: 1, resp: `10.0.0.1:${base + 6}` });
    const { code, err } = await sandbox.run("start", "--config", path, "--dir", sandbox.path("x"));
    expect(code).toBe(2);
    expect(err).toMatch(
      /open\.yaml:4: members\[0\]\.resp: 10\.0\.0\.1:\d+ can be reached from other machines/,
    );
    expect(err).toContain('set "insecure: true"');
  });
});

describe("a member that cannot start exits with 4 and a clear error", () => {
  test("because another process is using its data directory", async () => {
    const member = await startNew(config("one.yaml", { self: 1 }), "used");
    const other = config("other.yaml", {
      self: 1,
      more: `listen: { peer: "127.0.0.1:${base + 18}", resp: "127.0.0.1:${base + 19}" }\n`,
    });
    const second = await sandbox.run("start", "--config", other, "--dir", sandbox.path("used"));
    expect(second.code).toBe(4);
    expect(second.err).toMatch(/is in use by another process/);
    expect((await put("still", "here")).code).toBe(0);
    await stop(member);
  });

  test("because the data is another member's, or another cluster's", async () => {
    await stop(await start(config("mine.yaml", { self: 1, members: 2 }), "owned"));
    const other = await sandbox.run(
      "start",
      "--config",
      config("yours.yaml", { self: 2, members: 2 }),
      "--dir",
      sandbox.path("owned"),
    );
    expect(other.code).toBe(4);
    expect(other.err).toContain("belongs to member 1 of the cluster 'test'");
    expect(other.err).toContain("not to member 2");
    const path = config("elsewhere.yaml", { self: 1, members: 2 });
    writeFileSync(path, readFileSync(path, "utf8").replace("cluster: test", "cluster: other"));
    const cluster = await sandbox.run("start", "--config", path, "--dir", sandbox.path("owned"));
    expect(cluster.code).toBe(4);
    expect(cluster.err).toContain("not to the cluster 'other'");
  });

  if (IS_NIGHTLY)
    test("because the data path contains unrelated files or is not a directory", async () => {
      mkdirSync(sandbox.path("foreign", "thesis"), { recursive: true });
      const path = config("foreign.yaml", { self: 1 });
      const foreign = await sandbox.run("start", "--config", path, "--dir", sandbox.path("foreign"));
      expect(foreign.code).toBe(4);
      expect(foreign.err).toContain("contains unrelated files (thesis)");
      const none = await sandbox.run("start", "--config", path, "--dir", path);
      expect(none.code).toBe(4);
      expect(none.err).toContain("cannot be used");
      const joining = await sandbox.run("start", "--config", path, "--dir", path, "--join", "127.0.0.1:1");
      expect(joining.code).toBe(2);
      expect(joining.err).toContain("cannot be created");
    });

  if (IS_NIGHTLY)
    test.each([
      ["peer", 1, "peers"],
      ["resp", 6, "redis"],
      ["http", 11, "http"],
    ] as const)(
      "because its %s port is in use, and it releases its data directory",
      async (frontend, offset, use) => {
        const port = base + offset;
        // Hang up on callers: closing the server would wait for a connection that stays open.
        const holder = createServer((socket) => socket.destroy());
        await new Promise<void>((resolve) => holder.listen(port, "127.0.0.1", resolve));
        const path = config(`${frontend}.yaml`, { self: 1 });
        const { code, err } = await sandbox.run(
          "start",
          "--config",
          path,
          "--dir",
          sandbox.path(`${frontend}-port`),
        );
        expect(code).toBe(4);
        expect(err).toMatch(new RegExp(`127\\.0\\.0\\.1:${port} \\(${use}\\) is in use by another process`));
        await new Promise((resolve) => holder.close(resolve));
        await stop(await start(path, `${frontend}-port`));
      },
    );
});

if (IS_NIGHTLY)
  describe("members configured with different member lists", () => {
    test("reject each other, report the difference, and serve no requests", async () => {
      const first = await start(config("light.yaml", { self: 1, members: 2, weight: 100 }), "different-1");
      const second = await start(config("heavy.yaml", { self: 2, members: 2, weight: 200 }), "different-2");
      await eventually(async () => {
        const { code, out } = await sandbox.run("status", "--server", respOf(1));
        expect(code).toBe(1);
        expect(out.replaceAll(/\s+/g, " ")).toMatch(/do not agree on the topology: m1 \/ m2; .*weight/);
      });
      const init = await sandbox.run("init", "--wait-seconds", "0", "--server", respOf(1));
      expect(init.code).toBe(4);
      expect(init.err).toMatch(/nothing was changed: m1 and m2 reject each other: .*weight/);
      const { code, err } = await sandbox.run("put", "a", "b", "--w", "all", "--server", respOf(1));
      expect(code).toBe(3);
      expect(err).toMatch(/LOADING: .*nothing was done/);
      for (const member of [first, second]) {
        expect(member.err).toContain("weight");
        await stop(member);
      }
    });
  });

describe("a disk that is full", () => {
  test("causes writes to be rejected at the reserve, while reads continue", async () => {
    const path = config("reserve.yaml", { self: 1 });
    const before = await startNew(path, "reserve");
    expect((await put("old", "value")).code).toBe(0);
    await stop(before);
    const more = `limits: { diskReserveBytes: ${2 ** 50} }\n`;
    const member = await start(config("full.yaml", { self: 1, more }), "reserve");
    const { code, err } = await put("new", "value");
    expect(code).toBe(4);
    expect(err).toMatch(/^kvorum: DISKFULL: .*nothing was written; free up space or add capacity/);
    expect((await get("old")).out).toBe("value\n");
    expect((await get("new")).code).toBe(1);
    await stop(member);
  });

  test("during a journal write makes the member exit with 70, log the cause, and retain acknowledged writes", async () => {
    const path = config("ending.yaml", { self: 1 });
    await stop(await startNew(path, "ending"));
    // Simulate a full disk portably with a file size limit (`ulimit -f` counts blocks of 512 bytes). Either
    // the journal or the engine may hit the limit first.
    const member = await start(path, "ending", "ulimit -f 512");
    const value = "x".repeat(90_000);
    let written = 0;
    for (;;) {
      const { code } = await put(`key-${written}`, value);
      if (code !== 0) {
        expect([3, 5]).toContain(code);
        break;
      }
      written++;
      expect(written).toBeLessThan(20);
    }
    const { code, err } = await member.ended;
    expect(code).toBe(70);
    const last = JSON.parse(err.trim().split("\n").at(-1) ?? "") as Record<string, string>;
    expect(last).toMatchObject({ level: "fatal", event: "fatal" });
    expect(last["msg"]).toMatch(/EFBIG|File too large/);
    const again = await start(path, "ending");
    for (let i = 0; i < written; i++) expect((await get(`key-${i}`)).out).toBe(`${value}\n`);
    expect((await put("after", "all")).code).toBe(0);
    await stop(again);
  });
});
