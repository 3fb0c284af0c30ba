/**
 * Feeds of changed keys (design/backup.md#change-feeds). A feed's state is a value of the system namespace,
 * so any member of its region can serve it.
 *
 * A cursor is `generation.session.number`. A *session* is one `FeedReader` in the memory of one member. A
 * read with the session's latest cursor continues it. Any other cursor of the same generation starts a new
 * session at the acknowledged state, so that a lost reply or another member costs only repeated events.
 */
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import { type Task, TaskError, wait } from "../base/task.ts";
import { decode, encode } from "../wire/codec.ts";
import { slotCursor } from "../coordinator/scan/scan-cursor.ts";
import { memberOf } from "../model/member.ts";
import { type NamespaceId, DELETED_NAMESPACE_TEXT } from "../model/namespace.ts";
import { FEED_PREFIX, isDeletedNamespace } from "../model/topology.ts";
import type { TopologyChanges } from "../membership/moves/topology-changes.ts";
import type { Random } from "../ports/random.ts";
import { isServedIn, regionNames } from "../algorithms/ring/regions.ts";
import { failure, readAgreed, replaceAgreed } from "../coordinator/agreed/agreed.ts";
import { NOTHING_COVERED } from "./coverage.ts";
import {
  type FeedEvent,
  FeedReader,
  type FeedReaderDeps,
  type FeedScope,
  type FeedState,
  type KeyMatcher,
  feedState,
} from "./feed-reader.ts";
import { sleep } from "../control/timers.ts";

export interface FeedsDeps extends FeedReaderDeps {
  readonly random: Random;
  readonly changes: TopologyChanges;
  readonly isRecovering: () => boolean;
}

export interface FeedReadRequest {
  readonly name: string;
  /** The namespace of the client, which must be the feed's. */
  readonly namespace: NamespaceId;
  /** The last reply's cursor. Null opens the feed as acknowledged, and displaces the previous reader. */
  readonly cursor: string | null;
  readonly count: number;
  /** How long to wait for an event if there is none. */
  readonly blockMs: number;
  readonly matches: KeyMatcher;
}

export interface FeedPage {
  readonly events: readonly FeedEvent[];
  readonly cursor: string;
  /** Why changes may be missing for now, such as a region that is cut off. Absent if the feed is complete. */
  readonly warnings?: readonly string[];
}

interface FeedSession {
  readonly reader: FeedReader;
  readonly id: number;
  /** The states that the latest cursors stand for, by their numbers. */
  readonly states: Map<number, FeedState>;
  number: number;
  savedNumber: number;
  isReading: boolean;
  /** When the stored generation was last compared with the session's. */
  checkedMs: number;
}

const NAME = /^[A-Za-z0-9._-]{1,64}$/;
const CURSOR = /^(\d{1,10})\.(\d{1,10})\.(\d{1,15})$/;
/** Limit on concurrent reads of one feed at a member. Each may hold a page of every journal. */
const READS_MAX = 8;
const CURSORS_KEPT = 256;
const POLL_EVERY_MS = 50;
const CHECK_EVERY_MS = 1_000;
const CHANGE_MS = 5_000;
/** Matches no feed, so that only the feed of a deleted namespace can be dropped with it. */
const NO_NAMESPACE: NamespaceId = 0;

/** Each method throws `TaskError`, whose code is an `OutcomeCode` or `GAP`. */
export class Feeds {
  readonly #deps: FeedsDeps;
  readonly #sessions = new Map<string, FeedSession>();
  /** The number of reads in progress, by the name of the feed. */
  readonly #reads = new Map<string, number>();

  constructor(deps: FeedsDeps) {
    this.#deps = deps;
  }

