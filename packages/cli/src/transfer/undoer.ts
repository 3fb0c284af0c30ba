/**
 * Writes the earlier values of keys back to a live cluster, without overwriting what clients write meanwhile.
 *
 * A conditional write guards against such writes, but would make a plain key global. So a plain key is
 * written with the context that was read, and is then read again. If a client's write has raced with the
 * undo, the undo gives way to it.
 *
 * Conditional writes are used under `strong` and `merge`, for a delete, and for a key that is or was global.
 * Under `siblings`, a write that has raced is a sibling or a tombstone, and the undo deletes its own
 * versions, with a context that names only those. Under `lww`, such a write has lost and is in the ledger, so
 * the undo writes it back, and checks that write in the same way.
 */
import {
  type FollowedNamespace,
  POLICIES,
  type Version,
  contextMaxClock,
  contextOf,
  dotText,
  isDecodable,
  isTokenOfJoin,
  keyOfRecordKey,
  msOfHlc,
  namespaceOfRecordKey,
  narrowedToken,
} from "@kvorum/core";
import {
  LOST_SIBLINGS,
  type Omissions,
  type Replayed,
  UNDECODABLE,
  storableValues,
  undoOf,
} from "@kvorum/backup";
import type { Words } from "../client/connection.ts";
import type { RegionLink } from "../client/region-link.ts";
import { ReplyMap } from "../client/reply-map.ts";
import { shownBytes } from "../output/printable.ts";
import { Failure } from "../shell/failure.ts";
import { type Value, callIn, inNamespace, namingKey, putCommand, valueOf } from "./key-writer.ts";
import { SpaceGate, diskBytesOf } from "./space-gate.ts";

const BATCH_KEYS = 128;
const BATCHES_AT_ONCE = 4;

const RACED_AND_LOST =
  "were written by a client during the undo, which replaced a value that is too large for the conflict ledger";

export const EXAMPLES_MAX = 20;
const KEY_CHARS_MAX = 80;

/** A namespace with its current policy, and a link to a region that serves it. */
export interface LinkedNamespace extends FollowedNamespace {
  readonly link: RegionLink;
}

interface Change {
  readonly key: Buffer;
  /** The values to write, oldest first: the earlier ones, or a client's value if `isRaced`. */
  wanted: readonly Value[];
  readonly after: readonly Version[];
  /** The hybrid clock of the newest write that the undo knows. Later ones have raced with it. */
  knownClock: number;
  readonly isChangedSince: boolean;
  /** True if `wanted` is only the newest of the key's earlier values. */
  readonly losesSiblings: boolean;
  isConditional: boolean;
  /** True once the undo has won against a client's write under `lww`, which it then has to write back. */
  isRaced: boolean;
  /** Set once a write has been sent: the context of the values that it replaces. */
  context?: string;
}

type Outcome = "restored" | "deleted" | "already" | "left";

/** A key as KV.GET has returned it. */
interface KeyRead {
  readonly change: Change;
  readonly current: ReturnType<ReplyMap["values"]>;
  readonly context: string;
  readonly hasTombstone: boolean;
}

export class Undoer {
  /** Whether any write may have reached the cluster. */
  hasSent = false;
  readonly #sources: readonly LinkedNamespace[];
  readonly #writes: boolean;
  readonly counts: Record<Outcome, number> = { restored: 0, deleted: 0, already: 0, left: 0 };
  /** The first keys that were reverted or deleted, as lines for the operator. */
  readonly examples: string[] = [];
  readonly #omissions: Omissions;
  readonly #gates = new Map<string, SpaceGate>();

  constructor(sources: readonly LinkedNamespace[], writes: boolean, omissions: Omissions) {
    this.#omissions = omissions;
    this.#sources = sources;
    this.#writes = writes;
  }

