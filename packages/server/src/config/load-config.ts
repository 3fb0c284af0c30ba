/** Reads the configuration file of a member. */
import { closeSync, constants, fstatSync, openSync, readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { TextError, textOf } from "../files/text.ts";
import { ConfigError, type ConfigProblem, type MemberConfig } from "./member-config.ts";
import {
  type CertificateNeeds,
  certificateNeeds,
  checkConfig,
  type ClientConfig,
  clientConfig,
  parseConfig,
  type CheckedConfig,
  type ConfigText,
  type SelfChoice,
} from "./parse-config.ts";

/** Size limit of the configuration file, which is enough for a thousand members. */
const CONFIG_BYTES_MAX = 1024 * 1024;

/** The variable with the password of the user `default`, for containers without a password file. */
const FIRST_PASSWORD = "KVORUM_FIRST_PASSWORD";

export interface ConfigChoice {
  readonly config: string;
  /** The data directory. Overrides `dir` in the file. */
  readonly dir: string | null;
  /** The member to start. Overrides `self` in the file. */
  readonly self: SelfChoice | null;
  /** The process to start for that member, numbered from 1. The default is the first. */
  readonly process?: number;
}

/** Throws `ConfigError`. */
export function loadConfig(choice: ConfigChoice): MemberConfig {
  return parseConfig(inputOf(choice));
}

export type ConfigCheck =
  | ({ readonly ok: true } & CheckedConfig)
  /** `text` lists all problems, one per line, each with its location in the file. */
  | { readonly ok: false; readonly problems: readonly ConfigProblem[]; readonly text: string };

export function inspectConfig(choice: ConfigChoice): ConfigCheck {
  try {
    return { ok: true, ...checkConfig(inputOf(choice)) };
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    return { ok: false, problems: error.problems, text: error.message };
  }
}

/** Throws `ConfigError`. */
export function needsOf(config: string): CertificateNeeds {
  return certificateNeeds(inputOf({ config, dir: null, self: null }));
}

/** Throws `ConfigError`. */
export function clientConfigOf(config: string, self: SelfChoice | null): ClientConfig {
  return clientConfig(inputOf({ config, dir: null, self }));
}

function inputOf({ config, dir, self, process: number = 1 }: ConfigChoice): ConfigText {
  const initialPassword = process.env[FIRST_PASSWORD] ?? "";
  return {
    ...(initialPassword === "" ? {} : { initialPassword }),
    source: config,
    process: number,
    text: readConfigFile(config),
    baseDir: dirname(resolve(config)),
    ...(dir === null ? {} : { dir: resolve(dir) }),
    ...(self === null ? {} : { self }),
  };
}

function readConfigFile(path: string): string {
  const reject = (text: string): never => {
    throw new ConfigError(path, [{ path: "", line: null, text }]);
  };
  try {
    // Without O_NONBLOCK, opening a named pipe would wait for its writer.
    const file = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    try {
      const stats = fstatSync(file);
      if (stats.isDirectory())
        return reject("is a directory; specify the configuration file, such as kvorum.yaml");
      if (!stats.isFile()) return reject("is not a regular file");
      if (stats.size > CONFIG_BYTES_MAX)
        return reject("is larger than 1 MiB; check that this is the configuration file");
      return textOf(readFileSync(file), path);
    } finally {
      closeSync(file);
    }
  } catch (error) {
    if (error instanceof ConfigError) throw error;
    return reject(unreadableText(error));
  }
}

function unreadableText(error: unknown): string {
  if (error instanceof TextError) return error.problem;
  const code = error instanceof Error && "code" in error ? error.code : null;
  if (code === "ENOENT") return "does not exist; pass the path to kvorum.yaml with --config";
  if (code === "EACCES" || code === "EPERM") return "is not readable by this user; check its permissions";
  return `cannot be read: ${error instanceof Error ? error.message : String(error)}`;
}
