/**
 * A minimal RESP parser that understands only commands sent as arrays of bulk strings. It does not validate its input,
 * because the echo server measures the request path without the checks of a real server.
 */
const CR = 0x0d;
const ZERO = 0x30;
const NOTHING = Buffer.alloc(0);

export class CommandParser {
  /** Arguments of the last parsed command. They are views into the received chunk, and stay valid while referenced. */
  readonly args: Buffer[] = [];
  #bytes: Buffer = NOTHING;
  #at = 0;
  #number = 0;

  push(chunk: Buffer): void {
    this.#bytes =
      this.#at === this.#bytes.length ? chunk : Buffer.concat([this.#bytes.subarray(this.#at), chunk]);
    this.#at = 0;
  }

  /** Parses the next command into `args`. Returns false if more bytes are needed. */
  next(): boolean {
    const start = this.#at;
    if (this.#readCommand()) return true;
    this.#at = start;
    return false;
  }

  #readCommand(): boolean {
    if (!this.#readHeader()) return false;
    const count = this.#number;
    this.args.length = 0;
    for (let i = 0; i < count; i++) {
      if (!this.#readHeader()) return false;
      const end = this.#at + this.#number;
      if (end + 2 > this.#bytes.length) return false;
      this.args.push(this.#bytes.subarray(this.#at, end));
      this.#at = end + 2;
    }
    return true;
  }

  /** Parses a header line such as `*3` or `$5` into `#number`. Returns false if the line is incomplete. */
  #readHeader(): boolean {
    const bytes = this.#bytes;
    let number = 0;
    for (let at = this.#at + 1; at < bytes.length - 1; at++) {
      const byte = bytes[at] ?? 0;
      if (byte === CR) {
        this.#number = number;
        this.#at = at + 2;
        return true;
      }
      number = number * 10 + byte - ZERO;
    }
    return false;
  }
}
