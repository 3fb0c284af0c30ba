/**
 * The payload of DUMP and RESTORE: a type byte, the value as in an RDB file, the RDB version (u16) and a
 * CRC-64 of all that, both little-endian. Payloads come from clients, so every length is checked against the
 * limits before anything is allocated.
 */
import {
  type Bytes,
  type LiveValue,
  ITEMS_PER_FIELD,
  ITEM_EXTRA_BYTES,
  decodeItems,
  encodeItems,
} from "@kvorum/core";
import { fail } from "./key-command.ts";
import { ENTRY_US } from "./entries.ts";
import { Abort } from "./key-state.ts";
import { decodeScore, encodeScore } from "./scores.ts";
import { type CollectionType, type SizeLimits, maxCollectionBytes, isWellFormed } from "./stored-form.ts";

type Typed = Pick<LiveValue, "type" | "value">;
/** Called with the estimated CPU time of work before it is done, and may throw. */
type Charge = (us: number) => void;

/** The version of Redis 5 and 6, because Redis refuses newer ones than its own. Reading ignores it. */
const RDB_VERSION = 9;
/** The type bytes of the plain encodings. */
const RDB_TYPES = { string: 0, list: 1, set: 2, hash: 4, zset: 5 } as const;
/** The meaning of each type byte of a collection that can be read. */
const ENCODINGS: Readonly<
  Record<number, readonly [CollectionType, "plain" | "intset" | "listpack" | "quicklist"]>
> = {
  [RDB_TYPES.list]: ["list", "plain"],
  [RDB_TYPES.set]: ["set", "plain"],
  [RDB_TYPES.hash]: ["hash", "plain"],
  [RDB_TYPES.zset]: ["zset", "plain"],
  11: ["set", "intset"],
  16: ["hash", "listpack"],
  17: ["zset", "listpack"],
  18: ["list", "quicklist"],
  20: ["set", "listpack"],
};
const VERSION_BYTES = 2;
const CHECKSUM_BYTES = 8;
/** Bytes that are checksummed or decompressed in a microsecond. */
const BYTES_PER_US = 400;
const BAD_FORMAT = "ERR Bad data format";

/** Writes the plain encodings, without compression. Redis converts them when it loads them. */
export function encodePayload({ type, value }: Typed, charge: Charge = () => undefined): Buffer {
  const items = (type === "string" ? [value] : decodeItems(value)) ?? [];
  charge(value.length / BYTES_PER_US + items.length * ENTRY_US);
  const count = type === "string" ? [] : [lengthBytes(items.length / Math.max(1, ITEMS_PER_FIELD[type]))];
  const payload = Buffer.concat([
    Buffer.of(RDB_TYPES[type]),
    ...count,
    ...items.flatMap((item, at) =>
      type === "zset" && at % 2 === 1 ? [doubleBytes(decodeScore(item))] : [lengthBytes(item.length), item],
    ),
    Buffer.of(RDB_VERSION, 0),
    Buffer.alloc(CHECKSUM_BYTES),
  ]);
  payload.set(crc64(payload.subarray(0, -CHECKSUM_BYTES)), payload.length - CHECKSUM_BYTES);
  return payload;
}

function doubleBytes(score: number): Buffer {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeDoubleLE(score);
  return bytes;
}

function lengthBytes(length: number): Buffer {
  if (length < 0x40) return Buffer.of(length);
  if (length < 0x4000) return Buffer.of(0x40 | (length >> 8), length);
  return Buffer.of(0x80, length >> 24, length >> 16, length >> 8, length);
}

/** May return a view. Throws `CommandError` if Redis would reject the payload too, and otherwise `Abort`. */
export function decodePayload(bytes: Bytes, limits: SizeLimits, charge: Charge = () => undefined): Typed {
  const payload = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  charge(payload.length / BYTES_PER_US);
  if (
    payload.length < VERSION_BYTES + CHECKSUM_BYTES ||
    !crc64(payload.subarray(0, -CHECKSUM_BYTES)).equals(payload.subarray(-CHECKSUM_BYTES))
  )
    fail("ERR DUMP payload version or checksum are wrong");
  const input = new Input(payload.subarray(0, -VERSION_BYTES - CHECKSUM_BYTES));
  const found = new ValueReader(input, limits, charge).read();
  return input.isAtEnd ? found : fail(BAD_FORMAT);
}

