/**
 * A cluster with TLS whose members each have a network namespace. Every region has its members and a
 * machine for applications. Each policy has a namespace, and a user whose connections start in it, because a
 * client in cluster mode cannot select a database.
 */
import { execFile } from "node:child_process";
import { copyFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CHECKOUT_LAUNCHER, NetworkLab } from "@kvorum/testkit";
import { DiskHang } from "../faults/disk-hang.ts";
import { BenchFailure } from "../processes/failure.ts";
import type { RunResources } from "../processes/run-resources.ts";
import type { ServerProcess } from "../processes/server-process.ts";
import { POLICIES } from "./outcomes.ts";

/** This region coordinates the keys that regions share, because its name is the first in the alphabet. */
export const FIRST_REGION = "eu";
const REGIONS = [FIRST_REGION, "us", "jp"];
/** The machine that waits for a member to be added. */
export const SPARE = `${FIRST_REGION}-4`;
const COMMAND_SECONDS_MAX = 300;

export interface LabOptions {
  readonly policies: readonly string[];
  /** The number of members in each region, and of replicas of each key there. */
  readonly size: number;
  /** The round-trip time between two regions. */
  readonly roundTripMs: (from: string, to: string) => number;
}

const DEFAULTS: LabOptions = { policies: POLICIES, size: 3, roundTripMs: () => 60 };

export interface Ended {
  readonly code: number;
  readonly output: string;
}

export function membersOf(region: string, size = DEFAULTS.size): string[] {
  return Array.from({ length: size }, (_, index) => `${region}-${index + 1}`);
}

export function applicationHostOf(region: string): string {
  return `${region}-app`;
}

export class LabCluster {
  readonly lab: NetworkLab;
  readonly regions: readonly string[];
  readonly members: readonly string[];
  readonly #resources: RunResources;
  readonly #processes = new Map<string, ServerProcess>();
  readonly #disks = new Map<string, DiskHang>();

  static async start(resources: RunResources, regions: number, options = DEFAULTS): Promise<LabCluster> {
    const cluster = new LabCluster(resources, REGIONS.slice(0, regions), options);
    await cluster.#install(options);
    return cluster;
  }

  private constructor(
    resources: RunResources,
    regions: readonly string[],
    { size, roundTripMs }: LabOptions,
  ) {
    this.#resources = resources;
    this.regions = regions;
    this.members = regions.flatMap((region) => membersOf(region, size));
    const lab = (this.lab = new NetworkLab(this.path("hosts")));
    const dispose = (): void => {
      process.off("exit", dispose);
      lab.killAll();
      lab.dispose();
    };
    // An interrupted run exits without its deferred cleanups.
    process.prependListener("exit", dispose);
    resources.defer(dispose);
    const machinesOf = (region: string): string[] => [
      ...membersOf(region, size),
      applicationHostOf(region),
      ...(region === FIRST_REGION ? [SPARE] : []),
    ];
    for (const [index, name] of regions.flatMap(machinesOf).entries()) lab.add(name, `10.78.0.${index + 1}`);
    if (regions.length > 1)
      lab.divide(
        Object.fromEntries(regions.map((region) => [region, machinesOf(region)])),
        (from, to) => roundTripMs(from, to) / 2,
      );
    for (const name of membersOf(FIRST_REGION))
      this.#disks.set(name, new DiskHang(resources.make(`${name}-hook`)));
  }

