/**
 * One worker of a restore. It fills its slots of the namespaces with their keys as of a point in time, using
 * ordinary writes, so the target may have any size (design/backup.md#restoring).
 *
 * The target must be empty, or hold only what an earlier run of the same restore has written. A note in the
 * cluster records that run's progress, but is not trusted: a repeated restore first compares the whole target
 * with the archive, and writes nothing if anyone else has added, changed or deleted a key. It then writes
 * every key that the target lacks, regardless of the note.
 */
import {
  type Bytes,
  EMPTY_BYTES,
  POLICIES,
  type Row,
  type SlotRange,
  type Task,
  TaskError,
  type Version,
  assert,
  bucketStart,
  bytesEqual,
  copyBytes,
  digest16,
  hashOfRecordKey,
  hex,
  isDecodable,
  isRecordKey,
  keyOfRecordKey,
  latin1Decode,
  namespaceEnd,
  namespaceOfRecordKey,
  slotOfRecordKey,
  slotStart,
  utf8Encode,
} from "@kvorum/core/for-backup";
import type { Archive } from "./archive.ts";
import { type BackupCatalog, endMsOf } from "./catalog.ts";
import type { RestoreSelection } from "./restore-selection.ts";
import type { Omissions } from "./omissions.ts";
import { LATEST, groupsOf, sourcesSince } from "./plan.ts";
import { type KeyRecords, type Replayed, replay, shareBefore } from "./replay.ts";
import type { Spill } from "./sorting.ts";
import { type TargetNamespace, type TargetPages, TargetReader } from "./target-reader.ts";
import { combinationsOf, includes, liveValues, storableValues } from "./values.ts";

type Readers = readonly (readonly [sourceId: number, TargetReader])[];

/** The desired state of a key. Multiple values are siblings, oldest first. An empty list deletes the key. */
export interface RestoredKey {
  readonly key: Bytes;
  readonly values: readonly Version[];
}

/** The cluster that is restored into. Every task throws `TaskError`. */
export interface RestoreTarget extends TargetPages {
  /** The cluster's time, in ms since 1970. */
  nowMs(): number;
  namespaces(): Task<readonly TargetNamespace[]>;
  /** Queues writes. A key that the cluster refuses is added to the restore's omissions. */
  write(namespace: TargetNamespace, keys: readonly RestoredKey[]): Task;
  /** Waits for all queued writes, and returns the number of keys that were refused so far. */
  flush(): Task<number>;
  /** An empty text stands for no note. */
  note(name: string): Task<string>;
  /** Replaces a note if it is `before`, and returns what it is afterward. */
  replaceNote(name: string, before: string, after: string): Task<string>;
}

/** The data to restore. All workers get the same plan, except for its slots. */
export interface RestorePlan {
  readonly archiveId: string;
  readonly catalog: BackupCatalog;
  readonly choice: RestoreSelection;
  /** A time, or `LATEST`. */
  readonly instant: number;
  /** The namespace to fill, if it is not the one of the same name. */
  readonly into: string | null;
  readonly prefix: Bytes;
  readonly slots: SlotRange;
}

export interface RestoreDeps extends RestorePlan {
  readonly archive: Archive;
  readonly target: RestoreTarget;
  readonly spill: Spill;
  readonly omissions: Omissions;
  /** The minimum interval between progress updates. */
  readonly noteEveryMs: number;
  readonly keyText: (key: Bytes) => string;
  /** `share` goes from 0 to 1, once while checking and once while writing. */
  readonly onProgress: (share: number) => void;
}

export interface ProgressNote {
  readonly instant: number;
  /** The first run had all writes until this time. A later run of `LATEST` may find newer ones. */
  readonly sinceMs: number;
  /** The finished share of the work, from 0 to 1, and the number of groups of namespaces in it. */
  readonly done: number;
  readonly groups: number;
  /** The keys of that share that the cluster has refused. */
  readonly refused: number;
  /** The `#extent` of the archive from which that share was written. */
  readonly extent: number;
  /** 1 if the archive lacked data for the first run, and otherwise 0. */
  readonly wasIncomplete: number;
}

/** `group` is the index of the group of namespaces that is being restored. */
type Progress = Pick<ProgressNote, "done" | "groups"> & { readonly group: number };

/** The namespaces of the target, by their IDs in the archive. */
type Targets = ReadonlyMap<number, TargetNamespace>;

export interface FoundKey {
  readonly namespace: TargetNamespace;
  readonly key: Bytes;
}

export interface WriteOrder {
  /** The result of the worker's check. */
  readonly note: ProgressNote;
  readonly isResumed: boolean;
  readonly targets: Targets;
}

export interface RestoreCounts {
  /** Keys that were written, that the cluster had already, and that have expired since the instant. */
  written: number;
  present: number;
  expired: number;
}

