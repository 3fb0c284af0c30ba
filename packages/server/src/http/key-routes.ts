/** The routes under `/v1/kv`. docs/http.md describes them for users. */
import { isUtf8 } from "node:buffer";
import type { Bytes, Limits } from "@kvorum/core";
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import type { ZodTypeProvider } from "fastify-type-provider-zod";
import { z } from "zod";
import { type Answer, jsonAnswer, problemAnswer } from "./answer.ts";
import type { Gate } from "./gate.ts";
import * as schemas from "./key-schemas.ts";
import {
  type Found,
  type Preconditions,
  type Target,
  type Written,
  etagOf,
  failed,
  list,
  read,
  unmet,
  write,
} from "./keys.ts";
import { PROBLEM, PROBLEM_TYPE, Problem } from "./problem.ts";

const KEY = "/kv/:namespace/:key";
const NAMESPACE = "/kv/:namespace";
const BYTES_TYPE = "application/octet-stream";

/** A batch, and the values in its response, may have this many bytes, or twice `valueBytesMax` if that is more. */
const BATCH_BYTES_MIN = 2 * 1024 * 1024;
/** Limit on the brackets and commas of a batch. Parsing and checking cost time for each item, not for each byte. */
const BATCH_ITEMS_MAX = 16 * schemas.OPERATIONS_MAX;

const NO_VALUE = new Problem(404, "the key has no value", "NOTFOUND");

/**
 * Escapes the key in an address once more, so that the router takes it for one segment and hands it over still percent-encoded. The
 * router would refuse bytes that are not UTF-8. The key is whatever follows the third segment, because the router also accepts
 * absolute addresses, and percent-encoded letters in `/v1/kv`.
 */
export function shieldKey(url: string): string {
  return url.replace(
    /^((?:https?:\/\/[^/?]*)?(?:\/[^/?]+){3}\/)([^?]*)/i,
    (_all, before: string, key: string) => before + encodeURIComponent(key),
  );
}

export function addKeyRoutes(v1: FastifyInstance, gate: Gate, { valueBytesMax }: Limits): void {
  v1.register(async (scope) => {
    scope.addContentTypeParser("*", (request: FastifyRequest) =>
      bodyOf(gate, request, valueBytesMax, "valueBytesMax"),
    );
    addSingles(scope, gate);
  });
  v1.register(async (scope) => {
    const bytesMax = Math.max(BATCH_BYTES_MIN, 2 * valueBytesMax);
    scope.addContentTypeParser("application/json", async (request: FastifyRequest) =>
      parseBatch(await bodyOf(gate, request, bytesMax, "of a batch")),
    );
    addSeveral(scope, gate, bytesMax);
  });
}

async function bodyOf(
  gate: Gate,
  { raw, headers }: FastifyRequest,
  bytesMax: number,
  limit: string,
): Promise<Bytes> {
  if ((headers["content-encoding"] ?? "identity") !== "identity")
    throw new Problem(
      415,
      "a value is stored as it is sent, without its Content-Encoding; leave that header out",
    );
  if (headers["content-range"] !== undefined)
    throw new Problem(400, "a value is written whole; leave Content-Range out");
  return gate.clientOf(raw).readBody(raw, bytesMax, limit);
}

function addSingles(scope: FastifyInstance, gate: Gate): void {
  const app = scope.withTypeProvider<ZodTypeProvider>();
  const targetOf = (
    { raw }: FastifyRequest,
    { namespace, key }: z.output<typeof schemas.KEY_PATH>,
  ): Target => {
    return { client: gate.clientOf(raw), namespace, key: percentDecoded(key) };
  };
  const params = schemas.KEY_PATH;
  const reading = { params, querystring: schemas.READ_QUERY, headers: schemas.READ_HEADERS };
  const writing = { params, headers: schemas.WRITE_HEADERS };
  for (const method of ["GET", "HEAD"] as const)
    app.route({
      method,
      url: KEY,
      exposeHeadRoute: false,
      schema: { ...DOCUMENTED[method], ...reading },
      async handler(request, reply) {
        const found = await read(targetOf(request, request.params), request.query);
        const { status, headers, body } = foundAnswer(found, conditionsOf(request.headers));
        return reply.code(status).headers(headers).send(body);
      },
    });
  app.put(
    KEY,
    { schema: { ...DOCUMENTED.PUT, ...writing, querystring: schemas.PUT_QUERY } },
    async (request, reply) => {
      const value = request.body instanceof Uint8Array ? request.body : new Uint8Array();
      const options = { ...request.query, ...conditionsOf(request.headers) };
      return sendWritten(reply, await write(targetOf(request, request.params), value, options), true);
    },
  );
  app.delete(
    KEY,
    { schema: { ...DOCUMENTED.DELETE, ...writing, querystring: schemas.DELETE_QUERY } },
    async (request, reply) => {
      const options = { ...request.query, ...conditionsOf(request.headers) };
      return sendWritten(reply, await write(targetOf(request, request.params), null, options), false);
    },
  );
}

