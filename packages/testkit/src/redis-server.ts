/** Runs a real redis-server for a test, on a free port and in a temporary directory. */
import { spawn, spawnSync, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createConnection, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { until } from "./waiting.ts";

/** CI installs this program from the Debian package of the same name. */
const PROGRAM = "redis-server";

/** The installed major and minor version, such as `7.0`, or "" if redis-server is not installed. */
export function redisServerVersion(): string {
  const { stdout } = spawnSync(PROGRAM, ["--version"], { encoding: "utf8" });
  return /\bv=(\d+\.\d+)/.exec(stdout ?? "")?.[1] ?? "";
}

/** Shell wrapper that stops the server when stdin closes, which also happens if the test process crashes. */
const keeper = '"$@" & server=$!; cat >/dev/null; kill "$server"; wait "$server"';

export class RedisServer {
  readonly port: number;
  readonly #dir: string;
  readonly #command: readonly string[];
  #keeper: ChildProcess;

  /** `options` are further arguments of the program. */
  static start(...options: string[]): Promise<RedisServer> {
    return RedisServer.startProgram(PROGRAM, ...options);
  }

  /** Like `start`, for another version or a compatible server. */
  static async startProgram(program: string, ...options: string[]): Promise<RedisServer> {
    const server = new RedisServer(program, await freePort(), options);
    await until(`${program} answers`, () => server.#answers());
    return server;
  }

  private constructor(program: string, port: number, options: readonly string[]) {
    this.port = port;
    this.#dir = mkdtempSync(join(tmpdir(), "kvorum-redis-"));
    const words = ["--port", String(port), "--bind", "127.0.0.1", "--dir", this.#dir, "--save", ""];
    this.#command = [program, ...words, ...options];
    this.#keeper = this.#spawn();
  }

  /** Stops the server without saving, and starts it with its last snapshot, if it has one. */
  async restart(): Promise<void> {
    await this.#stop();
    this.#keeper = this.#spawn();
    await until("the server answers again", () => this.#answers());
  }

  async dispose(): Promise<void> {
    await this.#stop();
    rmSync(this.#dir, { recursive: true, force: true });
  }

  #spawn(): ChildProcess {
    return spawn("/bin/sh", ["-c", keeper, "keeper", ...this.#command], {
      stdio: ["pipe", "ignore", "ignore"],
    });
  }

  async #stop(): Promise<void> {
    const ended = once(this.#keeper, "exit");
    this.#keeper.stdin?.end();
    await ended;
  }

  async #answers(): Promise<boolean> {
    const socket = createConnection(this.port, "127.0.0.1");
    try {
      socket.write("PING\r\n");
      return String(await once(socket, "data")) === "+PONG\r\n";
    } catch {
      return false;
    } finally {
      socket.destroy();
    }
  }
}

function freePort(): Promise<number> {
  return new Promise((resolve, reject) => {
    const probe = createServer();
    probe.once("error", reject);
    probe.listen({ port: 0, host: "127.0.0.1" }, () => {
      const address = probe.address();
      const port = address !== null && typeof address === "object" ? address.port : 0;
      probe.close(() => resolve(port));
    });
  });
}
