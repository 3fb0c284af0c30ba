/**
 * Joining a running cluster. The cluster's reply (the new member's ID, the agreed topology and the other
 * members' addresses) is saved in the data directory, because no configuration file can contain it.
 */
import { existsSync, readFileSync, statfsSync } from "node:fs";
import { join } from "node:path";
import {
  DEFAULT_LIMITS,
  type MemberAddresses,
  type MemberId,
  type Topology,
  addressText,
  readTopology,
  topologyViolation,
  unknownAddresses,
  freshStartAdvice,
  PROTOCOL_MAX,
  localRegion,
  spareBytesOf,
} from "@kvorum/core";
import { ADMIN_ANSWERS, type AdminAnswers } from "../admin/answers.ts";
import { parseAddress } from "../config/address.ts";
import { loadConfig, type ConfigChoice } from "../config/load-config.ts";
import { ConfigError, type MemberConfig } from "../config/member-config.ts";
import { JOIN_NEEDS_ONE_MEMBER } from "../config/parse-config.ts";
import { shellWord } from "../files/shell-word.ts";
import { credentialsOf } from "./credentials.ts";
import { StartRefusal } from "./start-refusal.ts";
import { makeDirectoryDurably, writeDurably } from "../files/durable.ts";
import { JOINED_FILE } from "../storage/copy-marker.ts";
import { freeBytesAfter } from "../storage/disk-reserve.ts";
import { checkNotForeign } from "../storage/foreign-directory.ts";

type Joined = AdminAnswers["ADD-MEMBER"];

export interface Joining {
  /** `HOST:PORT` of the running members that may be asked to add this member. */
  readonly servers: readonly string[];
  /** Arguments for `KV.ADMIN ADD-MEMBER`. Null if this member has joined already. */
  readonly words: readonly string[] | null;
  /** Returns the disk space that this member lacks for a share of `bytes`; 0 if they fit. */
  readonly missingBytes: (bytes: number) => number;
  /** Validates and saves the reply to `ADD-MEMBER`. Call before the member starts. Throws `ConfigError`. */
  readonly keep: (joined: Joined) => void;
}

/**
 * Prepares a join. The configuration must list only the joining member, with any ID. `servers` overrides
 * `join` in the configuration; returns null if both are empty. Throws `ConfigError`, or `StartRefusal` if the
 * data directory cannot be used.
 */
export async function joiningMember(
  choice: ConfigChoice,
  servers: readonly string[],
): Promise<Joining | null> {
  const config = loadConfig(choice);
  const { topology, self, dir } = config;
  const asked = servers.length > 0 ? servers : config.join.map(addressText);
  if (asked.length === 0) return null;
  const own = topology.members.find(({ id }) => id === self);
  if (own === undefined || topology.members.length > 1) throw problem(choice.config, JOIN_NEEDS_ONE_MEMBER);
  const refusal = checkNotForeign(dir, topology.cluster);
  if (refusal !== null) throw new StartRefusal(refusal.code, refusal.text);
  // Require the secret file: at startup a new secret would be generated, which no peer would accept.
  if (config.tls?.mode !== "require" && !existsSync(config.secretFile))
    throw problem(
      choice.config,
      `the cluster's secret is missing; copy it from a running member to ${config.secretFile}`,
    );
  const { name, host, zone, region, weight, peer, resp, http } = own;
  const { cluster } = topology;
  const words = [
    cluster,
    name,
    host,
    zone,
    region,
    String(weight),
    ...[peer, resp, http].map(addressText),
    String(PROTOCOL_MAX),
  ];
  if (localRegion(topology).isWitness) words.push("WITNESS");
  const keep = (joined: Joined): void => {
    const decoded = topologyOf(joined, own);
    if (typeof decoded === "string")
      throw problem(choice.config, `the cluster's reply is invalid and was not saved: ${decoded}`);
    writeDurably(join(dir, JOINED_FILE), () => JSON.stringify(joined));
  };
  const joining = { servers: asked, keep, missingBytes: (bytes: number) => missingBytesFor(bytes, config) };
  if (read(choice.config, dir) !== null) return { ...joining, words: null };
  // Check credentials and directory first, so that the cluster adds no member that cannot start.
  await credentialsOf(config).catch((error: unknown) => {
    throw error instanceof StartRefusal ? problem(choice.config, error.message) : error;
  });
  try {
    makeDirectoryDurably(dir);
  } catch (error) {
    throw problem(choice.config, `the data directory ${dir} cannot be created (${String(error)})`);
  }
  return { ...joining, words };
}

