/**
 * Encodes replies in RESP2 and RESP3. A single writer serves all connections of a server. A reply is written
 * synchronously between `begin` and `finish`, into `bytes[from .. end)`. It is then copied to its
 * connection's output or, if earlier commands have no reply yet, left in place (see `park`).
 *
 * RESP3: https://github.com/redis/redis-specifications/blob/master/protocol/RESP3.md. Types that RESP2 lacks
 * are flattened as in Redis: maps and sets to arrays, booleans to 1 and 0, verbatim text to bulk strings.
 */
import { assert, type Bytes } from "@kvorum/core";

export type Protocol = 2 | 3;

/** A reply as plain data, for use off the hot path. An object becomes a map of its defined fields. */
export type ReplyValue =
  | string
  | number
  | boolean
  | null
  | Bytes
  | readonly ReplyValue[]
  | { readonly [name: string]: ReplyValue | undefined };

/** Location of a reply that waits for earlier replies: `page.bytes[from .. to)`, valid until `release`. */
export interface Parked {
  page: Page | null;
  from: number;
  to: number;
}

/** A buffer that replies are written into. `parked` counts the parked replies that it still holds. */
export interface Page {
  readonly bytes: Bytes;
  parked: number;
}

/** Size of a shared page. A larger reply gets its own page, which is passed to the output without copying. */
export const PAGE_BYTES = 64 * 1024;
const SPARE_PAGES_MAX = 16;
/** Space for the fields that follow a large value, so that they do not make its page grow and be copied. */
const TRAILER_BYTES = 4 * 1024;
/** Space reserved for one header: a type byte, a number and CR LF. */
const HEADER_BYTES_MAX = 32;
/** Upper bound on the framing bytes of a bulk string, for lengths of up to eight digits. */
const BULK_EXTRA_BYTES = 16;
/** Longer strings are faster to encode with `TextEncoder` than with a loop. */
const SHORT_TEXT = 48;
const SHORT_BYTES = 24;

const CR = 0x0d;
const LF = 0x0a;
const MINUS = 0x2d;
const ZERO = 0x30;

const encoder = new TextEncoder();

function literal(text: string): Bytes {
  return encoder.encode(text);
}

const OK = literal("+OK\r\n");
const NULL_BULK = literal("$-1\r\n");
const NULL_RESP3 = literal("_\r\n");

const STAR = 0x2a;
const PERCENT = 0x25;
const TILDE = 0x7e;
const DOLLAR = 0x24;
const COLON = 0x3a;
const PLUS = 0x2b;
const EQUALS = 0x3d;
const HASH = 0x23;
const COMMA = 0x2c;

export class ReplyWriter {
  #lastError: { readonly text: string; readonly line: Bytes } | null = null;
  protocol: Protocol = 2;
  bytes: Bytes;
  /** Start and current end of the reply being written, as offsets into `bytes`. */
  from = 0;
  end = 0;
  #page: Page;
  #open = false;
  readonly #spare: Page[] = [];

  constructor() {
    this.#page = { bytes: new Uint8Array(PAGE_BYTES), parked: 0 };
    this.bytes = this.#page.bytes;
  }

