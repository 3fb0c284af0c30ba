/**
 * A sorted table of counters, packed into one typed array. A member has one for each slot, so an object or a
 * map entry for each row would take more memory than small records do.
 *
 * A row is identified by a namespace and a group, and counts keys and bytes. It takes 8 bytes, or 16 or 32
 * once a number in the table needs more bits. A row whose counters are both 0 is removed.
 */
import type { ByteReader } from "../../base/byte-reader.ts";
import type { ByteWriter } from "../../base/byte-writer.ts";
import type { NamespaceId } from "../../model/namespace.ts";

type Cells = Uint16Array | Uint32Array | Float64Array;

const COLUMNS = 4;
const NO_CELLS = new Uint16Array(0);

export class CountTable {
  #cells: Cells = NO_CELLS;
  #rows = 0;

  get rows(): number {
    return this.#rows;
  }

  get memoryBytes(): number {
    return this.#cells.byteLength;
  }

  namespace(row: number): NamespaceId {
    return this.#cells[COLUMNS * row] ?? 0;
  }

  group(row: number): number {
    return this.#cells[COLUMNS * row + 1] ?? 0;
  }

  keys(row: number): number {
    return this.#cells[COLUMNS * row + 2] ?? 0;
  }

  bytes(row: number): number {
    return this.#cells[COLUMNS * row + 3] ?? 0;
  }

  /** The first row that does not sort before this namespace and group; `rows` if there is none. */
  seek(namespace: NamespaceId, group = 0): number {
    let low = 0;
    for (let high = this.#rows; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.namespace(middle) - namespace || this.group(middle) - group) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** The row of this namespace and group; -1 if there is none, for which all columns read as 0. */
  find(namespace: NamespaceId, group: number): number {
    const row = this.seek(namespace, group);
    return this.#isRowOf(row, namespace, group) ? row : -1;
  }

  add(namespace: NamespaceId, group: number, keys: number, bytes: number): void {
    const row = this.seek(namespace, group);
    if (!this.#isRowOf(row, namespace, group)) this.#insert(row, namespace, group);
    this.#set(COLUMNS * row + 2, this.keys(row) + keys);
    this.#set(COLUMNS * row + 3, this.bytes(row) + bytes);
    if (this.keys(row) === 0 && this.bytes(row) === 0) this.remove(row, row + 1);
  }

  /** Removes the rows in `[from, to)`. */
  remove(from: number, to: number): void {
    this.#cells.copyWithin(COLUMNS * from, COLUMNS * to, COLUMNS * this.#rows);
    this.#rows -= to - from;
    if (this.#cells.length > 2 * roomFor(this.#rows)) this.#cells = this.#cells.slice(0, roomFor(this.#rows));
  }

  /** Layout: number of rows u32, bytes of each cell u8, then the cells (little-endian). */
  write(out: ByteWriter): void {
    const { buffer, BYTES_PER_ELEMENT: cellBytes } = this.#cells;
    out.u32(this.#rows);
    out.u8(cellBytes);
    out.bytes(new Uint8Array(buffer, 0, COLUMNS * this.#rows * cellBytes));
  }

  static read(from: ByteReader): CountTable {
    const table = new CountTable();
    const [rows, cellBytes] = [from.u32(), from.u8()];
    const stored = from.bytes(COLUMNS * rows * cellBytes);
    if (cellBytes !== 2 && cellBytes !== 4 && cellBytes !== 8) from.fail();
    if (from.failed) return table;
    table.#rows = rows;
    table.#cells = newCells(cellBytes, COLUMNS * rows);
    new Uint8Array(table.#cells.buffer).set(stored);
    return table;
  }

  #isRowOf(row: number, namespace: NamespaceId, group: number): boolean {
    return row < this.#rows && this.namespace(row) === namespace && this.group(row) === group;
  }

  #insert(row: number, namespace: NamespaceId, group: number): void {
    const [at, end] = [COLUMNS * row, COLUMNS * this.#rows++];
    if (end === this.#cells.length) this.#reallocate(this.#cells.BYTES_PER_ELEMENT, roomFor(this.#rows));
    this.#cells.copyWithin(at + COLUMNS, at, end).fill(0, at, at + COLUMNS);
    this.#set(at, namespace);
    this.#set(at + 1, group);
  }

  /** Widens the cells until the value fits. The widest also hold a negative count after a fault. */
  #set(at: number, value: number): void {
    this.#cells[at] = value;
    if (this.#cells[at] === value || this.#cells instanceof Float64Array) return;
    this.#reallocate(2 * this.#cells.BYTES_PER_ELEMENT, this.#cells.length);
    this.#set(at, value);
  }

  #reallocate(cellBytes: number, length: number): void {
    const cells = newCells(cellBytes, length);
    cells.set(this.#cells);
    this.#cells = cells;
  }
}

/** The number of cells to allocate for so many rows, so that the next few need no allocation. */
function roomFor(rows: number): number {
  return COLUMNS * (rows + 1 + (rows >>> 3));
}

function newCells(cellBytes: number, length: number): Cells {
  return new (cellBytes === 2 ? Uint16Array : cellBytes === 4 ? Uint32Array : Float64Array)(length);
}
