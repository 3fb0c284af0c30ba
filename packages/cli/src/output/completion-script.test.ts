import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Argument, Command, Option } from "commander";
import { afterAll, expect, test } from "vitest";
import { completionScript } from "./completion-script.ts";

const folder = mkdtempSync(join(tmpdir(), "kvorum-completion-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

function program(): Command {
  const kvorum = new Command("kvorum").option("--version");
  kvorum.command("status").option("--watch").option("--server <host:port>");
  kvorum
    .command("put")
    .alias("set")
    .addOption(new Option("--durability <kind>").choices(["fsync", "os"]));
  kvorum.command("start").option("--config <file>");
  kvorum.command("completion").addArgument(new Argument("<shell>").choices(["bash", "zsh"]));
  const dev = kvorum.command("dev").option("--dir <dir>");
  dev.command("kill <member>");
  dev.command("add", { hidden: true });
  return kvorum;
}

/** Returns bash's completions for the last word of each line. All lines run in one bash process. */
function offered(lines: readonly string[]): string[] {
  const asked = lines.map((line) => {
    const words = line.split(" ").map((word) => `'${word}'`);
    return `COMP_WORDS=(${words.join(" ")}); COMP_CWORD=${words.length - 1}; _kvorum; echo "\${COMPREPLY[*]}"`;
  });
  const input = `${completionScript(program(), "bash")}${asked.join("\n")}\n`;
  const { stdout, stderr } = spawnSync("bash", ["--norc"], { input, cwd: folder, encoding: "utf8" });
  expect(stderr).toBe("");
  return stdout.split("\n").slice(0, -1);
}

test("bash completes commands, options, their values and members", () => {
  mkdirSync(join(folder, ".kvorum"));
  const members = ["member-1", "$(touch hacked)", "member-2"].map((name) => ({ name, pid: 1 }));
  writeFileSync(join(folder, ".kvorum", "dev.json"), JSON.stringify({ members }, null, 2));
  writeFileSync(join(folder, "my kvorum.yaml"), "");
  const cases = {
    "kvorum st": "status start",
    "kvorum ": "status put start completion dev help",
    "kvorum --": "--version --help",
    "kvorum status ": "--watch --server --help",
    "kvorum status --server ": "",
    "kvorum set --durability ": "fsync os",
    "kvorum set --durability os --": "--durability --help",
    "kvorum completion z": "zsh",
    "kvorum start --config my": "my kvorum.yaml",
    "kvorum dev --dir .k": ".kvorum",
    "kvorum dev ": "kill help",
    "kvorum dev kill ": "member-1 member-2",
    "kvorum dev kill -": "--help",
  };
  expect(offered(Object.keys(cases))).toEqual(Object.values(cases));
});
