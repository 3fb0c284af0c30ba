/** INFO: the sections that tools read, in Redis's form. */
import { cpuUsage, memoryUsage, pid, platform, version } from "node:process";
import { availableParallelism, arch } from "node:os";
import { type Bytes, type MemberStatus, type NamespaceId, OUTCOMES } from "@kvorum/core";
import { latin1 } from "../../protocol/arguments.ts";
import { command, type Command } from "../session/command.ts";
import type { ReplySlot } from "../session/reply-slot.ts";
import { type ServerContext, type Session, redisModeOf } from "../session/session.ts";
import { absence } from "../kv/namespaces.ts";
import { REDIS_VERSION } from "../../protocol/redis-version.ts";
import { BUCKET_SECONDS, type BucketCounts } from "../../observability/fixed-histogram.ts";
import type { CommandCounts } from "../session/command-meter.ts";

/** `status` returns the member's status, which is built once for all sections that need it. */
type Section = (frontend: ServerContext, session: Session, status: () => MemberStatus) => readonly InfoLine[];

export const INFO_COMMAND: Command = command({
  name: "info",
  arity: -1,
  flags: ["loading", "stale"],
  group: "server",
  summary: "Return information and statistics about this member",
  run: info,
  acl: { categories: ["dangerous"] },
});

const SECTIONS: ReadonlyMap<string, Section> = new Map<string, Section>([
  ["Server", server],
  ["Clients", clients],
  ["Memory", memory],
  ["Persistence", persistence],
  ["Stats", stats],
  ["Replication", replication],
  ["CPU", cpu],
  ["Commandstats", ({ statistics }) => commandStats(statistics.commands())],
  ["Errorstats", ({ statistics }) => errorStats(statistics.commands())],
  ["Latencystats", ({ statistics }) => latencyStats(statistics.commands())],
  ["Cluster", (_, session) => [["cluster_enabled", Number(redisModeOf(session) === "cluster")]]],
  ["Kvorum", kvorum],
]);

/** Sections that INFO returns only when they are named, or with `all` or `everything`. */
const LONG = new Set(["Commandstats", "Latencystats"]);
const ALL_WORDS: readonly string[] = ["all", "everything"];

function info(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const wanted = new Set(args.slice(1).map((word) => latin1(word.subarray(0, 64)).toLowerCase()));
  const all = ALL_WORDS.some((word) => wanted.has(word));
  const usual = all || wanted.size === 0 || wanted.has("default");
  const texts: string[] = [];
  let built: MemberStatus | undefined;
  const status = (): MemberStatus => (built ??= session.frontend.member.status());
  for (const [name, section] of SECTIONS) {
    const isWanted = LONG.has(name) ? all : usual;
    if (isWanted || wanted.has(name.toLowerCase()))
      texts.push(sectionText(name, section(session.frontend, session, status)));
  }
  if (!usual && !wanted.has("keyspace")) {
    replyTexts(slot, texts);
    return;
  }
  replyWithKeyspace(session, slot, texts);
}

/** INFO starts no count after this time, because clients send it to connect, and counts may hang. */
const COUNTS_MS = 1_000;

/**
 * Appends the Keyspace section in Redis's exact format, because clients parse it. Keys with an expiry are not
 * counted, so `expires` is always 0. A database whose count fails is left out.
 */
function replyWithKeyspace(session: Session, slot: ReplySlot, texts: readonly string[]): void {
  const { id, frontend } = session;
  const endMs = frontend.nowMs() + COUNTS_MS;
  const open = databasesOf(session);
  const counted: (readonly [database: number, keys: number])[] = [];
  const next = (): void => {
    const [database, namespace] = open.shift() ?? [];
    if (database === undefined || namespace === undefined || frontend.nowMs() > endMs) {
      const lines = counted
        .toSorted(([a], [b]) => a - b)
        .map(([number, keys]): InfoLine => [`db${number}`, `keys=${keys},expires=0,avg_ttl=0`]);
      return replyTexts(slot, [...texts, sectionText("Keyspace", lines)]);
    }
    const onCounted = (_: ReplySlot, keys: number): void => {
      if (keys > 0) counted.push([database, keys]);
      next();
    };
    frontend.counts.ask({ id, namespace }, slot, onCounted, next);
  };
  next();
}

