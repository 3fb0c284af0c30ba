/** Starts a kvorum cluster, using the same entry script as in production. */
import { writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { joiningMember, memberEntry } from "@kvorum/server";
import { ADMIN_ANSWERS } from "@kvorum/server/admin-answers";
import { makeCertificateFiles } from "@kvorum/server/certificate-files";
import { renderConfig, type ConfigInput } from "@kvorum/server/config-text";
import { BenchFailure } from "../processes/failure.ts";
import { yieldCpu } from "../processes/yield-cpu.ts";
import { firstLineOf } from "../processes/run-program.ts";
import { pause } from "../processes/pause.ts";
import type { ServerProcess } from "../processes/server-process.ts";
import { nodeProcess } from "./node-process.ts";
import { readyOrStopped, stopAll, type Cluster, type ClusterShape, type Ground } from "./system.ts";
import { askJson } from "./ask.ts";

const CLUSTER = "bench";
const MEMBERS = 3;
/** Ports per member: RESP, peer and HTTP. */
const PORTS = 3;
const LOOK_EVERY_MS = 100;
const MOVE_MS_MAX = 1_800_000;

export interface KvorumOptions extends ClusterShape {
  /** Extra flags for `node` itself, such as `--import` of a hook module. */
  readonly flags?: readonly string[];
  /** Overrides of the members' default limits. */
  readonly limits?: NonNullable<ConfigInput["limits"]>;
  readonly clients?: NonNullable<ConfigInput["clients"]>;
  /** Enables TLS for members and clients. Plaintext clients are still accepted, so that `askJson` works. */
  readonly isSecure?: boolean;
  /** Path of another built checkout, whose code the members run instead. */
  readonly checkout?: string | undefined;
  /** Called with each member's process as soon as it is spawned. */
  readonly onSpawned?: (index: number, pid: number) => void;
}

/** A kvorum cluster whose members can be stopped and restarted individually. */
export class KvorumCluster implements Cluster {
  readonly name: "kvorum" | "baseline" | "kvorum-tls";
  readonly connectWords: readonly string[];
  readonly version: string;
  readonly ports: number[];
  readonly peerPorts: readonly number[];
  readonly httpPorts: readonly number[];
  readonly #allPorts: readonly number[];
  readonly #ground: Ground;
  readonly #entry: string;
  readonly #flags: readonly string[];
  readonly #environmentOf: ClusterShape["environmentOf"];
  readonly #onSpawned: KvorumOptions["onSpawned"];
  readonly #processes: ServerProcess[];
  /** Number of `join` calls so far, which gives each new member an unused index. */
  #joined = 0;

  static async start(ground: Ground, options: KvorumOptions = {}): Promise<KvorumCluster> {
    const { limits = {}, clients = {}, isSecure = false } = options;
    const ports = await ground.ports.take(PORTS * (options.members ?? MEMBERS));
    const members = membersOn(ports, 0);
    const tls = isSecure
      ? { tls: { mode: "prefer" as const, dir: await certificates(ground, members) } }
      : {};
    members.forEach((_, index) => writeConfig(ground, index, members, { limits, clients, ...tls }));
    const cluster = new KvorumCluster(ground, ports, options);
    await readyOrStopped(cluster.processes, async () => {
      await cluster.member(0).answers(() => found(cluster.ports[0] ?? 0));
      await cluster.isWhole();
    });
    return cluster;
  }

  private constructor(
    ground: Ground,
    ports: readonly number[],
    { flags = [], isSecure = false, checkout, environmentOf, onSpawned }: KvorumOptions,
  ) {
    this.name = isSecure ? "kvorum-tls" : "kvorum";
    this.version = `Node ${process.versions.node}`;
    this.#entry = memberEntry;
    if (checkout !== undefined) {
      this.name = "baseline";
      this.version = `commit ${firstLineOf("git", ["-C", checkout, "rev-parse", "--short", "HEAD"]) ?? "unknown"}`;
      this.#entry = resolve(checkout, "packages/server/dist/main.js");
    }
    this.connectWords = isSecure ? ["--tls", "--cacert", join(certificateDir(ground), "ca.pem")] : [];
    this.#allPorts = ports;
    this.ports = ports.filter((_, i) => i % PORTS === 0);
    this.peerPorts = ports.filter((_, i) => i % PORTS === 1);
    this.httpPorts = ports.filter((_, i) => i % PORTS === 2);
    this.#ground = ground;
    this.#environmentOf = environmentOf;
    this.#flags = flags;
    this.#onSpawned = onSpawned;
    this.#processes = this.ports.map((_, index) => this.#begin(index));
  }

  get processes(): readonly ServerProcess[] {
    return this.#processes;
  }

  /** Returns a member's three ports: RESP, peer and HTTP. */
  portsOf(index: number): readonly number[] {
    return this.#allPorts.slice(index * PORTS, (index + 1) * PORTS);
  }

  member(index: number): ServerProcess {
    const server = this.#processes[index];
    if (server === undefined) throw new Error(`there is no member ${index}`);
    return server;
  }

  /** The directory of a member's RocksDB files. */
  engineDir(index: number): string {
    return join(dataDir(this.#ground, index), "engine");
  }

  async startAgain(index: number): Promise<void> {
    this.spawnAgain(index);
    await this.isWhole();
  }

  /** Like `startAgain`, but does not wait. */
  spawnAgain(index: number): void {
    this.#processes[index] = this.#begin(index);
  }

  async isWhole(): Promise<void> {
    await Promise.all(
      this.#processes.map((server, index) => server.answers(() => hasMetAll(this.ports[index] ?? 0))),
    );
  }

  /**
   * Adds a member, and resolves when partitions have moved to it. It runs at low CPU priority, because in production it
   * would have its own machine.
   */
  async join(): Promise<void> {
    const index = this.peerPorts.length + this.#joined++;
    const ports = await this.#ground.ports.take(PORTS);
    const path = writeConfig(this.#ground, index, membersOn(ports, index));
    const servers = this.ports.map((port) => `127.0.0.1:${port}`);
    const joining = await joiningMember({ config: path, dir: null, self: null }, servers);
    const joined = await askJson(this.ports[0] ?? 0, "KV.ADMIN", "ADD-MEMBER", ...(joining?.words ?? []));
    joining?.keep(ADMIN_ANSWERS["ADD-MEMBER"].parse(joined));
    this.ports.push(...ports.slice(0, 1));
    const newcomer = this.#begin(index);
    yieldCpu(newcomer.pid);
    this.#processes.push(newcomer);
    await this.#hasMoved();
  }

  /** Removes the member that joined last, waits until its partitions have moved, and stops it. */
  async shrink(): Promise<void> {
    const leaver = this.#processes.at(-1);
    if (leaver === undefined) return;
    await askJson(this.ports[0] ?? 0, "KV.ADMIN", "REMOVE-MEMBER", leaver.name);
    this.ports.pop();
    this.#processes.pop();
    await this.#hasMoved();
    await leaver.stop();
  }

  /** Waits until partitions are evenly distributed and no move is pending. */
  async #hasMoved(): Promise<void> {
    const untilMs = performance.now() + MOVE_MS_MAX;
    while (performance.now() < untilMs) {
      const members = await askJson(this.ports[0] ?? 0, "KV.ADMIN", "MEMBERS");
      if (isSettled(members, this.ports.length)) return;
      await pause(LOOK_EVERY_MS);
    }
    throw new BenchFailure("MOVE", `partitions still move after ${MOVE_MS_MAX / 1000} s`);
  }

  stop(): Promise<void> {
    return stopAll(this.#processes);
  }

  #begin(index: number): ServerProcess {
    const words = [this.#entry, "--config", configFile(this.#ground, index)];
    const server = nodeProcess(
      this.#ground.work,
      nameOf(index),
      words,
      this.#flags,
      this.#environmentOf?.(index),
    );
    this.#onSpawned?.(index, server.pid);
    return server;
  }
}

function nameOf(index: number): string {
  return `kvorum-${index + 1}`;
}

function dataDir({ work }: Ground, index: number): string {
  return work.make(nameOf(index));
}

function certificateDir({ work }: Ground): string {
  return work.make("certs");
}

async function certificates(ground: Ground, members: ConfigInput["members"]): Promise<string> {
  const dir = certificateDir(ground);
  await makeCertificateFiles({
    dir,
    cluster: CLUSTER,
    certificates: members.map(({ name }) => ({ name, hosts: ["127.0.0.1"], use: "member" })),
    days: 1,
    renew: false,
    newAuthority: false,
  });
  return dir;
}

function configFile({ work }: Ground, index: number): string {
  return join(work.root, `${nameOf(index)}.yaml`);
}

/** Builds member configurations from three ports each: RESP, peer and HTTP. `first` is the index of the first member. */
function membersOn(ports: readonly number[], first: number): ConfigInput["members"] {
  return Array.from({ length: ports.length / PORTS }, (_, i) => {
    const [resp, peer, http] = ports.slice(i * PORTS).map((port) => `127.0.0.1:${port}`);
    const id = first + i + 1;
    const place = { host: `host-${id}`, zone: `zone-${id}` };
    return { id, name: nameOf(first + i), ...place, peer: peer ?? "", resp: resp ?? "", http: http ?? "" };
  });
}

function writeConfig(
  ground: Ground,
  index: number,
  members: ConfigInput["members"],
  more: Pick<ConfigInput, "limits" | "clients" | "tls"> = {},
): string {
  const path = configFile(ground, index);
  const dir = dataDir(ground, index);
  const own = { cluster: CLUSTER, self: nameOf(index), dir, allowFlush: true };
  writeFileSync(path, renderConfig({ ...own, members, ...more }));
  return path;
}

function isSettled(answer: unknown, count: number): boolean {
  const { data: members } = ADMIN_ANSWERS.MEMBERS.safeParse(answer);
  if (members === undefined || members.length !== count) return false;
  const shares = members.map(({ partitions, arriving, leaving, state }) =>
    state === "stays" && arriving === 0 && leaving === 0 ? partitions : Number.NaN,
  );
  return Math.max(...shares) - Math.min(...shares) <= 1;
}

/** Tries to initialize the cluster, and returns true on success. A baseline that predates `kvorum init` serves without it. */
async function found(port: number): Promise<boolean> {
  const { data } = ADMIN_ANSWERS.INIT.safeParse(await askJson(port, "KV.ADMIN", "INIT"));
  return data === undefined ? hasMetAll(port) : data.refusal === "";
}

async function hasMetAll(port: number): Promise<boolean> {
  const status = await askJson(port, "KV.ADMIN", "STATUS");
  if (typeof status !== "object" || status === null || !("state" in status && "peers" in status))
    return false;
  const { state, peers } = status;
  if (state !== "serving" || !Array.isArray(peers)) return false;
  return peers.every((peer: unknown) => {
    return typeof peer === "object" && peer !== null && "state" in peer && peer.state === "up";
  });
}
