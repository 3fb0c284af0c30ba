/**
 * Runs a member as a process: loads the configuration, starts the member, handles signals, and chooses the
 * exit code.
 *
 * - 0: stopped on request.
 * - 2: the configuration has errors.
 * - 4: the member may not start, or was removed from the cluster.
 * - 70 (`EX_SOFTWARE`): fatal error. All acknowledged writes are safe.
 *
 * Under a supervisor (an IPC channel), the member reports events on the channel, receives messages from it,
 * and stops when it closes.
 */
import { addressText } from "@kvorum/core";
import { withJoined } from "../startup/joined.ts";
import { loadConfig, type ConfigChoice } from "../config/load-config.ts";
import { ConfigError, type MemberConfig } from "../config/member-config.ts";
import { reachOf } from "../config/reach.ts";
import { shellWord } from "../files/shell-word.ts";
import type { RunningMember } from "./member-process.ts";
import { Log } from "../observability/log.ts";
import { SupervisorMessages } from "./supervisor-messages.ts";

/** An IPC message from a member to its supervisor. */
type MemberNotice =
  | { readonly kind: "ready" }
  | { readonly kind: "refused" | "fatal"; readonly code: string; readonly text: string };

const EXIT_STOPPED = 0;
const EXIT_USAGE = 2;
const EXIT_REFUSED = 4;
const EXIT_CRASHED = 70;

/** Time limit for a graceful stop. Exiting early is safe, as the journal has all acknowledged writes. */
const STOP_MS_MAX = 8000;

/** How often a member that started without a quorum checks whether it has one now. */
const POLL_INTERVAL_MS = 250;
const PERSISTENT_POLLS = 8;

const STDERR = 2;

/** The fatal code with which a member reports that it was removed from the cluster. */
const REMOVED = "removed";

/** Runs the member until it stops, and resolves to the process's exit code. */
export async function runMember(choice: ConfigChoice): Promise<number> {
  let config: MemberConfig;
  try {
    config = withJoined(choice.config, loadConfig(choice));
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    process.stderr.write(`${error.message}\n`);
    notify({ kind: "refused", code: "config", text: error.message });
    return EXIT_USAGE;
  }
  const info = config.topology.members.find(({ id }) => id === config.self);
  const name = info?.name ?? String(config.self);
  let isServing = false;
  let isRemoved = false;
  const onFatal = (code: string, text: string): void => {
    isRemoved = isServing && code === REMOVED;
    notify({ kind: "fatal", code, text });
    // A member that is removed while serving stops gracefully, so that its clients move to the other members.
    if (isRemoved) process.emit("SIGTERM");
    // `EXIT_REFUSED` tells a service manager that restarting a removed member is pointless.
    else process.exit(code === REMOVED ? EXIT_REFUSED : EXIT_CRASHED);
  };
  const log = new Log({ member: name, level: config.log.level, file: STDERR, onFatal });
  process.on("uncaughtException", (error) => log.fatal("crash", error.stack ?? error.message));
  let isStopRequested = false;
  const stopRequested = untilStopRequested();
  void stopRequested.then(() => (isStopRequested = true));
  const messages = new SupervisorMessages(process);
  const member = await start(config, log, () => isStopRequested);
  if (member === null) return EXIT_REFUSED;
  messages.follow(({ peer, address }) => member.setDialAddress(peer, address));
  const { resp: listensAt } = config.listen;
  const resp = addressText(listensAt);
  notify({ kind: "ready" });
  const reportReady = (): void => {
    log.lifecycle("ready", `${name} of ${config.topology.cluster} is ready`, { resp, pid: process.pid });
    if (process.send !== undefined) return;
    // Clients cannot connect to a wildcard address such as 0.0.0.0, so print the announced address instead.
    const { host, port } = reachOf(listensAt.host) === "any" ? (info?.resp ?? listensAt) : listensAt;
    const where = host === "127.0.0.1" ? "" : `-h ${host} `;
    const tls = config.tls?.mode === "require" ? `--tls --cacert ${shellWord(config.tls.ca)} ` : "";
    const login = config.initialPassword === null ? "" : "--askpass ";
    process.stdout.write(`${name} is ready: redis-cli ${tls}${login}${where}-p ${port}\n`);
  };
  const waiting = whenComplete(member, reportReady, (text) => {
    log.event("warn", "incomplete", `${name} is accepting clients, but ${text}`, { resp });
    if (process.send === undefined) process.stdout.write(`${name} is waiting: ${text}\n`);
  });
  isServing = true;
  const why = await stopRequested;
  clearInterval(waiting);
  log.lifecycle("stopping", `${name} is stopping`, { why });
  setTimeout(() => {
    log.event(
      "warn",
      "shutdown-timeout",
      `${name} did not stop within ${STOP_MS_MAX} ms; all acknowledged writes are safe in its journal`,
      {},
    );
    process.exit(EXIT_STOPPED);
  }, STOP_MS_MAX).unref();
  await member.stop();
  log.lifecycle("stopped", `${name} has stopped`, {});
  return isRemoved ? EXIT_REFUSED : EXIT_STOPPED;
}

/**
 * Calls `onComplete` as soon as all keys are available, synchronously if they already are. Until then, calls
 * `onMissing` with the first reasons, and with new ones if they last for `PERSISTENT_POLLS`: after
 * `kvorum init`, a healthy member passes through several within a moment. Returns the polling timer.
 */
export function whenComplete(
  member: Pick<RunningMember, "missing">,
  onComplete: () => void,
  onMissing: (text: string) => void,
): NodeJS.Timeout | undefined {
  let reported = "";
  let pollsSinceChange = 0;
  const check = (): void => {
    const text = member.missing().join("; ");
    if (text === "") {
      clearInterval(timer);
      onComplete();
      return;
    }
    pollsSinceChange = text === reported ? 0 : pollsSinceChange + 1;
    if (reported !== "" && pollsSinceChange < PERSISTENT_POLLS) return;
    onMissing(text);
    reported = text;
    pollsSinceChange = 0;
  };
  const timer = setInterval(check, POLL_INTERVAL_MS);
  check();
  return timer;
}

async function start(
  config: MemberConfig,
  log: Log,
  isStopRequested: () => boolean,
): Promise<RunningMember | null> {
  try {
    // Import lazily, so that a missing engine binary is reported as a refusal, and breaks nothing else.
    const { startMember } = await import("./member-process.ts");
    return await startMember(config, log, isStopRequested);
  } catch (error) {
    const text = error instanceof Error ? error.message : String(error);
    log.event("error", "refused", text, {});
    if (process.send === undefined) process.stderr.write(`kvorum: ${text}\n`);
    const code = error instanceof Error && "code" in error ? String(error.code) : "START";
    notify({ kind: "refused", code, text });
    return null;
  }
}

function untilStopRequested(): Promise<string> {
  return new Promise((resolve) => {
    process.on("SIGTERM", () => resolve("TERM"));
    const supervised = process.send !== undefined;
    for (const signal of ["SIGINT", "SIGHUP"] as const) {
      // A terminal signals its whole process group. A supervised member leaves that to its supervisor.
      process.on(signal, () => {
        if (!supervised) resolve(signal.slice(3));
      });
    }
    if (supervised) process.on("disconnect", () => resolve("the supervisor has exited"));
  });
}

function notify(notice: MemberNotice): void {
  // The IPC channel may be closing. The empty callback swallows the error, and the notice is lost.
  if (process.connected) process.send?.(notice, undefined, undefined, () => {});
}
