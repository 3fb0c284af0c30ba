/**
 * The procedures of the operators' page do what it says, for members that founded the cluster and for members that joined it, with
 * TLS and a password. Machines are directories; `ssh`, `scp` and `systemctl` are functions of the shell that runs the page's own text.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { claimPorts, eventually, installedPackage } from "@kvorum/testkit";
import { Cluster } from "ioredis";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { Workshop } from "../../packages/cli/src/kvorum-process.fixture.ts";
import { ioredisLoad } from "./client-load.fixture.ts";

const HOST = "127.0.0.1";
const PASSWORD = "the first password";
/** The three members that the page speaks of. */
const THREE = ["apple", "pear", "quince"];
/** `seed` founds the cluster that the three join, and is removed then. */
const MACHINES = [...THREE, "kiwi", "mango", "plum", "seed"];

const { launcher, folder } = await installedPackage();
const page = readFileSync(join(folder, "docs", "operating.md"), "utf8");
const ports = await claimPorts();
afterAll(() => ports.release());

function portOf(machine: string): number {
  return ports.base + 1 + MACHINES.indexOf(machine);
}

function respOf(machine: string): string {
  return `${HOST}:${portOf(machine)}`;
}

/** The member `name` at the addresses of `machine`. */
function memberLine(machine: string, name = machine): string {
  const [resp, http, peer] = [0, 100, 200].map((offset) => `"${HOST}:${portOf(machine) + offset}"`);
  const id = MACHINES.indexOf(name) + 1;
  return `  - { id: ${id}, name: ${name}, host: ${name}, resp: ${resp}, http: ${http}, peer: ${peer} }\n`;
}

/** Commands get authority and password from variables. Members get them only from their own configuration. */
const SHELL = `
set -e
machine=
ssh() { machine=$1; shift; eval "$*"; }
scp() { cp -r "$ROOT/\${2%%:*}" "$ROOT/\${3%%:*}"; }
kvorum() { env $ACCESS "$NODE" "$LAUNCHER" "$@"; }
systemctl() {
  if [ $1 != start ]; then
    pid=$(cat "$ROOT/$machine.pid")
    kill $pid
    while kill -0 $pid 2>/dev/null; do sleep 0.05; done
  fi
  [ $1 = stop ] && return
  "$NODE" "$LAUNCHER" start --config "$ROOT/$machine.yaml" --dir "$ROOT/$machine" $(cat $machine.options 2>/dev/null) \
    </dev/null >>"$ROOT/$machine.log" 2>&1 &
  echo $! >"$ROOT/$machine.pid"
}
lose() { for each in "$@"; do kill -9 $(cat $each.pid); rm -r $each; done; }
`;

interface Kind {
  /** Whether the three members founded the cluster, or joined it. */
  readonly members: "founders" | "joined";
  /** With TLS and a password, or with the cluster's secret. */
  readonly isSecure: boolean;
}

/** The machines of one test. */
class Orchard {
  readonly shop = new Workshop(launcher);
  readonly #kind: Kind;

  constructor(kind: Kind) {
    this.#kind = kind;
    onTestFinished(() => this.shop.dispose());
  }

  /** Configures all machines, and makes a cluster of the three that has the key `kept`. */
  async plant(): Promise<void> {
    const { members, isSecure } = this.#kind;
    for (const machine of MACHINES) this.configure(machine, machine, machine === "mango" ? "apple" : machine);
    if (isSecure) {
      writeFileSync(this.shop.path("password"), `${PASSWORD}\n`, { mode: 0o600 });
      const files = members === "founders" ? "apple" : `seed ${THREE.join(" ")}`;
      await this.shell(`for each in ${files} kiwi plum; do
        "$NODE" "$LAUNCHER" certs create --config $each.yaml --dir certs
      done`);
    }
    if (members === "founders") {
      await this.shell("cp apple.yaml kvorum.yaml");
      await this.follow("A new cluster");
    } else {
      await this.shell(`ssh seed systemctl start kvorum; kvorum init --config seed.yaml
        for each in ${THREE.join(" ")}; do ssh $each systemctl start kvorum; kvorum moves --wait $each; done
        kvorum member remove seed; kvorum moves --wait`);
    }
    await eventually(() => this.shell("kvorum put kept here --w all"));
  }

  /** Writes the file of `machine`, for the member `name` at the addresses of the machine `at`. */
  configure(machine: string, at: string, name: string): void {
    const { members, isSecure } = this.#kind;
    const isFounder = members === "founders" && THREE.includes(name);
    const lines = (isFounder ? THREE : [name]).map((each) => memberLine(each === name ? at : each, each));
    const others = MACHINES.filter((each) => each !== at).map(respOf);
    const joins = isFounder || name === "seed" ? "" : `join: ${JSON.stringify(others)}\n`;
    const access = isSecure ? "tls: {}\npasswordFile: password\n" : "";
    const text = `cluster: orchard\n${access}${joins}self: ${name}\nmembers:\n${lines.join("")}`;
    writeFileSync(this.shop.path(`${machine}.yaml`), text);
  }

