/**
 * End-to-end tests of `kvorum dev` with real processes and signals. After each test, /proc is checked for
 * leftover processes.
 */
import { existsSync, mkdirSync, readFileSync, renameSync, statSync } from "node:fs";
import { createServer } from "node:net";
import { eventually } from "@kvorum/testkit";
import { describe, expect, test } from "vitest";
import { sandboxForFile } from "../fixtures/kvorum-process.fixture.ts";
import { textLike } from "../fixtures/matching.fixture.ts";

const { sandbox, base } = await sandboxForFile();

function devArgs(dir: string, ...more: string[]): string[] {
  return ["--dir", dir, "--port-base", String(base), ...more];
}

describe("a local cluster", () => {
  test("prints its addresses and example commands, and the examples work", async () => {
    const dev = await sandbox.dev(...devArgs("first"));
    for (const text of [
      `127.0.0.1:${base + 1}`,
      `redis-cli -p ${base + 3} get greeting`,
      "zone-3",
      "kvorum dev kill 2",
    ]) {
      expect(dev.out).toContain(text);
    }
    const { cluster, pid, members } = sandbox.devJson("first");
    expect(pid).toBe(dev.pid);
    expect(members.map(({ name, state }) => [name, state])).toEqual([
      ["member-1", "up"],
      ["member-2", "up"],
      ["member-3", "up"],
    ]);
    expect(dev.out).toContain(cluster);
    expect(statSync(sandbox.path("first")).mode & 0o077).toBe(0);
    // The supervisor must pass these settings, because thread pool and heap cannot be sized after a process
    // has started.
    const [member] = members;
    const environment = readFileSync(`/proc/${member?.pid ?? 0}/environ`, "utf8");
    expect(environment).toContain("UV_THREADPOOL_SIZE=8");
    expect(environment).toContain("MALLOC_ARENA_MAX=2");
    expect(readFileSync(`/proc/${member?.pid ?? 0}/cmdline`, "utf8")).toContain(
      "--max-semi-space-size=32\0--no-memory-reducer",
    );

    expect((await sandbox.run("put", "greeting", "hello", "--dir", "first")).code).toBe(0);
    for (const { resp } of members) {
      expect(await sandbox.run("get", "greeting", "--server", resp)).toMatchObject({
        code: 0,
        out: "hello\n",
      });
    }
    const { code, out } = await dev.stop();
    expect(code).toBe(0);
    expect(out).toContain("the data is preserved");
    expect(existsSync(sandbox.path("first", "dev.json"))).toBe(false);
  });

  test("keeps its data across restarts, and rejects conflicting options", async () => {
    const again = await sandbox.dev("--dir", "first", "--port-base", String(base));
    expect((await sandbox.run("get", "greeting", "--dir", "first")).out).toBe("hello\n");
    expect((await again.stop("SIGTERM")).code).toBe(0);

    const other = await sandbox.run("dev", ...devArgs("first", "--members", "5"));
    expect(other.code).toBe(2);
    expect(other.err).toContain("created with different options: --members 3, not 5");
    expect(other.err).toMatch(/next: .*--clean/);

    const clean = await sandbox.dev(...devArgs("first", "--members", "1", "--clean", "--yes"));
    expect(clean.out).toContain("1 member of");
    expect((await sandbox.run("get", "greeting", "--dir", "first")).code).toBe(1);
    expect((await clean.stop("SIGHUP")).code).toBe(0);
  });

  test("requires TLS and a password with --secure, and local commands use both automatically", async () => {
    const dev = await sandbox.dev(...devArgs("closed", "--secure", "--members", "1"));
    expect(dev.out).toContain(
      `redis-cli --tls --cacert ${sandbox.path("closed", "certs", "ca.pem")} -p ${base + 1}`,
    );
    expect((await sandbox.run("put", "greeting", "hello", "--dir", "closed")).code).toBe(0);
    const otherServer = ["get", "greeting", "--server", `127.0.0.1:${base + 1}`];
    expect(await sandbox.run(...otherServer)).toMatchObject({ code: 3, err: textLike("--ca FILE") });
    const ca = ["--ca", sandbox.path("closed", "certs", "ca.pem")];
    expect(await sandbox.run(...otherServer, ...ca)).toMatchObject({ code: 4, err: textLike("NOAUTH") });
    const password = ["--password-file", sandbox.path("closed", "password")];
    expect((await sandbox.run(...otherServer, ...ca, ...password)).out).toBe("hello\n");
    expect(dev.out).not.toContain(readFileSync(sandbox.path("closed", "password"), "utf8").trim());
    expect((await dev.stop()).code).toBe(0);
  });

  test("works where paths are too long for a socket", async () => {
    const deep = `${"long-".repeat(30)}/${"path-".repeat(20)}`;
    const dev = await sandbox.dev(...devArgs(deep, "--members", "1"));
    const { control } = sandbox.devJson(deep);
    expect(control).not.toContain(deep);
    expect((await sandbox.run("dev", "stop", "1", "--dir", deep)).out).toBe("member-1 is stopped\n");
    expect((await dev.stop()).code).toBe(0);
    expect(existsSync(control)).toBe(false);
  });
});

