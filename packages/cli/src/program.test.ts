import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { run } from "./program.ts";
import { some, textLike } from "./fixtures/matching.fixture.ts";
import { pipe } from "./fixtures/terminal.fixture.ts";

const folder = mkdtempSync(join(tmpdir(), "kvorum-program-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

async function kvorum(...argv: string[]): Promise<{ code: number; out: string; err: string }> {
  let out = "";
  let err = "";
  const terminal = pipe({
    out: (text) => (out += typeof text === "string" ? text : Buffer.from(text).toString()),
    err: (text) => (err += text),
  });
  const code = await run(argv, terminal);
  return { code, out, err };
}

/** An address at which nothing listens. */
const nobody = ["--server", "127.0.0.1:1"];

describe("help and version", () => {
  test("print to standard output and exit with 0", async () => {
    expect(await kvorum("--version")).toMatchObject({
      code: 0,
      out: textLike(/^\d+\.\d+\.\d+(-rc\.\d+|-dev)?\n$/),
      err: "",
    });
    const help = await kvorum("--help");
    expect(help).toMatchObject({ code: 0, err: "" });
    for (const word of ["dev", "start", "status", "ring", "explain", "Exit codes", "KVORUM_SERVER"]) {
      expect(help.out).toContain(word);
    }
  });

  test("every command has help", async () => {
    const [listed = ""] = (await kvorum("--help")).out.split("\n  help ");
    const commands = listed.match(/(?<=^ {2})[a-z][a-z-]+/gm) ?? [];
    expect(commands.length).toBeGreaterThan(14);
    for (const command of commands) {
      const { code, out } = await kvorum(command, "--help");
      expect([command, code]).toEqual([command, 0]);
      expect(out).toContain(`Usage: kvorum ${command}`);
    }
    for (const verb of ["stop", "kill", "start", "pause", "resume", "partition", "heal"]) {
      expect((await kvorum("dev", verb, "--help")).out).toContain(`Usage: kvorum dev ${verb}`);
    }
  });
});

test("the completion script is generated from the command definitions", async () => {
  for (const shell of ["bash", "zsh"]) {
    const { code, out } = await kvorum("completion", shell);
    expect(code).toBe(0);
    expect(out).toContain('"kvorum put --durability" | "kvorum delete --durability") COMPREPLY=');
    expect(out).toContain('"kvorum dev kill") words="member" ');
  }
});

describe("invalid usage exits with 2 and explains the correct usage", () => {
  test.each([
    [["stat"], "Did you mean status?"],
    [["kill", "2"], "Did you mean dev kill?"],
    [["dev", "kil", "2"], "unknown command 'kil'\n(Did you mean kill?)\n(see kvorum dev --help)"],
    [["namespace", "lst"], "Did you mean list?"],
    [["member", "list"], "Did you mean kvorum members?"],
    [["import", "localhost:6379"], "specify redis://localhost:6379"],
    [[], "Usage: kvorum"],
    [["completion", "tcsh"], "Allowed choices are bash, zsh"],
    [["get"], "missing required argument 'key'"],
    [["get", "a", "b"], "too many arguments"],
    [["put", "a"], "missing required argument 'value'"],
    [
      ["put", "a", "b", "--if-absent", "--durability", "os"],
      "'--if-absent' cannot be used with option '--durability <kind>'",
    ],
    [["delete", "a", "--if-value", "b", "--if-present"], "cannot be used with option '--if-"],
    [["get", "a", "--serial", "--r", "2"], "cannot be used with option '--r <replicas>'"],
    [
      ["get", "a", "--r", "0"],
      "a consistency level: 'one', 'quorum', 'local_quorum', 'each_quorum', or 'all'",
    ],
    [
      ["get", "a", "--r", "some"],
      "a consistency level: 'one', 'quorum', 'local_quorum', 'each_quorum', or 'all'",
    ],
    [["put", "a", "b", "--w", "-1"], "a replica count"],
    [["put", "a", "b", "--durability", "maybe"], "Allowed choices are fsync, os"],
    [["put", "a", "b", "--ttl-ms", "1e3"], "Expected a whole number from 1 to"],
    [["put", "a", "b", "--ttl-ms", "0"], "Expected a whole number from 1 to"],
    [["put", "a", "b", "--timeout-ms", "60001"], "Expected a whole number from 1 to 60000"],
    [
      ["put", "a", "b", "--context", "two words"],
      "a context token from the output of get --json or of an earlier write",
    ],
    [["get", "a", "--nonsense"], "unknown option '--nonsense'"],
    [["status", "--server", "nowhere"], "--server expects HOST:PORT"],
    [["status", "--ca", "/dev/null"], "/dev/null contains no PEM certificate"],
    [["start", "--dir", "x"], "required option '--config <file>' not specified"],
    [["dev", "--members", "0"], "Expected a whole number from 1 to 99"],
    [["dev", "--members", "100"], "Expected a whole number from 1 to 99"],
    [["dev", "--port-base", "65237"], "Expected a whole number from 1 to 65236"],
    [["dev", "--regions", "9"], "from 1 to 8"],
    [["dev", "--namespace", "carts"], "--namespace expects NAME:POLICY, such as carts:siblings"],
    [
      ["dev", "--namespace", "carts:counter"],
      "unknown policy 'counter'; the supported policies are siblings, lww",
    ],
    [["dev", "kill"], "missing required argument 'member'"],
    [["dev", "kill", "all"], "'all' is not a member; use a number or name, such as 2 or member-2"],
    [["dev", "kill", "0"], "'0' is not a member"],
    [["dev", "partition"], "missing required argument 'link'"],
    [["dev", "partition", "0"], "'0' is not a link; specify two members, such as 1:2"],
    [["dev", "partition", "1:2:3"], "'1:2:3' is not a link"],
    [["dev", "partition", "2:member-2"], "2:member-2 specifies the same member twice"],
    [["dev", "heal", "1:1"], "specify two different members, such as 1:2"],
  ])("%j", async (argv, words) => {
    const { code, out, err } = await kvorum(...argv);
    expect(code).toBe(2);
    expect(out).toBe("");
    expect(err).toContain(words);
  });
});

describe("when no member responds", () => {
  test.each([
    ["status"],
    ["members"],
    ["ring"],
    ["ring", "a"],
    ["get", "a"],
    ["put", "a", "b"],
    ["delete", "a"],
    ["explain", "a"],
    ["namespace", "list"],
    ["exchanges"],
    ["hotkeys"],
    ["hints"],
    ["partitions"],
    ["verify"],
  ])("%s %s exits with 3 and reports the addresses tried and the next step", async (...argv) => {
    const { code, out, err } = await kvorum(...argv.filter((word) => word !== undefined), ...nobody);
    expect(code).toBe(3);
    expect(out).toBe("");
    expect(err).toMatch(/^kvorum: no member responded \(127\.0\.0\.1:1: /);
    expect(err).toContain("next: start a local cluster with: kvorum dev");
  });

  test("with --json the failure is JSON", async () => {
    const { code, out, err } = await kvorum("get", "a", "--json", ...nobody);
    expect([code, err]).toEqual([3, ""]);
    expect(JSON.parse(out)).toEqual({
      error: {
        code: "UNREACHABLE",
        message: textLike("127.0.0.1:1"),
        next: some(String),
        exitCode: 3,
      },
    });
  });

  test.each([["stop", "1"], ["partition", "1:2"], ["heal"]])(
    "kvorum dev %s finds no cluster",
    async (...words) => {
      const argv = words.filter((word) => word !== undefined);
      const { code, err } = await kvorum("dev", ...argv, "--dir", join(folder, "nowhere"));
      expect(code).toBe(3);
      expect(err).toContain(`no cluster is running in ${join(folder, "nowhere")}`);
      expect(err).toContain("start one with: kvorum dev");
    },
  );

  test("kvorum dev stop finds a cluster whose supervisor was killed", async () => {
    writeFileSync(
      join(folder, "dev.json"),
      JSON.stringify({ pid: 1, control: join(folder, "control.sock"), members: [] }),
    );
    const { code, err } = await kvorum("dev", "stop", "1", "--dir", folder);
    expect(code).toBe(3);
    expect(err).toContain(`no cluster is running in ${folder} (`);
  });
});

describe("kvorum config check", () => {
  const members = [1, 2].map(
    (id) =>
      `  - { id: ${id}, name: m${id}, host: h${id}, peer: "[::1]:${id}", resp: "[::1]:1${id}", http: "[::1]:2${id}" }\n`,
  );
  const path = join(folder, "checked.yaml");

  test("lists the members for which the file is valid", async () => {
    writeFileSync(path, `cluster: c\ndir: data\nmembers:\n${members.join("")}`);
    expect(await kvorum("config", "check", path)).toEqual({
      code: 0,
      out: `${path} is valid for m1, m2 in cluster c\n`,
      err: "",
    });
    const { out } = await kvorum("config", "check", path, "--self", "m2", "--json");
    expect(JSON.parse(out)).toEqual({ ok: true, cluster: "c", members: ["m2"], problems: [] });
  });

  test("reports every error with its line number and exits with 2", async () => {
    writeFileSync(path, `cluster: c\ndir: data\npartitions: 17\nmembers:\n${members[0]}${members[0]}`);
    const { code, out, err } = await kvorum("config", "check", path);
    expect([code, out]).toEqual([2, ""]);
    expect(err).toContain(`${path}:3: partitions is 17; it must be a power of two`);
    expect(err).toContain(`${path}:6: two members have the same ID, 1\n`);
    const json = await kvorum("config", "check", path, "--json");
    expect([json.code, json.err]).toEqual([2, ""]);
    expect(JSON.parse(json.out)).toMatchObject({
      ok: false,
      problems: [{ line: 3 }, { line: 6 }, {}, {}, {}, {}],
    });
  });
});

describe("kvorum start", () => {
  test("exits with 2 if the configuration is unusable", async () => {
    const { code, err } = await kvorum("start", "--config", join(folder, "absent.yaml"), "--dir", folder);
    expect(code).toBe(2);
    expect(err).toContain("absent.yaml: does not exist");
  });
});

test.each([
  ["dev", "--dir=~/data"],
  ["start", "--config", "kvorum.yaml", "--dir", "$HOME/data"],
  ["setup", "orchard", "db-1", "--dir=~/orchard"],
  ["backup", "run", "--to=~/archive", ...nobody],
])("a path that the shell has not expanded is refused: %s %s", async (...words) => {
  expect(await kvorum(...words)).toMatchObject({ code: 2, err: textLike(/which kvorum does not expand/) });
});