  begin(protocol: Protocol): this {
    assert(!this.#open, "one reply is written at a time");
    this.#open = true;
    this.protocol = protocol;
    this.from = this.end;
    return this;
  }

  /** Completes the reply. The caller must then call `discard` or `park`. */
  finish(): void {
    assert(this.#open, "a reply is in progress");
    this.#open = false;
  }

  /** Frees the space of the finished reply, after its bytes have been passed to the connection's output. */
  discard(): void {
    this.end = this.from;
    if (this.bytes.length > PAGE_BYTES) this.#turnPage();
  }

  /** Keeps the finished reply in its page until `release`, and records its location in `parked`. */
  park(parked: Parked): void {
    const page = this.#page;
    page.parked++;
    parked.page = page;
    parked.from = this.from;
    parked.to = this.end;
    if (page.bytes.length > PAGE_BYTES) this.#turnPage();
  }

  release(parked: Parked): void {
    const { page } = parked;
    parked.page = null;
    if (page === null || --page.parked > 0) return;
    if (page === this.#page) {
      if (!this.#open) this.end = 0;
    } else if (page.bytes.length === PAGE_BYTES && this.#spare.length < SPARE_PAGES_MAX) {
      this.#spare.push(page);
    }
  }

  /** Reserves space for `count` bulk strings of `bytes` in total, so that the reply is not copied to grow. */
  reserveBulks(count: number, bytes: number): void {
    this.#ensure(bytes + count * BULK_EXTRA_BYTES + 2 * HEADER_BYTES_MAX);
  }

  ok(): void {
    this.raw(OK);
  }

  /** Writes a simple string. `text` must be ASCII without line breaks. */
  simple(text: string): void {
    this.#line(PLUS, text);
  }

  /** Writes an error, whose first word is the error code. Line breaks become spaces, as in Redis. */
  error(text: string): void {
    // Reuse the last encoded error: under overload, the same error is sent thousands of times a second.
    const last = this.#lastError;
    if (text === last?.text) {
      this.#ensure(last.line.length);
      this.#copy(last.line);
      return;
    }
    this.#line(MINUS, text.replaceAll(/[\r\n]/g, " "));
    this.#lastError = { text, line: Buffer.from(this.bytes.subarray(this.end - text.length - 3, this.end)) };
  }

  integer(value: number): void {
    this.#header(COLON, value);
  }

  /** Writes an integer of up to 64 bits that is given as decimal digits. */
  digits(value: Bytes): void {
    this.#ensure(value.length + HEADER_BYTES_MAX);
    this.bytes[this.end++] = COLON;
    this.#copy(value);
    this.#newline();
  }

  bulk(value: Bytes): void {
    const { length } = value;
    this.#ensure(length + 2 * HEADER_BYTES_MAX);
    this.#headerUnchecked(DOLLAR, length);
    this.#copy(value);
    this.#newline();
  }

  text(value: string): void {
    const { length } = value;
    if (length > SHORT_TEXT || !isAscii(value)) return this.bulk(encoder.encode(value));
    this.#ensure(length + 2 * HEADER_BYTES_MAX);
    this.#headerUnchecked(DOLLAR, length);
    this.#ascii(value);
    this.#newline();
  }

  null(): void {
    this.raw(this.protocol === 3 ? NULL_RESP3 : NULL_BULK);
  }

  /** Writes the null that stands for a missing array, which RESP2 distinguishes from a missing string. */
  nullArray(): void {
    if (this.protocol === 3) this.null();
    else this.#header(STAR, -1);
  }

  /** Writes a floating-point number, given as text: a double in RESP3, a bulk string in RESP2. */
  double(text: string): void {
    if (this.protocol === 3) this.#line(COMMA, text);
    else this.text(text);
  }

  array(count: number): void {
    this.#header(STAR, count);
  }

  /** Writes a map header. The caller then writes `count` key-value pairs. */
  map(count: number): void {
    if (this.protocol === 3) this.#header(PERCENT, count);
    else this.#header(STAR, 2 * count);
  }

  set(count: number): void {
    this.#header(this.protocol === 3 ? TILDE : STAR, count);
  }

  boolean(value: boolean): void {
    if (this.protocol === 3) this.#line(HASH, value ? "t" : "f");
    else this.integer(value ? 1 : 0);
  }

  value(value: ReplyValue): void {
    if (value === null) this.null();
    else if (typeof value === "string") this.text(value);
    else if (typeof value === "number") this.integer(value);
    else if (typeof value === "boolean") this.boolean(value);
    else if (value instanceof Uint8Array) this.bulk(value);
    else if (isList(value)) {
      this.array(value.length);
      for (const each of value) this.value(each);
    } else {
      const fields = Object.entries(value).filter(
        (field): field is [string, ReplyValue] => field[1] !== undefined,
      );
      this.map(fields.length);
      for (const [name, each] of fields) {
        this.text(name);
        this.value(each);
      }
    }
  }

  /** Writes human-readable text: a verbatim string in RESP3, a bulk string in RESP2. */
  verbatim(value: string): void {
    if (this.protocol === 2) return this.text(value);
    const bytes = encoder.encode(`txt:${value}`);
    this.#ensure(bytes.length + 2 * HEADER_BYTES_MAX);
    this.#headerUnchecked(EQUALS, bytes.length);
    this.#copy(bytes);
    this.#newline();
  }

  #line(type: number, text: string): void {
    this.#ensure(text.length + HEADER_BYTES_MAX);
    this.bytes[this.end++] = type;
    this.#latin1(text);
    this.#newline();
  }

  #header(type: number, value: number): void {
    this.#ensure(HEADER_BYTES_MAX);
    this.#headerUnchecked(type, value);
  }

  #headerUnchecked(type: number, value: number): void {
    this.bytes[this.end++] = type;
    this.#digits(value);
    this.#newline();
  }

