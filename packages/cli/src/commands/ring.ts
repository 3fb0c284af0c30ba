/** `kvorum ring [KEY]`: shows which members hold which partitions, or one key. */
import type { Command } from "commander";
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { askAdmin } from "../client/ask.ts";
import type { MemberRow } from "../client/each-member.ts";
import { withCommonOptions, type CommonOptions } from "../shell/options.ts";
import { shownText } from "../output/printable.ts";
import { ringPicture } from "../output/ring-picture.ts";
import { tableOf } from "../output/table.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";

export function addRing(program: Command, terminal: Terminal): void {
  withCommonOptions(program.command("ring [key]"))
    .summary("show how data is distributed across members")
    .description(
      "Show how partitions are distributed across the members of one region or, if a key is specified, where that key is stored.",
    )
    .action(async (key: string | undefined, options: CommonOptions) => {
      const { servers } = options;
      const reply = await (key === undefined ? askAdmin(servers, "RING") : askAdmin(servers, "PLACE", [key]));
      if (options.json === true) return printJson(terminal, reply.json);
      // The members come from the server that has answered, so that the two answers agree.
      const all = (await askAdmin([reply.server], "MEMBERS")).value;
      const region = all.find(({ self }) => self)?.region;
      const members = all.filter((member) => member.region === region);
      const { value } = reply;
      terminal.out("ranges" in value ? ringPicture(value, members) : keyPlacementText(value, members));
      if (members.length < all.length)
        terminal.out(
          `\nThis is the ring of ${region}. For another region, pass one of its members to --server.\n`,
        );
    });
}

function keyPlacementText(placement: AdminAnswers["PLACE"], members: readonly MemberRow[]): string {
  const rowsOf = (role: string, ids: readonly number[]) =>
    ids.map((id, at) => ({ role: `${role} ${at + 1}`, id, ...members.find((member) => member.id === id) }));
  const text = tableOf(
    [...rowsOf("replica", placement.replicas), ...rowsOf("fallback", placement.fallbacks)],
    {
      role: ({ role }) => role,
      member: ({ name, id }) => name ?? id,
      zone: ({ zone = "" }) => zone,
      host: ({ host = "" }) => host,
      redis: ({ resp = "" }) => resp,
      reachable: ({ reachable }) => (reachable === true ? "yes" : "no"),
    },
  );
  const title = `${shownText(placement.key)}: slot ${placement.slot}, partition ${placement.partition}, epoch ${placement.epoch}`;
  return `${title}\n\n${text}`;
}
