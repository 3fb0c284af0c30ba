/** Starts an etcd cluster of three members. */
import { connect } from "node:http2";
import { putAll } from "../open-loop/etcd-channel.ts";
import { BenchFailure } from "../processes/failure.ts";
import type { RunResources } from "../processes/run-resources.ts";
import { firstLineOf, requirePrograms, runProgram } from "../processes/run-program.ts";
import type { ServerProcess } from "../processes/server-process.ts";
import { until } from "../processes/waiting.ts";
import type { System } from "./system.ts";

const MEMBERS = 3;
/** Raise etcd's storage quota: the default would be exhausted in the middle of a run. */
const QUOTA_BYTES = 8 * 1024 ** 3;
/** etcd's limit on the operations of a transaction. */
const TXN_KEYS = 128;
const TXNS_IN_FLIGHT = 8;

export async function startEtcd(resources: RunResources): Promise<System> {
  requirePrograms("etcd-server etcd-client", "etcd", "etcdctl");
  const ports = resources.ports(MEMBERS);
  const peerPorts = resources.ports(MEMBERS);
  const processes = ports.map((port, index) => begin(resources, index, port, peerPorts));
  const isFullyUp = async (): Promise<void> => {
    await Promise.all(processes.map((server, index) => server.answers(() => isHealthy(ports[index] ?? 0))));
  };
  await isFullyUp();
  return {
    name: "etcd",
    version: firstLineOf("etcd", ["--version"])?.replace("etcd Version:", "etcd") ?? "",
    // gRPC answers out of order, so a client needs only one connection to each member.
    target: { ports, connectionsOfEach: 1, isEtcd: true },
    processes,
    isFullyUp,
    leader: () => leaderOf(ports),
  };
}

/** Writes every key once, in transactions, which is several times as fast as single writes. */
export async function fillEtcd({ target }: System, keys: number, value: string): Promise<void> {
  const session = connect(url(target.ports[await leaderOf(target.ports)] ?? 0));
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < keys) {
      const batch = Array.from({ length: Math.min(TXN_KEYS, keys - next) }, () => next++);
      await until("etcd accepts a transaction", 60, () => putAll(session, batch, value));
    }
  };
  await Promise.all(Array.from({ length: TXNS_IN_FLIGHT }, write)).finally(() => session.destroy());
}

function begin(
  resources: RunResources,
  index: number,
  port: number,
  peerPorts: readonly number[],
): ServerProcess {
  const name = `etcd-${index + 1}`;
  const settings = {
    name,
    "data-dir": resources.make(name),
    "listen-client-urls": url(port),
    "advertise-client-urls": url(port),
    "listen-peer-urls": url(peerPorts[index] ?? 0),
    "initial-advertise-peer-urls": url(peerPorts[index] ?? 0),
    "initial-cluster": peerPorts.map((peer, at) => `etcd-${at + 1}=${url(peer)}`).join(","),
    "initial-cluster-state": "new",
    "quota-backend-bytes": String(QUOTA_BYTES),
  };
  const words = Object.entries(settings).map(([key, value]) => `--${key}=${value}`);
  return resources.spawn(name, "etcd", words);
}

function url(port: number): string {
  return `http://127.0.0.1:${port}`;
}

async function leaderOf(ports: readonly number[]): Promise<number> {
  const out = await runProgram("etcdctl", [`--endpoints=${ports.map(url).join(",")}`, "endpoint", "status"]);
  // Each line describes a member. Its first boolean says whether the member leads.
  const leading = out.split("\n").find((line) => /true|false/.exec(line)?.[0] === "true") ?? "";
  const index = ports.findIndex((port) => leading.startsWith(`${url(port)},`));
  if (index < 0) throw new BenchFailure("LOAD", `etcd has no leader:\n${out}`);
  return index;
}

function isHealthy(port: number): Promise<boolean> {
  return runProgram("etcdctl", [`--endpoints=${url(port)}`, "endpoint", "health"]).then(
    () => true,
    () => false,
  );
}
