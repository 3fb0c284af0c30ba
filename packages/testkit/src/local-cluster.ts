/**
 * A local cluster for tests, like that of `npm start`: the built `kvorum dev`, with a private directory and
 * ports. Commands that run in its sandbox find it as they would for a user. Faults are sent straight to the
 * supervisor's control socket, without spawning a command such as `kvorum dev kill 2` for each. The cluster
 * never outlives this process, even after a crash.
 */
import assert from "node:assert/strict";
import { execFileSync, spawn, type ChildProcess } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { createConnection } from "node:net";
import { join } from "node:path";
import { Redis, type RedisOptions } from "ioredis";
import { CliSandbox, type DevMember, type Running, untilUp } from "./cli-sandbox.ts";
import { type Contents, contentsOf } from "./contents.ts";
import { claimPorts, type PortBlock } from "./ports.ts";
import { killNow, processesOf } from "./processes.ts";
import { DEV_OPTIONS_OF_SET } from "./sets.ts";
import { TestClock } from "./test-clock.ts";
import { orHang, pause, until } from "./waiting.ts";

const ADDED = "# added\n";

/**
 * Shell script that cleans up if the test process dies. It exits when it reads "over" from stdin. If stdin
 * closes first, it stops the supervisor, waits for it to exit, and removes the directories. Their paths are
 * in its environment, because a process whose command line has them counts as a part of the cluster.
 */
const WATCHDOG = `
  read -r word; [ "$word" = over ] && exit
  lives() { grep -qF "$SANDBOX" "/proc/$SUPERVISOR/cmdline" 2>/dev/null; }
  lives && kill -TERM "$SUPERVISOR"
  while lives; do sleep 0.1; done
  rm -rf "$SANDBOX" "$CLOCK"`;

export type Verb = "kill" | "start" | "pause" | "resume" | "stop";

export interface LocalClusterOptions {
  /** Number of members in each region. Default 3. */
  readonly members?: number;
  readonly regions?: number;
  /** Extra command-line options for `kvorum dev`. */
  readonly options?: readonly string[];
  /** The `kvorum` script to run, such as that of `installedPackage`. Default: the checkout's. */
  readonly launcher?: string;
  /** Whether restarted members warm up, as they do in production. */
  readonly warmsUp?: boolean;
  /** A clock to share with other clusters. Its owner disposes of it. */
  readonly clock?: TestClock;
  /**
   * A `.tar.gz` file to unpack into the sandbox first. Its `.kvorum` directory determines the cluster's
   * settings.
   */
  readonly tarball?: string;
}

export interface ControlReply {
  readonly ok: boolean;
  readonly text: string;
}

