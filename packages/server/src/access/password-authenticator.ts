/**
 * Checks passwords. A check costs tens of milliseconds of CPU, so identical attempts share one check and its result is cached.
 * Hosts that have sent a wrong password ("suspects") share a tenth of a core, and each further refusal is delayed longer.
 * `GuessLimiter` bounds how many passwords a host can try, also against the cache.
 */
import { createHmac, randomBytes, timingSafeEqual } from "node:crypto";
import type { Events } from "@kvorum/core";
import { EventThrottle } from "../observability/event-throttle.ts";
import type { AccessLog } from "./access-log.ts";
import { CheckQueue } from "./check-queue.ts";
import { GuessLimiter } from "./guess-limiter.ts";
import { isPassword, hashPassword } from "./password.ts";
import type { User, Users } from "./users.ts";

/** Few checks run concurrently, because each occupies a thread of the pool that file reads and fsyncs also need. */
const CHECKS = { runningMax: 2, waitingMax: 1_024, restFactor: 0 };
const SUSPECT_CHECKS = { runningMax: 1, waitingMax: 16, restFactor: 9 };
const ATTEMPTS_MAX = 2_048;
const FIRST_DELAY_MS = 100;
const DELAY_MS_MAX = 5_000;
const ADDRESSES_MAX = 1_000;

const WRONG_PASSWORD = "WRONGPASS invalid username-password pair or user is disabled.";
const TOO_MANY = "OVERLOADED too many authentication attempts are in progress; try again in a second";
const TOO_MANY_WRONG =
  "OVERLOADED too many failed authentication attempts from this IP address; try again in a second";

interface PasswordAuthenticatorDeps {
  readonly users: Pick<Users, "find" | "all">;
  readonly events: Events;
  readonly log: AccessLog;
  /** Replaces the password check, so that tests can count calls. */
  readonly isPassword?: typeof isPassword;
}

/** Result of a check. `matchedHash` is the stored hash that matched, or null if none did. `full` means that the queue was full. */
type PasswordCheckResult = { readonly matchedHash: string | null } | "full";

export class PasswordAuthenticator {
  readonly #deps: PasswordAuthenticatorDeps;
  /** HMAC key for the caches below. Random for each process, so that the cached hashes are useless anywhere else. */
  readonly #secret = randomBytes(32);
  /** Maps a stored scrypt hash to the HMAC of the password that matched it, so that later logins skip scrypt. */
  readonly #verifiedHmacs = new Map<string, Buffer>();
  /** Number of consecutive wrong passwords from each client host. */
  readonly #failures = new Map<string, number>();
  readonly #guesses = new GuessLimiter();
  readonly #throttle = new EventThrottle();
  /** Recent and running checks, keyed by an HMAC of the user name, the stored hashes and the offered password. */
  readonly #attempts = new Map<string, Promise<PasswordCheckResult>>();
  readonly #checks = new CheckQueue(CHECKS);
  readonly #suspectChecks = new CheckQueue(SUSPECT_CHECKS);
  /** A dummy hash that is checked for unknown users, so that timing does not reveal whether a user exists. */
  #decoy: Promise<string> | null = null;

  constructor(deps: PasswordAuthenticatorDeps) {
    this.#deps = deps;
  }

