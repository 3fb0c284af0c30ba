/**
 * This member's certificates, reloaded when their files change. New connections use the new certificates, and
 * existing ones continue unless their CA was removed. Files that would make peers reject this member are
 * never put into use.
 */
import { statSync } from "node:fs";
import type { SecureContext, SecureContextOptions, TLSSocket } from "node:tls";
import type { Events } from "@kvorum/core";
import type { TlsConfig } from "../config/tls-config.ts";
import {
  authoritiesIn,
  type Checked,
  checkPems,
  type Identity,
  isSignedBy,
  isTrusted,
  readPems,
  RENEW,
} from "./certificate-check.ts";

const POLL_INTERVAL_MS = 1_000;
/** A removed CA's connections are closed one by one within this time, so that most peer links stay up. */
const CLOSE_WITHIN_MS = 3_000;
const DAY_MS = 24 * 3600 * 1_000;
/** From this many days before the certificate expires, a warning is logged daily. */
const LAST_DAYS = 14;

export interface CertificateStatus {
  /** Earliest expiry time in the chain of the certificate in use, as Unix time in ms. */
  readonly expiresMs: number;
  /** Why the files on disk, which a restart would load, are unusable, with advice; empty if they are fine. */
  readonly problem: string;
  /** Whether the files have changed since they were last checked. */
  readonly isUnchecked: boolean;
}

export class Certificates {
  readonly identity: Identity;
  readonly #files: TlsConfig;
  readonly #onChanged = new Set<() => void>();
  /** The open connections whose other end has presented a valid certificate. */
  readonly #sockets = new Set<TLSSocket>();
  #inUse: Checked;
  #problem = "";
  /** Fingerprints of the files: `#stamp` from the last full check, and `#seen` from the last poll. */
  #stamp: string;
  #seen = "";
  #isPolling = false;
  #warnedMs = 0;
  #timer: NodeJS.Timeout | null = null;

  /** Loads and checks the certificate files. Rejects with an `Error` that tells the operator what to do. */
  static async open(files: TlsConfig, identity: Identity): Promise<Certificates> {
    const stamp = stampOf(files);
    return new Certificates(files, identity, await checkPems(readPems(files), files, identity), stamp);
  }

  private constructor(files: TlsConfig, identity: Identity, checked: Checked, stamp: string) {
    this.#files = files;
    this.identity = identity;
    this.#inUse = checked;
    this.#stamp = stamp;
  }

  /** TLS context for outgoing connections to peers. */
  get context(): SecureContext {
    return this.#inUse.context;
  }

  get options(): SecureContextOptions {
    return this.#inUse.options;
  }

  status(): CertificateStatus {
    const { expiresMs } = this.#inUse;
    const ended = expiresMs <= Date.now() ? `the certificate ${this.#files.cert} has expired; ${RENEW}` : "";
    return { expiresMs, problem: this.#problem || ended, isUnchecked: stampOf(this.#files) !== this.#stamp };
  }

  /** Registers a callback that runs whenever new certificates are put into use. */
  onChanged(listener: () => void): void {
    this.#onChanged.add(listener);
  }

  /** Registers a connection, which is closed if the CA of the other end's certificate is removed. */
  track(socket: TLSSocket): void {
    if (!socket.authorized) return;
    this.#sockets.add(socket);
    socket.once("close", () => this.#sockets.delete(socket));
  }

  watch(events: Events, everyMs = POLL_INTERVAL_MS): void {
    this.#timer = setInterval(() => void this.#reloadIfChanged(events), everyMs).unref();
    void this.#reloadIfChanged(events);
  }

  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
  }

  async #reloadIfChanged(events: Events): Promise<void> {
    this.#warn(events);
    const stamp = stampOf(this.#files);
    // Certificate and key are replaced separately, so reload only when two polls see the same files.
    const isSettled = stamp === this.#seen;
    this.#seen = stamp;
    if (this.#isPolling || !isSettled || stamp === this.#stamp) return;
    this.#isPolling = true;
    this.#problem = await this.#reload().then(
      () => "",
      (error: unknown) => (error instanceof Error ? error.message : String(error)),
    );
    this.#isPolling = false;
    this.#stamp = stamp;
    if (this.#problem === "") {
      const ends = new Date(this.#inUse.expiresMs).toISOString();
      events.event("info", "certificates-reloaded", `loaded new certificates, valid until ${ends}`, { ends });
    } else {
      const text = `this member keeps using its current certificate: ${this.#problem}`;
      events.event("error", "certificates-unusable", text, {});
    }
  }

  /**
   * Loads changed files. Valid files can still isolate this member, because its peers probably still use the
   * old CAs and certificates. So the old and new files must accept each other, unless the old certificate has
   * expired and there is nothing to lose.
   */
  async #reload(): Promise<void> {
    const files = this.#files;
    const next = await checkPems(readPems(files), files, this.identity);
    const { pems: old, expiresMs } = this.#inUse;
    if (expiresMs > Date.now()) {
      if (!(await isTrusted(old, next.pems.ca)))
        throw new Error(
          `${files.ca} is missing the CA of the current certificate, and other members may still depend on that CA; keep both CAs in the file until every member has a certificate from the new CA`,
        );
      if (!(await isTrusted(next.pems, old.ca))) {
        // Keep the old certificate, but trust the new CA now, so as to accept peers that switch first.
        this.#use(await checkPems({ ...old, ca: next.pems.ca }, files, this.identity));
        throw new Error(
          `${files.cert} is signed by a newly added CA, which other members may not trust yet; once every member has the new ${files.ca}, run: touch ${files.cert}`,
        );
      }
    }
    this.#use(next);
  }

  #use(checked: Checked): void {
    const authorities = checked.pems.ca === this.#inUse.pems.ca ? null : authoritiesIn(checked.pems.ca);
    this.#inUse = checked;
    for (const listener of this.#onChanged) listener();
    if (authorities === null) return;
    for (const [at, socket] of [...this.#sockets].entries()) {
      const check = (): void => {
        if (!socket.destroyed && !isSignedBy(socket, authorities)) socket.destroy();
      };
      setTimeout(check, (at * CLOSE_WITHIN_MS) / this.#sockets.size).unref();
    }
  }

  #warn(events: Events): void {
    const nowMs = Date.now();
    const days = Math.floor((this.#inUse.expiresMs - nowMs) / DAY_MS);
    if (days >= LAST_DAYS || nowMs - this.#warnedMs < DAY_MS) return;
    this.#warnedMs = nowMs;
    const text = `the certificate ${this.#files.cert} or its CA expires in ${days} ${days === 1 ? "day" : "days"}; ${RENEW}`;
    events.event("warn", "certificate-expiring", text, { days });
  }
}

/** A fingerprint of the three files. It includes the ctime, so that a new owner triggers a reload too. */
function stampOf({ ca, cert, key }: TlsConfig): string {
  const stamps = [ca, cert, key].map((path) => {
    try {
      const { ino, size, ctimeMs } = statSync(path);
      return `${ino} ${size} ${ctimeMs}`;
    } catch {
      return "-";
    }
  });
  return stamps.join();
}
