/** Sets up the load and the checkers of `packages/sim/src/processes` for one test, and adapts client libraries to them. */
import type { ChildProcessWithoutNullStreams } from "node:child_process";
import { createInterface } from "node:readline";
import { IS_NIGHTLY, type LocalCluster } from "@kvorum/testkit";
import { type Cluster, Command, type Redis } from "ioredis";
import { expect, onTestFinished } from "vitest";
import { type Library, LibraryLoad } from "../../packages/sim/src/processes/library-load.ts";
import { Load } from "../../packages/sim/src/processes/load.ts";

/** Clients with long timeouts that use majorities and no fallbacks, so that every read must see every acknowledged write. */
export function loadOn(cluster: LocalCluster): Load {
  const load = new Load(cluster, {
    seed: Math.floor(Math.random() * 2 ** 32),
    workload: {
      quorums: "majority",
      fallbacks: "deny",
      earlyDisconnectPercent: 0,
      clients: 6,
      serialClients: 1,
      keys: 4,
      families: [80, 10, 10],
      skew: 0,
      thinkUs: 20_000,
      timeoutMs: 2_000,
    },
  });
  onTestFinished(() => load.close());
  return load;
}

export function libraryLoad(directory: string, { deniesFallbacks = false } = {}): LibraryLoad {
  const load = new LibraryLoad({ directory, deniesFallbacks, restMs: IS_NIGHTLY ? 5 : 50 });
  onTestFinished(() => load.close());
  return load;
}

/** Ends the load, and expects that the checkers find nothing. */
export async function expectNoViolations(load: Load | LibraryLoad): Promise<void> {
  const violations = await load.violations();
  expect(violations.slice(0, 10).map(({ checker, key, text }) => `${checker} ${key}: ${text}`)).toEqual([]);
}

export function ioredis(client: Redis | Cluster): Library {
  client.on("error", () => undefined);
  onTestFinished(() => client.disconnect());
  return (name, key, ...args) => {
    const command = new Command(name.toLowerCase(), [key, ...args], { replyEncoding: "utf8" });
    // ioredis does not know where the key of a KV command is.
    command.getSlot = () => new Command("get", [key]).getSlot();
    client.sendCommand(command);
    return command.promise;
  };
}

/**
 * Without `defaults.socket`, node-redis 6.3 overwrites the options of a connection that has got `MOVED`. After its next move, that
 * connection neither reconnects nor takes `MOVING`, and fails every request once its member has stopped (docs/guides/connect.md).
 */
export const NODE_REDIS_DEFAULTS = { defaults: { socket: {} } };

/** The methods that are used of a standalone or cluster client. Comparing node-redis's own types takes the compiler half a minute. */
type NodeRedis = {
  on(event: "error", listener: () => void): unknown;
  connect(): Promise<unknown>;
  destroy(): void;
} & (
  | { sendCommand(words: string[]): Promise<unknown> }
  | { masters: unknown; sendCommand(key: string, isReadOnly: boolean, words: string[]): Promise<unknown> }
);

export async function nodeRedis(client: NodeRedis): Promise<Library> {
  client.on("error", () => undefined);
  await client.connect();
  onTestFinished(() => client.destroy());
  return (...words) =>
    "masters" in client ? client.sendCommand(words[1], false, words) : client.sendCommand(words);
}

/** A library in another process, which reads lines of JSON `[id, ...command]`, and answers each with `[id, error, reply]`. */
export function inProcess(child: ChildProcessWithoutNullStreams): Library {
  child.stderr.pipe(process.stderr);
  onTestFinished(() => void child.kill("SIGKILL"));
  const waiting: ((error: string | null, reply: unknown) => void)[] = [];
  createInterface({ input: child.stdout }).on("line", (line) => {
    const [id, error, reply] = JSON.parse(line) as [number, string | null, unknown];
    waiting[id]?.(error, reply);
  });
  return (...words) =>
    new Promise((resolve, reject) => {
      child.stdin.write(`${JSON.stringify([waiting.length, ...words])}\n`);
      waiting.push((error, reply) => (error === null ? resolve(reply) : reject(new Error(error))));
    });
}
