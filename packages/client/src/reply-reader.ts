/**
 * Reads RESP2 and RESP3 replies from a stream of bytes. The server may be one that is not trusted, so a
 * reply can take only a limited amount of memory, and malformed input is an ordinary error.
 */

/** An error reply. Its message begins with its code. */
export class ErrorReply extends Error {}

/** Input that does not follow the protocol, or that exceeds a limit. */
export class InvalidReply extends Error {}

/** A reply. Strings of all kinds are buffers, sets are lists, and maps are objects. */
export type ReadReply =
  | null
  | boolean
  | number
  | Buffer
  | ErrorReply
  | readonly ReadReply[]
  | { readonly [name: string]: ReadReply };

/** `bytes` is the approximate memory of the reply. A pushed message answers no command. */
export type ReplyHandler = (reply: ReadReply, bytes: number, isPushed: boolean) => void;

export const NOT_RESP = "it does not follow the Redis protocol";

const LINE_BYTES_MAX = 64 * 1024;
const DEPTH_MAX = 16;
/** The approximate memory of a list item, without its content. */
const ITEM_BYTES = 100;
const LF = 0x0a;
/** A verbatim string begins with its format, such as `txt:`. */
const FORMAT_BYTES = 4;

/** A list, set, map or pushed message whose items are still arriving. */
interface Aggregate {
  readonly type: string;
  readonly size: number;
  readonly items: ReadReply[];
}

/** Throws if replies take more than twice the largest string that Redis accepts by default. */
export function checkMemory(bytes: number): void {
  if (bytes > 1024 ** 3) throw new InvalidReply("it needs more than 1 GiB of memory");
}

export class ReplyReader {
  readonly #onReply: ReplyHandler;
  /** The unfinished aggregates, the outermost first, and the memory of their reply so far. */
  readonly #open: Aggregate[] = [];
  #replyBytes = 0;
  /** The input from the start of the first unfinished line or string, which has at least `#needed` bytes. */
  #chunks: Buffer[] = [];
  #length = 0;
  #needed = 0;

  constructor(onReply: ReplyHandler) {
    this.#onReply = onReply;
  }

  /** Takes over `chunk`, because the strings of the replies are views of it. Throws `InvalidReply`. */
  push(chunk: Buffer): void {
    this.#append(chunk);
    if (this.#length < this.#needed) return;
    const input = this.#chunks.length === 1 ? (this.#chunks[0] ?? chunk) : Buffer.concat(this.#chunks);
    let at = 0;
    for (let end = this.#readItem(input, at); end > at; end = this.#readItem(input, at)) at = end;
    this.#length = input.length - at;
    this.#chunks = this.#length === 0 ? [] : [input.subarray(at)];
  }

  /** Within one process, a large reply arrives as consecutive views of one buffer, which need no copy. */
  #append(chunk: Buffer): void {
    const last = this.#chunks.at(-1);
    if (last?.buffer === chunk.buffer && last.byteOffset + last.length === chunk.byteOffset)
      this.#chunks.splice(-1, 1, Buffer.from(last.buffer, last.byteOffset, last.length + chunk.length));
    else this.#chunks.push(chunk);
    this.#length += chunk.length;
  }

  /** Reads a value or the header of an aggregate. Returns where it ends, or `at` if it is incomplete. */
  #readItem(input: Buffer, at: number): number {
    const end = input.indexOf(LF, at) + 1;
    if ((end || input.length) - at > LINE_BYTES_MAX)
      throw new InvalidReply(`a line is longer than ${LINE_BYTES_MAX} bytes`);
    this.#needed = 0;
    if (end === 0) return at;
    const type = String.fromCodePoint(input[at] ?? 0);
    if (type === "+" || type === "-") {
      const text = input.subarray(at + 1, end - 2);
      this.#add(type === "+" ? text : new ErrorReply(text.toString()), text.length);
      return end;
    }
    const line = input.toString("latin1", at, end - 2);
    const number = Number(line.slice(1));
    if (/^[$=]\d+$/.test(line)) return this.#readString(input, at, end, number);
    if (/^[*~%>]\d+$/.test(line)) this.#begin(type, type === "%" ? 2 * number : number);
    else if (/^(:-?\d+|,.+)$/.test(line)) this.#add(number, 0);
    else if (/^(_|[$*]-1)$/.test(line)) this.#add(null, 0);
    else if (/^#[tf]$/.test(line)) this.#add(line === "#t", 0);
    else throw new InvalidReply(NOT_RESP);
    return end;
  }

  #readString(input: Buffer, at: number, from: number, length: number): number {
    checkMemory(this.#replyBytes + length);
    const end = from + length + 2;
    if (end > input.length) {
      this.#needed = end - at;
      return at;
    }
    if (input[end - 1] !== LF) throw new InvalidReply("a string is longer than announced");
    const isVerbatim = input[at] === "=".codePointAt(0);
    this.#add(input.subarray(isVerbatim ? from + FORMAT_BYTES : from, end - 2), length);
    return end;
  }

  #begin(type: string, size: number): void {
    if (this.#open.length === DEPTH_MAX) throw new InvalidReply(NOT_RESP);
    checkMemory((this.#replyBytes += size * ITEM_BYTES));
    if (size === 0) this.#add(type === "%" ? {} : [], 0, type);
    else this.#open.push({ type, size, items: [] });
  }

  /** Adds a complete value to the innermost aggregate, or hands it over as a reply. */
  #add(value: ReadReply, bytes: number, type = ""): void {
    checkMemory((this.#replyBytes += bytes));
    const parent = this.#open.at(-1);
    if (parent === undefined) {
      const replyBytes = this.#replyBytes;
      this.#replyBytes = 0;
      this.#onReply(value, replyBytes, type === ">");
    } else if (parent.items.push(value) === parent.size) {
      this.#open.pop();
      this.#add(parent.type === "%" ? mapOf(parent.items) : parent.items, 0, parent.type);
    }
  }
}

function mapOf(items: readonly ReadReply[]): ReadReply {
  const entries: [string, ReadReply][] = [];
  for (let at = 0; at < items.length; at += 2) {
    const name = items[at];
    if (!Buffer.isBuffer(name)) throw new InvalidReply(NOT_RESP);
    entries.push([name.toString("latin1"), items[at + 1] ?? null]);
  }
  return Object.fromEntries(entries);
}