class Input {
  readonly #bytes: Buffer;
  at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.at === this.#bytes.length;
  }

  byte(): number {
    return this.#bytes[this.at++] ?? fail(BAD_FORMAT);
  }

  take(length: number): Buffer {
    if (this.at + length > this.#bytes.length) fail(BAD_FORMAT);
    return this.#bytes.subarray(this.at, (this.at += length));
  }

  /** Reads a signed little-endian integer, and returns it in decimal. */
  digits(length: number): Buffer {
    const bytes = this.take(length);
    return Buffer.from(String(length === 8 ? bytes.readBigInt64LE() : bytes.readIntLE(0, length)));
  }
}

class ValueReader {
  readonly #input: Input;
  readonly #charge: Charge;
  readonly #code: number;
  /** Maximum size of the value in its stored form, and the size of the items read so far. */
  readonly #most: number;
  #bytes = 0;
  readonly #items: Bytes[] = [];

  constructor(input: Input, limits: SizeLimits, charge: Charge) {
    this.#input = input;
    this.#charge = charge;
    this.#code = input.byte();
    this.#most = this.#code === RDB_TYPES.string ? limits.maxValueBytes : maxCollectionBytes(limits);
  }

  read(): Typed {
    const code = this.#code;
    if (code === RDB_TYPES.string) return { type: "string", value: this.#string(this.#most) };
    const [type, encoding] = ENCODINGS[code] ?? [];
    if (type === undefined)
      throw new Abort(
        `UNSUPPORTED the payload has the RDB type ${code}; streams, module types, hashes with expiring fields and Redis 6 ziplists are not supported; nothing was written`,
      );
    if (encoding === "intset") this.#intset(this.#packed());
    else if (encoding === "listpack") this.#listpack(this.#packed());
    else if (encoding === "quicklist") this.#quicklist();
    else
      for (let left = this.#length() * Math.max(1, ITEMS_PER_FIELD[type]); left > 0; left--) {
        if (this.#isAtScore) this.#addScore(this.#input.take(8).readDoubleLE());
        else this.#add(this.#string(this.#most));
      }
    return isWellFormed(type, this.#items) ? { type, value: encodeItems(this.#items) } : fail(BAD_FORMAT);
  }

  get #isAtScore(): boolean {
    return ENCODINGS[this.#code]?.[0] === "zset" && this.#items.length % 2 === 1;
  }

  #addScore(score: number): void {
    this.#add(Number.isNaN(score) ? fail(BAD_FORMAT) : encodeScore(score));
  }

  #add(item: Bytes): void {
    this.#charge(ENTRY_US);
    this.#bytes += ITEM_EXTRA_BYTES + item.length;
    if (this.#bytes > this.#most) this.#refuseSize();
    this.#items.push(item);
  }

  #refuseSize(): never {
    const limit = this.#code === RDB_TYPES.string ? "maxValueBytes" : "maxCollectionBytes";
    throw new Abort(
      `TOOLARGE the value in the payload exceeds the limit of ${this.#most} bytes (${limit}); nothing was written`,
    );
  }

  /** Reads a length of 6, 14, 32 or 64 bits, as its first byte says. */
  #length(first = this.#input.byte()): number {
    if (first < 0x40) return first;
    if (first < 0x80) return ((first & 0x3f) << 8) | this.#input.byte();
    if (first === 0x80) return this.#input.take(4).readUInt32BE();
    return first === 0x81 ? Number(this.#input.take(8).readBigUInt64BE()) : fail(BAD_FORMAT);
  }

  /** Reads a string of at most `most` bytes: plain, an integer (0xc0 to 0xc2), or compressed (0xc3). */
  #string(most: number): Buffer {
    const first = this.#input.byte();
    if (first >= 0xc0 && first <= 0xc2) return this.#input.digits(1 << (first - 0xc0));
    const compressedBytes = first === 0xc3 ? this.#length() : null;
    const length = compressedBytes === null ? this.#length(first) : this.#length();
    const stored = this.#input.take(compressedBytes ?? length);
    if (length > most) this.#refuseSize();
    if (compressedBytes === null) return stored;
    this.#charge(length / BYTES_PER_US);
    return decompressLzf(stored, length);
  }

  /** Reads an intset or a listpack, which is always less than three times the stored size of its items. */
  #packed(): Input {
    return new Input(this.#string(3 * this.#most));
  }

