/**
 * The directory that `kvorum setup` keeps for a cluster, on the operator's computer (ADR 78):
 *
 *     kvorum.yaml       the members that bootstrap the cluster
 *     join-NAME.yaml    a member that joins later
 *     password, certs/  the initial password; the CA and all certificates
 *     NAME.sh           the installer of a member, regenerated from the files above at each run
 */
import { randomBytes } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { addressText, type ConflictPolicy } from "@kvorum/core";
import { certificateNeeds, parseConfigText } from "@kvorum/server";
import { makeCertificateFiles } from "@kvorum/server/certificate-files";
import { makeDirectoryDurably } from "@kvorum/server/durable-files";
import { writeAtomically } from "../dev/dev-directory.ts";
import { EXIT, Failure, usage } from "../shell/failure.ts";
import { installerText } from "./installer.ts";
import { configText, joinLine, type Machine, serverOf } from "./machines.ts";

export interface ClusterFilesOptions {
  readonly cluster: string;
  readonly dir: string;
  readonly machines: readonly Machine[];
  readonly days: number;
  readonly renew: boolean;
  /** The policy of the namespace `default`, or null if none was asked for. */
  readonly policy: ConflictPolicy | null;
}

export interface SetUpMember {
  readonly name: string;
  readonly address: string;
  readonly region: string;
  readonly installer: string;
  readonly joins: boolean;
  /** Whether this run has added the member. */
  readonly isNew: boolean;
}

interface Listed {
  readonly name: string;
  readonly zone: string;
  readonly region: string;
  readonly resp: { readonly host: string; readonly port: number };
  readonly httpPort: number;
  readonly clientCertificates: string;
  readonly hosts: readonly string[];
  readonly joins: boolean;
  /** The name of the configuration file that lists the member. */
  readonly file: string;
  /** The configuration as the member's machine gets it. */
  readonly config: string;
}

const INITIAL_CONFIG = "kvorum.yaml";
const JOINER = /^join-.+\.yaml$/;
const DEFAULT_ZONE = "zone-1";
const DEFAULT_REGION = "region-1";
/** Each region has all replicas of a key, on different machines. */
const REGION_MACHINES_MIN = 3;
/** The member for which a new configuration is checked. */
const FIRST = { member: "1", source: "kvorum setup" };

/** Adds the machines that the directory lacks, and writes every member's installer. Rejects with `Failure` or `ConfigError`. */
export async function setUp(options: ClusterFilesOptions): Promise<SetUpMember[]> {
  const { cluster, dir, machines } = options;
  const exists = existsSync(join(dir, INITIAL_CONFIG));
  if (exists) requireSecrets(dir);
  else if (machines.length === 0 || options.renew)
    throw usage(
      `${join(dir, INITIAL_CONFIG)} does not exist`,
      `run this from the directory of the original setup; or, for a new cluster: kvorum setup ${cluster} db-1 db-2 db-3`,
    );
  const known = exists ? await listedIn(options) : [];
  const added = newAmong(machines, known);
  checkRegions(added, known);
  checkZones(added, known);
  const files = exists
    ? joinFiles(options, added, known)
    : [{ name: INITIAL_CONFIG, text: configText(cluster, added, [], options.policy) }];
  for (const { name, text } of files)
    await parseConfigText({ source: name, text, baseDir: dir, self: FIRST });

  makeDirectoryDurably(dir);
  await certify(options, [...known, ...added.map(({ name, address }) => ({ name, hosts: [address] }))]);
  // Naming a machine again invites it again: its certificate was revoked if it has been removed since.
  const invited = known.filter(({ name, joins }) => joins && machines.some((each) => each.name === name));
  if (invited.length > 0) await certify({ ...options, renew: true }, invited);
  if (!existsSync(join(dir, "password")))
    writeAtomically(join(dir, "password"), `${randomBytes(16).toString("hex")}\n`);
  // Write configurations last, so that an interrupted run can be repeated.
  for (const { name, text } of files) writeAtomically(join(dir, name), text);

  return (await listedIn(options)).map((member) => ({
    name: member.name,
    address: member.resp.host,
    region: member.region,
    installer: writeInstaller(options, member),
    joins: member.joins,
    isNew: added.some(({ name }) => name === member.name),
  }));
}

