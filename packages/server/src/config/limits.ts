/**
 * Limits of the RESP frontend; the limits on keys, values and requests are in core. Names include the unit, and `Total`
 * means the sum over all connections. Error messages name the limit that was hit.
 */
import { assert, type Limits } from "@kvorum/core";

export interface RespLimits {
  readonly connectionsMax: number;
  /**
   * How many connections beyond `connectionsMax` may be receiving their error message at once. Further ones are closed silently.
   */
  readonly turnedAwayMax: number;
  /** Unanswered commands per connection. At this limit the socket is no longer read (backpressure). */
  readonly inFlightMax: number;
  /**
   * Argument bytes of one connection's unanswered commands, and expected bytes of its reads, at which further commands wait. It is
   * small because the writes of all clients share rounds of the journal, and wait for all bytes of their round.
   */
  readonly inFlightBytesMax: number;
  /** Argument bytes of unanswered commands over all connections. A command beyond it is refused with OVERLOADED before it runs. */
  readonly inFlightTotalBytesMax: number;
  /**
   * Requests in flight over all connections at which each connection becomes limited to an equal share. `FairShare`
   * lowers this threshold while the process is busy.
   */
  readonly fairShareMax: number;
  /** Smallest share of requests in flight for a connection. Drops to 1 once `fairShareMax` requests are in flight in total. */
  readonly fairShareMin: number;
  /** Requests in flight that heavy ("greedy") connections share while light ("modest") ones are active. */
  readonly fairShareGreedyMax: number;
  /** Requests in flight that batch users share while other users are active. A busy member allows an eighth of it. */
  readonly fairShareBatchMax: number;
  /** How many keys of a multi-key command are requested concurrently. */
  readonly fanOutMax: number;

  /** How many pages of key scans, whole key listings and key counts may run concurrently. Further ones queue. */
  readonly walkPagesMax: number;
  readonly walkListsMax: number;
  readonly walkCountsMax: number;
  /** Number and total bytes of keys in one reply of `KEYS` and similar commands. A `SCAN` can page through any number of keys. */
  readonly keyListMax: number;
  readonly keyListBytesMax: number;
  /**
   * Time for pipelined commands in one turn of the event loop. After it, light connections still get a share and the others wait.
   */
  readonly turnMsMax: number;
  /** Replaces `turnMsMax` while light ("modest") connections are active. */
  readonly turnModestMsMax: number;
  /** A connection's share of a long turn, in commands and in ms, whichever is reached first. One command always runs. */
  readonly turnShareMax: number;
  readonly turnShareMsMax: number;

  /** Arguments per command, as in Redis. Announcing more is a protocol error that closes the connection. */
  readonly argumentsMax: number;
  /** Keys per command. */
  readonly keysMax: number;
  /** Arguments of a command that takes no keys. Such commands produce a large reply, or do many comparisons, for each argument. */
  readonly wordsMax: number;
  /** Bytes of all arguments of one command, including bookkeeping overhead. A larger command is skipped and refused. */
  readonly commandBytesMax: number;
  /** Bytes of a single argument. A larger argument is skipped and its command refused. */
  readonly argumentBytesMax: number;
  /** Largest length that a bulk string may announce. More is a protocol error that closes the connection. */
  readonly bulkBytesMax: number;
  /** Bytes and words of an inline command (a plain text line instead of a RESP array). */
  readonly inlineBytesMax: number;
  readonly inlineWordsMax: number;
  /** Buffered bytes of partly received requests, over all connections. Beyond it, the connection that holds the most is closed. */
  readonly unfinishedTotalBytesMax: number;

  /** Unsent reply bytes of one connection above which its socket is no longer read (backpressure). */
  readonly outputPauseBytes: number;
  /** Unsent reply bytes of one connection above which the connection is closed. */
  readonly outputBytesMax: number;
  /**
   * Unsent reply bytes over all connections. Above half of it, backpressure starts much earlier
   * (`STRAITENED_PAUSE_BYTES`). Above it, the slowest connection is closed.
   */
  readonly outputTotalBytesMax: number;

  /**
   * Time from a request's first byte until it must have arrived completely. Time during which the socket is paused does not count.
   */
  readonly requestMsMax: number;
  /** Idle time after which a connection is closed; 0 means never. */
  readonly idleMsMax: number;
  /** A client that reads none of its pending replies for this long is disconnected. */
  readonly stuckMsMax: number;
  /**
   * How long a client of a busy member may keep sending faster than it is answered before the surplus is refused (ADR
   * 92). With 0, nothing is refused and the requests wait.
   */
  readonly surplusMsMax: number;
  /** How long, and for how many bytes, a connection is still read after the server has begun to close it. */
  readonly lingerMs: number;
  readonly lingerBytesMax: number;
}

/** The RESP limits that can be set under `clients` in the configuration. */
export type ClientLimits = Pick<
  RespLimits,
  | "connectionsMax"
  | "inFlightTotalBytesMax"
  | "unfinishedTotalBytesMax"
  | "outputBytesMax"
  | "outputTotalBytesMax"
  | "requestMsMax"
  | "idleMsMax"
  | "stuckMsMax"
  | "surplusMsMax"
>;

