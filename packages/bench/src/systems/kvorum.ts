/** Starts a kvorum cluster as users do. */
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { makeCertificateFiles } from "@kvorum/server/certificate-files";
import { renderConfig, type ConfigInput } from "@kvorum/server/config-text";
import { targetOf, type DriverTarget } from "../open-loop/plan.ts";
import { BenchFailure, EXIT } from "../processes/failure.ts";
import { runProgram } from "../processes/run-program.ts";
import type { RunResources } from "../processes/run-resources.ts";
import type { ServerProcess } from "../processes/server-process.ts";
import { yieldCpu } from "../processes/yield-cpu.ts";
import { askAdmin, haveMetAll } from "./ask.ts";
import type { System } from "./system.ts";

const CLUSTER = "bench";
const THIS_CHECKOUT = resolve(import.meta.dirname, "../../../..");
const MEMBERS = 3;

export interface KvorumOptions {
  /** The prefix of the members' names and directories. Each cluster of a run needs its own. */
  readonly name?: string;
  /** Number of members, 3 by default. Each key has three replicas in any case. */
  readonly members?: number;
  /** Further environment variables for a member, by its index. */
  readonly environmentOf?: (index: number) => NodeJS.ProcessEnv | undefined;
  /** Extra flags for `node` itself, such as `--import` of a hook module. */
  readonly flags?: readonly string[];
  /** Overrides of the members' default limits. */
  readonly limits?: NonNullable<ConfigInput["limits"]>;
  readonly clients?: NonNullable<ConfigInput["clients"]>;
  readonly namespaces?: NonNullable<ConfigInput["namespaces"]>;
  readonly memoryBytes?: number;
  readonly log?: NonNullable<ConfigInput["log"]>;
  /** Enables TLS for members and clients. Plaintext clients are still accepted, so that `askAdmin` works. */
  readonly isSecure?: boolean;
  /** Path of another built checkout, whose code the members run instead. */
  readonly checkout?: string | undefined;
  /** Called with each member's process as soon as it is spawned. */
  readonly onSpawned?: (index: number, pid: number) => void;
}

/** The flags for `node` that a checkout's `kvorum start` sets on Node 24. */
async function memberFlagsOf(checkout: string): Promise<readonly string[]> {
  const file = resolve(checkout, "packages/cli/dist/host/node-tuning.js");
  if (!existsSync(file))
    throw new BenchFailure(
      "USAGE",
      `${checkout} is not a built checkout; run npm ci and npm run build there`,
      EXIT.usage,
    );
  const tuning = (await import(pathToFileURL(file).href)) as { memberTuning(): { flags: string[] } };
  return tuning.memberTuning().flags;
}

/** A kvorum cluster whose members can be stopped and restarted individually. */
export class KvorumCluster implements System {
  readonly name: string;
  readonly version = `Node ${process.versions.node}`;
  readonly processes: ServerProcess[] = [];
  /** The RESP port of each member. */
  readonly ports: number[] = [];
  readonly peerPorts: number[] = [];
  readonly httpPorts: number[] = [];
  /** Extra connection flags for `redis-benchmark`, such as `--tls`. */
  readonly connectWords: string[] = [];
  readonly #resources: RunResources;
  readonly #options: KvorumOptions;
  /** The highest member ID so far. The ID of a removed member is never reused. */
  #lastId = 0;