/** A key that the archive or the target has. */
interface Pair extends FoundKey {
  readonly slot: number;
  /** The archived values at the restore point, and the subset to write to the target. */
  readonly archived: readonly Version[];
  readonly wanted: readonly Version[];
  readonly found: readonly Version[];
  /** True if the target has a value that no run of this restore can have written. */
  readonly isForeign: boolean;
  /** True if every run of this restore had a value to write. */
  readonly wasAlwaysWanted: boolean;
}

export class Restore {
  readonly #deps: RestoreDeps;
  readonly #noteName: string;
  /** The sum of the times at which the streams end. It changes when the archive grows. */
  readonly #extent: number;
  #targets: Targets = new Map();
  readonly counts: RestoreCounts = { written: 0, present: 0, expired: 0 };

  constructor(deps: RestoreDeps) {
    const { archiveId, choice, into, prefix, slots } = deps;
    assert(into === null || choice.namespaces.length === 1, "only one namespace is restored into another");
    const names = choice.namespaces.map(({ id, name }) => `${id}:${into ?? name}`).join();
    const what = `${archiveId} ${names} ${slots.first}-${slots.last} ${hex(prefix)}`;
    this.#deps = deps;
    this.#extent = deps.catalog.streams.reduce((sum, stream) => sum + endMsOf(stream), 0);
    this.#noteName = `restore ${hex(digest16(utf8Encode(what)))}`;
  }

  /**
   * Writes no key. `first` is the first key of the whole target. Throws `TaskError`, with the code `NOTEMPTY`
   * if the target contains keys that this restore did not write.
   */
  *check(first: FoundKey | null): Task<ProgressNote> {
    const { target, choice, instant } = this.#deps;
    // Read the note after the keys, because another process writes its notes before any key.
    let text = yield* target.note(this.#noteName);
    if (first === null) {
      const note = {
        instant,
        sinceMs: choice.completeMs,
        done: 0,
        groups: 0,
        refused: 0,
        extent: 0,
        wasIncomplete: Number(!choice.isComplete),
      };
      while (text !== noteText(note)) text = yield* target.replaceNote(this.#noteName, text, noteText(note));
      return note;
    }
    const earlier = parseNote(text);
    this.#targets = yield* existingTargets(this.#deps);
    if (earlier?.instant !== instant || this.#targets.size < choice.namespaces.length)
      throw this.#notEmpty(first, "it contains the key");
    yield* this.#compare(earlier);
    return earlier;
  }

  /** Throws unless the target is as the earlier runs have left it. */
  *#compare(note: ProgressNote): Task {
    const lacking = { count: 0 };
    const extent = this.#extent;
    // An archive that was incomplete can gain old writes, and what it had before cannot be reconstructed.
    const blame =
      note.wasIncomplete === 1
        ? "either the archive, which was incomplete, has gained data, or a client"
        : "a client";
    const notEmpty = (pair: Pair, text: string): TaskError =>
      this.#notEmpty(pair, `since the last run of this restore, ${blame} has ${text}`);
    const { slots } = this.#deps;
    yield* this.#scan(note, true, "comparing", (pairs, { group, groups }) => {
      for (const pair of pairs) {
        const doneWithSlot = (group + shareBefore(pair.slot + 1, slots)) / groups;
        const isPassed = note.done === 1 || (groups === note.groups && doneWithSlot <= note.done);
        if (pair.isForeign) throw notEmpty(pair, "written");
        // If the archive has grown, a key that the target lacks may be new in it.
        const wasWritten = note.extent === extent ? pair.archived.length > 0 : pair.wasAlwaysWanted;
        if (isPassed && pair.found.length === 0 && wasWritten && ++lacking.count > note.refused)
          throw notEmpty(pair, "deleted keys, such as");
      }
      return null;
    });
  }

  /** Throws `TaskError`. */
  *write({ note: begun, isResumed, targets }: WriteOrder): Task<RestoreCounts> {
    this.#targets = targets;
    const { target, omissions, noteEveryMs } = this.#deps;
    const { counts } = this;
    const noteName = this.#noteName;
    const extent = this.#extent;
    let note = begun;
    let notedMs = target.nowMs();
    function* write(pairs: readonly Pair[], { done, groups }: Progress): Task {
      const due = new Map<TargetNamespace, RestoredKey[]>();
      for (const { namespace, key, archived, wanted, found, isForeign } of pairs) {
        if (wanted.length < archived.length && wanted.length > 0)
          omissions.addKey(LOST_SIBLINGS, namespace.name, key);
        if (isForeign)
          omissions.addKey(
            "were written by a client during the restore and were not overwritten",
            namespace.name,
            key,
          );
        else if (found.length === wanted.length && wanted.every((each) => includes(found, each)))
          counts.present += wanted.length > 0 ? 1 : 0;
        else {
          if (!due.has(namespace)) due.set(namespace, []);
          due.get(namespace)?.push({ key, values: wanted });
          counts.written++;
        }
      }
      for (const [namespace, keys] of due) yield* target.write(namespace, keys);
      if (done < 1 && Math.abs(target.nowMs() - notedMs) < noteEveryMs) return;
      const next = { ...note, done, groups, extent, refused: yield* target.flush() };
      notedMs = target.nowMs();
      if (
        done >= note.done &&
        (yield* target.replaceNote(noteName, noteText(note), noteText(next))) === noteText(next)
      )
        note = next;
    }
    yield* this.#scan(begun, isResumed, "writing", write);
    return { ...counts, written: counts.written - (yield* target.flush()) };
  }