const KIB = 1024;
const MIB = 1024 * KIB;

/** The highest `collectionBytesMax` that a configuration may have. */
export const COLLECTION_BYTES_CEILING = MIB;

/**
 * Defaults of the configurable limits. They do not depend on core's limits, but `outputBytesMax` must be at least four
 * times `valueBytesMax`.
 */
export const DEFAULT_CLIENT_LIMITS: ClientLimits = {
  connectionsMax: 10_000,
  inFlightTotalBytesMax: 256 * MIB,
  unfinishedTotalBytesMax: 128 * MIB,
  outputBytesMax: 32 * MIB,
  outputTotalBytesMax: 256 * MIB,
  requestMsMax: 30_000,
  idleMsMax: 0,
  stuckMsMax: 60_000,
  surplusMsMax: 3_000,
};

/** Upper bound of `surplusMsMax` for a user that is declared `workload:interactive`. */
export const INTERACTIVE_SURPLUS_MS_MAX = 500;

/**
 * The lower backpressure threshold for a connection's unsent replies, used while more than half of `outputTotalBytesMax` is taken.
 */
export const STRAITENED_PAUSE_BYTES = 64 * KIB;

/**
 * A throttled connection counts as greedy only if it has more unparsed input than this, or more unanswered commands than
 * `turnShareMax`, so that a few waiting commands do not count.
 */
export const BACKLOG_BYTES = 4 * KIB;

/** Tighter limits for a client that must log in and has not yet done so. */
export function strangerLimits(limits: RespLimits): RespLimits {
  return {
    ...limits,
    argumentsMax: 10,
    bulkBytesMax: 16 * KIB,
    inlineBytesMax: 16 * KIB,
    inlineWordsMax: 10,
    outputBytesMax: 64 * KIB,
  };
}

/** Builds the RESP limits that fit core's `limits`. `changes` overrides individual ones. */
export function respLimits(limits: Limits, changes: Partial<RespLimits> = {}): RespLimits {
  const commandBytesMax = Math.max(8 * MIB, limits.valueBytesMax + MIB);
  const all: RespLimits = {
    ...DEFAULT_CLIENT_LIMITS,
    turnedAwayMax: 128,
    inFlightMax: 1_024,
    inFlightBytesMax: 512 * KIB,
    fairShareMax: 1_024,
    fairShareMin: 4,
    fairShareGreedyMax: 64,
    fairShareBatchMax: 128,
    fanOutMax: 256,
    walkPagesMax: 1,
    walkListsMax: 4,
    walkCountsMax: 2,
    keyListMax: 100_000,
    keyListBytesMax: 8 * MIB,
    turnMsMax: 4,
    turnModestMsMax: 1,
    turnShareMax: 32,
    turnShareMsMax: 0.5,
    argumentsMax: 1_048_576,
    keysMax: 4_096,
    wordsMax: 1_024,
    commandBytesMax,
    argumentBytesMax: limits.valueBytesMax,
    bulkBytesMax: 512 * MIB,
    inlineBytesMax: 64 * KIB,
    inlineWordsMax: 1_024,
    outputPauseBytes: MIB,
    lingerMs: 1_000,
    lingerBytesMax: MIB,
    ...changes,
  };
  const [problem] = limitProblems(limits, all);
  assert(problem === undefined, problem?.text ?? "the bounds of clients fit together");
  return all;
}

/** A limit whose value conflicts with another limit. */
export interface LimitProblem {
  readonly limit: keyof RespLimits;
  readonly text: string;
}

/** Checks the relations between limits that the frontend relies on, and returns the violations. */
export function limitProblems(limits: Limits, all: RespLimits): LimitProblem[] {
  const { commandBytesMax, argumentBytesMax, outputBytesMax } = all;
  const { valueBytesMax } = limits;
  const relations: readonly (readonly [limit: keyof RespLimits, least: number, why: string])[] = [
    ["inFlightMax", 1, "something may be in flight"],
    ["fanOutMax", 1, "a command asks for one key at least"],
    ["walkPagesMax", 1, "walks get on"],
    ["walkListsMax", 1, "lists get on"],
    ["walkCountsMax", 1, "counts get on"],
    ["fairShareMin", 1, "every connection gets on"],
    ["turnShareMax", 1, "every connection gets on"],
    ["argumentBytesMax", valueBytesMax, "the largest value can be sent"],
    ["commandBytesMax", argumentBytesMax + 64 * KIB, "the largest value fits in a command"],
    ["bulkBytesMax", argumentBytesMax, "what is accepted is within what is skipped"],
    ["inFlightTotalBytesMax", commandBytesMax, "the largest command can run"],
    ["unfinishedTotalBytesMax", commandBytesMax, "the largest command can come in"],
    ["outputBytesMax", 4 * valueBytesMax, "the largest values can be answered"],
    ["outputBytesMax", all.outputPauseBytes + 1, "reading stops before the connection is closed"],
    ["outputTotalBytesMax", outputBytesMax, "one connection alone may have as much"],
  ];
  return relations
    .filter(([limit, least]) => all[limit] < least)
    .map(([limit, least, why]) => ({
      limit,
      text: `${limit} is ${all[limit]} and must be at least ${least}, so that ${why}`,
    }));
}
