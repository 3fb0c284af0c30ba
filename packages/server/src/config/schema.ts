/** Schema of `kvorum.yaml`. Unknown keys are errors. */
import { z } from "zod";
import {
  CONFLICT_POLICIES,
  DATABASE_MAX,
  SEVERAL_KEYS,
  DEFAULT_LIMITS,
  PROCESSES_MAX,
  VALUE_BYTES_CEILING,
  entryOf,
  type Limits,
} from "@kvorum/core";
import { COLLECTION_BYTES_CEILING, DEFAULT_CLIENT_LIMITS, type ClientLimits } from "./limits.ts";
import { MEMORY_BYTES } from "./memory.ts";
import { parseAddress } from "./address.ts";

const mebibyte = 1024 * 1024;
const SLOW_REQUEST_MS = 1_000;
const SLOW_REQUEST_MS_MAX = 60_000;

const name = z
  .string()
  .regex(/^[A-Za-z0-9._-]{1,64}$/, "must be 1 to 64 letters, digits, dots, underscores or dashes");

const address = z.string().transform((text, context) => {
  const parsed = parseAddress(text);
  if (parsed !== null) return parsed;
  context.addIssue(`must be HOST:PORT such as 127.0.0.1:7401, not ${JSON.stringify(text)}`);
  return z.NEVER;
});

const member = z.strictObject({
  id: z.int().min(1).max(4_294_967_295),
  name: name.refine(
    (text) => entryOf(text) === text,
    "must not end in .p and a number, which names a further process",
  ),
  host: name,
  zone: name.default("zone-1"),
  region: name.default("region-1"),
  weight: z.int().min(1).max(1000).default(100),
  processes: z
    .union([z.int().min(1).max(PROCESSES_MAX), z.literal("auto")], `must be 1 to ${PROCESSES_MAX}, or auto`)
    .default(1),
  peer: address,
  resp: address,
  announce: address.optional(),
  http: address,
});

const namespace = z.strictObject({
  name,
  policy: z.enum(CONFLICT_POLICIES).default("siblings"),
  n: z.int().min(1).max(DEFAULT_LIMITS.replicasMax).default(3),
  severalKeys: z.enum(SEVERAL_KEYS).default("refuse"),
  database: z.int().min(1).max(DATABASE_MAX).optional(),
});

/** Core limits that the configuration may set. Each range is chosen to stay consistent with the other limits. */
const limits = z.strictObject({
  // `valueBytesMax` bounds every command argument, so its minimum must leave room for the names and addresses in `KV.ADMIN`.
  valueBytesMax: limit("valueBytesMax", 1024, VALUE_BYTES_CEILING),
  collectionBytesMax: limit("collectionBytesMax", 1024, COLLECTION_BYTES_CEILING),
  timeoutMsDefault: limit("timeoutMsDefault", 1, DEFAULT_LIMITS.timeoutMsMax),
  maxClockDriftMs: limit("maxClockDriftMs", DEFAULT_LIMITS.clockReserveMs + 1, 3_600_000),
  diskStallMs: limit("diskStallMs", 500, 3_600_000),
  lostAfterMs: limit("lostAfterMs", 0, 86_400_000),
  diskReserveBytes: limit("diskReserveBytes", 0, 2 ** 50),
  journalKeepBytesMax: limit("journalKeepBytesMax", 0, 2 ** 50),
  backgroundOpsMax: limit("backgroundOpsMax", 1, 1_000_000),
  backgroundBytesMax: limit("backgroundBytesMax", 65_536, 65_536 * mebibyte),
  backgroundP99Ms: limit("backgroundP99Ms", 1, DEFAULT_LIMITS.timeoutMsMax),
  backgroundLateMs: limit("backgroundLateMs", 1, DEFAULT_LIMITS.timeoutMsMax),
  recoveryBytesMin: limit("recoveryBytesMin", 65_536, 65_536 * mebibyte),
  exchangeEveryMs: limit("exchangeEveryMs", 1_000, 86_400_000),
  regionExchangeEveryMs: limit("regionExchangeEveryMs", 1_000, 86_400_000),
  scrubPassMs: limit("scrubPassMs", 0, 366 * 24 * 3600 * 1000),
  conflictRetentionMs: limit("conflictRetentionMs", 60_000, 10 * 366 * 24 * 3600 * 1000),
  conflictBytesMax: limit("conflictBytesMax", 2 * mebibyte, 65_536 * mebibyte),
  conflictEntriesMax: limit("conflictEntriesMax", 100, 1_000_000),
  hintsMax: limit("hintsMax", 1_000, 10_000_000),
  hintBytesMax: limit("hintBytesMax", 16 * mebibyte, 65_536 * mebibyte),
  hintsTotalMax: limit("hintsTotalMax", 1_000, 100_000_000),
  hintBytesTotalMax: limit("hintBytesTotalMax", 16 * mebibyte, 262_144 * mebibyte),
  hintAgeMsMax: limit("hintAgeMsMax", 60_000, 31_536_000_000),
});

