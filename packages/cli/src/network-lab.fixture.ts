/** Simulates machines with their own addresses and links: one network namespace each, joined by a bridge in a further namespace. */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { killNow, PYTHON } from "@kvorum/testkit";

const WAN = fileURLToPath(new URL("network-lab-wan.fixture.py", import.meta.url));

export class NetworkLab {
  readonly #prefix = `kv${process.pid}`;
  readonly #switch = `${this.#prefix}-switch`;
  readonly #hostsFile: string;
  /** IP address of each machine, by name. */
  readonly #addresses = new Map<string, string>();
  #wan: ChildProcess | undefined;

  /** The lab writes `hostsFile`, and every machine sees it as `/etc/hosts`. */
  constructor(hostsFile: string) {
    this.#hostsFile = hostsFile;
    ip("netns", "add", this.#switch);
    ip("-n", this.#switch, "link", "add", "bridge", "type", "bridge");
    ip("-n", this.#switch, "link", "set", "bridge", "up");
  }

  /** Adds a machine that the others can resolve by `name`, which may have at most 10 letters. */
  add(name: string, address: string): void {
    const space = this.#spaceOf(name);
    ip("netns", "add", space);
    ip("-n", this.#switch, "link", "add", name, "type", "veth", "peer", "name", "eth0", "netns", space);
    ip("-n", this.#switch, "link", "set", name, "master", "bridge", "up");
    ip("-n", space, "link", "set", "lo", "up");
    ip("-n", space, "link", "set", "eth0", "up");
    this.move(name, address);
  }

  /** Replaces a machine's IP address and updates the hosts file. */
  move(name: string, address: string): void {
    ip("-n", this.#spaceOf(name), "addr", "flush", "dev", "eth0");
    ip("-n", this.#spaceOf(name), "addr", "add", `${address}/24`, "dev", "eth0");
    this.#addresses.set(name, address);
    const lines = [...this.#addresses].map(([each, at]) => `${at} ${each}\n`);
    writeFileSync(this.#hostsFile, `127.0.0.1 localhost\n${lines.join("")}`);
  }

  /** Takes a machine's link down at the switch, or brings it up again. */
  link(name: string, state: "down" | "up"): void {
    ip("-n", this.#switch, "link", "set", name, state);
  }

  /**
   * Moves the machines of each region to a bridge of their own, and delays every frame between two regions by `delayMs`. Call it
   * once. A test that does so needs "tap-devices".
   */
  divide(regions: Readonly<Record<string, readonly string[]>>, delayMs: number): void {
    for (const [region, names] of Object.entries(regions)) {
      ip("-n", this.#switch, "link", "add", `lan-${region}`, "up", "type", "bridge");
      ip("-n", this.#switch, "tuntap", "add", `wan-${region}`, "mode", "tap");
      for (const name of [...names, `wan-${region}`])
        ip("-n", this.#switch, "link", "set", name, "master", `lan-${region}`, "up");
    }
    const taps = Object.keys(regions).map((region) => `wan-${region}`);
    const words = ["netns", "exec", this.#switch, PYTHON, WAN, String(delayMs), ...taps];
    this.#wan = spawn("ip", words, { stdio: ["pipe", "ignore", "inherit"] });
  }

  /** Silently drops all frames between a region and the others, or lets them pass again. */
  uplink(region: string, state: "down" | "up"): void {
    const bridge = state === "up" ? ["master", `lan-${region}`] : ["nomaster"];
    ip("-n", this.#switch, "link", "set", `wan-${region}`, ...bridge);
  }

  /** Returns the command prefix that runs a program on the machine `name`. */
  on(name: string): string[] {
    const withHosts = 'mount --bind "$0" /etc/hosts && exec "$@"';
    return ["ip", "netns", "exec", this.#spaceOf(name), "sh", "-c", withHosts, this.#hostsFile];
  }

  /** Kills every process that runs on one of the machines. */
  killAll(): void {
    for (const name of this.#addresses.keys()) {
      const pids = execFileSync("ip", ["netns", "pids", this.#spaceOf(name)], { encoding: "utf8" });
      for (const pid of pids.match(/\d+/g) ?? []) killNow(Number(pid));
    }
  }

  dispose(): void {
    this.#wan?.kill();
    for (const name of this.#addresses.keys()) remove(this.#spaceOf(name));
    remove(this.#switch);
  }

  #spaceOf(name: string): string {
    return `${this.#prefix}-${name}`;
  }
}

function ip(...words: string[]): void {
  execFileSync("ip", words, { stdio: ["ignore", "ignore", "pipe"] });
}

function remove(name: string): void {
  try {
    ip("netns", "delete", name);
  } catch {
    // The namespace was never created.
  }
}
