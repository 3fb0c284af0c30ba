/** TLS and authentication settings for connections to members. Each connection rereads their files. */
import { readFileSync, statSync } from "node:fs";
import type { ConnectionOptions } from "node:tls";
import type { ClientSettings } from "@kvorum/server";
import { passwordIn, TextError, textOf } from "@kvorum/server/text-files";
import { usage, errorMessageOf } from "../shell/failure.ts";
import type { AccessOptions } from "../shell/options.ts";

export interface Access {
  /** Null to connect without TLS. */
  readonly tls: Pick<ConnectionOptions, "ca" | "cert" | "key"> | null;
  /** Null to connect without authenticating. */
  readonly credentials: { readonly user: string; readonly password: string } | null;
  /** Returns the same settings with the current contents of their files. Throws if a file is unusable. */
  readonly reload?: (server: string) => Access;
  /** For repair commands: the settings for a member that accepts only its own certificate so far. */
  readonly repair?: Access;
}

type Env = Readonly<Record<string, string | undefined>>;

const NO_ACCESS: Access = { tls: null, credentials: null };

let chosen = NO_ACCESS;
let defaults = NO_ACCESS;

export function useAccess(access: Access): void {
  chosen = access;
  defaults = NO_ACCESS;
}

/** Uses these files if the chosen settings have no TLS or no password. */
export function useDefaultFiles(files: AccessOptions): void {
  defaults = accessOf(files, {});
}

export function usesTls(): boolean {
  return (chosen.tls ?? defaults.tls) !== null;
}

/** Rereads the settings, so that long commands use rotated credentials. Throws if a file is unusable. */
export function currentAccess(server = ""): Access {
  const { tls, credentials } = chosen.reload?.(server) ?? chosen;
  const fallback = defaults.reload?.(server) ?? defaults;
  return { tls: tls ?? fallback.tls, credentials: credentials ?? fallback.credentials };
}

/**
 * Resolves TLS and authentication settings. Options override environment variables, which override `settings`
 * from a member's configuration. No option takes the password itself, because arguments are visible in the
 * process list.
 */
export function accessOf(options: AccessOptions, env: Env, settings?: ClientSettings): Access {
  const contents = new Map<string, Buffer>();
  const read = (path: string): Buffer => {
    const previous = contents.get(path);
    const stats = statSync(path, { throwIfNoEntry: false });
    // A pipe can be read only once, and a file that is being replaced may be absent or empty for a moment.
    if (previous !== undefined && (stats?.isFile() !== true || stats.size === 0)) return previous;
    const current = readFileSync(path);
    contents.set(path, current);
    return current;
  };
  const reload = (server: string): Access => readAccess(read, options, env, server, settings);
  return { ...reload(""), reload };
}

/** Like `accessOf`, but authenticates only with a member's certificate, which is read when needed. */
export function memberAccessOf(options: AccessOptions, env: Env, settings?: ClientSettings): Access {
  const withCertificate = settings && { ...settings, needsCertificate: true, password: () => undefined };
  const reload = (server: string): Access => ({
    ...readAccess((path) => readFileSync(path), options, env, server, withCertificate),
    credentials: null,
  });
  return { tls: {}, credentials: null, reload };
}

/** The `repair` settings for `server`; null if there are none, or no member's private key is here. */
export function repairAccess(server: string): Access | null {
  try {
    const access = chosen.repair?.reload?.(server);
    return access?.tls?.cert === undefined ? null : access;
  } catch {
    return null;
  }
}

function readAccess(
  read: (path: string) => Buffer,
  options: AccessOptions,
  env: Env,
  server: string,
  settings?: ClientSettings,
): Access {
  const file = (option: "ca" | "cert" | "key" | "passwordFile", variable: string): string | undefined => {
    const path = options[option] ?? env[variable] ?? "";
    if (path === "") return undefined;
    try {
      return (option === "passwordFile" ? passwordIn : textOf)(read(path), path);
    } catch (error) {
      if (error instanceof TextError) throw usage(error.message);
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
  const { cert, key } =
    named.cert === undefined && settings?.needsCertificate === true
      ? (settings.identity(server) ?? named)
      : named;
  const isSecure = options.tls === true || (env["KVORUM_TLS"] ?? "") !== "" || ca !== undefined;
  const given = file("passwordFile", "KVORUM_PASSWORD_FILE");
  const user = options.user ?? env["KVORUM_USER"] ?? "default";
  // The configuration's password belongs to the user `default`, and must not be tried for another user.
  const password = (given ?? env["KVORUM_PASSWORD"]) || (user === "default" && settings?.password()) || "";
  return {
    tls: isSecure ? { ca, cert, key } : null,
    credentials: password === "" ? null : { user, password },
  };
}
