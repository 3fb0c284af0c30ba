/**
 * A child process under measurement, which stops when the benchmark ends, even by a crash. kvorum's own processes exit
 * when their IPC channel to the parent closes. For other programs, a watchdog process kills them.
 */
import { spawn, type ChildProcess } from "node:child_process";
import { closeSync, openSync, readFileSync } from "node:fs";
import { BenchFailure } from "./failure.ts";
import { pause } from "./pause.ts";

/**
 * Shell script that waits for its stdin to close, which means that the benchmark has ended, and then kills process
 * `$1`. It first checks the command line for `$2`, in case the pid has been reused.
 */
const WATCHDOG = 'cat >/dev/null; grep -qF "$2" "/proc/$1/cmdline" 2>/dev/null && kill -KILL "$1"';

const READY_MS_MAX = 180_000;
const STOP_MS_MAX = 15_000;
const LOOK_EVERY_MS = 50;
const LOG_CHARS_SHOWN = 2_000;

export interface ServerCommand {
  /** Display name, such as `redis 2`. */
  readonly name: string;
  readonly program: string;
  readonly words: readonly string[];
  readonly logFile: string;
  readonly env?: Readonly<Record<string, string>>;
  /**
   * True if the process has an IPC channel: it sends `{ kind: "ready" }` and exits when the channel closes. Otherwise
   * poll it with `answers`.
   */
  readonly speaks: boolean;
  /** Startup timeout. Default: three minutes. */
  readonly readyMsMax?: number;
}

export class ServerProcess {
  readonly #command: ServerCommand;
  readonly #child: ChildProcess;
  readonly #watchdog: ChildProcess | null;
  readonly #ended: Promise<void>;
  #hasEnded = false;

  /** Spawns the process. Use `saysReady` or `answers` to wait until it serves. */
  constructor(command: ServerCommand) {
    this.#command = command;
    const log = openSync(command.logFile, "a");
    try {
      this.#child = spawn(command.program, command.words, {
        stdio: command.speaks ? ["ignore", log, log, "ipc"] : ["ignore", log, log],
        env: { ...process.env, ...command.env },
        // Not detached, so all servers stay in this process's Linux session. The scheduler divides the cores among sessions first
        // (sched_autogroup_enabled): with one per server, a low-priority thread would yield only to its own server.
      });
    } finally {
      closeSync(log);
    }
    this.#ended = new Promise((resolve) => {
      const end = () => {
        this.#hasEnded = true;
        resolve();
      };
      this.#child.once("error", end);
      this.#child.once("exit", end);
    });
    this.#watchdog = command.speaks ? null : watch(this.pid, command.program);
  }

  get name(): string {
    return this.#command.name;
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  /** Resolves when the process sends its `ready` message. Rejects if it exits first, or on timeout. */
  async saysReady(): Promise<void> {
    await this.#orFail(this.#says("ready").then(() => true));
  }

  /** Sends an IPC message without waiting for a reply. */
  notify(message: Readonly<Record<string, unknown>>): void {
    this.#child.send(message);
  }

  /** Sends an IPC message and resolves to the next message of kind `answerKind`. Rejects if the process exits first. */
  tell(message: Readonly<Record<string, unknown>>, answerKind: string): Promise<object> {
    const answer = this.hears(answerKind);
    this.notify(message);
    return answer;
  }

  /** Resolves to the next IPC message of this kind. Rejects if the process exits first. */
  async hears(kind: string): Promise<object> {
    const found = await Promise.race([this.#says(kind), this.#ended.then(() => null)]);
    if (found !== null) return found;
    throw new BenchFailure(
      "ENDED",
      `${this.name} ended while it was measured; it said:\n${this.#lastWords()}`,
    );
  }

  #says(kind: string): Promise<object> {
    return new Promise((resolve) => {
      const listen = (message: unknown): void => {
        if (typeof message !== "object" || message === null || !("kind" in message) || message.kind !== kind)
          return;
        this.#child.off("message", listen);
        resolve(message);
      };
      this.#child.on("message", listen);
    });
  }

  /** Polls `isReady` until it returns true. Rejects if the process exits first, or on timeout. */
  async answers(isReady: () => Promise<boolean>): Promise<void> {
    let isOver = false;
    const ask = async (): Promise<boolean> => {
      while (!isOver && !(await isReady())) await pause(LOOK_EVERY_MS);
      return true;
    };
    try {
      await this.#orFail(ask());
    } finally {
      isOver = true;
    }
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** Stops the process with SIGTERM, and with SIGKILL if it has not exited after `STOP_MS_MAX`. */
  async stop(): Promise<void> {
    if (!this.#hasEnded) {
      this.signal("SIGTERM");
      // A paused process cannot handle SIGTERM until it is resumed.
      this.signal("SIGCONT");
      const timer = setTimeout(() => this.signal("SIGKILL"), STOP_MS_MAX);
      await this.#ended;
      clearTimeout(timer);
    }
    this.#watchdog?.stdin?.end();
  }

  async kill(): Promise<void> {
    this.signal("SIGKILL");
    await this.#ended;
    this.#watchdog?.stdin?.end();
  }

  async #orFail(ready: Promise<boolean>): Promise<void> {
    const { readyMsMax = READY_MS_MAX } = this.#command;
    let timer: NodeJS.Timeout | null = null;
    const late = new Promise<false>((resolve) => {
      timer = setTimeout(() => resolve(false), readyMsMax);
    });
    const isReady = await Promise.race([ready, late, this.#ended.then(() => false as const)]);
    if (timer !== null) clearTimeout(timer);
    if (isReady) return;
    const how = this.#hasEnded ? "ended before it was ready" : `was not ready within ${readyMsMax} ms`;
    throw new BenchFailure("START", `${this.name} ${how}; it said:\n${this.#lastWords()}`);
  }

  #lastWords(): string {
    const text = readFileSync(this.#command.logFile, "utf8");
    return text.slice(-LOG_CHARS_SHOWN).trimEnd();
  }
}

function watch(pid: number, program: string): ChildProcess {
  const watchdog = spawn("/bin/sh", ["-c", WATCHDOG, "watchdog", String(pid), program], {
    stdio: ["pipe", "ignore", "ignore"],
    detached: true,
  });
  watchdog.on("error", () => undefined);
  watchdog.stdin?.on("error", () => undefined);
  return watchdog;
}
