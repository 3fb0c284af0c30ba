/**
 * A local cluster for tests, like that of `npm start`: the built `kvorum dev`, with a private directory and ports.
 * Faults are sent straight to the supervisor's control socket, without spawning a command such as `kvorum dev kill 2`
 * for each. The cluster never outlives this process, even after a crash.
 */
import { spawn, type ChildProcess } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createConnection } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Redis } from "ioredis";
import { CHECKOUT_LAUNCHER } from "./launchers.ts";
import { claimPorts, type PortBlock } from "./ports.ts";
import { killNow, processesOf } from "./processes.ts";
import { DEV_OPTIONS_OF_SET } from "./sets.ts";
import { TestClock } from "./test-clock.ts";
import { orHang, until } from "./waiting.ts";

const ADDED = "# added\n";

/**
 * Shell script that cleans up if the test process dies. It exits when it reads "over" from stdin. If stdin closes
 * first, it stops the supervisor (pid `$1`), waits for it to exit, and removes the directories `$2` and `$3`.
 */
const WATCHDOG = `
  read -r word; [ "$word" = over ] && exit
  lives() { grep -qF "$2" "/proc/$1/cmdline" 2>/dev/null; }
  lives "$1" "$2" && kill -TERM "$1"
  while lives "$1" "$2"; do sleep 0.1; done
  rm -rf "$2" "$3"`;

export type Verb = "kill" | "start" | "pause" | "resume" | "stop";

export interface LocalClusterOptions {
  /** Number of members in each region. */
  readonly members?: number;
  readonly regions?: number;
  /** Extra command-line options for `kvorum dev`. */
  readonly options?: readonly string[];
  /** The `kvorum` script to run, such as that of `installedPackage`. Default: the checkout's. */
  readonly launcher?: string;
  /** Whether restarted members warm up, as they do in production. */
  readonly warmsUp?: boolean;
}

export interface ControlReply {
  readonly ok: boolean;
  readonly text: string;
}

interface DevMember {
  readonly id: number;
  readonly state: string;
  readonly log: string;
  readonly data: string;
}

export class LocalCluster {
  readonly members: readonly number[];
  /** The directory that holds the cluster's data and logs. */
  readonly root = mkdtempSync(join(tmpdir(), "kvorum-cluster-"));
  readonly clock = new TestClock();
  readonly #ports: PortBlock;
  readonly #supervisor: ChildProcess;
  readonly #watchdog: ChildProcess;
  readonly #ended: Promise<void>;
  readonly #clients = new Set<Redis>();
  #output = "";

  /** Starts a cluster, and resolves when all members serve and are connected to each other. */
  static async start(options: LocalClusterOptions = {}): Promise<LocalCluster> {
    const cluster = new LocalCluster(await claimPorts(), options);
    try {
      await cluster.#up();
    } catch (error) {
      await cluster.dispose();
      throw error;
    }
    return cluster;
  }