export class LocalCluster {
  /** The working directory of `kvorum dev` and of the commands of a test. */
  readonly sandbox: CliSandbox;
  /** The directory that holds the cluster's data and logs. */
  readonly root: string;
  readonly clock: TestClock;
  #members: readonly number[] = [];
  readonly #settings: LocalClusterOptions;
  readonly #ports: PortBlock;
  readonly #supervisor: Running;
  readonly #watchdog: ChildProcess;
  readonly #clients = new Set<Redis>();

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
    const { members, regions, options = [], tarball } = settings;
    this.#settings = settings;
    this.#ports = ports;
    this.clock = settings.clock ?? new TestClock();
    this.sandbox = new CliSandbox(settings.launcher, this.clock);
    this.root = this.sandbox.path(".kvorum");
    // With their markers, the directories would count as copies, and members would rebuild what they store.
    if (tarball !== undefined)
      execFileSync("tar", ["-xzf", tarball, "--exclude=copy-marker", "-C", this.sandbox.root]);
    const words = ["dev", "--dir", this.root, "--port-base", String(ports.base)];
    if (tarball === undefined) words.push(...DEV_OPTIONS_OF_SET);
    if (members !== undefined) words.push("--members", String(members));
    if (regions !== undefined) words.push("--regions", String(regions));
    // Use a separate process group, so that Ctrl-C reaches only this process and the cluster is then shut
    // down cleanly.
    this.#supervisor = this.sandbox.begin([...words, ...options], {
      shell: `export KVORUM_WARM_UP=${settings.warmsUp === true ? "on" : "off"}`,
      ownGroup: true,
    });
    const watched = {
      SUPERVISOR: String(this.#supervisor.pid),
      SANDBOX: this.sandbox.root,
      CLOCK: this.clock.folder,
    };
    this.#watchdog = spawn("/bin/sh", ["-c", WATCHDOG], {
      env: { ...process.env, ...watched },
      stdio: ["pipe", "ignore", "ignore"],
      detached: true,
    });
    this.#watchdog.stdin?.on("error", () => undefined);
  }

  /** The IDs of the members with which the cluster has started. */
  get members(): readonly number[] {
    return this.#members;
  }

  /** The supervisor's stdout and stderr so far. */
  get output(): string {
    return this.#supervisor.out + this.#supervisor.err;
  }

  /** The `--port-base` of `kvorum dev`. */
  get base(): number {
    return this.#ports.base;
  }

  /** A member's RESP port. Its HTTP port is 100 higher. */
  port(member: number): number {
    return this.#ports.base + member;
  }

  others(...gone: readonly number[]): number[] {
    return this.members.filter((member) => !gone.includes(member));
  }

  /** Runs a command whose words contain no spaces, expects it to succeed, and returns its output. */
  async run(line: string): Promise<string> {
    const { code, out, err } = await this.sandbox.run(...line.split(" "));
    assert.equal(code, 0, `${line}\n${out}${err}`);
    return out;
  }

  begin(line: string): Running {
    return this.sandbox.begin(line.split(" "));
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
    return this.#clientWith(member, {
      retryStrategy: () => 50,
      maxRetriesPerRequest: 0,
      enableOfflineQueue: false,
      autoResendUnfulfilledCommands: false,
      autoResubscribe: false,
      connectTimeout: 60_000,
    });
  }

  /** Like `client`, but waits until the connection is ready. */
  async connected(member: number): Promise<Redis> {
    const client = this.client(member);
    await until(`a client is connected to member ${member}`, () => client.status === "ready");
    return client;
  }

  /**
   * Creates a client with the defaults of ioredis, as an application would. It queues and resends requests.
   */
  async retryingClient(member: number, namespace = "default"): Promise<Redis> {
    const client = this.#clientWith(member, {});
    await client.call("KV.USE", namespace);
    return client;
  }

  /** Writes the keys `old:0`, `old:1` and so on. */
  async fill(member: number, count: number): Promise<void> {
    const client = await this.retryingClient(member);
    await client.call("KV.DEFAULTS", "TIMEOUT", "60000");
    await Promise.all(Array.from({ length: count }, (_, at) => client.set(`old:${at}`, `value ${at}`)));
  }

  async contents(member: number, namespace?: string): Promise<Contents> {
    return contentsOf(await this.retryingClient(member, namespace));
  }

  /** Waits until a member reports that its backup can restore the present. */
  async backedUp(member: number): Promise<void> {
    const [client, nowMs] = [await this.retryingClient(member), this.clock.nowMs()];
    await until("the backup is complete", async () => {
      await pause(200);
      const { backups } = JSON.parse(String(await client.call("KV.ADMIN", "STATUS"))) as {
        backups: { completeMs: number }[];
      };
      return backups.length > 0 && backups.every(({ completeMs }) => completeMs > nowMs);
    });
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

  /**
   * Appends `lines` to a member's configuration file, replacing lines added earlier. Takes effect at its next
   * start.
   */
  configure(member: number, lines: string): void {
    const file = join(this.root, "config", `member-${member}.yaml`);
    const [own] = readFileSync(file, "utf8").split(ADDED);
    writeFileSync(file, `${own}${ADDED}${lines}\n`);
  }

  /** The IDs of members that have exited unexpectedly. */
  died(): number[] {
    return this.sandbox
      .devJson()
      .members.filter(({ state }) => state === "died")
      .map(({ id }) => id);
  }

  /** Stops all processes, with SIGKILL if a graceful stop hangs. Keeps data and logs. */
  async stop(): Promise<void> {
    for (const client of this.#clients) client.disconnect();
    await orHang("kvorum dev has exited", this.#supervisor.stop("SIGTERM")).catch(() => undefined);
    const left = (): number[] => processesOf(this.sandbox.root);
    for (const pid of left()) killNow(pid);
    await until("no process of the cluster is left", () => left().length === 0);
    this.#watchdog.stdin?.end("over\n");
    this.#ports.release();
    if (this.#settings.clock === undefined) this.clock.dispose();
  }

  /** Stops everything and removes data and logs. */
  async dispose(): Promise<void> {
    await this.stop();
    this.removeData();
  }

  removeData(): void {
    this.sandbox.dispose();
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

  #clientWith(member: number, options: Omit<RedisOptions, "replyMapping">): Redis {
    const read = (name: string): string => readFileSync(join(this.root, name), "utf8");
    const isSecure = this.#settings.options?.includes("--secure") === true;
    const access = isSecure ? { tls: { ca: read("certs/ca.pem") }, password: read("password").trim() } : {};
    const client = new Redis(this.port(member), "127.0.0.1", { ...options, ...access });
    // Ignore connection errors here: they also reject the affected requests.
    client.on("error", () => undefined);
    this.#clients.add(client);
    return client;
  }

  async #must(request: Readonly<Record<string, unknown>>): Promise<void> {
    const { ok, text } = await this.ask(request);
    if (!ok) throw new Error(`kvorum dev ${JSON.stringify(request)}: ${text}`);
  }

  async #up(): Promise<void> {
    await untilUp(this.#supervisor);
    this.#members = this.sandbox.devJson().members.map(({ id }) => id);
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
    const found = this.sandbox.devJson().members.find(({ id }) => id === member);
    if (found === undefined) throw new Error(`there is no member ${member}`);
    return found;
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
