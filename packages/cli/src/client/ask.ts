/** Sends a command to a list of members, one after another, until one answers. */
import { NOT_RESP } from "@kvorum/client/reply-reader";
import { CLOSED } from "@kvorum/client/resp-connection";
import { usesTls } from "./access.ts";
import { type Connection, PING_MS, Unanswered, UnusableFile, type Reply } from "./connection.ts";
import { Failover } from "./failover.ts";
import { EXIT, Failure, errorMessageOf, refusal } from "../shell/failure.ts";
import { PROTOCOL_MAX, RUNS_RC2_TEXT } from "@kvorum/core/for-clients";
import type { AdminAnswers, AdminVerb } from "@kvorum/server/admin-answers";
import { objectOf, parseJson } from "../shell/json.ts";

/** Ping timeout of the second pass, which retries the members that were too slow in the first. */
const SLOW_PING_MS = 10_000;

/** Timeout for `KV.ADMIN` commands. Longer than a member waits for its peers. */
export const ADMIN_MS = 10_000;
/** Timeout for the verbs that change the cluster. The member's own is shorter, so it answers first. */
const CHANGE_MS = 60_000;
const CHANGE_VERB = /^(ABANDON|ADD|CANCEL|CREATE|DECIDE|DELETE|KEEP|PAUSE|PLACE|REMOVE|RESUME|SET|SPLIT)-/;

export interface CommandRequest {
  readonly name: string;
  readonly words: readonly (string | Buffer)[];
  /** Namespace to select before the command is sent; undefined for `default`. */
  readonly namespace?: string | undefined;
  /** Timeout for the reply; `ADMIN_MS` by default. */
  readonly timeoutMs?: number;
  /** Whether the command is safe to send to the next member after one has received it and not replied. */
  readonly repeatable: boolean;
  /** Whether a repeatable command changes the cluster, so that its outcome is unknown without a reply. */
  readonly isChange?: boolean;
  /** Connections to use and to leave open, for a series of commands. */
  readonly failover?: Failover;
}

export interface Answer {
  readonly server: string;
  readonly reply: Reply;
}

export async function ask(servers: readonly string[], request: CommandRequest): Promise<Answer> {
  const failures = new Map<string, Unanswered | Failure>();
  const onFailure = (error: unknown, server: string): boolean => {
    failures.set(server, retriableError(error, request));
    return error instanceof Unanswered && error.isSilent && !error.sent;
  };
  const send = async (connection: Connection, pingMs: number): Promise<Answer> => {
    if (request.namespace !== undefined) await connection.use(request.namespace, pingMs);
    const reply = await connection.call(request.timeoutMs ?? ADMIN_MS, request.name, ...request.words);
    return { server: connection.server, reply };
  };
  const failover = request.failover ?? new Failover();
  const answer = await failover
    .atFirst(servers, { timeoutsMs: [PING_MS, SLOW_PING_MS], onFailure }, send)
    .finally(() => failover === request.failover || failover.close());
  if (answer !== null) return answer;
  const lost = [...failures.values()].find((each) => each instanceof Unanswered && each.sent);
  if (request.isChange === true && lost !== undefined)
    throw unknownOutcome(lost, "check whether the change took effect, beginning with: kvorum status");
  throw new Unreachable([...failures.values()]);
}

/** Thrown when no member answers. `cause` is the likely reason, so that a command can give advice. */
export class Unreachable extends Failure {
  override readonly cause: keyof typeof NEXT;

  constructor(failures: readonly (Unanswered | Failure)[]) {
    const tried = failures.map(({ message }) => message).join("; ");
    const cause = likelyCause(failures);
    const next = cause === "away" && /ENOTFOUND|EAI_AGAIN/.test(tried) ? UNKNOWN_HOST : NEXT[cause];
    super(EXIT.unreachable, "UNREACHABLE", `no member responded (${tried})`, next);
    this.cause = cause;
  }
}

const UNKNOWN_HOST = "check the spelling of the host names, and that this machine can resolve them";

const NEXT = {
  "needs-tls": "if the member uses TLS, specify --config FILE, or the CA certificate with --ca FILE",
  "other-name":
    "connect with a host name or IP address from the member's configuration; the certificate is valid only for those addresses",
  "other-authority":
    "use the same ca.pem as the members. Note that --ca and KVORUM_CA override the certificate from --config",
  "other-port": "connect to the member's Redis port (7401 by default), not to its HTTP or peer port",
  "needs-certificate":
    "check that this is the member's Redis port (7401 by default), not its peer port. If the member requires client certificates, specify --cert FILE and --key FILE",
  "invalid-certificate":
    "check that the certificates of the member and of this command are valid and have not expired",
  loading: "check what the members are waiting for: kvorum status",
  away: "start a local cluster with: kvorum dev; or specify a member with --server HOST:PORT or --config FILE. If the member should already be running, check its log",
};

