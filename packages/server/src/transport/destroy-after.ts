import type { Duplex } from "node:stream";

/** Destroys the socket after `ms`, unless it has closed by then. */
export function destroyAfter(socket: Duplex, ms: number): void {
  const timer = setTimeout(() => socket.destroy(), ms).unref();
  socket.once("close", () => clearTimeout(timer));
}
