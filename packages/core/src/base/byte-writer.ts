/** Growable output buffer, the counterpart of `ByteReader`. Numbers are unsigned and big-endian. */
import { assert } from "./assert.ts";
import { type Bytes, copyBytes } from "./bytes.ts";

/** A destination that values can be appended to. */
export type ByteOutput = Pick<ByteWriter, "u8" | "u16" | "u32" | "u64" | "bytes">;

export class ByteWriter {
  #bytes: Bytes;
  #end = 0;

  /** `space` is the initial capacity in bytes, or a buffer to write into for as long as it suffices. */
  constructor(space: number | Bytes = 256) {
    this.#bytes = typeof space === "number" ? new Uint8Array(space) : space;
  }

  get length(): number {
    return this.#end;
  }

  reset(): void {
    this.#end = 0;
  }

  /** Returns the content as a view, valid until the writer is next changed. */
  view(): Bytes {
    return this.#bytes.subarray(0, this.#end);
  }

  copy(): Bytes {
    return copyBytes(this.view());
  }

  u8(value: number): void {
    assert(value >= 0 && value <= 0xff, "a u8 is 0 .. 255");
    const at = this.#grow(1);
    this.#bytes[at] = value;
  }

  u16(value: number): void {
    assert(value >= 0 && value <= 0xffff, "a u16 is 0 .. 65,535");
    const at = this.#grow(2);
    this.#bytes[at] = value >>> 8;
    this.#bytes[at + 1] = value;
  }

  u32(value: number): void {
    assert(value >= 0 && value <= 0xffff_ffff, "a u32 is 0 .. 2^32 - 1");
    const at = this.#grow(4);
    const bytes = this.#bytes;
    bytes[at] = value >>> 24;
    bytes[at + 1] = value >>> 16;
    bytes[at + 2] = value >>> 8;
    bytes[at + 3] = value;
  }

  /** Writes a non-negative safe integer as eight bytes. */
  u64(value: number): void {
    assert(value >= 0 && value <= Number.MAX_SAFE_INTEGER, "a u64 must be a non-negative safe integer");
    this.u32(Math.floor(value / 0x1_0000_0000));
    this.u32(value >>> 0);
  }

  bytes(bytes: Bytes): void {
    const at = this.#grow(bytes.length);
    this.#bytes.set(bytes, at);
  }

  /** Overwrites four bytes written before, such as a length or a checksum that is known only at the end. */
  patchU32(at: number, value: number): void {
    assert(at >= 0 && at + 4 <= this.#end, "a patch must be within the written bytes");
    const end = this.#end;
    this.#end = at;
    this.u32(value);
    this.#end = end;
  }

  /** Reserves `count` bytes at the end, growing the buffer if needed, and returns their offset. */
  #grow(count: number): number {
    const at = this.#end;
    const end = at + count;
    if (end > this.#bytes.length) {
      const grown = new Uint8Array(Math.max(end, this.#bytes.length * 2));
      grown.set(this.#bytes.subarray(0, at));
      this.#bytes = grown;
    }
    this.#end = end;
    return at;
  }
}

/** Measures how many bytes a `ByteWriter` would get. */
export class ByteCounter implements ByteOutput {
  length = 0;

  u8(): void {
    this.length += 1;
  }

  u16(): void {
    this.length += 2;
  }

  u32(): void {
    this.length += 4;
  }

  u64(): void {
    this.length += 8;
  }

  bytes(bytes: Bytes): void {
    this.length += bytes.length;
  }
}