  path(name: string): string {
    return join(this.#resources.root, name);
  }

  member(name: string): ServerProcess {
    const member = this.#processes.get(name);
    if (member === undefined) throw new Error(`there is no member ${name}`);
    return member;
  }

  diskOf(name: string): DiskHang {
    const disk = this.#disks.get(name);
    if (disk === undefined) throw new Error(`the disk of ${name} cannot hang`);
    return disk;
  }

  /** Starts a member, without waiting for it. A warm-up would take the cores from the other members. */
  startMember(name: string): void {
    const config = this.path(name === SPARE ? "join.yaml" : "kvorum.yaml");
    const words = ["start", "--config", config, "--self", name, "--dir", this.path(name)];
    const env = { KVORUM_WARM_UP: "off", ...this.#disks.get(name)?.environment };
    const [program = "", ...rest] = this.nodeOn(name, CHECKOUT_LAUNCHER, ...words);
    this.#processes.set(name, this.#resources.spawn(name, program, rest, { env }));
  }

  async loseDisk(name: string): Promise<void> {
    await this.member(name).kill();
    rmSync(this.path(name), { recursive: true });
  }

  /** Returns the command that runs Node on a machine, in the directory of the CA and the passwords. */
  nodeOn(machine: string, ...words: string[]): string[] {
    return [...this.lab.on(machine), "env", "-C", this.#resources.root, process.execPath, ...words];
  }

  /** Runs the `kvorum` command in the last region, against its members other than `avoided`. */
  ask(words: readonly string[], avoided = ""): Promise<Ended> {
    const servers = membersOf(this.#lastRegion).filter(
      (name) => name !== avoided && this.members.includes(name),
    );
    const access = ["--ca", "ca.pem", "--password-file", "password"];
    return this.#run([...words, "--server", servers.map((name) => `${name}:7401`).join(), ...access]);
  }

  /** Like `ask`, but throws unless the command succeeds. */
  async command(...words: string[]): Promise<void> {
    requireSuccess(words, await this.ask(words));
  }

  async createCertificates(config: string, ...flags: string[]): Promise<void> {
    const words = ["certs", "create", "--config", config, "--dir", "certs", ...flags];
    requireSuccess(words, await this.#run(words));
  }

  get #lastRegion(): string {
    return this.regions.at(-1) ?? FIRST_REGION;
  }

  #run(words: readonly string[]): Promise<Ended> {
    const [program = "", ...rest] = this.nodeOn(
      applicationHostOf(this.#lastRegion),
      CHECKOUT_LAUNCHER,
      ...words,
    );
    return new Promise((resolve) => {
      execFile(program, rest, { timeout: 1000 * COMMAND_SECONDS_MAX }, (error, out, err) =>
        resolve({ code: error === null ? 0 : Number(error.code ?? -1), output: `${out}${err}` }),
      );
    });
  }

  async #install({ policies, size }: LabOptions): Promise<void> {
    const entries = [...this.members, SPARE].map((name, index) => {
      const [region, number] = name.split("-");
      const [resp, http, peer] = [7401, 7501, 7601].map((port) => `${name}:${port}`);
      const zone = `zone-${name === SPARE ? 1 : number}`;
      return { id: index + 1, name, host: name, region, zone, resp, http, peer };
    });
    const shared = { cluster: "orchard", tls: {}, passwordFile: "password", listen: { host: "0.0.0.0" } };
    const namespaces = policies.map((policy) => ({ name: policy, policy, n: size }));
    const seeds = membersOf(FIRST_REGION, size).map((name) => `${name}:7401`);
    writeFileSync(
      this.path("kvorum.yaml"),
      JSON.stringify({ ...shared, members: entries.slice(0, -1), namespaces }),
    );
    writeFileSync(
      this.path("join.yaml"),
      JSON.stringify({ ...shared, members: entries.slice(-1), join: seeds }),
    );
    writeFileSync(this.path("password"), "the password of the lab\n", { mode: 0o600 });
    await this.createCertificates("kvorum.yaml");
    copyFileSync(this.path("certs/ca.pem"), this.path("ca.pem"));
    for (const name of this.members) this.startMember(name);
    await this.command("init", "--wait-seconds", String(COMMAND_SECONDS_MAX));
    for (const policy of policies) {
      const access = ["--role", "application", "--namespaces", policy];
      await this.command("user", "set", policy, ...access, "--new-password-file", `${policy}.password`);
    }
  }
}

function requireSuccess(words: readonly string[], { code, output }: Ended): void {
  if (code !== 0) throw new BenchFailure("PROGRAM", `kvorum ${words.join(" ")} failed (${code}): ${output}`);
}
