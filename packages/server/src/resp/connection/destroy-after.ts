import type { Socket } from "node:net";

/** Destroys the socket after `ms`, unless it has closed by then. */
export function destroyAfter(socket: Socket, ms: number): void {
  const timer = setTimeout(() => socket.destroy(), ms).unref();
  socket.once("close", () => clearTimeout(timer));
}
