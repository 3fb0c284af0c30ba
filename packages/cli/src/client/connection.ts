/** A RESP connection to one member. */
import { isIP } from "node:net";
import { createSecureContext } from "node:tls";
import { addressAttemptMs } from "@kvorum/client/name-lookup";
import { OUTCOMES, errorCodeOf } from "@kvorum/core/for-clients";
import { parseAddress } from "@kvorum/server";
import { ErrorReply } from "@kvorum/client/reply-reader";
import { RespConnection, names } from "@kvorum/client/resp-connection";
import { EXIT, Failure, errorMessageOf, type ExitCode, refusal } from "../shell/failure.ts";
import { type Access, currentAccess, repairAccess } from "./access.ts";

/** Any RESP reply other than an error. */
export type Reply = null | number | Buffer | readonly Reply[];

/** A command with its arguments. */
export type Words = readonly [name: string, ...words: (string | Buffer)[]];

/** Timeout for connecting and for the first ping. After it, the other members are tried first. */
export const PING_MS = 1000;
/** Timeout for `AUTH`. Long, because a member delays its reply to a wrong password. */
const AUTH_TIMEOUT_MS = 8000;

class ReplyTimeout extends Error {
  constructor(timeoutMs: number) {
    super(`no response within ${timeoutMs / 1000} s`);
  }
}

/** The certificate, key or password file cannot be used. */
export class UnusableFile extends Error {}

/** A member was unreachable or did not reply. Another member might. */
export class Unanswered extends Error {
  /** Whether the member may have received the command. */
  readonly sent: boolean;
  /** The error of the socket or the member, or a `ReplyTimeout` or an `UnusableFile`. */
  override readonly cause: unknown;

  constructor(server: string, cause: unknown, sent: boolean) {
    super(`${server}: ${errorMessageOf(cause)}`);
    this.name = "Unanswered";
    this.cause = cause;
    this.sent = sent;
  }

  /** Whether this was a timeout, in which case the member may just be slow. */
  get isSilent(): boolean {
    return this.cause instanceof ReplyTimeout;
  }

  /** The code of the member's error reply to the login or the first ping, such as `LOADING`, or "". */
  get code(): string {
    return this.cause instanceof ErrorReply ? errorCodeOf(this.cause.message) : "";
  }
}

export class Connection {
  readonly server: string;
  readonly #resp: RespConnection;

  private constructor(server: string, resp: RespConnection) {
    this.server = server;
    this.#resp = resp;
  }

  /**
   * Connects, authenticates and pings; `pingMs` limits the connect and the ping, `authTimeoutMs` the
   * authentication. Rejects with `Unanswered`, or with a `Failure` if access is denied.
   */
  static async open(server: string, pingMs = PING_MS, authTimeoutMs = AUTH_TIMEOUT_MS): Promise<Connection> {
    try {
      return await Connection.#open(server, accessFor(server), pingMs, authTimeoutMs);
    } catch (error) {
      const repair = error instanceof Unanswered && error.code === "LOADING" ? repairAccess(server) : null;
      if (repair === null) throw error;
      return Connection.#open(server, repair, pingMs, authTimeoutMs).catch(() => Promise.reject(error));
    }
  }

