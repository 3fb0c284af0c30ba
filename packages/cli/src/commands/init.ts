/** `kvorum init`: founds a cluster whose members run with empty data directories. */
import type { Command } from "commander";
import { foundCluster } from "../client/found.ts";
import { wholeNumber, withCommonOptions, type CommonOptions } from "../shell/options.ts";
import { printJson, type Terminal } from "../shell/terminal.ts";
import { serversToAsk } from "./servers.ts";

interface InitOptions extends CommonOptions {
  readonly waitSeconds: number;
}

/**
 * A member that has lost its disk looks new until another member calls it, which they do once a second. If its configuration
 * lists no other member, nothing else would stop a script that runs `kvorum init` at every deployment.
 */
const LONE_UPTIME_MS = 5_000;

export function addInit(program: Command, terminal: Terminal): void {
  withCommonOptions(program.command("init"))
    .summary("found a new cluster, once, when all its members have been started")
    .description(
      "found a new cluster, once, when all members of its configuration have been started with empty data directories; on a cluster that is founded already it changes nothing",
    )
    .option(
      "--wait-seconds <n>",
      "how long to wait for members that are starting",
      wholeNumber(0, 86_400),
      30,
    )
    .action(async (options: InitOptions) => {
      const servers = serversToAsk({ server: options.server ?? null, dir: options.dir, env: terminal.env });
      const founded = await foundCluster(servers, options.waitSeconds * 1000, LONE_UPTIME_MS);
      const { cluster, isNew } = founded;
      if (options.json === true) printJson(terminal, founded);
      else
        terminal.out(
          isNew ? `${cluster} is founded\n` : `${cluster} was founded before; nothing was changed\n`,
        );
    });
}
