/** Cassandra: three nodes that fsync their commit logs before they answer. */
import { readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { CqlClient } from "../closed-loop/cql-client.ts";
import { ServerProcess } from "../processes/server-process.ts";
import { CASSANDRA_VERSION, cassandraJars } from "./cassandra-jars.ts";
import { stopAll, type Ground, type Missing, type System } from "./system.ts";

/** The driver expects one port for all nodes, so each has its own address. */
const HOSTS = ["127.0.0.1", "127.0.0.2", "127.0.0.3"];
const TOKENS_APART = 2n ** 64n / BigInt(HOSTS.length);

/** Packages of the JDK that Cassandra reaches into. */
const OPENED = [
  ..."io nio lang lang.reflect math net util util.concurrent util.concurrent.atomic"
    .split(" ")
    .map((name) => `java.base/java.${name}`),
  ..."loader math misc module ref reflect".split(" ").map((name) => `java.base/jdk.internal.${name}`),
  "java.base/sun.nio.ch",
  "jdk.management/com.sun.management.internal",
];

const JAVA_FLAGS = [
  "-Xms2g",
  "-Xmx2g",
  "-XX:+UseParallelGC",
  "-XX:+PerfDisableSharedMem",
  // The warm-up reads the CPU time of these threads, so they must stay.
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
  // Each write holds a thread until its fsync.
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

export async function startCassandra({ work, ports }: Ground): Promise<System | Missing> {
  const found = await cassandraJars(work.make("maven"));
  if ("missing" in found) return { name: "cassandra", ...found };
  const port = await ports.one();
  const peerPort = await ports.one();
  const nodes = HOSTS.map((host, index) => {
    const name = `cassandra-${index + 1}`;
    const words = configure(work.make(name), found.jars, {
      ...SETTINGS,
      listen_address: host,
      rpc_address: host,
      native_transport_port: port,
      storage_port: peerPort,
      initial_token: String(BigInt(index - 1) * TOKENS_APART),
      seed_provider: [
        {
          class_name: "org.apache.cassandra.locator.SimpleSeedProvider",
          parameters: [{ seeds: HOSTS.join(",") }],
        },
      ],
    });
    const logFile = join(work.make("logs"), `${name}.log`);
    return { logFile, server: new ServerProcess({ name, program: "java", words, logFile, speaks: false }) };
  });
  const processes = nodes.map(({ server }) => server);
  const cql = new CqlClient(HOSTS, port);
  const stop = async (): Promise<void> => {
    await Promise.all([cql.close(), stopAll(processes)]);
  };
  try {
    await Promise.all(nodes.map(({ server, logFile }) => server.answers(async () => hasMetAll(logFile))));
    await cql.createTable();
  } catch (error) {
    await stop();
    throw error;
  }
  const version = `Cassandra ${CASSANDRA_VERSION}`;
  return { name: "cassandra", version, ports: [port], processes, cql, isRestless: true, stop };
}

/** Writes the files of a node, and returns the words for `java`. */
function configure(dir: string, jars: readonly string[], settings: object): string[] {
  // JSON is YAML. Both files are found on the class path.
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

function hasMetAll(logFile: string): boolean {
  const log = readFileSync(logFile, "utf8");
  return log.includes("Startup complete") && new Set(log.match(/\S+ is now UP/g)).size === HOSTS.length - 1;
}
