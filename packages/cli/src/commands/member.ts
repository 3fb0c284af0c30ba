/** `kvorum member weigh | remove | keep | abandon`: changes the members' shares of the data. */
import type { Command } from "commander";
import { WEIGHT_MAX, membersNamed } from "@kvorum/core/terms";
import { askAdmin } from "../client/ask.ts";
import { ADMIN_MS, tellEach } from "../client/each-member.ts";
import { askPlacement } from "../client/takeovers.ts";
import { decisionLines, lossLines, lossOf } from "../output/loss.ts";
import { type ConfirmationOptions, unconfirmed, withConfirmation } from "../shell/confirmation.ts";
import { wholeNumber, withCommonOptions, type CommonOptions } from "../shell/options.ts";
import type { Terminal } from "../shell/terminal.ts";
import { serversToAsk } from "./servers.ts";
import { abandonMembers, changeMembers, withChangeOptions, type ChangeOptions } from "./member-change.ts";

interface RemoveOptions extends ChangeOptions, ConfirmationOptions {
  readonly lost?: true;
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
  withConfirmation(withChangeOptions(member.command("remove")))
    .description("move a member's data to the others; then it stops, and is no member any more")
    .argument("<name>")
    .option("--lost", "it will never answer again: the others do without what only it had")
    .action(async (name: string, options: RemoveOptions) => {
      const { lost = false, yes = false, dryRun = false } = options;
      if (lost && !yes && !dryRun) throw unconfirmed(await lossWith([name], "remove", terminal, options));
      await changeMembers(terminal, options, "REMOVE-MEMBER", [name, ...(lost ? ["LOST"] : [])]);
    });
  withChangeOptions(member.command("keep"))
    .description("take a removal back that has not ended: its data returns")
    .argument("<name>")
    .action((name: string, options: ChangeOptions) =>
      changeMembers(terminal, options, "KEEP-MEMBER", [name]),
    );
  withConfirmation(withCommonOptions(member.command("abandon")))
    .summary("go on after the loss of so many machines that the others cannot decide")
    .description(
      "go on without members that are lost for ever; name all of them at once; the others vote on it if they have a quorum, and otherwise one of them decides alone",
    )
    .argument("<names...>")
    .action(async (names: readonly string[], options: CommonOptions & ConfirmationOptions) => {
      if (options.yes !== true) throw unconfirmed(await lossWith(names, "abandon", terminal, options));
      await abandonMembers(terminal, options, names);
    });
}

/** Says what is lost if the members or hosts in `names` are given up. */
async function lossWith(
  names: readonly string[],
  command: "remove" | "abandon",
  terminal: Terminal,
  options: CommonOptions,
): Promise<string[]> {
  const servers = serversToAsk({ server: options.server ?? null, dir: options.dir, env: terminal.env });
  const known = (await askAdmin(servers, ADMIN_MS, "MEMBERS")).value;
  const lost = names.flatMap((name) => {
    const all = membersNamed(known, name);
    return all.length === 0 ? [name] : all.map((each) => each.name);
  });
  // Each member describes the ring of its own region, so ask one in the region of the first lost member.
  const { region } = known.find(({ name }) => name === lost[0]) ?? {};
  const near = known.filter((each) => each.region === region && each.reachable).map(({ resp }) => resp);
  const ring = await askAdmin([...near, ...servers], ADMIN_MS, "RING");
  const { value: members } = await askAdmin([ring.server], ADMIN_MS, "MEMBERS");
  return [
    ...lossLines(lost, lossOf(ring.value, members, lost)),
    ...(command === "abandon" ? decisionLines(lost, known, await askPlacement(servers)) : []),
    ...(await recoveringLines(servers)),
  ];
}

/**
 * Warns if members are still recovering. The loss estimate assumes that every remaining member has its data, but a
 * recovering member may lack any of it.
 */
async function recoveringLines(servers: readonly string[]): Promise<string[]> {
  const told = await tellEach(servers, (server) => askAdmin([server], ADMIN_MS, "STATUS"));
  const names = told.flatMap(({ member, answer }) =>
    answer?.value.state === "recovering" ? [member.name] : [],
  );
  if (names.length === 0) return [];
  return [
    `More may be lost: ${names.join(", ")} started from a copy or an empty directory, and may lack acknowledged writes that only the missing members have.`,
  ];
}