  async take(keys: readonly Pick<Replayed["keys"][number], "key" | "records">[]): Promise<void> {
    for (const source of this.#sources) {
      const { id, name, policy, firstPolicy, link } = source;
      const nowMs = link.nowMs();
      const changes = keys.flatMap(({ key, records }): Change[] => {
        if (namespaceOfRecordKey(key) !== id) return [];
        const isKnown = records.slice(0, 2).every(isDecodable);
        if (!isKnown) this.#omissions.addKey(UNDECODABLE, name, keyOfRecordKey(key));
        const undo = isKnown ? undoOf(records, firstPolicy, nowMs) : null;
        if (undo === null) return [];
        // The policy may have been changed since to one that has no siblings.
        const before = storableValues(undo.before, policy);
        const change = {
          key: Buffer.from(keyOfRecordKey(key)),
          wanted: before.map(valueOf),
          after: undo.after,
          knownClock: contextMaxClock(contextOf(records[1] ?? null)),
          isChangedSince: undo.isChangedSince,
          losesSiblings: before.length < undo.before.length,
          isConditional: needsCondition(source, before, undo.after),
          isRaced: false,
        };
        return [change];
      });
      const work = async (): Promise<void> => {
        while (changes.length > 0) {
          const batch = new Set(changes.splice(-BATCH_KEYS));
          while (batch.size > 0) await link.withRetries(() => this.#advance(source, batch));
        }
      };
      await Promise.all(Array.from({ length: BATCHES_AT_ONCE }, work));
    }
  }

  /**
   * Reads the keys, sends the writes that they need, and removes finished changes from `batch`. A retry
   * rereads the rest, so nothing is written twice.
   */
  async #advance(source: LinkedNamespace, batch: Set<Change>): Promise<void> {
    const { link, name } = source;
    const call = (commands: readonly Words[]) =>
      link.atAny((connection) => inNamespace(connection, name, commands));
    const end = (change: Change, outcome: Outcome): void => {
      batch.delete(change);
      this.#count(name, change, change.isRaced ? "left" : outcome);
    };
    const changes = [...batch];
    const answers = await call(changes.map(({ key }) => ["KV.GET", key]));
    const reads = changes.map((change, at): KeyRead => {
      const answer = answers[at];
      if (answer instanceof Failure) throw answer;
      const state = new ReplyMap(answer, "the key");
      const hasTombstone = state.number("tombstones") > 0;
      return { change, current: state.values(), context: state.text("context"), hasTombstone };
    });
    if (POLICIES[source.policy].conflicts === "dropped") await this.#findLosers(source, reads);
    const due: { change: Change; commands: Words[] }[] = [];
    for (const read of reads) {
      const { change } = read;
      const commands = commandsFor(read, link.nowMs());
      if (typeof commands === "string") end(change, commands);
      else if (this.#writes) due.push({ change, commands });
      else end(change, doneAs(change));
    }
    if (due.length === 0) return;
    const space = this.#gates.get(name) ?? new SpaceGate(link, name);
    this.#gates.set(name, space);
    await space.admit(due.reduce((sum, { change }) => sum + diskBytesOf(change.key, change.wanted), 0));
    this.hasSent = true;
    const replies = await call(due.flatMap(({ commands }) => commands.slice(0, 1)));
    for (const [at, { change, commands }] of due.entries()) {
      const reply = replies[at];
      if (reply instanceof Failure && reply.code === "CONDITION") end(change, "left");
      else {
        const [failure] = [
          reply,
          ...(reply instanceof Failure || commands.length === 1 ? [] : await call(commands.slice(1))),
        ].filter((each) => each instanceof Failure);
        if (failure !== undefined) throw namingKey(failure, change.key);
        if (change.isConditional) end(change, doneAs(change));
      }
    }
  }

  /**
   * Under `lww`, makes a client's write the wanted state of its key if it has lost to a write of the undo.
   */
  async #findLosers({ link, name }: LinkedNamespace, reads: readonly KeyRead[]): Promise<void> {
    const written = new Map(reads.flatMap((read) => ownValues(read).map(({ dot }) => [dot, read] as const)));
    if (written.size === 0) return;
    const sinceMs = msOfHlc(Math.min(...[...written.keys()].map(clockOf)));
    const losers = new Map<KeyRead, ReplyMap>();
    for (const entry of await conflictsSince(link, name, sinceMs)) {
      const read = written.get(entry.text("winner"));
      if (read === undefined || !entry.bytes("key").equals(read.change.key)) continue;
      const rival = losers.get(read);
      const newestClock = rival === undefined ? read.change.knownClock : clockOf(rival.text("dot"));
      if (clockOf(entry.text("dot")) > newestClock) losers.set(read, entry);
    }
    for (const [{ change, context }, entry] of losers) {
      change.isRaced = true;
      change.knownClock = clockOf(entry.text("dot"));
      if (entry.isNull("value")) {
        this.#omissions.addKey(RACED_AND_LOST, name, change.key);
        continue;
      }
      const value = {
        type: entry.valueType(),
        value: entry.bytes("value"),
        expiryMs: entry.number("expires_ms"),
      };
      change.isConditional = entry.text("version") === "tombstone";
      change.wanted = change.isConditional ? [] : [value];
      change.context = context;
    }
  }

  #count(namespace: string, { key, isChangedSince, losesSiblings }: Change, outcome: Outcome): void {
    const omit = (reason: string): void => this.#omissions.addKey(reason, namespace, key);
    // The archive shows no later write, so a key with its earlier value has yet to get the change.
    if (outcome === "already" && !isChangedSince)
      return omit(
        "need another --undo later, because the writes to undo have not arrived in this region yet",
      );
    this.counts[outcome]++;
    if ((outcome === "restored" || outcome === "deleted") && this.examples.length < EXAMPLES_MAX)
      this.examples.push(
        `${outcome === "deleted" ? "delete" : "revert"} ${shownBytes(key, KEY_CHARS_MAX)} (${namespace})`,
      );
    if (outcome === "restored" && losesSiblings) omit(LOST_SIBLINGS);
    if (outcome === "left") omit("were skipped because they changed again after this period");
  }
}

