/** Shared code of the commands that change members or partitions: `--dry-run`, printing the result, and the next step. */
import type { Command } from "commander";
import { adviceOnMoves } from "../client/advice.ts";
import { askAdmin } from "../client/ask.ts";
import { ADMIN_MS } from "../client/each-member.ts";
import { isMoved, movesText } from "../output/moves.ts";
import { withCommonOptions, type CommonOptions } from "../shell/options.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import { serversToAsk } from "./servers.ts";

const CHANGE_MS = 60_000;

export interface ChangeOptions extends CommonOptions {
  readonly dryRun?: true;
}

export function withChangeOptions(command: Command): Command {
  return withCommonOptions(command).option("--dry-run", "only say what would move");
}

export async function changeMembers(
  terminal: Terminal,
  options: ChangeOptions,
  verb: "ABANDON-MEMBERS" | "KEEP-MEMBER" | "REMOVE-MEMBER" | "SPLIT-PARTITIONS" | "WEIGH-MEMBER",
  words: readonly string[],
): Promise<void> {
  const servers = serversToAsk({ server: options.server ?? null, dir: options.dir, env: terminal.env });
  const isTrial = options.dryRun === true;
  const { value, json } = isTrial
    ? await askAdmin(servers, ADMIN_MS, "MOVES", [verb, ...words])
    : await askAdmin(servers, CHANGE_MS, verb, words);
  if (options.json === true) return printJson(terminal, json);
  const next = isMoved(value) ? "" : "Watch it with: kvorum moves --wait\n";
  const advice = isTrial ? [] : await adviceOnMoves(servers);
  // Confirm the success first, because the report that follows may be bad news.
  const done = verb === "ABANDON-MEMBERS" ? `Abandoned: ${words.join(", ")}.\n` : "";
  terminal.out(`${done}${movesText(value, advice)}${isTrial ? "Nothing was changed.\n" : next}`);
}