  static async start(resources: RunResources, options: KvorumOptions = {}): Promise<KvorumCluster> {
    const { limits = {}, clients = {}, namespaces = [], log = {}, isSecure = false, memoryBytes } = options;
    const tuning = await memberFlagsOf(options.checkout ?? THIS_CHECKOUT);
    const flags = options.flags === undefined ? [] : [...tuning, ...options.flags];
    const cluster = new KvorumCluster(resources, { ...options, flags });
    const members = Array.from({ length: options.members ?? MEMBERS }, () => cluster.#newMember());
    const tls = isSecure ? { tls: await cluster.#secure(members) } : {};
    for (const [index, { name }] of members.entries()) {
      cluster.#writeConfig(name, { members, limits, clients, namespaces, log, memoryBytes, ...tls });
      cluster.#spawn(index, name);
    }
    await cluster
      .member(0)
      .answers(
        async () => (await askAdmin(cluster.port(0), "INIT"))?.error === "" || haveMetAll(cluster.ports),
      );
    await cluster.isFullyUp();
    return cluster;
  }

  private constructor(resources: RunResources, options: KvorumOptions) {
    this.name = options.name ?? "kvorum";
    this.#resources = resources;
    this.#options = options;
  }

  get target(): DriverTarget {
    return targetOf([...this.ports]);
  }

  port(index: number): number {
    return this.ports[index] ?? 0;
  }

  member(index: number): ServerProcess {
    const server = this.processes[index];
    if (server === undefined) throw new Error(`there is no member ${index}`);
    return server;
  }

  /** The directory of a member's RocksDB files. */
  engineDir(index: number): string {
    return join(this.#resources.make(this.member(index).name), "engine");
  }

  /** Kills a member, and removes its data directory. */
  async loseDisk(index: number): Promise<void> {
    await this.member(index).kill();
    rmSync(this.#resources.make(this.member(index).name), { recursive: true });
  }

  /** Restarts a stopped member, and resolves when all members serve and are connected. */
  async startAgain(index: number): Promise<void> {
    this.spawnAgain(index);
    await this.isFullyUp();
  }

  /** Like `startAgain`, but does not wait. */
  spawnAgain(index: number): void {
    this.#spawn(index, this.member(index).name);
  }

  async isFullyUp(): Promise<void> {
    await Promise.all(
      this.processes.map((server, index) => server.answers(() => haveMetAll([this.port(index)]))),
    );
  }

  /**
   * Adds a member, and resolves when partitions have moved to it. It gets only idle CPU time, because in
   * production it would have its own machine.
   */
  async join(): Promise<void> {
    const member = this.add();
    yieldCpu(member.pid);
    await this.command("moves", "--wait", member.name);
  }

  /** Starts a new member with `kvorum start --join`, without waiting for it. */
  add(): ServerProcess {
    const member = this.#newMember();
    const { limits = {}, log = {} } = this.#options;
    this.#writeConfig(member.name, { members: [member], limits, log });
    return this.#spawn(this.processes.length, member.name, "--join", this.#address);
  }

  /** Removes the member that joined last, and waits until its partitions have moved. */
  async shrink(): Promise<void> {
    await this.command("member", "remove", this.member(this.processes.length - 1).name, "--yes");
    for (const list of [this.processes, this.ports, this.peerPorts, this.httpPorts]) list.pop();
    await this.command("moves", "--wait");
  }

  /** Runs the `kvorum` command against the first member, on idle CPU time. Rejects unless it succeeds. */
  command(...words: readonly string[]): Promise<string> {
    return runProgram(process.execPath, this.commandLine(...words), yieldCpu);
  }

  /** Like `command`, at the normal priority, for a command that is itself measured. */
  run(...words: readonly string[]): Promise<string> {
    return runProgram(process.execPath, this.commandLine(...words));
  }

  /** The arguments for `node` that run the `kvorum` command against the first member. */
  commandLine(...words: readonly string[]): string[] {
    return [this.#launcher, ...words, "--server", this.#address];
  }

  get #launcher(): string {
    return resolve(this.#options.checkout ?? THIS_CHECKOUT, "packages/cli/bin/kvorum.js");
  }

  get #address(): string {
    return `127.0.0.1:${this.port(0)}`;
  }

  /** Allocates an ID and ports, and returns the member's entry for the configuration. */
  #newMember(): ConfigInput["members"][number] {
    const id = ++this.#lastId;
    const [resp = "", peer = "", http = ""] = [this.ports, this.peerPorts, this.httpPorts].map((ports) => {
      ports.push(...this.#resources.ports(1));
      return `127.0.0.1:${ports.at(-1)}`;
    });
    return { id, name: `${this.name}-${id}`, host: `host-${id}`, zone: `zone-${id}`, resp, peer, http };
  }

  /** Makes certificates, and returns the `tls` settings. */
  async #secure(members: ConfigInput["members"]) {
    const dir = this.#resources.make(`${this.name}-certs`);
    await makeCertificateFiles({
      dir,
      cluster: CLUSTER,
      certificates: members.map(({ name }) => ({ name, hosts: ["127.0.0.1"], use: "member" })),
      days: 1,
      renew: false,
      newAuthority: false,
    });
    this.connectWords.push("--tls", "--cacert", join(dir, "ca.pem"));
    return { mode: "prefer", dir } as const;
  }

  #configFile(name: string): string {
    return join(this.#resources.root, `${name}.yaml`);
  }

  #writeConfig(self: string, settings: Omit<ConfigInput, "cluster" | "self" | "dir">): void {
    const own = { cluster: CLUSTER, self, dir: this.#resources.make(self), allowFlush: true };
    writeFileSync(this.#configFile(self), renderConfig({ ...own, ...settings }));
  }

  /** Runs `kvorum start`, as users do. A member with a hook needs an IPC channel, and so another entry. */
  #spawn(index: number, name: string, ...joinWords: readonly string[]): ServerProcess {
    const { checkout = THIS_CHECKOUT, flags = [], environmentOf, onSpawned } = this.#options;
    const config = ["--config", this.#configFile(name), ...joinWords];
    const env = environmentOf?.(index) ?? {};
    const entry = resolve(checkout, "packages/cli/dist/bundle/main.js");
    const server =
      flags.length > 0 && joinWords.length === 0
        ? this.#resources.node(name, [...flags, entry, ...config], env)
        : this.#resources.spawn(name, process.execPath, [...flags, this.#launcher, "start", ...config], {
            env,
          });
    this.processes[index] = server;
    onSpawned?.(index, server.pid);
    return server;
  }
}