  #digits(value: number): void {
    let rest = value;
    if (rest < 0) {
      this.bytes[this.end++] = MINUS;
      rest = -rest;
    }
    if (rest < 10) {
      this.bytes[this.end++] = ZERO + rest;
      return;
    }
    let digits = 1;
    for (let bound = 10; bound <= rest; bound *= 10) digits++;
    let at = this.end + digits;
    this.end = at;
    while (rest > 0) {
      const shorter = Math.floor(rest / 10);
      this.bytes[--at] = ZERO + (rest - shorter * 10);
      rest = shorter;
    }
  }

  #newline(): void {
    this.bytes[this.end++] = CR;
    this.bytes[this.end++] = LF;
  }

  raw(bytes: Bytes): void {
    this.#ensure(bytes.length);
    this.#copy(bytes);
  }

  #copy(from: Bytes): void {
    const { length } = from;
    if (length > SHORT_BYTES) {
      this.bytes.set(from, this.end);
    } else {
      for (let i = 0; i < length; i++) this.bytes[this.end + i] = from[i] ?? 0;
    }
    this.end += length;
  }

  #ascii(text: string): void {
    for (let i = 0; i < text.length; i++) this.bytes[this.end + i] = text.charCodeAt(i);
    this.end += text.length;
  }

  /** Writes text as Latin-1, so that an argument echoed in an error keeps its original bytes. */
  #latin1(text: string): void {
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i);
      this.bytes[this.end + i] = code > 0xff ? 0x3f : code;
    }
    this.end += text.length;
  }

  /** Ensures space for `count` more bytes. A reply stays contiguous, so it may move to a new page. */
  #ensure(count: number): void {
    if (this.end + count > this.bytes.length) this.#moveOn(count);
  }

  #moveOn(count: number): void {
    const { from, end, bytes } = this;
    const written = end - from;
    const needed = written + count;
    const left = this.#page;
    const size = needed <= PAGE_BYTES ? PAGE_BYTES : Math.max(needed + TRAILER_BYTES, 2 * written);
    this.#use(size === PAGE_BYTES ? (this.#spare.pop() ?? newPage(size)) : newPage(size));
    this.bytes.set(bytes.subarray(from, end), 0);
    this.from = 0;
    this.end = written;
    if (left.parked === 0 && left.bytes.length === PAGE_BYTES && this.#spare.length < SPARE_PAGES_MAX) {
      this.#spare.push(left);
    }
  }

  #turnPage(): void {
    this.#use(this.#spare.pop() ?? newPage(PAGE_BYTES));
  }

  #use(page: Page): void {
    this.#page = page;
    this.bytes = page.bytes;
    this.from = 0;
    this.end = 0;
  }
}

function isList(value: ReplyValue): value is readonly ReplyValue[] {
  return Array.isArray(value);
}

function newPage(size: number): Page {
  return { bytes: new Uint8Array(size), parked: 0 };
}

function isAscii(text: string): boolean {
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) > 0x7f) return false;
  return true;
}
