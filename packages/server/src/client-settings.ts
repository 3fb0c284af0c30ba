/** What the command line takes from a member's configuration in order to ask its cluster as a client. */
import { existsSync, readFileSync } from "node:fs";
import { clientConfigOf } from "./config/load-config.ts";
import { ConfigError } from "./config/member-config.ts";
import type { SelfChoice } from "./config/parse-config.ts";
import { unreadableFile } from "./config/unreadable-file.ts";
import { passwordOf } from "./credentials.ts";

/** Files are read on demand, because options and variables come first. The functions throw `ConfigError`. */
export interface ClientSettings {
  /** `HOST:PORT` of the members that the file lists, then of those that it joins. */
  readonly servers: readonly string[];
  /** The authorities in PEM; undefined: the file has no `tls`. */
  readonly ca: () => Buffer | undefined;
  /** The certificate and key of a member on this machine, in PEM; undefined: clients need none. */
  readonly identity: () => { readonly cert: Buffer; readonly key: Buffer } | undefined;
  /** Of the user `default`; undefined: the file names none. */
  readonly password: () => string | undefined;
}

/** `config` is the path of a `kvorum.yaml`. Throws `ConfigError`. */
export function clientSettingsOf(config: string, self: SelfChoice | null): ClientSettings {
  const { servers, tls, firstPassword } = clientConfigOf(config, self);
  const problem = (text: string): ConfigError => new ConfigError(config, [{ path: "", line: null, text }]);
  const read = (path: string): Buffer => {
    try {
      return readFileSync(path);
    } catch (error) {
      throw problem(unreadableFile(path, error, "copy it from where the cluster's certificates are made"));
    }
  };
  // A machine has the key of its own member only.
  const own = tls.find(({ key }) => existsSync(key)) ?? tls[0];
  return {
    servers,
    ca: () => (own === undefined ? undefined : read(own.ca)),
    identity: () =>
      own?.clientCertificates === "require" ? { cert: read(own.cert), key: read(own.key) } : undefined,
    password: () => {
      try {
        return firstPassword === null ? undefined : passwordOf(firstPassword);
      } catch (error) {
        throw problem(error instanceof Error ? error.message : String(error));
      }
    },
  };
}
