/** The machines that `kvorum setup` is given, and the configuration that it writes for them. */
import { isIP, isIPv6 } from "node:net";
import type { ConflictPolicy } from "@kvorum/core/for-clients";
import { parseAddress } from "@kvorum/server";
import { isPairedPolicy, SECOND_DATABASE } from "../dev/databases.ts";
import { usage } from "../shell/failure.ts";

export interface Machine {
  /** The name of the member and of its host: the address, with dashes for the colons of IPv6. */
  readonly name: string;
  /** A host name or IP address, without brackets. */
  readonly address: string;
  readonly zone: string | null;
  readonly region: string | null;
  readonly isWitness: boolean;
}

/** The lines of a configuration that an installer replaces with values for its machine. */
export const MEMORY_LINE =
  "# memoryBytes: the installer chooses a value for each machine, unless you set one";
export const PROCESSES_LINE = "    # processes: the installer chooses a value, unless you set one";

const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;
/** The maximum number of addresses in `join`. */
const JOIN_MAX = 16;

/** Throws a usage error unless `text` can be both a name in a configuration and the name of a file. */
export function checkName(what: string, text: string): void {
  if (!NAME.test(text))
    throw usage(
      `${JSON.stringify(text)} is not a valid name for ${what}: use 1 to 64 letters, digits, dots, underscores or dashes, and begin with a letter or digit`,
    );
}

/** Parses `[REGION/]ADDRESS[=ZONE]`. Throws a usage error. */
export function machineOf(word: string): Machine {
  const [, region = null, given = "", zone = null] = /^(?:([^/=]*)\/)?([^=]*)(?:=(.*))?$/s.exec(word) ?? [];
  if (region !== null && isIP(region) !== 0)
    throw usage(`${word} has an IP address in place of the region name`, `use ${region} or REGION/${region}`);
  const address = given.toLowerCase();
  if (parseAddress(at(address, 7401)) === null)
    throw usage(
      `${JSON.stringify(given)} is not a host name or an IP address`,
      "specify each machine as [REGION/]ADDRESS[=ZONE], without user or port; for example: db-1, 10.0.0.1 or eu/db-1=north",
    );
  const name = address.replace(/^:/, "0:").replaceAll(":", "-");
  checkName("a member", name);
  if (name === "ca")
    throw usage(
      "a member cannot be called 'ca', because that name is reserved for the CA",
      "use a different name for that machine",
    );
  if (zone !== null) checkName("a zone", zone);
  if (region !== null) checkName("a region", region);
  return { name, address, zone, region, isWitness: false };
}

/** The address at which the member of a new machine serves clients. */
export function serverOf({ address }: Machine): string {
  return at(address, 7401);
}

export function joinLine(servers: readonly string[]): string {
  return `join: ${JSON.stringify(servers.slice(0, JOIN_MAX))}`;
}

/** The configuration of members that bootstrap a cluster or, given `join`, of one that joins it. */
export function configText(
  cluster: string,
  machines: readonly Machine[],
  join: readonly string[],
  policy: ConflictPolicy | null = null,
): string {
  const quoted = JSON.stringify;
  const members = machines.flatMap(({ name, address, zone, region, isWitness }, index) => [
    `  - id: ${index + 1}`,
    `    name: ${quoted(name)}`,
    `    host: ${quoted(name)}`,
    ...(region === null ? [] : [`    region: ${quoted(region)}`]),
    ...(zone === null ? [] : [`    zone: ${quoted(zone)}`]),
    `    peer: ${quoted(at(address, 7601))}`,
    `    resp: ${quoted(at(address, 7401))}`,
    `    http: ${quoted(at(address, 7501))}`,
    isWitness ? "    witness: true" : PROCESSES_LINE,
  ]);
  const hasRegions = new Set(machines.map(({ region }) => region)).size > 1;
  const second = hasRegions && isPairedPolicy(policy) ? [SECOND_DATABASE[policy]] : [];
  const lines = [
    `cluster: ${quoted(cluster)}`,
    ...(join.length === 0 ? [] : [joinLine(join)]),
    "dir: /var/lib/kvorum # the only directory that the systemd unit makes writable",
    "tls: {}",
    "passwordFile: password",
    'listen: { host: "::" } # all IPv4 and IPv6 addresses',
    MEMORY_LINE,
    ...(policy === null ? [] : ["namespaces:", `  - { name: default, policy: ${policy} }`]),
    ...second.map((each) => `  - { name: ${each.name}, policy: ${each.policy}, database: 1 }`),
    "members:",
    ...members,
  ];
  return `${lines.join("\n")}\n`;
}

/** Removes the sizing lines of other members, and those of the settings that the operator has chosen. */
export function withOwnSizing(config: string, name: string): string {
  const text = /^memoryBytes:/m.test(config) ? config.replace(`${MEMORY_LINE}\n`, "") : config;
  const isSized = (entry: string): boolean =>
    entry.includes(`name: "${name}"`) && !/^ +processes:/m.test(entry);
  return text
    .split(/^(?= *- id:)/m)
    .map((entry) => (isSized(entry) ? entry : entry.replace(`${PROCESSES_LINE}\n`, "")))
    .join("");
}

function at(address: string, port: number): string {
  return isIPv6(address) ? `[${address}]:${port}` : `${address}:${port}`;
}
