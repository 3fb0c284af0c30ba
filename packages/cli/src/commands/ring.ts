/** `kvorum ring [KEY]`: shows which members hold which partitions, or one key. */
import type { Command } from "commander";
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { askAdmin } from "../client/ask.ts";
import { ADMIN_MS, type MemberRow } from "../client/each-member.ts";
import { withCommonOptions, type CommonOptions } from "../shell/options.ts";
import { ringPicture } from "../output/ring-picture.ts";
import { serversToAsk } from "./servers.ts";
import { table } from "../output/table.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";

export function addRing(program: Command, terminal: Terminal): void {
  withCommonOptions(program.command("ring [key]"))
    .summary("show how data is distributed across members")
    .description(
      "Show how partitions are distributed across the members or, if a key is specified, where that key is stored.",
    )
    .action(async (key: string | undefined, options: CommonOptions) => {
      const servers = serversToAsk({ server: options.server ?? null, dir: options.dir, env: terminal.env });
      if (key === undefined) {
        const { server, value, json } = await askAdmin(servers, ADMIN_MS, "RING");
        if (options.json === true) printJson(terminal, json);
        else terminal.out(ringPicture(value, await membersOf(server)));
      } else {
        const { server, value, json } = await askAdmin(servers, ADMIN_MS, "PLACE", [key]);
        if (options.json === true) printJson(terminal, json);
        else terminal.out(keyPlacementText(key, value, await membersOf(server)));
      }
    });
}

/** Fetches the member list from the server that answered the previous request, so that the two answers agree. */
async function membersOf(server: string): Promise<readonly MemberRow[]> {
  return (await askAdmin([server], ADMIN_MS, "MEMBERS")).value;
}

function keyPlacementText(
  key: string,
  placement: AdminAnswers["PLACE"],
  members: readonly MemberRow[],
): string {
  const row = (id: number, role: string): string[] => {
    const member = members.find((candidate) => candidate.id === id);
    const reached = member?.reachable === true ? "yes" : "no";
    return [
      role,
      member?.name ?? String(id),
      member?.zone ?? "",
      member?.host ?? "",
      member?.resp ?? "",
      reached,
    ];
  };
  const replicas = placement.replicas.map((id, index) => row(id, `replica ${index + 1}`));
  const fallbacks = placement.fallbacks.map((id, index) => row(id, `fallback ${index + 1}`));
  const title = `${key}: slot ${placement.slot}, partition ${placement.partition}, epoch ${placement.epoch}`;
  return `${title}\n\n${table(["role", "member", "zone", "host", "redis", "reachable"], [...replicas, ...fallbacks])}`;
}
