/** Chooses the servers that a command contacts, in order. */
import { parseAddress } from "@kvorum/server";
import { useDefaultFiles } from "../client/access.ts";
import { DevDirectory } from "../dev/dev-directory.ts";
import { readDevFile } from "../dev/dev-file.ts";
import { usage } from "../shell/failure.ts";
import type { CommonOptions } from "../shell/options.ts";
import type { Terminal } from "../shell/terminal.ts";

export interface ServerChoice {
  /** Value of `--server`, or null if it was not given. */
  readonly server: string | null;
  /** Directory in which to look for a local `kvorum dev` cluster. */
  readonly dir: string;
  readonly env: Readonly<Record<string, string | undefined>>;
}

const usual = ["127.0.0.1:7401", "127.0.0.1:7400"];

/**
 * Returns the `HOST:PORT` addresses to try. If `--server` or `KVORUM_SERVER` is set, only its comma-separated addresses. Otherwise
 * the members of the local cluster, then the default addresses. For a secure local cluster, also adopts its CA and password.
 */
export function serversToAsk(choice: ServerChoice): string[] {
  const named = choice.server ?? choice.env["KVORUM_SERVER"] ?? "";
  if (named !== "") {
    const where = choice.server === null ? "KVORUM_SERVER" : "--server";
    const servers = named.split(",");
    const wrong = servers.find((server) => parseAddress(server) === null);
    if (wrong !== undefined)
      throw usage(
        `${where} expects HOST:PORT (such as 127.0.0.1:7401) or a comma-separated list, but got '${wrong}'`,
      );
    return servers;
  }
  const directory = new DevDirectory(choice.dir);
  const file = readDevFile(directory);
  if (file?.secure === true) {
    const { caFile: ca, passwordFile } = directory;
    useDefaultFiles({ ca, passwordFile });
  }
  const local = file?.resp ?? [];
  return [...new Set([...local, ...usual])];
}

/** `serversToAsk` for the options of a command. */
export function serversOf({ server, dir }: CommonOptions, { env }: Terminal): string[] {
  return serversToAsk({ server: server ?? null, dir, env });
}
