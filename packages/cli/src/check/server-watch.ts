/**
 * Watches the commands of one Redis server. `INFO` adds what `MONITOR` does not show: administrative commands, commands from before the
 * check, and clients that have subscribed earlier and now only wait.
 */
import {
  CompatibilityChecker,
  type CompatibilityFinding,
  type ObservedCommand,
  isMissing,
} from "@kvorum/server/compatibility";
import { z } from "zod";
import { BYTES_LIST, type RedisNode } from "../transfer/redis-source.ts";
import { Monitor } from "./monitor.ts";
import type { CompatibilityReport } from "./report.ts";

/** Commands that the check sends itself, and that a later check must not mistake for the application's. */
const OWN = /^(monitor|pubsub|pubsub\|channels)$/;
/** Commands whose compatibility cannot be determined from their names alone. */
const COMPOUND = /^(eval|exec$|watch$)/;
/** Up to this many channels are listed, to see whether all belong to tools such as Sentinel. */
const CHANNELS_MAX = 10;
/** The reply to `COMMAND INFO` for one command: its name, arity, flags, and more. */
const COMMAND_INFO = z.tuple([z.tuple([z.unknown(), z.unknown(), BYTES_LIST], z.unknown()).nullable()]);

const SIGNS: readonly (readonly [inInfo: RegExp, level: CompatibilityFinding["level"], text: string])[] = [
  [/^blocked_clients:[1-9]/m, "problem", "clients are waiting in blocking commands, which are not supported"],
  [/^tracking_clients:[1-9]/m, "problem", "clients use CLIENT TRACKING, which is not supported"],
  [/subexpiry=[1-9]/, "problem", "hashes have fields that expire, which is not supported"],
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
  readonly #report: CompatibilityReport;
  readonly #checker = new CompatibilityChecker();
  /** Commands that `MONITOR` has shown, named as in `INFO commandstats`. */
  readonly #seen = new Set<string>();
  #monitor: Monitor | null = null;
  #before = new Map<string, number>();

  constructor(node: RedisNode, report: CompatibilityReport) {
    this.#node = node;
    this.#report = report;
  }

  get isIdle(): boolean {
    return this.#monitor?.isAccepted === true && this.#checker.commandsOnKeys === 0;
  }

  /** Begins to check the commands in `database`, or in all if that is null. `onEnd` is called when an accepted `MONITOR` ends. */
  async start(database: number | null, onCommand: () => void, onEnd: () => void): Promise<void> {
    const monitor = new Monitor(await this.#node.openSocket(), (command) => {
      const [name = "", second] = command.args
        .slice(0, 2)
        .map((word) => String.fromCodePoint(...word.subarray(0, 32)).toLowerCase());
      // For a command that kvorum partially supports, only the subcommand counts as seen.
      this.#seen.add(
        isMissing(command.args) && !isMissing(command.args.slice(0, 1)) ? `${name}|${second}` : name,
      );
      if (database !== null && command.database !== database) return;
      this.#add(name, command);
      onCommand();
    });
    this.#monitor = monitor;
    await monitor.started;
    if (monitor.isAccepted) void monitor.ended.then(onEnd);
    this.#before = callsIn(await this.#node.info("commandstats"));
  }

  async finish(): Promise<void> {
    const [node, report] = [this.#node, this.#report];
    const info = await node.info("all");
    this.#monitor?.stop();
    const reason = await this.#monitor?.ended;
    if (typeof reason === "string")
      report.gaps.add(`not all commands at ${node.title} were watched: ${reason}`);
    if (/^role:slave/m.test(info))
      report.gaps.add(`${node.title} is a replica, which sees only the effects of writes; check its master`);
    for (const [sign, level, text] of SIGNS)
      if (sign.test(info)) report.add({ level, text }, `server ${node.title}`);
    await this.#inspectChannels(info);
    await this.#inspectCalls(callsIn(info));
  }

  #add(name: string, command: ObservedCommand): void {
    const [checker, report, { client, database }] = [this.#checker, this.#report, command];
    // The check sends INFO itself, which must not count towards `--commands`.
    if (name !== "info") report.commands++;
    // MONITOR gives all clients of a Unix socket the same address, so their transactions cannot be told apart.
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
    if (checker.commandsOnKeys > commandsOnKeys) report.databases.add(database);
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
      const [title, recent] = [words.join(" ").toUpperCase(), count - (this.#before.get(name) ?? 0)];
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