  /** Passes the keys of the archive and of the target to `visit`, batch by batch. */
  *#scan(
    { sinceMs }: ProgressNote,
    isResumed: boolean,
    phase: "comparing" | "writing",
    visit: (pairs: readonly Pair[], progress: Progress) => Task | null,
  ): Task {
    const { archive, catalog, choice, instant, slots, target, spill, onProgress } = this.#deps;
    const keepsLater = isResumed && instant === LATEST;
    const instants = keepsLater ? [sinceMs, LATEST] : [instant];
    const ids = choice.namespaces.map(({ id }) => id);
    const groups = groupsOf(catalog, ids, { fromMs: instants[0] ?? 0, toMs: instant });
    let done = 0;
    for (const [at, namespaces] of groups.entries()) {
      const readers = [...this.#targets]
        .filter(([id]) => namespaces.includes(id))
        .map(([id, namespace]) => [id, new TargetReader(target, namespace, slots)] as const);
      const pairsOf = (replayed: Replayed): Task<Pair[]> =>
        this.#pairsOf(replayed, readers, isResumed, phase);
      const options = {
        namespaces,
        slots,
        instants,
        keepsLater,
        ...(keepsLater && {
          sourcesOf: (shard: number) => sourcesSince(catalog, shard, namespaces[0] ?? 0, sinceMs),
        }),
        accepts: (key: Bytes) => this.#accepts(key),
      };
      yield* replay(archive, catalog, options, spill, function* (replayed) {
        const share = (at + replayed.share) / groups.length;
        assert(share >= done, "a restore visits the slots in order");
        done = share;
        const task = visit(yield* pairsOf(replayed), { done, group: at, groups: groups.length });
        if (task !== null) yield* task;
        onProgress(done);
        return true;
      });
    }
    assert(done === 1, "a restore visits all slots");
  }

  *#pairsOf(
    { keys, end }: Replayed,
    readers: Readers,
    isResumed: boolean,
    phase: "comparing" | "writing",
  ): Task<Pair[]> {
    const { target, choice, omissions } = this.#deps;
    const records = yield* this.#targetRows(readers, end);
    const nowMs = target.nowMs();
    const sources = new Map(choice.namespaces.map((source) => [source.id, source]));
    const pairOf = ({ key: storageKey, records: states, later }: KeyRecords): Pair => {
      const id = namespaceOfRecordKey(storageKey);
      const key = keyOfRecordKey(storageKey);
      const namespace = this.#targets.get(id);
      const source = sources.get(id);
      assert(namespace !== undefined && source !== undefined, "only chosen namespaces are replayed");
      const policy = source.firstPolicy;
      const name = records.size === 0 ? "" : `${namespace.id} ${latin1Decode(key)}`;
      const found = liveValues(records.get(name)?.value ?? null, namespace.policy, nowMs);
      records.delete(name);
      const newest = states.at(-1) ?? null;
      if (phase === "writing" && !isDecodable(newest)) omissions.addKey(UNDECODABLE, namespace.name, key);
      const archived = liveValues(newest, policy, Math.max(nowMs, choice.atMs));
      if (phase === "writing" && archived.length === 0 && liveValues(newest, policy, choice.atMs).length > 0)
        this.counts.expired++;
      const past = isResumed
        ? [states[0] ?? null, ...later].map((each) => liveValues(each, policy, nowMs))
        : [];
      // An earlier run may have written a join of several regions' records that no member has ever stored.
      const isFound = (values: readonly Version[]): boolean =>
        values.length === found.length && found.every((version) => includes(values, version));
      if (POLICIES[source.policy].conflicts === "joined" && !isFound(archived) && !past.some(isFound))
        for (const record of combinationsOf(states[0] ?? null, later)) {
          if (!isFound(liveValues(record, policy, nowMs))) continue;
          past.push(found);
          break;
        }
      return {
        namespace,
        key,
        slot: slotOfRecordKey(storageKey),
        archived,
        wanted: storableValues(archived, namespace.policy),
        found,
        isForeign: found.some((version) => ![archived, ...past].some((own) => includes(own, version))),
        wasAlwaysWanted: archived.length > 0 && past.every(({ length }) => length > 0),
      };
    };
    const pairs = keys.map(pairOf);
    for (const { key, value } of records.values()) {
      const namespace = [...this.#targets.values()].find((each) => each.id === namespaceOfRecordKey(key));
      assert(namespace !== undefined, "only target namespaces are read");
      const found = liveValues(value, namespace.policy, nowMs);
      if (found.length > 0)
        pairs.push({
          namespace,
          key: keyOfRecordKey(key),
          slot: slotOfRecordKey(key),
          archived: [],
          wanted: [],
          found,
          isForeign: true,
          wasAlwaysWanted: false,
        });
    }
    return pairs;
  }

  /** The target's rows up to the archive's storage key `end`, by namespace and key. */
  *#targetRows(readers: Readers, end: Bytes): Task<Map<string, Row>> {
    const records = new Map<string, Row>();
    for (const [sourceId, reader] of readers) {
      // A batch can end within a slot, where keys are ordered by namespace, and the target has other IDs.
      const bound = translated(end, sourceId, reader.namespace.id);
      for (let rows = yield* reader.next(bound); rows !== null; rows = yield* reader.next(bound))
        for (const row of rows.filter(({ key }) => this.#accepts(key)))
          records.set(`${reader.namespace.id} ${latin1Decode(keyOfRecordKey(row.key))}`, row);
    }
    return records;
  }

  #accepts(storageKey: Bytes): boolean {
    return hasPrefix(storageKey, this.#deps.prefix);
  }

  #notEmpty({ namespace, key }: FoundKey, text: string): TaskError {
    const { prefix, keyText } = this.#deps;
    const where = `namespace ${namespace.name}${prefix.length === 0 ? "" : ` under the prefix ${keyText(prefix)}`}`;
    return new TaskError("NOTEMPTY", `${where} is not empty: ${text} ${keyText(key)}; nothing was written`);
  }
}