  /** Runs each block of commands under a heading, as it stands there. */
  async follow(heading: string): Promise<void> {
    const section = page.split(/^#{2,3} /m).find((text) => text.startsWith(`${heading}\n`)) ?? "";
    const blocks = [...section.matchAll(/^```sh\n([^]*?)^```$/gm)].map(([, block = ""]) => block);
    if (blocks.length === 0) throw new Error(`there are no commands under ${heading}`);
    for (const block of blocks) await this.shell(block.replaceAll("/var/lib/kvorum", "$ROOT/\\$machine"));
  }

  /** Resolves to all that the commands have said; rejects if one fails. */
  async shell(text: string): Promise<string> {
    const { root } = this.shop;
    const env = {
      ...process.env,
      ROOT: root,
      NODE: process.execPath,
      LAUNCHER: launcher,
      ACCESS: `KVORUM_SERVER=${MACHINES.map(respOf).join(",")}${this.#kind.isSecure ? " KVORUM_CA=certs/ca.pem KVORUM_PASSWORD_FILE=password" : ""}`,
    };
    const child = spawn("/bin/sh", ["-c", `${SHELL}${text}`], {
      cwd: root,
      env,
      stdio: ["ignore", "pipe", "pipe"],
    });
    let said = "";
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (chunk: Buffer) => (said += chunk.toString()));
    const [code] = (await once(child, "close")) as [number | null];
    if (code !== 0) throw new Error(`ended with ${code}:\n${text}\n${said}`);
    return said;
  }

  client(): Cluster {
    const nodes = THREE.map((machine) => ({ host: HOST, port: portOf(machine) }));
    if (!this.#kind.isSecure) return new Cluster(nodes);
    const tls = { ca: readFileSync(this.shop.path("certs", "ca.pem")) };
    return new Cluster(nodes, { redisOptions: { tls, password: PASSWORD } });
  }

  get logs(): string {
    const paths = MACHINES.map((machine) => this.shop.path(`${machine}.log`));
    return paths.map((path) => (existsSync(path) ? readFileSync(path, "utf8") : "")).join("");
  }

  /** The names of the members and the value of `kept`, once the cluster is healthy and all replicas are equal. */
  async outcome(): Promise<{ names: string[]; kept: string }> {
    await eventually(() => this.shell("kvorum status"));
    await this.shell("kvorum verify");
    const members = JSON.parse(await this.shell("kvorum members --json")) as readonly { name: string }[];
    return { names: members.map(({ name }) => name), kept: await this.shell("kvorum get kept") };
  }
}

const SECURE: readonly Kind[] = [
  { members: "founders", isSecure: true },
  { members: "joined", isSecure: true },
];

test.each<Kind>([{ members: "founders", isSecure: false }, ...SECURE])(
  "restarts, a lost disk and other machines, while a client writes: $members, secure: $isSecure",
  async (kind) => {
    const orchard = new Orchard(kind);
    await orchard.plant();
    const load = ioredisLoad("ioredis", orchard.client());
    for (const heading of ["Rolling restart", "A lost disk", "More or fewer members", "Another machine"]) {
      await orchard.shell("kvorum restart-safe --wait");
      await load.goesOn();
      await orchard.follow(heading);
    }
    await load.goesOn();
    expect(await load.stop(orchard.logs)).toEqual([]);
    await orchard.shell("lose quince; echo --replace quince >plum.options");
    await orchard.follow("A lost machine");
    expect(await orchard.outcome()).toEqual({ names: ["apple", "kiwi", "plum"], kept: "here\n" });
  },
);

test.each(SECURE)("a namespace, disks, addresses and a lost majority: $members, secure", async (kind) => {
  const orchard = new Orchard(kind);
  const restart = (machine: string, between = ":"): Promise<string> =>
    orchard.shell(`ssh ${machine} systemctl stop kvorum; ${between}
      ssh ${machine} systemctl start kvorum; kvorum restart-safe --wait`);
  await orchard.plant();
  await orchard.follow("A new namespace");
  await eventually(() => orchard.shell("kvorum put cart full --namespace carts --w all"));

  // "Disk space", "A full disk", "A new address" and "Copies of a data directory" have no block of commands.
  await orchard.shell("kvorum compact; kvorum compact pear");
  appendFileSync(orchard.shop.path("pear.yaml"), `limits: { diskReserveBytes: ${2 ** 50} }\n`);
  await restart("pear");
  expect(await orchard.shell("kvorum status || :")).toContain("The disk of pear is down to its reserve");
  orchard.configure("pear", "seed", "pear");
  await restart("pear");
  expect(await orchard.shell(`kvorum get kept --server ${respOf("seed")}`)).toBe("here\n");
  await restart("quince", "cp -r quince copy; rm -r quince; mv copy quince");

  // "Another machine" when the old machine is lost.
  await orchard.shell("lose apple; ssh mango systemctl start kvorum; kvorum restart-safe --wait");
  expect(await orchard.outcome()).toEqual({ names: THREE, kept: "here\n" });

  await orchard.shell("lose pear quince");
  await orchard.follow("A lost majority");
  await orchard.shell("ssh plum systemctl start kvorum; kvorum moves --wait plum");
  expect(await orchard.outcome()).toEqual({ names: ["apple", "kiwi", "plum"], kept: "here\n" });
  expect(await orchard.shell("kvorum get cart --namespace carts")).toBe("full\n");
});