function percentDecoded(text: string): Buffer {
  const latin1 = text.replaceAll(/%([\da-f]{2})?/gi, (_all, hex: string | undefined) => {
    if (hex === undefined) throw new Problem(400, "a % in a key or pattern must be written as %25");
    return String.fromCodePoint(Number.parseInt(hex, 16));
  });
  return Buffer.from(latin1, "latin1");
}

function conditionsOf(
  headers: z.output<typeof schemas.WRITE_HEADERS>,
): Preconditions & { context: string | undefined } {
  return {
    ifMatch: headers["if-match"],
    ifNoneMatch: headers["if-none-match"],
    context: headers["kvorum-context"],
  };
}

function foundAnswer(found: Found, preconditions: Preconditions): Answer {
  const { versions, context, receipt } = found;
  const [version] = versions;
  const headers: Answer["headers"] = {
    "kvorum-context": context,
    "kvorum-receipt": `r=${receipt.r}, answered=(${receipt.answered.join(" ")}), epoch=${receipt.epoch}`,
  };
  if (version === undefined) return problemAnswer(NO_VALUE, headers);
  headers["etag"] = etagOf(context);
  // Let caches keep the value, but never use it without asking.
  headers["cache-control"] = "private, no-cache";
  // Preconditions count only where the response would be a success (RFC 9110, 13.2.1).
  if (versions.length > 1) return jsonAnswer(300, headers, { versions: versions.map(versionJson), context });
  const failure = unmet(found, preconditions);
  if (failure === "ifMatch") failed();
  if (version.expires_ms !== undefined) headers["kvorum-expires-ms"] = String(version.expires_ms);
  if (version.type !== undefined) headers["kvorum-type"] = version.type.toString();
  if (failure !== null) return { status: 304, headers };
  headers["content-type"] = BYTES_TYPE;
  return { status: 200, headers, body: version.value };
}

function sendWritten(reply: FastifyReply, { status, receipt }: Written, hasValue: boolean): FastifyReply {
  if (receipt !== null) {
    const { context, ...rest } = receipt;
    void reply.header("kvorum-context", context).header("kvorum-receipt", dictionaryOf(rest));
    if (hasValue) void reply.header("etag", etagOf(context));
  }
  if (status === 404) throw NO_VALUE;
  return reply.code(status).send();
}

/** Formats a receipt as a dictionary of structured fields (RFC 9651). */
function dictionaryOf(
  fields: Readonly<Record<string, number | string | readonly (number | string)[]>>,
): string {
  return Object.entries(fields)
    .map(
      ([name, each]) =>
        `${name}=${typeof each === "object" ? `(${each.map(itemOf).join(" ")})` : itemOf(each)}`,
    )
    .join(", ");
}

function itemOf(item: number | string): string {
  return typeof item === "number" ? String(item) : `"${encodeURIComponent(item)}"`;
}

function versionJson({ value, type, dot, expires_ms: expiresMs }: Found["versions"][number]): object {
  return { ...bytesJson("value", value), type: type?.toString(), dot: dot.toString(), expiresMs };
}

/** Control characters also make base64, because JSON would take six bytes for each. */
function bytesJson(name: string, bytes: Buffer): Record<string, string> {
  const text = isUtf8(bytes) ? bytes.toString() : null;
  const isText = text !== null && !/[^\P{Cc}\t\n\r]/u.test(text);
  return isText ? { [name]: text } : { [`${name}Base64`]: bytes.toString("base64") };
}

function addSeveral(scope: FastifyInstance, gate: Gate, bytesMax: number): void {
  const app = scope.withTypeProvider<ZodTypeProvider>();
  const params = schemas.NAMESPACE_PATH;
  app.get(
    NAMESPACE,
    { exposeHeadRoute: false, schema: { ...DOCUMENTED.LIST, params, querystring: schemas.LIST_QUERY } },
    async (request) => {
      // Take the pattern from the address, because the parsed parameters cannot hold bytes that are not UTF-8.
      const [, pattern] = /[?&]match=([^&]*)/.exec(request.url) ?? [];
      const match =
        pattern === undefined ? request.query.match : percentDecoded(pattern.replaceAll("+", " "));
      const { keys, cursor } = await list(gate.clientOf(request.raw), request.params.namespace, {
        ...request.query,
        match,
      });
      return { keys: keys.map((key) => bytesJson("key", key)), cursor };
    },
  );
  const querystring = z.strictObject({});
  app.post(
    NAMESPACE,
    { schema: { ...DOCUMENTED.BATCH, params, querystring, body: schemas.BATCH } },
    async (request) => {
      const client = gate.clientOf(request.raw);
      // Refuse an unknown or forbidden namespace once, for the whole batch.
      await client.call(request.params.namespace, ["KV.USE"]);
      const room = { bytes: bytesMax, bytesMax };
      const results = request.body.operations.map((operation) => {
        const target = {
          client,
          namespace: request.params.namespace,
          key: bytesOf(operation.key, operation.keyBase64),
        };
        return run(target, operation, room).catch((error: unknown) => {
          if (error instanceof Problem) return error;
          throw error;
        });
      });
      return { results: await Promise.all(results) };
    },
  );
}

