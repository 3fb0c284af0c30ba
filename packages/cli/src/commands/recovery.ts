/** `kvorum recovery keep`: accepts outdated copies of data directories when no newer data is left. */
import type { Command } from "commander";
import { askAdmin } from "../client/ask.ts";
import { ADMIN_MS, tellEach } from "../client/each-member.ts";
import { withCommonOptions, type CommonOptions } from "../shell/options.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import { serversToAsk } from "./servers.ts";

interface KeepOptions extends CommonOptions {
  readonly yes?: true;
}

const RISK = "Keys that were deleted since these copies were made may return.";

export function addRecovery(program: Command, terminal: Terminal): void {
  const recovery = program
    .command("recovery")
    .description("decide about members that were restored from copies");
  withCommonOptions(recovery.command("keep"))
    .summary("keep outdated copies of partitions of which no newer replica is left")
    .description(`keep outdated copies of partitions of which no newer replica is left. ${RISK}`)
    .option("--yes", "do it; otherwise it only says what would be kept")
    .action(async (options: KeepOptions) => {
      const servers = serversToAsk({ server: options.server ?? null, dir: options.dir, env: terminal.env });
      const isKept = options.yes === true;
      const told = await tellEach(servers, isKept ? keepAt : heldAt);
      const members = told.map(({ member, answer }) => ({ name: member.name, partitions: answer }));
      if (options.json === true) return printJson(terminal, { isKept, members });
      for (const { name, partitions } of members) {
        if (partitions === null) terminal.out(`${name} does not answer; if it has newer data, start it\n`);
        else if (partitions > 0)
          terminal.out(
            `${name} ${isKept ? "keeps" : "may have the last copy of"} ${partitions} partitions\n`,
          );
      }
      if (members.every(({ partitions }) => (partitions ?? 0) === 0))
        terminal.out("No member waits for this decision. Nothing was changed.\n");
      else if (isKept) terminal.out(`${RISK} Wait for the members with: kvorum restart-safe --wait\n`);
      else terminal.out(`${RISK} Nothing was changed. To keep the copies: kvorum recovery keep --yes\n`);
    });
}

async function heldAt(server: string): Promise<number> {
  const { value } = await askAdmin([server], ADMIN_MS, "ADVICE");
  return value.find((advice) => advice.kind === "keep-copy")?.partitions ?? 0;
}

async function keepAt(server: string): Promise<number> {
  return (await askAdmin([server], ADMIN_MS, "KEEP-COPY")).value.partitions;
}