/** The connection's database, then the others that it could select. */
function databasesOf({
  frontend: { member },
  user,
  choice,
  namespace,
}: Session): (readonly [number, NamespaceId])[] {
  const others = member.topology.namespaces
    .filter(({ id }) => user.permissions?.mayUse(id, member.topology) !== false && absence(member, id) === "")
    .flatMap(({ id, database }) =>
      [id === choice.home ? 0 : undefined, database].flatMap((number) =>
        number === undefined || number === choice.database ? [] : [[number, id] as const],
      ),
    );
  return [[choice.database, namespace], ...others];
}

function sectionText(name: string, lines: readonly InfoLine[]): string {
  return `# ${name}\r\n${lines.map(([field, value]) => `${field}:${value}\r\n`).join("")}`;
}

function replyTexts(slot: ReplySlot, texts: readonly string[]): void {
  slot.verbatim(texts.join("\r\n"));
}

/** Asking for this number reads several files. */
const CPUS = availableParallelism();

function server(frontend: ServerContext, session: Session): readonly InfoLine[] {
  const uptimeSeconds = Math.floor((Date.now() - frontend.startedMs) / 1000);
  return [
    ["redis_version", REDIS_VERSION],
    ["redis_mode", redisModeOf(session)],
    ["server_name", "kvorum"],
    ["kvorum_version", frontend.release],
    ["node_version", version],
    ["os", `${platform} ${arch()}`],
    ["arch_bits", 64],
    ["process_id", pid],
    ["run_id", frontend.cluster.nodeId(frontend.member.id)],
    ["tcp_port", frontend.port],
    ["uptime_in_seconds", uptimeSeconds],
    ["uptime_in_days", Math.floor(uptimeSeconds / 86_400)],
    ["available_cpus", CPUS],
  ];
}

function clients({ stats: counted, limits, budgets }: ServerContext): readonly InfoLine[] {
  return [
    ["connected_clients", counted.connections],
    ["maxclients", limits.maxConnections],
    ["partial_request_bytes", budgets.unfinished.bytes],
    ["in_flight_command_bytes", budgets.inFlight.bytes],
    ["unsent_reply_bytes", budgets.output.bytes],
    ["expected_value_bytes", budgets.reading.bytes],
    ["blocked_clients", 0],
  ];
}

function memory(): readonly InfoLine[] {
  const { rss, heapUsed, external } = memoryUsage();
  const used = heapUsed + external;
  return [
    ["used_memory", used],
    ["used_memory_human", human(used)],
    ["used_memory_rss", rss],
    ["used_memory_rss_human", human(rss)],
    ["maxmemory", 0],
    ["maxmemory_human", human(0)],
    ["maxmemory_policy", "noeviction"],
  ];
}

/** Builds the Persistence section. Clients wait for `loading` to be 0 before they send commands. */
function persistence(
  _frontend: ServerContext,
  _session: Session,
  status: () => MemberStatus,
): readonly InfoLine[] {
  const { state, storage } = status();
  return [
    ["loading", state === "starting" ? 1 : 0],
    ["aof_enabled", 1],
    ["journal_bytes", storage.journalBytes],
    ["journal_segments", storage.journalSegments],
    ["journal_group_commits", storage.commitGroups],
    ["journal_syncs", storage.syncs],
  ];
}

function stats(
  { statistics }: ServerContext,
  _session: Session,
  status: () => MemberStatus,
): readonly InfoLine[] {
  const { counters, caches } = status();
  const counted = statistics.frontend();
  return [
    ["total_connections_received", counted.connectionsReceived],
    ["rejected_connections", counted.connectionsRefused],
    ["closed_connections", counted.connectionsClosed],
    ["shed_commands", counted.commandsShed],
    ["total_commands_processed", counted.commands],
    ["instantaneous_ops_per_sec", statistics.rate()],
    ["total_error_replies", errorReplies(statistics.commands())],
    ["total_net_input_bytes", counted.bytesIn],
    ["total_net_output_bytes", counted.bytesOut],
    ["evicted_keys", 0],
    ["keyspace_hits", counted.readHits],
    ["keyspace_misses", counted.readMisses],
    ["gets", counters.gets],
    ["puts", counters.puts],
    ["deletes", counters.deletes],
    ["conditionals", counters.conditionals],
    ["cache_hits", caches.hits],
    ["cache_misses", caches.misses],
  ];
}

/** Every member reports itself as a master without followers, because kvorum's replicas are peers. */
function replication(): readonly InfoLine[] {
  return [
    ["role", "master"],
    ["connected_slaves", 0],
  ];
}

function cpu(): readonly InfoLine[] {
  const { user, system } = cpuUsage();
  return [
    ["used_cpu_sys", (system / 1e6).toFixed(6)],
    ["used_cpu_user", (user / 1e6).toFixed(6)],
  ];
}

