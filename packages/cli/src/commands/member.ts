/** `kvorum member set-weight | remove | cancel-removal | abandon`: changes the members' shares. */
import type { Command } from "commander";
import { WEIGHT_MAX, membersNamed } from "@kvorum/core/for-clients";
import { askAdmin } from "../client/ask.ts";
import { askEachMember } from "../client/each-member.ts";
import { backupOutlook, endedReaders } from "../client/previews.ts";
import { askPlacement } from "../client/takeovers.ts";
import { decisionLines, lossLines, lossOf } from "../output/loss.ts";
import { spaceWarnings } from "../output/moves.ts";
import { type ConfirmationOptions, type Preview, confirm, withConfirmation } from "../client/confirmation.ts";
import { wholeNumber, withCommonOptions, type CommonOptions } from "../shell/options.ts";
import type { Terminal } from "../shell/terminal.ts";
import { abandonMembers, changeMembers, withChangeOptions, type ChangeOptions } from "./member-change.ts";

interface RemoveOptions extends ChangeOptions, Pick<ConfirmationOptions, "yes"> {
  readonly lost?: true;
}

export function addMember(program: Command, terminal: Terminal): void {
  const member = program.command("member").description("remove members or change their weights");
  withChangeOptions(member.command("set-weight"))
    .description("set a member's weight, which determines its share of the data")
    .argument("<name>")
    .argument("<weight>", `1 to ${WEIGHT_MAX}; the default weight is 100`, wholeNumber(1, WEIGHT_MAX))
    .action((name: string, weight: number, options: ChangeOptions) =>
      changeMembers(terminal, options, "SET-WEIGHT", [name, String(weight)]),
    );
  withConfirmation(withChangeOptions(member.command("remove")))
    .description("decommission a member: move its data to other members, then stop it")
    .argument("<name>")
    .option("--lost", "remove a permanently lost member; data stored only on that member is lost")
    .action(async (name: string, options: RemoveOptions) => {
      const { lost = false, dryRun = false } = options;
      if (lost && !dryRun) await confirm(options, () => lossPreview(options.servers, [name]));
      await changeMembers(terminal, options, "REMOVE-MEMBER", [name, ...(lost ? ["LOST"] : [])]);
    });
  withChangeOptions(member.command("cancel-removal"))
    .description("cancel a removal in progress and move the member's data back")
    .argument("<name>")
    .action((name: string, options: ChangeOptions) =>
      changeMembers(terminal, options, "CANCEL-REMOVAL", [name]),
    );
  withConfirmation(withCommonOptions(member.command("abandon")))
    .summary("recover from the permanent loss of a quorum")
    .description(
      "Forcibly remove permanently lost members. List all of them in one command. Unlike 'kvorum member remove --lost', this works even if too few members are left to approve the removal by majority vote.",
    )
    .argument("<names...>")
    .action(async (names: readonly string[], options: CommonOptions & ConfirmationOptions) => {
      await confirm(options, () => lossPreview(options.servers, names, "abandon"));
      await abandonMembers(terminal, options, names);
    });
}

/** Describes the data loss from giving up the members or hosts in `names`. */
export async function lossPreview(
  servers: readonly string[],
  names: readonly string[],
  command: "remove" | "abandon" = "remove",
): Promise<Preview> {
  const members = (await askAdmin(servers, "MEMBERS")).value;
  const lost = names.flatMap((name) => {
    const all = membersNamed(members, name);
    return all.length === 0 ? [name] : all.map((each) => each.name);
  });
  const regions = new Set(members.flatMap(({ name, region }) => (lost.includes(name) ? region : [])));
  const kept = members.flatMap(({ name, region, state }) =>
    lost.includes(name) || state === "lost" ? [] : region,
  );
  // A region that is only announced has no ring yet, and one that is abandoned as a whole has none afterward.
  const rings = await Promise.all(
    [...regions]
      .filter((region) => members.some((each) => each.region === region && each.partitions > 0))
      .filter((region) => command === "remove" || kept.includes(region))
      .map(async (region) => (await askAdmin(servers, "RING", [region])).value),
  );
  const effects = [
    ...lossLines(lost, lossOf(rings, members, lost)),
    ...(command === "abandon" ? decisionLines(lost, members, await askPlacement(servers)) : []),
    ...(command === "abandon" ? await endedReaders(servers, kept).catch(() => []) : []),
    ...(await recoveringLines(servers)),
    ...(await spaceLines(servers, names)),
  ];
  return { effects, backup: await backupOutlook(servers) };
}

/** Warns if the remaining members lack disk space. A failed dry run must not hide the preview. */
async function spaceLines(servers: readonly string[], names: readonly string[]): Promise<string[]> {
  const dryRun = await askAdmin(servers, "MOVES", ["ABANDON-MEMBERS", ...names]).catch(() => null);
  return dryRun === null ? [] : spaceWarnings(dryRun.value);
}

/**
 * Warns if members are still recovering. The loss estimate assumes that every remaining member has its data,
 * but a recovering member may lack any of it.
 */
async function recoveringLines(servers: readonly string[]): Promise<string[]> {
  const results = await askEachMember(servers, "STATUS");
  const names = results.flatMap(({ member, answer }) =>
    answer?.state === "recovering" ? [member.name] : [],
  );
  if (names.length === 0) return [];
  return [
    `More data may be lost: ${names.join(", ")} started from a restored or empty data directory, and may lack acknowledged writes that only the missing members have.`,
  ];
}
