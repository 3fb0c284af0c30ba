/** Client connection settings that the CLI derives from a member's configuration file. */
import { existsSync } from "node:fs";
import { clientConfigOf } from "../config/load-config.ts";
import { ConfigError } from "../config/member-config.ts";
import type { SelfChoice } from "../config/parse-config.ts";
import { unreadableFile } from "../config/unreadable-file.ts";
import { passwordOf } from "./credentials.ts";
import { readText } from "../files/text.ts";

/** The functions read files lazily, because options take precedence. They throw `ConfigError`. */
export interface ClientSettings {
  /** `HOST:PORT` of each entry under `members` in the file, followed by the addresses under `join`. */
  readonly servers: readonly string[];
  /** The address of the member whose private key is on this machine. Undefined without TLS. */
  readonly ownServer: string | undefined;
  /** Reads the CA certificates (PEM). Undefined if the configuration has no `tls` section. */
  readonly ca: () => string | undefined;
  readonly needsCertificate: boolean;
  /** Reads a member's certificate and key (PEM), preferring those of `server`. Undefined without TLS. */
  readonly identity: (server: string) => { readonly cert: string; readonly key: string } | undefined;
  readonly passwordFile: string | undefined;
  /** Reads the password of the user `default`. Undefined if none is configured. */
  readonly password: () => string | undefined;
}

/** `config` is the path of a `kvorum.yaml`. Throws `ConfigError`. */
export function clientSettingsOf(config: string, self: SelfChoice | null): ClientSettings {
  const { servers, tls, initialPassword } = clientConfigOf(config, self);
  const problem = (text: string): ConfigError => new ConfigError(config, [{ path: "", line: null, text }]);
  const read = (path: string): string => {
    try {
      return readText(path);
    } catch (error) {
      throw problem(
        unreadableFile(path, error, "copy it from the machine where the cluster's certificates were created"),
      );
    }
  };
  // Find the member that runs on this machine: a machine holds only its own member's private key.
  const own = tls.find(({ key }) => existsSync(key)) ?? tls[0];
  return {
    servers,
    ownServer: own?.server,
    ca: () => (own === undefined ? undefined : read(own.ca)),
    needsCertificate: own?.clientCertificates === "require",
    identity: (server) => {
      const files = tls.find((each) => each.server === server && existsSync(each.key)) ?? own;
      return files && { cert: read(files.cert), key: read(files.key) };
    },
    passwordFile: initialPassword !== null && "file" in initialPassword ? initialPassword.file : undefined,
    password: () => {
      try {
        return initialPassword === null ? undefined : passwordOf(initialPassword);
      } catch (error) {
        throw problem(error instanceof Error ? error.message : String(error));
      }
    },
  };
}
