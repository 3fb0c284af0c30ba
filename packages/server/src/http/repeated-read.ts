/**
 * The fast path of `GET`. Most clients send the same bytes for each read, but for the key. Such a request needs no parsing and no
 * checks of its form: its predecessor on the connection has passed them. It still passes the gate, and gets the same answer. Skipping
 * Node's parser, its request and response objects, and Fastify saves a third of the cost of a read (ADR 75).
 */
import { type IncomingMessage, STATUS_CODES } from "node:http";
import type { Socket } from "node:net";
import { type Answer, SAFE_HEADERS } from "./answer.ts";
import type { Responding } from "./gate-client.ts";

/** The characters of a key on the fast path: printable ASCII, without the `#` and `?` that would end it. */
const KEY = /^[!"$->@-~]{1,12288}$/;

/** Reads the key, which is still percent-encoded. Never rejects. */
export type Reader = (key: string, response: Responding) => Promise<Answer>;

export class RepeatedRead {
  readonly #before: string;
  readonly #after: string;
  readonly #read: Reader;

  /** `target` is the address of `request` as it was sent, which must be that of a key. */
  constructor({ rawHeaders }: IncomingMessage, target: string, read: Reader) {
    const [, path = "", query = ""] = /^(\/v1\/kv\/[^/?]*\/)[^?]*(.*)$/.exec(target) ?? [];
    const headers = rawHeaders.map((part, at) => (at % 2 === 0 ? `${part}: ` : `${part}\r\n`)).join("");
    this.#before = `GET ${path}`;
    this.#after = `${query} HTTP/1.1\r\n${headers}\r\n`;
    this.#read = read;
  }

  /** Returns the key if `chunk` is exactly one request of this form, and otherwise null. */
  keyOf(chunk: Buffer): string | null {
    const text = chunk.toString("latin1");
    if (!text.startsWith(this.#before) || !text.endsWith(this.#after)) return null;
    const key = text.slice(this.#before.length, -this.#after.length);
    return KEY.test(key) ? key : null;
  }

  /** Answers a request for `key`. Resolves when the kernel has taken the response, or the connection has broken. */
  async answer(key: string, socket: Socket): Promise<void> {
    const response = new DirectResponse();
    const answer = await this.#read(key, response);
    await new Promise((resolve) =>
      socket.writable ? socket.write(response.bytesOf(answer), resolve) : resolve(null),
    );
    response.onFinish?.();
  }
}

class DirectResponse implements Responding {
  headersSent = false;
  onFinish: (() => void) | undefined;
  #more = "";

  setHeader(name: string, value: string): void {
    this.#more = `${name}: ${value}\r\n`;
  }

  once(_event: "finish", listener: () => void): void {
    this.onFinish = listener;
  }

  bytesOf({ status, headers, body }: Answer): Buffer {
    this.headersSent = true;
    let head = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${this.#more}date: ${new Date().toUTCString()}\r\n`;
    for (const [name, value] of Object.entries(SAFE_HEADERS))
      if (!(name in headers)) head += `${name}: ${value}\r\n`;
    for (const name in headers) head += `${name}: ${headers[name]}\r\n`;
    head += body === undefined ? "\r\n" : `content-length: ${body.length}\r\n\r\n`;
    const bytes = Buffer.allocUnsafe(head.length + (body?.length ?? 0));
    bytes.write(head, "latin1");
    body?.copy(bytes, head.length);
    return bytes;
  }
}
