/** TLS and authentication settings for this process's connections to members. Chosen once, before the first connection. */
import { readFileSync } from "node:fs";
import type { ConnectionOptions } from "node:tls";
import type { ClientSettings } from "@kvorum/server";
import { usage, errorMessageOf } from "../shell/failure.ts";
import type { AccessOptions } from "../shell/options.ts";

export interface Access {
  /** Null to connect without TLS. */
  readonly tls: Pick<ConnectionOptions, "ca" | "cert" | "key"> | null;
  /** Null to connect without authenticating. */
  readonly credentials: { readonly user: string; readonly password: string } | null;
}

type Env = Readonly<Record<string, string | undefined>>;

let chosen: Access = { tls: null, credentials: null };

/** Sets the TLS and authentication settings for all later connections. */
export function useAccess(access: Access): void {
  chosen = access;
}

export function currentAccess(): Access {
  return chosen;
}

/**
 * Resolves TLS and authentication settings. Options override environment variables, which override `settings` from a member's
 * configuration. No option takes the password itself, because arguments are visible in the process list.
 */
export function accessOf(options: AccessOptions, env: Env, settings?: ClientSettings): Access {
  const file = (option: "ca" | "cert" | "key" | "passwordFile", variable: string): Buffer | undefined => {
    const path = options[option] ?? env[variable] ?? "";
    if (path === "") return undefined;
    try {
      return readFileSync(path);
    } catch (error) {
      throw usage(`cannot read ${path} (${variable}): ${errorMessageOf(error)}`);
    }
  };
  const namedCa = file("ca", "KVORUM_CA");
  if (namedCa?.includes("CERTIFICATE-----") === false)
    throw usage(
      `${options.ca ?? env["KVORUM_CA"]} contains no PEM certificate`,
      "specify the cluster's ca.pem",
    );
  const ca = namedCa ?? settings?.ca();
  const named = { cert: file("cert", "KVORUM_CERT"), key: file("key", "KVORUM_KEY") };
  const { cert, key } = named.cert === undefined ? (settings?.identity() ?? named) : named;
  const isSecure = options.tls === true || (env["KVORUM_TLS"] ?? "") !== "" || ca !== undefined;
  const given = file("passwordFile", "KVORUM_PASSWORD_FILE")
    ?.toString()
    .replace(/\r?\n$/, "");
  const user = options.user ?? env["KVORUM_USER"] ?? "default";
  // The configuration's password belongs to the user `default`, and must not be tried for another user.
  const password = (given ?? env["KVORUM_PASSWORD"]) || (user === "default" && settings?.password()) || "";
  return {
    tls: isSecure ? { ca, cert, key } : null,
    credentials: password === "" ? null : { user, password },
  };
}
