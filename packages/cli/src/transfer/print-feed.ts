/**
 * `kvorum feed`: delivers the states of a feed as NDJSON, and acknowledges a page only when it is known to
 * have arrived: when the command of `--exec` has succeeded, a file is synced, or a terminal shows it. What is
 * written to a pipe may never be read.
 */
import { spawn } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { FailureReasons } from "@kvorum/backup";
import type { Connection, Words } from "../client/connection.ts";
import { unreadChanges } from "../client/previews.ts";
import { CALL_MS, type RegionLink, isTransient } from "../client/region-link.ts";
import { ReplyMap } from "../client/reply-map.ts";
import { NOT_IN_BACKUP, confirm } from "../client/confirmation.ts";
import { EXIT, Failure, errorMessageOf } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import { lineOf } from "./formats.ts";
import { callIn } from "./key-writer.ts";

export interface FeedOptions {
  readonly namespace?: string;
  readonly create?: boolean;
  readonly drop?: boolean;
  readonly snapshot?: boolean;
  readonly exec?: string;
  readonly yes?: true;
  readonly match?: string;
  readonly slots?: { readonly first: number; readonly last: number };
}

interface Reading {
  cursor: string[];
  /** The errors that were reported since the last page. */
  reasons: FailureReasons;
  /** The warnings of the last page, so that each is printed once. */
  warnings: readonly string[];
  /** True once lines have gone into a pipe. Acknowledging a later cursor would then cover them. */
  hasUnconfirmed: boolean;
  /** Resolves to whether the lines are known to have arrived. */
  readonly deliver: (lines: string) => Promise<boolean>;
}

const RETRY_MS = 500;
/** Empty pages are acknowledged this often, so that members can drop their old journal segments. */
const IDLE_ACK_MS = 10_000;

export async function runFeed(
  link: RegionLink,
  name: string,
  options: FeedOptions,
  terminal: Terminal,
): Promise<void> {
  const { namespace = "default", match, slots } = options;
  if (options.drop === true) {
    await confirm(options, async () => {
      const unread = await unreadChanges(link.servers(), ({ feeds }) =>
        feeds.filter((each) => each.name === name),
      );
      return {
        effects: [`The consumer of feed ${name} would never receive ${unread}.`],
        backup: NOT_IN_BACKUP,
      };
    });
    const existed = await callIn(link, namespace, ["KV.FEED", "DROP", name]);
    if (existed === 0) throw new Failure(EXIT.no, "ABSENT", `there is no feed ${name}`);
    return terminal.out(`dropped feed ${name}\n`);
  }
  if (options.create === true) {
    const scope = [
      ...(match === undefined ? [] : ["MATCH", match]),
      ...(slots === undefined ? [] : ["SLOTS", `${slots.first}`, `${slots.last}`]),
    ];
    const create: Words = [
      "KV.FEED",
      "CREATE",
      name,
      ...scope,
      ...(options.snapshot === true ? ["SNAPSHOT"] : []),
    ];
    await callIn(link, namespace, create);
    return terminal.out(
      `created feed ${name}; members now keep changes on disk until you read them or drop the feed\n`,
    );
  }
  const { exec } = options;
  const deliver = async (lines: string): Promise<boolean> => {
    if (exec !== undefined) return execute(exec, lines);
    await terminal.drain(lines);
    return terminal.sync();
  };
  if (terminal.endsWithinLine()) await terminal.drain("\n");
  const state: Reading = {
    cursor: [],
    warnings: [],
    reasons: new FailureReasons(),
    hasUnconfirmed: false,
    deliver,
  };
  for (;;) {
    try {
      await link.atAny((connection) => print(connection, name, namespace, state, terminal));
    } catch (error) {
      if (!isTransient(error)) throw error;
      if (state.reasons.add(errorMessageOf(error)))
        terminal.err(`kvorum: ${errorMessageOf(error)}; retrying\n`);
      await sleep(RETRY_MS);
    }
  }
}

/** Stays with one member until it fails, because another would repeat the unacknowledged changes. */
async function print(
  connection: Connection,
  name: string,
  namespace: string,
  state: Reading,
  terminal: Terminal,
): Promise<never> {
  await connection.use(namespace, CALL_MS);
  for (let acknowledgedMs = 0; ;) {
    const page = new ReplyMap(
      await connection.call(
        CALL_MS,
        "KV.FEED",
        "READ",
        name,
        ...state.cursor,
        "COUNT",
        "1000",
        "BLOCK",
        "1000",
      ),
      "the feed",
    );
    const lines = page
      .maps("events")
      .map((event) => lineOf({ key: event.bytes("key"), values: event.values().toReversed() }));
    if (lines.length > 0 && !(await state.deliver(lines.join(""))) && !state.hasUnconfirmed) {
      state.hasUnconfirmed = true;
      terminal.err(
        `kvorum: changes written to a pipe are not acknowledged, so the next run repeats these changes; to acknowledge them, use: kvorum feed ${name} --exec COMMAND\n`,
      );
    }
    const warnings = page.isNull("warnings") ? [] : page.texts("warnings");
    for (const text of warnings)
      if (!state.warnings.includes(text))
        terminal.err(`kvorum: ${text}; the feed catches up when that is resolved\n`);
    if (warnings.length === 0 && state.warnings.length > 0)
      terminal.err("kvorum: the feed receives all changes again\n");
    state.warnings = warnings;
    state.cursor = ["CURSOR", page.text("cursor")];
    state.reasons = new FailureReasons();
    if (state.hasUnconfirmed) continue;
    if (lines.length === 0 && performance.now() - acknowledgedMs < IDLE_ACK_MS && acknowledgedMs > 0)
      continue;
    await connection.call(CALL_MS, "KV.FEED", "ACK", name, page.text("cursor"));
    acknowledgedMs = performance.now();
  }
}

/** Pipes `lines` into a shell command. Rejects unless it reads them all and exits with 0. */
async function execute(command: string, lines: string): Promise<true> {
  const child = spawn(command, { shell: true, stdio: ["pipe", "inherit", "inherit"] });
  const problem = await new Promise<string | null>((resolve) => {
    let isUnread = false;
    child.stdin.on("error", () => (isUnread = true)).end(lines);
    child.on("error", (error) => resolve(`could not be started (${error.message})`));
    child.on("close", (code, signal) => {
      if (code === 0) resolve(isUnread ? "did not read all of its input" : null);
      else resolve(`terminated with ${signal ?? `exit code ${code}`}`);
    });
  });
  if (problem === null) return true;
  throw new Failure(
    EXIT.incomplete,
    "CONSUMER",
    `the --exec command ${problem}, so ${lines.split("\n").length - 1} changes were not acknowledged`,
    "read the feed again to receive these changes",
  );
}