  private constructor(ports: PortBlock, settings: LocalClusterOptions) {
    const { members: size = 3, regions = 1, options = [], launcher = CHECKOUT_LAUNCHER } = settings;
    this.#ports = ports;
    this.members = Array.from({ length: size * regions }, (_, index) => index + 1);
    const location = ["--dir", this.root, "--port-base", String(ports.base)];
    const words = ["dev", ...location, "--members", String(size), "--regions", String(regions), ...options];
    // Use a separate process group, so that Ctrl-C reaches only this process and the cluster is then shut down cleanly.
    this.#supervisor = spawn(process.execPath, [launcher, ...words, ...DEV_OPTIONS_OF_SET], {
      cwd: this.root,
      env: { ...this.clock.env, KVORUM_WARM_UP: settings.warmsUp === true ? "on" : "off" },
      stdio: ["ignore", "pipe", "pipe"],
      detached: true,
    });
    const pid = String(this.#supervisor.pid ?? 0);
    this.#watchdog = spawn("/bin/sh", ["-c", WATCHDOG, "watchdog", pid, this.root, this.clock.folder], {
      stdio: ["pipe", "ignore", "ignore"],
      detached: true,
    });
    this.#watchdog.stdin?.on("error", () => undefined);
    this.#ended = new Promise((resolve) => this.#supervisor.once("exit", () => resolve()));
    for (const stream of [this.#supervisor.stdout, this.#supervisor.stderr])
      stream?.on("data", (chunk: Buffer) => (this.#output += chunk.toString()));
  }

  /** The supervisor's stdout and stderr so far. */
  get output(): string {
    return this.#output;
  }

  /** A member's RESP port. Its HTTP port is 100 higher. */
  port(member: number): number {
    return this.#ports.base + member;
  }

  others(...gone: readonly number[]): number[] {
    return this.members.filter((member) => !gone.includes(member));
  }

  /** Applies `verb` to the members concurrently. Rejects if the supervisor refuses. */
  async do(verb: Verb, ...members: readonly number[]): Promise<void> {
    await Promise.all(members.map((member) => this.#must({ verb, member: String(member) })));
  }

  /** Cuts the link between two members. With `oneWay`, only traffic from `from` to `to` is dropped. */
  async cut(from: number, to: number, oneWay = false): Promise<void> {
    await this.#must({ verb: "partition", link: `${from}:${to}`, oneWay });
  }

  /** Restores all links that were cut. */
  async heal(): Promise<void> {
    await this.#must({ verb: "heal", link: "", oneWay: false });
  }

  /** Undoes every fault, and resolves when all members serve and are connected to each other. */
  async clearFaults(): Promise<void> {
    await this.heal();
    for (const verb of ["resume", "start"])
      await Promise.all(this.members.map((member) => this.ask({ verb, member: String(member) })));
    await this.serves();
  }

  /** Creates a client of one member. It reconnects automatically, but never resends a request. */
  client(member: number): Redis {
    const client = new Redis(this.port(member), "127.0.0.1", {
      retryStrategy: () => 50,
      maxRetriesPerRequest: 0,
      enableOfflineQueue: false,
      autoResendUnfulfilledCommands: false,
      autoResubscribe: false,
      connectTimeout: 60_000,
    });
    // Ignore connection errors here: they also reject the affected requests.
    client.on("error", () => undefined);
    this.#clients.add(client);
    return client;
  }

  /** Like `client`, but waits until the connection is ready. */
  async connected(member: number): Promise<Redis> {
    const client = this.client(member);
    await until(`a client is connected to member ${member}`, () => client.status === "ready");
    return client;
  }

  /** Resolves when each of `members` serves and is connected to the rest of them. */
  async serves(members: readonly number[] = this.members): Promise<void> {
    await Promise.all(members.map((member) => this.#serves(member, members)));
  }

  /** A member's data directory. */
  dataOf(member: number): string {
    return this.#devMember(member).data;
  }

  /** The last lines of a member's log. */
  logOf(member: number, lines = 10): string {
    const file = this.#devMember(member).log;
    return readFileSync(file, "utf8").trimEnd().split("\n").slice(-lines).join("\n");
  }

  /** Appends `lines` to a member's configuration file, replacing lines added earlier. Takes effect at its next start. */
  configure(member: number, lines: string): void {
    const file = join(this.root, "config", `member-${member}.yaml`);
    const [own] = readFileSync(file, "utf8").split(ADDED);
    writeFileSync(file, `${own}${ADDED}${lines}\n`);
  }

  /** The IDs of members that have exited unexpectedly. */
  died(): number[] {
    return this.#devMembers()
      .filter(({ state }) => state === "died")
      .map(({ id }) => id);
  }

  /** Stops all processes, with SIGKILL if a graceful stop hangs. Keeps data and logs. */
  async stop(): Promise<void> {
    for (const client of this.#clients) client.disconnect();
    if (this.#supervisor.exitCode === null && this.#supervisor.signalCode === null) {
      this.#supervisor.kill("SIGTERM");
      await orHang("kvorum dev has exited", this.#ended).catch(() => this.#supervisor.kill("SIGKILL"));
    }
    for (const pid of this.#processes()) killNow(pid);
    await until("no process of the cluster is left", () => this.#processes().length === 0);
    this.#watchdog.stdin?.end("over\n");
    this.#ports.release();
    this.clock.dispose();
  }

  /** Stops everything and removes data and logs. */
  async dispose(): Promise<void> {
    await this.stop();
    this.removeData();
  }

  removeData(): void {
    rmSync(this.root, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 });
  }

  /** Sends a request to the supervisor's control socket, as `kvorum dev VERB` does. */
  ask(request: Readonly<Record<string, unknown>>): Promise<ControlReply> {
    return new Promise((resolve, reject) => {
      const socket = createConnection(join(this.root, "control.sock"));
      let text = "";
      socket.setEncoding("utf8");
      socket.on("connect", () => socket.write(`${JSON.stringify(request)}\n`));
      socket.on("data", (chunk: string) => (text += chunk));
      socket.on("error", reject);
      socket.on("close", () => {
        if (text === "") reject(new Error("kvorum dev exited before it replied"));
        else resolve(JSON.parse(text) as ControlReply);
      });
    });
  }

  async #must(request: Readonly<Record<string, unknown>>): Promise<void> {
    const { ok, text } = await this.ask(request);
    if (!ok) throw new Error(`kvorum dev ${JSON.stringify(request)}: ${text}`);
  }

  async #up(): Promise<void> {
    await until("the cluster is up", () => {
      if (this.#supervisor.exitCode !== null) throw new Error(`kvorum dev exited:\n${this.#output}`);
      return this.#output.includes("Ctrl-C stops every member");
    });
    await this.serves();
  }

  async #serves(member: number, linked: readonly number[]): Promise<void> {
    const client = this.client(member);
    const others = linked.filter((other) => other !== member);
    try {
      await until(`member ${member} is serving and connected to ${others.join(", ")}`, async () => {
        const status: unknown = JSON.parse(String(await client.call("KV.ADMIN", "STATUS").catch(() => "{}")));
        return isServingWith(status, others);
      });
    } finally {
      client.disconnect();
      this.#clients.delete(client);
    }
  }

  #devMember(member: number): DevMember {
    const found = this.#devMembers().find(({ id }) => id === member);
    if (found === undefined) throw new Error(`there is no member ${member}`);
    return found;
  }

  #devMembers(): readonly DevMember[] {
    const text = readFileSync(join(this.root, "dev.json"), "utf8");
    return (JSON.parse(text) as { members: readonly DevMember[] }).members;
  }

  /** The pids of all processes whose command line mentions the cluster's directory, except the watchdog. */
  #processes(): number[] {
    return processesOf(this.root).filter((pid) => pid !== this.#watchdog.pid);
  }
}

function isServingWith(status: unknown, others: readonly number[]): boolean {
  const { state, peers = [] } = status as {
    state?: string;
    peers?: readonly { id: number; state: string }[];
  };
  if (state !== "serving") return false;
  return others.every((other) => peers.some((peer) => peer.id === other && peer.state === "up"));
}