  /** Creates a feed of the changes from now on. With `wantsSnapshot`, it first returns all keys. */
  *create(name: string, scope: FeedScope, wantsSnapshot: boolean): Task {
    const { coordinator } = this.#deps;
    if (!NAME.test(name))
      throw failure(
        "INVALID",
        "a feed name must consist of 1 to 64 letters, digits, dots, underscores or dashes",
      );
    this.#checkServed(scope.namespace);
    const exists = failure("CONFLICT", `feed ${name} already exists; read it, or drop it first`);
    const stored = yield* readAgreed(coordinator, FEED_PREFIX + name);
    if (stored !== null && !this.#isOrphan(stored)) throw exists;
    if (stored !== null) yield* this.drop(name, NO_NAMESPACE);
    yield* this.#list(name, this.#region, true);
    const scan = wantsSnapshot ? slotCursor(scope.slots.first) : null;
    const empty = {
      ...scope,
      region: this.#region,
      generation: this.#deps.random.u32() >>> 1,
      scan,
      coverage: NOTHING_COVERED,
      completeMs: 0,
    };
    const state = yield* new FeedReader(this.#deps, name, empty, () => false).begin();
    if (!(yield* replaceAgreed(coordinator, FEED_PREFIX + name, null, encode(feedState, state))))
      throw exists;
  }

  /** Drops a feed, so that members stop keeping their journals for it. False if it did not exist. */
  *drop(name: string, namespace: NamespaceId): Task<boolean> {
    const { coordinator, topology } = this.#deps;
    const stored = yield* readAgreed(coordinator, FEED_PREFIX + name);
    if (stored !== null && !this.#isOrphan(stored)) this.#check(name, stored, namespace);
    if (stored !== null && !(yield* replaceAgreed(coordinator, FEED_PREFIX + name, stored, null)))
      return yield* this.drop(name, namespace);
    this.#sessions.delete(name);
    // A creation or a drop that was interrupted has left the reader listed, without a state.
    const listed = topology.readers.filter((reader) => reader.name === FEED_PREFIX + name);
    for (const { region } of listed) yield* this.#list(name, region, false);
    return stored !== null || listed.length > 0;
  }

  /** Drops the feeds of deleted namespaces. If that fails, a client can drop them from any namespace. */
  *dropOrphans(): Task {
    for (const { name, namespace } of yield* this.all())
      if (isDeletedNamespace(this.#deps.topology, namespace)) yield* this.drop(name, NO_NAMESPACE);
  }

  *all(): Task<{ name: string; namespace: NamespaceId }[]> {
    const { coordinator, topology } = this.#deps;
    const feeds = [];
    for (const { name } of topology.readers.filter((reader) => reader.name.startsWith(FEED_PREFIX))) {
      const state = decode(feedState, (yield* readAgreed(coordinator, name)) ?? EMPTY_BYTES);
      if (state !== null) feeds.push({ name: name.slice(FEED_PREFIX.length), namespace: state.namespace });
    }
    return feeds;
  }

  #isOrphan(stored: Bytes): boolean {
    return isDeletedNamespace(this.#deps.topology, decode(feedState, stored)?.namespace ?? NO_NAMESPACE);
  }

  *read(request: FeedReadRequest): Task<FeedPage> {
    const count = (this.#reads.get(request.name) ?? 0) + 1;
    if (count > READS_MAX)
      throw failure(
        "OVERLOADED",
        `this feed already has the maximum of ${READS_MAX} reads in progress; send one read at a time`,
      );
    this.#reads.set(request.name, count);
    try {
      return yield* this.#read(request);
    } finally {
      const left = (this.#reads.get(request.name) ?? 1) - 1;
      if (left === 0) this.#reads.delete(request.name);
      else this.#reads.set(request.name, left);
    }
  }

  *#read(request: FeedReadRequest): Task<FeedPage> {
    const { timers } = this.#deps;
    this.#checkServed(request.namespace);
    const untilMs = timers.nowMs() + request.blockMs;
    const session = yield* this.#sessionOf(request);
    const { reader, states } = session;
    session.isReading = true;
    try {
      let events = yield* reader.next(request.count);
      // A reader that is behind gets an empty page at once, so that it can acknowledge skipped keys.
      while (
        events.length === 0 &&
        !reader.isBehind &&
        timers.nowMs() < untilMs &&
        this.#sessions.get(request.name) === session
      ) {
        yield* sleep(timers, Math.min(POLL_EVERY_MS, untilMs - timers.nowMs()));
        events = yield* reader.next(request.count);
      }
      states.set(++session.number, reader.reached);
      states.delete(session.number - CURSORS_KEPT);
      const cursor = `${reader.saved.generation}.${session.id}.${session.number}`;
      return { events, cursor, ...(reader.warnings.length === 0 ? {} : { warnings: reader.warnings }) };
    } finally {
      session.isReading = false;
    }
  }

  /**
   * Records that all events up to `cursor` have been handled. Returns false if the cursor is unknown here;
   * the events are then delivered again.
   */
  *acknowledge(name: string, namespace: NamespaceId, cursor: string): Task<boolean> {
    const [generation, id, number] = partsOf(cursor);
    const { stored } = yield* this.#load(name, namespace, generation);
    const session = this.#sessions.get(name);
    if (session?.id !== id) return false;
    if (number <= session.savedNumber) return true;
    const state = session.states.get(number);
    if (state === undefined) return false;
    if (!(yield* replaceAgreed(this.#deps.coordinator, FEED_PREFIX + name, stored, encode(feedState, state))))
      return yield* this.acknowledge(name, namespace, cursor);
    session.savedNumber = Math.max(session.savedNumber, number);
    session.reader.saved = state;
    return true;
  }

  *#sessionOf({ name, namespace, cursor, matches }: FeedReadRequest): Task<FeedSession> {
    const { coordinator, timers, random } = this.#deps;
    const [generation, id, number] = cursor === null ? [null, -1, -1] : partsOf(cursor);
    const continued = (): FeedSession | null => {
      const session = this.#sessions.get(name);
      return session?.id === id &&
        session.number === number &&
        !session.isReading &&
        session.reader.saved.namespace === namespace
        ? session
        : null;
    };
    const fresh = continued();
    if (fresh !== null && timers.nowMs() - fresh.checkedMs < CHECK_EVERY_MS) return fresh;
    let { stored, state } = yield* this.#load(name, namespace, generation);
    while (generation === null) {
      state = { ...state, generation: state.generation + 1 };
      if (yield* replaceAgreed(coordinator, FEED_PREFIX + name, stored, encode(feedState, state))) break;
      ({ stored, state } = yield* this.#load(name, namespace, null));
    }
    const reader = continued()?.reader ?? new FeedReader(this.#deps, name, state, matches);
    const session = continued() ?? {
      reader,
      id: random.u32(),
      states: new Map(),
      number: 0,
      savedNumber: 0,
      isReading: false,
      checkedMs: 0,
    };
    session.checkedMs = timers.nowMs();
    this.#sessions.set(name, session);
    return session;
  }

  /** Reads the stored state. Refuses a reader of another `generation`, unless that is null. */
  *#load(
    name: string,
    namespace: NamespaceId,
    generation: number | null,
  ): Task<{ stored: Bytes; state: FeedState }> {
    const stored = yield* readAgreed(this.#deps.coordinator, FEED_PREFIX + name);
    const { topology } = this.#deps;
    const state = stored === null ? null : this.#check(name, stored, namespace);
    // The state of a new feed may have been lost with its region, but the topology still lists the feed.
    const region = (state ?? topology.readers.find((reader) => reader.name === FEED_PREFIX + name))?.region;
    if (region !== undefined && !regionNames(topology).includes(region))
      throw new TaskError(
        "GAP",
        `feed ${name} followed region ${region}, which is no longer part of the cluster, so its consumer may lack changes or have some that were lost; drop the feed and create it again with the SNAPSHOT option`,
      );
    if (stored === null || state === null)
      throw failure(
        "INVALID",
        `there is no feed ${NAME.test(name) ? name : "of this name"}; create it first`,
      );
    if (state.region !== this.#region)
      throw failure(
        "INVALID",
        `feed ${name} follows region ${state.region}; connect to a member in that region`,
      );
    if (generation !== null && generation !== state.generation)
      throw failure(
        "CONFLICT",
        `another reader has opened feed ${name}; a feed can have only one reader at a time`,
      );
    return { stored, state };
  }

  #checkServed(namespace: NamespaceId): void {
    const { placement, topology, isRecovering } = this.#deps;
    const info = placement.namespace(namespace);
    if (isRecovering() || placement.regionChange !== null) throw failure("LOADING");
    if (isDeletedNamespace(topology, namespace)) throw failure("INVALID", DELETED_NAMESPACE_TEXT);
    if (info === null || !isServedIn(info, topology.region))
      throw failure("INVALID", "this region does not serve the namespace");
  }

  #check(name: string, stored: Bytes, namespace: NamespaceId): FeedState {
    const state = decode(feedState, stored);
    if (state === null) throw failure("CORRUPT", `the state of feed ${name} cannot be read`);
    if (isDeletedNamespace(this.#deps.topology, state.namespace))
      throw failure("INVALID", `the namespace of feed ${name} was deleted; drop the feed`);
    if (state.namespace !== namespace)
      throw failure("INVALID", `feed ${name} belongs to another namespace; select that namespace first`);
    return state;
  }

  *#list(name: string, region: string, isListed: boolean): Task {
    const change = { kind: "reader", name: FEED_PREFIX + name, region, isListed } as const;
    const [code, text] = yield* wait<[OutcomeCode, string]>((resume) =>
      this.#deps.changes.changeMembers(change, CHANGE_MS, (...outcome) => resume(outcome)),
    );
    if (code !== "OK") throw failure(code, text);
  }

  get #region(): string {
    return memberOf(this.#deps.topology, this.#deps.self)?.region ?? "";
  }
}

function partsOf(cursor: string): [generation: number, session: number, number: number] {
  const [, generation, session, number] = CURSOR.exec(cursor) ?? [];
  if (generation === undefined)
    throw new TaskError("INVALID", "invalid feed cursor; pass the cursor from the last reply");
  return [Number(generation), Number(session), Number(number)];
}
