/**
 * Reads and writes of plain TCP sockets past Node's streams, which allocate 64 KiB for each read and queue a callback for
 * each read and write. Node has no public way to do so on an accepted socket, so this file alone looks at its internals.
 * Where they are not as expected, and with TLS, the stream is used (ADR 42).
 */
import { writeSync } from "node:fs";
import { Socket } from "node:net";
import { TLSSocket } from "node:tls";

/** The most that is read at a time, as by a stream. */
export const READ_BYTES = 64 * 1024;

/** One for all sockets: what is read is consumed before anything else is read. */
const readMemory = new ArrayBuffer(READ_BYTES);
const readBuffer = new Uint8Array(readMemory);

/** Where a socket keeps the option `onread` of `net.connect`. */
const [BUFFER, CALLBACK] = ["kBuffer", "kBufferCb"].map((name) =>
  Object.getOwnPropertySymbols(new Socket()).find(({ description }) => description === name),
);

interface Handle {
  readonly fd: number;
  useUserBuffer(buffer: Uint8Array): void;
}

function isHandle(handle: unknown): handle is Handle {
  if (typeof handle !== "object" || handle === null || !("fd" in handle && "useUserBuffer" in handle))
    return false;
  return typeof handle.fd === "number" && handle.fd >= 0 && typeof handle.useUserBuffer === "function";
}

function handleOf(socket: Socket): Handle | null {
  const handle: unknown = Reflect.get(socket, "_handle");
  return !(socket instanceof TLSSocket) && isHandle(handle) ? handle : null;
}

/**
 * From now on `onBytes` gets what the socket reads, lent until it returns, in place of `data` events. `pause`, `resume` and
 * all other events stay as they are. False: nothing has changed; listen for `data`.
 */
export function readDirectly(socket: Socket, onBytes: (bytes: Uint8Array) => void): boolean {
  const handle = handleOf(socket);
  // What the stream holds already would be overtaken.
  if (handle === null || BUFFER === undefined || CALLBACK === undefined || socket.readableLength > 0)
    return false;
  Reflect.set(socket, BUFFER, readBuffer);
  Reflect.set(socket, CALLBACK, (count: number) => onBytes(new Uint8Array(readMemory, 0, count)));
  handle.useUserBuffer(readBuffer);
  socket.resume();
  return true;
}

/** Writes what a connected socket takes at once. */
export class DirectWriter {
  /** The socket's own `bytesWritten` lacks these. */
  bytesWritten = 0;
  readonly #socket: Socket;
  readonly #fd: number;

  constructor(socket: Socket) {
    this.#socket = socket;
    this.#fd = handleOf(socket)?.fd ?? -1;
  }

  /** Returns how many of the first `count` bytes were written. The caller gives the rest to the socket's `write`. */
  write(bytes: Uint8Array, count: number): number {
    // The descriptor of a socket that was destroyed may be another file's by now. Such a socket is not `writable`.
    if (this.#fd < 0 || !this.#socket.writable || this.#socket.writableLength > 0) return 0;
    try {
      const written = writeSync(this.#fd, bytes, 0, count);
      this.bytesWritten += written;
      return written;
    } catch {
      // It is full or broken. The stream waits for room, or reports the error.
      return 0;
    }
  }
}