  /**
   * Resolves to the user, or to a RESP error text. A wrong password is answered after a delay. `address` is the
   * client's `host:port`.
   */
  async check(name: string, password: string, address: string): Promise<User | string> {
    const user = this.#deps.users.find(name);
    const account = user?.account.isOn === true ? user.account : null;
    if (user !== null && account?.needsNoPassword === true) return user;
    const host = address.slice(0, address.lastIndexOf(":"));
    // Refuse before the password is examined, so that neither the reply nor its timing depends on it.
    if (!this.#guesses.allows(host)) return TOO_MANY_WRONG;
    const stored = account?.passwords ?? [];
    const hmac = createHmac("sha256", this.#secret).update(password).digest();
    const isKnown = stored.some((each) => {
      const verified = this.#verifiedHmacs.get(each);
      return verified !== undefined && timingSafeEqual(verified, hmac);
    });
    if (!isKnown) {
      const checkResult = await this.#attempt(name, stored, password, host);
      if (checkResult === "full") return TOO_MANY;
      const { matchedHash } = checkResult;
      // Look the user up again: the password may have been removed, or the user disabled, while the check ran.
      const now = this.#deps.users.find(name)?.account;
      if (matchedHash === null || now?.isOn !== true || !now.passwords.includes(matchedHash))
        return this.#refuse(user === null ? null : name, host, address);
      this.#remember(matchedHash, hmac);
    }
    this.#failures.delete(host);
    return user ?? WRONG_PASSWORD;
  }

  #attempt(
    name: string,
    stored: readonly string[],
    password: string,
    host: string,
  ): Promise<PasswordCheckResult> {
    const id = createHmac("sha256", this.#secret)
      .update(JSON.stringify([name, stored, password]))
      .digest("base64");
    const known = this.#attempts.get(id);
    if (known !== undefined) return known;
    const refund = this.#guesses.charge(host);
    const checkResult = this.#queue(host, async () => {
      const matchedHash = await this.#find(stored, password);
      if (matchedHash !== null) refund();
      return { matchedHash };
    });
    keepNewest(this.#attempts, id, checkResult, ATTEMPTS_MAX);
    const forget = (): void => void this.#attempts.delete(id);
    checkResult.then((result) => (result === "full" ? forget() : undefined), forget);
    return checkResult;
  }

  /**
   * Runs `check` in the normal queue, or in the slow queue if `host` has sent a wrong password, even while this check was waiting.
   */
  async #queue(host: string, check: () => Promise<PasswordCheckResult>): Promise<PasswordCheckResult> {
    const unlessSuspect = async (): Promise<PasswordCheckResult | null> =>
      this.#failures.has(host) ? null : check();
    const checkResult = this.#failures.has(host) ? null : await this.#checks.run(unlessSuspect);
    return checkResult ?? this.#suspectChecks.run(check);
  }

  async #find(stored: readonly string[], password: string): Promise<string | null> {
    const fits = this.#deps.isPassword ?? isPassword;
    this.#decoy ??= hashPassword(randomBytes(16).toString("hex"));
    if (stored.length === 0) await fits(password, await this.#decoy);
    for (const each of stored) if (await fits(password, each)) return each;
    return null;
  }

  #remember(stored: string, hmac: Buffer): void {
    const current = new Set(this.#deps.users.all().flatMap(({ account }) => account.passwords));
    for (const old of this.#verifiedHmacs.keys()) if (!current.has(old)) this.#verifiedHmacs.delete(old);
    this.#verifiedHmacs.set(stored, hmac);
  }

  /**
   * Logs a failed login and resolves to the error after a growing delay. `name` is null for an unknown user: such a
   * name may be a password typed in the wrong place, so it is not logged.
   */
  async #refuse(name: string | null, host: string, address: string): Promise<string> {
    const { events, log } = this.#deps;
    const times = (this.#failures.get(host) ?? 0) + 1;
    keepNewest(this.#failures, host, times, ADDRESSES_MAX);
    const username = name ?? "(unknown)";
    log.add({ reason: "auth", object: "AUTH", username, address });
    const others = this.#throttle.admit(performance.now());
    if (others !== null) {
      const text = `wrong password for ${name === null ? "an unknown user" : `user ${name}`} from ${address}`;
      events.event("warn", "login-failed", text, { user: username, address, others });
    }
    const delayMs = Math.min(DELAY_MS_MAX, FIRST_DELAY_MS * 2 ** Math.min(times - 1, 10));
    await new Promise((resolve) => setTimeout(resolve, delayMs));
    return WRONG_PASSWORD;
  }
}

function keepNewest<T>(map: Map<string, T>, key: string, value: T, sizeMax: number): void {
  map.delete(key);
  map.set(key, value);
  const [oldest] = map.keys();
  if (map.size > sizeMax && oldest !== undefined) map.delete(oldest);
}
