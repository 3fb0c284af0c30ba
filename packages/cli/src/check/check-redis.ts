/** `kvorum check redis://…`: examines keys, then watches commands, and only reads. See docs/migrating.md. */
import { setTimeout as sleep } from "node:timers/promises";
import { z } from "zod";
import { type ExitCode, Failure } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import { RedisNode, type RedisAddress } from "../transfer/redis-source.ts";
import { withProgress } from "../transfer/with-progress.ts";
import { CompatibilityReport } from "./report.ts";
import { examineKeys } from "./sample-keys.ts";
import { ServerWatch } from "./server-watch.ts";

const KEEP_ALIVE_MS = 2_000;

export interface CheckOptions {
  /** How many keys are examined in each database of each master. */
  readonly keys: number;
  /** The watch ends after this many ms, or after this many commands. */
  readonly watch: number;
  readonly commands?: number;
  readonly json?: boolean;
}

interface Check {
  readonly options: CheckOptions;
  /** The only database to check, or null for all. */
  readonly database: number | null;
  readonly report: CompatibilityReport;
  readonly terminal: Terminal;
  readonly interrupted: AbortSignal;
}

export async function checkRedis(
  address: RedisAddress,
  options: CheckOptions,
  terminal: Terminal,
  interrupted: AbortSignal,
): Promise<ExitCode> {
  const nodes = await RedisNode.allAt(address);
  const report = new CompatibilityReport();
  const check = { options, database: address.isDbNamed ? address.db : null, report, terminal, interrupted };
  // Redis may close idle connections (its setting `timeout`), and these are needed again after the watch.
  const keepAlive = setInterval(
    () => void Promise.allSettled(nodes.map((node) => node.info("cluster"))),
    KEEP_ALIVE_MS,
  );
  try {
    for (const node of nodes) await attempt(report, "keys", sample(node, check));
    if (!interrupted.aborted) await watch(nodes, check);
  } finally {
    clearInterval(keepAlive);
    for (const node of nodes) node.close();
  }
  if (interrupted.aborted)
    report.gaps.add("the check was interrupted; to finish sooner, set a shorter --watch duration");
  return report.print(terminal, options.json === true);
}

/** Turns a failure of Redis into a gap in the report, so that what was found until then is not lost. */
async function attempt(report: CompatibilityReport, subject: string, work: Promise<void>): Promise<boolean> {
  try {
    await work;
    return true;
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    report.gaps.add(`not all ${subject} were examined: ${error.message}`);
    return false;
  }
}

async function sample(
  node: RedisNode,
  { options, database, report, terminal, interrupted }: Check,
): Promise<void> {
  // From Redis 7.2 on, this keeps the reads from changing which keys are evicted first.
  await node.ask(z.unknown(), "CLIENT", "NO-TOUCH", "ON");
  for (const line of (await node.info("keyspace")).matchAll(/^db(\d+):keys=(\d+)/gm)) {
    const [number, size] = [Number(line[1]), Number(line[2])];
    if (database !== null && number !== database) continue;
    report.databases.add(number);
    // Database 0 is listed first, so it never has to be selected.
    if (number !== 0) await node.select(number);
    const where = `database ${number} at ${node.title}`;
    await withProgress(terminal, async (show) => {
      let done = 0;
      for await (const keys of node.keys()) {
        if (interrupted.aborted) return;
        await examineKeys(node, number, keys.slice(0, options.keys - done), report);
        done += keys.length;
        if (done > options.keys) {
          report.gaps.add(
            `only ${options.keys} of the ${size} keys of ${where} were examined; add --keys all`,
          );
          return;
        }
        show(Math.min(1, done / Math.min(size, options.keys)), `${done} keys of ${where}`);
      }
    });
  }
}

async function watch(
  nodes: readonly RedisNode[],
  { options, database, report, terminal, interrupted }: Check,
): Promise<void> {
  const over = new AbortController();
  const end = (): void => over.abort();
  interrupted.addEventListener("abort", end);
  const onCommand = (): void => {
    if (report.commands === options.commands) end();
  };
  const watches: ServerWatch[] = [];
  for (const node of nodes) {
    const each = new ServerWatch(node, report);
    if (await attempt(report, "commands", each.start(database, onCommand, end))) watches.push(each);
  }
  if (watches.length === 0) return;
  terminal.err(
    `watching commands for ${options.watch / 1_000} s, which slows Redis down; press Ctrl-C to stop early\n`,
  );
  const startMs = performance.now();
  await sleep(options.watch, null, { signal: over.signal }).catch(() => null);
  report.watchedMs = Math.round(performance.now() - startMs);
  await Promise.all(watches.map((each) => attempt(report, "commands", each.finish())));
  if (watches.every(({ isIdle }) => isIdle))
    report.gaps.add("no supported key commands were observed; run the check while the application is active");
}
