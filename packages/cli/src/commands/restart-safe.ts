/** `kvorum restart-safe`: reserves a member's restart if every key stays available during it. */
import { randomUUID } from "node:crypto";
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { entryOf, membersNamed } from "@kvorum/core/for-clients";
import type { Command } from "commander";
import { type AdminReply, askAdmin } from "../client/ask.ts";
import { type MemberRow, hangs, reachedBy } from "../client/each-member.ts";
import { EXIT, type ExitCode, Failure, usage, errorMessageOf } from "../shell/failure.ts";
import { withCommonOptions, type CommonOptions } from "../shell/options.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";

interface SafeOptions extends CommonOptions {
  readonly wait?: true;
  readonly dryRun?: true;
}

interface RestartCheck {
  readonly member: string;
  readonly safe: boolean;
  /** Why a restart is unsafe; empty if it is safe. */
  readonly reasons: readonly string[];
  /** How long the restart is reserved, in ms; 0 if it is not. */
  readonly leaseMs: number;
}

type Members = AdminReply<"MEMBERS">;
type Answer = AdminAnswers["RESTART-SAFE"] & { readonly name: string };

const ASK_AGAIN_MS = 500;

export function addRestartSafe(program: Command, terminal: Terminal, done: (code: ExitCode) => void): void {
  withCommonOptions(program.command("restart-safe"))
    .argument("[member]", "member name, ID, or host (default: check each member individually)")
    .option("--wait", "wait until the restart is safe")
    .option("--dry-run", "check without announcing a restart, which could make other restarts wait")
    .summary("check whether a member can be restarted safely")
    .description(
      "Check whether every key would stay readable and writable while a member restarts. If you specify a member and the check passes, stop that member within one minute. To prevent unsafe overlapping restarts, other checks treat the member as down for that minute, or until it has restarted.",
    )
    .action(async (wanted: string | undefined, options: SafeOptions) => {
      const isReserved = wanted !== undefined && options.dryRun !== true;
      let reported = "";
      const notify = (text: string): void => {
        if (text !== reported) terminal.err(`waiting: ${text}`);
        reported = text;
      };
      for (;;) {
        const members = await membersOf(options.servers, options.wait === true ? notify : null);
        const names = namesOf(members.value, wanted);
        if (names.length === 0)
          throw usage(
            `there is no member ${wanted}; the members are ${members.value.map(({ name }) => name).join(", ")}`,
          );
        const outcomes = await Promise.all(
          names.map((name) => (isReserved ? reserve : checkRestart)(members, name)),
        );
        const unsafe = outcomes.filter(({ safe }) => !safe);
        if (unsafe.length === 0 || options.wait !== true) {
          if (options.json === true) printJson(terminal, outcomes);
          else terminal.out(textOf(outcomes));
          done(unsafe.length === 0 ? EXIT.yes : EXIT.no);
          return;
        }
        notify(textOf(unsafe));
        // The delay is random, so that two callers that have both backed off do not collide again.
        await new Promise((resolve) => setTimeout(resolve, ASK_AGAIN_MS * (1 + Math.random())));
      }
    });
}

/** The names to check. All processes of a member restart together, so they count as one. */
function namesOf(members: readonly MemberRow[], wanted: string | undefined): string[] {
  if (wanted === undefined) return [...new Set(members.map(({ name }) => entryOf(name)))];
  if (membersNamed(members, wanted).length > 0) return [wanted];
  return members.filter(({ id }) => String(id) === wanted).map(({ name }) => name);
}

/** With `notify`, retries while no server answers, because the only one given may be restarting. */
async function membersOf(
  servers: readonly string[],
  notify: ((text: string) => void) | null,
): Promise<Members> {
  for (;;) {
    try {
      return await askAdmin(servers, "MEMBERS");
    } catch (error) {
      if (notify === null || !(error instanceof Failure) || error.exitCode !== EXIT.unreachable) throw error;
      notify(`${error.message}; ${error.next}\n`);
      await new Promise((resolve) => setTimeout(resolve, ASK_AGAIN_MS));
    }
  }
}

