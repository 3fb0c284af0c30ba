/**
 * The certificates of this member, from files that are read again when they change: connections that exist go on, and later
 * ones use the new certificates. Files with which other members would reject this one are never taken into use.
 */
import { statSync } from "node:fs";
import type { SecureContext, SecureContextOptions } from "node:tls";
import type { Events } from "@kvorum/core";
import type { TlsConfig } from "../config/tls-config.ts";
import { type Checked, checkPems, type Identity, isTrusted, readPems, RENEW } from "./certificate-check.ts";

const LOOK_EVERY_MS = 1_000;
const DAY_MS = 24 * 3600 * 1_000;
/** From then on the log says each day that the certificate ends. */
const LAST_DAYS = 14;

export interface CertificateStatus {
  /** When the certificate in use ends, or an authority that it depends on; ms since 1970. */
  readonly endsMs: number;
  /** Why the files on disk cannot be used, and what to do; empty when they can. A restart would have to use them. */
  readonly problem: string;
  /** The files have changed, and have not been checked yet. */
  readonly isUnchecked: boolean;
}

export class Certificates {
  readonly identity: Identity;
  readonly #files: TlsConfig;
  readonly #onChanged = new Set<() => void>();
  #inUse: Checked;
  #problem = "";
  /** What the files looked like when they were checked, and at the last look. */
  #stamp: string;
  #seen = "";
  #isLooking = false;
  #warnedMs = 0;
  #timer: NodeJS.Timeout | null = null;

  /** Rejects with an `Error` whose text says what to do. */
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

  /** For callers: of members. */
  get context(): SecureContext {
    return this.#inUse.context;
  }

  /** For listeners. */
  get options(): SecureContextOptions {
    return this.#inUse.options;
  }

  status(): CertificateStatus {
    const { endsMs } = this.#inUse;
    const ended = endsMs <= Date.now() ? `the certificate ${this.#files.cert} has ended; ${RENEW}` : "";
    return { endsMs, problem: this.#problem || ended, isUnchecked: stampOf(this.#files) !== this.#stamp };
  }

  /** `listener` hears each time when others are in use. */
  onChanged(listener: () => void): void {
    this.#onChanged.add(listener);
  }

  /** Looks at the files from now on. */
  watch(events: Events, everyMs = LOOK_EVERY_MS): void {
    this.#timer = setInterval(() => void this.#look(events), everyMs).unref();
    void this.#look(events);
  }

  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
  }

  async #look(events: Events): Promise<void> {
    this.#warn(events);
    const stamp = stampOf(this.#files);
    // Certificate and key are replaced one after the other: they are read when both have stayed as they are for a moment.
    const isSettled = stamp === this.#seen;
    this.#seen = stamp;
    if (this.#isLooking || !isSettled || stamp === this.#stamp) return;
    this.#isLooking = true;
    this.#problem = await this.#reload().then(
      () => "",
      (error: unknown) => (error instanceof Error ? error.message : String(error)),
    );
    this.#isLooking = false;
    this.#stamp = stamp;
    if (this.#problem === "") {
      const ends = new Date(this.#inUse.endsMs).toISOString();
      events.event("info", "certificates-read", `new certificates are in use until ${ends}`, { ends });
    } else {
      const text = `this member goes on with the certificate that it has: ${this.#problem}`;
      events.event("error", "certificates-unusable", text, {});
    }
  }

  /**
   * New files can be good in themselves, and still cut this member off: the other members probably have the authorities that
   * this one has had so far, and certificates like its present one. So old and new must accept each other, unless the old
   * certificate has ended and there is nothing to lose.
   */
  async #reload(): Promise<void> {
    const files = this.#files;
    const next = await checkPems(readPems(files), files, this.identity);
    const { pems: old, endsMs } = this.#inUse;
    if (endsMs > Date.now()) {
      if (!(await isTrusted(old, next.pems.ca)))
        throw new Error(
          `${files.ca} lacks the authority of the certificate in use, which other members may still have too; keep both authorities in it until every member uses a certificate of the new one`,
        );
      if (!(await isTrusted(next.pems, old.ca))) {
        // The added authority is safe to trust at once. Without it, this member would reject those that go first.
        this.#use(await checkPems({ ...old, ca: next.pems.ca }, files, this.identity));
        throw new Error(
          `${files.cert} is signed by an authority that came with it, which other members may not trust yet; when all of them have the new ${files.ca}, run: touch ${files.cert}`,
        );
      }
    }
    this.#use(next);
  }

  #use(checked: Checked): void {
    this.#inUse = checked;
    for (const listener of this.#onChanged) listener();
  }

  #warn(events: Events): void {
    const nowMs = Date.now();
    const days = Math.floor((this.#inUse.endsMs - nowMs) / DAY_MS);
    if (days >= LAST_DAYS || nowMs - this.#warnedMs < DAY_MS) return;
    this.#warnedMs = nowMs;
    const text = `the certificate ${this.#files.cert} or its authority ends in ${days} days; ${RENEW}`;
    events.event("warn", "certificate-ends", text, { days });
  }
}

/** Differs after any change of the files. It has the ctime, so that a file is read again when only its owner was corrected. */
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
