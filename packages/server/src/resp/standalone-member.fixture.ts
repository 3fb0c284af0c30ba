/**
 * Runs a real member from the built code in its own process, as a local cluster does. A probe inside it reports memory
 * use and event-loop delay. The member always exits when the test's process does.
 */
import { fork, type ChildProcess } from "node:child_process";
import { mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as later } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { claimPorts, eventually, orHang, type PortBlock } from "@kvorum/testkit";
import { Redis } from "ioredis";
import { renderConfig, type ConfigInput } from "../config/render-config.ts";

const entry = fileURLToPath(new URL("../../../cli/dist/bundle/main.js", import.meta.url));

/**
 * Script preloaded into the member, in plain JavaScript because it is not compiled. Its forced garbage collections do
 * not count as event-loop delay.
 */
const PROBE = `
  import { monitorEventLoopDelay } from "node:perf_hooks";
  const delay = monitorEventLoopDelay({ resolution: 2 });
  delay.enable();
  process.on("message", (message) => {
    if (message?.kind !== "probe") return;
    const delayMs = delay.max / 1e6;
    if (message.collect) { gc(); gc(); }
    const { rss, heapUsed, external } = process.memoryUsage();
    process.send({ kind: "probed", rssBytes: rss, usedBytes: heapUsed + external, delayMs });
    setImmediate(() => setImmediate(() => delay.reset()));
  });
`;

export interface Probed {
  readonly rssBytes: number;
  /** Bytes used by the heap and by buffers outside the heap. */
  readonly usedBytes: number;
  /** Longest event-loop delay since the previous probe. */
  readonly delayMs: number;
}

const SAMPLES = 4;
const POLL_INTERVAL_MS = 60;

export class StandaloneMember {
  readonly port: number;
  readonly peerPort: number;
  readonly pid: number;
  readonly #child: ChildProcess;
  readonly #ports: PortBlock;
  readonly #root: string;
  #ended = false;

  /**
   * Starts the member and resolves when it serves. `youngMiB` is V8's maximum semi-space size. Members normally use 32,
   * which alone varies resident memory by more than any client is allowed to.
   */
  static async start(more: Partial<ConfigInput> = {}, youngMiB = 32): Promise<StandaloneMember> {
    const ports = await claimPorts();
    const root = mkdtempSync(join(tmpdir(), "kvorum-lone-"));
    const config = join(root, "kvorum.yaml");
    const address = (offset: number): string => `127.0.0.1:${ports.base + offset}`;
    const [resp, http, peer] = [address(1), address(2), address(3)];
    const only = { id: 1, name: "lone", host: "here", resp, http, peer };
    const text = renderConfig({ cluster: "lone", members: [only], dir: join(root, "data"), ...more });
    writeFileSync(config, text);
    const probe = `data:text/javascript,${encodeURIComponent(PROBE)}`;
    const child = fork(entry, ["--config", config], {
      execArgv: ["--expose-gc", `--max-semi-space-size=${youngMiB}`, "--import", probe],
      env: { ...process.env, UV_THREADPOOL_SIZE: "8", MALLOC_ARENA_MAX: "2" },
      stdio: ["ignore", "ignore", openSync(join(root, "log"), "w"), "ipc"],
    });
    const member = new StandaloneMember(child, ports, root);
    await member.#waitForMessage((message) => kindOf(message) === "ready");
    await bootstrap(member.port);
    return member;
  }

  private constructor(child: ChildProcess, ports: PortBlock, root: string) {
    this.#child = child;
    this.#ports = ports;
    this.#root = root;
    this.pid = child.pid ?? 0;
    this.port = ports.base + 1;
    this.peerPort = ports.base + 3;
    child.once("exit", () => (this.#ended = true));
  }

  get lives(): boolean {
    return !this.#ended;
  }

  async probe(collect = false): Promise<Probed> {
    const answer = this.#waitForMessage((message) => kindOf(message) === "probed");
    this.#child.send({ kind: "probe", collect });
    return (await answer) as Probed;
  }

  /**
   * Probes several times with garbage collection, and returns the lowest memory figures, because freed buffers are
   * released in the background.
   */
  async settled(isLowEnough: (least: Probed) => boolean = () => false): Promise<Probed> {
    let least = await this.probe(true);
    for (let sample = 1; sample < SAMPLES && !isLowEnough(least); sample++) {
      await later(POLL_INTERVAL_MS);
      const next = await this.probe(true);
      least = {
        rssBytes: Math.min(least.rssBytes, next.rssBytes),
        usedBytes: Math.min(least.usedBytes, next.usedBytes),
        delayMs: Math.max(least.delayMs, next.delayMs),
      };
    }
    return least;
  }

  /** Peak resident memory since `resetPeak`, including garbage. */
  get peakBytes(): number {
    const line = /^VmHWM:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${this.pid}/status`, "utf8"));
    return Number(line?.[1] ?? 0) * 1024;
  }

  resetPeak(): void {
    writeFileSync(`/proc/${this.pid}/clear_refs`, "5");
  }

  /** Stops the member with SIGTERM, or SIGKILL if it hangs, and removes its directory. */
  async dispose(): Promise<void> {
    const gone = new Promise<void>((resolve) => {
      if (this.#ended) resolve();
      else this.#child.once("exit", () => resolve());
    });
    this.#child.kill("SIGTERM");
    await orHang("the member has exited", gone).catch(() => this.#child.kill("SIGKILL"));
    this.#ports.release();
    rmSync(this.#root, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 });
  }

  #waitForMessage(matches: (message: unknown) => boolean): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const done = (): void => {
        this.#child.off("message", onMessage);
        this.#child.off("exit", onExit);
      };
      const onMessage = (message: unknown): void => {
        if (!matches(message)) return;
        done();
        resolve(message);
      };
      const onExit = (code: number | null, signal: string | null): void => {
        done();
        const log = readFileSync(join(this.#root, "log"), "utf8").slice(-2_000);
        reject(new Error(`the member exited (${code ?? signal ?? "unknown"}); last log lines:\n${log}`));
      };
      this.#child.on("message", onMessage);
      this.#child.once("exit", onExit);
    });
  }
}

/** Bootstraps a single-member cluster, and resolves when that member serves. */
async function bootstrap(port: number): Promise<void> {
  const client = new Redis(port, "127.0.0.1", { enableReadyCheck: false });
  try {
    await client.call("KV.ADMIN", "INIT");
    await eventually(() => client.get("any"));
  } finally {
    client.disconnect();
  }
}

function kindOf(message: unknown): unknown {
  return typeof message === "object" && message !== null && "kind" in message ? message.kind : null;
}