type TargetOfPlan = RestorePlan & Pick<RestoreDeps, "target">;

export function* existingTargets({ target, choice, into }: TargetOfPlan): Task<Targets> {
  const existing = yield* target.namespaces();
  return new Map(
    choice.namespaces.flatMap(({ id, name }) =>
      existing.filter((namespace) => namespace.name === (into ?? name)).map((found) => [id, found] as const),
    ),
  );
}

export function* firstKeyIn(
  { target, slots, prefix }: TargetOfPlan,
  targets: Targets,
): Task<FoundKey | null> {
  const end = slotStart(slots.last + 1);
  for (const namespace of targets.values()) {
    const reader = new TargetReader(target, namespace, slots);
    for (let rows = yield* reader.next(end); rows !== null; rows = yield* reader.next(end))
      for (const { key, value } of rows)
        if (hasPrefix(key, prefix) && liveValues(value, namespace.policy, target.nowMs()).length > 0)
          return { namespace, key: keyOfRecordKey(key) };
  }
  return null;
}

/** The bound among the keys of `targetId` that corresponds to the bound `end` among those of `sourceId`. */
function translated(end: Bytes, sourceId: number, targetId: number): Bytes {
  if (!isRecordKey(end)) return end;
  const [slot, endId] = [slotOfRecordKey(end), namespaceOfRecordKey(end)];
  if (sourceId !== endId)
    return sourceId < endId ? namespaceEnd(slot, targetId) : bucketStart(slot, targetId, 0);
  const bound = copyBytes(end);
  bound.set(bucketStart(slot, targetId, hashOfRecordKey(end)));
  return bound;
}

/** The reason for keys whose siblings a target cannot hold. */
export const UNDECODABLE = "were skipped, because their records are corrupt and cannot be decoded";
export const LOST_SIBLINGS = "have siblings (concurrent values), of which only the newest was copied";

export function hasPrefix(storageKey: Bytes, prefix: Bytes = EMPTY_BYTES): boolean {
  return prefix.length === 0 || bytesEqual(keyOfRecordKey(storageKey).subarray(0, prefix.length), prefix);
}

const NOTE_FIELDS = ["instant", "sinceMs", "done", "groups", "refused", "extent", "wasIncomplete"] as const;

function noteText(note: ProgressNote): string {
  return NOTE_FIELDS.map((name) => note[name]).join(" ");
}

function parseNote(text: string): ProgressNote | null {
  const numbers = text.split(" ").map(Number);
  const note = Object.fromEntries(NOTE_FIELDS.map((name, at) => [name, numbers[at]])) as Record<
    keyof ProgressNote,
    number
  >;
  return noteText(note) === text ? note : null;
}
