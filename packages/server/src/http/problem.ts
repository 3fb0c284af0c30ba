/** Error responses by RFC 9457 (`application/problem+json`). */
import { STATUS_CODES } from "node:http";
import { OUTCOMES, errorCodeOf } from "@kvorum/core";
import * as z from "zod";

export const PROBLEM_TYPE = "application/problem+json";

export const PROBLEM = z
  .object({
    type: z.literal("about:blank"),
    title: z.string(),
    status: z.int(),
    detail: z.string().describe("A human-readable description of the error and how to resolve it."),
    code: z
      .string()
      .describe("The same error code that Redis clients receive, or NOTFOUND if the key does not exist."),
    outcome: z
      .enum(["not-written", "unknown"])
      .describe("`unknown` means that the write may have been applied, or may still be applied later."),
  })
  .meta({ id: "Problem" });

/** Statuses of the error codes that come from Redis. Those of kvorum's own codes are in `OUTCOMES`. */
const REDIS_STATUSES: Readonly<Record<string, number>> = { NOAUTH: 401, WRONGPASS: 401, NOPERM: 403 };

/** A refusal or failure that is reported to the client. Handlers throw it. */
export class HttpProblem extends Error {
  readonly status: number;
  readonly code: string;
  readonly outcome: z.output<typeof PROBLEM>["outcome"];

  constructor(status: number, detail: string, code = "ERR", isDefinite = true) {
    // Skip the stack trace, which nobody reads and which would cost more than the rest of a refused request.
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 0;
    super(detail);
    Error.stackTraceLimit = stackTraceLimit;
    this.status = status;
    this.code = code;
    this.outcome = isDefinite ? "not-written" : "unknown";
  }

  /** Converts a RESP error, whose first word is its code. Only the outcome of a write can be unknown. */
  static of(error: string, isWrite = false): HttpProblem {
    const code = errorCodeOf(error);
    const known = Object.values(OUTCOMES).find(({ resp }) => resp === code);
    const status = REDIS_STATUSES[code] ?? known?.http ?? 400;
    return new HttpProblem(status, error.slice(code.length + 1), code, !isWrite || known?.definite !== false);
  }

  toJSON(): z.output<typeof PROBLEM> {
    const { status, message: detail, code, outcome } = this;
    return { type: "about:blank", title: STATUS_CODES[status] ?? "Error", status, detail, code, outcome };
  }
}