/** Refuses to create a second CA or password, which the running members would reject. */
function requireSecrets(dir: string): void {
  for (const name of ["password", join("certs", "ca.pem")])
    if (!existsSync(join(dir, name)))
      throw new Failure(
        EXIT.refused,
        "FILES",
        `${join(dir, name)} is missing, and the cluster would reject a newly generated replacement; nothing was changed`,
        `copy ${join("/etc/kvorum", name)} from a member to that path`,
      );
}

/** The members of all configurations in the directory, initial members first. Throws if the files contradict the options. */
async function listedIn({ cluster, dir, policy }: ClusterFilesOptions): Promise<Listed[]> {
  const listed: Listed[] = [];
  const joiners = readdirSync(dir).filter((name) => JOINER.test(name));
  for (const file of [INITIAL_CONFIG, ...joiners.toSorted()]) {
    const source = join(dir, file);
    const needs = await certificateNeeds(source);
    if (needs.cluster !== cluster)
      throw usage(
        `${source} belongs to cluster ${needs.cluster}, not ${cluster}`,
        "specify a different --dir",
      );
    const text = readFileSync(source, "utf8").trimEnd();
    for (const { name, hosts } of needs.members) {
      const config = `${text}\n# Installed by ${name}.sh. Make changes in ${file}, where kvorum setup ran.\nself: "${name}"\n`;
      const { topology, self, tls } = await parseConfigText({ source, text: config, baseDir: resolve(dir) });
      const fixed = topology.namespaces.find((each) => each.name === "default")?.policy;
      if (file === INITIAL_CONFIG && policy !== null && policy !== fixed)
        throw usage(
          `the default namespace has the policy ${fixed}, which cannot be changed; nothing was changed`,
          `run kvorum namespace create NAME --policy ${policy}; or, if nothing is installed yet, delete ${dir} and start over`,
        );
      for (const { zone, region, resp, http } of topology.members.filter(({ id }) => id === self))
        listed.push({
          name,
          zone,
          region,
          file,
          resp,
          httpPort: http.port,
          clientCertificates: tls?.clientCertificates ?? "none",
          hosts,
          joins: needs.joins,
          config,
        });
    }
  }
  return listed;
}

/** The machines that are not members yet. Throws if the machines contradict each other or the members. */
function newAmong(machines: readonly Machine[], known: readonly Listed[]): Machine[] {
  const added: Machine[] = [];
  for (const machine of machines) {
    const { name, address, zone, region } = machine;
    if (added.some((each) => each.name === name)) throw usage(`${address} is listed twice`);
    const member = known.find((each) => each.name === name || each.hosts.includes(address));
    if (member === undefined) added.push(machine);
    else if (region !== null && region !== member.region)
      throw usage(`${member.name} is in the region ${member.region}, and cannot move to ${region}`);
    else if (zone !== null && zone !== member.zone)
      throw usage(`${member.name} is in the zone ${member.zone}, and cannot move to ${zone}`);
  }
  return added;
}

function regionOf({ region }: Machine | Listed): string {
  return region ?? DEFAULT_REGION;
}

/** Throws if the region of a machine is unclear, or if a new region is too small, as one with a mistyped name is. */
function checkRegions(added: readonly Machine[], known: readonly Listed[]): void {
  const regions = new Set([...known, ...added].flatMap(({ region }) => region ?? []));
  const bare = added.find(({ region }) => region === null);
  if (bare !== undefined && [...regions].some((region) => region !== DEFAULT_REGION))
    throw usage(
      `${bare.address} needs a region because other machines have one`,
      `use REGION/${bare.address}; the other machines are in ${[...regions].join(", ")}`,
    );
  if (regions.size < 2) return;
  for (const region of newRegions(added, known)) {
    const count = added.filter((each) => each.region === region).length;
    if (count < REGION_MACHINES_MIN)
      throw usage(
        `the new region ${region} needs at least ${REGION_MACHINES_MIN} machines, but has ${count}`,
        "check the region's spelling, and list all its machines in one command",
      );
  }
}

