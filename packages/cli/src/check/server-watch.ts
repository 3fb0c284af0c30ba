/**
 * Watches the commands of one Redis server. `INFO` adds what `MONITOR` does not show: administrative
 * commands, commands from before the check, and clients that have subscribed earlier and now only wait.
 */
import { setTimeout as sleep } from "node:timers/promises";
import {
  CompatibilityChecker,
  type CompatibilityFinding,
  type ObservedCommand,
  isMissing,
} from "@kvorum/server/compatibility";
import * as z from "zod";
import { BYTES_LIST, type RedisNode, unstable } from "../transfer/redis-source.ts";
import { EXPIRING_FIELDS, type KeySizes } from "./key-sizes.ts";
import { Monitor } from "./monitor.ts";
import type { CompatibilityReport } from "./report.ts";

/** Commands that the check sends itself, and that a later check must not mistake for the application's. */
const OWN = /^(hpttl|monitor|pubsub|pubsub\|channels)$/;
/** Commands whose compatibility cannot be determined from their names alone. */
const COMPOUND = /^(eval|exec$|watch$)/;
/** Up to this many channels are listed, to see whether all belong to tools such as Sentinel. */
const CHANNELS_MAX = 10;
/** The reply to `COMMAND INFO` for one command: its name, arity, flags, and more. */
const COMMAND_INFO = z.tuple([z.tuple([z.unknown(), z.unknown(), BYTES_LIST], z.unknown()).nullable()]);
const PROBE_EVERY_MS = 100;
/** The watch ends when slow responses outnumber fast ones by this many, and so survives one stall. */
const SLOW_PROBES_MAX = 30;
const NEAR_LIMIT =
  "Redis is close to its memory limit, and the output of MONITOR could exceed it; raise maxmemory, or check a test server";
/** Commands that reveal whether a server is a cluster. Many clients send `INFO` for other reasons. */
const REVEALS_MODE = /^(cluster .*|info (|all|cluster|default|everything|server))$/;
/** Commands that cluster clients limit to one slot. */
const SPANS_SLOTS = /^(mget|mset|multi)$/;

const SIGNS: readonly (readonly [inInfo: RegExp, level: CompatibilityFinding["level"], text: string])[] = [
  [/^blocked_clients:[1-9]/m, "problem", "clients are waiting in blocking commands, which are not supported"],
  [/^tracking_clients:[1-9]/m, "problem", "clients use CLIENT TRACKING, which is not supported"],
  [/(subexpiry|keys_with_volatile_items)=[1-9]/, "problem", EXPIRING_FIELDS],
  [
    /^maxmemory:[1-9][^]{0,1000}^maxmemory_policy:(allkeys|volatile)/m,
    "warning",
    "Redis evicts keys when it is full, but kvorum has no eviction, so set a TTL on cached keys",
  ],
  [
    /^connected_slaves:[1-9]/m,
    "warning",
    "the server has replicas, and commands sent to them were not checked",
  ],
  [
    /^cmdstat_config\|set:calls=[1-9]/m,
    "warning",
    "a client has run CONFIG SET, which kvorum does not support; ignore this unless your application sends that command",
  ],
];

export class ServerWatch {
  readonly #node: RedisNode;
  readonly #sizes: KeySizes;
  readonly #report: CompatibilityReport;
  readonly #checker = new CompatibilityChecker();
  /** Commands that `MONITOR` has shown, named as in `INFO commandstats`. */
  readonly #seen = new Set<string>();
  /** The clients that asked for the mode, and the latest that then used keys, or that may span slots. */
  readonly #askedForMode = new Set<string>();
  #clientAtRisk: string | null = null;
  #monitor: Monitor | null = null;
  #before = new Map<string, number>();

  constructor(node: RedisNode, sizes: KeySizes, report: CompatibilityReport) {
    this.#sizes = sizes;
    this.#node = node;
    this.#report = report;
  }

  get isIdle(): boolean {
    return this.#monitor?.isAccepted === true && this.#checker.commandsOnKeys === 0;
  }

