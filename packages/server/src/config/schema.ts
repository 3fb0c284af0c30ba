/** The settings of `kvorum.yaml`, from which `npm run settings` generates the reference's tables. */
import * as z from "zod";
import {
  CONFLICT_POLICIES,
  DATABASE_MAX,
  MULTI_KEY_MODES,
  DEFAULT_LIMITS,
  PROCESSES_MAX,
  LIMIT_SETTINGS,
  entryOf,
  mapSettings,
  type Setting,
} from "@kvorum/core";
import { isForShell, NOT_EXPANDED } from "../files/shell-word.ts";
import { CLIENT_SETTINGS } from "./limits.ts";
import { MEMORY_BYTES } from "./memory.ts";
import { parseAddress } from "./address.ts";

const name = z
  .string()
  .regex(/^[A-Za-z0-9._-]{1,64}$/, "must be 1 to 64 letters, digits, dots, underscores or dashes");

const filePath = z
  .string()
  .min(1)
  .refine((text) => !isForShell(text), NOT_EXPANDED);

const address = z.string().transform((text, context) => {
  const parsed = parseAddress(text);
  if (parsed !== null) return parsed;
  context.addIssue(`must be HOST:PORT such as 127.0.0.1:7401, not ${JSON.stringify(text)}`);
  return z.NEVER;
});

const member = z.strictObject({
  id: z.int().min(1).max(4_294_967_295).describe("Unique numeric ID of the member. It can never be changed."),
  name: name
    .refine(
      (text) => entryOf(text) === text,
      "must not end in .p and a number (such as .p2), because that suffix is reserved for additional processes on the same machine",
    )
    .describe("Name that identifies the member in logs and commands."),
  host: name.describe("Machine that the member runs on. Replicas of a key never share a host."),
  zone: name
    .default("zone-1")
    .describe("Failure domain of the member, such as a rack or an availability zone."),
  region: name
    .default("region-1")
    .describe("The [region](../concepts/regions.md) that the member belongs to."),
  weight: z
    .int()
    .min(1)
    .max(1000)
    .default(100)
    .describe("Share of the data that the member stores, relative to other members."),
  processes: z
    .union([z.int().min(1).max(PROCESSES_MAX), z.literal("auto")], `must be 1 to ${PROCESSES_MAX}, or auto`)
    .default(1)
    .describe("Number of processes to run, in order to use [several cores](#several-cores)."),
  witness: z
    .boolean()
    .default(false)
    .describe(
      "Run a whole [witness region](../guides/deploy-regions.md#a-witness-for-two-regions) on this machine.",
    ),
  peer: address.describe("Address that other members connect to."),
  resp: address.describe("Address that Redis clients connect to."),
  announce: address.optional().describe("Address to advertise to Redis clients, if it differs from `resp`."),
  http: address.describe("Address of the HTTP API, the console and the metrics."),
});

const namespace = z.strictObject({
  name: name.describe("Name of the namespace, such as `carts`."),
  policy: z
    .enum(CONFLICT_POLICIES)
    .default("siblings")
    .describe("How concurrent writes to the same key are resolved."),
  n: z
    .int()
    .min(1)
    .max(DEFAULT_LIMITS.replicasMax)
    .default(3)
    .describe("Replication factor: the number of replicas of each key."),
  multiKey: z
    .enum(MULTI_KEY_MODES)
    .default("refuse")
    .describe(
      "Whether `RENAME`, `COPY` and [all transactions](commands.md#multi-key-transactions) can use several keys, as a non-atomic batch.",
    ),
  database: z
    .int()
    .min(1)
    .max(DATABASE_MAX)
    .optional()
    .describe("Unique database number that clients pass to `SELECT`."),
});

function integer(setting: Setting): z.ZodDefault<z.ZodInt> {
  return z.int().min(setting.min).max(setting.max).default(setting.default).describe(setting.description);
}

