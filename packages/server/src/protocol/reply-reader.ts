/** Reads the trusted RESP3 replies of this member's own connections, for callers in the process. */
import { assert } from "@kvorum/core";

export class ErrorReply {
  /** The error's text, beginning with its code. */
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** A reply. Strings of all kinds are buffers, sets are lists, and maps are objects. */
export type ReadReply =
  | null
  | boolean
  | number
  | Buffer
  | ErrorReply
  | readonly ReadReply[]
  | { readonly [name: string]: ReadReply };

const CR = 0x0d;
const NOTHING: Buffer = Buffer.alloc(0);
const MORE = Symbol("more");

export class ReplyReader {
  #chunks: Buffer[] = [];
  #length = 0;
  /** The first unfinished reply has at least this many bytes, so it is not parsed again before then. */
  #needed = 0;
  #bytes = NOTHING;
  #at = 0;

  /** Takes over `chunk`, and returns the replies that it completes. Their strings are views. */
  push(chunk: Buffer): ReadReply[] {
    const replies: ReadReply[] = [];
    this.#append(chunk);
    this.#length += chunk.length;
    if (this.#length < this.#needed) return replies;
    this.#bytes = this.#chunks.length === 1 ? (this.#chunks[0] ?? NOTHING) : Buffer.concat(this.#chunks);
    this.#needed = 0;
    let start = (this.#at = 0);
    for (let reply = this.#read(); reply !== MORE; reply = this.#read()) {
      replies.push(reply);
      start = this.#at;
    }
    this.#length -= start;
    this.#needed -= start;
    this.#chunks = this.#length === 0 ? [] : [this.#bytes.subarray(start)];
    this.#bytes = NOTHING;
    return replies;
  }

  /** A large reply arrives as consecutive views of one buffer, which are joined without a copy. */
  #append(chunk: Buffer): void {
    const last = this.#chunks.at(-1);
    if (last?.buffer === chunk.buffer && last.byteOffset + last.length === chunk.byteOffset)
      this.#chunks.splice(-1, 1, Buffer.from(last.buffer, last.byteOffset, last.length + chunk.length));
    else this.#chunks.push(chunk);
  }

  #read(): ReadReply | typeof MORE {
    const bytes = this.#bytes;
    const from = this.#at + 1;
    let end = from;
    while (end < bytes.length && bytes[end] !== CR) end++;
    if (end + 2 > bytes.length) return MORE;
    this.#at = end + 2;
    const type = String.fromCodePoint(bytes[from - 1] ?? 0);
    if (type === "+") return bytes.subarray(from, end);
    if (type === "-") return new ErrorReply(bytes.toString("utf8", from, end));
    if (type === "_") return null;
    const line = bytes.toString("latin1", from, end);
    if (type === "#") return line === "t";
    if (type === ":" || type === ",") return Number(line);
    if (type === "$" || type === "=") return this.#string(Number(line));
    assert("*~%".includes(type), "a reply has a known type");
    return type === "%" ? this.#map(Number(line)) : this.#list(Number(line));
  }

  #string(length: number): Buffer | typeof MORE {
    const from = this.#at;
    this.#at += length + 2;
    if (this.#at <= this.#bytes.length) return this.#bytes.subarray(from, from + length);
    this.#needed = this.#at;
    return MORE;
  }

  #list(count: number): ReadReply[] | typeof MORE {
    const items: ReadReply[] = [];
    while (items.length < count) {
      const item = this.#read();
      if (item === MORE) return MORE;
      items.push(item);
    }
    return items;
  }

  #map(count: number): ReadReply | typeof MORE {
    const items = this.#list(2 * count);
    if (items === MORE) return MORE;
    const map: Record<string, ReadReply> = {};
    for (let at = 0; at < items.length; at += 2) {
      const name = items[at];
      assert(Buffer.isBuffer(name), "map keys are strings");
      map[name.toString("latin1")] = items[at + 1] ?? null;
    }
    return map;
  }
}