function limit(key: keyof Limits, min: number, max: number): z.ZodDefault<z.ZodInt> {
  return z.int().min(min).max(max).default(DEFAULT_LIMITS[key]);
}

/** Limits on the resources that clients may use, per connection and in total; see `RespLimits`. */
const clients = z.strictObject({
  connectionsMax: clientLimit("connectionsMax", 1, 1_000_000),
  inFlightTotalBytesMax: clientLimit("inFlightTotalBytesMax", 16 * mebibyte, 65_536 * mebibyte),
  unfinishedTotalBytesMax: clientLimit("unfinishedTotalBytesMax", 16 * mebibyte, 65_536 * mebibyte),
  outputBytesMax: clientLimit("outputBytesMax", 2 * mebibyte, 1024 * mebibyte),
  outputTotalBytesMax: clientLimit("outputTotalBytesMax", 16 * mebibyte, 65_536 * mebibyte),
  requestMsMax: clientLimit("requestMsMax", 1_000, 86_400_000),
  idleMsMax: clientLimit("idleMsMax", 0, 31_536_000_000),
  stuckMsMax: clientLimit("stuckMsMax", 1_000, 86_400_000),
  surplusMsMax: clientLimit("surplusMsMax", 0, 86_400_000),
});

function clientLimit(key: keyof ClientLimits, min: number, max: number): z.ZodDefault<z.ZodInt> {
  return z.int().min(min).max(max).default(DEFAULT_CLIENT_LIMITS[key]);
}

export const configSchema = z.strictObject({
  cluster: name,
  join: z.array(address).min(1).max(16).optional(),
  self: z.union([name, z.int().min(1)], "must be the id or the name of a member").optional(),
  members: z.array(member).min(1).max(DEFAULT_LIMITS.membersMax),
  namespaces: z.array(namespace).max(DEFAULT_LIMITS.namespacesMax).default([]),
  partitions: z.int().min(DEFAULT_LIMITS.partitionsMin).max(DEFAULT_LIMITS.partitionsMax).default(256),
  fallbacksMax: z.int().min(0).max(DEFAULT_LIMITS.fallbacksMax).default(DEFAULT_LIMITS.fallbacksMax),
  dir: z.string().min(1).optional(),
  secretFile: z.string().min(1).optional(),
  passwordFile: z.string().min(1).optional(),
  tls: z
    .strictObject({
      mode: z.enum(["require", "prefer"]).default("require"),
      clientCertificates: z.enum(["none", "optional", "require"]).default("none"),
      dir: z.string().min(1).optional(),
      ca: z.string().min(1).optional(),
      cert: z.string().min(1).optional(),
      key: z.string().min(1).optional(),
    })
    .optional(),
  memoryBytes: z.int().min(MEMORY_BYTES.min).max(MEMORY_BYTES.max).optional(),
  limits: limits.prefault({}),
  clients: clients.prefault({}),
  redisMode: z.enum(["cluster", "standalone"]).default("cluster"),
  allowFlush: z.boolean().default(false),
  compressRegions: z.boolean().default(true),
  insecure: z.boolean().default(false),
  listen: z
    .strictObject({
      host: z.union([z.ipv4(), z.ipv6()], "must be an IP address such as 0.0.0.0 or 10.0.0.7").optional(),
      peer: address.optional(),
      resp: address.optional(),
      http: address.optional(),
    })
    .default({}),
  peerOverrides: z.record(name, address).default({}),
  log: z
    .strictObject({
      level: z.enum(["debug", "info", "warn", "error"]).default("warn"),
      slowRequestMs: z.int().min(0).max(SLOW_REQUEST_MS_MAX).default(SLOW_REQUEST_MS),
    })
    .prefault({}),
});

export type ConfigShape = z.output<typeof configSchema>;

/** Lists the keys that the schema allows at `path`. Empty if the schema has no fixed keys there. */
export function knownKeys(path: readonly PropertyKey[]): string[] {
  let schema: z.core.$ZodType | undefined = configSchema;
  for (const step of path) {
    const outer = bare(schema);
    schema = outer instanceof z.ZodArray ? outer.element : fieldsOf(outer).get(String(step));
    if (schema === undefined) return [];
  }
  return [...fieldsOf(bare(schema)).keys()];
}

function fieldsOf(schema: z.core.$ZodType): ReadonlyMap<string, z.core.$ZodType> {
  return new Map(schema instanceof z.ZodObject ? Object.entries<z.core.$ZodType>(schema.shape) : []);
}

function bare(schema: z.core.$ZodType): z.core.$ZodType {
  const wrapped =
    schema instanceof z.ZodDefault || schema instanceof z.ZodPrefault || schema instanceof z.ZodOptional;
  return wrapped ? bare(schema.unwrap()) : schema;
}
