/**
 * Measures the CPU time of a request in real clusters of several sizes. Each runs beside a control of three
 * members, and all members of both get the same request rate. They thus share the machine's speed and load,
 * are equally warm, and have equally little to batch, so that only the size differs. Their clocks are slowed
 * until each member appears to have a core, because otherwise heartbeats alone would fill a small machine.
 */
import { randomBytes, randomInt } from "node:crypto";
import { availableParallelism } from "node:os";
import { Cluster, Redis } from "ioredis";
import { keyName } from "../open-loop/key-chooser.ts";
import { cpuUsOf } from "../processes/cpu-time.ts";
import { BenchFailure } from "../processes/failure.ts";
import { progress } from "../processes/progress.ts";
import { RunResources } from "../processes/run-resources.ts";
import { describeRun, type BenchRun } from "../rounds/machine.ts";
import { KvorumCluster } from "../systems/kvorum.ts";
import { pidsOf } from "../systems/system.ts";

export interface ScaleOutOptions {
  readonly sizes: readonly number[];
  readonly rounds: number;
  readonly seconds: number;
  readonly warmUpSecondsPerMember: number;
  readonly dir?: string;
}

/** The usage of all members for each request in one window, including their background work. */
export interface RequestCost {
  readonly cpuUs: number;
  /** The bytes on the connections between members. */
  readonly peerBytes: number;
  /** The real length of the window. */
  readonly seconds: number;
  readonly sent: number;
  readonly failed: number;
}

export type Route = "anyMember" | "replica";

/** The lists have an entry for each round. */
interface ClusterCosts {
  readonly members: number;
  readonly costs: Record<Route, RequestCost[]>;
}

export interface Pair {
  /** The number of real seconds in each second of the members' clocks. */
  readonly dilation: number;
  readonly control: ClusterCosts;
  readonly cluster: ClusterCosts;
}

export interface ScaleOut extends BenchRun, ScaleOutOptions {
  readonly pairs: readonly Pair[];
}

/** Each request is replaced when it is answered, so the load fills a machine of any speed. */
const IN_FLIGHT_PER_MEMBER = 8;
const CONTROL_MEMBERS = 3;
const KEYS_PER_MEMBER = 500;
const VALUE = randomBytes(128).toString("hex");
const ROUTES = ["anyMember", "replica"] as const;
const PEER_BYTES = /^kvorum_peer_network_bytes_total\S* (\d+)$/gm;

export async function runScaleOut(options: ScaleOutOptions): Promise<ScaleOut> {
  const run = await RunResources.use(options.dir, (resources) => Promise.resolve(describeRun(resources)));
  const pairs: Pair[] = [];
  for (const members of options.sizes)
    pairs.push(await RunResources.use(options.dir, (resources) => measurePair(resources, members, options)));
  return { ...run, ...options, pairs };
}

async function measurePair(
  resources: RunResources,
  members: number,
  options: ScaleOutOptions,
): Promise<Pair> {
  progress(`starting ${members} members and their control`);
  const dilation = Math.max(1, (CONTROL_MEMBERS + members) / availableParallelism());
  const hook = new URL(`time-dilation.js?factor=${dilation}&sinceMs=${Date.now()}`, import.meta.url);
  // A member's own warm-up would delay the start, and the one below follows in any case.
  const shared = { flags: ["--import", hook.href], environmentOf: () => ({ KVORUM_WARM_UP: "off" }) };
  const [small, large] = await Promise.all([
    KvorumCluster.start(resources, { ...shared, members: CONTROL_MEMBERS, name: "control" }),
    KvorumCluster.start(resources, { ...shared, members }),
  ]);
  const both = [new LoadedCluster(small), new LoadedCluster(large)] as const;
  try {
    progress("warming up");
    const warmUpSeconds = options.warmUpSecondsPerMember * (CONTROL_MEMBERS + members);
    await Promise.all(ROUTES.map((route) => sendFor(warmUpSeconds, both, route)));
    for (let round = 1; round <= options.rounds; round++) {
      progress(`round ${round} of ${options.rounds}`);
      for (const route of ROUTES) await measureWindow(both, route, options.seconds);
    }
  } finally {
    for (const cluster of both) cluster.disconnect();
  }
  return { dilation, control: both[0].results, cluster: both[1].results };
}

