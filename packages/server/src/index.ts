/** API for the command line. */
import type { ClientSettings } from "./client-settings.ts";
import type { Joining } from "./joined.ts";
import type { ConfigCheck, ConfigChoice } from "./config/load-config.ts";
import type { CertificateNeeds } from "./config/parse-config.ts";

export type { ClientSettings } from "./client-settings.ts";
export { parseAddress } from "./config/address.ts";
export { ConfigError } from "./config/member-config.ts";
export { memberEntry } from "./member-entry.ts";
export type { ConfigCheck, ConfigChoice } from "./config/load-config.ts";
export type { CallAt } from "./orders.ts";
export { RELEASE } from "./release.ts";

/**
 * Runs one member in this process; resolves, when it has stopped, to the code with which to exit (run-member.ts has
 * the list). Loaded only when it is called: commands that only ask a member start sooner without it.
 */
export async function runMember(choice: ConfigChoice): Promise<number> {
  const { runMember: run } = await import("./run-member.ts");
  return run(choice);
}

/** Prepares a member to join a running cluster; null: neither `servers` nor its configuration names one. */
export async function joiningMember(
  choice: ConfigChoice,
  servers: readonly string[],
): Promise<Joining | null> {
  const { joiningMember: join } = await import("./joined.ts");
  return join(choice, servers);
}

/** How a client reaches the cluster of a configuration. Rejects with `ConfigError`. */
export async function clientSettings(choice: Pick<ConfigChoice, "config" | "self">): Promise<ClientSettings> {
  const { clientSettingsOf } = await import("./client-settings.ts");
  return clientSettingsOf(choice.config, choice.self);
}

/** Whom a configuration needs certificates for, and where. */
export async function certificateNeeds(config: string): Promise<CertificateNeeds> {
  const { needsOf } = await import("./config/load-config.ts");
  return needsOf(config);
}

/** Checks a configuration as `runMember` does, and starts nothing. */
export async function inspectConfig(choice: ConfigChoice): Promise<ConfigCheck> {
  const { inspectConfig: inspect } = await import("./config/load-config.ts");
  return inspect(choice);
}
