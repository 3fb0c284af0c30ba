import type { ConnectionOptions } from "node:tls";
import type { Key } from "./codecs.ts";
import type { KvorumError } from "./errors.ts";

export interface ConnectOptions {
  /** Addresses of members of one region, as `host:port` or `[IPv6]:port`. One is enough if it is up. */
  readonly seeds: readonly string[];
  /** False uses only the seeds, as behind a proxy. By default, members are discovered every 5 s. */
  readonly discover?: boolean;
  readonly username?: string;
  readonly password?: string;
  /** Turns TLS on: `{ ca }`, and `cert` and `key` for a client certificate. */
  readonly tls?: ConnectionOptions;
  /** Default: `default`, or else the first namespace in the user's ACL rules. */
  readonly namespace?: string;
  /**
   * The timeout for each call. Default: 5,000. Also applies to connecting and to reading a feed page, with a
   * minimum of 5,000.
   */
  readonly timeoutMs?: number;
}

export interface CallOptions {
  /** The timeout for the entire call, including retries. In a scan, it applies to each page. */
  readonly timeoutMs?: number;
  /** Ends the call with `ABORTED`. A write that was already sent has the outcome `unknown`. */
  readonly signal?: AbortSignal;
}

/**
 * A number of replicas. `each_quorum` is a majority in each region. The default is `quorum`, for which
 * `local_quorum` is another name.
 */
export type Quorum = "one" | "quorum" | "local_quorum" | "all" | "each_quorum" | number;

export interface ReadQuorum {
  readonly r?: Quorum;
  /** When stale replicas are updated, relative to the reply. Default: `after`. */
  readonly repair?: "after" | "before" | "none";
}

export interface WriteQuorum {
  readonly w?: Quorum;
  /** `os` does not wait for the disks. Default: `fsync`. */
  readonly durability?: "fsync" | "os";
  /** Whether other members may stand in for unavailable replicas. Default: `allow`. */
  readonly fallbacks?: "allow" | "deny";
}

/** A read with a quorum, or a linearizable (`serial`) one. */
export type GetOptions = CallOptions &
  (
    | (ReadQuorum & { readonly serial?: false })
    | { readonly serial: true; readonly r?: never; readonly repair?: never }
  );

export interface DeleteOptions extends CallOptions, WriteQuorum {
  /** From a read or a receipt, to replace only the versions that it covers. Default: the current value. */
  readonly context?: string;
}

/** A time to live, or the expiration time in ms since 1970. With neither, the value does not expire. */
export type Expiry =
  | { readonly ttlMs?: number; readonly expiresMs?: never }
  | { readonly expiresMs: number; readonly ttlMs?: never };

export type PutOptions = DeleteOptions & Expiry;

/** The key is absent, is present, has exactly these encoded bytes, or is unchanged since this context. */
export type Condition<T> = "absent" | "present" | { readonly value: T } | { readonly context: string };

/** `applied` is false if the condition did not hold. Nothing was written then. */
export type Conditional<Result> = ({ readonly applied: true } & Result) | { readonly applied: false };

/** The options of every conditional write. */
export interface ConditionalOptions extends CallOptions {
  /** A majority decides the write in any case, so only a larger quorum has an effect. */
  readonly w?: Quorum;
}

export interface IncrementOptions extends ConditionalOptions {
  /** A whole number, which may be negative. Default: 1. */
  readonly by?: number | bigint;
  /** Increments this field of a hash. */
  readonly field?: Key;
  /** The key's time to live, set only if the key has no expiry. */
  readonly ttlMs?: number;
}

export interface ChangeHashOptions extends ConditionalOptions {
  /** The key's new time to live. By default, the expiration is unchanged. */
  readonly ttlMs?: number;
}

export interface UpdateOptions extends ConditionalOptions {
  /** The new time to live. `keep`, the default, keeps the key's expiry (of siblings, the latest). */
  readonly ttlMs?: number | "keep" | "none";
}

export interface ScanOptions extends CallOptions {
  /** A pattern as in Redis, such as `user:*`. */
  readonly match?: Key;
  readonly type?: "string" | "hash" | "set" | "zset" | "list";
  /** About how many keys a page examines. Default: 100. */
  readonly count?: number;
}

export interface CreateFeedOptions extends CallOptions {
  /** A pattern as in Redis, such as `user:*`. */
  readonly match?: Key;
  /** The first and last slot, from 0 to 16,383, to divide the keys among several feeds. */
  readonly slots?: readonly [first: number, last: number];
  /** Whether the feed begins with all keys that exist. */
  readonly snapshot?: boolean;
}

export interface FeedOptions {
  /** The maximum number of events per page, up to 1,000. Default: 100. */
  readonly count?: number;
  /** Ends the iteration with `ABORTED`. */
  readonly signal?: AbortSignal;
  /** Called for each failure that the feed retries, such as a lost member. Throw to end the feed. */
  readonly onRetry?: (error: KvorumError) => void;
}
