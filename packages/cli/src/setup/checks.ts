/** Checks the machines and the policy that `kvorum setup` is given, before it writes anything. */
import { isPairedPolicy } from "../dev/databases.ts";
import { usage } from "../shell/failure.ts";
import type { Machine } from "./machines.ts";

/** A machine that an earlier run has added. */
export interface KnownMachine {
  readonly name: string;
  readonly zone: string;
  readonly region: string;
  readonly isWitness: boolean;
  readonly hosts: readonly string[];
}

const DEFAULT_ZONE = "zone-1";
const DEFAULT_REGION = "region-1";
/** Each region has all replicas of a key, on different machines. */
const REGION_MACHINES_MIN = 3;

/** The machines that are not members yet. Throws if the machines contradict each other or the members. */
export function newAmong(machines: readonly Machine[], known: readonly KnownMachine[]): Machine[] {
  const added: Machine[] = [];
  for (const machine of machines) {
    const { name, address, zone, region } = machine;
    if (added.some((each) => each.name === name)) throw usage(`${address} is listed twice`);
    const member = known.find((each) => each.name === name || each.hosts.includes(address));
    if (member === undefined) added.push(machine);
    else if (machine.isWitness && !member.isWitness)
      throw usage(`${member.name} is a member already, and cannot become a witness`);
    else if (region !== null && region !== member.region)
      throw usage(`${member.name} is in the region ${member.region}, and cannot move to ${region}`);
    else if (zone !== null && zone !== member.zone)
      throw usage(`${member.name} is in the zone ${member.zone}, and cannot move to ${zone}`);
  }
  return added;
}

export function regionOf({ region }: Machine | KnownMachine): string {
  return region ?? DEFAULT_REGION;
}

function countRegions(machines: readonly (Machine | KnownMachine)[]): number {
  return new Set(machines.map(regionOf)).size;
}

/** Throws if a witness shares its region, or has no tie to break. */
function checkWitness(added: readonly Machine[], known: readonly KnownMachine[]): void {
  const all = [...known, ...added];
  for (const witness of all.filter(({ isWitness }) => isWitness)) {
    const other = all.find((each) => each !== witness && each.region === witness.region);
    if (other !== undefined)
      throw usage(
        `${other.name} cannot share the region ${witness.region} with the witness ${witness.name}`,
        "specify another region for the new machine, as in REGION/ADDRESS",
      );
  }
  if (added.some(({ isWitness }) => isWitness) && countRegions(all.filter(({ isWitness }) => !isWitness)) < 2)
    throw usage(
      "a witness needs two other regions",
      "list their machines as REGION/ADDRESS, or omit --witness",
    );
}

/** Throws if a machine's region is unclear, or if a new region is too small, as after a typo. */
export function checkRegions(added: readonly Machine[], known: readonly KnownMachine[]): void {
  checkWitness(added, known);
  const regions = new Set([...known, ...added].flatMap(({ region }) => region ?? []));
  const bare = added.find(({ region }) => region === null);
  if (bare !== undefined && [...regions].some((region) => region !== DEFAULT_REGION))
    throw usage(
      `${bare.address} needs a region because other machines have one`,
      `use REGION/${bare.address}; the other machines are in ${[...regions].join(", ")}`,
    );
  if (regions.size < 2) return;
  for (const region of newRegions(
    added.filter(({ isWitness }) => !isWitness),
    known,
  )) {
    const count = added.filter((each) => each.region === region).length;
    if (count < REGION_MACHINES_MIN)
      throw usage(
        `the new region ${region} needs at least ${REGION_MACHINES_MIN} machines, but has ${count}`,
        "check the region's spelling, and list all its machines in one command; for a tiebreaker on one machine, use --witness",
      );
  }
}

export function newRegions(added: readonly Machine[], known: readonly KnownMachine[]): string[] {
  return [...new Set(added.map(regionOf))].filter((region) => !known.some((each) => each.region === region));
}

/** Throws if only some machines of a region have a zone, because the others would get too many keys. */
export function checkZones(added: readonly Machine[], known: readonly KnownMachine[]): void {
  const zoned = [...known, ...added]
    .filter(({ zone }) => zone !== null && zone !== DEFAULT_ZONE)
    .map(regionOf);
  const bare = added.find((each) => each.zone === null && zoned.includes(regionOf(each)));
  if (bare === undefined) return;
  const word = bare.region === null ? bare.address : `${bare.region}/${bare.address}`;
  throw usage(`${bare.address} needs a zone because other machines have one`, `use ${word}=ZONE`);
}

/** Throws if the policy cannot follow the `current` one. */
export function checkPolicy(
  { policy, dir }: { readonly policy: string | null; readonly dir: string },
  current: string | undefined,
): void {
  const canChange = !isPairedPolicy(current) && isPairedPolicy(policy);
  if (current !== undefined && policy !== null && policy !== current && !canChange)
    throw usage(
      `the default namespace has the policy ${current}, which cannot be changed to ${policy}; nothing was changed`,
      `run kvorum namespace create NAME --policy ${policy}; or, if nothing is installed yet, delete ${dir} and start over`,
    );
}
