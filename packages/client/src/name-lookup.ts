/**
 * Resolves host names for members, the `kvorum` command and this client (design/topology.md#addresses). Each
 * connection asks DNS again, but uses the last known address if the answer is late or an error. Not part of
 * the published interface.
 *
 * One dead name server delays every lookup by as long as a dial may take, so waiting for it would keep
 * members apart forever. An outdated address costs only a failed dial, because the handshake checks who
 * answers.
 *
 * If a name has several addresses, each gets one second to accept the connection. With the 250 ms that
 * Node.js allows, a connection to a distant region would abandon the working IPv4 address for an IPv6 address
 * that has no route.
 */
import type { LookupAddress } from "node:dns";
import { lookup } from "node:dns/promises";
import { getDefaultAutoSelectFamilyAttemptTimeout, type LookupFunction } from "node:net";

type Addresses = readonly LookupAddress[];

/** How long a connection waits for DNS before it uses the last known address. */
export const FRESH_WAIT_MS = 100;
/** A lookup that takes longer than this is reported. */
export const SLOW_LOOKUP_MS = 1_000;

/**
 * How long a connection waits for one address of a host name before it tries the next. Node's default of
 * 250 ms abandons the only working address of a distant host. A higher limit from `NODE_OPTIONS` is kept.
 */
export function addressAttemptMs(): number {
  return Math.max(1_000, getDefaultAutoSelectFamilyAttemptTimeout());
}

/** The options of `net.connect` and `tls.connect` that decide how a host name is reached. */
export interface NameOptions {
  readonly lookup: LookupFunction;
  readonly autoSelectFamilyAttemptTimeout: number;
}

export class NameLookup {
  readonly #onTrouble: (name: string, problem: string) => void;
  readonly #ask: (name: string) => Promise<Addresses>;
  /** The queries in progress. Lookups of a name share one, because each blocks a thread of Node's pool. */
  readonly #asked = new Map<string, Promise<Addresses>>();
  readonly #known = new Map<string, Addresses>();
  readonly #troubled = new Set<string>();

  /** `onTrouble` is called when the lookups of a name become slow, or fail after one has succeeded. */
  constructor(
    onTrouble: (name: string, problem: string) => void = () => undefined,
    ask = (name: string): Promise<Addresses> => lookup(name, { all: true }),
  ) {
    this.#onTrouble = onTrouble;
    this.#ask = ask;
  }

  /** Resolves to all addresses of `name`, at least one. Rejects with the system's error if none is known. */
  resolve(name: string): Promise<Addresses> {
    const asked = this.#asked.get(name);
    if (asked !== undefined) return asked;
    const known = this.#known.get(name);
    const answer = new Promise<Addresses>((resolve, reject) => {
      const timer = known && setTimeout(() => resolve(known), FRESH_WAIT_MS);
      void this.#refresh(name)
        .then(resolve, known ? () => resolve(known) : reject)
        .finally(() => clearTimeout(timer));
    });
    this.#asked.set(name, answer);
    return answer;
  }

  /** The lookup is available only together with the limit, so that no connection can lack the limit. */
  get connectOptions(): NameOptions {
    return { lookup: this.#lookup, autoSelectFamilyAttemptTimeout: addressAttemptMs() };
  }

  readonly #lookup: LookupFunction = (name, { all }, callback) => {
    this.resolve(name).then(
      (addresses) => {
        const [first] = addresses;
        if (all === true) callback(null, [...addresses]);
        else callback(null, first?.address ?? "", first?.family);
      },
      (error: NodeJS.ErrnoException) => callback(error, []),
    );
  };

  async #refresh(name: string): Promise<Addresses> {
    let isSlow = false;
    const timer = setTimeout(() => {
      isSlow = true;
      this.#report(name, `takes more than ${SLOW_LOOKUP_MS} ms`);
    }, SLOW_LOOKUP_MS);
    try {
      const addresses = await this.#ask(name);
      this.#known.set(name, addresses);
      if (!isSlow) this.#troubled.delete(name);
      return addresses;
    } catch (error) {
      if (this.#known.has(name))
        this.#report(name, `failed (${error instanceof Error ? error.message : String(error)})`);
      throw error;
    } finally {
      clearTimeout(timer);
      this.#asked.delete(name);
    }
  }

  #report(name: string, problem: string): void {
    if (!this.#troubled.has(name)) this.#onTrouble(name, problem);
    this.#troubled.add(name);
  }
}
