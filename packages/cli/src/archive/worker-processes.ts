/**
 * Runs the workers of a backup, restore or verification as child processes (design/backup.md#workers). A
 * child runs the same command line as its parent, so that it opens the same archive and cluster with the same
 * credentials, and then executes the parent's calls.
 */
import { type ChildProcess, fork } from "node:child_process";
import { type Share, WHOLE, workersText } from "@kvorum/core";
import { workersOn } from "@kvorum/backup";
import { EXIT, Failure, errorMessageOf, usage } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";

/** Tells a child process which worker it is, as `NUMBER/COUNT`. */
const VARIABLE = "KVORUM_WORKER";

export interface WorkerOptions {
  readonly workers?: number;
  readonly machine?: Share;
}

/** The steps of a worker. Arguments and results are copied between processes, so they are plain data. */
type Steps<Job> = { readonly [Name in keyof Job]: (argument: never) => Promise<unknown> };

/** Reports the progress of the current step, from 0 to 1, and how many keys or objects it has handled. */
export type OnProgress = (share: number, count: number) => void;

export interface Worker<Job extends Steps<Job>> extends Share {
  /** Rejects with the step's `Failure`, or with `WORKER` if the process died. The next call restarts it. */
  call<Name extends keyof Job & string>(
    name: Name,
    argument: Parameters<Job[Name]>[0],
  ): ReturnType<Job[Name]>;
}

export interface Team<Job extends Steps<Job>> {
  readonly workers: readonly Worker<Job>[];
  /** Receives the average progress of the workers, and the sum of their counts. */
  onProgress: OnProgress;
}

type Call = readonly [name: string, argument: unknown];
type Answer =
  | { readonly progress: Parameters<OnProgress> }
  | { readonly result: unknown }
  | { readonly failure: ConstructorParameters<typeof Failure> };

export function isWorkerProcess({ env }: Terminal): boolean {
  return env[VARIABLE] !== undefined && process.send !== undefined;
}

/** The workers that this machine runs. Throws a `Failure` if a machine would have none. */
export function localWorkers({ machine = WHOLE, workers: count = machine.count }: WorkerOptions): Share[] {
  if (machine.count > count)
    throw usage(
      `${count === 1 ? "1 worker" : `${count} workers`} cannot be divided among ${machine.count} machines`,
      "--workers is the total for all machines",
    );
  return workersOn(machine, count);
}

/**
 * Runs `lead` with the workers `shares`, and stops them afterward. A single worker runs in this process. In a
 * child process, this function serves the parent's calls instead, and never returns.
 */
export async function withWorkers<Job extends Steps<Job>, Result>(
  shares: readonly Share[],
  jobOf: (worker: Share, onProgress: OnProgress) => Job,
  terminal: Terminal,
  lead: (team: Team<Job>) => Promise<Result>,
): Promise<Result> {
  if (isWorkerProcess(terminal)) return serveParent(jobOf, terminal);
  const progress = shares.map(() => ({ share: 0, count: 0 }));
  const sumOf = (field: "share" | "count"): number => progress.reduce((sum, each) => sum + each[field], 0);
  const children: WorkerProcess[] = [];
  const workers = shares.map((worker, at): Worker<Job> => {
    const onProgress: OnProgress = (share, count) => {
      progress[at] = { share, count };
      team.onProgress(sumOf("share") / shares.length, sumOf("count"));
    };
    if (shares.length === 1) {
      const job = jobOf(worker, onProgress);
      return { ...worker, call: (name, argument) => job[name](argument) as never };
    }
    const child = new WorkerProcess(worker, onProgress);
    children.push(child);
    return { ...worker, call: (name, argument) => child.call([name, argument]) as never };
  });
  const team: Team<Job> = { workers, onProgress: () => undefined };
  try {
    return await lead(team);
  } finally {
    for (const child of children) child.stop();
  }
}

function answer(message: Answer): void {
  process.send?.(message, () => undefined);
}

function serveParent<Job extends Steps<Job>>(
  jobOf: (worker: Share, onProgress: OnProgress) => Job,
  { env }: Terminal,
): Promise<never> {
  const [number = 1, count = 1] = (env[VARIABLE] ?? "").split("/").map(Number);
  const job = jobOf({ number, count }, (...progress) => answer({ progress }));
  // A worker must not outlive its parent, even if the parent was killed.
  if (!process.connected) process.exit(EXIT.incomplete);
  process.on("disconnect", () => process.exit(EXIT.incomplete));
  return new Promise<never>((_, crash) => {
    process.on("message", ([name, argument]: Call) => {
      job[name as keyof Job](argument as never).then(
        (result) => answer({ result }),
        (error: unknown) => {
          if (error instanceof Failure)
            answer({ failure: [error.exitCode, error.code, error.message, error.next] });
          else crash(error);
        },
      );
    });
  }).finally(() => setImmediate(() => process.disconnect()));
}

/** The parent's side of one worker, which executes one call at a time. */
class WorkerProcess {
  readonly #worker: Share;
  readonly #onProgress: OnProgress;
  #child: ChildProcess | null = null;
  #pending: { resolve(result: unknown): void; reject(error: Failure): void } | null = null;
  #isStopped = false;

  constructor(worker: Share, onProgress: OnProgress) {
    this.#worker = worker;
    this.#onProgress = onProgress;
  }

  call(call: Call): Promise<unknown> {
    return new Promise((resolve, reject) => {
      if (this.#isStopped) return;
      this.#pending = { resolve, reject };
      // A message that cannot be sent means that the process has ended, which `#start` reports.
      (this.#child ??= this.#start()).send(call, () => undefined);
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#pending = null;
    this.#child?.kill("SIGKILL");
  }

  #start(): ChildProcess {
    const { number, count } = this.#worker;
    const [, script = "", ...words] = process.argv;
    const child = fork(script, words, {
      env: { ...process.env, [VARIABLE]: `${number}/${count}` },
      serialization: "advanced",
      stdio: ["ignore", "inherit", "inherit", "ipc"],
    });
    const died = (how: string): void => {
      if (this.#child === child) this.#child = null;
      this.#pending?.reject(new Failure(EXIT.incomplete, "WORKER", `${workersText([this.#worker])} ${how}`));
    };
    child.on("error", (error) => died(`could not be started: ${errorMessageOf(error)}`));
    child.on("exit", (code, signal) =>
      died(signal === null ? `exited with code ${code}` : `was killed by ${signal}`),
    );
    child.on("message", (reply: Answer) => {
      if ("progress" in reply) this.#onProgress(...reply.progress);
      else if ("result" in reply) this.#pending?.resolve(reply.result);
      else {
        const [exitCode, code, message, next] = reply.failure;
        this.#pending?.reject(
          new Failure(exitCode, code, `${workersText([this.#worker])}: ${message}`, next),
        );
      }
    });
    return child;
  }
}
