/**
 * The commands of the operators' page do what it says, while a client writes. Machines are directories; `ssh`, `scp` and
 * `systemctl` are functions of the shell that runs the page's own text.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { claimPorts, installedPackage } from "@kvorum/testkit";
import { Cluster } from "ioredis";
import { afterAll, expect, test } from "vitest";
import { Workshop } from "../../packages/cli/src/kvorum-process.fixture.ts";
import { ioredisLoad } from "./client-load.fixture.ts";

const HOST = "127.0.0.1";
const MACHINES = ["apple", "pear", "quince", "kiwi", "mango", "plum"];
const page = readFileSync(new URL("../../docs/operating.md", import.meta.url), "utf8");

const shop = new Workshop((await installedPackage()).launcher);
const ports = await claimPorts();
afterAll(() => {
  shop.dispose();
  ports.release();
});

function respOf(machine: string): string {
  return `${HOST}:${ports.base + 1 + MACHINES.indexOf(machine)}`;
}

function memberLine(machine: string, name = machine): string {
  const [resp, http, peer] = [0, 100, 200].map(
    (offset) => `"${HOST}:${ports.base + 1 + MACHINES.indexOf(machine) + offset}"`,
  );
  const id = MACHINES.indexOf(name) + 1;
  return `  - { id: ${id}, name: ${name}, host: ${name}, resp: ${resp}, http: ${http}, peer: ${peer} }\n`;
}

function configure(machine: string, self: string, lines: readonly string[], more = ""): void {
  const text = `cluster: orchard\n${more}self: ${self}\nmembers:\n${lines.join("")}`;
  writeFileSync(shop.path(`${machine}.yaml`), text);
}

const SHELL = `
set -e
machine=
ssh() { machine=$1; shift; eval "$*"; }
scp() { cp -r "$ROOT/\${2%%:*}" "$ROOT/\${3%%:*}"; }
kvorum() { "$NODE" "$LAUNCHER" "$@"; }
systemctl() {
  if [ $1 != start ]; then
    pid=$(cat "$ROOT/$machine.pid")
    kill $pid
    while kill -0 $pid 2>/dev/null; do sleep 0.05; done
  fi
  [ $1 = stop ] && return
  replace=
  [ $machine = plum ] && replace="--replace quince"
  "$NODE" "$LAUNCHER" start --config "$ROOT/$machine.yaml" --dir "$ROOT/$machine" $replace \
    </dev/null >>"$ROOT/$machine.log" 2>&1 &
  echo $! >"$ROOT/$machine.pid"
}
`;

/** Runs each block of commands under a heading, as it stands there. */
async function run(heading: string): Promise<void> {
  const section = page.split(/^#{2,3} /m).find((text) => text.startsWith(`${heading}\n`)) ?? "";
  const blocks = [...section.matchAll(/^```sh\n([^]*?)^```$/gm)].map(([, block = ""]) => block);
  if (blocks.length === 0) throw new Error(`there are no commands under ${heading}`);
  for (const block of blocks) await runShell(block.replaceAll("/var/lib/kvorum", "$ROOT/\\$machine"));
}

async function runShell(text: string): Promise<void> {
  const servers = MACHINES.map(respOf).join(",");
  const env = { ...process.env, ROOT: shop.root, NODE: process.execPath, LAUNCHER: shop.launcher };
  const child = spawn("/bin/sh", ["-c", `${SHELL}${text}`], {
    env: { ...env, KVORUM_SERVER: servers },
    stdio: ["ignore", "pipe", "pipe"],
  });
  let said = "";
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (chunk: Buffer) => (said += chunk.toString()));
  const [code] = (await once(child, "close")) as [number | null];
  if (code !== 0) throw new Error(`ended with ${code}:\n${text}\n${said}`);
}

test("the commands of the operators' page", async () => {
  const lines = MACHINES.slice(0, 3).map((machine) => memberLine(machine));
  for (const machine of MACHINES.slice(0, 3)) configure(machine, machine, lines);
  const join = `join: ["${respOf("kiwi")}", "${respOf("apple")}"]\n`;
  for (const machine of ["kiwi", "plum"]) configure(machine, machine, [memberLine(machine)], join);
  configure("mango", "apple", [memberLine("mango", "apple"), ...lines.slice(1)]);
  await runShell("for each in apple pear quince; do ssh $each systemctl start kvorum; done");
  const nodes = MACHINES.slice(0, 3).map((machine) => ({
    host: HOST,
    port: ports.base + 1 + MACHINES.indexOf(machine),
  }));
  const load = ioredisLoad("ioredis", new Cluster(nodes));
  for (const heading of ["Rolling restart", "A lost disk", "More or fewer members", "Another machine"]) {
    await runShell("kvorum restart-safe --wait");
    await load.goesOn();
    await run(heading);
  }
  await load.goesOn();
  const logs = MACHINES.map((machine) => shop.path(`${machine}.log`)).filter((path) => existsSync(path));
  expect(await load.stop(logs.map((path) => readFileSync(path, "utf8")).join(""))).toEqual([]);
  await runShell('kvorum put kept here --w all; kill -9 $(cat "$ROOT/quince.pid"); rm -r "$ROOT/quince"');
  await run("A lost machine");
  await runShell("kvorum verify; kvorum get kept");
  const members = (await shop.json("members", "--server", respOf("kiwi"))) as readonly { name: string }[];
  expect(members.map(({ name }) => name)).toEqual(["apple", "kiwi", "plum"]);
});