function missingBytesFor(bytes: number, { dir, limits }: MemberConfig): number {
  if (bytes === 0) return 0;
  const { bavail, bsize } = statfsSync(dir);
  const freeBytes = freeBytesAfter(bytes, bavail * bsize, { engineBytes: 0, hasBallast: false }, limits);
  return Math.max(0, -spareBytesOf(freeBytes, limits));
}

/**
 * Replaces the ID and topology in `config` with those saved when the member joined. Without a saved join,
 * returns `config` unchanged, or throws `ConfigError` if `join` is set.
 */
export function withJoined(source: string, config: MemberConfig): MemberConfig {
  // Do not read a join of another format or cluster. Opening the storage reports the cause.
  if (checkNotForeign(config.dir, config.topology.cluster) !== null) return config;
  const joined = read(source, config.dir);
  if (joined === null && config.join.length > 0)
    throw problem(
      source,
      `join: this member has not joined yet; to join, run: kvorum start --config ${shellWord(source)}`,
    );
  if (joined === null) return config;
  const own = config.topology.members.find(({ id }) => id === config.self);
  const topology = topologyOf(joined, own);
  if (typeof topology === "string")
    throw problem(
      source,
      `${join(config.dir, JOINED_FILE)} cannot be used: ${topology}; restore that file, or ${freshStartAdvice(config.dir)}. An empty directory needs --join again`,
    );
  return { ...config, self: joined.id, topology };
}

/** Decodes a join reply's topology, or says why it is unusable. `own` has the configured addresses. */
function topologyOf(joined: Joined, own: MemberAddresses | undefined): Topology | string {
  const known = new Map(joined.members.map((member) => [member.id, addressesOf(member)]));
  const addressesAt = (id: MemberId) => (id === joined.id ? own : known.get(id)) ?? null;
  const topology = readTopology(joined.topology, (id) => addressesAt(id) ?? unknownAddresses(id));
  if (topology === null) return "its topology is corrupt or from a different release";
  const unplaced = topology.members.find(({ id }) => addressesAt(id) === null);
  if (unplaced !== undefined) return `it has no address for member ${unplaced.id}`;
  if (!topology.members.some(({ id }) => id === joined.id)) return `its topology has no member ${joined.id}`;
  return topologyViolation(topology, DEFAULT_LIMITS) ?? topology;
}

function read(source: string, dir: string): Joined | null {
  const path = join(dir, JOINED_FILE);
  let text: string;
  try {
    text = readFileSync(path, "utf8");
  } catch (error) {
    // No file means that the member has not joined. Opening the storage reports a `dir` that is a file.
    if (error instanceof Error && "code" in error && ["ENOENT", "ENOTDIR"].includes(String(error.code)))
      return null;
    throw problem(source, `${path} cannot be read (${String(error)})`);
  }
  try {
    return ADMIN_ANSWERS["ADD-MEMBER"].parse(JSON.parse(text));
  } catch {
    throw problem(source, `${path} is corrupt; move it aside and start with --join again`);
  }
}

function addressesOf({ peer, resp, http }: Joined["members"][number]): MemberAddresses | null {
  const [peers, clients, monitors] = [peer, resp, http].map(parseAddress);
  return peers && clients && monitors ? { peer: peers, resp: clients, http: monitors } : null;
}

function problem(source: string, text: string): ConfigError {
  return new ConfigError(source, [{ path: "", line: null, text }]);
}
