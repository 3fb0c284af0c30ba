/** The schemas that check requests for keys. `/openapi.json` is made from them, so their descriptions are for users. */
import { VALUE_TYPES } from "@kvorum/core";
import { z } from "zod";

export const OPERATIONS_MAX = 256;
/** Fields that one operation may set, and that it may delete. */
export const FIELDS_MAX = 1_000;

/** The options that a conditional write does not take. */
export const PLAIN_OPTIONS = ["w", "durability", "fallbacks", "context"] as const;

const REPLICAS = /^(one|quorum|each_quorum|all|[1-9]\d?)$/;
const replicas = z.string().regex(REPLICAS, "must be one, quorum, each_quorum, all or a number of replicas");

/** A whole number in an address. */
const digits = z.coerce.number<number>({ error: "must be a number above 0" }).int().min(1);

const namespace = z.string().max(256).describe("A namespace. Every cluster has `default`.");
const context = z
  .string()
  .regex(/^[\w-]+$/, "must be a context as a read or write has returned it")
  .describe(
    "The context of an earlier read or write. This write replaces exactly the versions that it covers. Under the policies `strong` and `merge`, it fails with 409 if the key has changed since.",
  );
const precondition = z
  .string()
  .regex(/^(\*|[ \t,]*((W\/)?"[^"]*"[ \t,]*)+)$/, "must be *, or entity tags in double quotes");

const timeoutMs = digits.describe("Deadline in milliseconds; 5,000 unless configured otherwise.");
const reading = {
  r: replicas.describe("Replicas that must answer; `quorum` by default."),
  repair: z
    .enum(["after", "before", "none"])
    .describe("When stale replicas are updated; `after` by default."),
  timeoutMs,
};
const deleting = {
  w: replicas.describe("Replicas that must hold the write; `quorum` by default."),
  durability: z.enum(["fsync", "os"]).describe("`os` does not wait for the disk; `fsync` by default."),
  fallbacks: z
    .enum(["allow", "deny"])
    .describe("Whether other members may stand in for absent replicas; `allow` by default."),
  timeoutMs,
};
const putting = {
  ...deleting,
  ttlMs: digits.describe("Time to live in milliseconds."),
  type: z.enum(VALUE_TYPES).describe("For a collection, the value is its stored form."),
};
const SERIAL = "Makes the read linearizable; under the policy `merge`, within the region.";

export const NAMESPACE_PATH = z.object({ namespace });
export const KEY_PATH = z.object({
  namespace,
  key: z
    .string()
    .min(1, "is empty; a listing has no slash after the namespace, and only a batch reaches the empty key")
    .describe("Any bytes, percent-encoded. Slashes may stay as they are."),
});

export const READ_QUERY = z
  .strictObject({
    ...reading,
    serial: z
      .enum(["true", "false"])
      .describe(SERIAL)
      .transform((text) => text === "true"),
  })
  .partial();
export const PUT_QUERY = optional(putting);
export const DELETE_QUERY = optional(deleting);
export const LIST_QUERY = z
  .strictObject({
    cursor: z
      .string()
      .regex(/^\d+$/, "must be the cursor of an earlier page")
      .describe("From the previous page, of any member."),
    match: z.string().describe("A pattern as for Redis's SCAN, such as `user:*`."),
    count: digits.describe("About how many keys are looked at; 100 by default."),
    type: z.enum(VALUE_TYPES),
  })
  .partial();

const preconditions = { "if-match": precondition, "if-none-match": precondition };
export const READ_HEADERS = z.looseObject(preconditions).partial();
export const WRITE_HEADERS = z.looseObject({ ...preconditions, "kvorum-context": context }).partial();

type Replicas = string | number | undefined;
export type ReadOptions = Omit<z.output<typeof READ_QUERY>, "r"> & { readonly r?: Replicas };
export type WriteOptions = Omit<z.output<typeof PUT_QUERY>, "w"> & {
  readonly w?: Replicas;
  readonly context?: string | undefined;
};

/** In JSON, bytes are text, or base64 under another name. */
const wellFormed = z
  .string()
  .refine((each) => !/\p{Surrogate}/u.test(each), "has half of a surrogate pair; use base64");
const base64 = z.base64();
const key = { key: wellFormed, keyBase64: base64 };
const value = { value: wellFormed, valueBase64: base64 };

/** In JSON, a number of replicas may also be a number. */
const someReplicas = z.union([z.enum(["one", "quorum", "each_quorum", "all"]), z.int().min(1)]);
const ifMatch = z.string().regex(/^(\*|"[^"]*")$/, "must be *, or one entity tag with its double quotes");
const writing = { ...key, w: someReplicas, context, ifMatch };

function optional<Shape extends z.ZodRawShape>(shape: Shape) {
  return z.strictObject(shape).partial();
}

const field = { field: wellFormed, fieldBase64: base64 };

/** The arguments of `refine` for bytes that must be given in exactly one of their two forms. */
function either(name: string): [(each: object) => boolean, string] {
  return [(each) => name in each !== `${name}Base64` in each, `needs either ${name} or ${name}Base64`];
}

const AMOUNT = "must be a whole number; from 2^53 on, write it as a string";
const decimal = z.string().regex(/^(0|-?[1-9]\d{0,18})$/, AMOUNT);
const FIELD = optional({ ...field, ...value })
  .refine(...either("field"))
  .refine(...either("value"))
  .describe("Has `field` or `fieldBase64`, and `value` or `valueBase64`.");

export const INCREMENT = optional({
  by: z
    .union([z.int(AMOUNT), decimal], AMOUNT)
    .describe("1 by default; may be negative. From 2^53 on, a string."),
  ...field,
  ttlMs: digits.describe("Time to live in milliseconds, set only if the key has no expiry."),
  timeoutMs,
})
  .refine((each) => !("field" in each && "fieldBase64" in each), "cannot have both field and fieldBase64")
  .describe("With `field` or `fieldBase64`, the counter is that field of a hash.");

export const HASH_CHANGE = optional({
  set: z.array(FIELD).max(FIELDS_MAX),
  delete: z
    .array(optional(field).refine(...either("field")))
    .max(FIELDS_MAX)
    .describe("Applied after `set`."),
  ttlMs: digits.describe("The key's new time to live in milliseconds. By default, its expiry stays."),
  timeoutMs,
}).refine(
  ({ set = [], delete: deleted = [] }) => set.length + deleted.length > 0,
  "needs at least one field in set or delete",
);

const OPERATION = z
  .discriminatedUnion("op", [
    optional({ ...key, ...reading, r: someReplicas, serial: z.boolean().describe(SERIAL) }).extend({
      op: z.enum(["get", "getCounter", "getHash"]),
    }),
    optional({ ...putting, ...writing, ...value, ifNoneMatch: z.literal("*") }).extend({
      op: z.literal("put"),
    }),
    optional({ ...deleting, ...writing }).extend({ op: z.literal("delete") }),
    INCREMENT.safeExtend({ ...optional(key).shape, op: z.literal("increment") }),
    HASH_CHANGE.safeExtend({ ...optional(key).shape, op: z.literal("changeHash") }),
  ])
  .refine(...either("key"))
  .refine(
    (each) => each.op !== "put" || "value" in each !== "valueBase64" in each,
    "needs either value or valueBase64",
  )
  .refine((each) => !("ifMatch" in each && "ifNoneMatch" in each), "cannot have both ifMatch and ifNoneMatch")
  .refine(
    (each) => !(("ifMatch" in each || "ifNoneMatch" in each) && PLAIN_OPTIONS.some((name) => name in each)),
    `cannot have a precondition beside any of ${PLAIN_OPTIONS.join(", ")}`,
  )
  .describe("Needs `key` or `keyBase64`. A put also needs `value` or `valueBase64`.");

export type Operation = z.output<typeof OPERATION>;

export const BATCH = z.strictObject({ operations: z.array(OPERATION).min(1).max(OPERATIONS_MAX) });

const version = z
  .object({
    ...z.object(value).partial().shape,
    type: z.enum(VALUE_TYPES).exclude(["string"]).optional(),
    dot: z.string().describe("Identifies the write. Under the policy `merge`, compare entity tags instead."),
    expiresMs: z.int().optional().describe("Milliseconds since 1970."),
  })
  .meta({ id: "Version" });

export const SIBLINGS = z.object({ versions: z.array(version).describe("The newest first."), context });
export const KEY_PAGE = z.object({
  keys: z.array(z.object(key).partial()),
  cursor: z.string().nullable().describe("Null after the last page. A page before the last may be empty."),
});
export const SUM = z.object({ value: decimal.describe("A signed 64-bit integer, as a string.") });
export const COUNTER = SUM.extend({ expiresMs: version.shape.expiresMs });
export const HASH = z.object({ fields: z.array(FIELD), expiresMs: version.shape.expiresMs });
export const HASH_CHANGED = z.object({ added: z.int().describe("Fields that are new."), deleted: z.int() });
export const BATCH_RESULT = SIBLINGS.partial().extend({
  ...optional({ ...COUNTER.shape, ...HASH.shape, ...HASH_CHANGED.shape }).shape,
  status: z.int().describe("As if the operation had been a request of its own."),
  etag: z.string().optional(),
  receipt: z.record(z.string(), z.unknown()).optional(),
});
