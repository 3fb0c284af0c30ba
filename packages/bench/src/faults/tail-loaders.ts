/**
 * Typical bulk loaders, which send requests without waiting for replies and must lose no write. They run without dilation, which
 * would make them several times faster relative to the members.
 */
import { spawn } from "node:child_process";
import { text } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";
import { Redis } from "ioredis";
import { encodeCommand } from "../open-loop/resp-channel.ts";
import { BenchFailure } from "../processes/failure.ts";
import { secondsOf, scenarioOf, type TailScenario } from "./tail.ts";

const DATA = { keys: 10_000, valueBytes: 256 };
const PIPE_KEYS = 200_000;
/** A script sends this many requests between two pauses. */
const CHUNK = 500;

/** `load` resolves to the number of requests that failed. */
function loader(name: string, load: (port: number) => Promise<number>): TailScenario {
  const scenario = scenarioOf(`loader: ${name}`, { atMost: { failed: 0 } }, async ({ cluster, probe }) => {
    let failed = 0;
    const [seconds, stalls] = await probe.beside(() =>
      secondsOf(async () => (failed = await load(cluster.port(0)))),
    );
    return { failed, seconds, ...stalls };
  });
  return { ...scenario, data: DATA };
}

async function pipe(port: number, pauseMs: number): Promise<number> {
  const env = { ...process.env, LD_PRELOAD: "" };
  const child = spawn("redis-cli", ["-p", String(port), "--pipe"], {
    env,
    stdio: ["pipe", "pipe", "ignore"],
  });
  const output = text(child.stdout);
  // If redis-cli ends early, its summary is missing, which is reported below.
  child.stdin.on("error", () => undefined);
  for (let first = 0; first < PIPE_KEYS; first += CHUNK) {
    const chunk = Array.from({ length: CHUNK }, (_, at) =>
      encodeCommand(["SET", `load:${first + at}`, "somedata"]),
    );
    await new Promise((resolve) => child.stdin.write(chunk.join(""), resolve));
    if (pauseMs > 0) await pause(pauseMs);
  }
  child.stdin.end();
  const [, errors, replies] = /errors: (\d+), replies: (\d+)/.exec(await output) ?? [];
  if (errors === undefined) throw new BenchFailure("LOAD", "redis-cli --pipe ended without its summary");
  return Number(errors) + PIPE_KEYS - Number(replies);
}

/**
 * `send` passes each request to `add` without waiting for a reply. Like an application's connection, this one has already been used
 * for a read.
 */
function withIoredis(send: (redis: Redis, add: (reply: Promise<unknown>) => void) => Promise<void> | void) {
  return async (port: number): Promise<number> => {
    const redis = new Redis(port, "127.0.0.1", { retryStrategy: () => null });
    redis.on("error", () => undefined);
    try {
      for (let key = 0; key < 300; key++) await redis.get(`load:${key}`);
      let failed = 0;
      const replies: Promise<unknown>[] = [];
      await send(redis, (reply) => void replies.push(reply.catch(() => failed++)));
      await Promise.all(replies);
      return failed;
    } finally {
      redis.disconnect();
    }
  };
}

export const LOADERS: readonly TailScenario[] = [
  loader("200,000 SET into redis-cli --pipe", (port) => pipe(port, 0)),
  loader("a slow script into redis-cli --pipe", (port) => pipe(port, 12)),
  loader(
    "a stream of 100,000 SET",
    withIoredis(async (redis, add) => {
      for (let key = 0; key < 100_000; key++) {
        add(redis.set(`load:${key}`, "v"));
        if (key % CHUNK === 0) await pause(1);
        if (key % (2 * CHUNK) === 0) add(redis.get("load:1"));
      }
    }),
  ),
  loader(
    "Promise.all of 80,000 SET",
    withIoredis((redis, add) => {
      for (let key = 0; key < 80_000; key++) add(redis.set(`load:${key}`, "v"));
    }),
  ),
];