/**
 * Takes the member's restart lease if a restart is safe. Only the check made after taking the lease is
 * authoritative: of two concurrent callers, at least one then sees the lease of the other, and withdraws.
 */
async function reserve(members: Members, member: string): Promise<RestartCheck> {
  const before = await checkRestart(members, member);
  if (!before.safe) return before;
  const holder = randomUUID();
  // A member that its peers do not reach is counted as down without a lease.
  const stopping = membersNamed(members.value, member).filter(({ reachable }) => reachable);
  const sendLease = (verb: string) =>
    Promise.allSettled(stopping.map(({ resp }) => askAdmin([resp], "RESTART-LEASE", [verb, holder])));
  const taken = await sendLease("TAKE");
  const failures = taken.flatMap((each) =>
    each.status === "rejected" ? [`its restart could not be reserved (${errorMessageOf(each.reason)})`] : [],
  );
  const reasons = failures.length > 0 ? failures : (await checkRestart(members, member)).reasons;
  if (reasons.length === 0)
    return { ...before, leaseMs: taken[0]?.status === "fulfilled" ? taken[0].value.value.leaseMs : 0 };
  await sendLease("RELEASE");
  return { ...before, safe: false, reasons };
}

/** Checks whether `member` can restart safely. Other members whose restart is reserved count as down. */
async function checkRestart(members: Members, member: string): Promise<RestartCheck> {
  const stopping = membersNamed(members.value, member).map(({ name }) => name);
  const reported = await askEach(members, [member]);
  let reasons = reasonsAgainst(stopping, reported);
  const leased = reported
    .filter(({ name, isLeased }) => isLeased && !stopping.includes(name))
    .map(({ name }) => name);
  if (reasons.length === 0 && leased.length > 0) {
    reasons = reasonsAgainst(stopping, await askEach(members, [member, ...leased]));
    if (reasons.length > 0) reasons.unshift(`a restart of ${leased.join(", ")} is reserved`);
  }
  return { member, safe: reasons.length === 0, reasons, leaseMs: 0 };
}

/**
 * Asks every member whether it can tolerate the loss of the members in `names`. Each checks only its own
 * partitions and links, so all must answer. The exception is a member that its peers also see as down: their
 * answers already account for it.
 */
function askEach({ value, server }: Members, names: readonly string[]): Promise<Answer[]> {
  const isReached = reachedBy(server);
  return Promise.all(
    value.map(async (row) => {
      const { name, resp, reachable } = row;
      const silent = { name, missing: [], hasCorruptBlock: false, isLeased: false };
      try {
        if (!reachable && (await hangs(row, isReached))) return silent;
        return { name, ...(await askAdmin([resp], "RESTART-SAFE", names)).value };
      } catch (error) {
        const text = `${name} did not respond to the safety check (${errorMessageOf(error)})`;
        return { ...silent, missing: reachable ? [text] : [] };
      }
    }),
  );
}

/**
 * Collects the members' reasons against a restart of `stopping`. A corrupt block is a reason, unless they
 * have one too: only a restart removes such a block, so two such members would wait for each other forever.
 */
export function reasonsAgainst(
  stopping: readonly string[],
  reported: readonly Omit<Answer, "isLeased">[],
): string[] {
  const corrupt = reported.filter(({ hasCorruptBlock }) => hasCorruptBlock).map(({ name }) => name);
  const blocks = (corrupt.some((name) => stopping.includes(name)) ? [] : corrupt).map(
    (name) => `${name} has a corrupt block on disk that only a restart can remove; restart ${name} first`,
  );
  return [...new Set([...reported.flatMap(({ missing }) => missing), ...blocks])];
}

function textOf(outcomes: readonly RestartCheck[]): string {
  return outcomes
    .map(({ member, safe, reasons, leaseMs }) => {
      const within = leaseMs === 0 ? "" : ` within ${leaseMs / 1_000} s`;
      const text = safe ? `can be restarted${within}` : `is not safe to restart: ${reasons.join("; ")}`;
      return `${member} ${text}\n`;
    })
    .join("");
}