  static async #open(
    server: string,
    { tls, credentials }: Access,
    pingMs: number,
    authTimeoutMs: number,
  ): Promise<Connection> {
    const address = parseAddress(server);
    if (address === null) throw new Unanswered(server, "invalid address", false);
    const isName = isIP(address.host) === 0;
    let resp: RespConnection | undefined;
    try {
      // The resolver has its own timeouts. A slow name server must not make a member look unresponsive.
      if (isName) await names.resolve(address.host);
      resp = new RespConnection(address, tls ?? undefined);
      // The first address of a name may be one that drops all packets.
      await within(pingMs + (isName ? addressAttemptMs() : 0), resp.opened);
      if (credentials !== null)
        await within(authTimeoutMs, resp.call("AUTH", credentials.user, credentials.password));
      await within(pingMs, resp.call("PING"));
      return new Connection(server, resp);
    } catch (error) {
      resp?.close();
      if (error instanceof ErrorReply && isDenial({ code: errorCodeOf(error.message) }))
        throw failureOf(error.message);
      throw new Unanswered(server, error, false);
    }
  }

  /** Selects the namespace for later calls. Rejects like `call`, but with `sent` false. */
  async use(namespace: string, pingMs = PING_MS): Promise<void> {
    try {
      await this.call(pingMs, "KV.USE", namespace);
    } catch (error) {
      if (!(error instanceof Unanswered)) throw error;
      throw new Unanswered(this.server, error.cause, false);
    }
  }

  /** Sends a command. Rejects with `Unanswered`, or with a `Failure` for an error reply. */
  async call(timeoutMs: number, ...words: Words): Promise<Reply> {
    const [reply = null] = await this.pipeline(timeoutMs, [words]);
    if (reply instanceof Failure) throw reply;
    return reply;
  }

  /** Sends all commands at once. Error replies become `Failure` results. Rejects with `Unanswered`. */
  async pipeline(timeoutMs: number, commands: readonly Words[]): Promise<(Reply | Failure)[]> {
    try {
      const replies = await within(timeoutMs, this.#resp.send(commands));
      return replies.map((reply) =>
        reply instanceof ErrorReply ? failureOf(reply.message) : replyOf(reply),
      );
    } catch (error) {
      throw new Unanswered(this.server, error, true);
    }
  }

  close(): void {
    this.#resp.close();
  }
}

/** An unusable file fails only this connection, because the file may be complete by the next attempt. */
function accessFor(server: string): Access {
  try {
    const access = currentAccess(server);
    // The files are parsed here, because OpenSSL's errors do not say what they are about.
    if (access.tls?.cert !== undefined || access.tls?.key !== undefined) createSecureContext(access.tls);
    return access;
  } catch (error) {
    throw new Unanswered(
      server,
      new UnusableFile(`unusable certificate, key, or password file: ${errorMessageOf(error)}`),
      false,
    );
  }
}

/** Whether a member rejected the credentials, which may be temporary while a password is rotated. */
export function isLoginFailure({ code }: Pick<Failure, "code">): boolean {
  return code === "NOAUTH" || code === "WRONGPASS";
}

/** Whether a member rejected the credentials or the certificate, or the user lacks a permission. */
export function isDenial({ code }: Pick<Failure, "code">): boolean {
  return isLoginFailure({ code }) || code === "NOPERM" || code === "REVOKED";
}

/** Converts a RESP error into a `Failure`, whose exit code comes from `OUTCOMES`. */
export function failureOf(message: string): Failure {
  const word = errorCodeOf(message);
  const outcome = Object.values(OUTCOMES).find((info) => info.resp === word);
  const text =
    outcome === undefined || outcome.resp === "ERR" ? message : `${word}:${message.slice(word.length)}`;
  let exitCode: ExitCode = EXIT.refused;
  if (outcome !== undefined && !outcome.definite) exitCode = EXIT.unknown;
  if (word === OUTCOMES.CONDITION.resp) exitCode = EXIT.no;
  if (word === OUTCOMES.LOADING.resp) exitCode = EXIT.unreachable;
  if (isLoginFailure({ code: word })) return new Failure(exitCode, word, text, AUTH_ADVICE);
  if (word === "NOPERM")
    return new Failure(
      exitCode,
      word,
      text,
      "authenticate as a user who has this permission, with --user NAME and --password-file FILE",
    );
  return new Failure(exitCode, word, text, outcome?.retriable === true ? nextOf(exitCode) : "");
}

const AUTH_ADVICE =
  "specify the user with --user NAME, and the password with --password-file FILE, KVORUM_PASSWORD_FILE, KVORUM_PASSWORD, or --config FILE; the first of these that is set is used. If the password was changed, write the current one to the password file; if it is lost, run: kvorum user change-password --reset";

function nextOf(exitCode: ExitCode): string {
  return exitCode === EXIT.unknown
    ? "read the key to check the outcome; check cluster health with: kvorum status"
    : "check cluster health with: kvorum status";
}

function replyOf(value: unknown): Reply {
  if (value === null || typeof value === "number" || Buffer.isBuffer(value)) return value;
  if (Array.isArray(value)) return value.map(replyOf);
  throw refusal("REPLY", `the member sent an unexpected reply type (${typeof value})`);
}

function within<T>(timeoutMs: number, promise: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new ReplyTimeout(timeoutMs)), timeoutMs);
    promise.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