describe("members", () => {
  test("are stopped, killed, started, paused and resumed by number or name", async () => {
    const dev = await sandbox.dev(...devArgs("play"));
    const say = (...words: string[]) => sandbox.run("dev", ...words, "--dir", "play");
    const states = () => sandbox.devJson("play").members.map(({ state }) => state);
    const before = sandbox.devJson("play").members.map(({ pid }) => pid);

    expect(await say("kill", "2")).toMatchObject({ code: 0, out: "member-2 was killed (SIGKILL)\n" });
    expect(states()).toEqual(["up", "killed", "up"]);
    expect((await sandbox.run("put", "cart", "apples", "--dir", "play")).code).toBe(0);
    expect((await sandbox.run("get", "cart", "--dir", "play")).out).toBe("apples\n");
    expect(await say("kill", "2")).toMatchObject({ code: 4, err: "kvorum: member-2 is already killed\n" });
    expect(await say("pause", "2")).toMatchObject({
      code: 4,
      err: "kvorum: member-2 is not running: it is killed\n",
    });
    expect(await say("start", "member-2")).toMatchObject({
      code: 0,
      out: textLike(/^member-2 is up \(pid \d+\)\n$/),
    });
    expect(await say("start", "2")).toMatchObject({ code: 4, err: "kvorum: member-2 is already running\n" });

    expect(await say("pause", "3")).toMatchObject({ code: 0, out: "member-3 is paused\n" });
    expect(stateOf(before[2])).toBe("T");
    expect(await say("pause", "3")).toMatchObject({ code: 4 });
    // Retry: until the other members notice the pause, a write sent to the paused member ends with an unknown
    // outcome.
    await eventually(async () => {
      expect((await sandbox.run("put", "cart", "pears", "--dir", "play")).code).toBe(0);
    });
    expect((await sandbox.run("get", "cart", "--dir", "play")).out).toBe("pears\n");
    expect(await say("resume", "3")).toMatchObject({ code: 0, out: "member-3 has resumed\n" });
    expect(await say("resume", "3")).toMatchObject({
      code: 4,
      err: "kvorum: member-3 is not paused: it is up\n",
    });
    expect(stateOf(before[2])).not.toBe("T");

    expect(await say("pause", "1")).toMatchObject({ code: 0 });
    expect(await say("stop", "1")).toMatchObject({ code: 0, out: "member-1 is stopped\n" });
    expect(await say("stop", "1")).toMatchObject({ code: 4, err: "kvorum: member-1 is already stopped\n" });
    expect(await say("stop", "4")).toMatchObject({
      code: 4,
      err: "kvorum: there is no member 4: members are numbered 1 to 3\n",
    });
    const json = await sandbox.run("dev", "start", "1", "--dir", "play", "--json");
    expect(JSON.parse(json.out)).toMatchObject({ ok: true, verb: "start", member: "1" });
    expect(states()).toEqual(["up", "up", "up"]);
    expect(dev.out).toContain("kvorum: member-2 was killed (SIGKILL)\n");
    expect((await dev.stop()).code).toBe(0);
  });

  test("that exit unexpectedly are reported and not restarted", async () => {
    const dev = await sandbox.dev(...devArgs("play"));
    const [, second] = sandbox.devJson("play").members;
    process.kill(second?.pid ?? 0, "SIGKILL");
    await dev.says("member-2 is down: it was terminated by SIGKILL");
    expect(dev.out).toMatch(/restart it with: (npx )?kvorum dev start 2/);
    expect(sandbox.devJson("play").members[1]).toMatchObject({ state: "died", pid: 0 });
    expect((await sandbox.run("dev", "start", "2", "--dir", "play")).code).toBe(0);
    expect((await dev.stop()).code).toBe(0);
  });

  test("that are paused stop along with the others", async () => {
    const dev = await sandbox.dev(...devArgs("play"));
    expect((await sandbox.run("dev", "pause", "1", "--dir", "play")).code).toBe(0);
    expect((await dev.stop("SIGTERM")).code).toBe(0);
  });
});