/** Classifies errors by their messages, because OpenSSL has no codes for most of them. */
function likelyCause(failures: readonly (Unanswered | Failure)[]): keyof typeof NEXT {
  if (failures.some(({ code }) => code === "LOADING")) return "loading";
  if (usesTls() && failures.some(({ cause }) => cause instanceof UnusableFile)) return "invalid-certificate";
  const tried = failures.map(({ cause }) => errorMessageOf(cause)).join("; ");
  if (tried.includes(NOT_RESP)) return "other-port";
  if (!usesTls()) return tried.includes(CLOSED) || tried.includes("ECONNRESET") ? "needs-tls" : "away";
  if (tried.includes("certificate required")) return "needs-certificate";
  if (tried.includes("altnames")) return "other-name";
  if (/unable to (verify|get)|self.signed|signature failure/.test(tried)) return "other-authority";
  return /certificate|unknown ca/.test(tried) ? "invalid-certificate" : "away";
}

/** Returns `error` if the next member may be tried, and throws it if it is final or a retry is unsafe. */
function retriableError(error: unknown, { repeatable }: CommandRequest): Unanswered | Failure {
  const isUnanswered = error instanceof Unanswered;
  if (!isUnanswered && !(error instanceof Failure && error.exitCode === EXIT.unreachable)) throw error;
  if (isUnanswered && error.sent && !repeatable)
    throw unknownOutcome(
      error,
      "read the key to check the outcome; check cluster health with: kvorum status",
    );
  return error;
}

function unknownOutcome({ message }: Error, next: string): Failure {
  const text = `${message}; the command may have been applied (outcome unknown)`;
  return new Failure(EXIT.unknown, "UNKNOWN", text, next);
}

/** A reply to `KV.ADMIN`. `value` is validated against the schema; `json` is the reply as received. */
export interface AdminReply<V extends AdminVerb> {
  readonly server: string;
  readonly value: AdminAnswers[V];
  readonly json: unknown;
}

export async function askAdmin<V extends AdminVerb>(
  servers: readonly string[],
  verb: V,
  words: readonly string[] = [],
  options: Pick<CommandRequest, "namespace" | "timeoutMs" | "failover"> = {},
): Promise<AdminReply<V>> {
  const isChange = CHANGE_VERB.test(verb);
  const timeoutMs = isChange ? CHANGE_MS : ADMIN_MS;
  const request = {
    name: "KV.ADMIN",
    words: [verb, ...words],
    timeoutMs,
    repeatable: true,
    isChange,
    ...options,
  };
  const { server, reply } = await ask(servers, request);
  if (!Buffer.isBuffer(reply)) throw refusal("REPLY", `${server} did not reply to ${verb} with JSON`);
  const json = parseJson(reply.toString("utf8"), `the reply from ${server}`);
  // Import the schemas lazily, so that commands that only read and write keys start faster.
  const { ADMIN_ANSWERS } = await import("@kvorum/server/admin-answers");
  const parsed = ADMIN_ANSWERS[verb].safeParse(json);
  if (!parsed.success) {
    const [issue] = parsed.error.issues;
    const text = `${server} sent an unexpected reply to ${verb}: ${issue?.path.join(".")}: ${issue?.message}`;
    if (((await protocolOf([server])) ?? 0) > PROTOCOL_MAX)
      throw refusal("RELEASE", `${server} runs a newer release of kvorum`, "upgrade this command");
    throw refusal("REPLY", text, "use the same kvorum version as the members");
  }
  return { server, value: parsed.data as AdminAnswers[V], json };
}

/**
 * Returns the protocol version of a member, or null if it is 19. Rejects if the member runs 1.0.0-rc.2, which
 * has that version too, but other messages and replies. Every release names itself in its reply to `STATUS`.
 */
export async function protocolOf(servers: readonly string[]): Promise<number | null> {
  const { server, reply } = await ask(servers, { name: "KV.ADMIN", words: ["STATUS"], repeatable: true });
  const what = `the reply from ${server}`;
  const { release, protocol } = objectOf(
    parseJson(Buffer.isBuffer(reply) ? reply.toString() : "", what),
    what,
  );
  if (release === "1.0.0-rc.2") throw refusal("RELEASE", `${server} ${RUNS_RC2_TEXT}`);
  return typeof protocol === "number" ? protocol : null;
}
