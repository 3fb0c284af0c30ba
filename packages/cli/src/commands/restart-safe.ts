/** `kvorum restart-safe`: would every key stay readable and writable while a member is restarted? */
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { entryOf, membersNamed } from "@kvorum/core/terms";
import type { Command } from "commander";
import { askAdmin } from "../client/ask.ts";
import { ADMIN_MS, type MemberRow } from "../client/each-member.ts";
import { EXIT, type ExitCode, Failure, usage, wordsOf } from "../shell/failure.ts";
import { withCommonOptions, type CommonOptions } from "../shell/options.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import { serversToAsk } from "./servers.ts";

interface SafeOptions extends CommonOptions {
  readonly wait?: true;
}

interface Verdict {
  readonly member: string;
  readonly safe: boolean;
  /** Why a restart is unsafe; empty if it is safe. */
  readonly reasons: readonly string[];
}

const ASK_AGAIN_MS = 500;

export function addRestartSafe(program: Command, terminal: Terminal, done: (code: ExitCode) => void): void {
  withCommonOptions(program.command("restart-safe"))
    .argument("[member]", "name, id or host; all members, one at a time, if there is none")
    .option("--wait", "until it is safe")
    .description("would every key stay readable and writable while a member is restarted?")
    .action(async (wanted: string | undefined, options: SafeOptions) => {
      const servers = serversToAsk({ server: options.server ?? null, dir: options.dir, env: terminal.env });
      let told = "";
      const tell = (text: string): void => {
        if (text !== told) terminal.err(`waiting: ${text}`);
        told = text;
      };
      for (;;) {
        const members = await membersOf(servers, options.wait === true ? tell : null);
        const names = namesOf(members, wanted);
        if (names.length === 0)
          throw usage(
            `there is no member ${wanted}; there are ${members.map(({ name }) => name).join(", ")}`,
          );
        const verdicts = await Promise.all(names.map((name) => judge(members, name)));
        const unsafe = verdicts.filter(({ safe }) => !safe);
        if (unsafe.length === 0 || options.wait !== true) {
          if (options.json === true) printJson(terminal, verdicts);
          else terminal.out(textOf(verdicts));
          done(unsafe.length === 0 ? EXIT.yes : EXIT.no);
          return;
        }
        tell(textOf(unsafe));
        await new Promise((resolve) => setTimeout(resolve, ASK_AGAIN_MS));
      }
    });
}

/** The names to judge. All processes of a member restart together, so they count as one. */
function namesOf(members: readonly MemberRow[], wanted: string | undefined): string[] {
  if (wanted === undefined) return [...new Set(members.map(({ name }) => entryOf(name)))];
  if (membersNamed(members, wanted).length > 0) return [wanted];
  return members.filter(({ id }) => String(id) === wanted).map(({ name }) => name);
}

/** Fetches the member list. With `tell`, says so and retries while no server answers: the only one given may just be restarting. */
async function membersOf(
  servers: readonly string[],
  tell: ((text: string) => void) | null,
): Promise<readonly MemberRow[]> {
  for (;;) {
    try {
      return (await askAdmin(servers, ADMIN_MS, "MEMBERS")).value;
    } catch (error) {
      if (tell === null || !(error instanceof Failure) || error.exitCode !== EXIT.unreachable) throw error;
      tell(`${error.message}; ${error.next}\n`);
      await new Promise((resolve) => setTimeout(resolve, ASK_AGAIN_MS));
    }
  }
}

/**
 * Asks every member whether `member` can be restarted. Each judges only its own partitions and links, so all must
 * answer. The exception is a member that its peers also see as down: their answers already account for it.
 */
async function judge(members: readonly MemberRow[], member: string): Promise<Verdict> {
  const told = await Promise.all(
    members.map(async ({ name, resp, reachable }) => {
      try {
        return { name, ...(await askAdmin([resp], ADMIN_MS, "RESTART-SAFE", [member])).value };
      } catch (error) {
        const silence = `${name} does not say whether it can do without ${member} (${wordsOf(error)})`;
        return { name, missing: reachable ? [silence] : [], hasCorruptBlock: false };
      }
    }),
  );
  const reasons = reasonsAgainst(
    membersNamed(members, member).map(({ name }) => name),
    told,
  );
  return { member, safe: reasons.length === 0, reasons };
}

/**
 * Collects the members' reasons against a restart of `stopping`. A corrupt block is a reason, unless they have one too: only a
 * restart removes such a block, so two such members would wait for each other for ever.
 */
export function reasonsAgainst(
  stopping: readonly string[],
  told: readonly (AdminAnswers["RESTART-SAFE"] & { readonly name: string })[],
): string[] {
  const corrupt = told.filter(({ hasCorruptBlock }) => hasCorruptBlock).map(({ name }) => name);
  const blocks = (corrupt.some((name) => stopping.includes(name)) ? [] : corrupt).map(
    (name) => `${name} cannot read a corrupt block; restart ${name} first`,
  );
  return [...new Set([...told.flatMap(({ missing }) => missing), ...blocks])];
}

function textOf(verdicts: readonly Verdict[]): string {
  return verdicts
    .map(({ member, safe, reasons }) => {
      const text = safe ? "can be restarted" : `must stay: ${reasons.join("; ")}`;
      return `${member} ${text}\n`;
    })
    .join("");
}