/** The conflict ledger of every release, including 1.0.0-rc.3, keeps values of this size in full. */
const LEDGER_VALUE_BYTES = 64 * 1024;

/**
 * A key that is or was global is written conditionally. So is a delete, which leaves a key plain. Under
 * `lww`, a key with large values is too, because the conflict ledger could not return a racing one.
 */
function needsCondition(
  { policy }: LinkedNamespace,
  before: readonly Version[],
  after: readonly Version[],
): boolean {
  const { hasPlainWrites, conflicts } = POLICIES[policy];
  const bytesMax = conflicts === "dropped" ? LEDGER_VALUE_BYTES : Infinity;
  return (
    !hasPlainWrites ||
    before.length === 0 ||
    [...before, ...after].some(({ base, value }) => base !== undefined || value.length > bytesMax)
  );
}

/** The writes that bring a key closer to its wanted state, or why it needs none. */
function commandsFor(read: KeyRead, nowMs: number): Words[] | Outcome {
  const { change, current, context, hasTombstone } = read;
  const { key, wanted, isConditional, context: earlier } = change;
  if (isUntouched(read)) {
    change.context = context;
    const [oldest, ...others] = wanted;
    const guard = isConditional ? "IFCONTEXT" : "CONTEXT";
    if (oldest === undefined) return [["KV.DEL", key, guard, context]];
    return [
      putCommand(key, oldest, guard, context),
      ...others.map((value) => putCommand(key, value, "CONTEXT", context)),
    ];
  }
  const own = ownValues(read);
  // The context of the undo's writes covered every version that was read, so any other one has raced.
  if (own.length > 0 && (own.length < current.length || hasTombstone)) {
    const others = current.filter((value) => !own.includes(value)).map(({ dot }) => dot);
    change.isRaced = true;
    return [["KV.DEL", key, "CONTEXT", narrowedToken(context, (dot) => !others.includes(dotText(dot)))]];
  }
  const lacking = wanted.filter(
    (value) => (value.expiryMs === 0 || value.expiryMs > nowMs) && !includes(current, value),
  );
  const isBack = current.every((value) => includes(wanted, value));
  // An earlier attempt of this run was interrupted between two siblings.
  if (isBack && lacking.length > 0 && current.length > 0 && earlier !== undefined && !change.isRaced)
    return lacking.map((value) => putCommand(key, value, "CONTEXT", earlier));
  if (!isBack || lacking.length > 0) return "left";
  return earlier === undefined ? "already" : doneAs(change);
}

/** Whether the key has exactly the values that the undo is to replace. */
function isUntouched({ change, current, context }: KeyRead): boolean {
  const { after, isChangedSince, isConditional, isRaced, context: earlier } = change;
  if (isRaced) return context === earlier;
  // Only the context shows that a client has deleted the key again since the undo's write.
  if (!isConditional && earlier !== undefined && context !== earlier) return false;
  if (isChangedSince || current.length !== after.length) return false;
  if (after[0]?.merge !== undefined) return isTokenOfJoin(context, after.toReversed());
  return after.every(({ dot, expiryMs }) =>
    current.some((each) => each.dot === dotText(dot) && each.expiryMs === expiryMs),
  );
}

/**
 * The values that the undo's plain writes have added. A reply may have been lost, so their content counts.
 */
function ownValues({ change, current }: KeyRead): KeyRead["current"] {
  if (change.isConditional || change.context === undefined) return [];
  return current.filter(
    (value) => includes(change.wanted, value) && !change.after.some(({ dot }) => dotText(dot) === value.dot),
  );
}

function includes(values: readonly Value[], { type, value, expiryMs }: Value): boolean {
  return values.some((each) => each.type === type && each.expiryMs === expiryMs && each.value.equals(value));
}

/** The entries of a namespace's conflict ledger from `sinceMs` on, and possibly some older ones. */
async function conflictsSince(link: RegionLink, namespace: string, sinceMs: number): Promise<ReplyMap[]> {
  const entries: ReplyMap[] = [];
  for (let from: string[] = []; ;) {
    const reply = await callIn(link, namespace, ["KV.CONFLICTS", "NAMESPACE", namespace, ...from]);
    const page = new ReplyMap(reply, "the conflicts");
    const cursor = page.text("cursor");
    entries.push(...page.maps("conflicts"));
    // A page can be empty, so only the cursor, which begins with a hybrid clock, tells how far it has come.
    if (cursor === "" || msOfHlc(Number.parseInt(cursor, 10)) < sinceMs) return entries;
    from = ["CURSOR", cursor];
  }
}

/** The hybrid clock in the text of a dot. */
function clockOf(dot: string): number {
  return Number(dot.slice(dot.lastIndexOf(".") + 1));
}

function doneAs({ wanted }: Change): "restored" | "deleted" {
  return wanted.length === 0 ? "deleted" : "restored";
}
