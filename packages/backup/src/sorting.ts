/**
 * Sorts a log by storage key in a fixed amount of memory, with an external merge sort (Knuth, volume 3,
 * section 5.4). Dividing the log by slots would not do: at a petabyte, a single slot holds 61 GB, and a
 * popular hash tag can fill one slot of any cluster.
 */
import {
  ByteWriter,
  type Bytes,
  type JournalChange,
  type Task,
  assert,
  compareBytes,
  readChanges,
  wait,
  writeChange,
} from "@kvorum/core/for-backup";

/** Temporary storage for what does not fit into memory. All tasks throw `TaskError`. */
export interface Spill {
  /** Bytes of the log that are sorted in memory at a time. A replay's other buffers are fractions of it. */
  readonly memoryBytes: number;
  create(): Task<SpillFile>;
}

/** A sequence of pieces, which is first written and then read once. */
export interface SpillFile {
  /** `piece` may change afterward. */
  append(piece: Bytes): Task;
  /** Returns the next piece. After the last one, it removes the file and returns null. */
  read(): Task<Bytes | null>;
}

export interface Keyed {
  readonly storageKey: Bytes;
}

/** Returns the next few items of a sorted sequence, or null after the last. */
export type Pieces<Item> = () => Task<readonly Item[] | null>;

/** This many files of similar size are merged into one, so their number grows only logarithmically. */
const FAN_IN = 32;
/** A merge holds one piece of each file in memory. */
const PIECES_PER_MEMORY = 4 * FAN_IN;

function byKey(one: Keyed, other: Keyed): number {
  return compareBytes(one.storageKey, other.storageKey);
}

/** Reads a sorted sequence up to one key after the other. */
export class Cursor<Item extends Keyed> {
  readonly #pieces: Pieces<Item>;
  /** Null after the last piece. */
  #piece: readonly Item[] | null = [];
  #at = 0;

  constructor(pieces: Pieces<Item>) {
    this.#pieces = pieces;
  }

  /** Loads the next piece if necessary, and returns the last item in memory; null at the end. */
  *load(): Task<Item | null> {
    for (; this.#piece?.length === this.#at; this.#at = 0) this.#piece = yield* this.#pieces();
    return this.#piece?.at(-1) ?? null;
  }

  /** Moves the items in memory to `out` for as long as they pass the test. */
  takeWhile(passes: (item: Item) => boolean, out: Item[]): void {
    for (
      let item = this.#piece?.[this.#at];
      item !== undefined && passes(item);
      item = this.#piece?.[++this.#at]
    )
      out.push(item);
  }

  /** The items before the storage key `end`. */
  before(end: Bytes): Pieces<Item> {
    return () => this.#takeBefore(end);
  }

  *#takeBefore(end: Bytes): Task<Item[] | null> {
    const items: Item[] = [];
    yield* this.load();
    this.takeWhile(({ storageKey }) => compareBytes(storageKey, end) < 0, items);
    return items.length === 0 ? null : items;
  }
}

/** Merges sorted sequences. Equal keys that are in memory together keep the order of their sequences. */
export function merged<Item extends Keyed>(sequences: readonly Pieces<Item>[]): Pieces<Item> {
  const cursors = sequences.map((pieces) => new Cursor(pieces));
  return function* () {
    // No sequence can still bring an item before the end of the piece that ends first.
    let bound: Item | null = null;
    for (const cursor of cursors) {
      const last = yield* cursor.load();
      if (last !== null && (bound === null || byKey(last, bound) < 0)) bound = last;
    }
    if (bound === null) return null;
    const [end, items] = [bound, new Array<Item>()];
    for (const cursor of cursors) cursor.takeWhile((item) => byKey(item, end) <= 0, items);
    assert(items.length > 0, "each step of a merge uses up a piece");
    return items.sort(byKey);
  };
}

export class LogSorter {
  readonly #spill: Spill;
  #buffer = new ByteWriter();
  /** The sorted files, by the number of merges that their contents have gone through. */
  readonly #levels: SpillFile[][] = [];

  constructor(spill: Spill) {
    this.#spill = spill;
  }

  /** Copies the changes. Throws `TaskError`. */
  *add(changes: Iterable<JournalChange>): Task {
    for (const change of changes) {
      writeChange(this.#buffer, change, change.storageKey, change.record);
      if (this.#buffer.length >= this.#spill.memoryBytes) yield* this.#store(this.#takeBuffer(), 0);
    }
  }

  /** All changes that were added, in the order of their keys. */
  sorted(): Pieces<JournalChange> {
    return merged([...this.#levels.splice(0).flat().map(changesIn), this.#takeBuffer()]);
  }

  #takeBuffer(): Pieces<JournalChange> {
    const changes = [...readChanges(this.#buffer.view())].sort(byKey);
    const perPiece = Math.ceil(
      (changes.length * this.#spill.memoryBytes) / PIECES_PER_MEMORY / this.#buffer.length,
    );
    this.#buffer = new ByteWriter();
    let at = 0;
    return () => wait((resume) => resume(at < changes.length ? changes.slice(at, (at += perPiece)) : null));
  }

  *#store(pieces: Pieces<JournalChange>, level: number): Task {
    const file = yield* this.#spill.create();
    const out = new ByteWriter();
    for (let changes = yield* pieces(); changes !== null; changes = yield* pieces())
      for (const change of changes) {
        writeChange(out, change, change.storageKey, change.record);
        if (out.length < this.#spill.memoryBytes / PIECES_PER_MEMORY) continue;
        yield* file.append(out.view());
        out.reset();
      }
    if (out.length > 0) yield* file.append(out.view());
    const files = (this.#levels[level] ??= []);
    if (files.push(file) === FAN_IN) yield* this.#store(merged(files.splice(0).map(changesIn)), level + 1);
  }
}

function changesIn(file: SpillFile): Pieces<JournalChange> {
  return function* () {
    const piece = yield* file.read();
    return piece === null ? null : [...readChanges(piece)];
  };
}