/** Runs one operation of a batch. `room` is what the batch's response may still carry in values. */
async function run(
  target: Target,
  operation: schemas.Operation,
  room: { bytes: number; bytesMax: number },
): Promise<object> {
  if (operation.op === "get") {
    const { versions, context, receipt } = await read(target, operation);
    if (versions.length === 0) return { status: 404, versions, context, receipt };
    const bytes = versions.reduce((sum, { value }) => sum + value.length, 0);
    if (bytes > room.bytes)
      throw Problem.of(
        `TOOLARGE the values of one batch may have ${room.bytesMax} bytes; read this key by itself`,
      );
    room.bytes -= bytes;
    return {
      status: versions.length > 1 ? 300 : 200,
      versions: versions.map(versionJson),
      context,
      etag: etagOf(context),
      receipt,
    };
  }
  const value = operation.op === "put" ? bytesOf(operation.value, operation.valueBase64) : null;
  const { status, receipt: written } = await write(target, value, operation);
  if (written === null) return { status };
  const { context, ...receipt } = written;
  return { status, context, etag: value === null ? undefined : etagOf(context), receipt };
}

function bytesOf(text: string | undefined, base64 = ""): Buffer {
  return text === undefined ? Buffer.from(base64, "base64") : Buffer.from(text);
}

function parseBatch(bytes: Bytes): unknown {
  if (itemsIn(bytes) > BATCH_ITEMS_MAX)
    throw Problem.of(`TOOLARGE a batch may have ${schemas.OPERATIONS_MAX} operations`);
  try {
    return JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(bytes));
  } catch (error) {
    throw new Problem(400, `the body is not JSON in UTF-8: ${error instanceof Error ? error.message : ""}`);
  }
}

const [QUOTE, BACKSLASH, COMMA, BRACKET, BRACE] = Buffer.from('"\\,[{');

/** Counts the opening brackets and the commas of a JSON text, outside its strings. */
function itemsIn(json: Bytes): number {
  let items = 0;
  let isInString = false;
  for (let at = 0; at < json.length; at++) {
    const byte = json[at];
    if (byte === QUOTE) isInString = !isInString;
    else if (byte === BACKSLASH) at++;
    else if (!isInString && (byte === COMMA || byte === BRACKET || byte === BRACE)) items++;
  }
  return items;
}

const BYTES = z.string().meta({ contentMediaType: BYTES_TYPE, format: "binary" });
const empty = (description: string): z.ZodType => z.undefined().describe(description);
const FAILURES = { default: { description: "An error.", content: { [PROBLEM_TYPE]: { schema: PROBLEM } } } };
const problem = (description: string): object => ({ ...FAILURES.default, description });
const KEY_FAILURES = {
  404: problem("The key has no value."),
  412: problem("A precondition does not hold."),
  ...FAILURES,
};
const READ_RESPONSES = {
  200: { description: "The value.", content: { [BYTES_TYPE]: { schema: BYTES } } },
  300: schemas.SIBLINGS.describe("Concurrent writes have left several values. Write one with this context."),
  304: empty("The value is the one that If-None-Match names."),
  ...KEY_FAILURES,
};

/** Summaries and responses of each route for `/openapi.json`, beside the schemas that check its requests. */
const DOCUMENTED: Readonly<Record<"GET" | "HEAD" | "PUT" | "DELETE" | "LIST" | "BATCH", object>> = {
  GET: { operationId: "get", summary: "Read a key", response: READ_RESPONSES },
  HEAD: {
    // The library appends `-head`.
    operationId: "get",
    summary: "Read the headers of a key",
    response: { 200: empty("There is one value."), default: empty("As for GET, without a body.") },
  },
  PUT: {
    operationId: "put",
    summary: "Write a key",
    response: {
      201: empty("Created, under If-None-Match: *."),
      204: empty("Written."),
      412: KEY_FAILURES[412],
      ...FAILURES,
    },
  },
  DELETE: {
    operationId: "delete",
    summary: "Delete a key",
    response: { 204: empty("Deleted."), ...KEY_FAILURES },
  },
  LIST: {
    operationId: "list",
    summary: "List keys, in no useful order",
    response: { 200: schemas.KEY_PAGE, ...FAILURES },
  },
  BATCH: {
    operationId: "batch",
    summary: "Run several operations; each succeeds or fails by itself",
    response: { 200: z.object({ results: z.array(z.union([PROBLEM, schemas.BATCH_RESULT])) }), ...FAILURES },
  },
};
