/** The summary and the responses of each route, for `/openapi.json`. */
import * as z from "zod";
import * as schemas from "./key-schemas.ts";
import { PROBLEM, PROBLEM_TYPE } from "./problem.ts";

export const BYTES_TYPE = "application/octet-stream";

const BYTES = z.string().meta({ contentMediaType: BYTES_TYPE, format: "binary" });
const empty = (description: string): z.ZodType => z.undefined().describe(description);
const FAILURES = { default: { description: "An error.", content: { [PROBLEM_TYPE]: { schema: PROBLEM } } } };
const problem = (description: string): object => ({ ...FAILURES.default, description });
const KEY_FAILURES = {
  404: problem("The key has no value."),
  412: problem("A precondition failed."),
  ...FAILURES,
};
const READ_RESPONSES = {
  200: { description: "The value.", content: { [BYTES_TYPE]: { schema: BYTES } } },
  300: schemas.SIBLINGS.describe(
    "Concurrent writes created several values (siblings). To resolve them, write one value with the returned context.",
  ),
  304: empty("The value still matches If-None-Match."),
  ...KEY_FAILURES,
};

type Route =
  | "GET"
  | "HEAD"
  | "PUT"
  | "DELETE"
  | "LIST"
  | "BATCH"
  | "COUNTER"
  | "INCREMENT"
  | "HASH"
  | "FIELDS";

export const DOCUMENTED: Readonly<Record<Route, object>> = {
  GET: { operationId: "get", summary: "Read a key", response: READ_RESPONSES },
  HEAD: {
    // The library appends `-head`.
    operationId: "get",
    summary: "Read a key's headers without its value",
    response: {
      200: empty("The key has a single value."),
      default: empty("Same as GET, but without a body."),
    },
  },
  PUT: {
    operationId: "put",
    summary: "Write a key",
    response: {
      201: empty("The key was created. Returned only for requests with `If-None-Match: *`."),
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
  COUNTER: {
    operationId: "getCounter",
    summary: "Read a counter",
    response: { 200: schemas.COUNTER, 404: KEY_FAILURES[404], ...FAILURES },
  },
  INCREMENT: {
    operationId: "increment",
    summary: "Increment a counter or a hash field",
    description:
      "Retry only after an error whose outcome is `not-written`. Otherwise the increment may be applied twice.",
    response: { 200: schemas.SUM, ...FAILURES },
  },
  HASH: {
    operationId: "getHash",
    summary: "Read all fields of a hash",
    response: { 200: schemas.HASH, 404: KEY_FAILURES[404], ...FAILURES },
  },
  FIELDS: {
    operationId: "changeHash",
    summary: "Set and delete hash fields atomically",
    response: { 200: schemas.HASH_CHANGED, ...FAILURES },
  },
  LIST: {
    operationId: "list",
    summary: "List keys, in no particular order",
    response: { 200: schemas.KEY_PAGE, ...FAILURES },
  },
  BATCH: {
    operationId: "batch",
    summary: "Run several operations; each succeeds or fails independently",
    response: { 200: z.object({ results: z.array(z.union([PROBLEM, schemas.BATCH_RESULT])) }), ...FAILURES },
  },
};