  /** Checks the commands in `database`, or in all if null. `onEnd` runs when an accepted `MONITOR` ends. */
  async start(database: number | null, onCommand: () => void, onEnd: () => void): Promise<void> {
    await this.#node.probe();
    if (this.#node.throttle.isNearLimit) throw unstable(NEAR_LIMIT);
    const monitor = new Monitor(await this.#node.openSocket(), (command) => {
      const [name = "", second = ""] = command.args
        .slice(0, 2)
        .map((word) => String.fromCodePoint(...word.subarray(0, 32)).toLowerCase());
      // For a command that kvorum partially supports, only the subcommand counts as seen.
      this.#seen.add(
        isMissing(command.args) && !isMissing(command.args.slice(0, 1)) ? `${name}|${second}` : name,
      );
      if (database !== null && command.database !== database) return;
      if (REVEALS_MODE.test(`${name} ${second}`)) this.#askedForMode.add(command.client);
      this.#sizes.observe(name, command);
      this.#add(name, command);
      onCommand();
    });
    this.#monitor = monitor;
    await monitor.started;
    if (monitor.isAccepted) void monitor.ended.then(onEnd);
    this.#guardServer(monitor).catch(() =>
      monitor.abort("the memory usage of Redis could not be read; run the check again"),
    );
    this.#before = callsIn(await this.#node.info("commandstats"));
  }

  async finish(): Promise<void> {
    const node = this.#node;
    const report = this.#report;
    const info = await node.info("all");
    this.#monitor?.stop();
    const reason = await this.#monitor?.ended;
    if (typeof reason === "string")
      report.gaps.add(`not all commands at ${node.title} were watched: ${reason}`);
    if (/^role:slave/m.test(info))
      report.gaps.add(`${node.title} is a replica, which sees only the effects of writes; check its master`);
    for (const [sign, level, text] of SIGNS)
      if (sign.test(info)) report.add({ level, text }, `server ${node.title}`);
    this.#adviseMode();
    await this.#inspectChannels(info);
    await this.#inspectCalls(callsIn(info));
  }

  #add(name: string, command: ObservedCommand): void {
    const checker = this.#checker;
    const report = this.#report;
    const { client, database } = command;
    // The check sends INFO itself, which must not count towards `--commands`.
    if (name !== "info") report.commands++;
    // MONITOR gives all clients of a Unix socket one address, so their transactions are mixed up.
    if (client.startsWith("unix:") && (name === "multi" || name === "watch")) {
      report.gaps.add("transactions over a Unix socket cannot be analyzed; connect the application over TCP");
      return;
    }
    const { commandsOnKeys } = checker;
    for (const finding of checker.judge(command))
      report.add(
        finding,
        checker.script === undefined ? `client ${client}` : `script ${checker.script}`,
        database,
      );
    if (database === 0 && SPANS_SLOTS.test(name)) this.#clientAtRisk = client;
    if (checker.commandsOnKeys === commandsOnKeys) return;
    report.databases.add(database);
    if (database === 0 && this.#askedForMode.has(client)) this.#clientAtRisk = client;
  }

  /** Ends the watch if Redis gets close to its memory limit, or stays slow. */
  async #guardServer(monitor: Monitor): Promise<void> {
    const state = { isOver: false };
    void monitor.ended.then(() => (state.isOver = true));
    let slowProbes = 0;
    while (!state.isOver) {
      await this.#node.probe();
      if (this.#node.throttle.isNearLimit) monitor.abort(NEAR_LIMIT);
      slowProbes = Math.max(0, slowProbes + (this.#node.throttle.isSlow ? 1 : -1));
      if (slowProbes > SLOW_PROBES_MAX)
        monitor.abort("Redis kept responding slowly; run the check when traffic is lower");
      await sleep(PROBE_EVERY_MS);
    }
  }

  /**
   * Database 0 reports cluster mode. One sign is enough, because a client may have connected earlier. Even
   * both prove nothing: ioredis sends the same `INFO` as LangChain, and ignores the mode.
   */
  #adviseMode(): void {
    const client = this.#clientAtRisk;
    if (this.#node.isCluster || client === null) return;
    const risk =
      "kvorum reports cluster mode, in which libraries such as LangChain reject commands on several keys";
    const text = `${risk}; if your library detects the mode, set redisMode: standalone`;
    this.#report.add({ level: "warning", text }, `client ${client}`);
  }

  async #inspectChannels(info: string): Promise<void> {
    const counts = [...info.matchAll(/^pubsub(?:shard)?_(?:channels|patterns):(\d+)/gm)];
    const count = counts.reduce((sum, [, each]) => sum + Number(each), 0);
    if (count === 0) return;
    const channels = count > CHANNELS_MAX ? null : await this.#node.ask(BYTES_LIST, "PUBSUB", "CHANNELS");
    const ofTools = channels?.filter((channel) => !lacks(["subscribe", channel])) ?? [];
    this.#seen.add("subscribe");
    if (ofTools.length < count)
      this.#report.add(
        { level: "problem", text: "clients have subscribed to channels, which is not supported" },
        `server ${this.#node.title}`,
      );
  }

  async #inspectCalls(calls: ReadonlyMap<string, number>): Promise<void> {
    const earlier: string[] = [];
    // Clients send a script once with EVAL, and from then on with EVALSHA.
    const hasScripts = [...this.#seen].some((name) => name.startsWith("eval"));
    for (const [name, count] of calls) {
      const words = name.split("|");
      const [first = ""] = words;
      const isSeen = this.#seen.has(lacks([first]) ? first : name) || (hasScripts && name.startsWith("eval"));
      if (count === 0 || isSeen || OWN.test(name)) continue;
      const title = words.join(" ").toUpperCase();
      const recent = count - (this.#before.get(name) ?? 0);
      if (COMPOUND.test(name)) earlier.push(title);
      else if (!lacks(words) || (await this.#isAdministrative(name))) continue;
      else if (recent <= 0) earlier.push(`${title} (not supported)`);
      else
        this.#report.add(
          { level: "problem", text: `${title} is not supported` },
          `server ${this.#node.title}`,
          0,
          recent,
        );
    }
    if (earlier.length > 0)
      this.#report.gaps.add(
        `${this.#node.title} has run commands that the check did not see: ${earlier.toSorted().join(", ")}; repeat the check while the application uses these commands. If they are no longer used, clear the Redis statistics with CONFIG RESETSTAT`,
      );
  }

  /** Whether Redis counts a command as one for operators and replicas, such as `BGSAVE` or `PSYNC`. */
  async #isAdministrative(name: string): Promise<boolean> {
    const reply = await this.#node.ask(COMMAND_INFO, "COMMAND", "INFO", name);
    return reply?.[0]?.[2].some((flag) => flag.equals(Buffer.from("admin"))) === true;
  }
}

function lacks(words: readonly (string | Buffer)[]): boolean {
  return isMissing(words.map((word) => Buffer.from(word)));
}

function callsIn(info: string): Map<string, number> {
  const lines = [...info.matchAll(/^cmdstat_([\w.|-]+):calls=(\d+)/gm)];
  return new Map(lines.map(([, name = "", calls]) => [name.toLowerCase(), Number(calls)]));
}
