/** Stores the cluster's users as a single value in the system namespace, changed only by conditional writes (ADR 28). */
import {
  BLANK_CONDITIONAL,
  OUTCOMES,
  QUORUM,
  SYSTEM_NAMESPACE,
  USERS_KEY,
  type Bytes,
  type ConditionalRequest,
  type ConditionalResult,
  type GetResult,
  type MemberApi,
} from "@kvorum/core";

const KEY = Buffer.from(USERS_KEY);
const POLL_TIMEOUT_MS = 2_000;
const CHANGE_MS_MAX = 5_000;

interface StoredUsers {
  readonly clock: number;
  readonly value: Bytes;
}

interface UsersUpdate {
  readonly value: Bytes;
  /** True for this region's copy of a value that another region decides. It may be older than one that was returned before. */
  readonly mayBeStale: boolean;
}

type UsersDecision = Pick<ConditionalResult, "code" | "text" | "bytes">;

/** A failure to read or change the users. The message begins with a RESP error code and says whether anything was written. */
export class StoreError extends Error {}

export class UserStore {
  readonly #member: MemberApi;
  /** Clock of the version that a quorum read returned last, to detect a change. */
  #clock = 0;
  /** The value that a serial read returned last. Null if `readIfChanged` has returned another one since. */
  #agreed: Bytes | null = null;

  constructor(member: MemberApi) {
    this.#member = member;
  }

  /**
   * Returns the stored users if they have changed since the last call. Null if they have not, or no quorum can be reached.
   *
   * In a cluster with regions, only a serial read is sure to see the latest change. While the deciding region is isolated, this region's
   * copy is read instead: this member may have been down during a change that its neighbors have received.
   */
  async readIfChanged(): Promise<UsersUpdate | null> {
    const hasRegions = (this.#member.topology.regions ?? []).length > 0;
    const decided = hasRegions ? await this.#decide({ timeoutMs: POLL_TIMEOUT_MS }) : null;
    if (decided?.code === "OK") {
      const { bytes } = decided;
      if (bytes === null || (this.#agreed !== null && Buffer.compare(bytes, this.#agreed) === 0)) return null;
      this.#agreed = bytes;
      return { value: bytes, mayBeStale: false };
    }
    const metadata = await this.#readUsers(true);
    if (metadata === null || metadata.clock === this.#clock) return null;
    const found = await this.#readUsers(false);
    if (found === null) return null;
    this.#clock = found.clock;
    this.#agreed = null;
    return { value: found.value, mayBeStale: hasRegions };
  }

  /** Reads the users linearizably, seeing every acknowledged change. Null if none are stored yet. Throws `StoreError`. */
  async read(): Promise<Bytes | null> {
    const { code, text, bytes } = await this.#decide({});
    if (code !== "OK") throw failure(code, text);
    return bytes;
  }

  /** Compare-and-set of the stored users. Returns false if the value is no longer `before`. Throws `StoreError`. */
  async replace(before: Bytes | null, after: Bytes): Promise<boolean> {
    const condition =
      before === null ? { condition: "absent" as const } : { condition: "value" as const, operand: before };
    const { code, text } = await this.#decide({ ...condition, change: "put", value: after });
    if (code !== "OK" && code !== "CONDITION") throw failure(code, text);
    return code === "OK";
  }

  /** Quorum read of the users' key. Null if the key has no value or no quorum answers. */
  #readUsers(metadataOnly: boolean): Promise<StoredUsers | null> {
    const request = {
      namespace: SYSTEM_NAMESPACE,
      key: KEY,
      r: QUORUM,
      metadataOnly,
      repair: "none" as const,
      serial: false,
      timeoutMs: POLL_TIMEOUT_MS,
    };
    return new Promise((resolve) => {
      // Copy the value: `result` is only valid until this callback returns.
      const onGet = (_tag: number, result: GetResult): void => {
        const version = result.code === "OK" ? result.newestLive() : null;
        resolve(version === null ? null : { clock: version.dot.clock, value: Buffer.from(version.value) });
      };
      this.#member.get(request, { onGet }, 0);
    });
  }

  #decide(overrides: Partial<ConditionalRequest>): Promise<UsersDecision> {
    const request: ConditionalRequest = {
      namespace: SYSTEM_NAMESPACE,
      key: KEY,
      ...BLANK_CONDITIONAL,
      want: "before",
      timeoutMs: CHANGE_MS_MAX,
      ...overrides,
    };
    return new Promise((resolve) => {
      const onConditional = (_tag: number, { code, text, bytes }: ConditionalResult): void =>
        resolve({ code, text, bytes: bytes === null ? null : Buffer.from(bytes) });
      this.#member.conditional(request, { onConditional }, 0);
    });
  }
}

function failure(code: keyof typeof OUTCOMES, text: string): StoreError {
  const outcome = OUTCOMES[code];
  return new StoreError(`${outcome.resp} ${text === "" ? outcome.text : text}`);
}