/** Sends each request to a random one of all members, so that all get as many, and as irregularly. */
async function sendFor(seconds: number, clusters: readonly LoadedCluster[], route: Route): Promise<void> {
  const shares = clusters.flatMap((cluster) =>
    Array.from({ length: cluster.results.members }, () => cluster),
  );
  const endMs = performance.now() + 1000 * seconds;
  const client = async (): Promise<void> => {
    while (performance.now() < endMs) await shares[randomInt(shares.length)]?.send(route);
  };
  await Promise.all(Array.from({ length: IN_FLIGHT_PER_MEMBER * shares.length }, client));
}

/** Adds a result to each cluster. Reading the metrics is left out of the CPU time. */
async function measureWindow(
  clusters: readonly LoadedCluster[],
  route: Route,
  seconds: number,
): Promise<void> {
  const bytes = await Promise.all(clusters.map((cluster) => cluster.peerBytes()));
  const starts = clusters.map((cluster) => ({ cluster, before: cluster.counters() }));
  await sendFor(seconds, clusters, route);
  const ends = starts.map((start) => ({ ...start, after: start.cluster.counters() }));
  for (const [at, { cluster, before, after }] of ends.entries()) {
    const sent = after.sent - before.sent;
    cluster.results.costs[route].push({
      cpuUs: (after.cpuUs - before.cpuUs) / sent,
      peerBytes: ((await cluster.peerBytes()) - (bytes[at] ?? NaN)) / sent,
      seconds: after.seconds - before.seconds,
      sent,
      failed: after.failed - before.failed,
    });
  }
}

/** A cluster with its clients: a standalone one for each member, and one in cluster mode. */
class LoadedCluster {
  readonly results: ClusterCosts;
  readonly #cluster: KvorumCluster;
  readonly #standalone: readonly Redis[];
  readonly #routing: Cluster;
  #sent = 0;
  #failed = 0;

  constructor(cluster: KvorumCluster) {
    const costs = { anyMember: [], replica: [] };
    this.results = { members: cluster.ports.length, costs };
    this.#cluster = cluster;
    const addresses = cluster.ports.map((port) => ({ host: "127.0.0.1", port }));
    this.#standalone = addresses.map(({ host, port }) => new Redis(port, host));
    this.#routing = new Cluster(addresses);
    // The errors that matter reject a request.
    for (const client of [...this.#standalone, this.#routing]) client.on("error", () => undefined);
  }

  /** Sends `SET` and `GET` in turn, for a random key. */
  async send(route: Route): Promise<void> {
    const { members } = this.results;
    const client = route === "replica" ? this.#routing : this.#standalone[randomInt(members)];
    const key = keyName(randomInt(KEYS_PER_MEMBER * members));
    await (this.#sent++ % 2 === 0 ? client?.set(key, VALUE) : client?.get(key))?.catch(() => this.#failed++);
  }

  counters(): { seconds: number; cpuUs: number; sent: number; failed: number } {
    const cpuUs = cpuUsOf(pidsOf(this.#cluster));
    return { seconds: performance.now() / 1000, cpuUs, sent: this.#sent, failed: this.#failed };
  }

  async peerBytes(): Promise<number> {
    const pages = await Promise.all(
      this.#cluster.httpPorts.map(async (port) => (await fetch(`http://127.0.0.1:${port}/metrics`)).text()),
    );
    const samples = [...pages.join("\n").matchAll(PEER_BYTES)];
    if (samples.length === 0) throw new BenchFailure("LOAD", "the metrics lack the bytes between members");
    return samples.reduce((sum, [, bytes]) => sum + Number(bytes), 0);
  }

  disconnect(): void {
    for (const client of [...this.#standalone, this.#routing]) client.disconnect();
  }
}
