/** Options that several commands share. */
import { InvalidArgumentError, type Command } from "commander";

/** TLS and login options for connecting to a member. */
export interface AccessOptions {
  readonly tls?: boolean;
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly user?: string;
  readonly passwordFile?: string;
}

export interface CommonOptions extends AccessOptions {
  readonly json?: boolean;
  readonly server?: string;
  readonly config?: string;
  readonly dir: string;
}

export function withCommonOptions(command: Command): Command {
  return command
    .option("--json", "print JSON")
    .option("--server <host:port>", "ask this member only (also: KVORUM_SERVER)")
    .option("--config <file>", "a member's kvorum.yaml: its members, authority and password")
    .option("--dir <dir>", "where to look for a local cluster", ".kvorum")
    .option("--tls", "speak TLS (also: KVORUM_TLS=1)")
    .option("--ca <file>", "who signs the members' certificates; means --tls (also: KVORUM_CA)")
    .option("--cert <file>", "this client's certificate (also: KVORUM_CERT)")
    .option("--key <file>", "and its key (also: KVORUM_KEY)")
    .option("--user <name>", "who asks; else default (also: KVORUM_USER)")
    .option("--password-file <file>", "the password of that user (also: KVORUM_PASSWORD)");
}

/** Options of the commands that operate on keys. */
export interface KeyOptions extends CommonOptions {
  readonly namespace?: string;
}

export function withKeyOptions(command: Command): Command {
  return withCommonOptions(command).option(
    "--namespace <name>",
    "whose keys (default); see kvorum namespace list",
  );
}

/** Returns an option parser for an integer from `min` to `max`. Accepts digits only: no sign, exponent or spaces. */
export function wholeNumber(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = /^[0-9]{1,15}$/.test(text) ? Number(text) : NaN;
    if (value >= min && value <= max) return value;
    throw new InvalidArgumentError(`It must be a whole number from ${min} to ${max}.`);
  };
}

/** Parses the value of `--r` or `--w`, in the forms that the RESP frontend accepts. */
export function replicasWanted(text: string): string {
  const word = text.toLowerCase();
  if (["one", "quorum", "each_quorum", "all"].includes(word) || /^[1-9][0-9]{0,2}$/.test(word)) return word;
  throw new InvalidArgumentError("It must be a number of replicas, or one, quorum, each_quorum or all.");
}