export const configSchema = z.strictObject({
  cluster: name.describe("Name of the cluster."),
  join: z
    .array(address)
    .min(1)
    .max(16)
    .optional()
    .describe("Client addresses (`HOST:PORT`) of members of an existing cluster to join."),
  self: z
    .union([name, z.int().min(1)], "must be a member's name or ID")
    .optional()
    .describe("The entry in `members` to start."),
  members: z
    .array(member)
    .min(1)
    .max(DEFAULT_LIMITS.membersMax)
    .describe("The initial members of the cluster."),
  namespaces: z
    .array(namespace)
    .max(DEFAULT_LIMITS.namespacesMax)
    .default([])
    .describe("The initial namespaces. Each is a separate keyspace."),
  partitions: z
    .int()
    .min(DEFAULT_LIMITS.partitionsMin)
    .max(DEFAULT_LIMITS.partitionsMax)
    .default(256)
    .describe("Number of partitions that the keys are divided into. It must be a power of two."),
  maxFallbacks: z
    .int()
    .min(0)
    .max(DEFAULT_LIMITS.maxFallbacks)
    .default(DEFAULT_LIMITS.maxFallbacks)
    .describe("Number of fallback members per partition, which accept writes for unavailable replicas."),
  dir: filePath.optional().describe("Data directory."),
  secretFile: filePath
    .optional()
    .describe(
      "File containing the secret that members use to authenticate each other. Defaults to `CLUSTER.secret`.",
    ),
  passwordFile: filePath
    .optional()
    .describe(
      "File containing the initial password of the `default` user. If set, clients must authenticate.",
    ),
  tls: z
    .strictObject({
      mode: z
        .enum(["require", "prefer"])
        .default("require")
        .describe(
          "`prefer` also accepts plaintext connections, so that a running cluster can migrate to TLS.",
        ),
      clientCertificates: z
        .enum(["none", "optional", "require"])
        .default("none")
        .describe(
          "Whether clients must present a certificate. `optional` verifies a certificate only if one is presented.",
        ),
      dir: filePath.optional().describe("Directory containing the certificates. Defaults to `certs`."),
      ca: filePath.optional().describe("CA certificate. Defaults to `ca.pem` in `tls.dir`."),
      cert: filePath.optional().describe("The member's certificate. Defaults to `NAME.pem` in `tls.dir`."),
      key: filePath.optional().describe("The member's private key. Defaults to `NAME.key` in `tls.dir`."),
    })
    .optional(),
  memoryBytes: z
    .int()
    .min(MEMORY_BYTES.min)
    .max(MEMORY_BYTES.max)
    .optional()
    .describe("Memory available to the member, including the operating system's page cache."),
  limits: z.strictObject(mapSettings(LIMIT_SETTINGS, integer)).prefault({}),
  clients: z.strictObject(mapSettings(CLIENT_SETTINGS, integer)).prefault({}),
  redisMode: z
    .enum(["cluster", "standalone"])
    .default("cluster")
    .describe("Whether clients see a Redis Cluster or a [standalone Redis](commands.md#standalone-mode)."),
  allowFlush: z
    .boolean()
    .optional()
    .describe(
      "Enable or disable `FLUSHALL` and `FLUSHDB` everywhere. If unset, [only caches can be flushed](commands.md#flushall).",
    ),
  compressRegionTraffic: z
    .boolean()
    .default(false)
    .describe(
      "Compress replication traffic between regions, which [can leak values](../concepts/security.md#threat-model).",
    ),
  insecure: z
    .boolean()
    .default(false)
    .describe("Accept connections on a private network without TLS or a password."),
  listen: z
    .strictObject({
      host: z
        .union([z.ipv4(), z.ipv6()], "must be an IP address such as 0.0.0.0 or 10.0.0.7")
        .optional()
        .describe("IP address to bind to. The ports are taken from the `members` list."),
      peer: address.optional().describe("Address to bind to for other members."),
      resp: address.optional().describe("Address to bind to for Redis clients."),
      http: address.optional().describe("Address to bind to for HTTP."),
    })
    .default({}),
  peerOverrides: z
    .record(name, address)
    .default({})
    .describe(
      "Alternative addresses, such as proxies, for other members. Identify each by name, or by ID if it is not in this file.",
    ),
  log: z
    .strictObject({
      level: z
        .enum(["debug", "info", "warn", "error"])
        .default("warn")
        .describe("Minimum severity of logged events."),
      slowRequestMs: z
        .int()
        .min(0)
        .max(60_000)
        .default(1_000)
        .describe(
          "Commands that take at least this long are recorded in the log and in `SLOWLOG`. 0 disables both.",
        ),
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