function newRegions(added: readonly Machine[], known: readonly Listed[]): string[] {
  return [...new Set(added.map(regionOf))].filter((region) => !known.some((each) => each.region === region));
}

/** Throws if a machine lacks a zone in a region with zones. It would form a zone of its own, and get a replica of far too many keys. */
function checkZones(added: readonly Machine[], known: readonly Listed[]): void {
  const zoned = [...known, ...added]
    .filter(({ zone }) => zone !== null && zone !== DEFAULT_ZONE)
    .map(regionOf);
  const bare = added.find((each) => each.zone === null && zoned.includes(regionOf(each)));
  if (bare === undefined) return;
  const word = bare.region === null ? bare.address : `${bare.region}/${bare.address}`;
  throw usage(`${bare.address} needs a zone because other machines have one`, `use ${word}=ZONE`);
}

/**
 * The configurations to write when machines join. A member needs `join` again after it has lost its disk, when any region may be gone.
 * So the list takes members of all regions in turn, and a new region also gets into the lists of members that joined earlier.
 */
function joinFiles(
  { cluster, dir }: ClusterFilesOptions,
  added: readonly Machine[],
  known: readonly Listed[],
): { name: string; text: string }[] {
  const all = [
    ...known.map(({ name, region, resp }) => ({ name, region, server: addressText(resp) })),
    ...added.map((each) => ({ name: each.name, region: regionOf(each), server: serverOf(each) })),
  ];
  const roundRobin = all
    .map((each, at) => ({
      each,
      rank: all.slice(0, at).filter(({ region }) => region === each.region).length,
    }))
    .toSorted((a, b) => a.rank - b.rank);
  const serversFor = (name: string): string[] =>
    roundRobin.flatMap(({ each }) => (each.name === name ? [] : [each.server]));
  // A new machine must not admit clients that the others refuse.
  const { clientCertificates = "none" } = known[0] ?? {};
  const tls =
    clientCertificates === "none" ? "tls: {}" : `tls: { clientCertificates: ${clientCertificates} }`;
  const earlier = newRegions(added, known).length === 0 ? [] : known.filter(({ joins }) => joins);
  return [
    ...earlier.map(({ name, file }) => ({
      name: file,
      text: readFileSync(join(dir, file), "utf8").replace(/^join: \[.*\]$/m, joinLine(serversFor(name))),
    })),
    ...added.map((each) => ({
      name: `join-${each.name}.yaml`,
      text: configText(cluster, [each], serversFor(each.name)).replace("tls: {}", tls),
    })),
  ];
}

/** Issues missing or renewed certificates. Only then is `ca.key` needed, so it can be kept elsewhere between such runs. */
async function certify(
  options: ClusterFilesOptions,
  members: readonly Pick<Listed, "name" | "hosts">[],
): Promise<void> {
  const { cluster, days, renew } = options;
  const dir = join(options.dir, "certs");
  if (!renew && members.every(({ name }) => existsSync(join(dir, `${name}.pem`)))) return;
  if (existsSync(join(dir, "ca.pem")) && !existsSync(join(dir, "ca.key")))
    throw new Failure(
      EXIT.refused,
      "FILES",
      `${join(dir, "ca.key")} is missing, so no certificate can be issued; nothing was changed`,
      "restore the file; if it is lost, replace the CA as described in docs/security.md",
    );
  const certificates = members.map(({ name, hosts }) => ({ name, hosts, use: "member" as const }));
  await makeCertificateFiles({ dir, cluster, certificates, days, renew, newAuthority: false });
}

function writeInstaller({ cluster, dir }: ClusterFilesOptions, { name, config, httpPort }: Listed): string {
  const read = (...names: string[]): string => readFileSync(join(dir, ...names), "utf8");
  const [cert, key] = [read("certs", `${name}.pem`), read("certs", `${name}.key`)];
  const files = { cluster, name, config, password: read("password"), ca: read("certs", "ca.pem"), cert, key };
  const path = join(dir, `${name}.sh`);
  writeAtomically(path, installerText({ ...files, httpPort }));
  return path;
}
