/** `kvorum member weigh | remove | keep | abandon`: changes the members' shares of the data. */
import type { Command } from "commander";
import { WEIGHT_MAX, membersNamed } from "@kvorum/core/terms";
import { askAdmin } from "../client/ask.ts";
import { ADMIN_MS, tellEach } from "../client/each-member.ts";
import { lossOf, lossText } from "../output/loss.ts";
import { wholeNumber, withCommonOptions, type CommonOptions } from "../shell/options.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import { serversToAsk } from "./servers.ts";
import { changeMembers, withChangeOptions, type ChangeOptions } from "./member-change.ts";

interface RemoveOptions extends ChangeOptions {
  readonly lost?: true;
}

interface AbandonOptions extends CommonOptions {
  readonly yes?: true;
}

export function addMember(program: Command, terminal: Terminal): void {
  const member = program.command("member").description("change the members' shares of the data");
  withChangeOptions(member.command("weigh"))
    .description("give a member another share of the data, in proportion to the others")
    .argument("<name>")
    .argument(
      "<weight>",
      `1 to ${WEIGHT_MAX}; members have 100 unless configured otherwise`,
      wholeNumber(1, WEIGHT_MAX),
    )
    .action((name: string, weight: number, options: ChangeOptions) =>
      changeMembers(terminal, options, "WEIGH-MEMBER", [name, String(weight)]),
    );
  withChangeOptions(member.command("remove"))
    .description("move a member's data to the others; then it stops, and is no member any more")
    .argument("<name>")
    .option("--lost", "it will never answer again: the others do without what only it had")
    .action((name: string, options: RemoveOptions) =>
      changeMembers(terminal, options, "REMOVE-MEMBER", [name, ...(options.lost === true ? ["LOST"] : [])]),
    );
  withChangeOptions(member.command("keep"))
    .description("take a removal back that has not ended: its data returns")
    .argument("<name>")
    .action((name: string, options: ChangeOptions) =>
      changeMembers(terminal, options, "KEEP-MEMBER", [name]),
    );
  withCommonOptions(member.command("abandon"))
    .summary("go on after the loss of so many machines that the others cannot decide")
    .description(
      "go on without members that are lost for ever, when those that are left cannot decide it with a majority; name all that are lost at once",
    )
    .argument("<names...>")
    .option("--yes", "do it; otherwise it only says what is lost")
    .action(async (names: readonly string[], options: AbandonOptions) => {
      if (options.yes === true) return changeMembers(terminal, options, "ABANDON-MEMBERS", names);
      const servers = serversToAsk({ server: options.server ?? null, dir: options.dir, env: terminal.env });
      const known = (await askAdmin(servers, ADMIN_MS, "MEMBERS")).value;
      const lost = names.flatMap((name) => {
        const all = membersNamed(known, name);
        return all.length === 0 ? [name] : all.map((each) => each.name);
      });
      const loss = lossOf((await askAdmin(servers, ADMIN_MS, "RING")).value, known, lost);
      if (options.json === true) printJson(terminal, loss);
      else terminal.out(`${await recoveringText(servers)}${lossText(loss)}`);
    });
}

/**
 * Warns if members are still recovering. The loss estimate assumes that every remaining member has its data, but a
 * recovering member may lack any of it.
 */
async function recoveringText(servers: readonly string[]): Promise<string> {
  const told = await tellEach(servers, (server) => askAdmin([server], ADMIN_MS, "STATUS"));
  const names = told.flatMap(({ member, answer }) =>
    answer?.value.state === "recovering" ? [member.name] : [],
  );
  if (names.length === 0) return "";
  return `More may be lost than the following says: ${names.join(", ")} started from a copy or an empty directory, and may lack acknowledged writes that only the missing members have.\n`;
}
