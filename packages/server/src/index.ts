/** The server package's API, used by the CLI. */
import type { ClientSettings } from "./startup/client-settings.ts";
import type { Joining } from "./startup/joined.ts";
import type { ConfigCheck, ConfigChoice } from "./config/load-config.ts";
import type { MemberConfig } from "./config/member-config.ts";
import type { CertificateNeeds, ConfigText } from "./config/parse-config.ts";

export type { ClientSettings } from "./startup/client-settings.ts";
export type { Joining } from "./startup/joined.ts";
export { parseAddress } from "./config/address.ts";
export { ConfigError } from "./config/member-config.ts";
export { StartRefusal } from "./startup/start-refusal.ts";
export { memberEntry } from "./process/member-entry.ts";
export type { ConfigCheck, ConfigChoice } from "./config/load-config.ts";
export type { SetDialAddress } from "./process/supervisor-messages.ts";
export { RELEASE } from "./process/release.ts";

/**
 * Runs one member in this process and resolves to the exit code once it has stopped (run-member.ts lists the
 * codes). The implementation is imported lazily, so that client-only commands start faster.
 */
export async function runMember(choice: ConfigChoice): Promise<number> {
  const { runMember: run } = await import("./process/run-member.ts");
  return run(choice);
}

/** The processes that the chosen member runs, counted from 1. Rejects with `ConfigError`. */
export async function processesOf(choice: ConfigChoice): Promise<HostPlan> {
  const { loadConfig } = await import("./config/load-config.ts");
  const { topology, self, processes, configuredProcesses } = loadConfig(choice);
  return {
    name: topology.members.find(({ id }) => id === self)?.name ?? "",
    processes,
    wanted: configuredProcesses,
  };
}

export interface HostPlan {
  /** The name of the entry under `members`. */
  readonly name: string;
  readonly processes: readonly number[];
  /** The configured number of processes. Further ones run only because their data directories exist. */
  readonly wanted: number;
}

/** Prepares a member to join a cluster. Null if neither `servers` nor the setting `join` names one. */
export async function joiningMember(
  choice: ConfigChoice,
  servers: readonly string[],
): Promise<Joining | null> {
  const { joiningMember: join } = await import("./startup/joined.ts");
  return join(choice, servers);
}

/** Derives client connection settings from a member's configuration file. Rejects with `ConfigError`. */
export async function clientSettings(choice: Pick<ConfigChoice, "config" | "self">): Promise<ClientSettings> {
  const { clientSettingsOf } = await import("./startup/client-settings.ts");
  return clientSettingsOf(choice.config, choice.self);
}

/** Lists the members of a configuration file that need certificates, and the directory where those belong. */
export async function certificateNeeds(config: string): Promise<CertificateNeeds> {
  const { needsOf } = await import("./config/load-config.ts");
  return needsOf(config);
}

/** Parses a configuration that has not been written to a file yet. Rejects with `ConfigError`. */
export async function parseConfigText(input: ConfigText): Promise<MemberConfig> {
  const { parseConfig } = await import("./config/parse-config.ts");
  return parseConfig(input);
}

/** Checks a configuration as `runMember` does, and starts nothing. */
export async function inspectConfig(choice: ConfigChoice): Promise<ConfigCheck> {
  const { inspectConfig: inspect } = await import("./config/load-config.ts");
  return inspect(choice);
}
