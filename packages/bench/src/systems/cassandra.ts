/** Starts a Cassandra cluster whose nodes fsync their commit logs before they acknowledge a write. */
import { readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { CqlClient } from "../closed-loop/cql-client.ts";
import { ServerProcess } from "../processes/server-process.ts";
import type { WorkDirectory } from "../processes/work-directory.ts";
import { CASSANDRA_VERSION, cassandraJars } from "./cassandra-jars.ts";
import { stopAll, type Cluster, type ClusterShape, type Ground, type Missing } from "./system.ts";

const NODES = 3;
/** Nodes that share a few cores take minutes to start. */
const READY_MS_MAX = 600_000;

/** JDK packages whose internals Cassandra accesses, so they need `--add-opens`. */
const OPENED = [
  ..."io nio lang lang.reflect math net util util.concurrent util.concurrent.atomic"
    .split(" ")
    .map((name) => `java.base/java.${name}`),
  ..."loader math misc module ref reflect".split(" ").map((name) => `java.base/jdk.internal.${name}`),
  "java.base/sun.nio.ch",
  "jdk.management/com.sun.management.internal",
];

const JAVA_FLAGS = [
  "-XX:+UseParallelGC",
  "-XX:+PerfDisableSharedMem",
  // Keep the JIT compiler threads alive, because the warm-up reads their CPU time.
  "-XX:-UseDynamicNumberOfCompilerThreads",
  "-Djava.net.preferIPv4Stack=true",
  "-Dio.netty.tryReflectionSetAccessible=true",
  "-Dcassandra-foreground=yes",
  "-Dcassandra.ring_delay_ms=1000",
  "-Dcassandra.skip_wait_for_gossip_to_settle=0",
  ...OPENED.map((name) => `--add-opens=${name}=ALL-UNNAMED`),
];

const SETTINGS = {
  cluster_name: "bench",
  partitioner: "org.apache.cassandra.dht.Murmur3Partitioner",
  endpoint_snitch: "SimpleSnitch",
  num_tokens: 1,
  auto_bootstrap: false,
  commitlog_sync: "batch",
  // Allow enough write threads: each write blocks one until its fsync completes.
  concurrent_writes: 64,
  paxos_variant: "v2",
  storage_compatibility_mode: "NONE",
  memtable: { configurations: { default: { class_name: "TrieMemtable" } } },
  memtable_allocation_type: "offheap_objects",
  sstable: { selected_format: "bti" },
};

const LOGBACK = `<configuration>
  <appender name="out" class="ch.qos.logback.core.ConsoleAppender">
    <encoder><pattern>%date %level %msg%n</pattern></encoder>
  </appender>
  <root level="INFO"><appender-ref ref="out"/></root>
</configuration>
`;

export async function startCassandra(
  { work, ports }: Ground,
  shape: ClusterShape = {},
): Promise<CassandraCluster | Missing> {
  const found = await cassandraJars(work.make("maven"));
  if ("missing" in found) return { name: "cassandra", ...found };
  const cluster = new CassandraCluster(work, found.jars, await ports.one(), await ports.one(), shape);
  try {
    await Promise.all(cluster.hosts.map((_, index) => cluster.hasStarted(index)));
    await cluster.cql.createTables();
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  return cluster;
}

class CassandraCluster implements Cluster {
  readonly name = "cassandra";
  readonly version = `Cassandra ${CASSANDRA_VERSION}`;
  readonly isRestless = true;
  /** Each node has its own loopback address, because `cassandra-driver` expects all nodes to use the same port. */
  readonly hosts: readonly string[];
  readonly ports: readonly [number];
  readonly peerPorts: readonly [number];
  readonly processes: ServerProcess[];
  readonly cql: CqlClient;
  readonly #work: WorkDirectory;
  readonly #jars: readonly string[];
  readonly #environmentOf: ClusterShape["environmentOf"];

  constructor(
    work: WorkDirectory,
    jars: readonly string[],
    port: number,
    peerPort: number,
    shape: ClusterShape,
  ) {
    this.hosts = Array.from({ length: shape.members ?? NODES }, (_, index) => `127.0.0.${index + 1}`);
    this.ports = [port];
    this.peerPorts = [peerPort];
    this.cql = new CqlClient(this.hosts, port);
    this.#work = work;
    this.#jars = jars;
    this.#environmentOf = shape.environmentOf;
    this.processes = this.hosts.map((_, index) => this.#begin(index));
  }

  member(index: number): ServerProcess {
    const server = this.processes[index];
    if (server === undefined) throw new Error(`there is no node ${index}`);
    return server;
  }

  /** Resolves when the node has started and sees all other nodes as up. */
  hasStarted(index: number): Promise<void> {
    return this.member(index).answers(async () => hasMetAll(this.#logOf(index), this.hosts.length));
  }

  async startAgain(index: number): Promise<void> {
    this.processes[index] = this.#begin(index);
    await this.hasStarted(index);
    await this.isWhole();
  }

  isWhole(): Promise<void> {
    return this.member(0).answers(() => this.cql.reachesAll());
  }

  async stop(): Promise<void> {
    await Promise.all([this.cql.close(), stopAll(this.processes)]);
  }

  #logOf(index: number): string {
    return join(this.#work.make("logs"), `cassandra-${index + 1}.log`);
  }

  #begin(index: number): ServerProcess {
    const { hosts } = this;
    const name = `cassandra-${index + 1}`;
    const words = configure(this.#work.make(name), this.#jars, {
      ...SETTINGS,
      listen_address: hosts[index],
      rpc_address: hosts[index],
      native_transport_port: this.ports[0],
      storage_port: this.peerPorts[0],
      // Space the nodes' tokens evenly. Add 1 because the minimum token is reserved.
      initial_token: String((BigInt(index) * 2n ** 64n) / BigInt(hosts.length) - 2n ** 63n + 1n),
      seed_provider: [
        {
          class_name: "org.apache.cassandra.locator.SimpleSeedProvider",
          parameters: [{ seeds: hosts.join(",") }],
        },
      ],
    });
    const heap = hosts.length > NODES ? "1g" : "2g";
    const logFile = this.#logOf(index);
    // Truncate the log, so that `hasMetAll` does not match lines from before a restart.
    writeFileSync(logFile, "");
    const command = { name, program: "java", words: [`-Xms${heap}`, `-Xmx${heap}`, ...words], logFile };
    return new ServerProcess({
      ...command,
      env: this.#environmentOf?.(index) ?? {},
      speaks: false,
      readyMsMax: READY_MS_MAX,
    });
  }
}

/** Writes a node's configuration files, and returns the arguments for `java`. */
function configure(dir: string, jars: readonly string[], settings: object): string[] {
  // JSON is valid YAML. Cassandra finds both files through the class path, which includes `dir`.
  writeFileSync(join(dir, "cassandra.yaml"), JSON.stringify(settings, null, 2));
  writeFileSync(join(dir, "logback.xml"), LOGBACK);
  return [
    ...JAVA_FLAGS,
    ...jars.filter((jar) => basename(jar).startsWith("jamm-")).map((jar) => `-javaagent:${jar}`),
    `-Dcassandra.storagedir=${dir}`,
    `-Djava.io.tmpdir=${dir}`,
    `--class-path=${[dir, ...jars].join(":")}`,
    "org.apache.cassandra.service.CassandraDaemon",
  ];
}

function hasMetAll(logFile: string, members: number): boolean {
  const log = readFileSync(logFile, "utf8");
  return log.includes("Startup complete") && new Set(log.match(/\S+ is now UP/g)).size === members - 1;
}