describe("no process is left behind after", () => {
  test("a Ctrl-C sent to the whole process group", async () => {
    const dev = sandbox.begin(["dev", ...devArgs("ends")], { ownGroup: true });
    await dev.says("Ctrl-C stops every member");
    process.kill(-dev.pid, "SIGINT");
    const { code, out } = await dev.ended;
    expect(code).toBe(0);
    expect(out).not.toContain("is down");
  });

  test("a Ctrl-C during startup", async () => {
    const dev = sandbox.begin(["dev", ...devArgs("ends")], { ownGroup: true });
    await dev.says("starting 3 members");
    process.kill(-dev.pid, "SIGINT");
    expect((await dev.ended).code).toBe(0);
  });

  test("kill -9 of the supervisor, with a member paused", async () => {
    const dev = await sandbox.dev(...devArgs("ends"));
    const { members } = sandbox.devJson("ends");
    expect((await sandbox.run("dev", "pause", "2", "--dir", "ends")).code).toBe(0);
    await dev.stop("SIGKILL");
    await sandbox.expectNothingLeft();
    // Every member has stopped cleanly even without a supervisor, because the guard first resumes the paused
    // one.
    for (const { log } of members)
      expect(readFileSync(log, "utf8").trimEnd().split("\n").at(-1)).toContain('"stopped"');
  });

  test("kill -9 of all processes, followed by an immediate restart", async () => {
    const dev = sandbox.begin(["dev", ...devArgs("ends")], { ownGroup: true });
    await dev.says("Ctrl-C stops every member");
    process.kill(-dev.pid, "SIGKILL");
    await dev.ended;
    const again = await sandbox.dev(...devArgs("ends"));
    expect((await again.stop()).code).toBe(0);
  });

  test("kill -9 of only the supervisor, and a restart while its members are still stopping", async () => {
    const dev = await sandbox.dev(...devArgs("ends"));
    await dev.stop("SIGKILL");
    const again = await sandbox.dev(...devArgs("ends"));
    expect((await again.stop()).code).toBe(0);
  });

  test("the output pipe is closed", async () => {
    const dev = await sandbox.dev(...devArgs("ends"));
    dev.child.stdout?.destroy();
    expect((await sandbox.run("dev", "kill", "1", "--dir", "ends")).code).toBe(0);
    // The message about the killed member could not be written.
    expect((await dev.stop()).code).toBe(6);
  });
});

describe("startup fails with a clear error for", () => {
  test("a cluster that is already running in the directory", async () => {
    const dev = await sandbox.dev(...devArgs("ways", "--members", "1"));
    const second = await sandbox.run("dev", ...devArgs("ways"));
    expect(second.code).toBe(4);
    expect(second.err).toContain(`a cluster is already running in ${sandbox.path("ways")} (pid ${dev.pid})`);
    expect(second.err).toContain("--dir DIR --port-base PORT");
    const clean = await sandbox.run("dev", ...devArgs("ways", "--clean", "--yes"));
    expect(clean.code).toBe(4);
    expect((await sandbox.run("put", "still", "here", "--dir", "ways")).code).toBe(0);
    expect((await dev.stop()).code).toBe(0);
  });

  test("a port that is in use", async () => {
    const holder = createServer();
    await new Promise<void>((resolve) => holder.listen(base + 202, "127.0.0.1", resolve));
    const refused = await sandbox.run("dev", ...devArgs("ports"));
    expect(refused.code).toBe(4);
    expect(refused.err).toContain(`port ${base + 202} (peer port of member-2) is in use by another process`);
    expect(refused.err).toContain("--port-base");
    await new Promise((resolve) => holder.close(resolve));
    // The failed start saved no settings, so different options are accepted now.
    const dev = await sandbox.dev(...devArgs("ports", "--members", "1"));
    expect((await dev.stop()).code).toBe(0);
  });

  test("a directory with unrelated files", async () => {
    mkdirSync(sandbox.path("mine", "thesis"), { recursive: true });
    for (const more of [[], ["--clean", "--yes"]]) {
      const refused = await sandbox.run("dev", ...devArgs("mine", ...more));
      expect(refused.code).toBe(2);
      expect(refused.err).toContain("contains files that do not belong to a kvorum cluster (such as thesis)");
    }
    expect(existsSync(sandbox.path("mine", "thesis"))).toBe(true);
  });

  test("a member that cannot start", async () => {
    const dev = await sandbox.dev(...devArgs("broken"));
    await dev.stop();
    const identity = sandbox.path("broken", "data", "member-2", "identity");
    expect(existsSync(identity)).toBe(true);
    renameSync(identity, `${identity}.away`);
    const refused = await sandbox.run("dev", ...devArgs("broken"));
    expect(refused.code).toBe(4);
    expect(refused.err).toMatch(/member-2 did not start: .*identity/);
    expect(refused.err).toContain(sandbox.path("broken", "log", "member-2.log"));
    renameSync(`${identity}.away`, identity);
  });
});

/** A process's state letter from /proc; `T` means stopped by a signal. */
function stateOf(pid = 0): string {
  return /^State:\s+(\w)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? "";
}
