/**
 * Reads the output of Redis's `MONITOR`, which has a line for each command. These lines can be far longer
 * than those of other replies.
 */
import type { Duplex } from "node:stream";
import { getHeapStatistics } from "node:v8";
import type { ObservedCommand } from "@kvorum/server/compatibility";

const MIB = 1024 * 1024;
/** Large enough for the largest command that kvorum accepts, with each byte escaped as four. */
const LINE_BYTES_MAX = 40 * MIB;
/**
 * Redis keeps unread output in its memory, by default without a limit. Reading therefore stops after this
 * many consecutive bytes arrive late.
 */
const LATE_BYTES_MAX = 32 * MIB;
/** The analysis keeps state for each client and command name, and a server can invent any number of these. */
const GROWTH_BYTES_MAX = 1024 * MIB;
const ARGUMENTS_MAX = 1_000_000;
const TOO_LARGE = "a command was too large to analyze; kvorum would reject a command of that size";
const LATE_MS = 1_000;
const REPLY_MS = 30_000;

const [QUOTE, BACKSLASH, X] = Buffer.from('"\\x');
const ESCAPES: Readonly<Record<string, number>> = { n: 10, r: 13, t: 9, a: 7, b: 8 };

export class Monitor {
  /** Resolves when commands are being reported, or when that has failed. */
  readonly started: Promise<unknown>;
  /** Resolves to null after `stop` if every command was reported, and otherwise to the reason why not. */
  readonly ended: Promise<string | null>;
  isAccepted = false;
  readonly #socket: Duplex;
  #timer: NodeJS.Timeout;
  #closeReason = "the connection was lost; run the check again";

  constructor(socket: Duplex, onCommand: (command: ObservedCommand) => void) {
    this.#socket = socket;
    this.#timer = setTimeout(() => socket.destroy(), REPLY_MS);
    let onAccepted: (() => void) | undefined;
    const accepted = new Promise<void>((resolve) => (onAccepted = resolve));
    this.ended = this.#read(onCommand, () => onAccepted?.()).finally(() => clearTimeout(this.#timer));
    this.started = Promise.race([accepted, this.ended]);
    socket.write("*1\r\n$7\r\nMONITOR\r\n");
  }

  /** Ends after all commands so far, which come before the reply to `QUIT`. */
  stop(): void {
    if (this.#socket.destroyed) return;
    this.#timer = setTimeout(() => this.#socket.destroy(), REPLY_MS);
    this.#socket.write("*1\r\n$4\r\nQUIT\r\n");
  }

  /** Ends at once, which makes Redis free the output that has not been read. */
  abort(reason: string): void {
    this.#closeReason = reason;
    this.#socket.destroy();
  }

  async #read(onCommand: (command: ObservedCommand) => void, onAccepted: () => void): Promise<string | null> {
    // The clocks may differ, so the smallest difference so far counts as no delay.
    let leastMs = Infinity;
    let lateBytes = 0;
    const usedBytesMax = usedBytes() + Math.min(GROWTH_BYTES_MAX, getHeapStatistics().heap_size_limit / 2);
    let unmeasuredBytes = 0;
    for await (const line of linesOf(this.#socket)) {
      if (line === null) return TOO_LARGE;
      unmeasuredBytes += line.length;
      if (unmeasuredBytes > MIB) {
        if (usedBytes() > usedBytesMax)
          return "the commands take too much memory to analyze; set a shorter --watch duration";
        unmeasuredBytes = 0;
      }
      const header = line.toString("latin1", 0, 256);
      const [prefix, seconds, database, client = ""] =
        /^\+([\d.]+) \[(\d{1,5}) (.*?)\] (?=".)/.exec(header) ?? [];
      if (prefix !== undefined) {
        const differenceMs = performance.now() - 1_000 * Number(seconds);
        leastMs = Math.min(leastMs, differenceMs);
        lateBytes = differenceMs - leastMs > LATE_MS ? lateBytes + line.length : 0;
        if (lateBytes > LATE_BYTES_MAX)
          return "commands arrived faster than they could be read, so the MONITOR output buffer in Redis was growing; run the check when traffic is lower";
        const args = argumentsOf(line.subarray(prefix.length));
        if (args.length > ARGUMENTS_MAX) return TOO_LARGE;
        onCommand({ client, database: Number(database), args });
      } else if (this.isAccepted)
        return header.startsWith("+OK") ? null : "the output of MONITOR has an unknown format";
      else if (header.startsWith("-NOPERM"))
        return "this user is not allowed to run MONITOR; grant the +monitor permission";
      else if (!header.startsWith("+OK"))
        return "MONITOR is disabled or renamed; run the check against a test server where it is enabled";
      else {
        this.isAccepted = true;
        clearTimeout(this.#timer);
        onAccepted();
      }
    }
    return this.#closeReason;
  }
}

function usedBytes(): number {
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

/** Yields lines until the connection ends, and null for one that is too long. */
async function* linesOf(socket: Duplex): AsyncGenerator<Buffer | null> {
  let parts = new Array<Buffer>();
  let bytes = 0;
  try {
    for await (const chunk of socket as AsyncIterable<Buffer>) {
      let from = 0;
      for (let end = chunk.indexOf(10); end >= 0; end = chunk.indexOf(10, (from = end + 1))) {
        yield Buffer.concat([...parts, chunk.subarray(from, end)]);
        parts = [];
        bytes = 0;
      }
      parts.push(chunk.subarray(from));
      bytes += chunk.length - from;
      if (bytes > LINE_BYTES_MAX) yield null;
    }
  } catch {
    // A socket error ends the stream in the same way as a close.
  }
}

/** Decodes quoted words such as `"set" "a\"b" "\xff"`, in place. */
function argumentsOf(text: Buffer): Buffer[] {
  const args: Buffer[] = [];
  for (let at = 1; at < text.length && args.length <= ARGUMENTS_MAX; at += '" "'.length) {
    const from = at;
    let end = at;
    while (at < text.length && text[at] !== QUOTE) {
      let byte = text[at++] ?? 0;
      if (byte === BACKSLASH) {
        byte = text[at++] ?? 0;
        if (byte === X) byte = 16 * digitOf(text[at++]) + digitOf(text[at++]);
        else byte = ESCAPES[String.fromCodePoint(byte)] ?? byte;
      }
      text[end++] = byte;
    }
    args.push(text.subarray(from, end));
  }
  return args;
}

function digitOf(hex = 0): number {
  return (hex & 0xf) + (hex > 0x39 ? 9 : 0);
}
