/**
 * Finds out whether a Redis server still has the data that an import began with, and whether it has the latest writes. A server's own
 * view proves neither: a replica reports a stalled link as up for a minute, and a master does not know that it has been replaced
 * (design/backup.md#imports).
 */
import { setTimeout as sleep } from "node:timers/promises";
import * as z from "zod";
import { COUNT, type RedisNode, infoField } from "./redis-source.ts";

/** How long a replica may take to receive what its master has, and how many replicas may lie between the two. */
const REPLICA_WAIT_MS = 10_000;
const REPLICA_POLL_MS = 50;
const REPLICA_CHAIN_MAX = 8;
const REPLICAS_MAX = 4_096;
const REPLICA_LINE = /^slave\d+:ip=([\w.:%-]{1,255}),port=([1-9]\d{0,4}),state=online/gm;
const SUBSCRIBERS = z.tuple([z.unknown(), COUNT]);

/** Identifies the data of a server by facts that an import records, and compares with those that it has recorded before. */
export interface Lineage {
  readonly facts: readonly string[];
  /** Whether the data descends from data that was seen before, as after a failover, but not after a restart. */
  continues(isKnown: (fact: string) => boolean): boolean;
}

export class SourceMasters {
  /** Each replica that a master has listed, with the master's replication ID at that time. */
  readonly #replicas = new Map<string, { host: string; port: number; id: string | undefined }>();

  /** Notes the replicas of a master, any of which may be promoted later. */
  async observe(node: RedisNode): Promise<string> {
    const info = await node.replication();
    const id = infoField(info, "master_replid");
    if (infoField(info, "master_host") === undefined)
      for (const [, host = "", port] of info.matchAll(REPLICA_LINE))
        if (this.#replicas.size < REPLICAS_MAX && Number(port) <= 65_535)
          this.#replicas.set(`${host}:${port}`, { host, port: Number(port), id });
    return info;
  }

  async lineageOf(node: RedisNode): Promise<Lineage> {
    const found = await this.#atMaster(node, async (master, info) => {
      const process = `process ${infoField(await master.info("server"), "run_id")}`;
      const [server, history] = [`server ${master.title}`, historyOf(info)];
      return {
        facts: [process, server, history],
        // A server that restarts from an old snapshot also names its former replication ID, but a promoted replica has another address.
        continues: (isKnown: (fact: string) => boolean) =>
          isKnown(process) ||
          isKnown(history) ||
          (isKnown(historyOf(info, "master_replid2")) && !isKnown(server)),
      };
    });
    if (typeof found !== "string") return found;
    const history = historyOf(await node.replication());
    return { facts: [history], continues: (isKnown) => isKnown(history) };
  }

  /** Waits until `node` has every write that its master has now. Resolves to null then, and otherwise to a warning for the user. */
  async awaitLatest(node: RedisNode): Promise<string | null> {
    const outdated = (reason: string): string =>
      `${node.title} is a replica that may be out of date (${reason}); import from its master`;
    const master = await this.#atMaster(node, async (found, info) => ({
      info,
      warning: await this.#failoverWarning(found, info),
    }));
    if (typeof master === "string") return outdated(master);
    if (master.warning !== null) return master.warning;
    const offsetOf = (info: string): number => Number(infoField(info, "master_repl_offset"));
    for (const untilMs = performance.now() + REPLICA_WAIT_MS; ; await sleep(REPLICA_POLL_MS)) {
      const own = await node.replication();
      if (historyOf(own) !== historyOf(master.info))
        return outdated("the server at its master's address has a different replication ID");
      if (!(offsetOf(own) < offsetOf(master.info))) return null;
      if (performance.now() > untilMs)
        return outdated(`it is more than ${REPLICA_WAIT_MS / 1_000} s behind its master`);
    }
  }

  /** A replica that is promoted disconnects from its master, so each one that has disconnected is asked for its role. */
  async #failoverWarning(master: RedisNode, info: string): Promise<string | null> {
    const connected = [...info.matchAll(REPLICA_LINE)].map(([, host, port]) => `${host}:${port}`);
    const next = "to continue, run the same command with the address of the current master";
    for (const [title, replica] of this.#replicas) {
      if (replica.id !== infoField(info, "master_replid") || connected.includes(title)) continue;
      const found = await master.visit(replica, async (node) => ({ info: await node.info("replication") }));
      if (typeof found === "string")
        return `${master.title} may have been replaced in a failover, because its replica is gone (${found}); ${next}`;
      if (infoField(found.info, "role") === "master")
        return `${master.title} has been replaced in a failover, and lacks the writes of the new master, ${title}; ${next}`;
    }
    // The failover may have happened just before the import began. Only a server that has had a replica has a backlog.
    if (connected.length > 0 || infoField(info, "repl_backlog_active") !== "1") return null;
    const [, sentinels = 0] = (await master.ask(SUBSCRIBERS, "PUBSUB", "NUMSUB", "__sentinel__:hello")) ?? [];
    return sentinels === 0
      ? null
      : `${master.title} may have been replaced in a failover, because Sentinel watches it and it has lost its replicas; ${next}`;
  }

  /** Runs `use` with the master of `node`, which may be `node` itself, and its `INFO replication`. Resolves to the reason if that fails. */
  async #atMaster<Result extends object>(
    node: RedisNode,
    use: (master: RedisNode, info: string) => Promise<Result>,
    hops = 0,
  ): Promise<Result | string> {
    const info = await this.observe(node);
    const host = infoField(info, "master_host");
    if (host === undefined) return use(node, info);
    if (hops === REPLICA_CHAIN_MAX) return "its chain of replicas does not end at a master";
    const port = node.parsed(COUNT.max(65_535), Number(infoField(info, "master_port")), "INFO");
    return node.visit({ host, port }, (next) => this.#atMaster(next, use, hops + 1));
  }
}

function historyOf(info: string, field = "master_replid"): string {
  return `history ${infoField(info, field)}`;
}
