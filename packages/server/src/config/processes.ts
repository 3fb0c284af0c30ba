/**
 * Derives the configuration of each process from an entry with `processes` (design/operations.md#processes).
 * The first process is the entry itself, so bootstrapping a cluster does not depend on the process count.
 * Each additional process is a member that joins the running cluster.
 *
 * A witness is the exception (design/regions.md#witnesses). Its processes count as separate hosts, so that
 * one machine can hold all replicas of a region.
 */
import { existsSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { type Address, PROCESSES_MAX, addressText, processName } from "@kvorum/core";
import type { SettingProblem } from "./schema-errors.ts";
import { MEMORY_BYTES, usableMemoryBytes } from "./memory.ts";
import type { ConfigShape } from "./schema.ts";

type MemberShape = ConfigShape["members"][number];

/** Matches the directories of additional processes, which are inside the first process's data directory. */
export const PROCESS_DIR = /^process-[0-9]+$/;

/** With `auto`, a process gets a core for its event loop, and one for the engine and the kernel. */
const CORES_PER_PROCESS = 2;
const WITNESS_PROCESSES = 3;
const PORT_MAX = 65_535;
/** Maximum other members that an additional process tries to join through if the first is silent. */
const SEEDS_MAX = 8;

export interface Machine {
  readonly cores: number;
  readonly memoryBytes: number;
}

export function thisMachine(): Machine {
  return {
    cores: availableParallelism(),
    memoryBytes: usableMemoryBytes(),
  };
}

export function processCount(
  { memoryBytes }: ConfigShape,
  { processes, witness }: MemberShape,
  machine: Machine,
): number {
  if (witness) return WITNESS_PROCESSES;
  if (processes !== "auto") return processes;
  const fitting =
    memoryBytes === undefined ? machine.memoryBytes / MEMORY_BYTES.default : memoryBytes / MEMORY_BYTES.min;
  return Math.max(1, Math.floor(Math.min(PROCESSES_MAX, machine.cores / CORES_PER_PROCESS, fitting)));
}

export function dirOf(dir: string, process: number): string {
  return process === 1 ? dir : join(dir, `process-${process}`);
}

/** The first `count` processes, and any later one with a directory, because it may still hold data. */
export function processesIn(dir: string, count: number): number[] {
  const all = Array.from({ length: PROCESSES_MAX }, (_, at) => at + 1);
  return all.filter((process) => process <= count || existsSync(dirOf(dir, process)));
}

/** The configuration of one of `count` processes, with its share of memory and background budget. */
export function processConfig(
  shape: ConfigShape,
  entry: MemberShape,
  process: number,
  count: number,
): { shape: ConfigShape; self: MemberShape } {
  const { limits, listen, memoryBytes } = shape;
  const shared = {
    ...shape,
    ...(memoryBytes === undefined
      ? {}
      : { memoryBytes: Math.max(MEMORY_BYTES.min, Math.floor(memoryBytes / count)) }),
    limits: {
      ...limits,
      maxBackgroundBytesPerSec: Math.floor(limits.maxBackgroundBytesPerSec / count),
    },
  };
  if (process === 1) return { shape: shared, self: entry };
  const self = processOf(entry, process);
  if (isInitialWitness(shape, entry))
    return { self, shape: { ...shared, listen: withPortOffset(listen, process) } };
  const others = shape.members.filter((member) => member !== entry).slice(0, SEEDS_MAX);
  const servers = [
    ...[entry, ...others].map(({ announce, resp }) => announce ?? resp),
    ...(shape.join ?? []),
  ];
  return {
    self,
    shape: {
      ...shared,
      members: [self],
      join: servers,
      listen: withPortOffset(listen, process),
      peerOverrides: {},
    },
  };
}

/** The members that bootstrap the cluster: the entries in order, then witnesses' further processes. */
export function initialMembers(shape: ConfigShape): MemberShape[] {
  const additional = shape.members
    .filter((entry) => isInitialWitness(shape, entry))
    .flatMap((entry) => Array.from({ length: WITNESS_PROCESSES - 1 }, (_, at) => processOf(entry, at + 2)));
  return [...shape.members, ...additional];
}

/** A witness that is listed alone joins a running cluster. */
function isInitialWitness({ members }: ConfigShape, { witness }: MemberShape): boolean {
  return witness && members.length > 1;
}

function processOf(entry: MemberShape, process: number): MemberShape {
  const own = { ...withPortOffset(entry, process), name: processName(entry.name, process) };
  return entry.witness ? { ...own, id: entry.id + process - 1, host: processName(entry.host, process) } : own;
}

type Addressed = { readonly [Key in (typeof ADDRESSES)[number]]?: Address | undefined };

const ADDRESSES = ["peer", "resp", "http", "announce"] as const;

function withPortOffset<T extends Addressed>(entry: T, process: number): T {
  const moved = ADDRESSES.flatMap((key) => {
    const address = entry[key];
    return address === undefined ? [] : [[key, { ...address, port: address.port + process - 1 }] as const];
  });
  return { ...entry, ...Object.fromEntries(moved) };
}

/** Finds processes with conflicting ports or too little memory, and witnesses that share a region. */
export function processProblems(shape: ConfigShape, machine: Machine): SettingProblem[] {
  const keys = ["peer", "resp", "http"] as const;
  const taken = new Map(
    shape.members.flatMap((entry) =>
      keys.map((key) => [addressText(entry[key]), `already the ${key} port of ${entry.name}`]),
    ),
  );
  return shape.members.flatMap((entry, index) => {
    const count = processCount(shape, entry, machine);
    const problem = (text: string): SettingProblem[] => [
      { path: ["members", index, "processes"], text: `${count} processes need ${text}` },
    ];
    if (entry.witness && shape.members.some((other) => other !== entry && other.region === entry.region))
      return [{ path: ["members", index, "witness"], text: "a witness needs a region of its own" }];
    if (!entry.witness && (shape.memoryBytes ?? Infinity) < count * MEMORY_BYTES.min)
      return problem(
        `memoryBytes to be at least ${count * MEMORY_BYTES.min}, because they share that memory`,
      );
    for (let process = 2; process <= count; process++)
      for (const key of keys) {
        const address = withPortOffset(entry, process)[key];
        const other = address.port > PORT_MAX ? "not a valid port" : taken.get(addressText(address));
        if (other !== undefined)
          return problem(
            `${count} consecutive ports starting at the ${key} port, but ${address.port} is ${other}`,
          );
        taken.set(addressText(address), `already the ${key} port of ${processName(entry.name, process)}`);
      }
    return [];
  });
}
