/**
 * The connection beneath this client and the `kvorum` command, to a member or to a Redis server. It is not a
 * public interface. It never reconnects or resends, so a write is sent at most once, and its callers set all
 * timeouts.
 *
 * ioredis does not fit here. It allocates whatever size a reply announces, throws uncatchable errors for
 * replies that it does not expect, and drops the message that a member pushes before it stops.
 */
import { type Socket, connect, isIP } from "node:net";
import { type ConnectionOptions, connect as connectTls } from "node:tls";
import { NameLookup } from "./name-lookup.ts";
import { ErrorReply, InvalidReply, type ReadReply, ReplyReader, checkMemory } from "./reply-reader.ts";

/** Remembers resolved addresses, so that a slow name server delays only the first connection. */
export const names = new NameLookup();

export const CLOSED = "the connection is closed";

export type Command = readonly (string | number | Uint8Array)[];

/** Commands that were sent together, and their replies so far. */
interface Pipeline {
  readonly size: number;
  readonly replies: ReadReply[];
  bytes: number;
  readonly resolve: (replies: ReadReply[]) => void;
  readonly reject: (error: Error) => void;
}

export class RespConnection {
  /** Resolves to null when the socket is connected, or to the reason why it never will be. */
  readonly opened: Promise<Error | null>;
  /** Resolves when the socket is closed. */
  readonly ended: Promise<void>;
  /** Receives the items of each pushed message. With RESP2, these are the messages after `SUBSCRIBE`. */
  onPush: ((items: readonly ReadReply[]) => void) | undefined;
  /** Called after each chunk of input. */
  onInput: (() => void) | undefined;
  readonly #socket: Socket;
  readonly #pipelines: Pipeline[] = [];
  #error: Error | null = null;

  constructor({ host, port }: { readonly host: string; readonly port: number }, tls?: ConnectionOptions) {
    const options = { host, port, ...names.connectOptions };
    // Node sends no server name (SNI) by default, but proxies and hosted Redis services route by it.
    const servername = isIP(host) === 0 ? host : "";
    const socket = tls ? connectTls({ ...options, servername, ...tls }) : connect(options);
    const reader = new ReplyReader((...reply) => this.#onReply(...reply));
    this.#socket = socket.setNoDelay().setKeepAlive(true, KEEP_ALIVE_MS);
    socket.on("error", (error: Error) => this.close(error)).on("close", () => this.close());
    socket.on("data", (chunk: Buffer) => {
      try {
        reader.push(chunk);
      } catch (error) {
        this.close(error as Error);
      }
      this.onInput?.();
    });
    this.ended = new Promise((resolve) => socket.once("close", () => resolve()));
    this.opened = new Promise((resolve) => {
      socket.once(tls ? "secureConnect" : "connect", () => resolve(null));
      socket.once("close", () => resolve(this.#error));
    });
  }

  get isWritable(): boolean {
    return this.#socket.writable;
  }

  /** Resolves to one reply for each command, which may be an `ErrorReply`. Rejects if the connection ends. */
  send(commands: readonly Command[]): Promise<ReadReply[]> {
    return new Promise((resolve, reject) => {
      if (this.#error !== null) return reject(this.#error);
      if (commands.length === 0) return resolve([]);
      const bytes = encodeCommands(commands);
      this.#pipelines.push({ size: commands.length, replies: [], bytes: 0, resolve, reject });
      // The commands of one tick share a system call.
      this.#socket.cork();
      this.#socket.write(bytes);
      process.nextTick(() => this.#socket.uncork());
    });
  }

  /** Sends one command. Rejects with its `ErrorReply`, or if the connection ends. */
  async call(...command: Command): Promise<ReadReply> {
    const [reply = null] = await this.send([command]);
    if (reply instanceof ErrorReply) throw reply;
    return reply;
  }

  /** Stops reading replies, so that the caller can read the socket. */
  detach(): Socket {
    return this.#socket.removeAllListeners("data").pause();
  }

  close(error?: Error): void {
    this.#error ??= error ?? new Error(CLOSED);
    this.#socket.destroy();
    for (const { reject } of this.#pipelines.splice(0)) reject(this.#error);
  }

  #onReply(reply: ReadReply, bytes: number, isPushed: boolean): void {
    const [pipeline] = this.#pipelines;
    if (Array.isArray(reply) && (isPushed || (this.onPush && isMessage(reply)))) return this.onPush?.(reply);
    // A server that refuses the connection says why before it is asked.
    if (pipeline === undefined)
      throw reply instanceof ErrorReply ? reply : new InvalidReply("it replied without being asked");
    checkMemory((pipeline.bytes += bytes));
    if (pipeline.replies.push(reply) === pipeline.size) this.#pipelines.shift()?.resolve(pipeline.replies);
  }
}

/** Idle connections send a TCP probe this often, so that firewalls do not forget them. */
const KEEP_ALIVE_MS = 30_000;
const MESSAGE = Buffer.from("message");

function isMessage([kind]: readonly ReadReply[]): boolean {
  return Buffer.isBuffer(kind) && kind.equals(MESSAGE);
}

export function encodeCommands(commands: readonly Command[]): Buffer {
  const parts: Uint8Array[] = [];
  let text = "";
  for (const words of commands) {
    text += `*${words.length}\r\n`;
    for (const word of words)
      if (typeof word === "object") {
        parts.push(Buffer.from(`${text}$${word.length}\r\n`), word);
        text = "\r\n";
      } else text += `$${Buffer.byteLength(String(word))}\r\n${word}\r\n`;
  }
  return parts.length === 0 ? Buffer.from(text) : Buffer.concat([...parts, Buffer.from(text)]);
}