function kvorum(
  { member }: ServerContext,
  { namespace }: Session,
  statusOf: () => MemberStatus,
): readonly InfoLine[] {
  const status = statusOf();
  const { members, namespaces } = member.topology;
  return [
    ["cluster_name", status.cluster],
    ["member_id", status.id],
    ["member_name", status.name],
    ["member_state", status.state],
    ["topology_epoch", status.epoch],
    ["topology_digest", status.topologyDigest],
    ["namespace", namespaces.find(({ id }) => id === namespace)?.name ?? ""],
    ["members_up", 1 + status.peers.filter(({ state }) => state === "up").length],
    ["members", members.length],
  ];
}

const UNITS = ["B", "K", "M", "G", "T"];

function human(bytes: number): string {
  let value = bytes;
  let unit = 0;
  while (value >= 1024 && unit < UNITS.length - 1) {
    value /= 1024;
    unit++;
  }
  return `${unit === 0 ? value : value.toFixed(2)}${UNITS[unit] ?? ""}`;
}

type InfoLine = readonly [name: string, value: string | number];

const PERCENTILES: readonly number[] = [50, 99, 99.9];

/**
 * The command statistics of INFO, in Redis's format. Times include waiting for replicas, whereas Redis counts
 * only CPU time.
 *
 * Builds the Commandstats section. `calls` counts the calls that ran, `failed_calls` those of them that
 * returned an error, and `rejected_calls` those that did not run.
 */
function commandStats(commands: readonly CommandCounts[]): readonly InfoLine[] {
  return known(commands).map(({ command: name, rejected, outcomes, latency }) => {
    const calls = latency.count - rejected;
    const failed = errorsOf(outcomes) - rejected;
    const micros = latency.sumSeconds * 1e6;
    const perCall = calls === 0 ? 0 : micros / calls;
    const text =
      `calls=${calls},usec=${Math.round(micros)},usec_per_call=${perCall.toFixed(2)},` +
      `rejected_calls=${rejected},failed_calls=${failed}`;
    return [`cmdstat_${name}`, text];
  });
}

/** Builds the Errorstats section: the number of error replies for each error code. */
function errorStats(commands: readonly CommandCounts[]): readonly InfoLine[] {
  const counts = new Map<string, number>();
  for (const { outcomes } of commands) {
    for (const { outcome, count } of outcomes.filter(isError))
      counts.set(outcome, (counts.get(outcome) ?? 0) + count);
  }
  return [...counts]
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([word, count]) => [`errorstat_${word}`, `count=${count}`]);
}

function errorReplies(commands: readonly CommandCounts[]): number {
  return commands.reduce((sum, { outcomes }) => sum + errorsOf(outcomes), 0);
}

/** Builds the Latencystats section: percentiles in microseconds, estimated from histogram buckets. */
function latencyStats(commands: readonly CommandCounts[]): readonly InfoLine[] {
  return known(commands).map(({ command: name, latency }) => {
    const texts = PERCENTILES.map(
      (percent) => `p${percent}=${percentileMicros(latency, percent).toFixed(3)}`,
    );
    return [`latency_percentiles_usec_${name}`, texts.join(",")];
  });
}

/** Drops the counts of unknown commands, which get no line in INFO. */
function known(commands: readonly CommandCounts[]): CommandCounts[] {
  return commands.filter((each) => each.command !== "unknown");
}

function errorsOf(outcomes: CommandCounts["outcomes"]): number {
  return outcomes.filter(isError).reduce((sum, { count }) => sum + count, 0);
}

function isError({ outcome }: CommandCounts["outcomes"][number]): boolean {
  return outcome !== OUTCOMES.OK.resp;
}

/** Interpolates a percentile within its bucket. Durations beyond the last count as its upper bound. */
function percentileMicros({ cumulative, count }: BucketCounts, percent: number): number {
  const rank = (count * percent) / 100;
  const at = cumulative.findIndex((upTo) => upTo >= rank);
  const last = BUCKET_SECONDS.length - 1;
  const bucket = at < 0 ? last : at;
  const upper = BUCKET_SECONDS[bucket] ?? 0;
  if (at < 0) return upper * 1e6;
  const lower = BUCKET_SECONDS[bucket - 1] ?? 0;
  const before = cumulative[bucket - 1] ?? 0;
  const inside = (cumulative[bucket] ?? 0) - before;
  return (lower + ((upper - lower) * (rank - before)) / inside) * 1e6;
}