  /** A quicklist is a count of nodes, each with its kind and bytes: one element (1), or a listpack (2). */
  #quicklist(): void {
    for (let left = this.#length(); left > 0; left--) {
      this.#charge(ENTRY_US);
      const kind = this.#length();
      if (kind === 1) this.#add(this.#string(this.#most));
      else this.#listpack(kind === 2 ? this.#packed() : fail(BAD_FORMAT));
    }
  }

  /** An intset is the width of its integers (u32), their number (u32), and the integers. */
  #intset(input: Input): void {
    const width = input.take(4).readUInt32LE();
    const count = input.take(4).readUInt32LE();
    if (![2, 4, 8].includes(width)) fail(BAD_FORMAT);
    for (let i = 0; i < count; i++) this.#add(input.digits(width));
    if (!input.isAtEnd) fail(BAD_FORMAT);
  }

  /** A listpack is its size (u32), its number of entries (u16; 65,535 if unknown), the entries, and 0xff. */
  #listpack(input: Input): void {
    const size = input.take(4).readUInt32LE();
    const count = input.take(2).readUInt16LE();
    const before = this.#items.length;
    for (let first = input.byte(); first !== 0xff; first = input.byte()) {
      const from = input.at - 1;
      const item = listpackEntry(input, first);
      if (this.#isAtScore) this.#addScore(decodeScore(item));
      else this.#add(item);
      // Each entry ends with its length, for reading backwards. These are Redis's bounds for that field.
      input.take(1 + [128, 16_383, 2_097_151].filter((bound) => input.at - from >= bound).length);
    }
    if (!input.isAtEnd || input.at !== size || (count !== 0xffff && count !== this.#items.length - before))
      fail(BAD_FORMAT);
  }
}

/** Reads the rest of an entry that begins with the byte `first`. */
function listpackEntry(input: Input, first: number): Buffer {
  if (first < 0x80) return Buffer.from(String(first));
  if (first < 0xc0) return input.take(first & 0x3f);
  // The shifts extend the sign of an integer of 13 bits.
  if (first < 0xe0) return Buffer.from(String((((first << 8) | input.byte()) << 19) >> 19));
  if (first < 0xf0) return input.take(((first & 0x0f) << 8) | input.byte());
  if (first === 0xf0) return input.take(input.take(4).readUInt32LE());
  return input.digits([2, 3, 4, 8][first - 0xf1] ?? fail(BAD_FORMAT));
}

/** Decompresses LZF, a series of literal runs and back references, to exactly `length` bytes. */
function decompressLzf(compressed: Buffer, length: number): Buffer {
  const input = new Input(compressed);
  const out = Buffer.alloc(length);
  let at = 0;
  while (!input.isAtEnd) {
    const control = input.byte();
    const kind = control >> 5;
    const end = at + (kind === 0 ? control + 1 : kind + 2 + (kind === 7 ? input.byte() : 0));
    const distance = kind === 0 ? 0 : (((control & 0x1f) << 8) | input.byte()) + 1;
    if (end > length || distance > at) fail(BAD_FORMAT);
    // A reference may overlap its own output, so it is copied byte by byte.
    for (; at < end; at++) out[at] = kind === 0 ? input.byte() : (out[at - distance] ?? 0);
  }
  return at === length ? out : fail(BAD_FORMAT);
}

/** The table of CRC-64 (Jones's polynomial, reflected) in halves of 32 bits, because BigInt is slow. */
const CRC_LOW = new Int32Array(256);
const CRC_HIGH = new Int32Array(256);
for (let byte = 0; byte < 256; byte++) {
  let sum = BigInt(byte);
  for (let bit = 0; bit < 8; bit++) sum = (sum >> 1n) ^ ((sum & 1n) * 0x95ac9329ac4bc9b5n);
  CRC_LOW[byte] = Number(sum & 0xffffffffn);
  CRC_HIGH[byte] = Number(sum >> 32n);
}

/** Redis's CRC-64, little-endian. */
export function crc64(bytes: Bytes): Buffer {
  let low = 0;
  let high = 0;
  for (let at = 0; at < bytes.length; at++) {
    const row = (low ^ (bytes[at] ?? 0)) & 0xff;
    low = ((low >>> 8) | (high << 24)) ^ (CRC_LOW[row] ?? 0);
    high = (high >>> 8) ^ (CRC_HIGH[row] ?? 0);
  }
  const sum = Buffer.alloc(CHECKSUM_BYTES);
  sum.writeInt32LE(low, 0);
  sum.writeInt32LE(high, 4);
  return sum;
}
